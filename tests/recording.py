"""Records the console on a real practice cluster, as an asciicast and as an animated SVG for the README.

    python -m tests.recording            # screenshots/recording.cast and recording.svg
    python -m tests.recording --film     # regenerate the SVG from the existing recording.cast

Starts three nodes with Pacemaker, blocks a node's firewall, waits for the cause, and applies its fix. A job then breaks
a service, and the new log lines show that job. It has the same requirements as `corotui practice`.
"""

import json
import os
import select
import sys
import time
from collections.abc import Callable
from pathlib import Path

from corotui import practice
from corotui.diagnosis.log_context.focus import LEAD
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.console_driver import PROMPT
from tests.support.nodes.key_rotation import add_orders, rotate_keys
from tests.support.nodes.pacemaker import running_resources
from tests.support.screen_emulator import Screen
from tests.support.screen_film import HISTORY, render_film
from tests.support.terminal import Terminal

FOLDER = Path(__file__).parent.parent / "screenshots"
NAME = "shop"
SIZE = (80, 24)
TIMEOUT = 120.0  # seconds to wait for a screen
PAUSE = 0.6  # seconds without output after which the screen counts as stable
SHOWN = {"healthy": 2.5, "fault": 2.5, "cause": 6.0, "plan": 5.0, "fixed": 4.0, "unknown": 7.0, "logs": 7.0}
"""The seconds for which the film shows each picture."""


class Recorder:
    """Types keys into a console and records its output with timestamps."""

    def __init__(self, console: Terminal) -> None:
        self.console = console
        self.began = time.monotonic()
        self.output: list[tuple[float, str, str]] = []

    def until(self, condition: Callable[[str], bool]) -> None:
        """Read until the screen text meets a condition and the output has paused."""
        end = time.monotonic() + TIMEOUT
        while time.monotonic() < end:
            if select.select([self.console.master], [], [], PAUSE + 0.1)[0]:
                data = os.read(self.console.master, 65536)
                self.output.append((round(time.monotonic() - self.began, 3), "o", data.decode("utf-8", "replace")))
                self.console.screen.feed(data)
            elif condition(self.console.screen.text):
                return
        raise SystemExit(f"timed out on\n{self.console.screen.text}")

    def wait(self, seconds: float) -> None:
        """Keep reading, so that the console does not block."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.until(lambda _: True)

    def mark(self, label: str) -> None:
        """Make the present screen a picture of the film."""
        self.output.append((round(time.monotonic() - self.began, 3), "m", label))

    def press(self, key: str, condition: Callable[[str], bool]) -> None:
        """Press a key and wait until the screen meets a condition."""
        self.console.press(key)
        self.until(condition)


def break_and_fix(recorder: Recorder) -> None:
    """Inject a firewall fault, and take the next step on the overview until the cluster is healthy."""
    recorder.until(lambda text: "3 services started" in text)
    recorder.wait(HISTORY)
    recorder.mark("healthy")
    practice.inject("host-firewall", "node3", name=NAME)
    recorder.until(lambda text: "node3" in text.splitlines()[0])
    recorder.mark("fault")
    recorder.wait(60)  # node3 is fenced, and boots
    recorder.until(lambda text: "The firewall" in text and "f fix" in text and "is cut off" in text)
    while "f fix" in recorder.console.screen.text:
        recorder.mark("cause")
        recorder.press("f", lambda text: PROMPT in text)
        recorder.mark("plan")
        recorder.press("y", lambda text: "applying" in text or "waiting for the fix" in text)
        recorder.until(lambda text: "f fix" in text or "z Acknowledge" in text)
    recorder.mark("fixed")


def break_and_look(recorder: Recorder, cluster: practice.PracticeCluster) -> None:
    """Cause a fault that the doctor does not know, and open the new lines."""
    recorder.wait(LEAD + 30)  # so that the boot of the fenced node is not new
    rotate_keys(cluster)
    recorder.wait(60)
    recorder.until(lambda text: "New log" in text)
    recorder.mark("unknown")
    recorder.press("o", lambda text: "New means" in text)
    recorder.mark("logs")


def film(cast: Path) -> str:
    """Return the animated SVG of the marked screens of an asciicast."""
    _, *events = [json.loads(line) for line in cast.read_text().splitlines()]
    screen = Screen(*SIZE)
    pictures = []
    seconds = []
    for _, kind, text in events:
        if kind == "m":
            pictures.append(screen.cells)
            seconds.append(SHOWN[text])
        else:
            screen.feed(text.encode())
    return render_film(pictures, seconds)


def record(cast: Path) -> None:
    """Record an asciicast on a temporary practice cluster."""
    cluster = practice.up(NAME, practice.Shape(pacemaker=True))
    try:
        corotui("apply", cluster.directory, "--yes").check_returncode()
        running_resources(cluster, "node1", [node.name for node in cluster.nodes])
        add_orders(cluster)
        console = Terminal(str(cluster.directory), size=SIZE)
        recorder = Recorder(console)
        break_and_fix(recorder)
        break_and_look(recorder, cluster)
        console.press("q")
        console.end()
    finally:
        practice.down(NAME)
    header = {"version": 2, "width": SIZE[0], "height": SIZE[1], "idle_time_limit": 2, "title": "corotui"}
    cast.write_text("".join(json.dumps(line, ensure_ascii=False) + "\n" for line in (header, *recorder.output)))


def main() -> int:
    """Record the console unless --film is given, then write the SVG."""
    cast = FOLDER / "recording.cast"
    if "--film" not in sys.argv:
        record(cast)
    svg = film(cast)
    (FOLDER / "recording.svg").write_text(svg)
    print(FOLDER / "recording.svg", f"{len(svg.encode()):,} bytes")
    return 0


if __name__ == "__main__":
    sys.exit(main())
