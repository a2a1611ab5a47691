"""What the journal stores about a failover test: its results, and what `recover` needs to end it."""

from collections.abc import Iterator, Mapping
from typing import Any

from corotui.changes.failover_test.model import CasePlan, CaseResult, FailoverCase, SkippedCase
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.dataclass_json import decode, encode
from corotui.directory.directory import Directory
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.record.journal import ALLOWS_REPAIRS, DRAINED_NODES, IS_PORTABLE, Journal
from corotui.engine.record.report import ReportedDevice
from corotui.monitor.expected import ExpectedRing

_KEY = "failover_test"


@dataclass(frozen=True, slots=True)
class FailoverRecord:
    """A failover test in the journal."""

    cluster: str
    operator: str
    began: float
    cycles: tuple[NodeCycle, ...]
    expected_ring: ExpectedRing
    remaining: tuple[CasePlan, ...]
    """The cases that have not begun."""
    skipped: tuple[SkippedCase, ...] = ()
    probe: str = ""
    """A description of the probe without secrets, or "" if there is none."""
    boot_timeout: float = 1200.0
    check_timeout: float = 600.0
    report_path: str = ""
    versions: Mapping[str, Mapping[str, str]] = frozendict()
    """The kernel and the packages of the stack, by node."""
    results: tuple[CaseResult, ...] = ()
    stop: str = ""
    """Why the test has stopped before its next case, if no case has failed."""
    is_open: bool = False
    """True from just before the last result's fault until that fault is removed and all nodes are back."""
    ticket: str = ""
    recovery_target: float | None = None
    devices: tuple[ReportedDevice, ...] = ()
    recovered_by: str = ""
    """The operator who has ended the test with `recover`."""
    has_primary: bool = False
    """True if the cluster has a promotable service."""
    keeps_standby: bool = False
    """True if the timer of the open case's standby is stopped, because its end would do harm that was not accepted."""

    @property
    def lacks_promotion(self) -> bool:
        """True if the test has emptied or reset a node, but has never made a standby take over."""
        has_lost_node = any(result.verdict.has_passed and result.plan.target for result in self.results)
        return self.has_primary and has_lost_node and not any(result.has_promoted for result in self.results)

    @property
    def current(self) -> CaseResult | None:
        """The case whose fault may be in effect, or whose node may be out of the cluster."""
        return self.results[-1] if self.is_open else None

    @property
    def leftovers(self) -> tuple[tuple[str, str], ...]:
        """Each node with its state if the test is abandoned."""
        if self.current is None:
            return ()
        if self.keeps_standby:
            node = self.current.plan.target
            return ((node, f"the node stays in standby; to end that, run `{command('corotui', 'unstandby', node)}`"),)
        return tuple(_leftovers(self.current.plan))

    def to_json(self) -> dict[str, object]:
        """Return the record for the journal."""
        plan = None if self.current is None else self.current.plan
        is_standby = plan is not None and plan.case is FailoverCase.SWITCHOVER
        return {
            _KEY: encode(self),
            "operator": self.operator,
            ALLOWS_REPAIRS: True,
            DRAINED_NODES: [plan.target, plan.pacemaker_name] if plan and is_standby else [],
            IS_PORTABLE: True,
        }


def _leftovers(plan: CasePlan) -> Iterator[tuple[str, str]]:
    for node in plan.nodes:
        if plan.case.resets_node:
            yield node, f"the node may be fenced; if it does not rejoin, run `{command('corotui', 'start', node)}`"
        else:
            fault = "standby" if plan.case is FailoverCase.SWITCHOVER else "fault"
            yield node, f"the {fault} ends automatically, {plan.lifetime} s after it began"


def read_failover(saved: Mapping[str, Any]) -> FailoverRecord | None:  # Any: JSON
    """Return the failover test of a run, or None if the run is not a failover test that this release can read."""
    try:
        return decode(FailoverRecord, saved[_KEY])
    except KeyError, ValueError:
        return None


def past_results(directory: Directory) -> list[CaseResult]:
    """Return the results of the failover tests in a directory's journal, newest first. Changes nothing."""
    if not (directory.state_dir / "state.db").exists():
        return []
    with Journal(directory) as journal:
        records = [read_failover(run.plan) for run in journal.runs_with(_KEY)]
    return [result for record in records if record is not None for result in reversed(record.results)]


def has_unfinished_test(directory: Directory) -> bool:
    """True if the unfinished change in a directory's journal is a failover test."""
    with Journal(directory) as journal:
        run = journal.unfinished_run()
    return run is not None and read_failover(run.plan) is not None
