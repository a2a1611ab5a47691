"""The Network step, where the operator chooses and tests the cluster's links."""

from collections.abc import Callable, Sequence
from functools import partial

from textual.widgets import Input

from corotui.cluster.finding import Finding
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.errors import UsageError
from corotui.stack.facts.model import IpNetwork
from corotui.views.layout import RenderContext, Row
from corotui.views.network import name_warnings, render_evidence, render_subnets
from corotui.workflow.setup.link_selection import validate_link_input
from corotui.workflow.setup.step_status import needs_probe, step_status
from corotui.workflow.state import Step, WorkflowState


class LinkForm(Form):
    """The form for adding a network as a link. It validates the input as the operator types."""

    _HINT = "The network is checked as you type. Enter adds it, Esc cancels."

    def __init__(self, get_state: Callable[[], WorkflowState], use: Callable[[IpNetwork], object]) -> None:
        form = FormFields({"network": "10.0.0.0/24, or an address in it"}, {})
        super().__init__("Use another network as a link", self._HINT, "add", form, lambda _: use(self._validate()[0]))
        self._get_state = get_state

    def _validate(self) -> tuple[IpNetwork, str]:
        return validate_link_input(self._get_state(), self.form.values["network"])

    def on_input_changed(self, event: Input.Changed) -> None:
        try:
            self.text = self._validate()[1] if event.value else self._HINT
            self.problem = ""
        except UsageError as error:
            self.problem = str(error)
        self.update_content()


class NetworkPane(WizardPage):
    """Chooses the links and tests them with UDP. Enter generates the configuration from them."""

    step = Step.NETWORK
    question = PageQuestion(
        "Which networks should carry the cluster's traffic?",
        "Two separate networks keep the cluster together if one fails.",
    )
    page_keys = ("p", "a", "f")
    _shows_names = False
    _blocker: object = None
    _probed: object = None
    """What the last automatic probe was started for, so that one that fails is not repeated endlessly."""

    def title(self) -> str:
        return "Subnets"

    def evidence_title(self) -> str:
        return "Interfaces, and the test with UDP"

    def update_content(self) -> None:
        super().update_content()
        state = self.state
        self.row_list.box_width = max((len(f"[x] {link.network}") for link in state.known_links), default=0)
        blocker = next((finding.key for finding in step_status(state, self.step).blockers), None)
        if blocker != self._blocker and not state.busy and self.row_list.rows:
            self._blocker = blocker
            self.evidence.select(blocker)  # this scrolls a new cause into view
        is_idle = not (self.console.refusal() or self.console.background.running)
        subject = (state.selected_links, state.conf, state.facts)
        if self.display and is_idle and needs_probe(state) and subject != self._probed:
            self._probed = subject
            self.console.background.start(self.workflow.nodes.probe_if_needed, is_automatic=True)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_subnets(state, context)

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_evidence(state, self.row_list.selected, context, shows_names=self._shows_names)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        link = next((link for link in state.known_links if link.network == self.row_list.selected), None)
        used = tuple(state.selected_links.values())
        label = "use link"
        unusable = "Select a subnet first."
        if link is not None:
            label = "remove link" if link in used else "add link"
            unusable = "" if link.usable or link in used else f"{link.network} cannot be a link: {link.reason}."
            # With no link selected, the links of the file or the recommended links would apply again.
            if used == (link,) and (link.recommended or state.conf is not None):
                unusable = "This is the only link. Add another one first."
        no_links = "" if used else "There is no link to test."
        use = "add or remove the selected subnet as a link"
        probe = "test UDP between all pairs of nodes and locate blocked traffic"
        no_names = "" if name_warnings(state) else "There are no warnings about host names."
        return (
            KeyBinding(
                "space", label, partial(self.toggle, link.network) if link else do_nothing, use, reason or unusable
            ),
            self.fix_key(state.findings_of(Step.NETWORK)),
            KeyBinding("a", "other network", self._type_link, "use a network that is not listed", reason),
            KeyBinding("p", "test again", lambda: self.start(self.workflow.nodes.probe), probe, reason or no_links),
            self.discover_key(),
            self.commands_key(state.findings_of(Step.NETWORK)),
            KeyBinding("o", "host names", self._toggle_names, "show or hide the warnings about host names", no_names),
            self.ignore_key(),
        )

    def _toggle_names(self) -> None:
        self._shows_names = not self._shows_names

    def toggle(self, network: IpNetwork) -> None:
        """Add a network to the selected links, or remove the network if it is already selected."""
        choose = self.workflow.edit.choose_links
        before = self.state.chosen_links
        used = [link.network for link in self.state.selected_links.values()]
        if network in used:
            used.remove(network)
        else:
            # The better network gets the lower link number, in whichever order the boxes were checked.
            ranks = {link.network: rank for rank, link in enumerate(self.state.known_links)}
            used = sorted([*used, network], key=lambda other: ranks.get(other, len(ranks)))
        choose(used)
        self.console.push_undo("the selection of links was changed", partial(choose, before))

    async def after_fix(self, findings: Sequence[Finding]) -> None:
        """Test the links again."""
        await self.workflow.nodes.probe()

    def _type_link(self) -> None:
        self.console.open_dialog(LinkForm(lambda: self.state, self.toggle))
