"""`corotui schema`: print the JSON Schema of a command."""

import argparse
import json
import re
from typing import Any

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.schemas import load_schemas


def schema(args: argparse.Namespace, out: Output) -> int:
    """Print the JSON Schema of a command. The output is the same with and without --json."""
    Output(json=False).file(f"{json.dumps(command_schema(args.command), indent=2)}\n".encode())
    return exit_codes.DONE


def command_schema(command: str) -> dict[str, Any]:  # Any: JSON
    """Return the JSON Schema of a command's --json output, including all definitions that the schema refers to."""
    known = load_schemas()
    documents = [known["documents"][name] for name in known["verbs"][command]]
    objects: dict[str, object] = {}
    text = json.dumps(documents)
    while new := set(re.findall(r'"#/\$defs/(\w+)"', text)) - objects.keys():
        objects |= {name: known["$defs"][name] for name in sorted(new)}
        text = json.dumps(objects)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": f"corotui {command} --json",
        "anyOf": documents,
        "$defs": objects,
    }
