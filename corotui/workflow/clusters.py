"""Operations that need no loaded cluster: listing all clusters, and adopting a running cluster."""

import asyncio
import time
from collections.abc import AsyncGenerator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.changes.config.plan.refusals import format_nodes_by_value
from corotui.classes import dataclass
from corotui.cluster.cluster_toml import with_absolute_key
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.finding import Severity
from corotui.cluster.model import Cluster, Node
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.directory.hosts import LOCALHOST
from corotui.errors import CorotuiError, RefusedError, known_errors
from corotui.monitor.model import Ring, runs_only_default_conf
from corotui.monitor.ready import Need, ring_need
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.setup.source.versions import UpgradeOffer, query_upgrade_offer
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import on_nodes
from corotui.ssh.prompts import Prompter
from corotui.workflow.discovery import discover, with_local
from corotui.workflow.new_directory import new_directory_path, write_directory
from corotui.workflow.workflow import Workflow


@dataclass(frozen=True, slots=True)
class ClusterOverview:
    """One row of the cluster list."""

    directory: Path
    """The cluster directory."""
    name: str
    """The cluster name, or the directory name if cluster.toml is unreadable."""
    at: float
    """When the cluster was queried, in Unix seconds."""
    ring: Ring | None = None
    """The cluster state; None if the query failed or the cluster has no nodes."""
    error: CorotuiError | None = None
    """The error that made the cluster query fail, or None if the query succeeded."""
    on_disk: tuple[str, ...] = ()
    """Notes on authkeys and available packages for an upgrade to corosync 3.2. Used only by `corotui ready`."""

    @property
    def severity(self) -> Severity:
        """That of the verdict, or ERROR if the cluster query failed."""
        if self.error is not None:
            return Severity.ERROR
        if self.ring is None:
            return Severity.INFO
        return cluster_verdict(self.ring).severity

    @property
    def need(self) -> Need | None:
        """The change that the cluster needs for corosync 3.2; None if no daemon reports its configuration."""
        return ring_need(self.ring) if self.ring is not None else None

    @property
    def summary(self) -> str:
        """A short description of the cluster state."""
        if self.error is not None:
            return str(self.error)
        if self.ring is None:
            return "no nodes yet"
        if not self.ring.any_reachable:
            return _describe_no_access(self.ring)
        if not any(node.running for node in self.ring.nodes if node.reachable):
            return "corosync is not running"
        if runs_only_default_conf(self.ring.nodes):
            return "not formed yet"
        state = cluster_verdict(self.ring).summary
        if self.ring.quorate and not self.ring.is_operational:
            state = f"quorate, {state}"
        pacemaker = f"; Pacemaker: {self.ring.pacemaker.summary}" if self.ring.pacemaker else ""
        if self.ring.pacemaker and self.ring.pacemaker.cib_problem:
            pacemaker += " (the CIB could not be read)"
        ready = f"; {self.need.words}" if self.need is not None else ""
        return f"{state}, {self.ring.member_count} nodes{pacemaker}{ready}"

    def to_json(self) -> dict[str, object]:
        """Return the overview as a JSON object."""
        return {
            "directory": str(self.directory),
            "cluster": self.name,
            "at": self.at,
            "summary": self.summary,
            "need": self.need,
            "on_disk": self.on_disk,
            "ring": ring_document(self.ring) if self.ring is not None else None,
            "error": self.error.to_json() if self.error is not None else None,
        }


def _describe_no_access(ring: Ring) -> str:
    if any(node.needs_password for node in ring.nodes):
        return "needs a password"
    if any(node.sudo_advice for node in ring.nodes):
        return "sudo was refused"
    if any(node.login_failed for node in ring.nodes):
        return "the login failed"
    return "no node could be reached"


_MAX_CONCURRENT = 8  # clusters that are queried in parallel; each may have dozens of nodes


async def survey(
    directories: Sequence[Path], prompter: Prompter, *, on_disk: bool = False
) -> AsyncGenerator[ClusterOverview]:
    """Yield each cluster's overview as soon as its nodes respond. If `on_disk` is True, include upgrade notes."""
    slots = asyncio.Semaphore(_MAX_CONCURRENT)

    async def limited_query(directory: Path) -> ClusterOverview:
        async with slots:
            return await _query_overview(directory, prompter, on_disk=on_disk)

    tasks = [asyncio.create_task(limited_query(directory)) for directory in directories]
    try:
        for task_result in asyncio.as_completed(tasks):
            yield await task_result
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _query_overview(path: Path, prompter: Prompter, *, on_disk: bool) -> ClusterOverview:
    """Return the overview of one cluster.

    An error is stored in the overview, so that other clusters are still shown.
    """
    name = path.name
    try:
        workflow = Workflow(Directory.open(path), prompter=prompter)
        try:
            workflow.load(evaluate=False)
            name = workflow.state.cluster.name
            ring = await workflow.status.query_all() if workflow.state.nodes else None
            notes = await _upgrade_notes(workflow) if on_disk and ring is not None else ()
        finally:
            await workflow.close()
    except (CorotuiError, ExceptionGroup) as error:
        known = known_errors(error)
        if not known:
            raise
        return ClusterOverview(path, name, time.time(), error=known[0])
    return ClusterOverview(path, name, time.time(), ring, on_disk=notes)


async def _upgrade_notes(workflow: Workflow) -> tuple[str, ...]:
    """Return notes for an upgrade to corosync 3.2, covering mismatched authkeys and the available packages."""
    await workflow.nodes.refresh_facts()
    facts = workflow.state.facts
    keys: dict[str, list[str]] = {}
    for name, node_facts in facts.items():
        authkey = node_facts.corosync.authkey
        keys.setdefault(authkey.sha256[:8] if authkey else "none", []).append(name)
    offers = await on_nodes(
        await workflow.shells.open(list(facts)), lambda shell: query_upgrade_offer(facts[shell.node], shell)
    )
    nodes_by_note: dict[str, list[str]] = {}
    for name, offer in offers.by_node.items():
        if offer is not None:
            nodes_by_note.setdefault(_describe_offer(offer), []).append(name)
    notes = [f"{', '.join(names)}: {text}" for text, names in nodes_by_note.items()]
    if len(keys) > 1:
        notes.insert(
            0,
            f"The nodes have different keys: {format_nodes_by_value(keys)}. Run `corotui apply` to distribute one key.",
        )
    return tuple(notes)


def _describe_offer(offer: UpgradeOffer | CorotuiError) -> str:
    if isinstance(offer, RefusedError):
        return f"{offer.what}. {offer.next_step}"
    if isinstance(offer, CorotuiError):
        return f"The check for a corosync 3.2 package was not run. {offer.what.rstrip('.')}."
    if offer.not_tested_because:
        return (
            f"corosync {offer.version} is available, but was not tested with this configuration: "
            f"{offer.not_tested_because}."
        )
    return f"corosync {offer.version} is available and accepts this configuration."


async def adopt(
    target: Path, seed: Node, prompter: Prompter, *, report: EventSink = ignore_event, warn: EventSink = ignore_event
) -> Cluster:
    """Create the cluster directory `target` from the corosync.conf on the node `seed`. No node is changed.

    `target` must be empty or not exist. `prompter` handles host key and password prompts, and `report` receives each
    command that runs. `warn` receives any doubts about the nodes' hosts. A relative key file path is resolved against
    the working directory.
    """
    target = new_directory_path(target)
    seed = with_absolute_key(seed)
    if seed.host == LOCALHOST:  # any other name for this machine keeps the directory usable on other machines
        seed = await with_local(seed)
    with TemporaryDirectory() as folder:  # a failed adoption leaves no incomplete cluster directory
        known_hosts = Path(folder, "known_hosts")
        only_seed = Cluster(seed.name, (seed,))
        async with Connections(only_seed, known_hosts=known_hosts, prompter=prompter, report=report) as connections:
            found = await discover(connections, seed, fallback_name=target.name)
        directory = write_directory(target, found)
        if keys := read_optional(known_hosts):
            write_atomic(directory.known_hosts, keys)
    for warning in found.warnings:
        warn(Note(text=warning, is_warning=True))
    return found.cluster
