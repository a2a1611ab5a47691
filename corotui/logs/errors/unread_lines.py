"""Account for each line of a text that is not a part of a known output: understood, harmless or unread. Pure."""

from collections.abc import Iterable
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt
from corotui.logs.errors.error_rating import rate
from corotui.logs.errors.known_lines import look_up_line
from corotui.logs.errors.last_errors import stated_gravity
from corotui.logs.errors.quotes import Gravity
from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.messages.scope import is_stack_program
from corotui.logs.pasted.prompts import read_prompt
from corotui.logs.pasted.prose import is_part_of_mail, is_prose
from corotui.logs.pasted.separators import is_separator
from corotui.patterns import regex

_MAX_KEPT = 20
_MAX_QUOTE = 160  # characters
_FURNITURE = regex(
    r"(?i)\W*$|(?:\S+: )?[#$+] |`[^`]+`$|\{\w+(?::[^}]*)?\}$|\[/?\w+\]$|</?\w+>$|\W?(?:\.\.\.|…|snip)\W?$|https?://\S+$|\S+@\S+$"
    r"|[^:=]{0,60}:$"
)
"""Rules, commands, markup and labels."""
_DETAIL = regex(
    r"(?:Docs|Main PID|Process|Tasks|Memory|Mem peak|CPU|CGroup|Drop-In|Invocation|TriggeredBy|IP|IO): |man:"
    r"|[├└│]|[|`]-[0-9]|Last (?:updated|change|login): |Hint: Some lines|Broadcast message from "
    r"|[\w.+-]+: [0-9][\w.+~:-]*[.-][\w.+~-]+(?: \(running .*)?$"
    r"|Result=success$|(?!Result=)[A-Z][a-z]+(?:[A-Z][A-Za-z]*)*="
)
"""The further lines of `systemctl status` and `systemctl show`, and the versions of packages."""
_STATE = regex(
    r"(?i)\b(?:dead|down|inactive|disabled|stopped|off(?:line)?|degraded|faulty?|fail\w*|errors?|unknown|unreachable|lost"
    r"|missing|standalone|diskless|inconsistent|outdated|disconnected|not (?:running|ok|ready|connected)|critical"
    r"|(?:health_)?(?:warn|err)\w*|(?:9[0-9]|100)%|aborted|killed|terminated|core dumped)(?!\w)|\[U*_[U_]*\]"
)
_DAMAGE = regex(
    r"(?i)\b(?:degraded|faulty|standalone|diskless|inconsistent|outdated|link (?:is )?down|active paths: 0)\b"
)
"""The states of storage and networks that count in the log of any program. Others, such as "stopped", are routine."""
_FIGURES = regex(r"(?:[\w/.:-]+\s+)(?:[0-9.,]+[KMGTB%i]{0,2}\s+){2,}\S+$|(?:[A-Za-z1][\w/%-]*\s+){2,}[a-z]+$")
"""A row of sizes, as from `df` and `free`, or its heading."""
_OUTPUT = regex(
    r"[\w.-]+=\S|(?:^|\s)[a-z][\w.-]*: ?[\w/]|(?i:^(?:\w+ )?(?:stat(?:e|us)|health|result)\s*:)"
    r"|\S(?:\t+| {2,})\S+(?:\t+| {2,})\S|^\| .* \| "
)
"""A setting, a field or a row of a table."""


class LineKind(Enum):
    """What corotui has made of a line."""

    UNDERSTOOD = auto()
    HARMLESS = auto()
    UNREAD = auto()
    SUSPICIOUS = auto()
    """Unread, and it looks like a status or an error."""
    UNKNOWN_MESSAGE = auto()
    """Unread, and a daemon of the cluster has logged it. The journal's text does not show the level of most daemons."""


@dataclass(frozen=True, slots=True)
class UnreadLines:
    """The lines that have not contributed to an answer."""

    count: int = 0
    suspicious_count: int = 0
    """The number of those that look like a status or an error. They could show a fault."""
    suspicious: tuple[str, ...] = ()
    """The first of those, redacted."""
    messages: tuple[str, ...] = ()
    """The first unknown messages of the cluster's daemons."""

    def adding(self, kind: LineKind, line: str) -> UnreadLines:
        """Return the account with one more line."""
        if kind in (LineKind.UNDERSTOOD, LineKind.HARMLESS):
            return self
        suspicious = _with_line(self.suspicious, line) if kind is LineKind.SUSPICIOUS else self.suspicious
        messages = _with_line(self.messages, line) if kind is LineKind.UNKNOWN_MESSAGE else self.messages
        return UnreadLines(self.count + 1, self.suspicious_count + (kind is LineKind.SUSPICIOUS), suspicious, messages)

    def to_json(self) -> dict[str, object]:
        return {"count": self.count, "suspicious": self.suspicious_count, "lines": [*self.suspicious, *self.messages]}


def _with_line(kept: tuple[str, ...], line: str) -> tuple[str, ...]:
    if len(kept) >= _MAX_KEPT:
        return kept
    quote = excerpt(" ".join(line.split()), _MAX_QUOTE)
    return kept if quote in kept else (*kept, quote)


def account_for(lines: Iterable[str], *, are_errors_quoted: bool) -> UnreadLines:
    """Return the unread lines of a text. An error is not quoted if there is no finding, or in a long text."""
    account = UnreadLines()
    for line in lines:
        account = account.adding(classify(line, are_errors_quoted=are_errors_quoted), line)
    return account


def classify(line: str, *, are_errors_quoted: bool) -> LineKind:
    """Return what corotui makes of a line."""
    text = line[:MAX_LINE].lstrip("> \t").rstrip()
    if is_separator(text) or read_prompt(text) or is_part_of_mail(text):
        return LineKind.HARMLESS
    known = look_up_line(line)
    if known.explanation is not None or known.event is not None:
        return LineKind.UNDERSTOOD
    message = split_message(line)
    if rate(message.program, message.text.strip()) is not None:
        return LineKind.UNDERSTOOD if are_errors_quoted else LineKind.SUSPICIOUS
    if message.program and _DAMAGE.search(message.text):
        return LineKind.SUSPICIOUS
    if message.program:
        return LineKind.UNKNOWN_MESSAGE if is_stack_program(message.program) else LineKind.UNREAD
    if stated_gravity(message.text) is Gravity.NONE:  # a notice, or a line for developers
        return LineKind.HARMLESS
    if _FURNITURE.match(text) or _DETAIL.match(text) or is_prose(text):
        return LineKind.HARMLESS
    if _STATE.search(text) or (_OUTPUT.search(text) and not _FIGURES.match(text)):
        return LineKind.SUSPICIOUS
    return LineKind.UNREAD
