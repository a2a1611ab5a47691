"""Record the long flags of each command of a release, including the hidden ones.

cd RELEASE_TREE; PYTHONPATH=. python -P CHECKOUT/tests/support/recorders/flags.py CHECKOUT/tests/released/VERSION
"""

import argparse
import contextlib
import io
import json
import re
import sys
from pathlib import Path
from unittest.mock import patch

from corotui.cli.main import main


def created_parsers() -> list[argparse.ArgumentParser]:
    """Return the parsers that the release creates for its help, and for the help of each command that it lists."""
    parsers = []
    create = argparse.ArgumentParser.__init__

    def spy(parser, *arguments, **options):
        create(parser, *arguments, **options)
        parsers.append(parser)

    def help_of(*words: str) -> str:
        out = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True)
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(out), contextlib.suppress(SystemExit):
            main([*words, "--help"])
        return out.buffer.getvalue().decode()

    with patch.object(argparse.ArgumentParser, "__init__", spy):
        for word in set(re.findall(r"(?m)^ +([a-z][a-z-]+) ", help_of())):
            help_of(word)
    return parsers


def record(out: Path) -> None:
    flags: dict[str, set[str]] = {}
    for parser in created_parsers():
        if re.fullmatch(r"corotui[a-z -]*", parser.prog):
            names = [name for name in parser._option_string_actions if name.startswith("--")]
            flags.setdefault(parser.prog, set()).update(names)
    lines = [f"{json.dumps(command)}: {json.dumps(sorted(flags[command]))}" for command in sorted(flags)]
    (out / "flags.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    record(Path(sys.argv[1]))
