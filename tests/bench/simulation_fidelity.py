"""Run scenarios both in the simulation and on Debian 12 practice nodes, and print the differences. Needs root.

The state of the practice nodes comes from a log of their agents, their boot IDs and the CIB, and never from corotui.
A real disturbance strikes about a second later than a simulated one, so a race with Pacemaker can end differently.
Before you correct the model, simulate the disturbance at the next request.
"""

import argparse
import json
import os
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.changes.reboot.job import HOLD_FILE
from tests.support.nodes.layout_testbed import LayoutTestbed
from tests.support.nodes.postgresql import output_of
from tests.support.nodes.reboots import boot_ids
from tests.support.nodes.scenario_run import PracticeRun
from tests.support.simulation.cluster import INTERRUPTION, SimulatedCluster
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.leftovers import find_leftovers
from tests.support.simulation.node import PROMOTED, STARTED
from tests.support.simulation.scenarios import Scenario, ScenarioRun
from tests.support.simulation.workstation import Invocation

VARIANTS = {
    "stateful": replace(LAYOUTS["unfenced"], has_devices=True),
    "group-2.1": replace(LAYOUTS["group"], version="2.1"),
}
SCENARIOS = (
    "stateful/move/killed@after-cibadmin#1/recover+15",
    "stateful/move/promote-fails@cibadmin#1/recover+15",
    "stateful/move/node-crashes:node2@after-cibadmin#1/recover+15",
    "group-2.1/move/start-fails@cibadmin#1/recover+15",
    "group-2.1/standby/stop-fails@crm_attribute#1/recover+15",
    "stateful/restart/killed@after-stop-pacemaker#1/recover+15",
    "stateful/patch-node1/killed@after-hold#1/undo+5",
    "stateful/test-kill-corosync//recover+15",
    "stateful/move/ssh-lost:node1@after-cibadmin#1/recover+15",
    "stateful/restart/colleague-ends-maintenance@after-start-pacemaker#1/recover+15",
    "stateful/stop/stop-fails@stop-pacemaker#1/recover+15",
    "stateful/move/resource-crashes:node2@after-cibadmin#1/recover+15",
    "stateful/standby/colleague-ends-standby@after-crm_attribute#1/recover+15",
    "group-2.1/move/colleague-moves:node2@after-cibadmin#1/recover+15",
    "group-2.1/move/request-fails@cibadmin#2/recover+5",
    "group-2.1/standby/killed@after-crm_attribute#1/undo+15",
    "stateful/test-switchover/killed@after-fault#1/recover+15",
    "stateful/restart/resource-crashes:node1@after-crm_attribute#1/recover+15",
    "group-2.1/patch-node2/start-fails@crm_attribute#2/recover+5",
    "stateful/stop/killed@after-stop-pacemaker#1/undo+15",
)
_NODE_LEFTOVERS = f"""\
systemctl -q is-active corosync && systemctl -q is-active pacemaker || echo stopped
[ ! -e {HOLD_FILE} ] || echo hold
{{ systemctl list-units --type=timer; nft list tables; }} | grep -q corotui && echo fault
ls /etc/corosync | grep -q corotui-new && echo staged file
"""
_SETTINGS = ("standby", "maintenance-mode", "fail-count")


def _commands(invocations: Iterable[Invocation]) -> list[str]:
    return [f"{item.words[0]}: {item.code} {item.outcome.get('result', 'killed')}" for item in invocations]


def _cib_leftovers(cib: ET.Element) -> list[str]:
    found = [item.get("id") for item in cib.iter("rsc_location") if item.get("id").startswith("corotui")]
    for section in (*cib.iter("crm_config"), *cib.iter("node"), *cib.iter("node_state")):
        for pair in section.iter("nvpair"):
            name = pair.get("name")
            if name.startswith(_SETTINGS):
                found.append(f"{name}={pair.get('value')} {section.get('uname', '')}".strip())
    return sorted(found)


def _services(cluster: SimulatedCluster) -> dict:
    operations: dict[str, list[str]] = {}
    for node, resource, task, code in cluster.operations:
        if resource not in cluster.cib.devices():
            operations.setdefault(f"{resource} on {node}", []).append(f"{task}: {code}")
    return {
        "operations": operations,
        "interruptions": Counter(harm.subject for _, harm in cluster.harms if harm.kind == INTERRUPTION),
        "placement": {
            f"{resource} on {node.name}": role
            for node in cluster.nodes.values()
            for resource, role in sorted(node.roles.items())
            if resource not in cluster.cib.devices()
        },
    }


def simulate(name: str, folder: Path) -> dict:
    with tempfile.TemporaryDirectory() as workstation:
        run = ScenarioRun(Scenario.parse(name), Path(workstation))
        cluster = run.cluster
        # A real cluster gets this order by chance at its first start, and keeps it.
        cluster.cib.status_order = [state.get("uname") for state in ET.parse(folder / "real.xml").iter("node_state")]
        run.run()
    (folder / "simulated.txt").write_text(run.describe(most=sys.maxsize) + "\n")
    (folder / "simulated.xml").write_text(cluster.cib.xml())
    on_nodes = [item for item in find_leftovers(cluster, run.layout) if item.node and item.kind != "standby"]
    return _services(cluster) | {
        "commands": _commands(run.workstation.invocations),
        "struck": sorted(map(str, run.struck)),
        "fenced": [fencing.target for fencing in cluster.pacemaker.fencings],
        "booted": [name for name in run.layout.names if cluster.nodes[name].boots],
        "left_in_cib": _cib_leftovers(ET.fromstring(cluster.cib.xml())),
        "left_on_nodes": sorted(map(str, on_nodes)),
    }


def _replay(operations: list[list[str]], cluster: SimulatedCluster) -> None:
    """Apply the agents' log to a cluster whose clock stands still, so that both sides count an interruption alike."""
    for _, name, resource, task, code in operations:
        node = cluster.nodes[name]
        if code != "begins" and task not in ("crash", "fence"):
            cluster.operations.append((name, resource, task, int(code)))
        if resource == "-":
            node.roles.clear()
        elif code == "begins" and task in ("stop", "demote"):
            node.leaving.add(resource)
        elif code == "0" and task in ("stop", "crash"):
            node.roles.pop(resource, None)
        elif code == "0":
            node.roles[resource] = PROMOTED if task == "promote" else STARTED
            node.leaving.discard(resource)
        cluster.watch_services()


def practice(testbed: LayoutTestbed, name: str, folder: Path) -> dict:
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "start").mkdir(parents=True)
    start = ScenarioRun(Scenario.parse(name), folder / "start")
    testbed.load(start.cluster)
    assert testbed.placement() == _services(start.cluster)["placement"], testbed.placement()
    boots = boot_ids(testbed.practice)
    run = PracticeRun(testbed, start.scenario, folder)
    run.run(start.change.line)
    operations = testbed.operations()
    cib = testbed.cib()
    (folder / "real.xml").write_bytes(ET.tostring(cib))
    (folder / "real.txt").write_text(_trace(operations, run.invocations))
    _replay(operations, start.cluster)
    on_nodes = []
    for node in testbed.names:
        on_nodes += [f"{kind} {node}" for kind in output_of(testbed.practice, node, _NODE_LEFTOVERS).splitlines()]
    return _services(start.cluster) | {
        "placement": testbed.placement(),
        "commands": _commands(run.invocations),
        "struck": sorted(map(str, run.struck)),
        "fenced": [node for _, node, _, task, _ in operations if task == "fence"],
        "booted": [node for node, boot in boot_ids(testbed.practice).items() if boot != boots[node]],
        "left_in_cib": _cib_leftovers(cib),
        "left_on_nodes": sorted(on_nodes),
    }


def _trace(operations: list[list[str]], invocations: list[Invocation]) -> str:
    events = [(float(at), " ".join(words)) for at, *words in operations]
    for item in invocations:
        events.append((item.began, f"$ corotui {' '.join(item.words)}"))
        events.append((item.ended, f"exit {item.code}: {item.last_message}"))
    return "".join(f"{at - invocations[0].began:7.1f}  {text}\n" for at, text in sorted(events))


def record(folders: dict[str, Path]) -> None:
    cluster = f"t{os.getpid()}-fidelity"
    try:
        testbed = LayoutTestbed(cluster)
        testbed.set_up()
        for name, folder in folders.items():
            print(name, file=sys.stderr, flush=True)
            (folder / "real.json").write_text(json.dumps(practice(testbed, name, folder)))
    finally:
        practice_clusters.down(cluster)


def compare(name: str, folder: Path) -> dict:
    real = json.loads((folder / "real.json").read_text())
    simulated = simulate(name, folder)
    return {key: {"simulated": value, "real": real[key]} for key, value in simulated.items() if value != real[key]}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenarios", nargs="*", default=SCENARIOS, metavar="NAME")
    parser.add_argument("--folder", type=Path, help="keep the traces here, and reuse the practice runs that it has")
    args = parser.parse_args()
    LAYOUTS.update(VARIANTS)
    root = (args.folder or Path(tempfile.mkdtemp(prefix="corotui-fidelity-"))).resolve()
    folders = {name: root / name.replace("/", "_") for name in args.scenarios}
    if missing := {name: folder for name, folder in folders.items() if not (folder / "real.json").exists()}:
        record(missing)
    differences = {name: found for name, folder in folders.items() if (found := compare(name, folder))}
    summary = {"scenarios": len(folders), "agreed": len(folders) - len(differences), "traces": str(root)}
    print(json.dumps(summary | {"differences": differences}))
    return int(bool(differences))


if __name__ == "__main__":
    sys.exit(main())
