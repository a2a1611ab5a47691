"""Shows the commands of cluster.toml, and prompts for their approval."""

from collections.abc import Sequence

from corotui.cli.output import Output
from corotui.cli.prompts import confirm
from corotui.cluster.operator_commands import OperatorCommand
from corotui.workflow.changes.command_approvals import CommandApprovals, require_shown_whole


async def approve_commands(
    approvals: CommandApprovals, commands: Sequence[OperatorCommand], out: Output, *, yes: bool
) -> None:
    """Approve each command after showing its whole text. Raises RefusedError if the operator declines one."""
    for command in commands:
        require_shown_whole(command)
        out.important(command.introduction)
        out.important_block("\n".join(f"    {line}" for line in command.lines))
        await confirm(out, "Approve it?", yes=yes, refusal=f"The {command.name} was not approved.")
        approvals.approve(command)
        out.info(f"Approved the {command.name}.")
