"""Tests for the evaluation of the database client's log."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.practice import writes
from corotui.practice.instances import InstanceRecord

LOG = """\
1 10.000 10.100 acknowledged
2 10.300 12.300 failed
3 12.500 14.600 acknowledged
4 14.800 14.900 acknowledged
5 15.100 15.200 failed
6 15.400 15.5"""


@pytest.fixture
def cluster(sample_record: InstanceRecord, tmp_path: Path) -> InstanceRecord:
    (tmp_path / "writes.log").write_text(LOG)
    return replace(sample_record, tmpfs=str(tmp_path))


@pytest.mark.parametrize(("start", "end", "seconds"), [(10, 15, 4.5), (11, 12, 1), (14, 30, 15.1)])
def test_outage_is_limited_to_the_period_and_includes_its_ends(
    cluster: InstanceRecord, start: float, end: float, seconds: float
) -> None:
    assert writes.longest_outage(writes.read_writes(cluster), start, end) == pytest.approx(seconds)


@pytest.mark.parametrize(("rows", "lost"), [([b"1", b"3", b"4"], 0), ([b"1", b"2", b"5"], 2), (None, None)])
def test_only_acknowledged_writes_count_as_lost_and_only_if_a_primary_responds(
    cluster: InstanceRecord, monkeypatch: pytest.MonkeyPatch, rows: list[bytes] | None, lost: int | None
) -> None:
    monkeypatch.setattr(writes, "_query_primary", lambda *_: rows)
    result = writes.client_result(cluster)
    assert (result.acknowledged, result.failed, result.lost) == (3, 2, lost)
    assert (result.failing_since, result.longest_outage_s) == (14.9, 4.5)
