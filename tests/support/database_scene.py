"""A recorded PostgreSQL cluster whose nodes a test can crash, hold and lose."""

from xml.etree import ElementTree as ET

import pytest

from corotui.cluster.finding import Remedy
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.examine import Agents, examine
from corotui.diagnosis.doctor.guidance import Guidance
from corotui.errors import NodeUnreachableError
from corotui.monitor.model import RingEvent
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.holds import RepairHold
from tests.support.cibs import edited, without
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import (
    CLUSTER,
    assert_held_to_the_rules,
    conf_of,
    no_sleep,
    recorded_nodes,
    remove_from_ring,
)
from tests.support.stored_data import OUTPUTS

INSTANCE = ".//resource[@id='pgsql']/node[@name='{}']"
HOLD = ET.tostring(RepairHold("pgsql-clone", "node1").to_xml(), encoding="unicode")


class Scene:
    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("corotui.stack.replication.query._CLIENTS", {})
        self.recording = load("pgsql", ('type="pgsql"', 'type="pgsqlms"'), ("heartbeat:pgsql", "heartbeat:pgsqlms"))
        self.status = self.recording["status"]["node1"]["status"][1]
        self.nodes = recorded_nodes()
        self.nodes["node2"].stored = OUTPUTS["promoted"].replace("suspended:", "other:")
        self.cluster = CLUSTER
        self.history: tuple[RingEvent, ...] = ()

    def stop_instance(self, name: str) -> None:
        stopped = edited(self.status, f"{INSTANCE.format(name)}/..", role="Stopped", active="false")
        self.status = without(stopped, INSTANCE.format(name))

    def take_offline(self, name: str, *, unclean: str = "false") -> None:
        self.status = edited(self.status, f"nodes/node[@name='{name}']", online="false", unclean=unclean)

    def boot_without_daemons(self, name: str, data: str) -> None:
        self.stop_instance(name)
        self.take_offline(name)
        remove_from_ring(self.nodes, name)
        self.nodes[name].stopped()
        self.nodes[name].stored = OUTPUTS[data]

    def lose(self, name: str) -> None:
        self.nodes[name].error = NodeUnreachableError("no route to host", node=name, stage="connect")

    def hold(self) -> None:
        self.recording["cib"] = self.recording["cib"].replace("</constraints>", f"{HOLD}</constraints>")

    async def guidance(self, agents: Agents = Agents.FENCE) -> Guidance:
        self.recording["status"] = {"node1": {**self.recording["status"]["node1"], "status": (0, self.status)}}
        for node in self.nodes.values():
            replay(node, self.recording)
        conf = conf_of(self.nodes["node2"])
        self.found = await examine(
            Shells(self.nodes),
            cluster=self.cluster,
            conf=conf,
            agents=agents,
            sleep=no_sleep,
            read_history=lambda: self.history,
        )
        for finding in self.found.findings:
            for remedy in finding.remedies:
                assert_held_to_the_rules(remedy)
        state = next(node.pacemaker for node in self.found.nodes if node.pacemaker)
        health = cluster_verdict(with_pacemaker(self.found.case.context.ring, state))
        return guide(self.found.case.context, self.found.findings, health)

    @property
    def fixes(self) -> list[Remedy]:
        return [remedy for finding in self.found.findings for remedy in finding.chosen_remedies]
