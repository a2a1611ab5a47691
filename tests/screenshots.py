"""Writes one SVG per screen into screenshots/, from the console on a real practice cluster.

    python -m tests.screenshots [FOLDER]
    python -m tests.screenshots --only list      # the list of clusters, which needs no nodes
    python -m tests.screenshots --only overview --name NAME   # on a formed `practice up --postgresql` cluster
    python -m tests.screenshots --only reboot --name NAME     # the same
    python -m tests.screenshots --only timeline --name NAME   # the same, with --links 2; best after `watch --record`

The part "setup" starts three bare nodes with two links, builds a cluster from source by keys, blocks a node's firewall
and runs the doctor. The parts "overview", "reboot" and "timeline" start replicated PostgreSQL, and isolate its primary,
reboot its nodes or disturb its ring. The part "fencing" sets up fencing on bare nodes with BMCs, and tests it.
The part "emergency" cuts the power of a primary and of its BMC, and declares that node dead. The part "diagnosis"
blocks a firewall under the overview, and then breaks nft. The part "check" lets a check of PostgreSQL fail, and
"logs" lets a job break a service. All remove their nodes again, and have the same requirements as `corotui practice`.
The cluster list shows example data.
"""

import argparse
import asyncio
import os
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

from textual.app import App
from textual.pilot import Pilot

from corotui import practice
from corotui.changes.reboot.model import RebootStep
from corotui.console.app import load_workflow
from corotui.console.clusters import ClusterListScreen
from corotui.console.dialogs.base import Dialog
from corotui.console.editor.text_area import Editor
from corotui.console.main_screen import MainScreen
from corotui.console.session import Session
from corotui.console.style import StyleContext
from corotui.console.terminal.app import ConsoleApp
from corotui.directory.directory import Directory
from corotui.errors import NodeUnreachableError
from corotui.monitor.health import HealthKind
from corotui.monitor.overview.failover import describe_failover
from corotui.monitor.overview.model import make_overview
from corotui.practice.lifecycle import load_running
from corotui.practice.model import BMC_USER, PracticeCluster
from corotui.workflow.clusters import ClusterOverview
from corotui.workflow.setup.fencing_stage import FencingStage, fencing_stage
from corotui.workflow.state import WorkflowState
from tests.support import console_states
from tests.support.nodes.disasters import Site, open_site
from tests.support.nodes.key_rotation import add_orders, rotate_keys
from tests.support.nodes.postgresql import Database, output_of
from tests.support.nodes.release_archives import local_mirror, rows_below_default
from tests.support.nodes.ring_faults import RingFault
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.served_workloads import FAULTS
from tests.support.screen_emulator import words_of
from tests.support.screen_film import HISTORY

_OVERVIEW = ClusterOverview(Path(), "", 0.0)
LISTED = {
    "db": replace(_OVERVIEW, ring=console_states.ring().ring),
    "mail": replace(_OVERVIEW, ring=console_states.ring(healthy=False).ring),
    "new": _OVERVIEW,
    "web": replace(_OVERVIEW, error=NodeUnreachableError("no route to 10.0.3.11", node="web1", stage="connect")),
}
NAME = "web"
SIZE = (80, 24)
WIDE = (160, 48)
TIMEOUT = 900.0  # seconds to wait for a screen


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

    async def begin(self, key: str) -> None:
        """Press a key without waiting for the resulting work."""
        await self._pilot.press(key)

    @property
    def text(self) -> str:
        """The text in the editor."""
        return self._app.screen.query_one(Editor).text

    @property
    def screen(self) -> str:
        """The text on the screen."""
        return "\n".join(line.text for line in self._app.frame())

    async def take_wide(self, name: str) -> None:
        """Save the screen at the large size as an SVG."""
        await self._pilot.resize_terminal(*WIDE)
        await self._pilot.pause(2)
        await self.take(name)
        await self._pilot.resize_terminal(*SIZE)

    async def take_both(self, name: str) -> None:
        """Save the screen at both sizes."""
        await self.take(name)
        await self.take_wide(f"{name}-wide")

    async def fill_timeline(self) -> None:
        """Wait until the cluster is healthy, and then until it has been observed for the whole timeline."""
        await self.until(lambda state: _troubles(state) == set())
        await asyncio.sleep(HISTORY)

    async def take_still(self, name: str, looks: tuple[str, ...]) -> None:
        """Stop the monitoring, and save this moment in the looks "light", "ascii", "wide" or "", the usual one."""
        self._session.background.cancel_watch("ring")
        now = time.time()
        style = self._app.style_context
        style.now = lambda: now
        for look in looks:
            style.ascii = look == "ascii"
            self._app.refresh_css()  # for the borders
            self._app.use_theme("light" if look == "light" else "dark")
            await self._pilot.pause(1)
            take = self.take_wide if look == "wide" else self.take
            await take(f"{name}-{look}" if look else name)
        style.now = time.time
        self._session.watch_ring()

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
        await asyncio.to_thread(Path(home, "ec2.pem").touch)
        for path in seen:
            Directory.create(path, path.name)
        app = ConsoleApp(StyleContext())
        app.home = GivenList(app, Path(home), Path(home))
        app.home.seen.update(seen)
        async with app.run_test(size=SIZE) as pilot:
            await pilot.pause(0.5)
            save(app, folder / "clusters.svg")
            await pilot.press("n", *"shop", "tab", *"10.0.0.[11-13]", "tab", *"ec2-user", "tab", *"~/ec2.pem")
            await pilot.pause(0.5)
            save(app, folder / "new-cluster.svg")


async def take_setup(camera: Camera, mirror: Path, version: str) -> None:
    """Take a screenshot of each step of the setup, then of a fault and its diagnosis."""
    await camera.press("enter")
    await camera.take_both("nodes")
    await camera.press("enter")
    await camera.take_both("prerequisites")
    await camera.press("enter")
    await camera.take_both("software")
    await camera.press("c")
    await camera.press(*["down"] * rows_below_default(version))
    await camera.take("releases")
    await camera.press("enter")
    await camera.press("e", "tab", "tab", *str(mirror), "enter")
    await camera.press("enter")
    await camera.begin("y")
    await camera.until(_is_compiling_corosync)
    await asyncio.sleep(3)
    await camera.take_both("build")
    await camera.idle()
    await camera.press("enter")
    await camera.until(lambda state: state.probe is not None and not state.busy)
    await camera.take_both("network")
    await camera.press("enter")
    await camera.take_both("configuration")
    row = next(i for i, line in enumerate(camera.text.splitlines()) if line.strip() == "nodeid: 2")
    await camera.press("e", *["down"] * row, "end", "backspace", "1")
    await camera.take("configuration-error")
    await camera.press("ctrl+z", "ctrl+z", "escape", "enter")
    await camera.until(lambda state: state.plan is not None)
    await camera.take_both("rollout-plan")
    await camera.press("enter")
    await camera.take("rollout-prompt")
    await camera.begin("y")
    await camera.until(lambda state: _reached(state, "ring") and "■" in camera.screen)
    await camera.take("rollout")
    await camera.idle()
    await camera.press("enter")
    await camera.until(lambda state: state.ring is not None and state.ring.healthy)
    await camera.take("done")
    await camera.press("5")
    await camera.until(lambda state: state.review is not None)
    await camera.take("review")
    await camera.press("2")
    practice.inject("host-firewall", "node3", name=NAME)
    await camera.until(lambda state: state.ring is not None and len(state.ring.members) == 2)
    await asyncio.sleep(2)
    await camera.press("d")
    await camera.until(lambda state: bool(state.doctor) and not state.busy)
    await camera.take("doctor")
    await camera.press("i")
    await camera.until(lambda state: state.incidents is not None)
    await camera.take_wide("incidents-wide")


async def take_fencing(camera: Camera, cluster: PracticeCluster) -> None:
    """Build a cluster with Pacemaker, add its BMCs as fence devices, fence each node, and move an address."""
    for key in ("enter", "enter", "enter", "P", "enter", "y", "enter", "enter", "enter", "enter", "y", "enter"):
        await camera.press(key)
    await camera.until(lambda state: fencing_stage(state) is FencingStage.NO_DEVICES)
    for key in ("enter", "enter", "y"):
        await camera.press(key)
    for node in cluster.nodes:
        await camera.press(*node.bmc, "tab")
    await camera.press(*BMC_USER, "tab", *cluster.bmc_password_file.read_text().strip(), *["tab"] * 4, "space")
    await camera.take("fencing-form")
    await camera.press("enter")
    await camera.press("y")
    await camera.press("enter")
    await camera.press("enter")
    await camera.press(*cluster.name)  # a reset takes the cluster's name
    await camera.begin("enter")
    await camera.until(lambda state: state.failover is not None and len(state.failover.results) == 3)
    await camera.take("failover-test")
    await camera.idle()
    await camera.press("enter")
    await camera.take("fencing")
    await camera.press("enter")
    await camera.until(lambda state: _troubles(state) == set())
    await camera.take("first-service")
    address = ip_address(inside(cluster, "node1", "ip route show default").split()[2]) - 100
    await camera.press("enter")
    await camera.press("ctrl+u", *str(address), "enter")
    await camera.press("y")
    await camera.until(lambda _: "Move addr" in camera.screen)
    await camera.press("enter")
    await camera.press("y")
    await camera.until(lambda _: "The set-up is complete" in camera.screen)
    await camera.until(lambda state: _troubles(state) == set())
    await camera.take("setup-complete")


def _is_compiling_corosync(state: WorkflowState) -> bool:
    cells = state.progress.cells.get("corosync", {}) if state.progress else {}
    return any(cell.amount and cell.amount.phase == "make" for cell in cells.values())


def _reached(state: WorkflowState, step: str) -> bool:
    progress = state.progress
    return progress is not None and any(cell.since for cell in progress.cells.get(step, {}).values())


def _troubles(state: WorkflowState) -> set[HealthKind] | None:
    if state.ring is None:
        return None
    return {trouble.kind for trouble in make_overview(state.ring).troubles} - {HealthKind.UNSTABLE}


async def take_overview(camera: Camera, database: Database) -> None:
    """Take the overview and the details of a healthy database, and the overview during its failover."""
    await camera.fill_timeline()
    await camera.press("down", "down", "down")
    await camera.take("overview")
    await camera.press("enter")
    await asyncio.sleep(5)
    await camera.take("details")
    await camera.press("escape")
    standby = database.standbys()[-1]
    output_of(database.practice, standby, "crm_resource -r power -p pcmk_delay_base -v 8s")  # as long as a real BMC
    practice.inject("security-group", database.primary(), name=database.practice.name)
    await camera.until(lambda state: state.ring is not None and "; then " in describe_failover(state.ring, time.time()))
    await asyncio.sleep(3)
    await camera.take_still("overview-failover", looks=("light", "wide"))
    await camera.press("2")
    await asyncio.sleep(10)
    await camera.take("ring-lost-a-node")


async def take_check(camera: Camera, database: Database) -> None:
    """Add the proposed check to a database, and then make the database read-only."""
    await camera.fill_timeline()
    await camera.press("down", "down", "down", "H")
    await camera.begin("enter")
    await camera.until(lambda _: "Passed" in camera.screen)
    await camera.take("check-form")
    await camera.press("enter")
    await camera.until(lambda _: "Its check passes" in camera.screen)
    await camera.press("up")  # any key removes the message about the saved check
    output_of(database.practice, database.primary(), FAULTS["postgresql-read-only"].cause)
    await camera.until(lambda _: "│ Next " in camera.screen)
    await camera.take("check-failed")


async def take_emergency(camera: Camera, site: Site) -> None:
    """Take the doctor after the death of the primary, and the plan that declares it dead. Then run that plan."""
    await camera.until(lambda state: _troubles(state) is not None)
    dead = site.database.primary()
    for fault in ("bmc-silent", "node-off"):
        await asyncio.to_thread(practice.inject, fault, dead, name=site.practice.name)
    await camera.until(lambda state: bool(state.ring.pacemaker and state.ring.pacemaker.open_fence_failures))
    await camera.press("d")
    while "press f" not in words_of(camera.screen):
        await camera.press("r")
    await camera.take("doctor-dead-node")
    while "to run this plan" not in camera.screen:
        await camera.press("f")
    await camera.take("dead-node-plan")
    await camera.press(*site.practice.name, "enter")
    await camera.until(lambda state: not {HealthKind.NODE_UNCLEAN, HealthKind.NO_PRIMARY} & _troubles(state))


async def take_timeline(camera: Camera, database: Database) -> None:
    """Take the timeline after a link failure and a pause during a job, and the cursor at the lost token."""
    await camera.fill_timeline()
    await camera.press("2")
    standby = database.standbys()[-1]
    await asyncio.to_thread(RingFault("link-failure", database.primary(), 45, link=1).cause, database.practice)
    output_of(database.practice, standby, "systemd-run -q -u db-backup -p Type=oneshot --no-block sleep 40")
    await asyncio.sleep(20)
    await asyncio.to_thread(RingFault("pause", standby, 4).cause, database.practice)
    await asyncio.sleep(45)
    await camera.take_still("timeline", looks=("light", "ascii", "wide", ""))
    await camera.press("less_than_sign")
    while "the token was lost" not in camera.screen.partition("▲")[2].splitlines()[1]:
        await camera.press("less_than_sign")
    await asyncio.sleep(3)
    await camera.take_wide("timeline-cursor")


def _is_second_node_down(state: WorkflowState) -> bool:
    reboot = state.running_reboot
    if reboot is None or state.ring is None or reboot.step != RebootStep.REBOOT:
        return False
    return any(view.name == reboot.node == reboot.nodes[1].name and not view.reachable for view in state.ring.nodes)


async def take_reboot(camera: Camera, database: Database) -> None:
    """Take the overview while the second node reboots."""
    await camera.fill_timeline()
    await camera.idle()
    await camera.press("O", "tab", *"sleep", "space", "3", "enter")
    await camera._pilot.press("y")
    await camera.until(_is_second_node_down)
    await camera.take("reboot")
    await camera.idle()


@asynccontextmanager
async def open_camera(directory: Path, folder: Path) -> AsyncIterator[Camera]:
    """Open the console on a cluster directory."""
    workflow, prompter = load_workflow(str(directory))
    app = ConsoleApp(StyleContext())
    session = app.session = Session(app, workflow, prompter, MainScreen)
    async with app.run_test(size=SIZE, notifications=True) as pilot:
        await pilot.pause(0.5)
        yield Camera(app, pilot, folder)
        app.detach()
        await session.background.stop_watches()
    await workflow.close()


async def run_setup(folder: Path) -> None:
    cluster = practice.up(NAME, practice.Shape(nodes=3, links=2))
    try:
        with local_mirror() as (mirror, version):
            async with open_camera(cluster.directory, folder) as camera:
                await take_setup(camera, mirror, version)
    finally:
        practice.down(NAME)


async def run_diagnosis(folder: Path) -> None:
    cluster = practice.up("web", practice.Shape(installed=True))
    try:
        await _apply(cluster)
        async with open_camera(cluster.directory, folder) as camera:
            await camera.fill_timeline()
            practice.inject("host-firewall", "node3", name=cluster.name)
            await camera.until(lambda state: len(state.ring.members) == 2)
            await camera.until(lambda state: bool(state.current_diagnosis and state.current_diagnosis.is_complete))
            await asyncio.sleep(2)
            await camera.take("overview-diagnosis")
            inside(cluster, "node3", "ln -sf /bin/false /usr/local/sbin/nft")
            await camera.press("d")
            await camera.press("r")
            await camera.until(lambda state: bool(state.diagnosis.gaps and state.diagnosis.is_complete))
            await camera.take("doctor-not-checked")
    finally:
        practice.down(cluster.name)


async def run_logs(folder: Path) -> None:
    """Let a job break a service on all nodes, and take the overview and the new lines."""
    cluster = practice.up("shop", practice.Shape(pacemaker=True))
    try:
        await _apply(cluster)
        async with open_camera(cluster.directory, folder) as camera:
            await camera.until(lambda state: _troubles(state) == set())
            add_orders(cluster)
            await camera.fill_timeline()
            rotate_keys(cluster)
            await asyncio.sleep(60)
            await camera.until(lambda _: "New log" in camera.screen)
            await camera.take("overview-new-line")
            await camera.press("o")
            await camera.until(lambda _: "New means" in camera.screen)
            await camera.take("logs")
    finally:
        practice.down(cluster.name)


async def _apply(cluster: PracticeCluster) -> None:
    words = ("-m", "corotui", "apply", cluster.directory, "--yes")
    applying = await asyncio.create_subprocess_exec(sys.executable, *words)
    assert await applying.wait() == 0


async def run_fencing(folder: Path) -> None:
    cluster = practice.up("bmc", practice.Shape(bmc=True))
    try:
        async with open_camera(cluster.directory, folder) as camera:
            await take_fencing(camera, cluster)
    finally:
        practice.down(cluster.name)


async def run_emergency(folder: Path) -> None:
    with open_site("db", 3, "trixie", is_synchronous=True, starts_at_boot=True) as site:
        async with open_camera(site.practice.directory, folder) as camera:
            await take_emergency(camera, site)


async def run_on_database(
    take: Callable[[Camera, Database], Awaitable[None]], folder: Path, name: str, links: int = 1
) -> None:
    cluster = (
        load_running(name).to_practice() if name else practice.up("db", practice.Shape(links=links, postgresql=True))
    )
    try:
        if not name:
            await _apply(cluster)
        database = Database(cluster)
        database.wait_until_ready()
        async with open_camera(cluster.directory, folder) as camera:
            await take(camera, database)
    finally:
        if not name:
            practice.down(cluster.name)


async def main() -> int:
    """Take the screenshots."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", nargs="?", type=Path, default=Path(__file__).parent.parent / "screenshots")
    parser.add_argument(
        "--only",
        choices=(
            "setup",
            "diagnosis",
            "fencing",
            "overview",
            "check",
            "logs",
            "reboot",
            "timeline",
            "emergency",
            "list",
        ),
    )
    parser.add_argument("--name", default="", help="the practice cluster to use; the overview's fault is not healed")
    arguments = parser.parse_args()
    arguments.folder.mkdir(exist_ok=True)
    if arguments.only in (None, "setup"):
        await run_setup(arguments.folder)
    if arguments.only in (None, "diagnosis"):
        await run_diagnosis(arguments.folder)
    if arguments.only in (None, "fencing"):
        await run_fencing(arguments.folder)
    if arguments.only in (None, "overview"):
        await run_on_database(take_overview, arguments.folder, arguments.name)
    if arguments.only in (None, "check"):
        await run_on_database(take_check, arguments.folder, arguments.name)
    if arguments.only in (None, "logs"):
        await run_logs(arguments.folder)
    if arguments.only in (None, "reboot"):
        await run_on_database(take_reboot, arguments.folder, arguments.name)
    if arguments.only in (None, "timeline"):
        await run_on_database(take_timeline, arguments.folder, arguments.name, links=2)
    if arguments.only in (None, "emergency"):
        await run_emergency(arguments.folder)
    if arguments.only in (None, "list"):
        await take_list(arguments.folder)
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
