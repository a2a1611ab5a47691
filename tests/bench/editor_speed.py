"""Measure how long the editor takes from a key to its frame, with 32 nodes and two links, in a real terminal.

    python -m tests.bench.editor_speed [--size 80x24 …]

Needs no nodes: the workflow shows a running cluster. No text occurs twice, so no cache helps. The table has the
median and the worst CPU time of a key in milliseconds, which includes the validation, and the median elapsed time.
"""

import argparse
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from statistics import median

from corotui.__main__ import main as corotui_main
from corotui.console import app
from corotui.directory.directory import Directory
from tests.bench.key_speed import answer_time
from tests.support.editing import cluster, two_link_conf
from tests.support.fake_workflow import FakeWorkflow
from tests.support.terminal import terminal

NODES = 32
_ERASE = "\x7f"
ACTIONS = {
    "move the cursor": ("cluster_name", ("Down",) * 8),
    "type in a comment": ("identical", (_ERASE,) * 8),
    "type a value": ("config_version", tuple("12345678")),
    "type an option, with its list": ("crypto_hash", ("\r", *"token: 9000")),
    "type an address, with its list": ("10.78.0.16", (_ERASE,) * 8),
    "type below a missing brace": ("}", (_ERASE, *"# no end")),
}
"""For each action, a text in the line at whose end it starts, and its keys."""
_FIND = "\x06"
_END = "\x05"
_UNDO = "\x1a"
_TOP = "\x1b[1;5H"


def run_console(directory: str) -> int:
    conf = two_link_conf(NODES)
    state = replace(cluster(conf, running=conf, count=NODES), directory=directory)
    app.Workflow = lambda *_, **__: FakeWorkflow(state)
    sys.argv[1:] = [directory]
    return corotui_main()


def measure(size: tuple[int, int]) -> dict[str, list[tuple[float, float]]]:
    found = {}
    with tempfile.TemporaryDirectory() as folder:
        directory = Path(folder, "db")
        Directory.create(directory, "db")
        with terminal(str(directory), program=("-m", "tests.bench.editor_speed", "--run"), size=size) as ui:
            ui.wait_for("32 nodes")
            ui.press(":configuration", "Enter")
            ui.wait_for("totem")
            ui.read(lambda: False, 10.0)  # the console imports its other screens
            answer_time(ui, "e")
            for action, (place, keys) in ACTIONS.items():
                answer_time(ui, f"{_TOP}{_FIND}{place}\r{_END}")
                found[action] = [answer_time(ui, key) for key in keys]
                ui.press(_UNDO * len(keys))
                ui.read(lambda: False, 1.0)
    return found


def main() -> int:
    if sys.argv[1:2] == ["--run"]:
        return run_console(sys.argv[2])
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", nargs="+", default=["80x24", "160x48"])
    for size in parser.parse_args().size:
        width, height = map(int, size.split("x"))
        print(f"{size:32}{'CPU':>6}{'worst':>7}{'elapsed':>9}")
        for action, times in measure((width, height)).items():
            elapsed, cpu = zip(*times, strict=True)
            print(f"{action:32}{median(cpu):6.0f}{max(cpu):7.0f}{median(elapsed):9.0f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
