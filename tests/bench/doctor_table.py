"""Measure whether the doctor diagnoses every practice fault correctly, and whether its fix works.

python -m tests.bench.doctor_table [--only FAULT…] [--fix] [--record FOLDER] [--cases FOLDER] [--jobs N]
                                  [--nodes N] [--links L] [--transport udpu] [--release RELEASE] [--pacemaker]

Requires root. Each fault gets a new practice cluster (by default three nodes with two knet links) and takes about 30 s.
Prints a JSON document with one row per fault: the first finding, the time it took, whether it is certain and correct,
and anything that `heal` did not restore.

--fix applies the fix of the first finding and then checks the cluster.
--record saves the rows, and the evidence as reports for `corotui doctor --from`. A later run resumes from that folder.
--cases reads faults defined as shell commands from a folder. doctor_cases.toml lists their expected findings.

tests.bench.doctor_health measures false positives on healthy clusters.
"""

import argparse
import asyncio
import json
import os
import re
import signal
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.cluster.finding import TRANSIENT_CODES, Finding, Severity
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.doctor.report import Bundle, write_document
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster, Shape, instances
from corotui.practice.faults import FAULTS, FAULTS_BY_NAME
from corotui.ssh.connections import Connections, OpeningShell
from corotui.ssh.fanout import Shells
from corotui.ssh.prompts import NonInteractive
from tests.support.fault_causes import CAUSES
from tests.support.nodes.cli_runner import corotui, device_algorithm
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.ring_setup import conf_text, form_ring, inside, members, picture

VICTIM = "node3"
# knet sends a packet of full size every half minute, and the quorum device a heartbeat every 8 s.
_SETTLE_SECONDS = {"packet-size": 35.0, "qnetd-port-closed": 25.0}
"""Seconds until a fault takes effect, for faults that need more than the default of 8 s with a 1 s token."""
_MAX_ATTEMPTS = 3
_CAUSES_OF_CASES = Path(__file__).with_name("doctor_cases.toml")


@dataclass(frozen=True)
class DoctorRun:
    """The result of one run of the doctor."""

    findings: tuple[Finding, ...]
    """The findings, most important first."""
    seconds: float
    """The total duration, including the SSH connections."""
    first_word: float
    """Seconds until the first finding, or until the result if there are no findings."""


class Doctor:
    """Runs the doctor like `corotui doctor` does, with new connections for each run."""

    def __init__(self, practice: PracticeCluster, conf: str, record: Path | None) -> None:
        """`conf` is the cluster directory's corosync.conf. Reports are saved in `record` unless it is None."""
        self._directory = Directory.open(practice.directory)
        self._conf = conf.encode()
        self._record = record

    async def run(self, name: str) -> DoctorRun:
        """Run the doctor once. `name` is the file name of the saved report."""
        cluster = self._directory.read_cluster()
        began, early = time.monotonic(), list[float]()
        async with Connections(
            cluster, known_hosts=self._directory.known_hosts, prompter=NonInteractive()
        ) as connections:
            names = [node.name for node in cluster.nodes]
            shells = Shells({name: OpeningShell(name, partial(connections.shell, name)) for name in names})
            found = await examine(
                shells,
                cluster=cluster,
                conf=self._conf,
                early=lambda seen: early.append(time.monotonic() - began) if seen.findings else None,
            )
            seconds = time.monotonic() - began
        if self._record is not None:
            bundle = Bundle(cluster, found.nodes, self._conf, made_at=time.time())
            (self._record / f"{name}.json").write_text(write_document(bundle, found.findings))
        return DoctorRun(found.findings, seconds, min((*early, seconds)))


def _described(result: DoctorRun) -> dict[str, object]:
    first = result.findings[0] if result.findings else None
    return {
        "verdict": first.what if first else "No problems found.",
        "code": first.code if first else "",
        "node": first.node if first else None,
        "certain": first.certain if first else None,
        "first_word": round(result.first_word, 1),
        "seconds": round(result.seconds, 1),
        "beside": [f"{finding.severity.value} {finding.code} {finding.node or '-'}" for finding in result.findings[1:]],
    }


def _is_right(findings: tuple[Finding, ...], expected: str) -> bool:
    """True if the first finding is the expected cause and there is no other error. "" expects no error at all."""
    codes, _, node = expected.partition(" ")
    known = codes.split(",")
    is_first = bool(findings) and findings[0].code in known and node in ("*", findings[0].node or "-")
    return (is_first or not expected) and all(f.code in known or f.severity is not Severity.ERROR for f in findings)


def run_fix(practice: PracticeCluster, code: str) -> dict[str, object]:
    """Run `corotui doctor --fix` and return its exit code, the remaining findings and the cluster's health."""
    began = time.monotonic()
    done = corotui("doctor", practice.directory, "--fix", code, "--yes", "--json")
    output = json.loads(done.stdout) if done.stdout.startswith("{") else {}
    left = [
        f"{finding['severity']} {finding['code']} {finding['node'] or '-'}" for finding in output.get("findings", ())
    ]
    is_healthy = all(members(practice, node.name) == len(practice.nodes) for node in practice.nodes)
    row = {"exit": done.returncode, "whole": is_healthy, "left": left, "seconds": round(time.monotonic() - began, 1)}
    is_fixed = "findings" in output and is_healthy and not any(code in line for line in left)
    for node in practice.nodes if is_fixed else ():  # otherwise `heal` would revert part of the fix
        inside(practice, node.name, "rm -f /var/lib/corotui-practice/*/backed-up")
    return {"code": code, "mended": is_fixed, **row, **({} if is_fixed else {"said": done.stderr[-600:]})}


def evaluate(name: str, cause: str, practice: PracticeCluster, args: argparse.Namespace) -> dict[str, object]:
    """Diagnose an active fault, apply the fix if requested, and return the result row."""
    doctor = Doctor(practice, Directory.open(practice.directory).read_conf().decode(), args.record)
    for attempts in range(1, _MAX_ATTEMPTS + 1):  # noqa: B007 - used after the loop
        result = asyncio.run(doctor.run(name))
        if not result.findings or result.findings[0].code not in TRANSIENT_CODES:
            break
    row = {**_described(result), "looks": attempts, "right": _is_right(result.findings, cause)}
    if args.fix and result.findings and any(remedy.is_automatic for remedy in result.findings[0].remedies):
        row["fix"] = run_fix(practice, result.findings[0].code)
    return row


def evaluate_fault(name: str, practice: PracticeCluster, args: argparse.Namespace) -> dict[str, object]:
    """Inject and diagnose a practice fault. The row includes anything that `heal` did not restore."""
    before = picture(practice)
    practice_clusters.inject(name, "qnetd" if name.startswith("qnetd") else VICTIM, name=practice.name)
    time.sleep(_SETTLE_SECONDS.get(name, 8.0))
    row = evaluate(name, CAUSES[name], practice, args)
    practice_clusters.heal(name=practice.name)
    after = picture(practice)
    left = [f"{node}: {line}" for node in after for line in {*after[node].split("\n")} ^ {*before[node].split("\n")}]
    return row | {"left": left}


def read_cases(folder: Path) -> dict[str, dict]:
    """Return the cases in a folder by name: entries of known-faults.json, and scripts that accept `inject`."""
    cases = {case["name"]: case for case in json.loads((folder / "known-faults.json").read_text())}
    for script in sorted(set(folder.glob("*.sh")) - {folder / "lib.sh"}):
        cases[script.stem] = {"inj": [["host", f"sh {script} inject"]], "undo": [], "wait": 20}
    return cases


def evaluate_case(name: str, practice: PracticeCluster, args: argparse.Namespace) -> dict[str, object]:
    """Run one case. Its commands assume a cluster `doc` in slot 1 and are rewritten for this cluster."""
    case, record = read_cases(args.cases)[name], instances.load(practice.name)
    own = {"10.77.1.": f"10.77.{record.slot}.", "10.78.1.": f"10.78.{record.slot}.", "cptv1n": f"cptv{record.slot}n"}
    own |= {"corotui-doc-": f"corotui-{practice.name}-", "doc_hand": practice.name, "dochand": practice.name}
    own |= {"/home/ec2-user/.ssh/authorized_keys": "/etc/ssh/practice_key.pub", "/home/ec2-user/.ssh/": "/root/"}
    shim = Path(record.tmpfs, "corotui")  # scripts call this as `corotui practice exec --name doc`
    shim.write_text(f'#!/bin/sh\nshift 4\nexec {sys.executable} -m corotui practice exec --name {practice.name} "$@"\n')
    shim.chmod(0o755)

    def run(where: str, command: str) -> None:
        command = re.sub("|".join(map(re.escape, own)), lambda match: own[match[0]], command)
        if where.startswith("host"):  # background processes exit with the node whose network they use
            line = f"{command} & sleep 5" if where == "hostbg" else command
            subprocess.run(line, shell=True, env={**os.environ, "COROTUI": str(shim)}, stdout=subprocess.DEVNULL)
        for node in practice.nodes:
            if where in ("all", node.name):
                practice_clusters.execute(practice.name, node.name, ["sh", "-c", command], timeout=180)

    if "/tmp/flood" in str(case):
        library = next(Path(record.things[0].image).glob("usr/lib/*/libcpg.so.4"))
        run("host", f"gcc -o {record.things[1].root}/flood {args.cases}/flood.c {library} -Wl,--allow-shlib-undefined")
        run("node2", "cp /flood /tmp/flood")
    run("all", "cp -a /etc/corosync /root/good")
    try:
        for step in case["inj"]:
            run(*step)
        time.sleep(case["wait"])
        return evaluate(name, tomllib.loads(_CAUSES_OF_CASES.read_text()).get(name, "? *"), practice, args)
    finally:
        for step in case["undo"]:
            if step[0] == "host":
                run(*step)


def measure(name: str, args: argparse.Namespace) -> dict[str, object]:
    """Return the row for a fault. New nodes are needed because the doctor would read earlier faults in the journal."""
    unit = "" if args.cases else FAULTS_BY_NAME[name].needs_unit
    has_device, has_pacemaker = unit.startswith("corosync-q"), args.pacemaker or unit == "pacemaker"
    shape = Shape(args.nodes, args.links, True, qnetd=has_device, release=args.release, pacemaker=has_pacemaker)
    practice = practice_clusters.up(f"bench{os.getpid()}", shape)
    try:
        conf = conf_text(practice, args.transport)
        if args.cases:  # as `corotui apply` writes it
            conf = conf.replace("\ttoken: 1000\n", "").replace("to_syslog", "to_logfile: no\n\tto_syslog").expandtabs(4)
        Directory.open(practice.directory).write_conf(conf.encode())
        form_ring(practice, conf)
        if has_device:
            corotui(
                "qdevice",
                "add",
                practice.directory,
                practice.qnetd.host,
                *device_algorithm(len(practice.nodes)),
                "--yes",
            ).check_returncode()
        if has_pacemaker:
            running_resources(practice, "node1", {node.name for node in practice.nodes})
        return {"fault": name, **(evaluate_case if args.cases else evaluate_fault)(name, practice, args)}
    except CorotuiError as error:
        return {"fault": name, "failed": str(error), "right": False}
    finally:
        practice_clusters.down(practice.name)


def possible(args: argparse.Namespace) -> list[str]:
    """Return the names of the faults that apply to a cluster of the requested shape."""
    if args.cases:
        return [*read_cases(args.cases)]
    return [
        fault.name
        for fault in FAULTS
        if fault.needs_nodes <= args.nodes
        and fault.needs_links <= args.links
        and not fault.needs_bmc
        and not (fault.needs_file and args.transport == "udpu")
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--only", nargs="+", default=[], metavar="FAULT", help="run only these faults, even if recorded"
    )
    parser.add_argument("--fix", action="store_true", help="apply the fix of the first finding")
    parser.add_argument("--record", type=Path, metavar="FOLDER", help="save results in FOLDER and resume from it")
    parser.add_argument("--nodes", type=int, default=3, metavar="N")
    parser.add_argument("--links", type=int, default=2, metavar="L")
    parser.add_argument("--transport", choices=("knet", "udpu"), default="knet")
    parser.add_argument("--pacemaker", action="store_true", help="run Pacemaker for every fault")
    parser.add_argument("--release", default="", help="Debian release (default: current stable)")
    parser.add_argument("--cases", type=Path, metavar="FOLDER", help="use these cases instead of practice faults")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="number of faults to run in parallel")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are taken down
    kept = args.record / "rows.jsonl" if args.record else Path(os.devnull)
    kept.parent.mkdir(parents=True, exist_ok=True)
    with kept.open("a+") as file, ProcessPoolExecutor(args.jobs) as pool:
        rows = {row["fault"]: row for row in map(json.loads, kept.read_text().splitlines())}
        for row in pool.map(partial(measure, args=args), args.only or [f for f in possible(args) if f not in rows]):
            rows[row["fault"]] = row
            for stream in (sys.stderr, file):
                print(json.dumps(row), file=stream, flush=True)
    fixes = [row["fix"] for row in rows.values() if "fix" in row]
    counts = {"right": sum(row["right"] for row in rows.values()), "of": len(rows)}
    counts |= {"fixes": len(fixes), "mended": sum(fix["mended"] for fix in fixes)}
    print(json.dumps({**counts, "faults": [*rows.values()]}, indent=1, ensure_ascii=False))


if __name__ == "__main__":
    main()
