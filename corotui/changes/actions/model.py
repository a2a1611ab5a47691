"""The requests and the plan of an everyday action."""

from dataclasses import field

from corotui.changes.actions.requests import (
    ActionRequest,
    MoveRequest,
)
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.model import ClientProbe
from corotui.cluster.operator_commands import OperatorCommand, commands_of_probe
from corotui.engine.approve.approval import Fingerprint, gate_json, refusals_of
from corotui.engine.approve.refusal import Refusal
from corotui.engine.observe.probe import probe_sentences
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.expectation import Expectation
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.monitor.expected import ExpectedRing
from corotui.stack.pacemaker.scenario import Scenario

CHANGE = "change"
"""The name of the step that changes Pacemaker's settings, and waits until Pacemaker has reacted."""
RELEASE = "release"
"""The name of the step that removes the constraints of a move. It also runs if the move has failed."""
APPLIED = "applied"
"""The detail of the journal entry which records that the commands of a step have run."""


@dataclass(frozen=True, slots=True)
class ActionStep:
    """One change of Pacemaker's settings. The simulation and the commands are both derived from its scenario."""

    name: str
    what: str
    """A sentence in the imperative mood."""
    scenario: Scenario
    expectation: Expectation | None = None
    """The predicted state after the step, or None if it could not be simulated."""


@dataclass(frozen=True, slots=True)
class ActionPlan:
    """The plan of an everyday action. It has no steps if the action is refused or already in effect."""

    request: ActionRequest
    steps: tuple[ActionStep, ...] = ()
    result: str = ""
    """A sentence that reports the completed action or, without steps, why there is nothing to do."""
    warnings: tuple[str, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    """The plan's refusals that are not derived from its impact, such as that of a target that is offline."""
    impact: Impact = NO_IMPACT
    inverse: ActionRequest | None = None
    """The request that reverts the action, or None if it cannot be reverted."""
    moved_resource: str = ""
    """The primitive, group, clone or bundle that the constraints of a move refer to."""
    commands: tuple[tuple[str, str], ...] = ()
    """The node and the command line of each change. The lifetime of a constraint begins when its command runs."""
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    """The state that the cluster is compared with while the plan runs."""
    expected_ring: ExpectedRing | None = field(default=None, compare=False, repr=False)
    gives_up: bool = False
    """True if the plan only removes the constraints of a move whose target has failed."""
    resumed_route: tuple[str, str] | None = None
    """The source and the target of the move that the plan recovers. The target is "" if Pacemaker was to choose it."""
    configured_probe: ClientProbe | None = None
    """The probe that cluster.toml has for the services that move."""

    @property
    def title(self) -> str:
        """The title for display and for the journal, such as "Standby of node1"."""
        return self.request.title

    @property
    def summary(self) -> tuple[str, ...]:
        """One sentence per step, or the reason why there is nothing to do. Empty if the plan has only refusals."""
        if self.is_empty:
            return (self.result,)
        return (*(step.what for step in self.steps), *probe_sentences(self.probe))

    @property
    def probe(self) -> ClientProbe | None:
        """The probe that runs during the steps."""
        requested = self.request.probe if self.steps and isinstance(self.request, MoveRequest) else None
        return requested or self.configured_probe

    @property
    def is_continuation(self) -> bool:
        """True if the plan only follows or ends an earlier change, whose takeover no check could prevent."""
        return all(step.name == RELEASE or step.scenario == Scenario() for step in self.steps)

    @property
    def operator_commands(self) -> tuple[OperatorCommand, ...]:
        """The commands of cluster.toml that the plan runs, apart from the readiness commands."""
        return commands_of_probe(self.probe)

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def is_empty(self) -> bool:
        """True if the action is already in effect."""
        return not self.steps and not self.refusals

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        if self.gives_up:  # Pacemaker may keep changing its state until the constraints are gone
            return {"the state of Pacemaker": tuple(step.scenario for step in self.steps), "the impact": NO_IMPACT}
        return {"the state of Pacemaker": self.steps, "the impact": self.impact}

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object."""
        return {
            "action": self.request.command,
            "title": self.title,
            "request": encode(self.request),
            "empty": self.is_empty,
            "words": list(self.summary),
            "warnings": list(self.warnings),
            "commands": [{"node": node, "command": command} for node, command in self.commands],
            **gate_json(self),
        }
