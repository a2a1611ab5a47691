"""The plan of a change that runs remedies or installs packages, optionally followed by a rollout. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from corotui.cluster.finding import Finding, Remedy, RollOut
from corotui.cluster.model import InstallMethod
from corotui.errors import RefusedError
from corotui.rollout.approval import Fingerprint
from corotui.rollout.impact import NO_IMPACT, Impact, QuorumEffect, Rollback
from corotui.rollout.impact_text import impact_lines
from corotui.rollout.model import Plan
from corotui.rollout.overrides import Refusal
from corotui.workflow.setup_errors import other_installations, remedy_commands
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
    """What `apply` or a fix will do, in this order: run remedies, install packages, roll out corosync.conf."""

    findings: tuple[Finding, ...] = ()
    """The findings that will be fixed."""
    remedy_impact: Impact = NO_IMPACT
    """The impact of the remedies, excluding the rollout that follows them."""
    installs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The nodes that will get a package, by package."""
    proposed_conf: bytes | None = None
    """The corosync.conf that will be written to the cluster directory, or None if the file already exists."""
    rollout: Plan | None = None
    kind: FixKind = FixKind.FINDINGS
    summary: tuple[str, ...] = ()
    """The plan as sentences. Empty if there is nothing to do."""
    commands: tuple[tuple[str, str], ...] = ()
    """The (node, command) pairs of remedies and installations, as far as they are known in advance."""
    observed: Fingerprint = field(default_factory=dict)
    """The state of the directory and of the affected nodes when the plan was made."""

    @property
    def remedies(self) -> tuple[Remedy, ...]:
        """The remedies that run on individual nodes, which excludes a rollout."""
        return node_remedies(self.findings)

    @property
    def is_empty(self) -> bool:
        """True if there is nothing to do."""
        return not self.summary

    @property
    def failed_checks(self) -> tuple[Refusal, ...]:
        """The plan's refusals that are not derived from its impact, such as the refusal of an invalid configuration."""
        return () if self.rollout is None else self.rollout.failed_checks

    @property
    def impact(self) -> Impact:
        """The combined impact of remedies and rollout."""
        first = self.remedy_impact
        if self.rollout is None or self.rollout.changes_nothing:
            return first
        second = self.rollout.impact
        is_first_worse = first.quorum.is_lost or second.quorum.effect is QuorumEffect.UNAFFECTED
        return replace(
            second,
            quorum=first.quorum if is_first_worse and not second.quorum.is_lost else second.quorum,
            started=_union(first.started, second.started),
            restarted=_union(first.restarted, second.restarted),
            resets=tuple(dict.fromkeys((*first.resets, *second.resets))),
            resets_all=first.resets_all or second.resets_all,
            resources=tuple(dict.fromkeys((*first.resources, *second.resources))),
            actions=(*first.actions, *second.actions),
        )

    @property
    def conclusion(self) -> tuple[str, ...]:
        """The last lines of a printed plan, which give the impact and the changes that a rollback would not revert."""
        if self.is_empty:
            return ()
        lines = list(impact_lines(self.impact))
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
            "the fixes": tuple((remedy.node, remedy.commands, remedy.action) for remedy in self.remedies),
            "the packages to install": (self.installs, self.commands),
            "the impact": self.impact,
        }


def installation_plan(state: WorkflowState, observed: Fingerprint) -> FixPlan:
    """Return the plan that installs the missing packages.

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
        source = "the distribution's package" if method is InstallMethod.PACKAGE else "a build from source"
        summary.insert(0, f"Install corosync on {missing} from {source}.")
    return FixPlan(
        installs=state.packages_to_install,
        kind=FixKind.INSTALL,
        summary=tuple(summary),
        commands=remedy_commands(state.packages_missing),
        observed=observed,
    )


def runnable_remedies(findings: Sequence[Finding]) -> list[Remedy]:
    """Return the remedies that corotui runs to fix these findings, without duplicates."""
    return list(dict.fromkeys(remedy for finding in findings for remedy in finding.chosen_remedies))


def node_remedies(findings: Sequence[Finding]) -> tuple[Remedy, ...]:
    """Return the remedies that corotui can run for these findings, excluding any remedy that is a rollout."""
    return tuple(remedy for remedy in runnable_remedies(findings) if remedy.action != RollOut())


def _union(first: Sequence[str], second: Sequence[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys((*first, *second)))
