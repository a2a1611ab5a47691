"""Find the output of status commands and corosync.conf in a text that may also have logs and prose. Pure."""

import re
from collections import Counter
from collections.abc import Sequence
from enum import Enum, auto
from typing import Final

from corotui.classes import dataclass
from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.pasted.prompts import read_prompt
from corotui.logs.pasted.restoring import OutputLine, greatest_widths, joined, may_continue, restored_lines
from corotui.logs.pasted.separators import is_filler
from corotui.logs.text_input import without_decoration
from corotui.patterns import regex

_MARKERS = (
    *(b"uorum information", b"Quorate:", b"ed votes:", b"Nodeid", b"Local node ID", b"LINK ID", b"RING ID"),
    *(b"Current DC", b"ine: [", b"INE: [", b"UNCLEAN", b": standby", b"esources:", b"ctions:", b"): call=", b"(ocf:"),
    *(b"(stonith:", b"(systemd:", b" Set: ", b" returned '", b"Node List", b"Attributes:", b"<summary", b"Summary:"),
    *(b"be executed (", b"primitive ", b"(class=", b"n Constraints:", b"totem", b"nodelist", b"Loaded: "),
    *(b"ring0_addr", b"corosync_votequorum", b"inet ", b"127.0."),
    *(b"ActiveState=", b"lrm ", b"quorum OK", b"quorum No", b"service vm:", b"service ct:"),
)
"""Each part contains one of these."""
_UNTIMED_LINE = regex(rb"\n(?![A-Z][a-z]{2} [ 0-9]{2} [0-9]|[0-9]{4}-[0-9]{2}-)(.*)")
STATUS_MARKER: Final = b"Current DC: "
"""Marks a status even if each of its lines begins with a time, as in a log."""
_PROMPT = regex(r"(?:\[?\w[\w.-]*[@:][^#$]{0,80})?[#$](?: |$)|```")
_SECTION = r"(?:totem|nodelist|node|quorum|logging|system|resources|service|amf|aisexec|qb|uidgid|nozzle)\s*\{"
_ELISION = regex(r"(?im)\.\.\.|…|<[\w -]+>|\bx{1,3}\.|\.x{1,3}\b|\*\*|\.\*")
_REMARK = regex(r"[A-Z].{0,100} [a-z]+ .{0,100}[a-z]:")
"""A sentence that introduces another output."""
_LABEL = regex(r"(?:[Oo]n|[Ff]rom) (?:node |host )?([a-z][\w.-]{0,60}):")
_MAX_LABELED = 400  # lines that are searched for the name in a label
_NODE_STATE = regex(
    r"(?:[*-] +)?(?:(?:Online|OFFLINE): \[([^\]]+)"
    r"|Node:? ([^\s:]+)(?: \(\w+\))?: (?:UNCLEAN|standby|pending|maintenance|online|OFFLINE))"
)
_XML_ENDS = ("</pacemaker-result>", "</crm_mon>")
_MAX_INTERRUPTION = 3  # lines
_MAX_WRAPS = 12
_CONF_REACH = 1 << 16  # bytes before a section that can belong to the same file
_LONG_LINE = 30  # characters
_STATUS_WORDS = frozenset(
    (
        *("partition", "with", "WITHOUT", "quorum", "(version", "-", "[", "]", "on", "Started", "Stopped", "FAILED"),
        *("Master", "Slave", "Promoted", "Unpromoted", "(disabled)", "(unmanaged)", "(blocked)", "(promotable):"),
    )
)


class PartKind(Enum):
    """What a part of a text is."""

    QUORUM = auto()
    LINKS = auto()
    PACEMAKER = auto()
    PACEMAKER_XML = auto()
    UNIT = auto()
    UNIT_PROPERTIES = auto()
    """The output of `systemctl show`."""
    PROXMOX_HA = auto()
    """The output of `ha-manager status`."""
    CONF = auto()
    CIB_TEXT = auto()
    """The output of `pcs config` or `crm configure show`."""
    ADDRESSES = auto()
    """The output of `ip addr` or `ifconfig`."""
    HOSTS = auto()


@dataclass(frozen=True, slots=True)
class TextPart:
    """The output of one command, or one file."""

    kind: PartKind
    source: str
    lines: tuple[str, ...]
    """As the command printed them. Empty lines stand in for the rest of a line that was wrapped."""
    offset: int = 0
    """The number of lines before it in its file."""
    host: str = ""
    """The host in the shell prompt or the label before it."""

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"

    @property
    def is_whole_conf(self) -> bool:
        """True for a corosync.conf that is not a fragment and has no placeholders."""
        if self.kind is not PartKind.CONF or self.source.endswith("corosync.conf"):
            return self.kind is PartKind.CONF
        text = re.sub(r"(?m)^\s*#.*", "", self.text)
        sections = re.findall(r"(?m)^\s*(totem|nodelist|quorum|logging)\s*\{", text)
        return "totem" in sections and len(sections) > 1 and not is_elided(text)


def is_elided(text: str) -> bool:
    """True if a person has replaced a part of a configuration with dots or a placeholder."""
    return _ELISION.search(text) is not None


class _Form:
    def __init__(
        self, kind: PartKind, *, start: str, body: str, once: str, rest: str = "(?!)", head: str = "(?!)"
    ) -> None:
        self.kind = kind
        self.start = re.compile(start)
        """A line with which the output, or a useful part of it, begins."""
        self.body = re.compile(f"{start}|{body}")
        self.once = re.compile(once)
        """A line that is printed once. If it repeats, the output of another node has begun."""
        self.rest = re.compile(rest)
        """Text that can only continue the line before it."""
        self.head = re.compile(head)
        """A line that is printed before the content. After it, the line begins the output of another node."""


_FORMS = (
    _Form(
        PartKind.QUORUM,
        start=r"(?:Cluster|Quorum|Votequorum|Membership) information$|Quorate:\s|Expected votes:\s|Nodeid\s+Votes",
        body=r"-+$|(?:0x[0-9a-f]+|[0-9]+)\s+[0-9]|Nodeid\s|(?:Name|Date|Transport|Secure auth|Flags|Version|Ring ID"
        r"|Ports Bound|(?:Nodes?|Quorum|Config|Cluster|Highest|Total|Membership|Active|Multicast)(?: \w+)?):(?:\s|$)",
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
        body=r"[*+] |- (?!partition)|\*\*\*|\d+ (?i:nodes?|resources?) |Last (?:updated|change)|Version: "
        r"|[\w ()]+: \[ |=+$|WARNINGS:"
        r"|(?:WARNING: )?[Nn]o (?:stonith|(?:in)?active res|resources)|The cluster will not"
        r"|\S+_\d+ \(node=|\S+: migration-threshold|(?:Daemon|PCSD) Status:|\S+: (?:\w+/\w+abled|Online)$"
        r"|(?:Inactive [Rr]esources|Fencing History|Tickets|Operations):|(?:Remote|Guest)Node|(?:\w+ )?[Cc]ontainer",
        once=r"Cluster name:|Cluster Summary:|Status of pacemakerd:|(?:[*-] )?(?:Stack|Current DC):|Full [Ll]ist"
        r"|Node List:|Active [Rr]esources:",
        rest=r".*last-rc-change|exitreason|queued=|status=",
        head=r"Cluster name:|Cluster Summary:|Status of pacemakerd:|(?:[*-] +)?(?:Stack|Current DC): ",
    ),
    _Form(
        PartKind.PACEMAKER_XML,
        start=r"(?:<\?xml[^>]*>)?<(?:crm_mon|pacemaker-result)\b",
        body=r"<",
        once=r"<crm_mon|<pacemaker-result",
        rest=r".*(?:\"|>$)",
    ),
    # The exit codes of corosync stay in the text, where the dictionary explains them. Those of other units must not.
    _Form(
        PartKind.UNIT,
        start=r"(?:\S )?corosync\.service(?: - |$)",
        body=r"Loaded: |Active: ",
        once=r"(?=.*\.service - )",
    ),
    _Form(
        PartKind.UNIT,
        start=r"(?:\S )?[\w@.-]+\.service(?: - |$)",
        body=r"Loaded: |Active: |Process: |Main PID: ",
        once=r"(?=.*\.service - )",
    ),
    _Form(
        PartKind.UNIT_PROPERTIES,
        start=r"Id=\S+\.service$|(?:Load|Active)State=",
        body=r"[A-Z][A-Za-z]+=",
        once=r"Id=|ActiveState=",
    ),
    _Form(
        PartKind.PROXMOX_HA,
        start=r"quorum (?:OK$|No quorum on node)|(?:master|lrm) [\w.-]+ \(|service (?:vm|ct):[0-9]+ \(",
        body=r"fencing \w+",
        once=r"quorum |master ",
    ),
    _Form(
        PartKind.CIB_TEXT,
        start=r"primitive \S+ \S+(?: \\$|$| params | op )|Resource: \S+ \(class=|Location Constraints:",
        body=r"(?:op|params|meta|group|clone|ms|location|colocation|order|property|\w+_defaults) |[\w :-]+=\S"
        r"|[Rr]esource[: ]|\w+ Constraints:|.*\(id: ?\S+\)$"
        r"|(?:Meta )?Attributes:|Operations:|[a-z_-]+: \S+-interval-\S+$",
        once=r"(?!)",
    ),
    _Form(
        PartKind.ADDRESSES,
        start=r"\d+: \S+(?:: <[A-Z_,-]*>|\s+inet6? )|\S+: flags=\d+<|lo\s+UNKNOWN\s|inet 127\.0\.0\.1\b",
        body=r"inet6? |link/|(?:valid_lft|altname|ether|loop|[RT]X) |\S+\s+(?:UP|DOWN|UNKNOWN|LOWERLAYERDOWN)\b",
        once=r"1: lo: |lo\s+UNKNOWN|lo: flags",
    ),
    _Form(
        PartKind.HOSTS,
        start=r"127\.0\.0\.1\s+(?:\S+\s+)*localhost|127\.0\.[1-9]\.\d+\s+[\w.-]+(?:\s+[\w.-]+)?$",
        body=r"(?:\d+\.\d+\.\d+\.\d+|[0-9a-f]*:[0-9a-f:]+)\s+\w",
        once=r"127\.0\.0\.1\s+localhost\b",
    ),
    _Form(PartKind.CONF, start=_SECTION, body=r"\w+\s*\{|\}|[a-z]\w*\s*:|#", once=r"totem|nodelist"),
)
_ANY_START = regex("|".join(form.start.pattern for form in _FORMS))


def split_parts(source: str, data: bytes) -> tuple[list[TextPart], bytes]:
    """Return the parts of a text, and the text with empty lines in their place."""
    cleaned = without_decoration(data)
    untimed = b"\n".join(untimed_lines(cleaned))
    if not any(marker in untimed for marker in _MARKERS) and STATUS_MARKER not in cleaned:
        return [], data
    lines = restored_lines(cleaned)
    plain = [line.text[:MAX_LINE].strip() for line in lines]
    parts = []
    remaining = Counter(line.numbers.start for line, text in zip(lines, plain, strict=True) if text)
    physical = cleaned.splitlines(keepends=True)
    start = 0
    host = ""
    while start < len(lines):
        form = _form_starting(plain[start])
        if form is None:
            if prompt := read_prompt(plain[start]):
                host = prompt.host
            elif (label := _LABEL.fullmatch(plain[start])) and _is_node(label[1], plain):
                host = label[1]
            start += 1
            continue
        own = _own_lines(form, plain, start)
        continuing = _continuing_lines(form, lines, plain, own)
        end = max((*own, *continuing)) + 1
        texts = joined(lines[start:end], {index - start for index in continuing}, _STATUS_WORDS)
        parts.append(TextPart(form.kind, source, tuple(texts), lines[start].numbers.start, host))
        host = ""  # the next output may be from another terminal
        for index in (*own, *continuing, *(index for index in range(start, end) if not plain[index])):
            numbers = lines[index].numbers
            remaining[numbers.start] -= bool(plain[index])
            if not remaining[numbers.start]:  # one line of a web page can also hold a log
                physical[numbers.start : numbers.stop] = [b"\n"] * len(numbers)
        start = end
    return parts, b"".join(physical) if parts else data


def untimed_lines(data: bytes) -> list[bytes]:
    """Return the lines that do not begin with a time in one of the common forms."""
    return _UNTIMED_LINE.findall(b"\n" + data)


def find_conf(data: bytes, *, is_whole: bool = True) -> bytes | None:
    """Return the first corosync.conf in a text. Without `is_whole`, its nodelist is enough."""
    position = data.find(b"totem {" if is_whole else b"nodelist {")
    if position < 0:
        return None
    parts, _ = split_parts("", data[max(0, position - _CONF_REACH) : position + 4 * _CONF_REACH])
    confs = (part for part in parts if part.is_whole_conf or (not is_whole and part.kind is PartKind.CONF))
    return next((part.text.encode() for part in confs), None)


def _form_starting(line: str) -> _Form | None:
    if not _ANY_START.match(line):
        return None
    return next(form for form in _FORMS if form.start.match(line))


def _own_lines(form: _Form, lines: Sequence[str], start: int) -> list[int]:
    """Return the numbers of the lines of a part. A few other lines, such as wrapped ones, may be among them."""
    own: list[int] = []
    seen: set[str] = set()
    has_content = False
    interruption = wraps = depth = 0
    for number in range(start, len(lines)):
        line = lines[number]
        if not line or (form.kind is PartKind.CONF and line.startswith("#")) or _is_comment_of_hosts(form, line):
            continue
        unique = _unique_facts(form, line)
        is_other_output = not seen.isdisjoint(unique) or (has_content and form.head.match(line))
        is_remark = _REMARK.fullmatch(line) and not form.body.match(line)
        is_interrupted = is_remark or interruption > _MAX_INTERRUPTION or wraps > _MAX_WRAPS
        if own and (_begins_other_text(form, line) or is_other_output or is_interrupted):
            break
        if own and lines[own[-1]].startswith(_XML_ENDS):
            break
        if form.kind is PartKind.CONF and depth <= 0 and not line.endswith(("{", "}")) and own:
            break
        depth += line.count("{") - line.count("}")
        seen.update(unique)
        has_content = has_content or bool(form.start.match(line) and not form.head.match(line))
        if form.body.match(line):
            own.append(number)
            interruption = wraps = 0
        elif len(lines[number - 1]) >= _LONG_LINE:
            wraps += 1
        else:
            interruption += 1
    return own


def _unique_facts(form: _Form, line: str) -> list[str]:
    """Return what a line states that one output states only once, such as the state of a node."""
    once = form.once.match(line)
    facts = [once[0]] if once else []
    if form.kind is PartKind.PACEMAKER:
        facts += _listed_nodes(line)
    return facts


def _listed_nodes(line: str) -> list[str]:
    match = _NODE_STATE.match(line)
    return (match[1] or match[2]).split() if match else []


def _is_node(name: str, lines: Sequence[str]) -> bool:
    """True unless the word of a label is more likely one of ordinary English, as in "On Monday:"."""
    return any(map(str.isdigit, name)) or any(name in _listed_nodes(line) for line in lines[:_MAX_LABELED])


def _is_comment_of_hosts(form: _Form, line: str) -> bool:
    """A command after a bare prompt looks the same, but its output then ends the part."""
    return form.kind is PartKind.HOSTS and line.startswith("#")


def _begins_other_text(form: _Form, line: str) -> bool:
    return bool(_PROMPT.match(line) or _form_starting(line) not in (None, form) or split_message(line).stamp)


def _continuing_lines(form: _Form, lines: Sequence[OutputLine], plain: Sequence[str], own: Sequence[int]) -> set[int]:
    """Return the numbers of the lines that are the rest of a wrapped line of the part."""
    firsts = [*own, *(number for number in range(own[0], own[-1]) if plain[number].startswith("#"))]
    widths = greatest_widths(lines[number] for number in firsts)
    if form.kind is PartKind.CONF:
        firsts = firsts[len(own) :]  # any other bare word is an error in the file
    elif form.kind is PartKind.HOSTS:
        firsts = []  # the words of a remark would count as names
    continuing = set()
    for first in firsts:
        for number in range(first + 1, min(first + 1 + _MAX_WRAPS, len(lines))):
            text = plain[number]
            if not text or is_filler(text) or form.body.match(text) or _begins_other_text(form, text):
                break
            is_sentence = number > own[-1] and _is_sentence(text)
            is_wrapped = not is_sentence and may_continue(lines[number - 1], lines[number], widths)
            if not is_wrapped and not form.rest.match(text):
                break
            continuing.add(number)
    return continuing


def _is_sentence(text: str) -> bool:
    """True for what is more likely a remark or a message after an output than the rest of its last line."""
    first = text.split()[0]
    return bool(split_message(text).program) or first.endswith(":") or (first.istitle() and first not in _STATUS_WORDS)
