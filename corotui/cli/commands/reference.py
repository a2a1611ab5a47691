"""`corotui man`, `completion` and `schema`: what the command line says of itself."""

from __future__ import annotations

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
from typing import Any

from corotui import __version__
from corotui.cli import exit_codes
from corotui.cli.completion import shell_script
from corotui.cli.output import Output
from corotui.cli.parser import Parser, subcommands
from corotui.cli.schemas import load_schemas
from corotui.cli.verbs import VERBS, help_parser


async def completion(args: argparse.Namespace, out: Output) -> int:
    """Prints the script. Returns the exit code."""
    script = shell_script(args.shell)
    out.document({"shell": args.shell, "script": script})
    out.file(script.encode())
    return exit_codes.DONE


async def schema(args: argparse.Namespace, out: Output) -> int:
    """Prints the schema, which is JSON in any case. Returns the exit code."""
    Output(json=False).file(f"{json.dumps(verb_schema(args.verb), indent=2)}\n".encode())
    return exit_codes.DONE


def verb_schema(verb: str) -> dict[str, Any]:  # Any: JSON
    """The schema of each line that a verb prints, with all objects to which the schema refers."""
    known = load_schemas()
    documents = [known["documents"][name] for name in known["verbs"][verb]]
    objects: dict[str, object] = {}
    text = json.dumps(documents)
    while new := set(re.findall(r'"#/\$defs/(\w+)"', text)) - objects.keys():
        objects |= {name: known["$defs"][name] for name in sorted(new)}
        text = json.dumps(objects)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": f"corotui {verb} --json",
        "anyOf": documents,
        "$defs": objects,
    }


async def man(args: argparse.Namespace, out: Output) -> int:
    """Shows the page. Returns the exit code."""
    page = manual_page(args.verb)
    out.document({"page": f"corotui-{args.verb}" if args.verb else "corotui", "source": page})
    if out.json or not sys.stdout.isatty() or not shutil.which("man"):
        out.file(page.encode())
        return exit_codes.DONE
    with tempfile.NamedTemporaryFile("w", suffix=".1", encoding="utf-8") as file:
        file.write(page)
        file.flush()
        return subprocess.run(["man", file.name], check=False).returncode  # noqa: ASYNC221 - nothing else runs


def manual_pages() -> dict[str, str]:
    """All pages by the name of their file."""
    return {"corotui.1": manual_page(None)} | {f"corotui-{verb}.1": manual_page(verb) for verb in VERBS}


def manual_page(verb: str | None) -> str:
    """The page of a verb, or of corotui as a whole: its help, and that of its subcommands."""
    summary = VERBS[verb].summary if verb else "from bare machines to a healthy Corosync ring, in a terminal"
    parser = VERBS[verb].parser() if verb else help_parser()
    name = f"corotui-{verb}" if verb else "corotui"
    lines = [f'.TH {name.upper()} 1 "" "corotui {__version__}" "User Commands"', ".SH NAME"]
    lines += [f"{name} \\- {_escaped(summary.rstrip('.'))}", *_section("description", parser)]
    for choice in parser.positionals if verb else ():
        for subcommand, each in subcommands(choice).items():
            lines += _section(subcommand, each)
    return "\n".join(lines) + "\n"


def _section(title: str, parser: Parser) -> list[str]:
    """The help of a parser as a section, line by line. Its headings become those of the manual page."""
    help_lines = parser.format_help().rstrip().split("\n")
    headings = {
        line: f".SS {line.rstrip(':').capitalize()}" for line in help_lines if re.fullmatch("[A-Za-z ]+:", line)
    }
    return [f".SH {title.upper()}", ".nf", *(headings.get(line) or _escaped(line) for line in help_lines), ".fi"]


def _escaped(text: str) -> str:
    """Escapes text so that troff takes none of it for a request."""
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return f"\\&{text}" if text[:1] in (".", "'") else text
