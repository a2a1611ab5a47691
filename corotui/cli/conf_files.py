"""What the subcommands of `corotui conf` share: reading their arguments, and printing changes."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from corotui.cli.output import Output
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import Document, parse
from corotui.conf.options import similar_names
from corotui.conf.semantic_diff import ConfDiff
from corotui.conf.size import MAX_CONF_SIZE, check_conf_size
from corotui.conf.version import Version, parse_version
from corotui.directory.files import os_error_text, read_limited
from corotui.errors import FileError, UsageError


def chosen_release(args: argparse.Namespace) -> Version:
    """Return the corosync release given by --corosync, or the default. Raises UsageError for an invalid version."""
    return DEFAULT_RELEASE if args.corosync is None else parse_version(args.corosync)


def require_files(paths: Sequence[str]) -> None:
    if "-" in paths:
        raise UsageError("Standard input cannot be modified", next_step="Save the input to a file first.")


def conf_path(path: str) -> str:
    """Return the path of corosync.conf. The argument is either the file itself or a cluster directory."""
    return str(Path(path) / "corosync.conf") if Path(path).is_dir() else path


def unknown_option(name: str) -> UsageError:
    similar = " or ".join(similar_names(name))
    step = f"Did you mean {similar}? " if similar else ""
    return UsageError(
        f"{name} is not an option in any corosync release",
        next_step=f"{step}Run `corotui conf explain --all` to list all options.",
    )


def print_changes(diff: ConfDiff, out: Output) -> None:
    for change in diff.changes:
        values = "" if change.old is change.new is None else f": {change.old or '-'} -> {change.new or '-'}"
        why = [f"         {change.why}"] if change.why else []
        out.lines([f"{change.apply_method:8} {change.what}{values}", *why])
    needs = f"Applying these changes requires {diff.apply_method_text}."
    out.data(needs if diff.changes else "There are no changes that affect corosync.")


def read_conf(path: str) -> Document:
    """Parse a corosync.conf; "-" is standard input. Raises FileError if it cannot be read or is too large."""
    data = read_input(path, MAX_CONF_SIZE)
    check_conf_size(data, path)
    return parse(data)


def read_input(path: str, limit: int) -> bytes:
    try:
        if path == "-":
            return read_limited(sys.stdin.buffer, limit, path)
        with Path(path).open("rb") as file:
            return read_limited(file, limit, path)
    except OSError as error:
        raise FileError(path, f"cannot be read: {os_error_text(error)}") from error
