"""`corotui fencing`: selects the subcommand."""

import argparse

from corotui.cli.commands.fence_devices import add_devices, remove_devices
from corotui.cli.commands.fence_status import show_power
from corotui.cli.output import Output


async def fencing(args: argparse.Namespace, out: Output) -> int:
    if args.action == "add":
        return await add_devices(args, out)
    if args.action == "remove":
        return await remove_devices(args, out)
    return await show_power(args, out)
