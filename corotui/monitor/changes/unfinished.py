"""A change of corotui that is running or was interrupted, and what it means for the findings. No I/O."""

from collections.abc import Sequence
from dataclasses import field, replace
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command
from corotui.cluster.dataclass_json import NOT_STORED, encode
from corotui.cluster.finding import Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.phrasing import format_datetime
from corotui.cluster.subject import Part, Subject

CHANGE_RUNNING: Final = "change-running"
"""Finding code for a change that a corotui process is working on."""
CHANGE_INTERRUPTED: Final = "change-interrupted"
"""Finding code for a change that needs `corotui recover`."""
MAINTENANCE: Final = "pacemaker-maintenance"
"""Finding code for the maintenance mode of the whole cluster."""

_FILES = (Part.CONF, Part.LOADED_CONF, Part.KEY)
_WAIT = Remedy(
    "wait for the running change",
    privileged=False,
    manual="Do not end maintenance mode or start a daemon by hand, because the change could then stop services. "
    "To end the change early, press Ctrl+C where it is running.",
)
_RECOVER = Remedy(
    "recover the interrupted change",
    privileged=False,
    manual="Run `corotui recover`. It shows what it will do before it changes anything.",
)


@dataclass(frozen=True, slots=True)
class NodeCommand:
    """The command of `reboot --run` on one node."""

    node: str
    log: str
    is_running: bool
    exit_code: int | None

    @property
    def sentence(self) -> str:
        if self.is_running:
            state = "is still running"
        elif self.exit_code is None:
            state = "has ended without an exit status"
        else:
            state = f"has exited with status {self.exit_code}"
        return f"Its command {state} on {self.node}; the log is {self.log}."


@dataclass(frozen=True, slots=True)
class UnfinishedChange:
    """A change that has begun and has not ended."""

    title: str
    """The title in the journal, such as "Restart of node1". Empty if only the lock on the nodes shows the change."""
    began: float
    """When the change began, in Unix seconds."""
    operator: str
    """Who started the change, as user@host. Empty if that was not recorded."""
    is_running: bool
    """False if no process is working on the change, so that it needs `corotui recover`."""
    holds_maintenance: bool = False
    """True if the journal shows that the change has set maintenance mode and has not ended it."""
    allows_repairs: bool = False
    """True if everyday actions and starts are possible while the change is interrupted."""
    held_nodes: tuple[str, ...] = ()
    """The nodes on which the change keeps corosync from starting."""
    drained_nodes: tuple[str, ...] = ()
    """The nodes that the change keeps in standby."""
    allows_cleanup: bool = False
    step: str = ""
    """The last step that has begun."""
    step_node: str = ""
    """The node of that step in a reboot, which changes one node at a time."""
    directory: str = ""
    """The directory that has last worked on the change, as user@host:path. Empty for this directory."""
    needs_directory: bool = False
    """True if only that other directory can recover the change."""
    job: str = ""
    """The name of a reboot's files on the nodes."""
    command: NodeCommand | None = field(default=None, compare=False)
    has_replaced_files: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if this directory's journal shows that the change has begun to replace corosync.conf or the authkey."""

    @property
    def details(self) -> str:
        """Sentences about who began the change, and how far it has come."""
        by = f" by {self.operator}" if self.operator else ""
        sentences = [f"It was started at {format_datetime(self.began)}{by}."]
        if self.directory:
            sentences.append(f"Its directory is {self.directory}.")
        if self.step:
            place = f" on {self.step_node}" if self.step_node else ""
            sentences.append(f'It has reached the step "{self.step}"{place}.')
        if self.command is not None:
            sentences.append(self.command.sentence)
        return " ".join(sentences)

    @property
    def advice_for_other_directory(self) -> str:
        """What to do about a change that this directory cannot recover."""
        operator, separator, path = self.directory.partition(":/")
        own = f"`{command('corotui', 'recover', f'/{path}')}` as {operator}" if separator else "`corotui recover` there"
        return (
            f"Run {own}, or recover a copy of that directory. If it is lost, run `corotui recover --forget` here, "
            "which lists what may be left and how to remove it."
        )

    @property
    def recovery(self) -> Remedy:
        if self.needs_directory and self.directory:
            return replace(_RECOVER, manual=self.advice_for_other_directory)
        return _RECOVER

    @property
    def summary(self) -> str:
        """The state of the change in a few words."""
        return "a change is running" if self.is_running else "a change is unfinished"

    @property
    def finding(self) -> Finding:
        """The finding that identifies the change."""
        subject = self.title or "A corotui change"
        if self.is_running:
            why = "Nodes and daemons may be down as a part of the change."
            return Finding(
                Severity.INFO, CHANGE_RUNNING, f"{subject} is still running. {self.details}", why=why, basis=SEEN
            )
        needed = "a recovery from its own directory" if self.needs_directory else "`corotui recover`"
        what = f"{subject} is unfinished and needs {needed}. {self.details}"
        why = "No other change can be applied until then."
        if self.allows_repairs:
            why = "One node may be out of service. Until then, only starts and everyday actions are possible."
        elif self.allows_cleanup:
            why = "Until then, only `corotui cleanup` is possible."
        # The recovery makes the files equal again. A copy by the doctor could undo a part of the rollback.
        breaks = tuple(map(Subject, _FILES)) if self.has_replaced_files else ()
        remedies = (self.recovery,)
        return Finding(
            Severity.WARNING, CHANGE_INTERRUPTED, what, why=why, remedies=remedies, breaks=breaks, basis=SEEN
        )

    def to_json(self) -> dict[str, object]:
        """Return the change as a JSON object."""
        return {
            "title": self.title,
            "began": self.began,
            "operator": self.operator,
            "running": self.is_running,
            "step": self.step,
            "directory": self.directory,
            "command": encode(self.command),
        }


def with_unfinished_findings(findings: Sequence[Finding], changes: Sequence[UnfinishedChange]) -> tuple[Finding, ...]:
    """Return the findings with those of the changes after the errors, and without fixes that would disturb a change."""
    return with_change_findings(deferring_to_changes(findings, changes), changes)


def with_change_findings(findings: Sequence[Finding], changes: Sequence[UnfinishedChange]) -> tuple[Finding, ...]:
    """Return the findings with those of the changes after the errors."""
    held = {node for change in changes for node in change.held_nodes}
    position = 0
    for number, finding in enumerate(findings, 1):
        if finding.severity is Severity.ERROR and finding.node not in held:  # the change is why a held node is down
            position = number
    return (*findings[:position], *(change.finding for change in changes), *findings[position:])


def deferring_to_changes(findings: Sequence[Finding], changes: Sequence[UnfinishedChange]) -> list[Finding]:
    """Return the findings without the fixes that would disturb a change."""
    adjusted = list(findings)
    for change in changes:
        adjusted = [_deferring_to(change, finding) for finding in adjusted]
    return adjusted


def _deferring_to(change: UnfinishedChange, finding: Finding) -> Finding:
    instead = _WAIT if change.is_running else change.recovery
    if finding.code == MAINTENANCE and (change.is_running or change.holds_maintenance):
        return replace(finding, remedies=(instead,))
    if not any(_disturbs(change, remedy) for remedy in finding.remedies):
        return finding
    remedies = [instead if _disturbs(change, remedy) else remedy for remedy in finding.remedies]
    return replace(finding, remedies=tuple(dict.fromkeys(remedies)))


def _disturbs(change: UnfinishedChange, remedy: Remedy) -> bool:
    if remedy.pacemaker_change is PacemakerChange.END_MAINTENANCE:
        return change.is_running or change.holds_maintenance
    if remedy.pacemaker_change is PacemakerChange.END_STANDBY:
        return remedy.pacemaker_subject in change.drained_nodes
    return remedy.starts_daemon and (change.is_running or remedy.node in change.held_nodes)
