"""Run `corotui doctor` or `corotui why` on cases that were written from public reports.

python -m tests.bench.doctor_unseen [--cases FILE…] [--release RELEASE] [--cluster NAME] [--only CASE…] [--dry-run]
                                    [--record FOLDER]

Requires root. All cases use one practice cluster with three Pacemaker nodes, two links and a quorum device, and take
up to about a minute each. Prints a JSON document with the results for the healthy cluster and for each case.
The script does not grade the results: compare each result with the `criterion` of its case.
If a case cannot be healed, the script rebuilds the cluster and continues.

--cases reads these files in order, instead of doctor_unseen.toml. Put the healthy cases first and the incidents last,
  because clearing the logs does not hide a recent reboot.
--release selects the Debian release of the cluster, and skips the cases for other releases.
--cluster uses the practice cluster with this name, creates it if necessary, and leaves it running.
--dry-run only checks that each case can be injected, shows its symptom and can be healed.
--record saves each row as CASE.json and the plain text output as CASE.txt in FOLDER, as soon as the case is complete.

A case has the fields that doctor_unseen.toml describes, and these optional fields:

kind     "fault" (default) or "healthy" for `corotui doctor`, "incident" for `corotui why`
release  the only release on which the case runs
prepare  steps that are not part of the fault, such as creating a working service; the logs are cleared afterwards

The symptom steps of an incident succeed when the cluster has recovered, and those of a healthy case when the
configuration works. Scripts can use the functions in doctor_unseen.sh.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, device_algorithm
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.ring_setup import CONF, conf_text, form_ring, inside

_DEFAULT_CASES = Path(__file__).with_suffix(".toml")
_FUNCTIONS = Path(__file__).with_suffix(".sh").read_text()
_RELEASES = ("trixie", "bookworm")
_COMMANDS = {"fault": "doctor", "healthy": "doctor", "incident": "why"}
_SHAPE = Shape(3, 2, True, qnetd=True, pacemaker=True)
_TIMEOUT_SECONDS = 120.0
_LONG_TIMEOUT_SECONDS = 300.0  # for package installations and for corotui

Step = tuple[str, str]
"""A machine ("nodes" for all cluster nodes) and the sh script to run on it."""
Row = dict[str, Any]

_SAVE_CIB: Step = ("node1", "cibadmin --query --scope configuration >$SAVED_CIB")
_RESTORE_CIB: Step = ("node1", "restore_cib; crm_resource --cleanup; stonith_admin --cleanup --history '*'; settle")
_IS_HEALTHY: Step = (
    "nodes",
    'all_connected; all_online; nothing_failed; [ "$(crm_mon -1 --inactive | grep -c Started)" = 3 ]',
)
# corotui reads logs and counters, which must not show the previous case or the preparation.
_FORGET: list[Step] = [("nodes", "clear_logs; corosync-cmapctl -C all"), ("qnetd", "clear_logs")]


class StepError(Exception):
    """A script of a case failed on a machine."""


@dataclass(frozen=True)
class Case:
    """An entry of a case file. This module's docstring and doctor_unseen.toml describe the fields."""

    name: str
    cause: str
    source: str
    criterion: str
    wait: int
    symptom: list[Step]
    heal: list[Step]
    inject: list[Step] = field(default_factory=list)
    prepare: list[Step] = field(default_factory=list)
    kind: str = "fault"
    release: str = ""


def read_cases(paths: list[Path]) -> list[Case]:
    cases = []
    for path in paths:
        cases += [Case(name, **fields) for name, fields in tomllib.loads(path.read_text()).items()]
    return cases


def run_steps(practice: PracticeCluster, steps: list[Step], timeout: float = _TIMEOUT_SECONDS) -> None:
    """Run the steps in order. Raise StepError at the first step that fails."""
    networks = [address.rpartition(".")[0] for address in practice.nodes[0].addresses]
    variables = f"NET0={networks[0]} NET1={networks[1]} CLUSTER={practice.name}"

    def run(machine: str, script: str) -> None:
        words = ["sh", "-euc", f"{variables}\n{_FUNCTIONS}\n{script}"]
        try:
            done = practice_clusters.execute(practice.name, machine, words, timeout=timeout)
        except CorotuiError as error:  # the machine is off, or the script timed out
            raise StepError(f"{machine}: {script.strip()}: {str(error)[-600:]}") from error
        if done.returncode != 0:
            output = (done.stdout + done.stderr).decode(errors="replace")
            raise StepError(f"{machine}: {script.strip()}: {output[-600:]}")

    for where, script in steps:
        machines = [node.name for node in practice.nodes] if where == "nodes" else [where]
        with ThreadPoolExecutor(len(machines)) as pool:
            list(pool.map(run, machines, [script] * len(machines)))


def wait_for(practice: PracticeCluster, steps: list[Step]) -> None:
    """Repeat the steps until they succeed. Raise StepError after the timeout."""
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    while True:
        try:
            return run_steps(practice, steps)
        except StepError:
            if time.monotonic() > deadline:
                raise
        time.sleep(2)


def prepare_cluster(name: str, release: str) -> PracticeCluster:
    """Return a healthy cluster with corosync's default timeouts and a quorum device, and save its CIB."""
    existing = practice_clusters.status(name)
    practice = existing.cluster if existing else practice_clusters.up(name, replace(_SHAPE, release=release))
    assert practice.qnetd is not None
    if "model: net" not in inside(practice, "node1", f"cat {CONF}"):
        conf = conf_text(practice).replace("\ttoken: 1000\n", "")
        Directory.open(practice.directory).write_conf(conf.encode())
        form_ring(practice, conf)
        # If form_ring stops corosync during Pacemaker's first start, the node does not try again.
        wait_for(practice, [("nodes", "systemctl is-enabled pacemaker; systemctl start pacemaker")])
        corotui(
            "qdevice", "add", practice.directory, practice.qnetd.host, *device_algorithm(len(practice.nodes)), "--yes"
        ).check_returncode()
        running_resources(practice, "node1", {node.name for node in practice.nodes})
    wait_for(practice, [_IS_HEALTHY])
    run_steps(practice, [_SAVE_CIB, *_FORGET])
    return practice


def run_corotui(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """Run a command in a new process. Its output is not validated, so that unexpected output is recorded too."""
    line = [sys.executable, "-m", "corotui", *map(str, words)]
    try:
        return subprocess.run(
            line, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_LONG_TIMEOUT_SECONDS, check=False
        )
    except subprocess.TimeoutExpired as error:
        return subprocess.CompletedProcess(line, -signal.SIGKILL, "", str(error))


def diagnose(practice: PracticeCluster, command: str) -> Row:
    """Run `doctor` or `why` twice, for JSON and for plain text.

    The cluster directory gets node1's corosync.conf first, because a case may change it.
    """
    conf = inside(practice, "node1", f"cat {CONF}") + "\n"
    Directory.open(practice.directory).write_conf(conf.encode())
    as_json = run_corotui(command, practice.directory, "--json")
    as_text = run_corotui(command, practice.directory)
    row: Row = {"exit": as_json.returncode, "text": as_text.stdout + as_text.stderr}
    try:
        row[command] = json.loads(as_json.stdout)
    except json.JSONDecodeError:
        row["invalid_json"] = as_json.stdout + as_json.stderr
    return row


def measure(practice: PracticeCluster, case: Case, *, dry_run: bool) -> Row:
    """Prepare, inject, diagnose and heal a case. The row has the key `failed` or `not_healed` if a step failed."""
    row: Row = {"fault": case.name, "kind": case.kind, "cause": case.cause, "criterion": case.criterion}
    began = time.monotonic()
    try:
        if case.prepare:
            run_steps(practice, case.prepare, _LONG_TIMEOUT_SECONDS)
            run_steps(practice, _FORGET)
        row["injected"] = datetime.now(UTC).isoformat(timespec="seconds")
        run_steps(practice, case.inject)
        time.sleep(case.wait)
        wait_for(practice, case.symptom)
        if not dry_run:
            row |= diagnose(practice, _COMMANDS[case.kind])
    except StepError as error:
        row["failed"] = str(error)
    try:
        run_steps(practice, case.heal)
        wait_for(practice, [_RESTORE_CIB])
        wait_for(practice, [_IS_HEALTHY])
        run_steps(practice, _FORGET)
    except StepError as error:
        row["not_healed"] = str(error)
    return row | {"seconds": round(time.monotonic() - began)}


def record(folder: Path | None, name: str, row: Row) -> None:
    if folder is None:
        return
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.json").write_text(json.dumps(row, indent=1))
    if "text" in row:
        (folder / f"{name}.txt").write_text(row["text"])


def measure_all(name: str, release: str, cases: list[Case], args: argparse.Namespace) -> Row:
    """Measure the cases in order. Rebuild the cluster after a case that cannot be healed."""
    practice = prepare_cluster(name, release)
    healthy = {}
    if not args.dry_run:
        healthy = diagnose(practice, "doctor")
        record(args.record, f"baseline-{release}", healthy)
    rows = []
    for case in cases:
        row = measure(practice, case, dry_run=args.dry_run)
        rows.append(row)
        progress = {key: row[key] for key in ("fault", "seconds", "failed", "not_healed") if key in row}
        print(json.dumps(progress), file=sys.stderr, flush=True)
        record(args.record, case.name, row)
        if "not_healed" in row:
            practice_clusters.down(name)
            practice = prepare_cluster(name, release)
    return {"release": release, "healthy": healthy, "faults": rows}


def choose_release(parser: argparse.ArgumentParser, name: str, requested: str | None) -> str:
    """Return the release of the cluster if it exists, otherwise the requested or the default release."""
    existing = practice_clusters.status(name)
    if existing is None:
        return requested or _RELEASES[0]
    release = existing.cluster.nodes[0].release
    if requested not in (None, release):
        parser.error(f"the practice cluster {name} runs {release}, not {requested}")
    return release


def choose_cases(parser: argparse.ArgumentParser, args: argparse.Namespace, release: str) -> list[Case]:
    cases = [case for case in read_cases(args.cases) if case.release in ("", release)]
    if not args.only:
        return cases
    by_name = {case.name: case for case in cases}
    unknown = [name for name in args.only if name not in by_name]
    if unknown:
        parser.error(f"no such case for {release}: {', '.join(unknown)}")
    return [by_name[name] for name in args.only]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", type=Path, default=[_DEFAULT_CASES], metavar="FILE")
    parser.add_argument("--release", choices=_RELEASES, help="default: the release of the cluster, or trixie")
    parser.add_argument("--cluster", metavar="NAME", help="use this practice cluster and leave it running")
    parser.add_argument("--only", nargs="+", metavar="CASE")
    parser.add_argument("--dry-run", action="store_true", help="do not run `doctor` or `why`")
    parser.add_argument("--record", type=Path, metavar="FOLDER", help="save the results of each case in FOLDER")
    args = parser.parse_args()
    name = args.cluster or f"unseen{os.getpid()}"
    release = choose_release(parser, name, args.release)
    cases = choose_cases(parser, args, release)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    try:
        result = measure_all(name, release, cases, args)
    finally:
        if not args.cluster:
            practice_clusters.down(name)
    print(json.dumps(result, indent=1, ensure_ascii=False))


if __name__ == "__main__":
    main()
