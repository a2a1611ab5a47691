"""The entry point: dispatches to a command or the console, and turns errors into messages and exit codes."""

import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import takewhile

from corotui.cli import exit_codes
from corotui.cli.definitions import COMMANDS, console_parser, help_parser
from corotui.cli.output import Output, OutputError
from corotui.errors import CorotuiError, UsageError, leaves
lazy from corotui.cli.console import open_console, reject_extra_words
lazy from corotui.cli.misplaced_host import reject_host
lazy from corotui.directory.defect_file import save_traceback, traceback_text

_GENERAL_OPTIONS = (
    "-v",
    "--verbose",
    "-q",
    "--quiet",
    "--json",
    "--accept-new-host-keys",
    "--sudo",
    "--yes",
    "--dry-run",
)


def main(arguments: Sequence[str]) -> int:
    """Run a command line and return its exit code."""
    arguments = _with_command_first(arguments)
    out = Output(json="--json" in arguments)
    try:
        return _run_guarded(arguments, out)
    except (BrokenPipeError, OutputError) as error:
        code = report_lost_output(error)
        handler_code = _call_error_handler(arguments, str(error), out)
        return code if handler_code is None else handler_code


def _with_command_first(arguments: Sequence[str]) -> Sequence[str]:
    """Move the general options that precede a command behind the command and its subcommand."""
    options = list(takewhile(_GENERAL_OPTIONS.__contains__, arguments))
    rest = arguments[len(options) :]
    if not options or not rest or rest[0] not in COMMANDS:
        return arguments
    has_subcommand = len(rest) > 1 and rest[1] in COMMANDS[rest[0]].parser().subparsers
    length = 2 if has_subcommand else 1
    return [*rest[:length], *options, *rest[length:]]


def _call_error_handler(arguments: Sequence[str], what: str, out: Output) -> int | None:
    """Pass an error message to the `on_error` function of the command's module, and return the resulting exit code.

    Return None if the module has no such function or does not handle the error.
    """
    command = COMMANDS.get(arguments[0]) if arguments else None
    if command is None or not command.handles_errors:
        return None
    code: int | None = command.load().on_error(arguments, what, out)
    out.flush()
    return code


def report_lost_output(error: OSError) -> int:
    """Report a failed write to stdout and return the exit code. A broken pipe is not reported."""
    out = Output(json=False)
    out.discard_data()
    if isinstance(error, BrokenPipeError):
        return exit_codes.BROKEN_PIPE
    out.important(f"Cannot write to standard output: {error.strerror}.")
    return exit_codes.FAILED


def _run_guarded(arguments: Sequence[str], out: Output) -> int:
    """Run a command line. Print any error on stderr and return the matching exit code."""
    try:
        with print_uncaught(out):
            code = _run(arguments, out)
        out.flush()
    except KeyboardInterrupt:
        out.info("Interrupted.")
        return exit_codes.INTERRUPTED
    except Exception as error:  # no traceback may reach the operator
        errors = list(leaves(error)) if isinstance(error, ExceptionGroup) else [error]
        for leaf in errors:
            if isinstance(leaf, BrokenPipeError | OutputError):  # `main` reports these
                raise leaf from None
        known = [leaf for leaf in errors if isinstance(leaf, CorotuiError)]
        messages = [str(leaf) for leaf in known]
        codes = [leaf.exit_code for leaf in known]
        if len(known) < len(errors):
            messages.append(report_internal_error(error, out))
            codes.append(exit_codes.FAILED)
        handler_code = _call_error_handler(arguments, " ".join(messages), out)
        if handler_code is not None:
            return handler_code
        for leaf in known:
            out.error(leaf)
        return max(codes)
    return code


def _run(arguments: Sequence[str], out: Output) -> int:
    try:
        os.getcwd()  # noqa: PTH109 - Path.cwd() calls this function
    except FileNotFoundError:
        step = "Change to an existing directory."
        raise UsageError("The working directory was deleted.", changed="", next_step=step) from None
    if arguments and arguments[0] in COMMANDS:
        return _run_command(arguments, out)
    if {"-h", "--help"}.intersection(arguments):
        help_parser().print_help()
        return exit_codes.DONE
    args, unknown = console_parser().parse_known_args(arguments)
    if unknown:
        reject_extra_words(args.directory, unknown)
        console_parser().parse_args(arguments)
    return open_console(args, out)


def _run_command(arguments: Sequence[str], out: Output) -> int:
    command = COMMANDS[arguments[0]]
    try:
        args = command.parser().parse_words(arguments[1:])
    except UsageError:
        reject_host(command, arguments[1:])
        raise
    out.json, out.quiet = "json" in args, "quiet" in args
    out.verbose = getattr(args, "verbose", False)
    return command.run(args, out)


@contextmanager
def print_uncaught(out: Output) -> Iterator[None]:
    """Send logged warnings and errors through Output within this context.

    asyncio and asyncssh log the failures of tasks that are never awaited.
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


def report_internal_error(error: BaseException, out: Output) -> str:
    """Save the traceback to a file, print a message that refers to the file, and return the message."""
    path = save_traceback(error)
    if path is None:
        out.info_block(traceback_text(error))
    location = "" if path is None else f" (details in {path})"
    what = f"Internal error in corotui{location}: {type(error).__name__}: {error}"
    out.important(what)
    out.important("Please report this bug and include the details. Run `corotui status` to check the cluster.")
    return what
