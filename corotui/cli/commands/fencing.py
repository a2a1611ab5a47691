"""`corotui fencing`: selects the subcommand."""

from __future__ import annotations

import argparse

from corotui.cli.commands.fence_status import show_power
from corotui.cli.output import Output


async def fencing(args: argparse.Namespace, out: Output) -> int:
    return await show_power(args, out)
