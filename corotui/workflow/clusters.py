"""What concerns other clusters than the open one: an overview of all of them, and a directory for a running cluster."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.finding import Severity
from corotui.cluster.model import Cluster, Node, name_fault
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import cluster_name, conf_nodes, parse
from corotui.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import CorotuiError, RefusedError, WorkError, known_errors
from corotui.facts.gather import gather_facts
from corotui.facts.model import NodeFacts
from corotui.ring.model import Ring
from corotui.ring.ready import Need, ring_need
from corotui.rollout.plan.refusals import by_name
from corotui.source.upgrade import ask_offer
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import on_nodes
from corotui.ssh.prompts import Prompter
from corotui.workflow.edit import whole_conf
from corotui.workflow.members import with_absolute_key
from corotui.workflow.workflow import Workflow


@dataclass(frozen=True, slots=True)
class ClusterOverview:
    """A cluster as a line of a list."""

    directory: Path
    """Its cluster directory."""
    name: str
    """Its name; that of the directory where cluster.toml cannot be read."""
    at: float
    """Unix seconds of the answer."""
    ring: Ring | None = None
    """The ring; None if the nodes could not be asked, or there are none."""
    error: CorotuiError | None = None
    """Why there is no ring."""
    on_disk: tuple[str, ...] = ()
    """What the nodes have on disk or on offer that concerns corosync 3.2, a sentence each; only for `ready`."""

    @property
    def severity(self) -> Severity:
        """ERROR without quorum or without an answer, WARNING for all else that is wrong."""
        if self.error is not None:
            return Severity.ERROR
        if self.ring is None:
            return Severity.INFO
        if not self.ring.quorate or self.ring.above is Severity.ERROR:
            return Severity.ERROR
        return self.ring.above if self.ring.healthy else Severity.WARNING

    @property
    def need(self) -> Need | None:
        """What the ring lacks for corosync 3.2; None where no daemon says what it runs with."""
        return ring_need(self.ring) if self.ring is not None else None

    @property
    def summary(self) -> str:
        """Its state in a few words."""
        if self.error is not None:
            return str(self.error)
        if self.ring is None:
            return "no nodes yet"
        if not self.ring.is_heard:
            return "no node could be reached"
        if not any(node.running for node in self.ring.nodes if node.reachable):
            return "corosync does not run"
        state = (
            "healthy" if self.ring.healthy else "quorate, not healthy" if self.ring.quorate else self.ring.quorum_words
        )
        above = f"; Pacemaker: {self.ring.pacemaker.summary}" if self.ring.pacemaker else ""
        ready = f"; {self.need.words}" if self.need is not None else ""
        return f"{state}, {self.ring.member_count} nodes{above}{ready}"

    def to_json(self) -> dict[str, object]:
        """The overview as a JSON object."""
        return {
            "directory": str(self.directory),
            "cluster": self.name,
            "at": self.at,
            "summary": self.summary,
            "need": self.need,
            "on_disk": self.on_disk,
            "ring": self.ring.to_json() if self.ring is not None else None,
            "error": self.error.to_json() if self.error is not None else None,
        }


_AT_ONCE = 8  # clusters; each may have dozens of nodes


async def survey(
    directories: Sequence[Path], prompter: Prompter, *, on_disk: bool = False
) -> AsyncGenerator[ClusterOverview, None]:
    """Yields each cluster once its nodes have answered, the fastest first. `on_disk`: also asks for that."""
    free = asyncio.Semaphore(_AT_ONCE)

    async def look(directory: Path) -> ClusterOverview:
        async with free:
            return await _look(directory, prompter, on_disk=on_disk)

    tasks = [asyncio.create_task(look(directory)) for directory in directories]
    try:
        for answered in asyncio.as_completed(tasks):
            yield await answered
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _look(path: Path, prompter: Prompter, *, on_disk: bool) -> ClusterOverview:
    """Returns the overview of one cluster. If it cannot be asked, the overview has the error: the others still show."""
    name = path.name
    try:
        workflow = Workflow(Directory.open(path), prompter=prompter)
        try:
            workflow.load(judge=False)
            name = workflow.state.cluster.name
            ring = await workflow.ring.query() if workflow.state.nodes else None
            said = await _ask_for_next(workflow) if on_disk and ring is not None else ()
        finally:
            await workflow.close()
    except (CorotuiError, ExceptionGroup) as error:
        known = known_errors(error)
        if not known:
            raise
        return ClusterOverview(path, name, time.time(), error=known[0])
    return ClusterOverview(path, name, time.time(), ring, on_disk=said)


async def _ask_for_next(workflow: Workflow) -> tuple[str, ...]:
    """Returns what the nodes have that concerns an upgrade to corosync 3.2: keys that differ, and packages of it."""
    await workflow.nodes.refresh_facts()
    facts = workflow.state.facts
    keys: dict[str, list[str]] = {}
    for name, each in facts.items():
        keys.setdefault(each.corosync.authkey.sha256[:8] if each.corosync.authkey else "none", []).append(name)
    offers = await on_nodes(await workflow.shells.open(list(facts)), lambda shell: ask_offer(facts[shell.node], shell))
    said: dict[str, list[str]] = {}
    for name, offer in offers.by_node.items():
        if isinstance(offer, RefusedError):
            said.setdefault(f"{offer.what}. {offer.next_step}", []).append(name)
        elif offer and isinstance(offer, str):
            said.setdefault(f"corosync {offer} is on offer and takes this ring.", []).append(name)
    differ = f"The nodes have different keys: {by_name(keys)}. `corotui apply` gives all of them the same one."
    return (*((differ,) if len(keys) > 1 else ()), *(f"{', '.join(names)}: {text}" for text, names in said.items()))


def new_directory_path(target: Path) -> Path:
    """The absolute path of a new cluster directory. Raises RefusedError if `target` cannot become one."""
    if target.exists() and (not target.is_dir() or any(target.iterdir())):
        raise RefusedError(f"{target} exists already and is not empty.", next_step="Name another directory.")
    path = target.absolute()
    if not path.parent.is_dir():
        raise RefusedError(f"{path.parent} is not a directory.")
    return path


async def adopt(target: Path, asked: Node, prompter: Prompter, *, report: EventSink = ignore_event) -> Cluster:
    """Makes the directory `target`: corosync.conf as `asked` has it, and the nodes of its nodelist. Changes no node.

    `target` does not exist yet, or is empty. `prompter` is asked about host keys and passwords, `report` gets
    each command that runs. A relative path of a key file starts in the working directory.
    """
    target = new_directory_path(target)
    asked = with_absolute_key(asked)
    with TemporaryDirectory() as folder:  # a failed adoption leaves no incomplete cluster directory
        known_hosts = Path(folder, "known_hosts")
        facts = await _ask(asked, known_hosts, prompter, report)
        name, nodes, conf = _adopted(asked, facts, fallback_name=target.name)
        directory = Directory.create(target, name, nodes)
        directory.write_conf(conf)
        if keys := read_optional(known_hosts):
            write_atomic(directory.known_hosts, keys)
    remember_cluster(target)
    return Cluster(name, tuple(nodes))


async def _ask(node: Node, known_hosts: Path, prompter: Prompter, report: EventSink) -> NodeFacts:
    """Returns the facts of a node that is in no cluster directory yet."""
    cluster = Cluster(node.name, (node,))
    async with Connections(cluster, known_hosts=known_hosts, prompter=prompter, report=report) as connections:
        return await gather_facts(await connections.shell(node.name))


def _adopted(asked: Node, facts: NodeFacts, *, fallback_name: str) -> tuple[str, list[Node], bytes]:
    """Returns the cluster's name, its nodes and its corosync.conf, as the node `asked` has them.

    Raises WorkError if the node's corosync.conf is missing, was not read whole, or has no nodelist.
    """
    conf = whole_conf(asked.name, facts)
    if conf is None:
        raise WorkError(f"It has no {CONF_PATH} to adopt.", node=asked.name, next_step="Use `corotui new` instead.")
    document = parse(conf)
    listed = conf_nodes(document)
    if not listed:
        raise WorkError(
            "Its corosync.conf has no nodelist, so the other nodes are not known.",
            node=asked.name,
            next_step="Name the nodes: corotui new DIR NAME=HOST …",
        )
    own = {str(address.ip) for _, address in facts.addresses()} | {facts.hostname, facts.fqdn}
    own.discard("")  # an asked node without a full name is not each entry of the nodelist without a name
    # sshd may listen in one network only: that of the address by which the operator has come.
    link = next((link for node in listed for link, address in node.addresses.items() if address == asked.host), 0)
    nodes = []
    for node in listed:
        first = next(iter(node.addresses.values()), "")
        name = _usable_name(node.name or first, f"node{node.nodeid or node.position + 1}")
        # The operator may reach the asked node by another address than that of the ring, such as a public name.
        is_asked = bool(own & {node.name, *node.addresses.values()})
        host = asked.host if is_asked else node.addresses.get(link, first or name)
        nodes.append(replace(asked, name=name, host=host))
    return _usable_name(cluster_name(document) or "", fallback_name), nodes, conf


def _usable_name(*names: str) -> str:
    """The first of these names that cluster.toml allows. corosync takes more names, such as those with blanks."""
    return next((name for name in names if not name_fault(name)), "cluster")
