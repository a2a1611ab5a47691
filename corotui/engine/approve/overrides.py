"""Reasons to refuse a plan, the flags that override them, and the refusals that a plan's impact causes."""

from collections.abc import Iterable, Iterator

from corotui.classes import dataclass
from corotui.cluster.commands import quote
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.impact import Impact, QuorumEffect, ResourceEffect
from corotui.engine.predict.impact_text import (
    describe_actions,
    describe_blocked,
    describe_loss,
    describe_removal_without_quorum,
    describe_resources,
)
from corotui.resets.consequences import ResetReason
from corotui.resets.reset_text import describe_resets, group_resets, safe_procedure
from corotui.stack.pacemaker.data_loss import describe_data

QUORUM_LOSS = "quorum"
"""The refusal code that is used when a plan would make the cluster lose quorum."""
DATA_LOSS = "data-loss"
OUTCOME_UNKNOWN = "outcome-unknown"
NO_SUCCESSOR = "no-successor"
SHUTDOWN_BLOCKED = "shutdown-blocked"
"""The code of the refusal, and of the risk, that Pacemaker cannot stop a resource on a node that shuts down."""


@dataclass(frozen=True, slots=True)
class Overrides:
    """The safety checks that an operator has overridden."""

    checks: frozenset[Override] = frozenset()
    findings: frozenset[str] = frozenset()
    """The codes of the findings that are overridden. Each code has to be listed explicitly."""

    @classmethod
    def of(cls, refusals: Iterable[Refusal]) -> Overrides:
        """Return the overrides that are needed to accept these refusals."""
        checks = set()
        findings = set()
        for refusal in refusals:
            if refusal.override is Override.FINDING:
                findings.add(refusal.code)
            elif refusal.override is not None:
                checks.add(refusal.override)
        return cls(frozenset(checks), frozenset(findings))

    def __or__(self, other: Overrides) -> Overrides:
        return Overrides(self.checks | other.checks, self.findings | other.findings)

    def covers(self, refusal: Refusal) -> bool:
        """True if the refusal is overridden."""
        if refusal.override is Override.FINDING:
            return refusal.code in self.findings
        if refusal.is_harmless and Override.HARMLESS in self.checks:
            return True
        return refusal.override in self.checks


NO_OVERRIDES = Overrides()


def impact_refusals(impact: Impact) -> Iterator[Refusal]:
    """Yield the refusals that a plan's impact causes, such as for a loss of quorum. All commands use these rules."""
    yield from _reset_refusals(impact)
    for blocked in impact.blocked_shutdowns:
        yield Refusal(
            SHUTDOWN_BLOCKED,
            describe_blocked(blocked),
            node=blocked.node,
            next_step="If a stop has failed, fix its cause and run `corotui cleanup`. Otherwise check for an "
            "order constraint that makes the stop wait for a blocked resource or for a demotion.",
        )
    risks = [risk for risk in impact.risks if risk.severity is Severity.ERROR]
    for number, risk in enumerate(risks, 1):
        next_step = risk.advice
        if not any(later.code == risk.code for later in risks[number:]):  # one flag accepts all risks with its code
            next_step += f" To accept the risk, use --allow-finding {risk.code}."
        yield Refusal(risk.code, risk.message, next_step=next_step, override=Override.FINDING)
    # The flag for an unknown impact, and that for a reset, already accept whatever follows for the services.
    if impact.unknown_outcomes and not impact.is_unknown and not impact.resets:
        yield Refusal(
            OUTCOME_UNKNOWN,
            f"corotui cannot predict what would happen to {format_list(impact.unknown_outcomes, most=6)}.",
            next_step=f"Run `corotui doctor` to see why. To accept the risk, use --allow-finding {OUTCOME_UNKNOWN}.",
            override=Override.FINDING,
        )
    if losses := [item for item in impact.data if item.may_lose_data]:
        what = " ".join(f"{describe_data(item)}." for item in losses)
        steps = dict.fromkeys(item.advice or "Run `corotui status` to see the replication." for item in losses)
        next_step = f"{' '.join(steps)} To accept the risk, use --allow-finding {DATA_LOSS}."
        yield Refusal(DATA_LOSS, what, next_step=next_step, override=Override.FINDING)
    if impact.quorum.is_lost:
        loses = "could lose" if impact.quorum.is_assumed else "would lose"
        yield Refusal(
            "quorum-lost" if impact.removed else QUORUM_LOSS,
            f"The cluster {loses} quorum {describe_loss(impact.quorum)}.",
            next_step="Use --allow-quorum-loss to proceed.",
            override=Override.QUORUM,
        )
    if impact.quorum.is_taken:
        yield Refusal(
            "quorum-taken",
            describe_removal_without_quorum(impact),
            next_step="Make sure that the removed nodes are powered off, then use --allow-quorum-loss to proceed.",
            override=Override.QUORUM,
        )
    yield from _resource_refusals(impact)


def _resource_refusals(impact: Impact) -> Iterator[Refusal]:
    affected = []
    for resources in impact.resources:
        if resources.effect is ResourceEffect.LEFT_RUNNING:
            next_step = (
                "End maintenance mode or make the resources managed, so that Pacemaker moves them, or stop them by "
                "hand. To leave them running, use --allow-pacemaker."
            )
            what = describe_resources(resources)
            yield Refusal("pacemaker", what, node=resources.node, next_step=next_step, override=Override.PACEMAKER)
        elif resources.effect is not ResourceEffect.UNMANAGED:
            affected.append(resources)
    proceed = "Use --allow-pacemaker to proceed."
    node = quote(affected[0].node) if len(affected) == 1 else "NODE"  # several nodes in standby could be an outage
    move_first = f"Move the resources first with `corotui standby {node}`, or use --allow-pacemaker to proceed."
    if outages := [outage.service for outage in impact.lasting_outages]:
        proceed = f"Use --allow-pacemaker to accept the outage of {format_list(outages, most=6)}."
        move_first = proceed  # no other node can take over
    is_harmless = impact.is_simulated and impact.spares_services
    if is_harmless:
        proceed = "No service would be interrupted. Use --allow-harmless to proceed."
        move_first = proceed
    if actions := [action for action in impact.actions if action.interrupts and action.resource]:
        is_rolling = len(impact.restarted) > 1 and impact.quorum.effect is QuorumEffect.KEPT
        subject = "As each node has its turn, Pacemaker" if is_rolling else "Pacemaker"
        what = f"{subject} would {describe_actions(actions)}."
        if hanging := [item.service for item in impact.services if item.writes_wait]:
            what += f" Writes to {format_list(hanging, most=6)} could hang."
        yield Refusal(
            "pacemaker",
            what,
            node=affected[0].node if len(affected) == 1 else None,
            next_step=move_first if affected and affected[0].effect is ResourceEffect.MOVED else proceed,
            override=Override.PACEMAKER,
            is_harmless=is_harmless,
        )
        return
    # The rest of an interrupted change is known by its effect on the services, without a simulation.
    harmed = [item.service for item in impact.services if item.interruption_count or item.waits]
    if harmed and not impact.resources:
        what = f"Clients of {format_list(harmed, most=6)} would be interrupted or would have to wait."
        yield Refusal("pacemaker", what, next_step=proceed, override=Override.PACEMAKER)
    for resources in affected:
        what = describe_resources(resources)
        yield Refusal(
            "pacemaker",
            what,
            node=resources.node,
            next_step=move_first,
            override=Override.PACEMAKER,
            is_harmless=is_harmless,
        )


def _reset_refusals(impact: Impact) -> Iterator[Refusal]:
    for group in group_resets(impact.resets):
        reason = group[0].reason
        code = "proxmox" if reason is ResetReason.PROXMOX_HA else "reset"
        what = describe_resets(group)
        if impact.resets_all:
            yield Refusal(code, f"{what} No flag allows a reset of all nodes.", next_step=safe_procedure(reason))
        else:
            next_step = f"{safe_procedure(reason)} To accept the reset, use --allow-reset."
            yield Refusal(code, what, next_step=next_step, override=Override.RESET)
