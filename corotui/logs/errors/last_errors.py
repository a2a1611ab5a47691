"""Rank log messages by how well they explain a failure, without knowing the program that wrote them. Pure.

A message ranks by the level that it states, or else by its words. A message that names an error of the operating system
ranks higher, and one that only reports the failure itself ranks last.
"""

import re
from collections.abc import Iterable

from corotui.logs.errors.quotes import Gravity, Quote, Voice
from corotui.logs.formats import parse_line
from corotui.logs.model import JOURNAL
from corotui.patterns import regex

_MAX_LENGTH = 1000  # characters; bounds the time that the patterns can take


_LEVELS = {
    **dict.fromkeys(("emerg", "alert", "crit", "critical", "fatal", "panic"), Gravity.FATAL),
    **dict.fromkeys(("error", "err", "severe", "ocf-exit-reason"), Gravity.ERROR),
    **dict.fromkeys(("warning", "warn"), Gravity.WARNING),
    **dict.fromkeys(("notice", "info", "note", "debug", "statement", "context"), Gravity.NONE),
}
_NAMES = "|".join(_LEVELS)
# "ERROR: ", "[emerg] " and "[core:error] ", after at most a time, a process ID and a subsystem
_LEVEL = regex(
    rf"(?i).{{0,100}}?(?:(?<![\w./-])({_NAMES}):"
    rf"|\[(?:\w*:)?({_NAMES})\]|\blevel=({_NAMES})\b)"
)
_ROUTINE_LEVEL = regex(r".{0,100}?(?<![\w./-])LOG: ")
_BARE_LEVEL = regex(rf"(?:{_NAMES.upper()})(?= )")
_TIME = regex(r"[\[(]?(?:\d+:[A-Z] )?(?:[A-Za-z]{3} |[\d/.-]+[ T_]+){0,4}\d?\d:\d\d:\d\d[\d.,:+Z-]*(?: \d{4})?")
_CHUNK = regex(r"^\[\d+(?:-\d+)?\] ")  # PostgreSQL numbers the lines that it sends to syslog
_ESCAPED_SPACE = regex(r" ?(?:#01[0125])+")  # how rsyslog and pmxcfs write a tab or the end of a line
_DECORATION = regex(
    rf"(?i)(?:[\s\]):#*-]+|[A-Z]{{3,4}} (?=\[)|\[(?:(?:\w*:)?(?:{_NAMES})|\d+|pid [^\]]*)\]|\d+#\d+:|\d+ (?=\[)"
    rf"|(?:{_NAMES}|log):)+"
)
# strerror(3) and gai_strerror(3)
_SYSTEM_ERROR = regex(
    r"(?i)no such (?:file|device(?! or address)|process|user)|permission denied|not permitted|already in use"
    r"|cannot assign requested"
    r"|no space left|disk is full|quota exceeded|read-only file system|input/output error|i/o error"
    r"|(?:resource|target|is) busy"
    r"|too many open files|cannot allocate memory|out of memory|oom.kill|connection refused|no route to host"
    r"|network is unreachable|name or service not known|failure in name resolution|exec format error|bad interpreter"
    r"|command not found|not a directory|is a directory|stale file handle|segfault|segmentation fault"
    r'|avc: +denied|apparmor="denied"|blocked for more than'
)
_PROBLEM = regex(
    r"(?i)error(?!s?=)|(?<!on-)fail(?!over|back|ure-timeout)|fatal|panic"
    r"|cannot|can't|can not|could ?n[o']t|denied|no such|invalid|unable|refus|reject|in use"
    r"|\bnot (?:\w+ )?(?:found|exist|permitted|allowed|supported|installed|configured|valid|set|active|available)"
    r"|n't exist|missing|unknown|unrecognized|unexpected|busy|(?<![_-])timed? ?out\b(?!=|:? \(?\d)"
    r"|corrupt|exception|expired|mismatch|illegal"
    r"|malformed|incompatible|insufficient|exceed|\bmust\b|\bbad\b|\bwrong\b|\babort|unmet condition|is masked"
    r"|unsupported|conflict|duplicate|split.brain|unreachable|\btoo (?:many|few|long|short|small|large|old)"
)
_ZERO_COUNT = regex(r"(?i)(?:fail|error)\w{0,8}[:= ]{1,2}0(?![\w.])|\b(?:0|no|without) (?:fail|error)")
_NOT_RUNNING = regex(r"\S+ (?:is )?(?:not running|down)\.?")
_FINAL = regex(r"(?i)\b(?:fatal|panic|unrecoverable|aborting|corrupt)")
_AFTERMATH = regex(
    r"(?i)failed with result|^failed to start |process exited|repeated too quickly|scheduled restart job"
    r"|exiting with (?:status|code)|exited with |^traceback|^see .* for details|(?:examine|check|see) the .*log"
    r"|test failed$|^(?:action '\w+'|\w+) failed\.?$|^aborting$|^aborted connection \d+ to db"
    r'|^file ".*", line \d|^raise |for usage$|exit code 0\b'
    r"|^(?:\w+ = |return |at )?[a-z_]\w*(?:\.[\w$]+)+\("  # a line of code in a stack trace
    r"|^invalid record length at .* got 0$"  # the normal end of PostgreSQL's WAL
)
_REASON = regex(
    r"(?i)\bno (?!longer|such device or address)"
    r"|(?:\bnot|n't) (?:\w+ )?(?:found|find|exist|permitted|allowed|supported|installed|configured"
    r"|valid|set|match|resolve|authorized)|to (?:find|resolve)|denied|invalid|in use|missing|unknown (?!error|state)"
    r"|corrupt|unrecognized|unsupported|expired|mismatch|illegal|malformed|incompatible|insufficient|conflict|duplicate"
    r"|syntax|\b(?:must|bad|wrong|too|already|because)\b|unauthori|authenticat|forbidden|certificate|split.brain|exception"
    r"|(?-i:[a-z]Error: )|\b(?:have|has|need) to\b|inconsistent|requires?\b"
)
"""Words that say what is wrong, and not only what could not be done."""
_ACTIONS = (
    r"(?:re)?start|stop|monitor|probe|promot|demot|action|operation|transition|exit|return|rc\b|job|command"
    r"|shut|recover|fail-?count|input|respawn"
)
_ACTION = regex(rf"(?i)(?<![a-z])(?:{_ACTIONS})")
_REPORTING = regex(
    rf"(?i)'[^']*'|\b(?:on|for|of|from) \S+|(?<!\S)\S*[\d_=]\S*|\b(?:{_ACTIONS}|fail|error|abort|process|updat)\w*"
    r"|\b(?:the|with|was|has|not|could|couldn|can|cannot|unable|after|and|but|got|expected|unexpected|unknown|generic"
    r"|code|status|state|result|target|resource|service|event|received|timed|out|down|fatal|internal|child|will|task)\b"
)
"""The words and identifiers with which any program reports that an action has failed."""


def message_of(line: str) -> str:
    """Return the message of a line in any known log format. Any other text is returned whole."""
    parsed = parse_line(line)
    return (line if parsed is None else parsed.text).strip()


def gravity(message: str) -> Gravity:
    """Return how likely a message is to state the cause of a failure."""
    message = message[:_MAX_LENGTH]
    stated = stated_gravity(message)
    if stated is Gravity.NONE:
        return stated
    if _SYSTEM_ERROR.search(message):
        return Gravity.ERROR if stated is Gravity.WARNING else Gravity.FATAL
    text = without_decoration(message)
    aftermath = _AFTERMATH.search(text)
    if aftermath and _REASON.search(text, 0, aftermath.start()):
        aftermath = None  # an agent joins the lines of a program's output
    if aftermath or ((stated or _PROBLEM.search(text)) and _only_reports(text)):
        return Gravity.AFTERMATH
    if stated is not None:
        return max(stated, stated_gravity(text) or stated) if stated is Gravity.ERROR else stated  # a relayed level
    if _ROUTINE_LEVEL.match(message):
        return _routine_gravity(message)
    if _FINAL.search(message):
        return Gravity.FATAL
    return Gravity.ERROR if _PROBLEM.search(_ZERO_COUNT.sub("", message)) else Gravity.NONE


def _routine_gravity(message: str) -> Gravity:
    """Return the gravity of a message with the level LOG, which servers use for routine work and for some errors.

    A server that gives up uses a higher level, so a word such as "aborting" counts only together with a reason.
    """
    if not _REASON.search(message):
        message = _FINAL.sub("", message)
    return Gravity.ERROR if _PROBLEM.search(_ZERO_COUNT.sub("", message)) else Gravity.NONE


def stated_gravity(message: str) -> Gravity | None:
    """Return the gravity of the level that a message states, or None if it states none."""
    level = _LEVEL.match(message)
    bare = _BARE_LEVEL.match(without_decoration(message))
    name = (level[1] or level[2] or level[3]) if level else bare and bare[0]
    return _LEVELS[name.lower()] if name else None


def names_system_error(message: str) -> bool:
    """True if a message quotes an error of the operating system."""
    return _SYSTEM_ERROR.search(message[:_MAX_LENGTH]) is not None


def gives_reason(message: str) -> bool:
    """True if a message says what is wrong, and not only what could not be done."""
    return _REASON.search(message[:_MAX_LENGTH]) is not None or names_system_error(message)


def explanatory_weight(rating: Gravity, message: str) -> float:
    """Return the number by which errors are ranked. Of two ordinary errors, one that says what is wrong is better."""
    if rating is Gravity.ERROR and _NOT_RUNNING.fullmatch(message):
        return rating - 0.5  # it explains a failed monitor, but not why the service has ended
    if rating is Gravity.FATAL and not gives_reason(message):
        return rating - 0.1  # it may be only a banner
    is_specific = rating in (Gravity.WARNING, Gravity.ERROR) and _REASON.search(message[:_MAX_LENGTH])
    return rating + 0.75 if is_specific else rating


def _only_reports(text: str) -> bool:
    """True if a message has no more than an action, its result and a name."""
    if not _ACTION.search(text) or _REASON.search(text):
        return False
    return len(re.findall(r"[^\W\d][\w.-]{2,}", _REPORTING.sub(" ", text))) <= 1


def without_decoration(message: str) -> str:
    """Return a message without the time, process ID and level at its beginning."""
    text = _CHUNK.sub("", _ESCAPED_SPACE.sub(" ", message).strip())
    if time := _TIME.match(text):
        text = text[time.end() :]
    if decoration := _DECORATION.match(text):
        text = text[decoration.end() :]
    return text


def ranked(quotes: Iterable[Quote]) -> list[Quote]:
    """Return the distinct messages about one failure, the best first. This ranks them live and in saved logs alike.

    The caller selects the lines of the failure's subject and interval. Those that give no reason are kept only if none
    does. Equal messages keep their order, because the first error of a run usually causes the others.
    """
    distinct: dict[str, Quote] = {}
    for quote in sorted(quotes, key=_rank):
        if quote.text and quote.gravity:
            distinct.setdefault(quote.text, quote)
    reasons = [quote for quote in distinct.values() if quote.gravity > Gravity.AFTERMATH]
    return reasons or list(distinct.values())


def _rank(quote: Quote) -> tuple[float, bool, bool, Voice]:
    # The kernel logs about the whole machine, so even an old line of the program is more likely to be the cause.
    is_kernel = quote.voice is Voice.KERNEL
    return -explanatory_weight(quote.gravity, quote.text), is_kernel, quote.is_old, quote.voice


def last_errors(lines: Iterable[str]) -> list[str]:
    """Return the messages of one program's log lines that describe a problem, the best first."""
    quotes = [Quote(without_decoration(message), JOURNAL, gravity(message)) for message in map(message_of, lines)]
    return [quote.text for quote in ranked(quotes)]
