"""Records the console on a real practice cluster, as an asciicast and as an animated SVG for the README.

    python -m tests.recording            # screenshots/recording.cast and recording.svg
    python -m tests.recording --film     # regenerate the SVG from the existing recording.cast

Starts three nodes with Pacemaker, blocks a node's firewall, waits for the cause, applies its fix, and removes the nodes
again. It has the same requirements as `corotui practice`.
"""

from __future__ import annotations

import json
import os
import re
import select
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from pathlib import Path

from corotui import practice
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.console_driver import PROMPT
from tests.support.nodes.pacemaker import running_resources
from tests.support.screen_emulator import Look, Screen
from tests.support.screen_film import render_film
from tests.support.terminal import Terminal

FOLDER = Path(__file__).parent.parent / "screenshots"
NAME = "db"
SIZE = (80, 24)
TIMEOUT = 900.0  # seconds to wait for a screen
PAUSE = 0.6  # seconds without output after which the screen counts as stable
SHOWN = {True: 3.0, False: 1.0}  # seconds per picture, by whether it waits for a key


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

    def press(self, key: str, condition: Callable[[str], bool]) -> None:
        """Press a key and wait until the screen meets a condition."""
        self.console.press(key)
        self.until(condition)


def waits_for_a_key(text: str) -> bool:
    """True if the console is waiting for the operator."""
    return PROMPT in text or "↵" in text.splitlines()[-1]


def break_and_fix(recorder: Recorder) -> None:
    """Inject a firewall fault, and take the next step on the overview until the cluster is healthy."""
    recorder.until(lambda text: "2 services up" in text or "Nothing has failed" in text)
    practice.inject("host-firewall", "node3", name=NAME)
    recorder.until(lambda text: "was fenced" in text and "Press f" in " ".join(text.split()))
    recorder.press("f", lambda text: PROMPT in text)
    recorder.press("y", lambda text: "3 of 3 members" in text and "Next step" not in text and waits_for_a_key(text))


@dataclass(frozen=True)
class Picture:
    """A screen that was stable for a moment."""

    scene: tuple[str, ...]
    """The header, the first problem and the footer, without times. Pictures with the same value belong to one scene."""
    waits: bool
    cells: list[list[Look]]


def pictures(output: Sequence[tuple[float, str, str]]) -> list[Picture]:
    """Return the first and last picture of each scene."""
    screen = Screen(*SIZE)
    seen: list[Picture] = []
    for (at, _, text), (after, _, _) in pairwise([*output, (output[-1][0] + 9, "o", "")]):
        screen.feed(text.encode())
        lines = screen.text.splitlines()
        if after - at > PAUSE and "".join(lines[2:4]).strip():
            scene = tuple(re.sub(r"[\d:]+ s|\d\d:[\d:]+", "", line) for line in (lines[0], lines[3], lines[-1]))
            seen.append(Picture(scene, waits_for_a_key(screen.text), screen.cells))
    kept: list[Picture] = []
    for _, group in groupby(seen, key=lambda picture: picture.scene):
        first, *rest = group
        kept += [first, *rest[-1:]] if not first.waits else [(rest or [first])[-1]]
    return kept


def film(cast: Path) -> str:
    """Return the animated SVG of an asciicast."""
    _, *output = [json.loads(line) for line in cast.read_text().splitlines()]
    chosen = pictures(output)
    return render_film([picture.cells for picture in chosen], [SHOWN[picture.waits] for picture in chosen[:-1]] + [5.0])


def record(cast: Path) -> None:
    """Record an asciicast on a temporary practice cluster."""
    cluster = practice.up(NAME, practice.Shape(pacemaker=True))
    try:
        corotui("apply", cluster.directory, "--yes").check_returncode()
        running_resources(cluster, "node1", [node.name for node in cluster.nodes])
        console = Terminal(str(cluster.directory), size=SIZE)
        recorder = Recorder(console)
        break_and_fix(recorder)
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
