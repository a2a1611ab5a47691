"""The Network step: chooses the links of the ring, and tests them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from textual.widgets import Input

from corotui.cluster.finding import Finding
from corotui.console.dialogs.forms import Form
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.panes.base import StepPane
from corotui.console.render.layout import RenderContext, Row
from corotui.console.render.network import render_network
from corotui.console.widgets import FormFields
from corotui.errors import UsageError
from corotui.facts.model import IpNetwork
from corotui.workflow.link_selection import judge_typed_link
from corotui.workflow.state import Step, WorkflowState


class LinkForm(Form):
    """Takes a network as a further link, and judges it while it is typed."""

    _HINT = "It is judged while you type. Enter takes it, Esc cancels."

    def __init__(self, get_state: Callable[[], WorkflowState], use: Callable[[IpNetwork], object]) -> None:
        form = FormFields({"network": "10.0.0.0/24, or an address in it"}, {})
        super().__init__("Use another network as a link", self._HINT, "use it", form, lambda _: use(self._judge()[0]))
        self._get_state = get_state

    def _judge(self) -> tuple[IpNetwork, str]:
        return judge_typed_link(self._get_state(), self.form.values["network"])

    def on_input_changed(self, event: Input.Changed) -> None:
        try:
            self.text = self._judge()[1] if event.value else self._HINT
            self.problem = ""
        except UsageError as error:
            self.problem = str(error)
        self.update_content()


class NetworkPane(StepPane):
    """Chooses the links of the ring and tests that UDP passes on them. Enter makes the configuration from them."""

    step = Step.NETWORK

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_network(state, context)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        link = next((link for link in state.known_links if link.network == self.selected), None)
        used = tuple(state.selected_links.values())
        label = "use link"
        unusable = "Move the cursor to a subnet first."
        if link is not None:
            label = "leave link out" if link in used else "add link"
            unusable = "" if link.usable or link in used else f"{link.network} cannot be a link: {link.reason}."
            # Without any other, the links of the file or the recommended ones are used.
            if used == (link,) and (link.recommended or state.conf is not None):
                unusable = "This is the only link. Add another one first."
        no_links = "" if used else "There is no link to test."
        use = "use the selected subnet as a link, or not"
        probe = "send UDP between all pairs, and say who stops what"
        return (
            KeyBinding(
                "space", label, partial(self.toggle, link.network) if link else do_nothing, use, reason or unusable
            ),
            self.fix_key(state.findings_of(Step.NETWORK)),
            KeyBinding("a", "add network", self._type_link, "use a network that is not listed", reason),
            KeyBinding("p", "probe", lambda: self.start(self.workflow.nodes.probe), probe, reason or no_links),
            self.discover_key(),
        )

    def toggle(self, network: IpNetwork) -> None:
        """Uses a network as a further link, or leaves it out if it is one."""
        choose = self.workflow.edit.choose_links
        before = self.state.chosen_links
        used = [link.network for link in self.state.selected_links.values()]
        choose([each for each in used if each != network] if network in used else [*used, network])
        self.console.push_undo("the links were chosen differently", partial(choose, before))

    async def after_fix(self, findings: Sequence[Finding]) -> None:
        """Probe again if a probe reported one of the findings."""
        probe = self.state.probe
        if probe is not None and any(finding in probe.findings for finding in findings):
            await self.workflow.nodes.probe()

    def _type_link(self) -> None:
        self.console.open_dialog(LinkForm(lambda: self.state, self.toggle))
