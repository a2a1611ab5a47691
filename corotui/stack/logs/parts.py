"""Find the output of status commands and corosync.conf in a text that may also have logs and prose. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.logs.formats import MAX_LINE, split_message
from corotui.stack.logs.text_input import decode_line, without_decoration

_MARKERS = (
    *(
        b"uorum information",
        b"Quorate:",
        b"ed votes:",
        b"Nodeid",
        b"Local node ID",
        b"LINK ID",
        b"RING ID",
        b"Loaded: ",
    ),
    *(b"Current DC", b"ine: [", b"INE: [", b"UNCLEAN", b": standby", b"esources:", b"ctions:", b"): call=", b"(ocf:"),
    *(b"(stonith:", b"(systemd:", b" Set: ", b" returned '", b"Node List", b"Attributes:", b"totem", b"<summary"),
    *(b"Summary:", b"be executed (", b"primitive ", b"(class="),
)
"""Each part contains one of these."""
_UNTIMED_LINE = regex(rb"\n(?![A-Z][a-z]{2} [ 0-9]{2} [0-9]|[0-9]{4}-[0-9]{2}-).*")
_QUOTING = regex(r"^(?: {0,3}>)+")
_PROMPT = regex(r"(?:\[?\w[\w.-]*[@:][^#$]{0,80})?[#$](?: |$)|```")
_SECTION = r"(?:totem|nodelist|quorum|logging|system|resources|service|amf|aisexec|qb|uidgid|nozzle)\s*\{"
_MAX_INTERRUPTION = 3  # lines


class PartKind(Enum):
    """What a part of a text is."""

    QUORUM = auto()
    LINKS = auto()
    PACEMAKER = auto()
    PACEMAKER_XML = auto()
    UNIT = auto()
    CONF = auto()
    CIB_TEXT = auto()
    """The output of `pcs config` or `crm configure show`."""


@dataclass(frozen=True, slots=True)
class TextPart:
    """The output of one command, or one file."""

    kind: PartKind
    source: str
    lines: tuple[str, ...]
    """Without the quoting of a mail, but with their indentation."""

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"


class _Form:
    def __init__(self, kind: PartKind, *, start: str, body: str, once: str) -> None:
        self.kind = kind
        self.start = re.compile(start)
        """A line with which the output, or a useful part of it, begins."""
        self.body = re.compile(f"{start}|{body}")
        self.once = re.compile(once)
        """A line that is printed once. If it repeats, the output of another node has begun."""


_FORMS = (
    _Form(
        PartKind.QUORUM,
        start=r"(?:Cluster|Quorum|Votequorum|Membership) information$|Quorate:\s|Expected votes:\s|Nodeid\s+Votes",
        body=r"-+$|(?!Error)[A-Z][A-Za-z ]{2,20}:(?:\s|$)|(?:0x[0-9a-f]+|[0-9]+)\s|Nodeid\s",
        once=r"\w+ information$|Quorate:",
    ),
    _Form(
        PartKind.LINKS,
        start=r"Printing (?:link|ring) status|Local node ID -?[0-9]|(?:LINK|RING) ID [0-9]",
        body=r"(?:addr|id|status)\s*[=:]|node(?:id)?:?\s+[0-9]|LINK: [0-9]",
        once=r"Printing|Local node ID",
    ),
    _Form(
        PartKind.PACEMAKER,
        start=r"Cluster name: |Cluster Summary:|Status of pacemakerd:|Node (?:List|Attributes):|Migration [Ss]ummary:"
        r"|(?:Full [Ll]ist of|Active) [Rr]esources:|(?:Failed|Pending) (?:Resource |Fencing )?[Aa]ctions:"
        r"|(?:[*-] +)?(?:Stack: |Current DC: |(?:Online|OFFLINE): \[|(?:Clone|Master/Slave) Set: |Resource Group: "
        r"|Node:? \S+(?: \(\w+\))?: (?:UNCLEAN|standby|pending|maintenance|online|OFFLINE)"
        r"|\S+\s+\((?:ocf|stonith|systemd|lsb|service):\S+\):|\S+_\d+ on \S+ '"
        r"|\S+ (?:\S+-interval )?\w+ on \S+ (?:returned '|could not be executed))",
        body=r"[*+] |\*\*\*|\d+ (?i:nodes?|resources?) |Last (?:updated|change)|Version: |[\w ()]+: \[ |=+$|WARNINGS:"
        r"|(?:WARNING: )?[Nn]o (?:stonith|(?:in)?active res|resources)|The cluster will not|.*last-rc-change|exitreason"
        r"|queued=|\S+_\d+ \(node=|\S+: migration-threshold|(?:Daemon|PCSD) Status:|\S+: (?:\w+/\w+abled|Online)$"
        r"|(?:Inactive [Rr]esources|Fencing History|Tickets|Operations):|(?:Remote|Guest)Node|(?:\w+ )?[Cc]ontainer",
        once=r"Cluster name:|Cluster Summary:|Status of pacemakerd:|(?:\* )?(?:Stack|Current DC):|Full [Ll]ist",
    ),
    _Form(
        PartKind.PACEMAKER_XML,
        start=r"(?:<\?xml[^>]*>)?<(?:crm_mon|pacemaker-result)\b",
        body=r"<|[\w-]+=\"",
        once=r"<crm_mon|<pacemaker-result",
    ),
    _Form(
        PartKind.UNIT,
        start=r"(?:\S )?[\w@.-]+\.service(?: - |$)",
        body=r"Loaded: |Active: ",
        once=r"(?=.*\.service - )",
    ),
    _Form(
        PartKind.CIB_TEXT,
        start=r"primitive \S+ \S+(?: \\$|$| params | op )|Resource: \S+ \(class=",
        body=r"(?:op|params|meta|group|clone|ms|location|colocation|order|property|\w+_defaults) |[\w :-]+=\S",
        once=r"(?!)",
    ),
    _Form(PartKind.CONF, start=_SECTION, body=r"\w+\s*\{|\}|[a-z]\w*\s*:|#", once=r"totem|nodelist"),
)
_ANY_START = regex("|".join(form.start.pattern for form in _FORMS))


def split_parts(source: str, data: bytes) -> tuple[list[TextPart], bytes]:
    """Return the parts of a text, and the text with empty lines in their place."""
    cleaned = without_decoration(data)
    untimed = b"".join(_UNTIMED_LINE.findall(b"\n" + cleaned))
    if not any(marker in untimed for marker in _MARKERS):
        return [], data
    lines = cleaned.splitlines(keepends=True)
    texts = [_QUOTING.sub("", decode_line(line)).rstrip() for line in lines]
    plain = [text[:MAX_LINE].strip() for text in texts]
    parts = []
    start = 0
    while start < len(lines):
        form = _form_starting(plain[start])
        if form is None:
            start += 1
            continue
        own = _own_lines(form, plain, start)
        end = own[-1] + 1
        parts.append(TextPart(form.kind, source, tuple(texts[start:end])))
        for number in (*own, *(number for number in range(start, end) if not plain[number])):
            lines[number] = b"\n"
        start = end
    return parts, b"".join(lines) if parts else data


def _form_starting(line: str) -> _Form | None:
    if not _ANY_START.match(line):
        return None
    return next(form for form in _FORMS if form.start.match(line))


def _own_lines(form: _Form, lines: Sequence[str], start: int) -> list[int]:
    """Return the numbers of the lines of a part. A few other lines, such as wrapped ones, may be among them."""
    own: list[int] = []
    seen = set()
    interruption = depth = 0
    for number in range(start, len(lines)):
        line = lines[number]
        if not line or (form.kind is PartKind.CONF and line.startswith("#")):
            continue
        once = form.once.match(line)
        is_other = _PROMPT.match(line) or _form_starting(line) not in (None, form) or split_message(line).stamp
        if own and (is_other or (once and once[0] in seen) or interruption > _MAX_INTERRUPTION):
            break
        if form.kind is PartKind.CONF and depth <= 0 and not line.endswith(("{", "}")) and own:
            break
        depth += line.count("{") - line.count("}")
        if once:
            seen.add(once[0])
        interruption += 1
        if form.body.match(line):
            own.append(number)
            interruption = 0
    return own
