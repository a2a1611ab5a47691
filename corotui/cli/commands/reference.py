"""`corotui man` and `completion`: commands that document corotui itself."""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile

from corotui import __version__
from corotui.cli import exit_codes
from corotui.cli.completion import shell_script
from corotui.cli.definitions import COMMANDS, help_parser
from corotui.cli.output import Output
from corotui.cli.parser import Parser
from corotui.manual import COMMAND_PAGES, page_topic
from corotui.terminal import restoring_terminal


def completion(args: argparse.Namespace, out: Output) -> int:
    """Print the completion script for a shell."""
    script = shell_script(args.shell)
    out.document({"shell": args.shell, "script": script})
    out.file(script.encode())
    return exit_codes.DONE


def man(args: argparse.Namespace, out: Output) -> int:
    """Show a manual page with man(1), or print its source."""
    page = manual_page(args.topic)
    out.document({"page": f"corotui-{args.topic}" if args.topic else "corotui", "source": page})
    if out.json or not sys.stdout.isatty() or not shutil.which("man"):
        out.file(page.encode())
        return exit_codes.DONE
    with tempfile.NamedTemporaryFile("w", suffix=".1", encoding="utf-8") as file:
        file.write(page)
        file.flush()
        with restoring_terminal(file.close, is_pager=True):
            return subprocess.run(["man", file.name], check=False).returncode


def manual_pages() -> dict[str, str]:
    """Return all manual pages by file name."""
    return {"corotui.1": manual_page(None)} | {f"corotui-{command}.1": manual_page(command) for command in COMMANDS}


def manual_page(command: str | None) -> str:
    """Return the manual page of a command and its subcommands, or the overview page if `command` is None."""
    summary = (
        COMMANDS[command].help.summary if command else "Set up, change, monitor and troubleshoot Corosync clusters"
    )
    parser = COMMANDS[command].parser() if command else help_parser()
    name = f"corotui-{command}" if command else "corotui"
    lines = [f'.TH {name.upper()} 1 "" "corotui {__version__}" "User Commands"', ".SH NAME"]
    lines.append(f"{name} \\- {_escape(summary)}")
    if command in COMMAND_PAGES:
        lines += [".SH GUIDE", _escape(f"For the guide to this task, run: corotui man {page_topic(command)}")]
    lines += _section("description", parser)
    for subcommand, subparser in parser.subparsers.items():
        lines += _section(subcommand, subparser)
    return "\n".join(lines) + "\n"


def _section(title: str, parser: Parser) -> list[str]:
    """Convert the help of a parser to a section of a manual page. Headings in the help become subheadings."""
    help_lines = parser.format_help().rstrip().split("\n")
    headings = {
        line: f".SS {line.rstrip(':').capitalize()}\n.nf"  # a heading turns the filling of lines on again
        for line in help_lines
        if re.fullmatch("[A-Z][a-z ]+:", line)
    }
    return [f".SH {title.upper()}", ".nf", *(headings.get(line) or _escape(line) for line in help_lines), ".fi"]


def _escape(text: str) -> str:
    """Escape text so that troff does not interpret any of it as a request."""
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return f"\\&{text}" if text[:1] in (".", "'") else text
