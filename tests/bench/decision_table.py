"""Build random services, cause random events, and score the reasons that `corotui why` gives.

python -m tests.bench.decision_table FOLDER --seeds FIRST COUNT [--release RELEASE] [--name NAME] [--score-only]

Requires root and takes a minute per seed. FOLDER gets the truth and the live answers (truth.jsonl), and an archive
with the logs and the scheduler's inputs. An answer is right if its first cause is the event, and false if it names
any other cause. --name uses a running practice cluster with Pacemaker.
"""

import argparse
import json
import os
import random
import tarfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.live.verification import verify_in_files
from corotui.logs.files.log_files import read_logs
from corotui.past.index import EventIndex
from corotui.practice import Shape
from corotui.practice.lifecycle import load_running
from corotui.views.incidents.json_form import report_document
from tests.bench.incident_cases import NODES, Lab
from tests.bench.incident_table import Document, ask, read_truths
from tests.support.pacemaker_tools import RELEASES, path_with_tools

AT_ONCE = ("failure", "attribute", "ban", "preference", "parameter", "disable")
EXPIRIES = ("rule-expiry", "failure-expiry")
OF_NODE = ("return", "standby")
"""These affect all services, so they come last."""
WAIT = """
for i in $(seq 200); do
    sleep 0.3
    crmadmin -S "$(crmadmin -Dq -t 2000 2>&1)" -t 2000 2>&1 | grep -q S_IDLE && break
done"""


def settings(tag: str, owner: str, values: dict[str, object]) -> str:
    pairs = "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{owner}-{tag}">{pairs}</{tag}>'


def primitive(name: str, agent: str = "Dummy", meta: str = "") -> str:
    role = 'role="Promoted"' if agent == "Stateful" else ""
    monitor = f'<operations><op id="{name}-monitor" name="monitor" interval="1s" {role}/></operations>'
    return f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">{meta}{monitor}</primitive>'


@dataclass
class Service:
    """A random service, and the event that will interrupt it."""

    name: str
    event: str
    chance: random.Random

    def __post_init__(self) -> None:
        self.home, self.other = self.chance.sample(NODES, 2)
        self.shape = self.chance.choice(("primitive", "group", "promotable"))
        self.top = self.name if self.shape == "primitive" else f"{self.name}-all"
        self.role = 'role="Promoted"' if self.shape == "promotable" else ""
        self.has_dependent = self.chance.random() < 0.5

    def resources(self) -> str:
        values: dict[str, object] = {"resource-stickiness": self.chance.choice((0, 1, 20))}
        if self.event == "failure-expiry":
            values |= {"migration-threshold": 1, "failure-timeout": "6s"}
        if self.shape == "promotable":
            values["promotable"] = "true"
        meta = settings("meta_attributes", self.top, values)
        shapes = {
            "primitive": primitive(self.name, meta=meta),
            "group": f'<group id="{self.top}">{meta}{primitive(self.name)}{primitive(f"{self.name}-ip")}</group>',
            "promotable": f'<clone id="{self.top}">{meta}{primitive(self.name, "Stateful")}</clone>',
        }
        return shapes[self.shape] + primitive(f"{self.name}-app") * self.has_dependent

    def location(self, suffix: str, node: str, score: object) -> str:
        return f'<rsc_location id="{self.name}-{suffix}" rsc="{self.top}" node="{node}" score="{score}" {self.role}/>'

    def ban_if(self, suffix: str, expressions: str) -> str:
        rule = f'<rule id="{self.name}-{suffix}-rule" score="-INFINITY">{expressions}</rule>'
        return f'<rsc_location id="{self.name}-{suffix}" rsc="{self.top}">{rule}</rsc_location>'

    def constraints(self) -> str:
        name = self.name
        xml = self.location("home", self.home, self.chance.randrange(200, 900))
        xml += self.ban_if("net", f'<expression id="{name}-e" attribute="net{name}" operation="eq" value="0"/>')
        if self.has_dependent:
            xml += f'<rsc_order id="{name}-order" first="{self.top}" then="{name}-app"/>'
        if self.has_dependent and not self.role and self.chance.random() < 0.5:
            xml += f'<rsc_colocation id="{name}-with" rsc="{name}-app" with-rsc="{self.top}" score="INFINITY"/>'
        return xml

    def action(self) -> tuple[str, str, str]:
        """Return the script that causes the event on the home node, and the kind and a name of the true cause."""
        name = self.name
        add = "cibadmin -C -o constraints -X '{}'".format
        timed = self.ban_if(
            "timed",
            f'<expression id="{name}-n" attribute="#uname" operation="eq" value="{self.home}"/>'
            f"""<date_expression id="{name}-d" operation="lt" end="'"$(date -u -d +4sec '+%F %TZ')"'"/>""",
        )
        state = f"/var/run/{'Stateful' if self.role else 'Dummy'}-{name}.state"
        is_back = f"for i in $(seq 120); do [ -e {state} ] && break; sleep 0.5; done"
        return {
            "failure": (f"rm {state}; sleep 1.2", "failure", name),
            "attribute": (f"attrd_updater -n net{name} -U 0", "attribute", f"net{name}"),
            "ban": (add(self.location("ban", self.home, "-INFINITY")), "configuration", f"{name}-ban"),
            "preference": (add(self.location("new", self.other, 5000)), "configuration", f"{name}-new"),
            "parameter": (f"crm_resource -r {name} -p state -v {state}", "configuration", name),
            "disable": (f"crm_resource -r {self.top} --meta -p target-role -v Stopped", "configuration", self.top),
            "rule-expiry": (f"{add(timed)}; sleep 5; {is_back}", "rule-expired", f"{name}-timed"),
            "failure-expiry": (f"rm {state}; sleep 8; {is_back}", "failure-expired", name),
            "return": (f"systemctl restart pacemaker; {is_back}", "node-joined", self.home),
            "standby": ("crm_standby -v on", "attribute", "standby"),
        }[self.event]


def configure(lab: Lab, services: list[Service]) -> None:
    resources = "".join(service.resources() for service in services)
    constraints = "".join(service.constraints() for service in services)
    xml = f"<configuration><resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
    lab.run("node1", f"cibadmin -M -c -o configuration -X '{xml}'{WAIT}{WAIT}")


def cause_together(lab: Lab, services: list[Service], chance: random.Random) -> list[Document]:
    """Cause the events of the services at once, together with harmless changes. Return the truth."""
    value = chance.randrange(1000)
    harmless = ("true", f"attrd_updater -n load -U {value}", f"crm_resource -r db --meta -p note -v {value}")
    start = time.time()
    truths = []
    with ThreadPoolExecutor() as pool:
        for service in services:
            script, kind, name = service.action()
            pool.submit(lab.run, service.home, f"{chance.choice(harmless)} & {script}; wait")
            truths.append({"service": service.name, "event": service.event, "kind": kind, "name": name})
    lab.run("node1", WAIT * 2)
    return [{**truth, "start": start, "end": time.time()} for truth in truths]


def cause(lab: Lab, seed: int) -> list[Document]:
    """Run one seed, and return the truth and the live answer for each of its five events."""
    chance = random.Random(seed)
    events = [*chance.choices(AT_ONCE, k=3), chance.choice((*AT_ONCE, *EXPIRIES * 4)), chance.choice(OF_NODE)]
    services = [Service(f"s{seed}{letter}", event, chance) for letter, event in zip("abcde", events, strict=True)]
    configure(lab, services)
    start = time.time()
    truths = []
    for together in (services[:2], services[2:3], services[3:4], services[4:]):
        truths += cause_together(lab, together, chance)
    answer = ask(str(lab.practice.directory), "--since", datetime.fromtimestamp(start, UTC).isoformat())
    for truth in truths:
        truth["live"] = named_causes(truth, answer)
    forget = f"""cibadmin -d --force --xpath "//lrm_resource[starts-with(@id,'s{seed}')]" """
    lab.run("node1", f"cibadmin -R -o configuration -x /root/base.xml{WAIT}{WAIT}\n{forget}")
    return truths


def last_interruption(truth: Document, answer: Document) -> Document | None:
    for incident in reversed(answer["incidents"]):
        for downtime in incident["downtimes"]:
            if downtime["resource"] == truth["service"] and truth["start"] <= downtime["start"] <= truth["end"]:
                return incident
    return None


def named_causes(truth: Document, answer: Document) -> list[list[str]]:
    """Return the kind and the names of each cause that an answer gives for the last interruption of the service."""
    incident = last_interruption(truth, answer)
    if incident is None:
        return []
    own = [item for item in incident["decisions"] if item["resource"] == truth["service"]]
    if own and own[-1]["causes"]:
        return [[item["kind"], item["subject"], *item["nodes"]] for item in own[-1]["causes"]]
    trigger = incident["trigger"]
    if trigger["kind"] in ("scheduled", "unknown"):
        return []
    return [["failure" if trigger["kind"] == "resource-failed" else trigger["kind"], trigger["subject"]]]


def grade(truth: Document, causes: list[list[str]]) -> str:
    if not causes:
        return "vague"
    return "right" if all(kind == truth["kind"] and truth["name"] in names for kind, *names in causes) else "false"


def collect(lab: Lab, folder: Path) -> None:
    script = """cd /tmp; journalctl -o short-iso-precise >journal.log
tar -c journal.log -C /var/log/pacemaker pacemaker.log -C /var/lib/pacemaker pengine"""
    with tarfile.open(folder / "report.tar", "w") as archive:
        for node in NODES:
            part = folder / f"{node}.tar"
            part.write_bytes(practice_clusters.execute(lab.practice.name, node, ["sh", "-c", script]).stdout)
            archive.add(part, part.name)
            part.unlink()


def score(folder: Path) -> Document:
    paths = [str(folder / "report.tar")]
    truths = read_truths(folder)
    index = EventIndex(read_logs(paths))
    report = analyse_index(index, None)
    unverified = report_document(report, report.incidents, None)
    for truth in truths:
        found = last_interruption(truth, unverified)
        incidents = [report.incidents[found["number"] - 1]] if found else []
        truth["archive"] = named_causes(truth, report_document(report, verify_in_files(paths, index, incidents), None))
    sources = ("live", "archive")
    return {
        "events": Counter(truth["event"] for truth in truths),
        **{source: Counter(grade(truth, truth[source]) for truth in truths) for source in sources},
        "same": sum(truth["live"] == truth["archive"] for truth in truths),
        "misses": [truth for truth in truths if any(grade(truth, truth[source]) != "right" for source in sources)],
    }


def run_seeds(lab: Lab, seeds: range, folder: Path) -> None:
    lab.settle()
    lab.run("node1", "[ -e /root/base.xml ] || cibadmin -Q -o configuration >/root/base.xml")
    for seed in seeds:
        with (folder / "truth.jsonl").open("a") as file:
            file.writelines(f"{json.dumps(truth)}\n" for truth in cause(lab, seed))
    collect(lab, folder)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--seeds", nargs=2, type=int, default=(0, 10), metavar=("FIRST", "COUNT"))
    parser.add_argument("--release", choices=RELEASES, default="3.0", help="Pacemaker's release")
    parser.add_argument("--name")
    parser.add_argument("--score-only", action="store_true")
    args = parser.parse_args()
    args.folder.mkdir(parents=True, exist_ok=True)
    seeds = range(args.seeds[0], sum(args.seeds))
    if args.name:
        run_seeds(Lab(load_running(args.name).to_practice()), seeds, args.folder)
    elif not args.score_only:
        lab = Lab(practice_clusters.up("bench-decisions", Shape(pacemaker=True, release=RELEASES[args.release])))
        try:
            lab.corotui("apply")
            run_seeds(lab, seeds, args.folder)
        finally:
            practice_clusters.down(lab.practice.name)
    os.environ["PATH"] = path_with_tools(args.release)
    print(json.dumps(score(args.folder), indent=2))


if __name__ == "__main__":
    main()
