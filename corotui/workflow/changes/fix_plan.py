"""The plan of a change that runs remedies or installs packages, optionally followed by rollouts. No I/O."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import field, fields, replace
from enum import Enum, auto
from typing import Any

from corotui.changes.config.model import Plan
from corotui.changes.fix.merging import MergeProtection
from corotui.classes import dataclass
from corotui.cluster.commands import ServiceCommand
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, PacemakerChange, Remedy, RollOut
from corotui.cluster.model import InstallMethod
from corotui.cluster.operator_commands import CommandKind, OperatorCommand
from corotui.engine.approve.approval import Fingerprint
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.impact import (
    NO_IMPACT,
    Duration,
    Impact,
    QuorumEffect,
    QuorumImpact,
    Rollback,
    worst_impacts,
)
from corotui.engine.requests import Repair, ServiceRequest
from corotui.errors import RefusedError
from corotui.setup.source.installation import stop_command
from corotui.workflow.setup.setup_errors import other_installations, remedy_commands
from corotui.workflow.state import WorkflowState


class FixKind(Enum):
    """The purpose of a FixPlan."""

    FINDINGS = auto()
    """Fix findings that the operator selected."""
    INSTALL = auto()
    """Install missing packages."""
    SETUP = auto()
    """Fix prerequisites, install packages and roll out corosync.conf, as `corotui apply` does."""


@dataclass(frozen=True, slots=True)
class FixPlan:
    """What `apply` or a fix will do, in this order: run remedies, install packages, start daemons, roll out."""

    findings: tuple[Finding, ...] = ()
    """The findings that will be fixed."""
    remedy_impact: Impact = NO_IMPACT
    """The impact of the remedies, excluding the start and the rollout that follow them."""
    installs: Mapping[str, tuple[str, ...]] = frozendict()
    """The nodes that will get a package, by package."""
    proposed_conf: bytes | None = None
    """The corosync.conf that will be written to the cluster directory, or None if the file already exists."""
    start: Plan | None = None
    """The plan that starts or restarts the daemons of the remedies, or None if no remedy does that."""
    rollout: Plan | None = None
    """The plan that rolls out corosync.conf, or None."""
    kind: FixKind = FixKind.FINDINGS
    summary: tuple[str, ...] = ()
    """The plan as sentences. Empty if there is nothing to do."""
    commands: tuple[tuple[str, str], ...] = ()
    """The (node, command) pairs of remedies and installations, as far as they are known in advance."""
    observed: Fingerprint = frozendict()
    """The state of the directory and of the affected nodes when the plan was made."""
    refusals: tuple[Refusal, ...] = ()
    """The failed checks of the remedies, or the errors of the setup steps that this plan does not fix."""
    warnings: tuple[str, ...] = ()
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    """The state for which `remedy_impact` was predicted."""
    backups: tuple[Remedy, ...] = ()
    """The remedies that save what those of the findings could destroy."""

    @property
    def remedies(self) -> tuple[Remedy, ...]:
        """The remedies that copy a file to a node or run commands on it."""
        return (*self.backups, *(remedy for remedy in node_remedies(self.findings) if remedy.changes_node))

    @property
    def operator_commands(self) -> tuple[OperatorCommand, ...]:
        """The commands of cluster.toml that the plan runs, apart from the readiness commands."""
        rebuilds = [remedy for remedy in self.remedies if remedy.rebuilds]
        return tuple(OperatorCommand(item.rebuilds, CommandKind.REBUILD, item.rebuild_text) for item in rebuilds)

    @property
    def parts(self) -> tuple[Plan, ...]:
        """The plans that the rollout's executor runs, in order."""
        return tuple(part for part in (self.start, self.rollout) if part is not None)

    @property
    def is_empty(self) -> bool:
        """True if there is nothing to do."""
        return not self.summary

    @property
    def failed_checks(self) -> tuple[Refusal, ...]:
        """The plan's refusals that are not derived from its impact, such as the refusal of an invalid configuration."""
        of_parts = [refusal for part in self.parts for refusal in part.failed_checks if refusal not in self.refusals]
        return (*self.refusals, *of_parts)

    @property
    def impact(self) -> Impact:
        """The combined impact of the remedies, the start and the rollout."""
        impact = self.remedy_impact
        for part in self.parts:
            if not part.changes_nothing:
                impact = combined_impact(impact, part.impact)
        return impact

    @property
    def rollback_notes(self) -> tuple[str, ...]:
        """What a rollback would not revert, and the command that reverts the change."""
        lines = []
        if self.impact.rollback is not Rollback.NONE and (self.remedies or self.installs):
            lines.append("A rollback does not revert fixes and does not remove packages.")
        if self.rollout is not None and self.rollout.report.revert:
            lines.append(self.rollout.report.revert)
        return tuple(lines)

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        return {
            **self.observed,
            **(self.rollout.fingerprint if self.rollout else {}),
            "the start of the daemons": self.start.fingerprint if self.start else None,
            "the fixes": tuple((remedy.node, remedy.commands, remedy.action) for remedy in self.remedies),
            "the packages to install": (self.installs, self.commands),
            "the impact": self.impact,
        }


def with_protection(plan: FixPlan, protection: MergeProtection) -> FixPlan:
    """Return the plan with backups as its first steps, and with the refusals and warnings that belong to them."""
    commands = [(remedy.node or "", line) for remedy in protection.backups for line in remedy.commands]
    return replace(
        plan,
        backups=protection.backups,
        summary=(*protection.summary, *plan.summary),
        commands=(*commands, *plan.commands),
        refusals=(*plan.refusals, *protection.refusals),
        warnings=(*plan.warnings, *protection.warnings),
    )


def without_fixed_errors(start: Plan, findings: Sequence[Finding]) -> Plan:
    """Return the start without the refusals for errors that are fixed before it. It is planned again after that."""
    fixed = {finding.code for finding in findings if any(remedy.commands for remedy in finding.chosen_remedies)}
    checks = tuple(check for check in start.failed_checks if not (check.is_diagnosed and check.code in fixed))
    return replace(start, failed_checks=checks)


def installation_plan(state: WorkflowState, observed: Fingerprint, build: Sequence[str] = ()) -> FixPlan:
    """Return the plan that installs the missing packages. `build` describes the work on the build nodes.

    Raises RefusedError if corosync is missing although cluster.toml declares it as present.
    """
    missing = ", ".join(state.nodes_without_corosync)
    method = state.cluster.install.method
    if missing and method is InstallMethod.PRESENT:
        raise RefusedError(
            f"corosync is not installed on {missing}, but cluster.toml declares it as present.",
            next_step='Install corosync there, or set method = "package" in cluster.toml.',
        )
    summary = list(other_installations(state))
    if missing:
        source = "the distribution's package" if method is InstallMethod.PACKAGE else "source"
        summary.insert(0, f"Install corosync on {missing} from {source}.")
    return FixPlan(
        installs=state.packages_to_install,
        kind=FixKind.INSTALL,
        summary=(*summary, *build),
        commands=remedy_commands(state.packages_missing) + stop_commands(state),
        observed=observed,
    )


def stop_commands(state: WorkflowState) -> tuple[tuple[str, str], ...]:
    """Return the (node, command) pairs that stop the package's default configuration before a build replaces it."""
    return tuple((name, stop_command(state.facts[name])) for name in state.nodes_to_stop)


def runnable_remedies(findings: Sequence[Finding]) -> list[Remedy]:
    """Return the remedies that corotui runs to fix these findings, without duplicates."""
    return list(dict.fromkeys(remedy for finding in findings for remedy in finding.chosen_remedies))


def accepted_addresses(findings: Sequence[Finding]) -> dict[tuple[str, int], str]:
    """Return the addresses that the fixes write to corosync.conf, by node and link."""
    addresses = {}
    for remedy in runnable_remedies(findings):
        if isinstance(remedy.action, RollOut):
            for new in remedy.action.addresses:
                addresses[new.node, new.link] = new.address
    return addresses


def beside_plan(remedy: Remedy) -> Remedy:
    """Return a remedy without the risks that its plan repeats from newer queries."""
    return replace(remedy, consequence="") if remedy.has_own_checks else remedy


def node_remedies(findings: Sequence[Finding]) -> tuple[Remedy, ...]:
    """Return the remedies that corotui can run for these findings, excluding any remedy that is a rollout."""
    return tuple(remedy for remedy in runnable_remedies(findings) if not remedy.rolls_out)


def service_request(remedies: Sequence[Remedy], running: Collection[str]) -> ServiceRequest | None:
    """Return the request that starts the daemons of these remedies, or None if they start none.

    Each remedy must name its node. `running` has the nodes on which corosync is running.
    """
    if not any(remedy.starts_daemon for remedy in remedies):
        return None
    by_node: dict[str, list[Remedy]] = {}
    for remedy in remedies:
        by_node.setdefault(remedy.node or "", []).append(remedy)
    nodes = []
    repairs = []
    for node, own in by_node.items():
        if any(remedy.starts_corosync for remedy in own):
            nodes.append(node)
        repair = Repair(
            node,
            copies=tuple(remedy.action for remedy in own if isinstance(remedy.action, CopyAuthkey | CopyConf)),
            has_commands=any(remedy.commands for remedy in own),
            kills_corosync=any(remedy.kills_corosync for remedy in own),
            starts_pacemaker=any(remedy.pacemaker_change is PacemakerChange.START for remedy in own),
            starts_device=any(remedy.starts_device for remedy in own),
        )
        repairs.append(repair)
    verb: ServiceCommand = "restart" if any(node in running for node in nodes) else "start"
    return ServiceRequest(verb, tuple(nodes), repairs=tuple(repairs))


def combined_impact(first: Impact, second: Impact) -> Impact:
    """Return the impact of two changes that run one after the other. The rollback is that of the second change."""
    if first == NO_IMPACT:
        return second
    # Every list is merged, so that the gate also sees a list that is added to Impact later.
    lists: dict[str, Any] = {}  # Any: tuples of different types
    for name in (item.name for item in fields(Impact)):
        if isinstance(getattr(first, name), tuple):
            added = [value for value in getattr(second, name) if value not in getattr(first, name)]
            lists[name] = (*getattr(first, name), *added)
    lists["services"] = worst_impacts(lists["services"])
    is_incomplete = any(impact.resources and not impact.is_simulated for impact in (first, second))
    duration = first.duration or second.duration
    if first.duration and second.duration:
        shortest = first.duration.shortest + second.duration.shortest
        duration = Duration(shortest, first.duration.longest + second.duration.longest)
    return replace(
        second,
        quorum=max(second.quorum, first.quorum, key=_quorum_rank),
        resets_all=first.resets_all or second.resets_all,
        is_simulated=(first.is_simulated or second.is_simulated) and not is_incomplete,
        has_exact_nodes=first.has_exact_nodes and second.has_exact_nodes,
        duration=duration,
        rollback_restarts_all=first.rollback_restarts_all or second.rollback_restarts_all,
        **lists,
    )


def _quorum_rank(quorum: QuorumImpact) -> int:
    """Return how much an effect on quorum matters. The effects that need a flag rank highest."""
    ascending = (QuorumEffect.REGAINED, QuorumEffect.FORCED, QuorumEffect.INTERRUPTED, QuorumEffect.LOST)
    if quorum.effect in ascending:
        return 2 + ascending.index(quorum.effect)
    return 0 if quorum.effect is QuorumEffect.UNAFFECTED else 1
