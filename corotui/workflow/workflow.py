"""Wires the parts of the workflow together. Both the console and the command line use this module.

Each group of operations is one attribute, as in `workflow.members.propose_removal(...)`. A group receives the parts
that it uses, and only uses groups that are defined above it here. Its module is imported on first use, so that the
console's first screen and simple commands start quickly.
"""

import asyncio
from functools import cached_property
from importlib import import_module

from corotui.cluster.events import Note
from corotui.errors import CorotuiError, UsageError
from corotui.ssh.preload import import_connect
from corotui.workflow.local_state import LocalState
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.state import NodeStatus, Step, WorkflowState
from corotui.workflow.state_store import StateStore
lazy from corotui.cluster.finding import Finding
lazy from corotui.directory.directory import Directory
lazy from corotui.engine.record.interrupted import Kinds
lazy from corotui.ssh.fanout import Shells
lazy from corotui.ssh.prompts import Prompter
lazy from corotui.workflow.acknowledgements import Acknowledgements
lazy from corotui.workflow.changes.actions import Actions
lazy from corotui.workflow.changes.command_approvals import CommandApprovals
lazy from corotui.workflow.changes.failover import FailoverTests
lazy from corotui.workflow.changes.fence_devices import FenceDevices
lazy from corotui.workflow.changes.fixes import Fixes
lazy from corotui.workflow.changes.members import Members
lazy from corotui.workflow.changes.proxmox_join import ProxmoxJoin
lazy from corotui.workflow.changes.qdevice import Qdevice
lazy from corotui.workflow.changes.reboots import Reboots
lazy from corotui.workflow.changes.recovery import Recovery
lazy from corotui.workflow.changes.rollout import Rollout
lazy from corotui.workflow.diagnosis.descriptions import Descriptions
lazy from corotui.workflow.diagnosis.doctor import Doctor
lazy from corotui.workflow.diagnosis.incidents import Incidents
lazy from corotui.workflow.diagnosis.log_context import LogContext
lazy from corotui.workflow.diagnosis.power import PowerQueries
lazy from corotui.workflow.diagnosis.review import Resilience
lazy from corotui.workflow.edit import Edit
lazy from corotui.workflow.node_shells import NodeShells
lazy from corotui.workflow.pull import Pull
lazy from corotui.workflow.ring import WatchedRing
lazy from corotui.workflow.service_checks import CheckSetup
lazy from corotui.workflow.setup.builds import Builds
lazy from corotui.workflow.setup.installation_record import Installations
lazy from corotui.workflow.setup.nodes import Nodes
lazy from corotui.workflow.status import StatusQuery


class Workflow(StateStore):
    """The state of one cluster, its connections, and the running operation.

    Synchronous operations save immediately and need no network. They return before links and findings are updated;
    `evaluated` waits for that. Async operations set `state.busy`. Every operation raises its failures. An unreachable
    node is recorded in the state; `require_reachable` turns it into an error.
    """

    def __init__(self, directory: Directory, *, prompter: Prompter) -> None:
        """Create the workflow for a cluster directory. `prompter` handles the prompts of ssh and sudo."""
        super().__init__()
        self.directory = directory
        self.saved = SavedSession(directory, self.report)
        self.local = LocalState(self, directory)
        self._shell_prompter = prompter

    @cached_property
    def shells(self) -> NodeShells:
        """The connections to the nodes."""
        return NodeShells(self, self.directory, self._shell_prompter)

    @cached_property
    def status(self) -> StatusQuery:
        """Queries the cluster once."""
        return StatusQuery(self, self.directory, self.shells)

    @cached_property
    def ring(self) -> WatchedRing:
        """Monitors the cluster."""
        return WatchedRing(self, self.directory, self.shells, self.local)

    @cached_property
    def acknowledgements(self) -> Acknowledgements:
        """Acknowledges the faults that are over."""
        return Acknowledgements(self, self.directory)

    @cached_property
    def approvals(self) -> CommandApprovals:
        """Finds and approves the commands of cluster.toml that need approval."""
        return CommandApprovals(self, self.directory)

    @cached_property
    def checks(self) -> CheckSetup:
        """Tries, saves and approves the checks of the services."""
        return CheckSetup(self, self.directory, self.shells, self.local)

    @cached_property
    def doctor(self) -> Doctor:
        """The operations that diagnose cluster faults."""
        return Doctor(self, self.directory, self.shells, self.local)

    @cached_property
    def descriptions(self) -> Descriptions:
        """Reads the parameters, units and replication values of services."""
        return Descriptions(self, self.shells)

    @cached_property
    def incidents(self) -> Incidents:
        """Finds past incidents in the nodes' logs."""
        return Incidents(self, self.directory, self.shells)

    @cached_property
    def logs(self) -> LogContext:
        """Reads the lines of all programs around a problem."""
        return LogContext(self, self.shells)

    @cached_property
    def nodes(self) -> Nodes:
        """The operations that connect to the nodes, gather facts and probe links."""
        return Nodes(self, self.saved, self.shells, self.local)

    @cached_property
    def resilience(self) -> Resilience:
        """Reviews what happens if one component fails."""
        return Resilience(self, self.directory, self.shells, self.local, self.nodes, self.power)

    @cached_property
    def power(self) -> PowerQueries:
        """Queries the fence devices for the power state of the nodes."""
        return PowerQueries(self, self.shells)

    @cached_property
    def edit(self) -> Edit:
        """The operations that edit cluster.toml, corosync.conf and the operator's choices."""
        return Edit(self, self.directory, self.saved, self.local, self.nodes)

    @cached_property
    def pull(self) -> Pull:
        """Imports changes that were made on the nodes."""
        return Pull(self, self.directory, self.shells, self.local, self.nodes, self.edit)

    @cached_property
    def installations(self) -> Installations:
        """Records an installation, and shows that of another process."""
        return Installations(self, self.directory)

    @cached_property
    def builds(self) -> Builds:
        """Builds corosync from release archives."""
        return Builds(self, self.directory, self.shells, self.nodes, self.installations)

    @cached_property
    def members(self) -> Members:
        """Proposes membership changes."""
        return Members(self, self.directory, self.local, self.nodes, self.edit)

    @cached_property
    def rollout(self) -> Rollout:
        """Plans and runs rollouts, restores, restarts and upgrades."""
        return Rollout(
            self,
            self.directory,
            self.saved,
            self.shells,
            self.local,
            self.nodes,
            self.edit,
            self.members,
            self._examine_briefly,
        )

    @cached_property
    def fixes(self) -> Fixes:
        """Fixes findings and installs missing software."""
        return Fixes(self, self.directory, self.shells, self.local, self.nodes, self.edit, self.builds, self.rollout)

    @cached_property
    def proxmox_join(self) -> ProxmoxJoin:
        """Adds a node to a Proxmox VE cluster."""
        return ProxmoxJoin(self, self.directory, self.fixes, self.pull)

    @cached_property
    def actions(self) -> Actions:
        """Plans and runs the everyday actions: standby, maintenance, move and cleanup."""
        return Actions(self, self.directory, self.shells, self.rollout)

    @cached_property
    def reboots(self) -> Reboots:
        """Plans and runs rolling reboots."""
        return Reboots(self, self.directory, self.shells, self.nodes, self.rollout)

    @cached_property
    def fence_devices(self) -> FenceDevices:
        """Installs fence agents, and adds and removes fence devices."""
        return FenceDevices(self, self.directory, self.shells, self.rollout)

    @cached_property
    def failover(self) -> FailoverTests:
        """Plans and runs failover tests."""
        return FailoverTests(self, self.directory, self.shells, self.nodes, self.rollout)

    @cached_property
    def qdevice(self) -> Qdevice:
        """Adds and removes the quorum device."""
        return Qdevice(self, self.directory, self.shells, self.local, self.rollout)

    @property
    def kinds(self) -> Kinds:
        """The kinds of change with their own record. Any other run in the journal is a rollout."""
        return (self.actions, self.reboots, self.fence_devices, self.failover)

    @cached_property
    def recovery(self) -> Recovery:
        """Recovers an interrupted change."""
        return Recovery(
            self,
            self.directory,
            self.shells,
            self.local,
            self.rollout,
            self.kinds,
        )

    async def _examine_briefly(self, conf: bytes, shells: Shells) -> tuple[Finding, ...]:
        """Diagnose a failed rollout. This wrapper delays importing the doctor module until a rollout fails."""
        return await self.doctor.examine_briefly(conf, shells)

    def load(self, *, evaluate: bool = True) -> None:
        """Load the cluster directory and the saved session without connecting to any node.

        If `evaluate` is True, links and findings are also computed.
        """
        cluster = self.directory.read_cluster()
        conf = self.directory.read_conf()
        step, links, facts = self.saved.load()
        self._state = WorkflowState(
            cluster=cluster,
            directory=str(self.directory.path),
            step=step,
            steps=(),
            nodes=tuple(NodeStatus(node.name, facts=facts.get(node.name)) for node in cluster.nodes),
            chosen_links=links if conf is None else (),
            conf=conf,
        )
        self.update()
        if evaluate:
            self.evaluate()

    def require_nodes(self) -> None:
        """Raise UsageError if the cluster has no nodes."""
        if not self.state.cluster.nodes:
            raise UsageError(
                "cluster.toml does not list any nodes.",
                changed="",
                next_step="Add a [[node]] table with a name and a host, or add nodes in the console.",
            )

    async def connect_while_importing(self, module: str) -> None:
        """Import a module of this package while the logins are under way. Do not wait for the logins."""
        self.shells.start_connecting()
        await self.import_part(module)

    async def import_part(self, module: str) -> None:
        """Import a module of this package in a thread, after the modules that a login waits for."""
        await asyncio.to_thread(import_connect)
        await asyncio.to_thread(import_module, f"{__package__}.{module}")

    async def connect_all(self) -> None:
        """Connect to all nodes, and raise the errors of those that cannot be reached."""
        self.require_nodes()
        await self.nodes.connect()
        try:
            self.require_reachable()
        except CorotuiError, ExceptionGroup:
            await self.pull.raise_if_retired()
            raise

    def go_to(self, step: Step) -> None:
        """Switch to a step and save it for the next session. A failure to save is reported as a Note."""
        self.update(step=step)
        try:
            self.saved.save_step(step)
        except CorotuiError as error:
            self.report(Note(text=f"The current step could not be saved for the next session. {error}"))

    def evaluate(self) -> None:
        """Recompute the possible links and the findings; see `LocalState.evaluate`."""
        self.local.evaluate()

    async def close(self) -> None:
        """Stop the running operation at its next safe point, then close the connections."""
        self.stop()
        await self.until_idle()
        await self.evaluated()
        await self.shells.close()
        self.saved.close()
