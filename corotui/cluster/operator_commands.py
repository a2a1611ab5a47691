"""The commands that a cluster directory can contain. None of them runs before the user has approved its text."""

from collections.abc import Iterable, Iterator
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import ClientProbe, ServiceChecks
from corotui.cluster.suggestions import verbatim
from corotui.cluster.text import visible_line

COMMAND_NOT_APPROVED = "command-not-approved"
"""The code of the finding, and of the refusal, for a command that is not approved."""
HOW_TO_APPROVE = "Run `corotui status --approve-commands`, which shows each new command and prompts for it."


class CommandKind(StrEnum):
    """The keys of a [[service]] table whose value is run, and the options of a reboot, which its journal keeps."""

    CHECK = "check"
    READY = "ready"
    PROBE = "probe_command"
    REBUILD = "rebuild"
    REBOOT_RUN = "--run"
    REBOOT_CHECK = "--check"


_SERVICE_KEYS = (CommandKind.CHECK, CommandKind.READY, CommandKind.PROBE, CommandKind.REBUILD)
_REBOOT = "the interrupted reboot"
_NOUNS = {
    CommandKind.CHECK: "check",
    CommandKind.READY: "readiness command",
    CommandKind.PROBE: "probe command",
    CommandKind.REBUILD: "rebuild command",
    CommandKind.REBOOT_RUN: "--run command",
    CommandKind.REBOOT_CHECK: "--check command",
}
_USES = {
    CommandKind.CHECK: "as root on its node, whenever corotui checks the cluster",
    CommandKind.READY: "as root on each node that is about to take over",
    CommandKind.PROBE: "as you on this machine, during changes and in `doctor --run-agents`",
    CommandKind.REBUILD: "as root on a node that needs a new copy of the data",
    CommandKind.REBOOT_RUN: "as root on each remaining node, if you recover the reboot",
    CommandKind.REBOOT_CHECK: "as root on all nodes, if you recover the reboot",
}
_UNTIL_APPROVED = {
    CommandKind.READY: "A change that moves the service is refused until you approve it.",
    CommandKind.PROBE: "It does not run, and a change that would use it is refused until you approve it.",
    CommandKind.REBUILD: "The doctor cannot rebuild a node with it until you approve it.",
}


@dataclass(frozen=True, slots=True)
class OperatorCommand:
    """One command of one service, or of a reboot."""

    service: str
    kind: CommandKind
    text: str

    @property
    def name(self) -> str:
        """A phrase such as "readiness command of db"."""
        return f"{_NOUNS[self.kind]} of {self.service}"

    @property
    def lines(self) -> list[str]:
        return self.text.strip("\n").split("\n")

    @property
    def introduction(self) -> str:
        """The sentence above the text. The number of lines shows if some of them are off the screen."""
        size = f" ({len(self.lines)} lines)" if len(self.lines) > 1 else ""
        return f"The {self.name}{size} will run {_USES[self.kind]}:"


def in_sentence(text: str) -> str:
    """Return a whole command for a plan. A line break stays visible, because it begins another command."""
    return verbatim(visible_line(text.strip().replace("\n", "\\n")))


def commands_in(services: Iterable[ServiceChecks]) -> Iterator[OperatorCommand]:
    """Yield all commands of these services."""
    for service in services:
        for kind in _SERVICE_KEYS:
            if text := getattr(service, kind.value):
                yield OperatorCommand(service.name, kind, text)


def commands_of_reboot(run: str, check: str) -> tuple[OperatorCommand, ...]:
    """Return the commands that the journal keeps for the recovery of a reboot. Either text may be ""."""
    texts = {CommandKind.REBOOT_RUN: run, CommandKind.REBOOT_CHECK: check}
    return tuple(OperatorCommand(_REBOOT, kind, text) for kind, text in texts.items() if text)


def commands_of_probe(probe: ClientProbe | None) -> tuple[OperatorCommand, ...]:
    """Return the commands that a probe has from cluster.toml. One that the operator has typed needs no approval."""
    parts = () if probe is None else (probe, *probe.others)
    return tuple(
        OperatorCommand(part.service, CommandKind.PROBE, part.command)
        for part in parts
        if part.service and part.command
    )


def unapproved_findings(commands: Iterable[OperatorCommand]) -> Iterator[Finding]:
    """`command-not-approved`, before an emergency needs the command. A check has a finding of its own."""
    for command in commands:
        if command.kind is not CommandKind.CHECK:
            yield Finding(
                Severity.WARNING,
                COMMAND_NOT_APPROVED,
                f"You have not approved the {command.name} in cluster.toml.",
                place=f"{command.service} {command.kind}",
                why=_UNTIL_APPROVED[command.kind],
                remedies=(Remedy("read and approve the command", privileged=False, manual=HOW_TO_APPROVE),),
                basis=SEEN,
            )
