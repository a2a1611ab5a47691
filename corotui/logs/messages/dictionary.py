"""Types and loader for the message dictionary.

The entries are in the TOML files of this directory, one table per message key. `severity` and `means` are required. The
other keys are the fields of `Message`, except that the templates are listed under `text`.
"""

import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any, Literal

from corotui.classes import dataclass
from corotui.cluster.subject import Part
from corotui.conf.version import Version, version_or_none
from corotui.patterns import regex

_PLACEHOLDER = regex(r"\{(\w+)\}")


@dataclass(frozen=True, slots=True)
class TemplateMatch:
    """The result of matching a template against a log line."""

    sentence: str
    """The matched part of the line. If the template ends with a placeholder, this extends to the end of the line."""
    values: Mapping[str, str]
    """The text that matched each placeholder, by placeholder name."""


class Template:
    """A log message pattern with `{name}` placeholders."""

    def __init__(self, text: str) -> None:
        parts = _PLACEHOLDER.split(text)  # literal text alternates with placeholder names
        self.text = text
        self.length = sum(map(len, parts[::2]))
        """Number of literal characters in the template. Among matching templates, the longest is the most specific."""
        self.fixed = parts[::2]
        """The literal text around the placeholders."""
        self._names = parts[1::2]
        self.longest = max(self.fixed, key=len)
        """The longest literal part of the template, used to skip log lines that cannot match."""

    def match(self, line: str) -> TemplateMatch | None:
        """Return the first match in `line`, or None."""
        start = end = line.find(self.fixed[0])
        if start < 0:
            return None
        end += len(self.fixed[0])
        values: dict[str, str] = {}
        for name, fixed in zip(self._names, self.fixed[1:], strict=True):
            value_end = line.find(fixed, end) if fixed else len(line)
            if value_end < 0:
                return None
            values[name] = line[end:value_end].strip()
            end = value_end + len(fixed)
        return TemplateMatch(line[start:end], values)


MessageSeverity = Literal["error", "warning", "info"]
Prevented = Literal["start", "reload", "ring"]
Duration = Literal["run", "boot", "cluster", "moment"]
MessageRole = Literal["", "end", "consequence"]


@dataclass(frozen=True, slots=True)
class Message:
    """A dictionary entry for a message from the cluster stack, systemd or the kernel."""

    key: str
    """The unique key of the entry, such as "token-late". For a numeric code, its kind and number, such as "exit 8"."""
    source: str
    """The component that logs the message."""
    templates: tuple[Template, ...]
    """The wordings of the message in all releases. Empty for an exit or error code that has no log message."""
    severity: MessageSeverity
    """The severity of the message. Messages with severity "info" also occur in a healthy cluster."""
    means: str
    """The explanation of the message that is shown to the user."""
    causes: tuple[str, ...] = ()
    """Typical causes of the message, most common first."""
    next_steps: tuple[str, ...] = ()
    """Suggested checks or fixes."""
    since: Version | None = None
    """The first release that logs the message, or None if even the oldest known release logs it."""
    until: Version | None = None
    """The first release that no longer logs the message, or None if the latest release still logs it."""
    findings: tuple[str, ...] = ()
    """Codes of the doctor's findings that this message is evidence for, most common first."""
    prevents: tuple[Prevented, ...] = ()
    """The operations that fail because of this problem: startup, reload, or forming a membership ("ring")."""
    part: Part = Part.OTHER
    """What has failed, unless `findings` or a prevented start implies it. The TOML files have it in lower case."""
    role: MessageRole = ""
    """The role of the message: "end" if it reports how the service exited, "consequence" if it repeats a failure.

    The role is "" for all other messages.
    """
    is_general: bool = False
    """True if the message wraps another message. The more specific entry for the wrapped message takes precedence."""
    is_harmless_error: bool = False
    """True for a routine message that the program may log as an error. Any other routine entry rejects such a line."""
    is_incident: bool = False
    """True if the message belongs to an incident that `corotui why` can reconstruct."""
    is_lasting: bool = False
    """True if the problem remains although the message is not repeated, so the doctor reports a single line."""
    ended_by: tuple[str, ...] = ()
    """The keys of the messages after which this message no longer applies."""
    ended_by_events: tuple[str, ...] = ()
    """The kinds of log events after which this message no longer applies, if they are about the same subject."""
    lasts: Duration = "run"
    """How long the problem lasts unless a line ends it.

    "run": until the daemon restarts or the host boots. "boot": until the host boots. "cluster": also beyond that,
    because the other nodes know it too. "moment": the message reports an occurrence, and its advice is about the cause.
    """
    events: tuple[str, ...] = ()
    """The kinds of log events that this entry explains, also in wordings that only the table of events has."""
    event_ok: bool | None = None
    """Set if the entry explains only the successes or only the failures among those events."""
    discards: Literal["", "crypto", "source"] = ""
    """Why corosync discards a packet that has arrived: it cannot decrypt it, or does not accept its source."""
    file: str = ""
    """The name of the TOML file that has the entry, without its extension."""

    @property
    def is_significant(self) -> bool:
        """True if the message is neither routine nor a mere consequence of an earlier failure."""
        return self.severity != "info" and self.role != "consequence"

    @property
    def source_and_releases(self) -> str:
        """The component that logs the message, with the range of releases."""
        releases = [f"since {self.since}" if self.since else "", f"before {self.until}" if self.until else ""]
        return " ".join(filter(None, (self.source, *releases)))

    def describe(self) -> tuple[str, ...]:
        """Return the explanation, the typical causes and the next steps, one per line."""
        return (
            self.means,
            *(f"common cause: {cause}" for cause in self.causes),
            *(f"next step: {step}" for step in self.next_steps),
        )

    def to_json(self) -> dict[str, object]:
        return {
            "key": self.key,
            "source": self.source,
            "texts": [template.text for template in self.templates],
            "severity": self.severity,
            "means": self.means,
            "causes": list(self.causes),
            "next": list(self.next_steps),
            "since": None if self.since is None else str(self.since),
            "until": None if self.until is None else str(self.until),
            "findings": list(self.findings),
        }


@dataclass(frozen=True, slots=True)
class ExplainedMessage:
    """A log line or code together with its dictionary entry."""

    message: Message
    sentence: str = ""
    """The part of the log line that matched the dictionary entry, or "" if an exit or error code was looked up."""
    values: Mapping[str, str] = frozendict()
    """The text that matched each placeholder."""

    @property
    def title(self) -> str:
        """The matched text of a log line, or the kind, number and name of a code, such as "error 11, CS_ERR_ACCESS"."""
        if self.sentence:
            return self.sentence
        text = self.message.templates[0].text if self.message.templates else ""
        return ", ".join(filter(None, (self.message.key if " " in self.message.key else "", text)))

    @property
    def subject(self) -> str:
        """The path, name or number that the message refers to, or ""."""
        return self.values.get("what", "")


SOURCES = {
    "startup": "corosync",
    "ring": "corosync",
    "knet": "knet",
    "reload": "corosync",
    "quorum": "votequorum",
    "ipc": "corosync",
    "qdevice": "qdevice",
    "systemd": "systemd",
    "codes": "corosync",
    "pacemaker": "pacemaker",
    "sbd": "sbd",
    "dlm": "dlm_controld",
    "proxmox": "pmxcfs",
    "kernel": "kernel",
    "status": "pacemaker",
}
"""The default `source` of the entries in each TOML file."""


@cache
def load_messages() -> tuple[Message, ...]:
    """Return all entries of the message dictionary, in file order."""
    return tuple(
        _message(key, {"source": source, "file": name, **entry})
        for name, source in SOURCES.items()
        for key, entry in tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text("utf-8")).items()
    )


def _message(key: str, entry: dict[str, Any]) -> Message:
    fields: dict[str, Any] = {name: tuple(value) if isinstance(value, list) else value for name, value in entry.items()}
    fields |= {name: version_or_none(fields[name]) for name in ("since", "until") if name in fields}
    if "part" in fields:
        fields["part"] = Part[fields["part"].upper()]
    return Message(key, templates=tuple(map(Template, fields.pop("text", ()))), **fields)
