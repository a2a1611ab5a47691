"""The keys that lead from the selected row to its logs, and to a shell on its node."""

import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from corotui.cluster.finding import Finding, FindingKey, Remedy
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import REDACTED, redact
from corotui.cluster.short_names import short_name
from corotui.console.keys import KeyBinding
from corotui.console.session import READONLY_REASON, Session
from corotui.console.terminal.app import ConsoleEndedError
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.directory.files import os_error_text
from corotui.errors import NodeUnreachableError, UsageError
from corotui.monitor.model import RingEvent
from corotui.ssh.interactive import ssh_failure
from corotui.views.findings import find_selected
lazy from corotui.diagnosis.doctor.log_focus import FocusFinder
lazy from corotui.views.grid import GridItem
lazy from corotui.views.ring import LinkItem

_SSH_FAILED = 255
_MAX_LOG = 1 << 20  # characters
_NO_STATE = "Wait until the cluster state has been read."


def focus_of_row(console: Session, subject: object, findings: Sequence[Finding] = ()) -> LogFocus | None:
    """Return the focus of a row's subject, or else that of the cluster. None before the nodes have answered."""
    state = console.state
    if state.ring is None:
        return None
    finder = FocusFinder(state.ring, state.diagnosis.incidents if state.diagnosis else ())
    if isinstance(subject, GridItem):
        return finder.of_resource(subject.resource or subject.service)
    if isinstance(subject, LinkItem):
        return finder.of_link(subject.number)
    if isinstance(subject, RingEvent):
        return finder.of_event(subject)
    if isinstance(subject, FindingKey) and (finding := find_selected((*findings, *state.ring.findings), subject)):
        return finder.of_finding(finding)
    if isinstance(subject, str) and subject in state.node_names:
        return finder.of_nodes([subject])
    return finder.of_nodes(())


def looking_keys(console: Session, focus: LogFocus | None, step: Remedy | None = None) -> Sequence[KeyBinding]:
    """Return the keys for the logs and the shell. The shell offers the commands of a manual `step`."""
    about = "show what all programs have logged"
    logs = KeyBinding("o", "logs", partial(console.show_logs, focus), about, "" if focus else _NO_STATE)
    return logs, shell_key(console, focus.nodes if focus else (), step)


def shell_key(console: Session, nodes: Sequence[str], step: Remedy | None = None) -> KeyBinding:
    """Return the key that opens a shell on the node of a manual step, or else on the first of the nodes."""
    typed = _manual_command(step)
    if step is not None and step.node and (typed or step.node in nodes):
        nodes = [step.node]
    known = [name for name in nodes if name in console.state.node_names]
    if typed and step is not None and step.node not in (None, *known):
        typed = ""  # it is for another machine, such as the qnetd host
    node = next(iter(known), "")
    reason = "" if node else "Select a node, or a service that has one."
    if console.readonly:
        reason = READONLY_REASON
    start = partial(console.background.start, partial(_run_shell, console, node, typed))
    about = "open a root shell on the node"
    label = f"shell on {short_name(node)}" if node else "shell"
    return KeyBinding("exclamation_mark", label, start, about, reason)


def _manual_command(step: Remedy | None) -> str:
    """Other users can read the arguments of ssh, so a command with a secret is not offered."""
    if step is None or step.is_automatic:
        return ""
    line = " && ".join(step.manual_commands)
    return "" if REDACTED in redact(line) else line


async def _run_shell(console: Session, node: str, typed: str) -> None:
    connections = await console.workflow.shells.connections()
    try:
        with tempfile.NamedTemporaryFile("r", prefix="corotui-", errors="replace") as log:
            code = await console.run_in_foreground(await connections.shell_command(node, typed, Path(log.name)))
            errors = log.read(_MAX_LOG).strip().splitlines()
    except ConsoleEndedError:
        return
    except OSError as error:
        raise UsageError(f"Cannot open a shell on {node}: {os_error_text(error)}.", changed="") from None
    console.request_frame()
    if code == _SSH_FAILED and (reason := ssh_failure(errors)):
        raise NodeUnreachableError(f"ssh has failed: {excerpt(reason, 200)}", node=node, stage="connect")
