"""Plan changes from the recorded replies of real SBD and DLM nodes, and compare the plans with what happened."""

from pathlib import Path

import pytest

from tests.support.vms.replay import RECORDINGS, REFUSED, Recording, plan_again
from tests.support.vms.series import SERIES

ACTIONS = {(series.name, action.name): action for series in SERIES for action in series.actions}
PATHS = sorted(RECORDINGS.glob("*/*.json.gz"))


def name_of(path: Path) -> tuple[str, str]:
    return path.parent.name, path.name.removesuffix(".json.gz")


def test_recordings_include_changes_with_and_without_resets() -> None:
    observed = [Recording.load(path).resets for path in PATHS]
    assert [] in observed
    assert any(observed)


@pytest.mark.parametrize("path", PATHS, ids=lambda path: "/".join(name_of(path)))
@pytest.mark.slow
def test_plan_announces_the_observed_resets(path: Path) -> None:
    recording = Recording.load(path)
    replay = plan_again(recording)
    # If a change was refused and not made in another way, there is no observation to compare with.
    expected = ACTIONS[name_of(path)].resets if recording.resets is None else recording.resets
    assert replay.resets == sorted(expected)
    assert replay.is_refused == (recording.exit_code == REFUSED)
