"""Measure how long the console needs to show the timeline of a week, and its peak memory.

The history is generated: a reading every 10 s and 500 faults. Prints one JSON document with the seconds from the key
to the week on the screen, the same for a key that only opens the Ring screen, and the peak resident memory.
"""

import argparse
import asyncio
import json
import resource
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from corotui.directory.directory import Directory
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched
from corotui.past.ring.model import WEEK
from tests.support import overviews
from tests.support.open_console import console
from tests.support.stability import generated_past, with_past
from tests.support.states import NOW


async def measure(path: Path, nodes: int) -> dict[str, float]:
    state = overviews.large(nodes, groups=3)
    state = replace(state, directory=str(path), ring=with_past(state.ring, NOW))
    async with console(state, (160, 48)) as ui:
        began = time.monotonic()
        await ui.press("2")
        while "c week" not in ui.text:
            await ui.press("c")
        opened = time.monotonic()
        await ui.press("c")
        # `ui.until` never sleeps, so it would keep the interpreter's lock from the thread that reads the history.
        async with asyncio.timeout(60):
            while "the last week" not in ui.text or " ··········" in ui.text:  # noqa: ASYNC110 - the screen has no event
                await asyncio.sleep(0.05)
        shown = time.monotonic()
    return {
        "ring_and_day_s": round(opened - began, 2),
        "week_s": round(shown - opened, 2),
        "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=16)
    parser.add_argument("--open", type=Path, help="only open this directory; the generation has its own peak")
    args = parser.parse_args()
    if args.open:
        print(json.dumps(asyncio.run(measure(args.open, args.nodes))))
        return
    with tempfile.TemporaryDirectory() as folder:
        directory = Directory.create(Path(folder, "db"), "db")
        past = generated_past(overviews.large(args.nodes).node_names, NOW)
        with RingHistory(directory) as history:
            history.write(HistoryEntry(Watched(NOW - WEEK, NOW), past=past))
        words = ("-m", "tests.bench.timeline_speed", "--nodes", str(args.nodes), "--open", directory.path)
        subprocess.run([sys.executable, *words], check=True)


if __name__ == "__main__":
    main()
