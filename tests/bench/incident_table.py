"""Cause incidents with a known truth while nothing monitors the cluster, then score `corotui why`.

python -m tests.bench.incident_table FOLDER [--name NAME] [--later] [--only CASE…] [--steps STEP…]

Requires root and takes about 25 minutes. The steps are:

- cause: run the cases of `tests.bench.incident_cases` and write what happened to FOLDER/truth.jsonl
- collect: save the live answer, the journals, a crm_report, a `crm report` and the output of `crm history events`
- score: compare the answers with the truth and print JSON. This step needs only FOLDER.

--name uses a running practice cluster with Pacemaker and two links. --later selects the cases that were written after
the analysis was finished.
"""

import argparse
import json
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Any

from corotui import practice as practice_clusters
from corotui.practice import Shape
from corotui.practice.lifecycle import load_running
from tests.bench import incident_cases
from tests.bench.incident_cases import NODES, Case, Lab
from tests.support.nodes.ring_setup import inside

PAUSE = 15.0  # seconds between the recovery from one incident and the next incident
ARCHIVES = {"crm_report": "pcmk.tar.bz2", "crm report": "crmsh.tar.gz"}
Document = dict[str, Any]


@contextmanager
def running_lab(name: str | None) -> Iterator[Lab]:
    if name:
        yield Lab(load_running(name).to_practice())
        return
    lab = Lab(practice_clusters.up("bench-incidents", Shape(links=2, pacemaker=True)))
    try:
        lab.corotui("apply")
        yield lab
    finally:
        practice_clusters.down(lab.practice.name)


def cause(lab: Lab, cases: Sequence[Case], folder: Path) -> None:
    lab.prepare()
    for case in cases:
        time.sleep(PAUSE)
        node = lab.node_with(case.role)
        start = time.time()
        case.cause(lab, node)
        lab.settle()
        lab.clean_up()
        lab.settle()
        fencings = [[executor, target] for at, executor, target in lab.fencings() if at >= start]
        truth = {"case": case.name, "node": node, "start": start, "end": time.time(), "fencings": fencings}
        with (folder / "truth.jsonl").open("a") as file:
            print(json.dumps(truth), file=file)


def allow_root_logins(lab: Lab) -> None:
    """crm_report and crmsh collect over SSH as root, from node1."""
    keygen = "[ -e ~/.ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/*.pub"
    key = inside(lab.practice, "node1", f"mkdir -p ~/.ssh; {keygen}")
    script = f"""
mkdir -p /root/.ssh && echo '{key}' >>/root/.ssh/authorized_keys
sed -i 's/^PermitRootLogin.*/PermitRootLogin prohibit-password/' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf
systemctl reload ssh
command -v crm || {{ apt-get -qq update; apt-get install -qqy --no-install-recommends crmsh bzip2; }}"""
    for node in NODES:
        practice_clusters.execute(lab.practice.name, node, ["sh", "-c", script], timeout=900)
    lab.run("node1", f"for n in {' '.join(NODES)}; do ssh -o StrictHostKeyChecking=accept-new $n true; done")


def collect(lab: Lab, folder: Path) -> None:
    since = time.strftime("%F %T", time.gmtime(read_truths(folder)[0]["start"] - PAUSE))
    (folder / "live.json").write_text(json.dumps(ask(str(lab.practice.directory))))
    for node in NODES:
        (folder / f"{node}.log").write_text(lab.run(node, f"journalctl -o short-iso-precise --since '{since}'") + "\n")
    allow_root_logins(lab)
    script = f"""
cd /tmp; rm -rf pcmk* crmsh*
crm_report -f '{since}' -n '{" ".join(NODES)}' /tmp/pcmk </dev/null
crm report -f '{since}' /tmp/crmsh </dev/null"""
    practice_clusters.execute(lab.practice.name, "node1", ["sh", "-c", script], timeout=1800)
    for name in ARCHIVES.values():
        done = practice_clusters.execute(lab.practice.name, "node1", ["cat", f"/tmp/{name}"])
        assert done.returncode == 0, done.stderr
        (folder / name).write_bytes(done.stdout)
    history = lab.run("node1", "crm -D plain -H /tmp/crmsh.tar.gz history events 2>&1")
    (folder / "crm-history.txt").write_text(history)


def ask(*words: str) -> Document:
    done = subprocess.run([sys.executable, "-m", "corotui", "why", "--json", *words], capture_output=True, check=True)
    return json.loads(done.stdout)


def read_truths(folder: Path) -> list[Document]:
    return [json.loads(line) for line in (folder / "truth.jsonl").read_text().splitlines()]


@cache
def journal_downtimes(folder: Path, resource: str) -> list[tuple[float, float]]:
    """Return the periods in which the journals show that a resource was down, without using corotui's parser."""
    lines = []
    for node in NODES:
        stamped = [line for line in (folder / f"{node}.log").read_text().splitlines() if line[:1].isdigit()]
        lines += [(datetime.fromisoformat(line.split()[0]).timestamp(), node, line) for line in stamped]
    periods = []
    home = None
    down_since = None
    for at, node, line in sorted(lines):
        result = re.search(rf"Result of (start|stop|monitor) operation for {resource} on \S+ (OK|Not running)", line)
        reset = re.search(r"targeting (\S+) using power returned 0", line)
        home = home or next(iter(re.findall(rf"Actions: \w+ +{resource} +\( *(\S+) ->", line)), None)
        if result and result.groups() == ("start", "OK"):
            periods += [(down_since, at)] if down_since else []
            home = node
            down_since = None
        elif result and result.groups() in (("stop", "OK"), ("monitor", "Not running")):
            down_since = down_since or (at if home in (node, None) else None)
        elif (reset and reset[1] == home) or (node == home and "Journal started" in line):
            down_since = down_since or at
    return periods


def mistakes(truth: Document, case: Case, incidents: Sequence[Document], folder: Path) -> list[str]:
    """Return the differences between the truth and the incidents that were reported for its period."""
    if len(incidents) != 1:
        return [f"{len(incidents)} incidents"]
    incident = incidents[0]
    trigger = incident["trigger"]
    by_device = [item for item in incident["fencings"] if (item["method"], item["outcome"]) == ("device", "succeeded")]
    checks = {
        "kind": incident["kind"] in case.kinds,
        "trigger": trigger["kind"] == case.trigger,
        "node": trigger["node"] == truth["node"],
        "user": trigger["user"] == case.user,
        "fencing": [[item["executed_by"], item["target"]] for item in by_device] == truth["fencings"],
    }
    for resource in ("db", "vip"):
        periods = [end - start for start, end in journal_downtimes(folder, resource) if is_during(truth, start)]
        reported = [item["at_least"] for item in incident["downtimes"] if item["resource"] == resource]
        checks[f"downtime of {resource}"] = abs(sum(periods[:1]) - sum(reported)) <= 1
    return [name for name, is_right in checks.items() if not is_right]


def is_during(truth: Document, at: float) -> bool:
    # The last log line of a silent node can be older than the fault.
    return truth["start"] - PAUSE / 2 <= at <= truth["end"]


def crm_history(truth: Document, folder: Path) -> Document:
    """Return what `crm history events` printed for the period of an incident."""
    lines = []
    for line in (folder / "crm-history.txt").read_text().splitlines():
        stamp = re.match(r"\d{4}-\S+", line)
        if stamp and is_during(truth, datetime.fromisoformat(stamp[0]).timestamp()):
            lines.append(line)
    return {
        "lines": len(lines),
        "in_order": lines == sorted(lines, key=lambda line: line.split()[0]),
        "shows_fencing": any("was terminated" in line or "will be fenced" in line for line in lines),
        "text": lines,
    }


def score(folder: Path) -> Document:
    cases = {case.name: case for case in (*incident_cases.CASES, *incident_cases.LATER_CASES)}
    answers = {"live": json.loads((folder / "live.json").read_text())}
    answers["journals"] = ask("--from", *(str(folder / f"{node}.log") for node in NODES))
    answers.update({label: ask("--from", str(folder / name)) for label, name in ARCHIVES.items()})
    rows = []
    for truth in read_truths(folder):
        row = {"case": truth["case"], "crm history": crm_history(truth, folder)}
        for label, answer in answers.items():
            found = [incident for incident in answer["incidents"] if is_during(truth, incident["start"])]
            row[label] = mistakes(truth, cases[truth["case"]], found, folder)
        rows.append(row)
    return {
        "cases": len(rows),
        "right": {label: sum(not row[label] for row in rows) for label in answers},
        "rows": rows,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--name")
    parser.add_argument("--later", action="store_true")
    parser.add_argument("--only", nargs="+", metavar="CASE")
    parser.add_argument("--steps", nargs="+", default=["cause", "collect", "score"], metavar="STEP")
    args = parser.parse_args()
    args.folder.mkdir(parents=True, exist_ok=True)
    cases = incident_cases.LATER_CASES if args.later else incident_cases.CASES
    if {"cause", "collect"} & set(args.steps):
        with running_lab(args.name) as lab:
            if "cause" in args.steps:
                cause(lab, [case for case in cases if not args.only or case.name in args.only], args.folder)
            if "collect" in args.steps:
                collect(lab, args.folder)
    if "score" in args.steps:
        print(json.dumps(score(args.folder), indent=1))


if __name__ == "__main__":
    main()
