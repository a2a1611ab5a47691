"""Moving links through temporary links: the stages, the plan, the rollback and recovery."""

from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

import pytest

from corotui.changes.config.execute import link_detour
from corotui.changes.config.link_detour import DetourStage, LinkDetour, stage_conf
from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox.faults import describe_fault
from corotui.changes.config.proxmox.steps import ProxmoxSteps
from corotui.cluster.events import ProgressState
from corotui.conf.check import refusals
from corotui.conf.constants import AUTHKEY_PATH, DEFAULT_RELEASE
from corotui.conf.document import conf_nodes, config_version, parse
from corotui.engine.nodes.snapshot import take_snapshots
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.requests import PlanOptions
from corotui.engine.status import RolloutStatus
from corotui.monitor import query as ring_query
from corotui.monitor.model import LinkView, Ring
from corotui.ssh.fanout import Shells
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.pmxcfs import PmxcfsState
from tests.support.rollout.fake_pmxcfs import FakePmxcfs
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import ring_of
from tests.support.rollout.plan_builder import CONF, NAMES, actions, codes, everywhere, on_node, planned, ring_conf
from tests.support.rollout.proxmox import PROXMOX_FACTS, all_on_proxmox
from tests.support.rollout.voting_ring import KilledError, commands, kill

pytestmark = pytest.mark.slow

OLD = "10.0.0."
NEW = "10.9.0."
MOVED = CONF.replace(OLD.encode(), NEW.encode())
TEMPORARY = PlanOptions(temporary_link=True)


def networks(conf: bytes) -> dict[int, str]:
    """Return the network of each link."""
    return {link: address[:-1] for link, address in conf_nodes(parse(conf))[0].addresses.items()}


def test_each_stage_keeps_a_link_of_the_previous_stage_and_raises_config_version() -> None:
    new = ring_conf(version=5).replace(OLD.encode(), NEW.encode())
    detour = LinkDetour((0,), (1,))
    forward = [stage_conf(detour, CONF, new, stage) for stage in DetourStage]
    back = [stage_conf(detour, CONF, new, stage, is_rollback=True) for stage in (3, 2, 1, 0)]
    assert list(map(networks, forward)) == [{0: OLD}, {0: OLD, 1: NEW}, {1: NEW}, {0: NEW, 1: NEW}, {0: NEW}]
    assert list(map(networks, back)) == list(map(networks, forward[3::-1]))
    assert [config_version(parse(conf)) for conf in (*forward, *back)] == list(range(1, 10))
    assert (forward[-1], back[-1]) == (new, ring_conf(version=9))
    assert not [error for conf in (*forward, *back) for error in refusals(parse(conf), DEFAULT_RELEASE)]


def test_only_link_moves_by_reloads_on_request_and_on_proxmox() -> None:
    on_request = planned(MOVED, everywhere(), options=TEMPORARY)
    for plan in (on_request, planned(MOVED, all_on_proxmox(everywhere()), PROXMOX_FACTS)):
        assert plan.link_detour == LinkDetour((0,), (1,))
        assert (actions(plan), codes(plan), plan.impact.quorum.effect) == (["reload"] * 3, [], QuorumEffect.KEPT)
        assert config_version(parse(plan.conf)) == 5
    assert actions(planned(MOVED, everywhere())) == ["restart"] * 3


@pytest.mark.parametrize(
    ("conf", "nodes"),
    [
        (MOVED.replace(b"totem {", b"totem {\n    ip_version: ipv4"), everywhere()),
        (MOVED, everywhere(names=NAMES[:2]) | {"node3": on_node("node3", CONF)}),
        (MOVED, everywhere(MOVED, CONF)),
    ],
    ids=["another setting needs a restart", "a node is stopped", "the files already have the new addresses"],
)
def test_move_falls_back_to_a_restart(conf: bytes, nodes: dict[str, Any]) -> None:
    plan = planned(conf, nodes, options=TEMPORARY)
    assert (plan.link_detour, plan.node("node1").service_action) == (None, "restart")


@dataclass
class Network:
    """Fake machines whose links are up unless they are `dead`. A reload takes effect when a file is committed."""

    machines: Machines
    dead: set[tuple[int, str]] = field(default_factory=set)
    history: list[dict[int, str]] = field(default_factory=list)
    """The links of each file that the nodes have reloaded."""

    async def query_ring(self, *_: object, **__: object) -> Ring:
        ring = ring_of(self.machines)
        views = []
        for view in ring.nodes:
            links = networks(self.machines[view.name].conf).items()
            peers = [name for name in NAMES if name != view.name]
            states = (LinkView(link[0], peer, link not in self.dead) for link in links for peer in peers)
            views.append(replace(view, links=tuple(states)))
        return replace(ring, nodes=tuple(views))

    async def plan(self) -> Plan:
        snapshots = await take_snapshots(Shells(self.machines), key_path=AUTHKEY_PATH)
        nodes = {name: replace(node, cmap=everywhere()[name].cmap) for name, node in snapshots.items()}
        return replace(planned(MOVED, nodes, options=TEMPORARY), ring_limit=0.0)

    @property
    def links(self) -> dict[int, str]:
        (conf,) = self.machines.confs
        return networks(conf)

    def record(self) -> None:
        self.history.append(self.links)


@pytest.fixture
def network(formed: Machines, monkeypatch: pytest.MonkeyPatch) -> Network:
    made = Network(formed)
    monkeypatch.setattr(ring_query, "query_ring", made.query_ring)
    monkeypatch.setattr(link_detour, "_STABLE_POLLS", 1)
    return made


def after_reloads(action: Any) -> Any:
    return at(action, "start", state=ProgressState.DONE, node=None)


async def test_move_reloads_four_times_and_restarts_nothing(network: Network) -> None:
    machines = network.machines
    plan = await network.plan()
    outcome = await machines.apply(plan, after_reloads(network.record))
    assert outcome.status is RolloutStatus.DONE
    assert network.history == [{0: OLD, 1: NEW}, {1: NEW}, {0: NEW, 1: NEW}, {0: NEW}]
    assert machines.confs == {plan.conf}
    assert not any(map(commands, machines.values()))


@pytest.mark.parametrize(
    ("dead", "history"),
    [
        ((1, NEW), [{0: OLD, 1: NEW}, {0: OLD}]),
        ((0, NEW), [{0: OLD, 1: NEW}, {1: NEW}, {0: NEW, 1: NEW}, {1: NEW}, {0: OLD, 1: NEW}, {0: OLD}]),
    ],
)
async def test_link_that_stays_down_rolls_the_move_back(dead: tuple[int, str], history: list, network: Network) -> None:
    network.dead.add(dead)
    outcome = await network.machines.apply(await network.plan(), after_reloads(network.record))
    assert (outcome.status, bool(outcome.problems)) == (RolloutStatus.UNDONE, True)
    assert network.history == history
    assert not network.machines.interrupted


async def test_rollback_keeps_the_temporary_link_if_the_old_network_has_failed(network: Network) -> None:
    network.dead |= {(0, NEW), (0, OLD)}
    outcome = await network.machines.apply(await network.plan())
    assert (outcome.status, network.links) == (RolloutStatus.FAILED, {0: OLD, 1: NEW})
    network.dead.clear()
    assert (await network.machines.recover()).status is RolloutStatus.UNDONE
    assert network.links == {0: OLD}


@pytest.mark.parametrize(("stage", "undo"), [(1, False), (2, True), (3, False), (4, True)])
async def test_recover_continues_or_reverts_a_killed_move(stage: int, undo: bool, network: Network) -> None:
    commits = count(1)
    report = at(lambda: next(commits) == stage and kill(), "commit", state=ProgressState.DONE, node=None)
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await network.machines.apply(await network.plan(), report)
    outcome = await network.machines.recover(undo=undo)
    assert outcome.status is (RolloutStatus.UNDONE if undo else RolloutStatus.DONE)
    assert network.links == {0: OLD if undo else NEW}
    assert not network.machines.interrupted


async def test_move_is_rolled_back_through_other_nodes_if_pmxcfs_dies(pmxcfs: FakePmxcfs, network: Network) -> None:
    steps = ProxmoxSteps(NAMES, (sha256_of(CONF),), config_version=5)
    plan = replace(await network.plan(), publisher="node1", proxmox=steps)
    outcome = await network.machines.apply(plan, after_reloads(lambda: pmxcfs.kill_when_locked("node1")))
    stopped = describe_fault(PmxcfsState.STOPPED)
    assert (outcome.status, outcome.problems) == (RolloutStatus.FAILED, {"node1": stopped})
    assert outcome.what.startswith(f"node1: {stopped}")
    assert network.links == networks(pmxcfs.conf) == {0: OLD}
    assert not pmxcfs.lock.exists()
    assert network.machines.interrupted
