"""Records that the builds from release archives have passed, so that --all can omit them until their code changes."""

import hashlib
import re
from collections.abc import Sequence

from corotui.bootstrap import CHECKOUT

_BUILD_CODE = (
    "corotui/setup/source",
    "corotui/setup/prerequisites",
    "corotui/ssh",
    "tests/nodes/test_source*.py",
    "tests/support/source",
    "tests/support/nodes/*build*",
    "tests/support/nodes/release_archives.py",
)
_RECORD = CHECKOUT / "tests" / "built.sha256"
_KEEPS_ALL_TESTS = re.compile(
    r"--builds|-[qvxs]+|-r[a-zA-Z]+|-n|(-n)?(\d+|auto)|--(durations|tb|color|junitxml|dist|maxfail)=.*"
)
"""Matches the arguments that are known not to select tests or to keep them from running."""


def have_builds_passed() -> bool:
    return _RECORD.exists() and _RECORD.read_text() == _digest()


def record_builds() -> None:
    _RECORD.write_text(_digest())


def runs_all_builds(arguments: Sequence[str], added_options: str = "") -> bool:
    """True if a run that succeeds with these arguments has passed every build test."""
    return "--builds" in arguments and all(map(_KEEPS_ALL_TESTS.fullmatch, (*arguments, *added_options.split())))


def _digest() -> str:
    """Return a digest of the names and contents of the files in _BUILD_CODE."""
    digest = hashlib.sha256()
    for pattern in _BUILD_CODE:
        for top in sorted(CHECKOUT.glob(pattern)):
            for path in sorted(top.rglob("*")) if top.is_dir() else [top]:
                if path.is_file() and path.suffix != ".pyc":
                    digest.update(f"{path.relative_to(CHECKOUT)}\n".encode() + path.read_bytes())
    return digest.hexdigest() + "\n"
