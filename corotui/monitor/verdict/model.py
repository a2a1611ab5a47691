"""The verdict and its troubles, as every view displays them."""

from dataclasses import field
from enum import IntEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count, format_list
from corotui.monitor.health import HealthKind, HealthProblem, HealthState
from corotui.monitor.overview.nodes import NodeCondition

MAX_TROUBLES = 3
"""The most troubles in one line."""
CLUSTER = "cluster"
"""The subject of a trouble that concerns no single service, node or link."""
_NAMES_IN_SENTENCE = 2
_PLURALS = {"is": "are", "has": "have", "check": "checks", "fails": "fail", "keeps": "keep", "link": "links"}
_NODE_SENTENCES = {
    NodeCondition.HUNG: "no answer from corosync on {names}",
    NodeCondition.UNKNOWN: "the state of {names} is unknown",
    NodeCondition.STOPPED: "corosync is stopped on {names}",
    NodeCondition.NO_PACEMAKER: "Pacemaker is offline on {names}",
}


class CheckState(IntEnum):
    """Service states of a monitoring plugin. The values are its exit codes."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


@dataclass(frozen=True, slots=True)
class Trouble:
    """The health problems that one sentence describes."""

    kind: HealthKind
    names: tuple[str, ...] = ()
    """The services, nodes or link numbers that the sentence lists."""
    condition: NodeCondition | None = None
    """The condition of those nodes."""
    text: str = ""
    """The sentence of a trouble without names. With names, a template that replaces the kind's own."""
    about: str = CLUSTER
    """The subject of a trouble without names."""
    short_text: str = ""
    """A shorter form of `text`, which may be a whole finding."""

    @property
    def subjects(self) -> tuple[str, ...]:
        """What is affected, such as "web", "node3" or "link 1". Never empty."""
        if self.kind is HealthKind.LINK and self.names:
            return tuple(f"link {number}" for number in self.names)
        return self.names or (self.about,)

    @property
    def severity(self) -> Severity:
        """ERROR if something is known to be broken, otherwise WARNING."""
        return Severity.ERROR if self.kind.rank < HealthKind.NO_RESPONSE.rank else Severity.WARNING

    @property
    def sentence(self) -> str:
        """A clause without a full stop, such as "web and mq are down"."""
        if not self.names:
            return self.text
        return self._filled(format_list(self.names, most=_NAMES_IN_SENTENCE))

    @property
    def brief(self) -> str:
        """The sentence for little room, such as "2 services are down"."""
        if not self.names:
            return self.short_text or self.text
        if self.kind is HealthKind.LINK:
            return self.sentence
        return min(self.sentence, self._filled(format_count(len(self.names), self.kind.row.noun)), key=len)

    def _filled(self, names: str) -> str:
        if self.condition is None:
            template = self.text or self.kind.row.sentence
        else:
            template = _NODE_SENTENCES.get(self.condition, f"{{names}} {{is}} {self.condition}")
        words = {word: word for word in _PLURALS} if len(self.names) == 1 else _PLURALS
        return template.format(names=names, **words)

    def to_json(self) -> dict[str, object]:
        """Return the trouble as a JSON object."""
        return {"kind": self.kind.value, "subjects": list(self.subjects), "text": self.sentence}


@dataclass(frozen=True, slots=True)
class Verdict:
    """What is wrong with a cluster, and what that means. Views display it, and decide nothing themselves."""

    state: HealthState
    healthy: bool
    """The key of that name in JSON and metrics: nothing has failed, and the state of the services is known."""
    exit_code: int
    check_state: CheckState
    """The result of `status --check`."""
    severity: Severity
    """The mark or color of the whole cluster. It is OK only without a trouble."""
    troubles: tuple[Trouble, ...] = ()
    """Most urgent first. Each service and node appears with its worst problem. Empty if all is known to work."""
    summary: str = ""
    """The state with its first troubles, such as "degraded (node2 is in standby)"."""
    effect: str = ""
    """The sentences about the effect on clients. Empty if the first trouble's finding says that."""
    effect_beyond_outage: str = ""
    """The same for a view that has already said which services are down."""
    problems: tuple[HealthProblem, ...] = field(default=(), repr=False)
    """The reasons behind the troubles, one for each service, node and path."""
    failures: tuple[HealthProblem, ...] = field(default=(), repr=False)
    """The problems that show a failure, and not a setting or a risk."""
    is_diagnosed: bool = field(default=False, compare=False)
    """False if it rests on the state alone. The doctor reads more, and can add troubles."""

    @property
    def has_fault(self) -> bool:
        """True if corosync, Pacemaker or a service is known not to work, or a change is unfinished."""
        return self.state.is_fault

    @property
    def has_outage(self) -> bool:
        """True if a trouble says that a service is down."""
        return self.has(HealthKind.SERVICE_DOWN, HealthKind.NO_PRIMARY)

    @property
    def is_calm(self) -> bool:
        """True if there are at most notes."""
        return self.state is HealthState.HEALTHY

    def has(self, *kinds: HealthKind) -> bool:
        """True if there is a problem of one of these kinds."""
        return any(problem.kind in kinds for problem in self.problems)

    def to_json(self) -> dict[str, object]:
        """Return the object `health` of the JSON output."""
        return {
            "state": self.state.value,
            "reasons": encode(self.problems),
            "troubles": [trouble.to_json() for trouble in self.troubles],
            "diagnosed": self.is_diagnosed,
        }


UNREAD = Verdict(HealthState.UNKNOWN, False, 0, CheckState.UNKNOWN, Severity.WARNING)
"""The verdict before any node has reported."""
