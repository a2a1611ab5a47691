"""The base class of the panes whose keys change a running cluster."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.quorum_device.request import AlgorithmNeededError, DeviceRequest, require_outside
from corotui.cluster.model import Node
from corotui.console.changes import plan_device, plan_request, plan_start
from corotui.console.dialogs.base import Sheet
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding, KeyScope, selection_scope
from corotui.console.panes.base import StepPane
from corotui.engine.requests import KeyRotationRequest, Request, ServiceRequest, UpgradeRequest
from corotui.views.layout import mark
from corotui.workflow.state import Step, WorkflowState
lazy from corotui.console.dialogs.node_form import NodeForm


class ClusterPane(StepPane):
    """A pane that shows the monitored cluster."""

    step = Step.RING

    def activate(self) -> None:
        self.console.watch_ring()

    def corosync_keys(self, state: WorkflowState, node: str) -> Sequence[KeyBinding]:
        """Return the keys that restart, stop, upgrade or extend corosync. `node` is the selected node, or ""."""
        no_start = self.console.refusal()
        busy = no_start
        if not busy and state.interrupted_reboot is not None:
            busy = "The reboot was interrupted. Type :recover to continue, undo or forget it."
        no_node = busy or ("" if node in state.node_names else "Select a node first.")
        no_ring = busy or ("" if state.ring is not None else "Wait until the cluster state has been read.")
        device = "remove qdevice" if _has_device(state) else "add qdevice"
        about_device = "add or remove a quorum device"
        start = partial(self.confirm_change, partial(plan_start, self.console))

        def service(key: str, label: str, request: Request, text: str, reason: str = busy) -> KeyBinding:
            confirm = partial(self.confirm_change, partial(plan_request, self.console, request))
            return KeyBinding(key, label, confirm, text, reason, scope=KeyScope.CLUSTER)

        stop = service("s", "stop", ServiceRequest("stop", (node,)), "stop corosync on the selected node", no_node)
        return (
            service("R", "restart", ServiceRequest("restart"), "restart corosync, one node at a time"),
            replace(stop, scope=selection_scope(applies=node in state.node_names)),
            KeyBinding("t", "start", start, "start corosync on stopped nodes", no_start, scope=KeyScope.CLUSTER),
            KeyBinding("v", device, self._change_device, about_device, no_ring, scope=KeyScope.CLUSTER),
            service("U", "upgrade", UpgradeRequest(), "upgrade corosync, one node at a time"),
            service("A", "new key", KeyRotationRequest(), "replace the authkey on all nodes"),
        )

    def _change_device(self) -> None:
        """Plan the removal of the quorum device if there is one. Otherwise prompt for the qnetd host to add."""
        if _has_device(self.state):
            self._confirm_device(None)
            return
        nodes = self.state.cluster.nodes

        def accept(host: Node) -> None:
            require_outside(host, self.state.cluster)
            self._confirm_device(host)

        title = "Add a quorum device: enter the qnetd host"
        like = nodes[-1] if nodes else None
        self.console.open_dialog(NodeForm(accept, like=like, title=title))

    def _confirm_device(self, host: Node | None) -> None:
        """Prompt to confirm adding a quorum device on a qnetd host, or removing the device if `host` is None."""
        self.start(self._plan_device, DeviceRequest(host))

    async def _plan_device(self, request: DeviceRequest) -> None:
        try:
            await plan_and_confirm(self.console, partial(plan_device, self.console, request))
        except AlgorithmNeededError as error:
            self._offer_algorithm(replace(request, algorithm=error.algorithm), error.what)

    def _offer_algorithm(self, request: DeviceRequest, reason: str) -> None:
        def chosen(key: str | None) -> None:
            if key == "a":
                self.start(self._plan_device, request)

        buttons = {"n": "cancel", "a": f"add it anyway, with {request.algorithm}"}
        sheet = Sheet("Add a quorum device?", lambda context: context.text(reason, first=mark("needs")), **buttons)
        self.console.open_dialog(sheet, chosen)


def _has_device(state: WorkflowState) -> bool:
    return state.ring is not None and any(node.device is not None for node in state.ring.nodes)
