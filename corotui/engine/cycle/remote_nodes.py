"""What to do for Pacemaker Remote nodes. corotui does not log in to them, so it neither reboots nor tests them."""

from collections.abc import Sequence

from corotui.cluster.commands import command
from corotui.cluster.phrasing import FEW_NAMES, format_list


def describe_unpatched_remotes(names: Sequence[str]) -> str:
    standby = command("corotui", "standby", names[0] if len(names) == 1 else "NODE")
    return (
        f"corotui does not patch or reboot {_subject(names)}. Move the services away with `{standby}`, "
        "then do that by hand."
    )


def describe_untested_remotes(names: Sequence[str]) -> str:
    fence = command("stonith_admin", "--reboot", names[0])
    return f"corotui does not test the failure of {_subject(names)}. To reset {names[0]}, run `{fence}` on a node."


def _subject(names: Sequence[str]) -> str:
    noun = "node" if len(names) == 1 else "nodes"
    return f"the remote {noun} {format_list(names, most=FEW_NAMES)}"
