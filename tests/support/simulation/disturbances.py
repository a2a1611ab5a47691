"""What can go wrong during a change, and how an operator repairs it."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from tests.support.simulation.agents import AgentFault
from tests.support.simulation.cluster import RACE_SECONDS, SILENT_SECONDS, UNREADY_FILE
from tests.support.simulation.layouts import Layout, units_of
from tests.support.simulation.node import COROSYNC, SimulatedNode
from tests.support.simulation.programs import Job, run_on_member
from tests.support.simulation.queries import bmc_address
from tests.support.simulation.workstation import Workstation

COLLEAGUES_CONSTRAINT = "cli-prefer"


@dataclass(frozen=True)
class Victim:
    workstation: Workstation
    layout: Layout
    node: SimulatedNode

    def lose_ssh(self, seconds: float) -> None:
        self.workstation.cut_off_until[self.node.name] = self.workstation.cluster.clock.now + seconds

    def fail_request(self) -> None:
        self.workstation.next_request_fails = True

    def fail_queries(self) -> None:
        self.workstation.queries_fail_until = self.workstation.cluster.clock.now + 120

    def lose_power(self, *, stays_off: bool) -> None:
        self.node.is_broken = stays_off
        if len(self.node.members) < 2:
            self.workstation.cluster.died_unseen.add(self.node.name)
        self.workstation.cluster.crashed.add(self.node.name)
        self.workstation.cluster.cycle_power(self.node)

    def crash_resource(self) -> None:
        self.node.roles.pop(list(self.layout.services)[-1], None)

    def break_agent(self, task: str, **options: bool) -> None:
        self.workstation.cluster.pacemaker.faults.append(AgentFault(task, "", **options))

    def break_fence_devices(self) -> None:
        self.workstation.cluster.pacemaker.has_false_device = True

    def move_service(self) -> None:
        cluster = self.workstation.cluster
        role = ' role="Promoted"' if "promotable" in self.layout.resources else ""
        place = f'rsc="{self.layout.movable}" node="{self.node.name}"{role}'
        cluster.cib.remove_constraints(COLLEAGUES_CONSTRAINT)
        constraint = f'<rsc_location id="{COLLEAGUES_CONSTRAINT}" {place} score="INFINITY"/>'
        run_on_member(cluster, "cibadmin", "--create", "--scope=constraints", "--xml-text", constraint)

    def end_standby(self) -> None:
        cluster = self.workstation.cluster
        for name in cluster.cib.nodes:
            for lifetime in ("forever", "reboot"):
                run_on_member(cluster, "crm_attribute", "-N", name, "-n", "standby", "-l", lifetime, "-D")

    def end_maintenance(self) -> None:
        run_on_member(self.workstation.cluster, "crm_attribute", "-n", "maintenance-mode", "-D")

    def edit_device(self) -> None:
        cluster = self.workstation.cluster
        cluster.cib.sections = cluster.cib.sections.replace(f'"{bmc_address(1)}"', f'"{bmc_address(101)}"')
        cluster.pacemaker.abort()

    def disconnect_standby(self) -> None:
        if self.node.name not in self.workstation.cluster.hosts("db"):
            self.node.replicates = False

    def fail_replication_queries(self) -> None:
        self.workstation.replication_fails_until = self.workstation.cluster.clock.now + 120

    def become_unready(self) -> None:
        self.node.write(UNREADY_FILE)

    def stop_node(self) -> None:
        Job(self.workstation.cluster, self.node, [("stop", COROSYNC)])


Effect = Callable[[Victim], object]

OF_COROTUI: dict[str, Effect] = {
    "killed": lambda victim: victim.workstation.kill(),
    "ctrl-c": lambda victim: victim.workstation.press_ctrl_c(),
    "ssh-drops": partial(Victim.lose_ssh, seconds=5),
    "ssh-lost": partial(Victim.lose_ssh, seconds=math.inf),
    "request-fails": Victim.fail_request,
    "queries-fail": Victim.fail_queries,
    "replication-queries-fail": Victim.fail_replication_queries,
}
"""The disturbances that leave the cluster as it is."""
OF_NODES: dict[str, Effect] = {
    "node-dies": partial(Victim.lose_power, stays_off=True),
    "node-crashes": partial(Victim.lose_power, stays_off=False),
    "colleague-stops": Victim.stop_node,
}
OF_AGENTS: dict[str, Effect] = {
    **{f"{task}-fails": partial(Victim.break_agent, task=task) for task in ("start", "promote", "stop", "monitor")},
    **{
        f"{task}-always-fails": partial(Victim.break_agent, task=task, is_lasting=True)
        for task in ("start", "promote", "stop")
    },
    "stop-is-slow": partial(Victim.break_agent, task="stop", is_slow=True),
    "false-fencing": Victim.break_fence_devices,
}
"""The disturbances that wait for the next such operation."""
OF_RESOURCES: dict[str, Effect] = {
    "resource-crashes": Victim.crash_resource,
    "colleague-moves": Victim.move_service,
    "colleague-ends-standby": Victim.end_standby,
    "colleague-ends-maintenance": Victim.end_maintenance,
    "colleague-edits-device": Victim.edit_device,
    "standby-disconnects": Victim.disconnect_standby,
    "becomes-unready": Victim.become_unready,
}
DISTURBANCES = OF_COROTUI | OF_NODES | OF_AGENTS | OF_RESOURCES
WITH_NODE = (
    "ssh-drops",
    "ssh-lost",
    *OF_NODES,
    "resource-crashes",
    "colleague-moves",
    "standby-disconnects",
    "becomes-unready",
)
_SILENT = ("node-dies", "node-crashes", "resource-crashes")


def disturb(workstation: Workstation, layout: Layout, kind: str, node: str = "") -> None:
    cluster = workstation.cluster
    text = f"{kind} {node}".strip()
    if kind in OF_COROTUI or kind in OF_AGENTS:
        cluster.log(f"! {text}")
    else:
        cluster.disturbed(text, SILENT_SECONDS if kind in _SILENT else RACE_SECONDS)
    DISTURBANCES[kind](Victim(workstation, layout, cluster.nodes[node or "node1"]))
    cluster.watch_services()


def repair(workstation: Workstation, layout: Layout, victims: set[str]) -> None:
    """Remove the cause of every disturbance. `victims` are the nodes that went down without corotui."""
    cluster = workstation.cluster
    cluster.disturbed("the operator repairs everything")
    workstation.cut_off_until.clear()
    workstation.queries_fail_until = workstation.replication_fails_until = 0.0
    cluster.pacemaker.faults.clear()
    cluster.pacemaker.has_false_device = False
    for node in cluster.nodes.values():
        node.replicates = True
        node.files.pop(UNREADY_FILE, None)
        if node.is_broken or cluster.falsely_fenced.get(node.name) == node.boots:
            node.is_broken = False
            cluster.cycle_power(node)
    cluster.clock.advance(30)
    for name in sorted(victims):
        for unit in units_of(layout) if cluster.nodes[name].is_on else ():
            cluster.start_unit(cluster.nodes[name], unit)
    cluster.clock.advance(30)
    cluster.pacemaker.clean_up()
    cluster.clock.advance(30)
