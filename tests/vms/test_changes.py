"""Tests that corotui's changes reset exactly the guests that their plans announce."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.vms.actions import Lab, observe
from tests.support.vms.guests import Guest, ResetWatch, booted_guests
from tests.support.vms.replay import REFUSED, plan_again, recording_path
from tests.support.vms.series import SERIES, Series

pytestmark = [pytest.mark.vms, pytest.mark.timeout(6 * 3600)]


@pytest.fixture
def guests(series: Series) -> Iterator[list[Guest]]:
    """The members, and one more guest that can become a member or the qnetd host."""
    with booted_guests(series.setup.nodes + 1) as booted:
        yield booted


@pytest.mark.parametrize("series", SERIES, ids=lambda series: series.name)
def test_changes_reset_only_announced_guests(guests: list[Guest], series: Series, tmp_path: Path) -> None:
    lab = Lab.form(guests, series.setup, tmp_path / "cluster")
    boots = {guest.name: guest.boot_id() for guest in guests}
    watch = ResetWatch(guests)
    expected: set[str] = set()
    for action in series.actions:
        recording, output = observe(lab, action)
        if action.force or not action.is_refused:
            expected |= set(action.resets)
        assert set(watch.resets()) == expected, (action.name, output)
        assert (recording.exit_code == REFUSED) == action.is_refused, (action.name, output)
        assert recording.exit_code == 0 or action.is_refused or action.resets, (action.name, output)
        replay = plan_again(recording)
        assert replay.resets == sorted(action.resets), action.name
        if os.environ.get("UPDATE_RECORDINGS"):
            replay.used.save(recording_path(series.name, action.name))

    lab.wait_for_late_resets()
    assert set(watch.resets()) == expected
    assert {guest.name for guest in guests if guest.boot_id() != boots[guest.name]} == expected
