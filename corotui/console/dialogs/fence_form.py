"""The form of a fence agent. Its fields come from the agent's metadata."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import field
from typing import ClassVar

from textual.binding import Binding, BindingType

from corotui.changes.fence_devices.form import FenceForm, FormField, FormProblem, FormProblemKind
from corotui.changes.fence_devices.requests import AddDevicesRequest, FieldKey
from corotui.classes import dataclass
from corotui.console.dialogs.fields import SECRET_ENTERED, FormFields
from corotui.console.dialogs.forms import Form
from corotui.ssh.prompts import Secret
from corotui.views.layout import BLANK_ROW, RenderContext, Row

NAME, SURVIVOR = "device name", "surviving node"
"""The fields that are not parameters. No parameter has a space in its name."""
_SPLIT_KEY = "ctrl+n"  # printable keys go into the field
_TEXT = "Tab or ↓: next field. Space: switch between choices. ^n: one value for each node, or one for all."
_OWN_HINTS = {
    NAME: "optional; the name of the device, or the prefix of each node's device",
    SURVIVOR: "optional; the node that wins if both nodes try to fence each other",
}
_DESCRIPTION_LINES = 2


@dataclass
class FenceDraft:
    """What the operator has entered for one agent. It exists only in memory."""

    form: FenceForm
    name: str = ""
    survivor: str = ""
    values: dict[FieldKey, str] = field(default_factory=dict, repr=False)
    secrets: dict[FieldKey, Secret] = field(default_factory=dict, repr=False)
    per_node: set[str] = field(default_factory=set)
    """The parameters that have a field for each node."""

    @classmethod
    def of(cls, form: FenceForm, name: str) -> FenceDraft:
        """Return a draft with the values of the existing devices."""
        draft = cls(form, name)
        unchanged = AddDevicesRequest(form.metadata.name)
        current = {node: form.values_for(node, unchanged) for node in form.nodes}
        for item in draft.fields:
            name = item.parameter.script if item.parameter.is_secret else item.name
            if item.is_per_node or len({values.get(name) for values in current.values()}) > 1:
                draft.per_node.add(item.name)
            if not item.parameter.is_secret:
                for key in draft.keys_of(item):
                    draft.values[key] = current[key.node or form.nodes[0]].get(name, "")
        return draft

    @property
    def fields(self) -> list[FormField]:
        """The form's fields, except the secrets that corotui cannot store."""
        return [item for item in self.form.fields if item.parameter.script or not item.parameter.is_secret]

    def keys_of(self, item: FormField) -> list[FieldKey]:
        """Return the key of each input of a field."""
        return [FieldKey(item.name, node) for node in (self.form.nodes if item.name in self.per_node else ("",))]

    def toggle_per_node(self, item: FormField, kept: FieldKey) -> FieldKey:
        """Switch between one input and one for each node. All get the value of `kept`. Return the first new key."""
        value = self.values.get(kept)
        secret = self.secrets.get(kept)
        for key in self.keys_of(item):
            self.values.pop(key, None)
            self.secrets.pop(key, None)
        self.per_node ^= {item.name}
        for key in self.keys_of(item):
            if value is not None:
                self.values[key] = value
            if secret is not None:
                self.secrets[key] = secret
        return self.keys_of(item)[0]

    def find_key(self, wanted: FieldKey) -> FieldKey | None:
        """Return the key of the input that holds a parameter for a node, or None if the form has none."""
        keys = [key for item in self.fields if item.name == wanted.parameter for key in self.keys_of(item)]
        return wanted if wanted in keys else next(iter(keys), None)

    def is_edited(self, key: FieldKey) -> bool:
        """True if a node's input differs from its existing device."""
        return self.values.get(key, "") != self.form.current.get(key.node, {}).get(key.parameter, "")

    def request(self) -> AddDevicesRequest:
        """Return the request. An empty field removes its parameter, except a secret."""
        return AddDevicesRequest(
            self.form.metadata.name, dict(self.values), dict(self.secrets), self.name, self.survivor
        )


class FenceDeviceForm(Form):
    """Prompts for the parameters of an agent's devices. Passwords are masked, and never filled in again."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding(_SPLIT_KEY, "toggle_per_node", show=False)]

    body_room = 6

    def __init__(
        self, draft: FenceDraft, submit: Callable[[], object], *, problem: str = "", focus: FieldKey | None = None
    ) -> None:
        """`submit` is called if the draft is valid. `problem` is why the last plan was refused."""
        self._draft = draft
        self._submit = submit
        self._inputs = {str(key): (key, item) for item in draft.fields for key in draft.keys_of(item)}
        self._first_focus = None if focus is None else draft.find_key(focus)
        agent = draft.form.metadata.name
        heading = f"{'Change' if draft.form.current else 'Add'} fence devices with {agent}"
        super().__init__(heading, _TEXT, "check and plan", self._make_fields(), self._check)
        self.problem = problem

    def _make_fields(self) -> FormFields:
        draft = self._draft
        hints = {}
        values = {NAME: draft.name, SURVIVOR: draft.survivor}
        choices: dict[str, Sequence[str]] = {SURVIVOR: (*draft.form.members, "")}
        masked = []
        for label, (key, item) in self._inputs.items():
            parameter = item.parameter
            hints[label] = self._hint(key, item)
            values[label] = draft.values.get(key, "")
            if parameter.is_secret:
                masked.append(label)
            elif parameter.choices or parameter.type == "boolean":
                choices[label] = (*(parameter.choices or ("1", "0")), "")
        if not draft.form.current:
            hints[NAME] = _OWN_HINTS[NAME]
        if len(draft.form.members) == 2:
            hints[SURVIVOR] = _OWN_HINTS[SURVIVOR]
        return FormFields(hints, values, choices=choices, masked=masked)

    def _hint(self, key: FieldKey, item: FormField) -> str:
        parameter = item.parameter
        if key in self._draft.secrets:
            return SECRET_ENTERED
        current = self._draft.form.current.get(key.node or self._draft.form.nodes[0], {})
        if parameter.is_secret and parameter.script in current:
            return "unchanged; type to replace it"
        if item.is_per_node and key.node in self._draft.form.remote_nodes and not current:
            return "optional (remote)"
        return parameter.description

    def body(self, context: RenderContext) -> Sequence[Row]:
        """Return the problem or the keys, and the description of the focused field in a fixed number of rows."""
        label = self.form.focused_label
        text = _describe(self._inputs[label][1]) if label in self._inputs else _OWN_HINTS.get(label, "")
        description = [*context.text(text), BLANK_ROW][:_DESCRIPTION_LINES]
        return [*super().body(context), *description]

    def on_descendant_focus(self) -> None:
        first = self._first_focus
        self._first_focus = None
        if first is not None:
            self.form.edit(str(first))
        self.update_content()

    def _store(self) -> None:
        draft = self._draft
        values = self.form.values
        draft.name = values.get(NAME, draft.name)
        draft.survivor = values.get(SURVIVOR, "")
        for label, (key, item) in self._inputs.items():
            if not item.parameter.is_secret:
                draft.values[key] = values[label]
            elif secret := self.form.take_secret(label):
                draft.secrets[key] = secret

    def choose(self, key: str) -> None:
        self._store()
        if key != "enter":
            self._draft.secrets.clear()
        super().choose(key)

    def _check(self, _values: Mapping[str, str]) -> None:
        draft = self._draft
        for problem in draft.form.problems(draft.request()):
            draft.secrets.pop(problem.key, None)
            key = draft.find_key(problem.key)
            raise self.refuse(self.form.focused_label if key is None else str(key), _describe_problem(problem))
        if draft.survivor not in ("", *draft.form.members):
            raise self.refuse(SURVIVOR, f"The {SURVIVOR} must be {' or '.join(draft.form.members)}.")
        self._submit()

    def action_toggle_per_node(self) -> None:
        """Open the form again, with the focused field for each node or for all nodes."""
        label = self.form.focused_label
        if label not in self._inputs or self._inputs[label][1].is_per_node:
            return
        self._store()
        key, item = self._inputs[label]
        focus = self._draft.toggle_per_node(item, key)
        self.answer(None)
        self.console_app.open_dialog(FenceDeviceForm(self._draft, self._submit, problem=self.problem, focus=focus))


def _describe(item: FormField) -> str:
    notes = "; ".join(item.notes)
    return (item.parameter.description or item.name) + (f" ({notes})" if notes else "")


def _describe_problem(problem: FormProblem) -> str:
    """Return a problem without the advice that applies only to the command line."""
    if problem.kind is FormProblemKind.EXPOSED_SECRET:
        return f"{problem.key} contains a secret, which would be stored in the CIB. Use the field for the password."
    if problem.kind is FormProblemKind.MISSING:
        return problem.what
    return f"{problem.what} {problem.next_step}".rstrip()
