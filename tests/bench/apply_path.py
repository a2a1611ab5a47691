"""How much of corotui one `apply` of one setting runs: what a maintainer has to follow.

    python -m tests.bench.apply_path

Needs root, as practice does. Brings up a practice cluster of its own and changes its token. Prints one JSON document:
the files and named functions that ran, in all and by room. Imports do not count; properties and methods do.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import threading
from collections import defaultdict
from contextlib import redirect_stdout
from pathlib import Path

import corotui
from corotui.cli.main import main as command_line
from corotui.practice import Shape
from tests.support.nodes.cli_runner import import_verbs, rolled_out
from tests.support.nodes.practice_factory import shared_cluster

SOURCE = Path(corotui.__file__).parent


def functions_run(*words: str) -> set[tuple[Path, str]]:
    """File and name of each function of corotui that a command line calls."""
    called = set()

    def note(frame, event, _):
        if event == "call":
            called.add(frame.f_code)

    import_verbs()
    threading.setprofile(note)
    sys.setprofile(note)
    try:
        with redirect_stdout(sys.stderr):
            code = command_line(words)
    finally:
        sys.setprofile(None)
    assert code == 0, f"{words[0]} ended with {code}"
    named = ((Path(each.co_filename), each.co_qualname) for each in called if not each.co_name.startswith("<"))
    return {(path.relative_to(SOURCE), name) for path, name in named if path.is_relative_to(SOURCE)}


def count(functions) -> dict[str, int]:
    return {"files": len({path for path, _ in functions}), "functions": len(functions)}


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with shared_cluster("path", Shape(installed=True)) as practice, tempfile.TemporaryDirectory() as folder:
        conf = rolled_out(practice, Path(folder, "db")) / "corosync.conf"
        conf.write_text(conf.read_text().replace("token: 1000", "token: 2000"))
        functions = functions_run("apply", str(conf.parent), "--yes")
    rooms = defaultdict(list)
    for function in sorted(functions):
        rooms[function[0].parts[0]].append(function)
    print(json.dumps({**count(functions), "rooms": {room: count(each) for room, each in rooms.items()}}, indent=1))


if __name__ == "__main__":
    main()
