"""Records the console on a real practice cluster, as an asciicast and as an animated SVG for the README.

    python -m tests.recording            # screenshots/recording.cast and recording.svg
    python -m tests.recording --film     # regenerate the SVG from the existing recording.cast

Starts three bare nodes, builds a cluster from source by keys, blocks a node's firewall, runs the doctor, applies its
fix, and removes the nodes again. It has the same requirements as `corotui practice`.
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
from tests.support.nodes.console_driver import OVERVIEW, PROMPT
from tests.support.nodes.release_archives import local_mirror, rows_below_default
from tests.support.screen_emulator import Look, Screen
from tests.support.screen_film import render_film
from tests.support.terminal import Terminal

FOLDER = Path(__file__).parent.parent / "screenshots"
NAME = "recording"
SIZE = (80, 24)
TIMEOUT = 900.0  # seconds to wait for a screen
PAUSE = 0.6  # seconds without output after which the screen counts as stable
SHOWN = {True: 2.2, False: 0.8}  # seconds per picture, by whether it waits for a key
STAND_IN = "mirror.example"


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


def without_hosts(text: str) -> str:
    """Replace the host of each URL with a placeholder of the same length, to hide the local package mirror."""
    return re.sub(r"(?<=://)[\w.-]+", lambda host: STAND_IN[: len(host[0])].ljust(len(host[0]), "-"), text)


def set_up(recorder: Recorder, mirror: Path, version: str) -> None:
    """Choose a release and its mirror. Otherwise press Enter for each step and y for each prompt, until quorum."""
    recorder.until(waits_for_a_key)
    recorder.press("Enter", lambda text: "no other cluster" in text)
    recorder.press("Enter", lambda text: "c release" in text)
    for key in ("c", *["Down"] * rows_below_default(version), "Enter", "e", "Tab", "Tab", str(mirror), "Enter"):
        recorder.press(key, bool)
    while OVERVIEW not in recorder.console.screen.text:
        recorder.press("y" if PROMPT in recorder.console.screen.text else "Enter", waits_for_a_key)
    recorder.until(lambda text: "● healthy" in text)


def waits_for_a_key(text: str) -> bool:
    """True if the console is waiting for the operator."""
    return PROMPT in text or "↵" in text.splitlines()[-1]


def break_and_fix(recorder: Recorder) -> None:
    """Inject a firewall fault, then diagnose and fix it with the doctor."""
    practice.inject("host-firewall", "node3", name=NAME)
    recorder.until(lambda text: "2 of 3 members" in text)
    recorder.press("3", lambda text: "certain" in text and "show the fix" in text)
    recorder.press("Enter", lambda text: PROMPT in text)
    recorder.press("y", lambda text: "Fixed:" in text and "3 of 3 members" in text)
    recorder.press("1", lambda text: OVERVIEW in text and "● healthy" in text)


@dataclass(frozen=True)
class Picture:
    """A screen that was stable for a moment."""

    scene: tuple[str, ...]
    """The navigation, title, footer and header, without counters. Pictures with the same value belong to one scene."""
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
            scene = (lines[1], re.sub(r"[◐\d].*", "", lines[2][17:]).strip(), lines[-1], re.sub(r"\d+ s", "", lines[0]))
            if "build tools" in screen.text:  # each component of a build is a scene
                scene += (str(screen.text.count("✓")),)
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
    cluster = practice.up(NAME, practice.Shape(nodes=3))
    try:
        console = Terminal(str(cluster.directory), size=SIZE)
        recorder = Recorder(console)
        with local_mirror() as (mirror, version):
            set_up(recorder, mirror, version)
        break_and_fix(recorder)
        console.press("q")
        console.end()
    finally:
        practice.down(NAME)
    header = {"version": 2, "width": SIZE[0], "height": SIZE[1], "idle_time_limit": 2, "title": "corotui"}
    shown = [(at, kind, without_hosts(text)) for at, kind, text in recorder.output]
    cast.write_text("".join(json.dumps(line, ensure_ascii=False) + "\n" for line in (header, *shown)))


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
