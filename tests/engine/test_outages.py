"""The observer of services, on sequences of states and operation records. The change begins at the time 100."""

from dataclasses import replace

import pytest

from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.phrasing import format_clock
from corotui.engine.observe.deviation_text import describe_downtime
from corotui.engine.observe.outages import Availability, Circumstances, MeasuredOutage, OutageCause, ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus

NAMES = ("node1", "node2")
NODES = tuple(PacemakerNode(name, online=True) for name in NAMES)


def op(task: str, at: int, seconds: int = 1, *, code: int = 0, status: int = 0, interval: int = 0) -> str:
    return (
        f'<lrm_rsc_op id="db_last_{"failure_" * (code == 1)}0" operation="{task}" call-id="{at}" rc-code="{code}" '
        f'op-status="{status}" interval="{interval}" last-rc-change="{at}" exec-time="{seconds * 1000}"/>'
    )


PROMOTED = op("promote", 20)
STARTED = op("start", 10)


def sample(at: float, primaries: str, first=PROMOTED, second=STARTED, *, db=None, constraint="", **fields) -> Sample:
    """`first` and `second` are the records of the two nodes."""
    db = db or Resource("db", nodes=NAMES, promoted=tuple(primaries.split()), is_clone=True, needs_promotion=True)
    state = Pacemaker(PacemakerStatus.KNOWN, taken_at=at, nodes=NODES, resources=(db,))
    status = ""
    for name, records in zip(NAMES, (first, second), strict=True):
        status += f'<node_state uname="{name}"><lrm_resource id="db">{records}</lrm_resource></node_state>'
    text = f"<cib><configuration><constraints>{constraint}</constraints></configuration><status>{status}</status></cib>"
    return Sample(replace(state, **fields), CibCopy(text.encode()))


BEFORE = sample(100, "node1")


def observe(*samples: Sample, saved: Availability | None = None) -> ServiceObserver:
    state = samples[0].state
    observer = ServiceObserver(Assumptions(pacemaker=state, interrupted=frozenset({"db"})), (), state.taken_at, saved)
    for item in samples:
        observer.update(item, Circumstances())
    return observer


def periods(*samples: Sample) -> list[tuple[float, float | None]]:
    return [(outage.since, outage.until) for outage in observe(*samples).outages]


def test_switchover_between_two_queries_has_the_times_of_its_operations() -> None:
    observer = observe(BEFORE, sample(130, "node2", op("demote", 105), op("promote", 110, 3)))
    assert observer.outages == (MeasuredOutage("db", 105.5, 113.5, ("node1",), ("node2",), OutageCause.CHANGE, False),)


@pytest.mark.parametrize("offset", [-60, 3600])
def test_wrong_clock_of_a_node_gives_an_upper_bound(offset: int) -> None:
    (outage,) = observe(BEFORE, sample(130, "node2", op("demote", 105), op("promote", 110 + offset))).outages
    assert (outage.since, outage.until, outage.is_upper_bound) == (105.5, 130, True)


def test_overwritten_demotion_gives_an_upper_bound() -> None:
    (outage,) = observe(BEFORE, sample(130, "node1", op("promote", 110))).outages
    assert (outage.since, outage.until, outage.is_upper_bound) == (100, 111.5, True)


@pytest.mark.parametrize("records", [PROMOTED, "", op("monitor", 101, code=8)])
def test_states_without_a_primary_are_no_outage_without_a_record(records: str) -> None:
    down = [sample(at, "", records) for at in (102, 104)]
    assert periods(BEFORE, *down, sample(105, "node1", records), sample(106, "node1", records or PROMOTED)) == []


def test_old_role_of_a_node_that_is_back_before_its_fencing_ends_no_outage() -> None:
    lost = [sample(at, "node1", nodes=(PacemakerNode("node1", unclean=True), NODES[1])) for at in (108, 109)]
    stale = sample(115, "node1", pending_fencing=("node1",))
    assert periods(BEFORE, *lost, stale, sample(135, "node2", "", op("promote", 128))) == [(100, 129.5)]


@pytest.mark.parametrize("records", [op("start", 108, code=1), op("demote", 109, status=-1)])
def test_failed_instance_that_is_listed_as_promoted_is_no_primary(records: str) -> None:
    both = [sample(at, "node1 node2", records, op("promote", 105)) for at in (110, 112)]
    assert [outage.targets for outage in observe(BEFORE, *both).outages] == [("node2",)]


def test_stale_pending_record_does_not_prolong_an_outage() -> None:
    records = op("promote", 110) + op("start", 104, status=-1)
    assert periods(BEFORE, sample(130, "node2", op("demote", 105), records)) == [(105.5, 111.5)]


def test_live_migration_and_restart_of_one_clone_instance_are_no_outages() -> None:
    before = sample(100, "", STARTED, "", db=Resource("db", nodes=NAMES[:1]))
    assert not periods(
        before, sample(110, "", op("stop", 105), op("migrate_from", 103), db=Resource("db", "", NAMES[1:]))
    )
    clone = Resource("db", nodes=NAMES, is_clone=True)
    assert not periods(sample(100, "", STARTED, db=clone), sample(110, "", op("start", 105), db=clone))


@pytest.mark.parametrize(
    ("records", "preferred", "cause"),
    [
        ("", "node2", OutageCause.SOMEONE_ELSE),
        ("", "node1", OutageCause.CHANGE),
        (op("monitor", 103, code=1, interval=5000), "node2", OutageCause.FAILURE),
    ],
)
def test_outage_has_its_cause(records: str, preferred: str, cause: OutageCause) -> None:
    constraint = f'<rsc_location id="cli-prefer-db" rsc="db" node="{preferred}" score="INFINITY"/>'
    moved = sample(130, "node2", records + op("demote", 105), op("promote", 110), constraint=constraint)
    assert [outage.cause for outage in observe(BEFORE, moved).outages] == [cause]


@pytest.mark.parametrize(("last", "end"), [((sample(126, "node1", op("promote", 124)),), 125.5), ((), None)])
def test_every_outage_of_a_service_is_reported(last: tuple[Sample, ...], end: float | None) -> None:
    first = (sample(106, "", op("demote", 104)), sample(112, "node1", op("promote", 110)))
    second = [sample(at, "", op("demote", 118)) for at in (120, 122)]
    outages = observe(BEFORE, *first, *second, *last).outages
    assert [(outage.since, outage.until) for outage in outages] == [(104.5, 111.5), (118.5, end)]
    text = " ".join(describe_downtime(outages))
    assert all(format_clock(at) in text for at in (104.5, 111.5, 118.5))


@pytest.mark.parametrize(
    "stored", [encode(observe(BEFORE).availability), {"services": {"db": {"at": 100, "hosts": ["node1"]}}, "ended": []}]
)
def test_recovery_finds_the_outage_that_no_process_has_observed(stored: dict) -> None:
    saved = decode(Availability, stored)
    assert observe(sample(900, "node1"), saved=saved).outages == ()
    (outage,) = observe(sample(900, "node2", op("demote", 105), op("promote", 110)), saved=saved).outages
    assert (outage.since, outage.until, outage.cause) == (105.5, 111.5, OutageCause.UNKNOWN)
