"""Every pane and dialog matches its snapshot. See `tests.support.snapshots` for how to update them."""

import time
from collections.abc import Iterator
from itertools import groupby

import pytest

from tests.support import console_states
from tests.support.console_scenes import SCENES, Scene
from tests.support.open_console import Console, console
from tests.support.snapshots import compare_snapshot, unknown_snapshots

SIZES = [(80, 24), (160, 48)]
PASSIVE = [scene for scene in SCENES if scene.is_passive]
PASSIVE_GROUPS = [list(scenes) for _, scenes in groupby(PASSIVE, key=lambda scene: scene.name.partition("-")[0])]
INTERACTIVE = [pytest.param([scene], marks=pytest.mark.slow) for scene in SCENES if not scene.is_passive]
"""Each of these scenes needs a new console. One test for all of them would reach its timeout on a busy machine."""


@pytest.fixture(autouse=True)
def _utc(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Use UTC, because the screen shows times in the local time zone."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()


async def _screen(ui: Console, scene: Scene) -> str:
    await ui.show(scene)
    pending = await ui.perform(scene)
    text = ui.text
    if pending is not None:
        pending.cancel()
    return text


@pytest.mark.parametrize(
    "size", [pytest.param(SIZES[0], id="80x24"), pytest.param(SIZES[1], id="160x48", marks=pytest.mark.slow)]
)
@pytest.mark.parametrize("scenes", [*PASSIVE_GROUPS, *INTERACTIVE], ids=lambda scenes: scenes[0].name)
async def test_screens_match_their_snapshots(scenes: list[Scene], size: tuple[int, int]) -> None:
    differences: list[str] = []
    async with console(console_states.fresh(), size) as ui:
        for scene in scenes:
            differences += compare_snapshot(scene.name, size, await _screen(ui, scene))
    assert not differences, "\n".join(differences)


def test_every_snapshot_belongs_to_a_scene() -> None:
    names = [scene.name for scene in SCENES]
    assert len(set(names)) == len(names)
    assert not unknown_snapshots(set(names), SIZES)
