"""Adds, changes and removes fence devices in the console: the agent, its installation, its form, and the plan."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from corotui.changes.fence_devices.advice import LEVEL_ADVICE, SBD_ADVICE, refuse_agent
from corotui.changes.fence_devices.form import PLUG
from corotui.changes.fence_devices.layout import family_name
from corotui.changes.fence_devices.model import FencingPlan, ManualAdvice
from corotui.changes.fence_devices.requests import FieldKey, InstallAgentRequest, RemoveDevicesRequest, full_agent_name
from corotui.cluster.phrasing import format_count
from corotui.console.dialogs.base import Sheet
from corotui.console.dialogs.fence_form import FenceDeviceForm, FenceDraft
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.dialogs.palette import PaletteDialog
from corotui.console.gate import PlanDialog, plan_and_confirm
from corotui.console.search import Entry
from corotui.console.session import Session
from corotui.engine.approve.approval import Approved, all_overrides, raise_refusals
from corotui.engine.status import RolloutStatus
from corotui.errors import RefusedError, UsageError
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.power.matrix import PowerMatrix, PowerReason
from corotui.stack.power.metadata import is_agent_name
from corotui.views.fencing import render_advice
from corotui.workflow.setup.fencing_stage import fence_devices, monitored_cib

_AGENT_WIDTH = 18
_SUSPECTS = {
    PowerReason.CREDENTIALS: ("password",),
    PowerReason.PERMISSION: ("username",),
    PowerReason.UNRESOLVED: ("ip",),
    PowerReason.UNREACHABLE: ("ip",),
    PowerReason.REFUSED: ("ip",),
    PowerReason.TIMEOUT: ("ip",),
    PowerReason.PARAMETERS: ("lanplus",),
    PowerReason.PLUG: (PLUG,),
    PowerReason.REPORTS_OFF: (PLUG, "ip"),
    PowerReason.SHARED_PLUG: (PLUG, "ip"),
}
"""The parameters that most likely cause each problem. The first one that the agent has gets the focus."""


class FenceDeviceChanges:
    """The dialogs that change fence devices. A draft is kept until its plan has run."""

    def __init__(self, console: Session) -> None:
        self._console = console
        self._draft: FenceDraft | None = None

    # The agent

    async def choose_agent(self) -> None:
        """Prompt for an agent, install it if necessary, and open its form."""
        console = self._console
        choices = await console.workflow.fence_devices.agents()
        agents = dict(choices.proposed)
        for agent in choices.installed:
            agents.setdefault(agent, "Installed on all nodes")
        others: dict[str, tuple[str, Callable[[], object]]] = {
            "another agent": ("Any fence agent of the distribution", self._type_agent),
            "SBD, levels": ("Show the commands of pcs and crmsh", partial(self._advise, "", SBD_ADVICE, LEVEL_ADVICE)),
        }
        entries = [_entry(agent, text, partial(self._start, agent)) for agent, text in agents.items()]
        entries[len(choices.proposed) : len(choices.proposed)] = [
            _entry(name, *other) for name, other in others.items()
        ]
        dialog = PaletteDialog(entries, "an agent, or a kind of device", heading="Choose a fence agent")
        dialog.is_unexpected = True
        console.open_dialog(dialog)

    def _type_agent(self) -> None:
        def accept(values: Mapping[str, str]) -> None:
            agent = full_agent_name(values["agent"])
            if agent != "sbd" and not is_agent_name(agent):
                raise UsageError("Enter the name of a fence agent, such as fence_ilo5.", changed="")
            self._start(agent)

        text = "corotui installs the agent from the distribution's packages, and shows the commands first."
        fields = FormFields({"agent": "for example fence_ilo5"}, {})
        self._console.open_dialog(Form("Choose a fence agent", text, "continue", fields, accept))

    def _advise(self, reason: str, *advice: ManualAdvice) -> None:
        sheet = Sheet("Use pcs or crmsh", partial(render_advice, reason, advice))
        sheet.is_unexpected = self._console.background.is_caller
        self._console.open_dialog(sheet)

    def _start(self, agent: str, name: str = "") -> None:
        self._console.background.start(partial(self._install, agent, name))

    def change(self, device: FenceDevice) -> None:
        """Open the form of a device, which also covers the other nodes' devices of the same name."""
        cib = monitored_cib(self._console.state)
        nodes = (*cib.node_names.values(), *cib.remote_machines) if cib else ()
        self._start(device.agent, family_name(device.name, nodes))

    async def _install(self, agent: str, name: str) -> None:
        """Open the agent's form, after its installation if a node lacks it."""
        devices = self._console.workflow.fence_devices

        async def execute(approved: Approved[FencingPlan]) -> None:
            outcome = await devices.execute(approved)
            if outcome.status is RolloutStatus.DONE and not self._console.workflow.stop_requested():
                await self._open_form(agent, name)

        async def prepare() -> PlanDialog[FencingPlan] | None:
            plan = await devices.plan(InstallAgentRequest(agent))
            if plan.advice:
                self._advise(" ".join(refusal.what for refusal in plan.refusals), *plan.advice)
            elif plan.is_empty:
                await self._open_form(agent, name)
            else:
                return _dialog(f"Install {agent} on {format_count(len(plan.installations), 'node')}", plan, execute)
            return None

        await plan_and_confirm(self._console, prepare, if_none="")

    # The devices

    async def _open_form(self, agent: str, name: str) -> None:
        form = await self._console.workflow.fence_devices.form(agent, name)
        if unsupported := refuse_agent(form.metadata):
            self._advise(unsupported[0].what, unsupported[1])
            return
        draft = self._draft
        if draft is None or draft.form != form:
            draft = self._draft = FenceDraft.of(form, name)
        self._show_form(draft)

    def _show_form(self, draft: FenceDraft, problem: str = "", focus: FieldKey | None = None) -> None:
        console = self._console
        confirm = partial(plan_and_confirm, console, partial(self._plan_devices, draft), if_none="")
        form = FenceDeviceForm(draft, partial(console.background.start, confirm), problem=problem, focus=focus)
        form.is_unexpected = True
        console.open_dialog(form)

    async def _plan_devices(self, draft: FenceDraft) -> PlanDialog[FencingPlan] | None:
        """Return the dialog of the draft's plan. If the plan is refused, open the form again with the reason."""
        console = self._console
        plan = None
        try:
            plan = await console.workflow.fence_devices.plan(draft.request())
            raise_refusals(plan, all_overrides(plan))
        except (RefusedError, UsageError) as error:
            console.workflow.update(error="")  # the form shows it
            self._show_form(draft, str(error), _suspect(plan.matrix, draft) if plan and plan.matrix else None)
            return None
        if plan.is_empty:
            self._draft = None
            await self._check(f"{plan.result} There is nothing to change.")
            return None
        verb = "Change" if draft.form.current else "Add"
        return _dialog(f"{verb} the fence devices of {draft.form.metadata.name}", plan, self._execute)

    async def _execute(self, approved: Approved[FencingPlan]) -> None:
        console = self._console
        outcome = await console.workflow.fence_devices.execute(approved)
        if outcome.status is not RolloutStatus.DONE or console.state.error:
            return
        self._draft = None
        if isinstance(approved.plan.request, RemoveDevicesRequest):
            console.workflow.update(power=None)
            console.show_message(outcome.what)
        else:
            await self._check(approved.plan.result)

    async def _check(self, result: str) -> None:
        await self._console.workflow.resilience.check_fencing()
        self._console.show_message(result)

    def remove(self, device: FenceDevice) -> None:
        """Prompt for what to remove, and then show the plan."""
        console = self._console
        names = tuple(item.name for item in fence_devices(console.state))
        requests = {"x": RemoveDevicesRequest((device.name,)), "a": RemoveDevicesRequest(names, disables_fencing=True)}

        async def prepare(request: RemoveDevicesRequest) -> PlanDialog[FencingPlan]:
            return _dialog(request.title, await console.workflow.fence_devices.plan(request), self._execute)

        def answered(key: str) -> None:
            if key in requests:
                console.background.start(partial(plan_and_confirm, console, partial(prepare, requests[key])))

        text = f"Remove only {device.name}, or all devices? The plan is shown first."
        buttons = {"n": "cancel", "x": "only this device", "a": "all, and disable fencing"}
        console.open_dialog(Sheet("Remove fence devices", lambda context: context.text(text), **buttons), answered)


def _entry(name: str, text: str, run: Callable[[], object]) -> Entry:
    return Entry(f"{name:{_AGENT_WIDTH}}{text}", "", run)


def _dialog(
    title: str, plan: FencingPlan, execute: Callable[[Approved[FencingPlan]], Awaitable[object]]
) -> PlanDialog[FencingPlan]:
    return PlanDialog(title, plan, execute, text=plan.text)


def _suspect(matrix: PowerMatrix, draft: FenceDraft) -> FieldKey | None:
    """Return the input that most likely causes the first problem, or None."""
    for problem in matrix.problems[:1]:
        for parameter in _SUSPECTS.get(problem.reason, ()):
            edited = [node for node in problem.targets if draft.is_edited(FieldKey(parameter, node))]
            if key := draft.find_key(FieldKey(parameter, next(iter(edited or problem.targets), ""))):
                return key
    return None
