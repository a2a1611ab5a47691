"""The options of `corotui doctor` that cannot be combined."""

import argparse

from corotui.errors import UsageError

NEXT = "next"
"""The value of --fix that takes the doctor's next steps."""


def check_options(args: argparse.Namespace) -> None:
    """Raise UsageError for options that cannot be combined."""
    if args.node is not None and args.fix is None:
        raise UsageError("--node requires --fix. A diagnosis always examines all nodes.", changed="")
    if args.node is not None and args.fix == NEXT:
        raise UsageError(f"--node cannot be combined with --fix {NEXT}.", changed="")
    options = {"--from": args.files, "--at": args.at, "--fix": args.fix, "--prove": args.prove}
    options["--run-agents"] = args.run_agents
    options["--fence-devices"] = args.fence_devices
    given = [option for option, value in options.items() if value]
    if given[1:] and given[0] in ("--from", "--at"):
        raise UsageError(f"{given[1]} cannot be combined with {given[0]}.", changed="")
