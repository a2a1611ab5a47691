"""Remove the values from log lines. The cluster's own messages stay complete enough to be recognized again."""

from dataclasses import replace
from typing import Any

from corotui.cluster.masked_values import ValueMask
from corotui.cluster.masking import MASK
from corotui.cluster.redaction import redact
from corotui.logs.formats import parse_line
from corotui.logs.kinds import LogKind
from corotui.logs.messages.scope import explain_logged, is_stack_program
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.recognize import diagnostic_event, message_event
from corotui.logs.sudo_commands import without_secrets
from corotui.patterns import regex

_COROSYNC_PROGRAMS = ("corosync", "corosync-qdevice", "corosync-qnetd")
_SUBSYSTEM = regex(r"\s*\[(?:TOTEM|KNET|MAIN|QUORUM|VOTEQ|SERV|CFG|CPG|CMAP|QB|WD) *\]")
_BEFORE_RELAYED = regex(
    r"(?:output|stderr|stdout):? ?[\[)]|exit.?reason[=:]|Unexpected result \("
    r"|(?:Result of|Operation) .{1,300}?(?:: [\w ]{1,40}|returned -?\d+|with result -?\d+) \("
)
"""What precedes an agent's output or exit reason in a message of Pacemaker."""
_UNIT = regex(r"(?<![\w@.-])[\w.-]+(?:@[\w.-]+)?\.(?:service|mount|socket|timer|target)\b")
_LOGGED_COMMAND = regex(r"(?<=\bCOMMAND=).*")
_REST_OF_COMMAND = regex(r"(?<=\(command continued\) ).*")  # sudo splits a long command
_RECORDS = (LogKind.PACKAGE_CHANGED, LogKind.FILE_CHANGED, LogKind.CIB_CHANGED, LogKind.NODE_ATTRIBUTE)


def _is_record(value: object) -> bool:
    """True for an event whose text corotui has written, from names, versions and the settings that may be shown."""
    return isinstance(value, LogEvent) and value.kind in _RECORDS


class LogMask(ValueMask):
    """A `ValueMask` for structures that contain log lines or events."""

    def _masked_object(self, value: Any) -> Any:  # Any: a dataclass
        if isinstance(value, LogLine):
            return replace(value, text=self._masked_message(value.program, value.text))
        if _is_record(value):
            return value
        evidence = getattr(value, "evidence", ())
        if evidence and all(map(_is_record, evidence)):
            self.trust(getattr(value, "detail", ""))  # the statement only repeats them
        if isinstance(value, LogEvent) and value.detail and value.detail in self.apply(value.line).text:
            self.trust(value.detail)  # it is a part of a known message
        return super()._masked_object(value)

    def _masked_text(self, text: str) -> str:
        return "\n".join(map(self._masked_line, redact(text).split("\n")))

    def _masked_line(self, line: str) -> str:
        parsed = parse_line(line)
        if parsed is None or not parsed.text or not line.endswith(parsed.text):
            return self._masked_message("corosync" if _SUBSYSTEM.match(line) else "", line)
        header = line.removesuffix(parsed.text)
        # Without a process ID, the "host" and the "program" can be the first words of an application's message.
        if parsed.pid is None:
            header = self.text_mask.text(header)
        return header + self._masked_message(parsed.program, parsed.text)

    def _masked_message(self, program: str, text: str) -> str:
        mask = self.text_mask
        event = message_event(program, text)
        if event is None or event.kind is LogKind.OTHER_COMMAND:
            text = _LOGGED_COMMAND.sub(lambda command: without_secrets(command[0], is_shell_line=False), text)
            text = _REST_OF_COMMAND.sub(MASK, text)
        if not (is_stack_program(program) or program in ("systemd", "kernel", "corotui")):
            return mask.text(text)
        if program == "systemd":
            mask.allow(_UNIT.findall(text))
        event = event or diagnostic_event(program, text)
        if event is None and explain_logged(program, text) is None:
            return mask.text(text)
        if program in _COROSYNC_PROGRAMS:
            return redact(text)  # corosync never sees the data of an application
        if event is not None:
            mask.allow(name for name in (event.target, event.actor, event.resource, event.device) if name)
        relayed = _BEFORE_RELAYED.search(text)
        end = relayed.end() if relayed else len(text)
        return mask.known_message(text[:end]) + mask.text(text[end:])
