"""`corotui [DIR]` and `corotui VERB …`: finds the verb, imports only its module, prints errors as sentences."""

from __future__ import annotations

import asyncio
import logging
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from pathlib import Path

from corotui import __version__
from corotui.cli import exit_codes
from corotui.cli.definitions import COMMANDS, console_parser, help_parser
from corotui.cli.output import Output, OutputError
from corotui.cluster.text import outgoing_text
from corotui.directory.files import write_private
from corotui.errors import CorotuiError, UsageError, WorkError, leaves


def main(arguments: Sequence[str]) -> int:
    """Runs one command line and returns its exit code."""
    out = Output(json="--json" in arguments)
    try:
        return _run_guarded(arguments, out)
    except (BrokenPipeError, OutputError) as error:
        code = report_lost_output(error)
        own = _said_by_verb(arguments, str(error), out)
        return code if own is None else own


def _said_by_verb(arguments: Sequence[str], what: str, out: Output) -> int | None:
    """Lets the module of the verb print an error in its own way, by its function `on_error`. Returns its exit code.

    None: the module has no such function, or leaves the error to the caller.
    """
    verb = COMMANDS.get(arguments[0]) if arguments else None
    on_error = getattr(verb.load(), "on_error", None) if verb else None
    if on_error is None:
        return None
    code: int | None = on_error(arguments, what, out)
    out.flush()
    return code


def report_lost_output(error: OSError) -> int:
    """Says why nothing more can be written to stdout, unless its reader went away. Returns the exit code."""
    out = Output(json=False)
    out.discard_data()
    if isinstance(error, BrokenPipeError):
        return exit_codes.BROKEN_PIPE
    out.important(f"The output could not be written: {error.strerror}.")
    return exit_codes.FAILED


def _run_guarded(arguments: Sequence[str], out: Output) -> int:
    """Runs the command line; errors become sentences on stderr and exit codes."""
    try:
        with print_uncaught(out):
            code = _run(arguments, out)
        out.flush()
    except KeyboardInterrupt:
        out.info("Interrupted.")
        return exit_codes.INTERRUPTED
    except Exception as error:
        errors = list(leaves(error)) if isinstance(error, ExceptionGroup) else [error]
        for each in errors:
            if isinstance(each, BrokenPipeError | OutputError):  # `main` reports these
                raise each from None
        known = [each for each in errors if isinstance(each, CorotuiError)]
        defects = [report_defect(error, out)] if len(known) < len(errors) else []
        own = _said_by_verb(arguments, " ".join([*map(str, known), *defects]), out)
        if own is not None:
            return own
        for each in known:
            out.error(each)
        return max([*(each.exit_code for each in known), *(exit_codes.FAILED for _ in defects)])
    return code


def _run(arguments: Sequence[str], out: Output) -> int:
    try:
        os.getcwd()  # noqa: PTH109 - Path would do the same
    except FileNotFoundError:
        step = "Change to one that exists."
        raise UsageError("The working directory was deleted.", changed="", next_step=step) from None
    if arguments and arguments[0] in COMMANDS:
        return _run_command(arguments, out)
    if {"-h", "--help"}.intersection(arguments):
        help_parser().print_help()
        return exit_codes.DONE
    arguments = _find_named_cluster(arguments)
    from corotui.cli.console import open_console  # verbs do without Textual

    return open_console(console_parser().parse_args(arguments))


def _run_command(arguments: Sequence[str], out: Output) -> int:
    verb = COMMANDS[arguments[0]]
    args = verb.parser().parse_words(arguments[1:])
    out.json, out.quiet = "json" in args, "quiet" in args
    return asyncio.run(verb.run(args, out))


def _find_named_cluster(arguments: Sequence[str]) -> Sequence[str]:
    """The arguments with the directory of a known cluster in the place of its name.

    Raises UsageError where the first word is no verb, no directory and not the name of one cluster.
    """
    word = next((argument for argument in arguments if not argument.startswith("-")), "")
    if not word or os.path.lexists(word):
        return arguments
    from corotui.directory.known_clusters import clusters_named, describe_missing

    if len(named := clusters_named(word)) == 1:
        return [str(named[0]) if argument == word else argument for argument in arguments]
    near = get_close_matches(word, COMMANDS, 1)
    step = (
        f"Did you mean `corotui {near[0]}`?" if near else f"{describe_missing(word)}; `corotui --help` names the verbs."
    )
    raise UsageError(f"{word!r} is no verb, and there is no such directory.", changed="", next_step=step)


@contextmanager
def print_uncaught(out: Output) -> Iterator[None]:
    """While this is open, logged warnings and errors go through Output.

    asyncio and asyncssh log failures of tasks that nobody waits for.
    """

    class Handler(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            out.info_block(self.format(record))

    handler = Handler(logging.WARNING)
    logging.getLogger().addHandler(handler)
    try:
        yield
    finally:
        logging.getLogger().removeHandler(handler)


def report_defect(error: BaseException, out: Output) -> str:
    """Keeps the traceback in a file for a bug report. Returns what happened and where the file is, as a sentence.

    A later defect replaces the file: monitoring may meet the same defect each minute.
    """
    details = outgoing_text("".join(traceback.format_exception(error)))
    path = Path(tempfile.gettempdir(), f"corotui-defect-{os.geteuid()}.txt")
    head = f"corotui {__version__}, Python {sys.version}, {time.ctime()}"
    try:
        write_private(path, f"{head}\n{details}".encode(errors="replace"))
        kept = f" (details in {path})"
    except (OSError, WorkError):
        out.info_block(details)
        kept = ""
    what = f"This is a defect of corotui{kept}: {type(error).__name__}: {error}"
    out.important(what)
    out.important("Please report it with its details. `corotui status` shows the state of the cluster.")
    return what
