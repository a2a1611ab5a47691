"""Collects what the plan of a failover test is derived from. Changes nothing."""

from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.model import Node
from corotui.cluster.text import parse_int
from corotui.conf.constants import QNETD_PORT
from corotui.conf.summary import summarize
from corotui.conf.version import Version
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.gather import gather_review
from corotui.diagnosis.review.model import Component, FailureOutcome
from corotui.diagnosis.review.outcomes import evaluate_failure
from corotui.directory.lock import boot_id
from corotui.engine.cycle.access import AccessPath, read_access_path
from corotui.engine.cycle.system import read_boot_state
from corotui.engine.predict.pacemaker_state import read_settled
from corotui.engine.predict.sample import Sample
from corotui.monitor.expected import ExpectedRing, expected_ring
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.simulation import Simulation

FailureKey = tuple[Component, str]


@dataclass(frozen=True, slots=True)
class FailoverInputs:
    """The state of a cluster, with the review's prediction for each single failure."""

    evidence: ReviewEvidence
    expected: ExpectedRing
    outcomes: Mapping[FailureKey, FailureOutcome] = frozendict()
    simulations: Mapping[FailureKey, Simulation | None] = frozendict()
    sample: Sample | None = None
    """Pacemaker's state, or None if it is not running or did not report it."""
    ports: Mapping[int, int] = frozendict()
    """corosync's port on each link."""
    device_port: int = QNETD_PORT
    paths: Mapping[str, AccessPath] = frozendict()
    without_nft: tuple[str, ...] = ()
    ready_commands: Mapping[str, str] = frozendict()

    @property
    def pacemaker_nodes(self) -> list[str]:
        """The nodes on which Pacemaker is running."""
        return [name for name in self.expected.nodes if self.evidence.stack.of(name).runs_pacemaker]


async def read_inputs(
    shells: Shells, nodes: Sequence[Node], conf: bytes, release: Version, facts: Mapping[str, NodeFacts]
) -> FailoverInputs:
    """Query all nodes. Raises the errors of `Shell.run`."""
    by_name = {node.name: node for node in nodes}

    async def read_node(name: str) -> tuple[AccessPath, bool]:
        shell = shells.shell(name)
        state = await read_boot_state(shell)
        path = await read_access_path(by_name[name], shell, shares_kernel=state.boot_id == boot_id())
        return path, (await shell.run("nft list tables >/dev/null", privileged=True)).ok

    found = await on_each(by_name, read_node)
    found.raise_all()
    running = [name for name in by_name if facts[name].pacemaker_running]
    sample = await read_settled(shells, running[0]) if running else None
    evidence, simulations = await gather_review(shells, nodes, conf, release, facts)
    sample = sample and await sample.with_replication(shells, {name: evidence.pacemaker_name(name) for name in running})
    summary = summarize(conf, release)
    links = sorted({link for addresses in summary.addresses.values() for link in addresses}) or [0]
    keys = {failure: (failure.component, failure.subject) for failure in simulations}
    return FailoverInputs(
        evidence,
        expected_ring(nodes, conf, release),
        {key: evaluate_failure(evidence, failure, simulations[failure]) for failure, key in keys.items()},
        {key: simulations[failure] for failure, key in keys.items()},
        sample,
        {link: summary.ports[link] for link in links if link in summary.ports},
        parse_int(summary.cmap.get("quorum.device.net.port")) or QNETD_PORT,
        {name: path for name, (path, _) in found.ok.items()},
        tuple(name for name, (_, has_nft) in found.ok.items() if not has_nft),
    )
