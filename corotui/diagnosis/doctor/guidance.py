"""The result of a diagnosis, with the outage and the next step, as all views show it."""

from collections.abc import Sequence
from dataclasses import field, replace
from math import inf

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, moment
from corotui.cluster.finding import TRANSIENT_CODES, Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.gaps import QueryGap
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.parts import OF_RESOURCES, affected_nodes
from corotui.diagnosis.doctor.validity import has_loop_ended, has_pacemaker_finished, has_same_symptoms
from corotui.monitor.diagnosis_trigger import Symptoms, symptoms_of
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.model import Ring
from corotui.past.ring.lasting import has_lasted
lazy from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
lazy from corotui.logs.errors.unread_lines import UnreadLines

_LEFT_IN_MAINTENANCE = "An unfinished change has left maintenance mode on, so Pacemaker recovers nothing."


@dataclass(frozen=True, slots=True)
class Guidance:
    """What the doctor says first and last."""

    outage: str = ""
    """The sentences about what clients lack, and about what Pacemaker is waiting for."""
    finding: Finding | None = None
    """The finding that the next step is for."""
    awaited: str = ""
    """What will probably happen without help, if the next step is to wait for that."""
    clients: str = ""
    """Whether a problem affects clients, unless `outage` says that."""
    is_left_in_maintenance: bool = False

    @property
    def impact(self) -> str:
        """What the problems mean for clients."""
        lead = _LEFT_IN_MAINTENANCE if self.is_left_in_maintenance else ""
        return " ".join(filter(None, (lead, self.outage, self.clients)))

    @property
    def is_test(self) -> bool:
        """True if the next step is to confirm the finding, because corotui must not act on a guess."""
        return self.finding is not None and not self.finding.certain and self.finding.remedies[0].is_automatic

    @property
    def remedies(self) -> tuple[Remedy, ...]:
        """The next step, and then its alternatives, or the fixes that follow it."""
        if self.finding is None:
            return ()
        if self.is_test:
            return (Remedy("confirm this cause", manual=self.finding.basis.test), *self.finding.remedies)
        return self.finding.remedies

    @property
    def remedy(self) -> Remedy | None:
        return next(iter(self.remedies), None)

    @property
    def title(self) -> str:
        """The next step as an imperative phrase. A fix for several nodes runs on all of them."""
        if self.finding is None:
            return f"wait for {self.awaited}" if self.awaited else ""
        first = self.remedies[0]
        others = [remedy.node for remedy in self.finding.chosen_remedies[1:] if remedy.node and first.is_automatic]
        title = f"{first.title}, and likewise on {format_list(others, most=4)}" if others else first.title
        return f"decide whether to {title}" if first.is_decision else title

    @property
    def is_automatic(self) -> bool:
        """True if the next step is a repair that corotui can run. Only then do `--fix next` and Enter take it."""
        return self.remedy is not None and self.remedy.is_automatic and not self.remedy.is_decision

    @property
    def decision(self) -> Remedy | None:
        """The next step, if it is a decision that corotui carries out once the operator names it."""
        remedy = self.remedy
        return remedy if remedy is not None and remedy.is_automatic and remedy.is_decision else None

    @property
    def decision_text(self) -> str:
        """The sentences of a decision, up to the interface's way to make it."""
        own = (PacemakerChange.CONFIRM_DEAD, PacemakerChange.REMOVE_CONSTRAINT)  # these end nobody's setting
        if self.decision is None or self.decision.pacemaker_change in own:
            return f"{self.title}. To go ahead,"
        return f"{self.title}. Someone may have set this on purpose. To go ahead,"

    @property
    def alternative(self) -> Remedy | None:
        """The decision that can replace a manual next step, such as the declaration of dead nodes."""
        if self.finding is None or self.finding.decision == self.finding.remedies[0]:
            return None
        return self.finding.decision

    @property
    def other_remedies(self) -> tuple[Remedy, ...]:
        """The remedies of the finding that are no part of the next step."""
        if self.finding is None:
            return ()
        nodes = {remedy.node for remedy in self.finding.chosen_remedies[1:]} if self.remedies[0].is_automatic else set()
        return tuple(item for item in self.remedies[1:] if not (item.is_automatic and item.node in nodes))

    def without_test(self, finding: Finding) -> Finding:
        """Return the finding of the next step without its test, if that is shown as the step."""
        return replace(finding, basis=finding.basis.without_test()) if self.is_test else finding

    def step_for(self, problem: Finding) -> str:
        """Return the next step if it is for this problem or for one of its effects, and otherwise ""."""
        if self.finding is None or problem.key not in (self.finding.key, self.finding.cause):
            return ""
        return self.title

    def in_order(self, findings: Sequence[Finding]) -> list[Finding]:
        """Return the findings with that of the next step first."""
        return sorted(findings, key=lambda finding: finding != self.finding)

    def to_json(self) -> dict[str, object] | None:
        if self.finding is None:
            return {"wait_for": self.awaited} if self.awaited else None
        finding = self.finding
        return {
            "code": finding.code,
            "node": finding.node,
            "automatic": self.is_automatic,
            "has_alternative": self.alternative is not None or self.decision is not None,
            "remedies": [remedy.to_json() for remedy in self.remedies],
        }


NO_GUIDANCE = Guidance()


def explains_more(code: str, node: str | None, ring: Ring) -> bool:
    """True if a diagnosed problem says more than the monitor does, and its node still has a symptom."""
    symptoms = [finding for finding in ring.findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
    if not symptoms or code in {LINK_DOWN, *TRANSIENT_CODES, *(finding.code for finding in symptoms)}:
        return False
    return node is None or any(node in affected_nodes(finding) for finding in symptoms)


@dataclass(frozen=True, slots=True)
class InputLimits:
    """What saved input consists of, and what it cannot show."""

    title: str
    source: str
    """What was examined, as a phrase."""
    sentences: tuple[str, ...] = ()
    is_complete: bool = True
    """False if the input could not have shown every failure, as with logs alone or a status that is cut."""
    asks_for_input: bool = False
    """True if the last sentence is the next step, because the input may not show the cause."""
    unread: "UnreadLines | None" = None
    """None for a report."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """What the doctor has concluded about the live cluster."""

    at: float
    """When the diagnosis began, in Unix seconds."""
    symptoms: Symptoms
    """What the monitor saw at that time."""
    findings: tuple[Finding, ...] = ()
    evidence: "tuple[NodeEvidence, ...]" = ()
    conf: bytes | None = None
    """The corosync.conf that the nodes were compared with."""
    is_complete: bool = False
    """False for a preliminary result, which has no guidance, and does not count for the verdict."""
    guidance: Guidance = NO_GUIDANCE
    gaps: tuple[QueryGap, ...] = ()
    ring: Ring | None = field(default=None, compare=False, repr=False)
    """The state that the evidence shows. None for a preliminary result."""
    incidents: tuple[Extent, ...] = ()
    """The times and subjects of the recent failures."""

    def is_about(self, ring: Ring) -> bool:
        """True if the cluster has the symptoms with which the diagnosis began, and nothing contradicts it."""
        return has_same_symptoms(self.symptoms, symptoms_of(ring), self.findings) and not self.is_overtaken(ring)

    @property
    def has_loop(self) -> bool:
        """True if a problem comes and goes, so that a moment without symptoms does not end it."""
        return any(finding.disturbs for finding in self.findings)

    def is_overtaken(self, ring: Ring) -> bool:
        """True if a missing node has answered since, or if a loop or the awaited actions have ended."""
        is_wait_over = bool(self.guidance.awaited) and has_pacemaker_finished(self.evidence, ring)
        return is_wait_over or has_loop_ended(self.findings, self.at, ring) or self.has_missed_node(ring)

    def has_missed_node(self, ring: Ring) -> bool:
        """True if a node that the diagnosis could not reach has answered the monitor since."""
        missed = {node.name: node.view.taken_at for node in self.evidence if not (node.reachable or node.is_pending)}
        return any(view.reachable and view.taken_at > missed.get(view.name, inf) for view in ring.nodes)

    def lasting_causes(self, ring: Ring) -> list[Finding]:
        """Return the problems that say more than the monitor does, and whose nodes still have the same fault."""
        causes = [finding for finding in self.problems if explains_more(finding.code, finding.node, ring)]
        if self.is_about(ring):
            return causes
        if not self.symptoms <= symptoms_of(ring):
            # The ring's past shows whether the fault of a node has lasted. It does not show that for a resource.
            causes = [cause for cause in causes if part_of(cause.code) not in OF_RESOURCES]
        if ring.stability is None:
            return causes
        past = ring.stability.past
        return [cause for cause in causes if has_lasted(moment(self.at, [cause.node or ""]), past)]

    def replaces(self, earlier: Diagnosis | None, ring: Ring | None) -> bool:
        """False for a preliminary result that would only take a known cause off the screen."""
        if self.is_complete or earlier is None or ring is None:
            return True
        if earlier.is_complete and has_same_symptoms(earlier.symptoms, self.symptoms, earlier.findings):
            return False
        return bool(self.lasting_causes(ring)) or not earlier.lasting_causes(ring)

    @property
    def problems(self) -> list[Finding]:
        """The causes, and the symptoms without a known cause. That of the next step comes first."""
        urgent = [finding for finding in self.findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
        problems = [finding for finding in urgent if finding.role is Role.PROBLEM]
        return self.guidance.in_order(problems)
