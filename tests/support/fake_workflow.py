"""A fake workflow that shows given states, records its calls and contacts no node."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from corotui.changes.actions.model import CHANGE, ActionPlan, ActionStep
from corotui.changes.actions.requests import ActionRequest
from corotui.changes.config.execute.forget import ForgetPlan
from corotui.changes.config.model import Plan
from corotui.changes.failover_test.model import FailoverPlan, FailoverRequest
from corotui.changes.fence_devices.addition import power_refusals
from corotui.changes.fence_devices.agents import AgentChoices
from corotui.changes.fence_devices.form import FenceForm
from corotui.changes.fence_devices.model import DEVICES, FencingPlan, FencingStep
from corotui.changes.fence_devices.requests import FencingRequest, InstallAgentRequest
from corotui.changes.quorum_device.plan import QdevicePlan, QdeviceStep
from corotui.changes.quorum_device.request import DeviceRequest
from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.plan_text import plan_sentences
from corotui.cluster.destination import NodeEntry
from corotui.cluster.events import Connection, Event
from corotui.cluster.extent import Extent
from corotui.cluster.finding import Finding
from corotui.cluster.model import Install, Node
from corotui.console.panes.rollout import nodes_by_conf
from corotui.diagnosis.description.query import Description
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.outcome import Outcome
from corotui.engine.requests import DEFAULT_OPTIONS, ConfRequest, PlanOptions, Request
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError
from corotui.logs.model import LogLine
from corotui.monitor.model import Ring
from corotui.ssh.prompts import NonInteractive
from corotui.stack.facts.model import IpNetwork
from corotui.stack.pacemaker.fence_edit import FenceEdit
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.scheduler_output import Inspection
from corotui.stack.power.matrix import PowerMatrix
from corotui.workflow.changes.earlier_files import Files
from corotui.workflow.changes.fix_plan import FixPlan, installation_plan
from corotui.workflow.diagnosis.doctor import Doctor
from corotui.workflow.edit import Edit
from corotui.workflow.pull import DifferentFilesError, PullPlan
from corotui.workflow.setup.setup_errors import remedy_commands
from corotui.workflow.setup.step_status import needs_probe
from corotui.workflow.state import MemberEdit, NodeStatus, PowerCheck, Step, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support import failover_states, fencing_states
from tests.support.console_states import CONF
from tests.support.fence_metadata import BMC, PDU
from tests.support.reboot_states import CYCLES
from tests.support.states import NOW

DONE = Outcome(RolloutStatus.DONE, "Done.")


class FakeLogs:
    """Returns the same lines for every focus."""

    new: Sequence[NewLine] = ()
    all: Sequence[LogLine] = ()

    async def new_lines(self, focus: LogFocus) -> LogExcerpt:
        return LogExcerpt(focus, focus.period(NOW), tuple(self.new), len(self.all))

    async def all_lines(self, focus: LogFocus, period: Extent) -> LogExcerpt:
        return LogExcerpt(focus, period, tuple(map(NewLine, self.all)), len(self.all))


class FakeDescriptions:
    """Returns the same description for every service."""

    description = Description(NOW, (), (), ())
    values: Mapping[str, Mapping[str, str]] = frozendict()

    async def describe(self, resources: object) -> Description:
        return self.description

    async def replication_values(self, resource: object) -> Mapping[str, Mapping[str, str]]:
        return self.values


class FakeWorkflow(Workflow):
    """`calls` records each call in order. If `refuse` is set, the next call raises it."""

    def __init__(self, state: WorkflowState) -> None:
        super().__init__(Directory(Path(state.directory)), prompter=NonInteractive())
        self._state = state
        self.calls: list[tuple[object, ...]] = []
        self.refuse: CorotuiError | None = None
        self.fix_error: CorotuiError | None = None
        """The error with which fixes fail. It is stored in the state and raised, like a real failure."""
        self.begun_with: Collection[bytes | None] = ()
        """The base versions that were passed to the last `save_conf`."""
        self.gate: asyncio.Event | None = None
        self.has_unsaved_edit = False
        self.log: tuple[LogLine, ...] = ()
        self.forming: tuple[Ring, ...] = ()
        self.logs = FakeLogs()
        self.service_plan = Plan("db", CONF, "", ())
        self.inspection = Inspection(NOW)
        self.matrix = fencing_states.matrix()
        """What the nodes read from the existing and the planned fence devices."""
        self.fence_form = FenceForm(BMC, state.node_names)
        self.has_agent = True
        self.guidance = NO_GUIDANCE
        self.shown = None
        self.descriptions = FakeDescriptions()

    # This class also implements each group of operations.
    edit = nodes = members = rollout = ring = doctor = incidents = resilience = property(lambda self: self)
    qdevice = property(lambda self: FakeQdevice(self))
    actions = property(lambda self: FakeActions(self))
    reboots = property(lambda self: FakeReboots(self))
    fence_devices = power = property(lambda self: FakeFencing(self))
    failover = property(lambda self: FakeFailover(self))
    fixes = property(lambda self: FakeFixes(self))
    proxmox_join = property(lambda self: FakeJoin(self))
    pull = property(lambda self: FakePull(self))
    recovery = property(lambda self: FakeRecovery(self))

    def show(self, state: WorkflowState) -> None:
        """Set a new state and notify the subscribers."""
        self._state = state
        for on_state, _ in list(self._subscribers):
            on_state(state)

    def report_event(self, event: Event) -> None:
        """Send an event to the subscribers."""
        for _, on_event in list(self._subscribers):
            on_event(event)

    def _call(self, *what: object) -> None:
        self.calls.append(what)
        if self.refuse is not None:
            refuse = self.refuse
            self.refuse = None
            raise refuse

    @asynccontextmanager
    async def busy(self, text: str) -> AsyncIterator[None]:
        self.update(busy=text)
        yield
        self.update(busy="")

    async def _work(self, *what: object) -> None:
        self._call(*what)
        if self.gate is not None:
            await self.gate.wait()

    def load(self, *, evaluate: bool = True) -> None:
        self._call("load")

    def evaluate(self) -> None:
        """Do nothing, so that the state stays as the test has set it."""

    def go_to(self, step: Step) -> None:
        self._call("go_to", step)
        self.update(step=step)

    def add_node(self, *nodes: Node) -> None:
        for node in nodes:
            self._add_node(node)

    def _add_node(self, node: Node) -> None:
        self._call("add_node", node)
        cluster = self.state.cluster
        if any(other.name == node.name for other in cluster.nodes):
            raise RefusedError(f"there is a node {node.name} already")
        self.show(
            replace(
                self.state,
                cluster=replace(cluster, nodes=(*cluster.nodes, node)),
                nodes=(*self.state.nodes, NodeStatus(node.name)),
            )
        )

    def remove_node(self, name: str) -> None:
        self._call("remove_node", name)
        cluster = self.state.cluster
        self.show(
            replace(
                self.state,
                cluster=replace(cluster, nodes=tuple(n for n in cluster.nodes if n.name != name)),
                nodes=tuple(n for n in self.state.nodes if n.name != name),
            )
        )

    def replace_nodes(self, changes: Mapping[str, Node]) -> None:
        self._call("replace_nodes", changes)
        cluster = self.state.cluster
        nodes = tuple(changes.get(node.name, node) for node in cluster.nodes)
        statuses = tuple(NodeStatus(changes[old.name].name) if old.name in changes else old for old in self.state.nodes)
        self.update(cluster=replace(cluster, nodes=nodes), nodes=statuses)

    def skip_nodes(self, names: Sequence[str]) -> None:
        self._call("skip_nodes", tuple(names))
        self.update(without=tuple(names))

    def propose_removal(self, name: str, *, dead: bool = False) -> None:
        self._call("propose_removal", name, dead)
        self.update(member_edit=MemberEdit(f"Removal of {name}", b"", CONF, (b"", CONF)))

    def propose_rename(self, name: str, new_name: str) -> None:
        self._call("propose_rename", name, new_name)

    async def propose_additions(self, entries: Sequence[NodeEntry]) -> None:
        names = [entry.node.name for entry in entries]
        await self._work("propose_additions", *names)
        self.update(member_edit=MemberEdit(f"Addition of {', '.join(names)}", b"", CONF, (b"", CONF)))

    def drop_proposal(self) -> None:
        self._call("drop_proposal")
        self.update(member_edit=None)

    def set_install(self, install: Install) -> None:
        self._call("set_install", install)
        self.update(cluster=replace(self.state.cluster, install=install))

    def choose_links(self, networks: Sequence[IpNetwork]) -> None:
        self._call("choose_links", tuple(networks))
        self.update(chosen_links=tuple(networks))

    def set_plan_options(self, options: PlanOptions) -> None:
        self._call("set_plan_options", options)
        self.update(plan_options=options)

    def propose_conf(self, *, from_scratch: bool = False) -> bytes:
        self._call("propose_conf")
        self.update(proposed_conf=CONF)
        return CONF

    def save_conf(self, data: bytes, begun_with: Collection[bytes | None] = ()) -> None:
        self.begun_with = begun_with
        self._call("save_conf", data)
        self.update(conf=data, proposed_conf=None)

    ready_conf = Edit.ready_conf

    def undo_conf(self) -> bool:
        self._call("undo_conf")
        was_proposed = self.state.conf is not None and self.state.proposed_conf is not None
        self.update(proposed_conf=None if was_proposed else self.state.proposed_conf)
        return was_proposed

    async def discover(self, names: Sequence[str] | None = None, *, again: bool = False) -> None:
        await self._work("discover")
        nodes = tuple(replace(node, connection=Connection.CONNECTED) for node in self.state.nodes)
        self.update(nodes=nodes)

    async def check_packages(self) -> None:
        """The states of the tests already have their checks."""

    async def probe_if_needed(self) -> None:
        if needs_probe(self.state):
            await self.probe()

    async def probe(self) -> None:
        await self._work("probe")

    async def plan(self) -> Plan | None:
        await self._work("plan")
        return self.state.plan

    def dismiss_result(self) -> None:
        self._call("dismiss_result")

    async def plan_request(self, request: Request, options: PlanOptions = DEFAULT_OPTIONS) -> Plan:
        await self._work("plan_request", request)
        if isinstance(request, ConfRequest):
            return replace(self.state.plan, request=request)
        return replace(self.service_plan, kept_resources=()) if options.move_resources else self.service_plan

    async def execute(self, approved: Approved[Plan]) -> Outcome:
        """Record the requested file for a rollout, and the whole plan for other changes."""
        plan = approved.plan
        await self._work(
            "execute", plan.request.conf if isinstance(plan.request, ConfRequest) else plan, approved.overrides.checks
        )
        return self.state.outcome or DONE

    def generation(self, number: int | None) -> ConfRequest:
        return ConfRequest(CONF, f"Restore of generation {number or 1}")

    def update(self, **changes: object) -> None:
        self.show(replace(self.state, **changes))

    async def follow(self) -> None:
        await self._work("follow")

    async def snapshots(self) -> AsyncGenerator[Ring]:
        for ring in self.forming:
            yield ring
        await asyncio.Event().wait()

    async def watch(self) -> None:
        await self._work("watch")
        await asyncio.Event().wait()

    async def logged_lines(self) -> AsyncGenerator[LogLine]:
        for line in self.log:
            yield line
        await asyncio.Event().wait()

    async def inspect(self, is_relevant: Callable[[AgentAction], bool]) -> Inspection:
        await self._work("inspect")
        errors = {action: lines for action, lines in self.inspection.errors.items() if is_relevant(action)}
        return replace(self.inspection, errors=errors)

    show_latest = Doctor.show_latest
    _take = Doctor._take
    store = property(lambda self: self)

    async def diagnose(self, at: float | None = None) -> None:
        await self._work("diagnose")

    async def find(self, since: float) -> None:
        await self._work("find", since)

    async def activity(self, nodes, stall, *, has_gap: bool) -> list:
        return []  # the journals show no job

    async def review(self) -> None:
        await self._work("review")

    async def check_fencing(self) -> None:
        await self.power.matrix()

    async def verify_fix(self, fixed: Sequence[Finding], *, continues: bool = False) -> None:
        await self._work("verify_fix")
        self.update(doctor=tuple(set(self.state.doctor or ()) - set(fixed)))

    def stop(self) -> None:
        self._call("stop")

    def interrupt(self) -> None:
        self._call("interrupt")
        if self.gate is not None:
            self.gate.set()

    async def close(self) -> None:
        self._call("close")


@dataclass
class FakeActions:
    workflow: FakeWorkflow

    async def plan(self, request: ActionRequest) -> ActionPlan:
        await self.workflow._work("plan_action", request)
        return ActionPlan(request, (ActionStep(CHANGE, f"{request.title}.", Scenario()),))

    async def execute(self, approved: Approved[ActionPlan]) -> Outcome:
        await self.workflow._work("action", approved.plan.request)
        return DONE


@dataclass
class FakeReboots:
    workflow: FakeWorkflow

    async def plan(self, request: RebootRequest) -> RebootPlan:
        await self.workflow._work("plan_reboot", request)
        cycles = tuple(cycle for cycle in CYCLES if not request.nodes or cycle.node in request.nodes)
        return RebootPlan(request, cycles, tuple(plan_sentences(request, cycles, ())))

    async def execute(self, approved: Approved[RebootPlan]) -> Outcome:
        await self.workflow._work("reboot", approved.plan.request)
        return DONE


@dataclass
class FakeFencing:
    workflow: FakeWorkflow

    async def matrix(self) -> PowerMatrix:
        await self.workflow._work("matrix")
        self.workflow.update(power=PowerCheck(self.workflow.matrix, NOW, self.workflow.state.node_names))
        return self.workflow.matrix

    async def agents(self) -> AgentChoices:
        return AgentChoices({BMC.name: "Servers with a BMC"}, (PDU.name,))

    async def form(self, agent: str, name: str = "") -> FenceForm:
        await self.workflow._work("form", agent, name)
        return self.workflow.fence_form

    async def plan(self, request: FencingRequest) -> FencingPlan:
        workflow = self.workflow
        if isinstance(request, InstallAgentRequest):
            return FencingPlan(request, installations={} if workflow.has_agent else {"node1": ("apt-get install",)})
        await workflow._work("plan_fencing", request)
        steps = (FencingStep(DEVICES, FenceEdit()),)
        refusals = power_refusals(workflow.matrix)
        return FencingPlan(request, ("Change.",), "Done.", steps=steps, matrix=workflow.matrix, failed_checks=refusals)

    async def execute(self, approved: Approved[FencingPlan]) -> Outcome:
        await self.workflow._work("fencing", approved.plan.request)
        return DONE


@dataclass
class FakeFailover:
    workflow: FakeWorkflow

    async def plan(self, request: FailoverRequest) -> FailoverPlan:
        return FailoverPlan(request, failover_states.CASES)

    async def execute(self, approved: Approved[FailoverPlan]) -> Outcome:
        await self.workflow._work("failover", approved.plan.request)
        return DONE


@dataclass
class FakeJoin:
    workflow: FakeWorkflow
    is_needed: bool = True

    async def plan(self) -> FixPlan:
        return FixPlan(summary=("Join.",))

    async def execute(self, approved: Approved[FixPlan]) -> Outcome:
        await self.workflow._work("join", self.workflow.state.member_edit is not None)
        return DONE


@dataclass
class FakeFixes:
    workflow: FakeWorkflow

    async def plan(self, findings: Sequence[Finding]) -> FixPlan:
        return FixPlan(tuple(findings), summary=("Fix.",), commands=remedy_commands(findings))

    async def plan_install(self) -> FixPlan:
        return installation_plan(self.workflow.state, {})

    async def execute(self, approved: Approved[FixPlan]) -> Outcome:
        workflow = self.workflow
        if approved.plan.installs:
            await workflow._work("install")
            return DONE
        await workflow._work("fix", tuple(finding.code for finding in approved.plan.findings))
        if workflow.fix_error is not None:
            workflow.update(error=str(workflow.fix_error))
            raise workflow.fix_error
        return Outcome(RolloutStatus.INTERRUPTED, "Stopped.") if workflow.stop_requested() else DONE


@dataclass
class FakeQdevice:
    workflow: FakeWorkflow

    async def plan(self, request: DeviceRequest) -> QdevicePlan:
        await self.workflow._work("plan_device")
        action = "add" if request.host else "remove"
        host = request.host.host if request.host else "10.77.0.9"
        step = QdeviceStep("service", "node1, node2", "It starts.", "systemctl start corosync-qdevice", "none", "no")
        votes = ("Now: 3 of 3 votes, 2 needed.",)
        names = self.workflow.state.node_names
        return QdevicePlan(action, "db", host, names, CONF, "lms", "odd", votes, (step,), request=request)

    async def execute(self, approved: Approved[QdevicePlan]) -> Outcome:
        host = approved.plan.request.host
        await (self.workflow._work("add_device", host.host) if host else self.workflow._work("remove_device"))
        return DONE


@dataclass
class FakeRecovery:
    workflow: FakeWorkflow

    def device_request(self, *, undo: bool = False) -> None:
        return None

    async def plan(self, *, undo: bool = False) -> RecoveryPlan:
        action = RecoveryAction.ROLL_BACK if undo else RecoveryAction.FINISH
        return RecoveryPlan(action, 1, self.workflow.state.interrupted, undo)

    async def execute(self, approved: Approved[RecoveryPlan]) -> Outcome:
        await self.workflow._work("recover", approved.plan.undo)
        return DONE

    async def plan_forget(self) -> ForgetPlan:
        await self.workflow._work("plan_forget")
        return ForgetPlan("A rollout to 3 nodes", (("node1", "corosync.conf is the new one"),))

    async def forget(self, approved: Approved[ForgetPlan], why: str = "") -> Outcome:
        await self.workflow._work("forget", why)
        return DONE


class FakePull:
    """Imports the file that the facts of the nodes contain."""

    def __init__(self, workflow: FakeWorkflow) -> None:
        self._workflow = workflow

    async def plan(self, source: str = "") -> PullPlan:
        holders = list(nodes_by_conf(self._workflow.state).values())
        if len(holders) > 1 and not source:
            raise DifferentFilesError(holders)
        await self._workflow._work("pull", source)
        return PullPlan((b"", CONF), CONF, discards_edit=self._workflow.has_unsaved_edit)

    def execute(self, plan: PullPlan) -> Files:
        self._workflow._call("import")
        return plan.before
