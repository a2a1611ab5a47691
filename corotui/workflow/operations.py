"""The base class of the groups of operations that `Workflow` wires together."""

from corotui.classes import dataclass
from corotui.conf.version import Version
from corotui.monitor.expected import ExpectedRing, expected_ring
from corotui.setup.source.oldest_release import release_for
from corotui.workflow.state import WorkflowState
from corotui.workflow.state_store import StateStore


@dataclass
class Operations:
    """A group of related workflow operations. A subclass declares its dependencies as dataclass fields."""

    store: StateStore

    @property
    def state(self) -> WorkflowState:
        """The current workflow state."""
        return self.store.state

    @property
    def release(self) -> Version:
        """The corosync release that is installed on the nodes, or that will be installed."""
        return release_for(self.state.facts, self.state.cluster.install)

    @property
    def expected_ring(self) -> ExpectedRing:
        """The membership and links that cluster.toml and corosync.conf describe."""
        state = self.state
        return expected_ring(
            state.cluster.nodes, state.conf, self.release, absent=state.without, ssh_optional=state.ssh_optional
        )
