"""Compares the cells of a power matrix, and derives one problem for each cause. Pure."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.matrix import PowerCell, PowerProblem, PowerReason, PowerState

Outlets = dict[tuple[str, str], set[tuple[object, ...]]]
"""What each device would switch for each target, by device and target."""

_ANSWERS = (PowerState.ON, PowerState.OFF)


def find_problems(
    cells: Sequence[PowerCell],
    nodes: Mapping[str, str],
    running: Collection[str],
    outlets: Outlets,
    cib: Cib | None,
    status: Pacemaker | None,
) -> tuple[PowerProblem, ...]:
    """Return the problems, errors first. The arguments are those of `query_power`."""
    problems = [*_failures(cells), *_shared_outlets(cells, outlets)]
    off = [cell for cell in cells if cell.state is PowerState.OFF and cell.target in running]
    if off:
        problems.append(_problem(PowerReason.REPORTS_OFF, Severity.ERROR, off))
    if cib is not None:
        problems += _uncovered(cells, nodes, cib, status)
    problems += _untested(cells)
    return tuple(sorted(problems, key=lambda problem: problem.severity.rank))


def _problem(reason: PowerReason, severity: Severity, cells: Sequence[PowerCell]) -> PowerProblem:
    targets = _unique(cell.target for cell in cells)
    return PowerProblem(reason, severity, targets, _unique(cell.device for cell in cells), tuple(cells))


def _unique(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(names))


def _failures(cells: Sequence[PowerCell]) -> Iterator[PowerProblem]:
    """Group the failures by reason, and by whether the same query succeeds on another node."""
    working: dict[tuple[str, str], list[str]] = {}
    for cell in cells:
        if cell.state in _ANSWERS:
            working.setdefault((cell.device, cell.target), []).append(cell.node)
    groups: dict[tuple[PowerReason, bool], list[PowerCell]] = {}
    for cell in cells:
        if cell.state is PowerState.FAILED and cell.reason is not None:
            groups.setdefault((cell.reason, (cell.device, cell.target) in working), []).append(cell)
    for (reason, _), failed in groups.items():
        problem = _problem(reason, Severity.ERROR, failed)
        others = []
        for cell in failed:
            others += working.get((cell.device, cell.target), [])
        yield replace(problem, working_nodes=_unique(node for node in others if node not in problem.nodes))


def _shared_outlets(cells: Sequence[PowerCell], outlets: Outlets) -> Iterator[PowerProblem]:
    used = [cell for cell in cells if cell.state is not PowerState.UNUSED]
    users: dict[tuple[object, ...], list[PowerCell]] = {}
    for cell in used:
        for outlet in sorted(outlets.get((cell.device, cell.target), ()), key=str):
            users.setdefault(outlet, []).append(cell)
    reported = set()
    for sharing in users.values():
        problem = _problem(PowerReason.SHARED_PLUG, Severity.ERROR, sharing)
        if len(problem.targets) > 1 and (problem.targets, problem.devices) not in reported:
            reported.add((problem.targets, problem.devices))
            yield problem


def _uncovered(
    cells: Sequence[PowerCell], nodes: Mapping[str, str], cib: Cib, status: Pacemaker | None
) -> Iterator[PowerProblem]:
    """Yield the nodes for which Pacemaker would try no device. The cells take the place of the fencers' answers."""
    reports: dict[str, dict[str, list[str]]] = {}
    for cell in cells:
        devices = reports.setdefault(nodes[cell.node], {}).setdefault(nodes[cell.target], [])
        if cell.state is not PowerState.UNUSED:
            devices.append(cell.device)
    enabled = replace(cib, is_fencing_enabled=True)
    targets = []
    for node, name in nodes.items():
        executors = [executor for executor in reports if executor != name] or None
        if fence_coverage(enabled, name, status, executors=executors, reports=reports).kind is CoverageKind.NONE:
            targets.append(node)
    if targets:
        unused = [cell for cell in cells if cell.target in targets and cell.state is PowerState.UNUSED]
        yield replace(_problem(PowerReason.NO_DEVICE, Severity.ERROR, unused), targets=tuple(targets))


def _untested(cells: Sequence[PowerCell]) -> Iterator[PowerProblem]:
    groups: dict[tuple[PowerReason, Severity], list[PowerCell]] = {}
    for cell in cells:
        if cell.reason is None:
            continue
        if cell.state is PowerState.UNKNOWN:
            groups.setdefault((cell.reason, Severity.WARNING), []).append(cell)
        elif cell.state is PowerState.NOT_TESTABLE:
            groups.setdefault((cell.reason, Severity.INFO), []).append(cell)
    for (reason, severity), untested in groups.items():
        yield _problem(reason, severity, untested)
