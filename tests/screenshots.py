"""Writes one SVG per screen into screenshots/, from the console on a real practice cluster.

    python -m tests.screenshots [FOLDER]
    python -m tests.screenshots --list      # only the list of clusters, which needs no nodes

Starts three bare nodes with two links, sets up a cluster with key presses, blocks a node's firewall, runs the doctor,
and removes the nodes again. It has the same requirements as `corotui practice`. The cluster list shows example data.
"""

from __future__ import annotations

import asyncio
import os
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from textual.app import App
from textual.pilot import Pilot

from corotui import practice
from corotui.console.clusters import ClusterListScreen
from corotui.console.dialogs.base import Dialog
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.editor import Editor
from corotui.console.main_screen import MainScreen
from corotui.console.session import Session
from corotui.console.style import StyleContext
from corotui.console.terminal.app import ConsoleApp
from corotui.directory import Directory
from corotui.errors import NodeUnreachableError
from corotui.workflow.clusters import ClusterOverview
from corotui.workflow.state import Step, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support import console_states

_OVERVIEW = ClusterOverview(Path(), "", 0.0)
LISTED = {
    "db": replace(_OVERVIEW, ring=console_states.ring().ring),
    "mail": replace(_OVERVIEW, ring=console_states.ring(healthy=False).ring),
    "new": _OVERVIEW,
    "web": replace(_OVERVIEW, error=NodeUnreachableError("no route to 10.0.3.11", node="web1", stage="connect")),
}
NAME = "screenshots"
SIZE = (96, 30)
WIDE = (160, 48)
TIMEOUT = 300.0  # seconds to wait for a screen


class Camera:
    """Presses keys in an app and saves its screen."""

    def __init__(self, app: ConsoleApp, pilot: Pilot[int], folder: Path) -> None:
        assert app.session is not None
        self._app = app
        self._session = app.session
        self._pilot = pilot
        self._folder = folder

    async def until(self, condition: Callable[[WorkflowState], bool]) -> None:
        """Wait until the state meets a condition."""
        end = time.monotonic() + TIMEOUT
        while not condition(self._session.state):
            if time.monotonic() > end:
                raise SystemExit(f"timed out: {self._session.state.step}, {self._session.state.error}")
            await self._pilot.pause(0.1)

    async def idle(self) -> None:
        """Wait until no work is running and any open dialog accepts keys."""
        await self._pilot.pause(0.3)
        await self.until(lambda state: not state.busy and not self._session.background.running)
        await self._pilot.pause(0.3)
        await self.until(lambda _: not isinstance(self._app.screen, Dialog) or self._app.screen.accepts_keys)

    async def press(self, *keys: str) -> None:
        """Press keys and wait for the resulting work to finish."""
        await self._pilot.press(*keys)
        await self.idle()

    @property
    def text(self) -> str:
        """The text in the editor."""
        return self._app.screen.query_one(Editor).text

    async def take_wide(self, name: str) -> None:
        """Save the screen at the large size as an SVG."""
        await self._pilot.resize_terminal(*WIDE)
        await self._pilot.pause(2)
        await self.take(name)
        await self._pilot.resize_terminal(*SIZE)

    async def take(self, name: str) -> None:
        """Save the screen as an SVG."""
        self._session.screen.render_all()
        await self._pilot.pause()
        save(self._app, self._folder / f"{name}.svg")


def save(app: App[int], path: Path) -> None:
    """Write the app's screen as an SVG."""
    # Without xml:space, some viewers drop leading spaces.
    svg = app.export_screenshot(title="corotui").replace("<svg ", '<svg xml:space="preserve" ', 1)
    path.write_text("\n".join(line.rstrip() for line in svg.splitlines()) + "\n")
    print(path)


class GivenList(ClusterListScreen):
    """A cluster list with fixed statuses that polls no node."""

    async def _survey(self) -> None:
        pass


async def take_list(folder: Path) -> None:
    """Take the screenshot of the cluster list, using a temporary home directory."""
    now = time.time()
    with tempfile.TemporaryDirectory() as home:
        os.environ.update(HOME=home, XDG_STATE_HOME=home)
        seen = {
            path: replace(overview, directory=path, name=path.name, at=now)
            for path, overview in ((Path(home, name), overview) for name, overview in LISTED.items())
        }
        for path in seen:
            Directory.create(path, path.name)
        app = ConsoleApp(StyleContext())
        app.home = GivenList(app, Path(home), Path(home))
        app.home.seen.update(seen)
        async with app.run_test(size=(SIZE[0], 12)) as pilot:
            await pilot.pause(0.5)
            save(app, folder / "clusters.svg")


async def take_all(camera: Camera) -> None:
    """Take a screenshot of each step of the setup, then of a fault and its diagnosis."""
    await camera.press("enter")
    await camera.press("1")
    await camera.take("nodes")
    await camera.press("2")
    await camera.take("software")
    await camera.press("enter")
    await camera.take("install-prompt")
    await camera.press("y")
    await camera.press("enter", "p")
    await camera.take("network")
    await camera.press("enter")
    await camera.take("configuration")
    row = next(i for i, line in enumerate(camera.text.splitlines()) if line.strip() == "nodeid: 2")
    await camera.press("e", *["down"] * row, "end", "backspace", "1")
    await camera.take("configuration-error")
    await camera.press("ctrl+z", "ctrl+z", "escape", "enter")
    await camera.until(lambda state: state.plan is not None)
    await camera.take("rollout-plan")
    await camera.press("enter")
    await camera.take("rollout-prompt")
    await camera._pilot.press("y")
    await camera.until(lambda state: _reached(state, "start"))
    await camera.take("rollout")
    await camera.until(lambda state: state.step is Step.RING)
    await camera.until(lambda state: state.ring is not None and state.ring.healthy)
    await camera.idle()
    await asyncio.sleep(8)
    await camera.take("ring")
    await camera.press("colon", *"review", "enter")
    await camera.until(lambda state: state.review is not None)
    await camera.take("review")
    await camera.press("escape")
    practice.inject("host-firewall", "node3", name=NAME)
    await camera.until(lambda state: state.ring is not None and len(state.ring.members) == 2)
    await asyncio.sleep(2)
    await camera.take("ring-lost-a-node")
    await camera.take_wide("ring-wide")
    await camera.press("d")
    await camera.until(lambda state: bool(state.doctor))
    await camera.take("doctor")
    await camera.press("question_mark")
    await camera.take("help")
    await camera.press("escape", "i")
    await camera.until(lambda state: state.incidents is not None)
    await camera.take("incidents")
    await camera.take_wide("incidents-wide")


def _reached(state: WorkflowState, step: str) -> bool:
    progress = state.progress
    return progress is not None and any(cell.since for cell in progress.cells.get(step, {}).values())


async def main() -> int:
    """Take all screenshots on a temporary practice cluster."""
    named = [word for word in sys.argv[1:] if word != "--list"]
    folder = Path(named[0]) if named else Path(__file__).parent.parent / "screenshots"
    folder.mkdir(exist_ok=True)
    if "--list" in sys.argv:
        await take_list(folder)
        return 0
    cluster = practice.up(NAME, practice.Shape(nodes=3, links=2))
    try:
        prompter = ConsolePrompter()
        workflow = Workflow(Directory.open(cluster.directory), prompter=prompter)
        workflow.load()
        app = ConsoleApp(StyleContext())
        session = app.session = Session(app, workflow, prompter, MainScreen)
        async with app.run_test(size=SIZE) as pilot:
            await pilot.pause(0.5)
            for old in folder.glob("*.svg"):
                if old.name != "recording.svg":  # see tests.recording
                    old.unlink()
            await take_all(Camera(app, pilot, folder))
            app.detach()
            await session.background.stop_watches()
        await workflow.close()
        await take_list(folder)
    finally:
        practice.down(NAME)
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
