"""Finds the commands of a cluster directory that still need approval, and records it. Both interfaces use this."""

from collections.abc import Iterator, Sequence
from typing import Protocol, runtime_checkable

from corotui.classes import dataclass
from corotui.cluster.operator_commands import (
    COMMAND_NOT_APPROVED,
    HOW_TO_APPROVE,
    CommandKind,
    OperatorCommand,
    commands_in,
)
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import outgoing_text
from corotui.directory import approvals
from corotui.directory.directory import Directory
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.errors import RefusedError, UsageError
from corotui.stack.pacemaker.data_loss import DataEffect
from corotui.workflow.operations import Operations
lazy from corotui.engine.approve.approval import ChangePlan


@runtime_checkable
class RunsCommands(Protocol):
    """A plan that may run a `probe_command` or a `rebuild`. The impact of any plan shows its readiness commands."""

    @property
    def operator_commands(self) -> Sequence[OperatorCommand]:
        """The commands, with the texts that would run."""


@runtime_checkable
class KeepsCommands(Protocol):
    """The plan of a kind of change whose journal has commands."""

    @property
    def stored_commands(self) -> Sequence[OperatorCommand]:
        """The commands that a recovery takes from the journal."""


def require_shown_whole(command: OperatorCommand) -> None:
    """Raise UsageError unless a command is shown exactly as it runs. A hidden part cannot be approved."""
    if outgoing_text(command.text) != command.text:
        raise UsageError(
            f"The {command.name} cannot be shown as it is, because a part looks like a secret or is not readable.",
            changed="",
            next_step="Put that part into a file or a script.",
        )


def refuse_unapproved(commands: Sequence[OperatorCommand]) -> RefusedError:
    names = format_list([f"the {command.name}" for command in commands], most=6)
    return RefusedError(
        f"The plan would run {names}, which you have not approved.",
        next_step=f"{HOW_TO_APPROVE} No flag of a change approves or skips a command.",
        codes=(COMMAND_NOT_APPROVED,),
    )


@dataclass
class CommandApprovals(Operations):
    """The approvals for this directory. It blocks no operation."""

    directory: Directory

    def pending(self) -> list[OperatorCommand]:
        """Return all commands of cluster.toml that are not approved."""
        return approvals.unapproved(self.directory.path, commands_in(self.state.cluster.services))

    def pending_for(self, plan: ChangePlan) -> list[OperatorCommand]:
        """Return the commands that a plan would run, and that are not approved."""
        return approvals.unapproved(self.directory.path, dict.fromkeys(self._commands_of(plan)))

    def _commands_of(self, plan: ChangePlan) -> Iterator[OperatorCommand]:
        checked = {item.service for item in plan.impact.data if item.effect is DataEffect.CHECKED}
        for service, text in self.state.cluster.ready_commands.items():
            if service in checked:
                yield OperatorCommand(service, CommandKind.READY, text)
        if isinstance(plan, RunsCommands):
            yield from plan.operator_commands
        # A journal is copied with its directory. A takeover has a warning of its own, and no command of this directory.
        if isinstance(plan, RecoveryPlan) and plan.takeover is None:
            rest: object = plan.rest
            if isinstance(rest, KeepsCommands):
                yield from rest.stored_commands

    def approve(self, command: OperatorCommand) -> None:
        """Approve the text that the operator has seen, whatever cluster.toml has by now. Raises CorotuiError."""
        require_shown_whole(command)
        approvals.approve(self.directory.path, command.service, command.text, command.kind)
