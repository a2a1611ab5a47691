"""What all groups of operations have in common. Each group is an attribute of the workflow, such as `members`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.model import Node
from corotui.errors import CorotuiError, UsageError
from corotui.ring.expected import ExpectedRing, expected_ring
from corotui.source.releases import release_for
from corotui.ssh.lock import ClusterLock, lock_nodes
from corotui.workflow.state import NodeStatus, Progress, ProgressKind, WorkflowState

if TYPE_CHECKING:
    from corotui.conf.version import Version
    from corotui.workflow.workflow import Workflow


class Operations:
    """A group of operations on a workflow."""

    def __init__(self, workflow: Workflow) -> None:
        self.workflow = workflow
        self.directory = workflow.directory
        self.saved = workflow.saved
        self.shells = workflow.shells

    @property
    def state(self) -> WorkflowState:
        """The state now."""
        return self.workflow.state

    @property
    def release(self) -> Version:
        """The release of corosync that the nodes have, or get."""
        return release_for(self.state.facts, self.state.cluster.install)

    @property
    def expected_ring(self) -> ExpectedRing:
        """What the ring must be, by cluster.toml and corosync.conf of the directory."""
        state = self.state
        return expected_ring(state.cluster.nodes, state.conf, self.release, absent=state.without)

    def node(self, name: str) -> Node:
        """Returns a node of cluster.toml as it is on disk. Raises UsageError for an unknown name."""
        try:
            return self.directory.read_cluster().node(name)
        except KeyError:
            raise UsageError(f"There is no node {name} in cluster.toml.", changed="") from None

    @asynccontextmanager
    async def locked(self, step: str, nodes: Sequence[str] | None = None) -> AsyncIterator[ClusterLock]:
        """Holds the locks of the directory and of the nodes (None: all) while the block changes them.

        `step`: what other operators are told. A node without a connection is left out: the work on it fails by itself.
        Raises LockedError, which names the holder.
        """
        with self.directory.lock(step, self.workflow.report) as held:
            shells = await self.shells.open(nodes)
            async with lock_nodes(shells.for_nodes(shells.ok), held.holder, held.show_step) as lock:
                yield lock

    @contextmanager
    def progress(self, kind: ProgressKind, title: str, steps: Sequence[str] = ()) -> Iterator[None]:
        """Shows the progress of the work in the block, and why it failed."""
        self.workflow.update(progress=Progress(kind, title, tuple(steps), self.state.node_names, running=True))
        error = ""
        try:
            yield
        except Exception as failure:
            error = str(failure)
            raise
        finally:
            if self.state.progress is not None:
                self.workflow.update(progress=self.state.progress.ended(error))

    def reload_files(self) -> None:
        """Reads cluster.toml and corosync.conf again. A plan that was made from other contents is dropped.

        If a change of the members is proposed, its files count instead of those of the directory. Nodes that the
        operator goes on without are left out.
        """
        edit = self.state.member_edit
        if edit is None:
            cluster, conf = self.directory.read_cluster(), self.directory.read_conf()
        else:
            cluster, conf = parse_cluster(edit.cluster_toml, str(self.directory.cluster_toml)), edit.conf
        remaining = tuple(node for node in cluster.nodes if node.name not in self.state.without)
        cluster = replace(cluster, nodes=remaining)
        plan = self.state.plan if (cluster, conf) == (self.state.cluster, self.state.conf) else None
        known = {node.name: node for node in self.state.nodes}
        nodes = tuple(known.get(node.name, NodeStatus(node.name)) for node in cluster.nodes)
        self.workflow.update(cluster=cluster, conf=conf, nodes=nodes, plan=plan)

    def renew(self, **changes: Any) -> None:
        """Changes the state, reads the files again, and derives links and findings anew."""
        self.workflow.update(**changes)
        self.reload_files()
        self.workflow.judge()

    def take_over_files(self) -> None:
        """Reads the directory's files, which others may have changed. Files that cannot be read change nothing."""
        before = self.state
        with suppress(CorotuiError):
            self.reload_files()
        if (self.state.cluster, self.state.conf) != (before.cluster, before.conf):
            self.workflow.judge()
