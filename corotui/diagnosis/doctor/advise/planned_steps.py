"""Finds the errors that concern the steps of a planned change. Pure.

A plan predicts what happens if every start and stop succeeds. These checks know when one will not, or when a step must
wait for another. They are the doctor's own, and the doctor withholds its fixes for the same errors (`safe_steps.py`).
Only the checks that conclude nothing from the absence of evidence can run here, because a plan reads less.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import SPLIT_BRAIN, Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part
from corotui.conf.constants import BASE_PORT
from corotui.conf.version import Version
from corotui.diagnosis.doctor.checks.daemon import service_unusable
from corotui.diagnosis.doctor.checks.failing_stops import failing_stops
from corotui.diagnosis.doctor.checks.fencing_loops import fencing_loops
from corotui.diagnosis.doctor.checks.files import CONF_REFUSED, predict_rejection
from corotui.diagnosis.doctor.checks.quorum import split_brain
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.incidents.model import IncidentReport
from corotui.setup.prerequisites import checks as prerequisites
from corotui.stack.pacemaker.cib import Cib

_OF_THE_MACHINE = (Part.PROGRAM, Part.WRITABILITY, Part.DISK)
"""What every start of corosync needs. A rollout creates missing directories, and a member holds its own ports."""


@dataclass(frozen=True, slots=True)
class PlannedSteps:
    """What a change does to the daemons."""

    can_merge: bool = False
    """True if corosync starts, restarts or reloads on a node."""
    restarts: tuple[str, ...] = ()
    """The members that leave the cluster and have to return, except those that the change repairs first."""
    pacemaker_starts: tuple[str, ...] = ()
    """The nodes on which a stopped Pacemaker starts, by their Pacemaker names."""
    kept_confs: Mapping[str, tuple[bytes, Version]] = frozendict()
    """The corosync.conf and the release of each restarting member whose file the change does not replace."""


def errors_against(
    steps: PlannedSteps, context: DiagnosisContext, logs: IncidentReport, cib: Cib | None, now: float
) -> Iterator[Finding]:
    """Yield the errors that concern the steps. `cib` is the configuration that Pacemaker uses or will use."""
    if steps.can_merge:
        yield from (finding for finding in split_brain(context) if finding.code == SPLIT_BRAIN)
    if steps.restarts:
        yield from _failing_starts(steps.restarts, context)
    for name, (conf, release) in steps.kept_confs.items():
        if error := predict_rejection(conf, release):
            what = f"corosync on {name} would reject its corosync.conf ({error})."
            why = f"After its stop, {name} could not return to the cluster."
            yield Finding(Severity.ERROR, CONF_REFUSED, what, name, why=why, basis=SEEN)
    if steps.pacemaker_starts:
        yield from failing_stops(context, logs.incidents, logs.changes, cib)
        for finding in fencing_loops(context, logs.incidents, now):
            if finding.node in steps.pacemaker_starts:
                yield finding


def _failing_starts(names: tuple[str, ...], context: DiagnosisContext) -> Iterator[Finding]:
    """The doctor reports these as errors only once corosync has stopped, which is what the change would do."""
    nodes = [node for node in context.nodes if node.name in names]
    found = [replace(finding, node=node.name) for node in nodes for finding in service_unusable(context, node)]
    facts = {node.name: node.facts for node in nodes}
    unmet = prerequisites.findings(facts, context.cluster.install, (BASE_PORT,))
    found += [item for item in unmet if item.severity is Severity.ERROR and part_of(item.code) in _OF_THE_MACHINE]
    for finding in found:
        yield replace(finding, why=f"After its stop, {finding.node} may not return to the cluster.")
