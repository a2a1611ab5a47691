"""The Fencing step: the fence devices, and what each node reads from them."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.actions.requests import StandbyRequest
from corotui.changes.failover_test.model import FailoverCase, FailoverRequest
from corotui.console.actions import start_action
from corotui.console.failover import failover_key, open_failover
from corotui.console.fence_devices import FenceDeviceChanges
from corotui.console.first_service import trial_keys
from corotui.console.keys import KeyBinding
from corotui.console.recovery import choose_recovery
from corotui.console.session import Session
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.views.fencing import DeviceItem, render_devices, render_power, render_proof
from corotui.views.layout import RenderContext, Row, mark, sections
from corotui.views.progress import render_progress
from corotui.workflow.setup.fencing_stage import (
    FencingStage,
    fence_devices,
    fencing_stage,
    is_power_outdated,
    last_fencings,
    nodes_to_admit,
    unproven_nodes,
)
from corotui.workflow.setup.next_action import NextAction, NextActionKind
from corotui.workflow.state import PowerCheck, Step, WorkflowState

_INTRODUCTIONS = {
    FencingStage.PROXMOX: ("Proxmox VE uses a watchdog. A node with HA guests resets itself when it loses quorum.",),
    FencingStage.NO_PACEMAKER: (
        "Fencing is done by Pacemaker, which the nodes do not have.",
        "Enter adds Pacemaker in the Software step. The rollout then starts it.",
    ),
    FencingStage.NOT_RUNNING: ("Pacemaker is not running yet. The Rollout step starts it.",),
    FencingStage.UNREAD: ("Waiting for Pacemaker's configuration.",),
    FencingStage.NO_DEVICES: (
        "The cluster has no fence device. While fencing is enabled, no service can start.",
        "Pacemaker recovers the services of a lost node only after it has switched that node off.",
        "For that it needs a BMC, a power distribution unit, a hypervisor or a cloud's API.",
        "You need the device's address and login. corotui tests them from each node before it changes Pacemaker.",
        "For a trial without valuable data, press Z to switch fencing off instead.",
    ),
}


def render_fencing(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the rows of the Fencing step. Bad news comes first."""
    progress = state.progress_of(Step.FENCING)
    if progress is not None and progress.running:
        return [*context.text(progress.title, style="strong"), *render_progress(progress, context)]
    stage = fencing_stage(state)
    notes = []
    if state.recoverable:
        notes += context.text(f"{state.recoverable} was interrupted.", first=mark("needs"))
    if stage is FencingStage.DISABLED:
        notes += context.text("Fencing is disabled, so Pacemaker uses no device.", first=mark("needs"))
    if stage in _INTRODUCTIONS:
        first, *others = _INTRODUCTIONS[stage]
        return sections(notes, context.text(first), *map(context.note, others))
    devices = render_devices(fence_devices(state), state.ring.pacemaker if state.ring else None, context)
    devices = devices or context.text("The cluster has no fence device, and relies on SBD's watchdog.")
    if state.power is None:
        text = "The devices have not been checked. Each node can read its peers' power state, which changes nothing."
        return sections(notes, devices, context.note(text))
    power = render_power(state.power, context, is_outdated=is_power_outdated(state))
    proof = [] if stage is FencingStage.UNCHECKED else render_proof(last_fencings(state), context)
    if stage is FencingStage.FAILING:
        return sections(notes, power, devices, proof)
    return sections(notes, proof, devices, power)


class FencingPane(WizardPage):
    """Enter does whatever fencing lacks next: it adds devices, checks them, or tests them."""

    step = Step.FENCING
    question = PageQuestion(
        "How can the cluster switch off a failed node?",
        "Without fencing, a service can run on two nodes and damage its data.",
    )
    page_keys = ("Z", "e", "r")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._changes = FenceDeviceChanges(console)
        self._shown_power: PowerCheck | None = None

    def activate(self) -> None:
        if self.state.runs_corosync:
            self.console.watch_ring()

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_fencing(state, context)

    def update_content(self) -> None:
        """Render the pane. A new result is shown from its beginning."""
        super().update_content()
        if self.state.power is not self._shown_power:
            self._shown_power = self.state.power
            self.row_list.action_edge(-1)

    @property
    def _device(self) -> FenceDevice | None:
        """The selected device, or else the first device with a problem, or else the first one."""
        devices = {device.name: device for device in fence_devices(self.state)}
        selected = self.selected
        names = [selected.name] if isinstance(selected, DeviceItem) else []
        for problem in self.state.power.matrix.problems if self.state.power else ():
            names += problem.devices
        return next((devices[name] for name in (*names, *devices) if name in devices), None)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        not_running = ""
        if fencing_stage(state) in (FencingStage.NO_PACEMAKER, FencingStage.NOT_RUNNING):
            not_running = "Pacemaker is not running."
        elif fencing_stage(state) is FencingStage.PROXMOX:
            not_running = "Proxmox VE needs no fence devices."
        interrupted = "A change was interrupted. Press Enter to recover it." if state.recoverable else ""
        reason = self.console.refusal() or not_running or interrupted
        no_device = "" if fence_devices(state) else "The cluster has no fence device."
        no_query = self.console.refusal(changes=False) or not_running or no_device
        about_add = "add fence devices, or show the commands for SBD and fencing levels"
        return (
            KeyBinding("a", "add", self._add, about_add, reason),
            *trial_keys(self.console, self.style_context.now()),
            KeyBinding("e", "edit", self._edit, "change the selected device and its peers", reason or no_device),
            KeyBinding("x", "remove", self._remove, "remove the selected device, or all", reason or no_device),
            KeyBinding("r", "check", self._check, "read each node's power state from its peers", no_query),
            *(() if state.is_proxmox else (failover_key(self.console, self._fence_test),)),
        )

    @property
    def _fence_test(self) -> FailoverRequest:
        """The test that fences each node that is not proven yet."""
        nodes = unproven_nodes(self.state)
        return FailoverRequest((FailoverCase.FENCE,), () if nodes == self.state.node_names else nodes)

    def run_main_action(self, action: NextAction) -> None:
        match action.kind:
            case NextActionKind.CHOOSE_PACEMAKER:
                self._choose_pacemaker()
            case NextActionKind.ADD_DEVICES:
                self._add()
            case NextActionKind.CHANGE_DEVICES:
                self._edit()
            case NextActionKind.END_STANDBY:
                start_action(self.console, StandbyRequest(nodes_to_admit(self.state), is_on=False))
            case NextActionKind.TEST_FENCING:
                open_failover(self.console, self._fence_test)
            case NextActionKind.RECOVER:
                choose_recovery(self.console)
            case _:
                super().run_main_action(action)

    def _choose_pacemaker(self) -> None:
        save = self.workflow.edit.set_install
        before = self.state.cluster.install
        save(replace(before, pacemaker=True))
        self.console.push_undo("Pacemaker was chosen", partial(save, before))
        self.console.go_to_step(Step.SOFTWARE)

    def _add(self) -> None:
        self.start(self._changes.choose_agent)

    def _edit(self) -> None:
        if self._device is not None:
            self._changes.change(self._device)

    def _remove(self) -> None:
        if self._device is not None:
            self._changes.remove(self._device)

    def _check(self) -> None:
        self.start(self.workflow.resilience.check_fencing)
