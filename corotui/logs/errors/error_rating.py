"""Determine who wrote an error message, what it is about, and whether it gives a reason. Pure."""

from dataclasses import replace
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.redaction import redact
from corotui.logs.errors.failure_logs import CONSEQUENCES, is_change_of_state, output_quotes, unit_gravity
from corotui.logs.errors.last_errors import gravity, names_system_error, stated_gravity, without_decoration
from corotui.logs.errors.quotes import Gravity
from corotui.logs.kinds import LogKind
from corotui.logs.messages.components import implied_program
from corotui.logs.messages.dictionary import Message
from corotui.logs.messages.patterns import AGENT_OUTPUT
from corotui.logs.messages.scope import explain_logged, is_pacemaker_program, is_stack_program, names_stack_unit
from corotui.logs.pasted.prose import is_part_of_mail, is_personal
from corotui.logs.recognize import diagnostic_event, message_event
from corotui.memory import line_cache
from corotui.patterns import regex

_AGENT_TAG = regex(r"[\w./-]+\((?P<resource>[\w.-]+)(?::\d+)?\)|fence_\w+|external/\w+")
_RELAYED = regex(AGENT_OUTPUT)
_OLD_RELAYED = regex(r"RA output: \(([\w.-]+)(?::\d+)?:(\w+):stderr\) (.*)")  # before Pacemaker 1.1.8
_UNLABELED_OUTPUT = regex(r"^(?:notice: +)?[\w.-]+_\d+:\d+ \[")  # the controller's copy, before Pacemaker 2.1.2
_REACTION = regex(
    r"(?i)\bno quorum|unrunnable|unclean$|lost (?:\w+ )?connection"
    r"|connection (?:to .{1,40} )?(?:closed|lost|failed)\W*$"
    r"|will retry|leaving \w+ group"
)
"""How Pacemaker and pmxcfs react when a node or another daemon has gone, also in a clean stop."""
_OPERATION = regex(r"(?<![\w.-])([\w.-]+?)(?::\d+)?_(?:start|stop|monitor|promote|demote|migrate_to)_\d+")
_FENCE_AGENT = regex(r"\bfence_[a-z0-9_]+?(?=_(?:monitor|reboot|off|on|list|status)_|\b)")
_NUMBER = regex(r"[0-9]{1,12}(?:\.[0-9]{1,6})?")
_FUNCTION = regex(r"^(?:\[[a-z]+\] [a-z]+: )?(?:[a-z]\w*_\w+:\s+)?")
_CLUSTER_STORAGE = regex(r"(?i)(?:block )?(?:drbd|dlm|gfs2|ocfs2|o2net)")
_COMPLAINT = regex(
    r"(?i)\b(?:failed(?: to| for| with| -|[:!.,]|$)|unable to|cannot|can't|can not|could ?n[o']t"
    r"|error\b|no such|invalid\b"
    r"|(?:is|are|does|did|was) ?n[o']t|not (?:found|installed|supported)|denied|refused|timed out|split.brain)"
)
"""How a program complains, as opposed to a table or a counter that has such a word."""
_STACK_COMPLAINT = regex(
    r"(?i)\b(?:unhandled|incorrect|truncated|not enough|inconsistent|giving up|disconnecting from server|error reply"
    r"|is unset|unsupported|deprecated|too (?:long|big|large|much)|not enabled|out of range)\b"
)
"""How corosync, knet, qdevice and Proxmox VE's HA complain too. Their lines in the journal have no level."""
_NOT_A_MESSAGE = regex(
    r"[#${+]|<(?!error>)|e?grep |"
    r"\[?\w[\w.-]*[@:]\S{0,80}(?: \S+\])? ?[#$] |[\w.-]+=|(?:Active|Loaded|Process):"
    r"|(?i:[\w ]{0,30}(?:error|warning)s?:$)"
)
_FAILURE_KINDS = (
    *(LogKind.OPERATION_FAILED, LogKind.OPERATION_TIMEOUT, LogKind.COROSYNC_FAILED, LogKind.DAEMON_DIED),
    LogKind.TOKEN_LOST,
)
_FAILURE_KEYS = ("operation-failed", "fail-count-raised", "fence-failed")
_REASON_KEYS = ("fenced-while-running", "fence-no-device", "dlm-merge")
"""Messages of an incident that explain why the cluster did not recover from it."""
_SYMPTOM_KEYS = (
    *("quorum-lost", "link-down", "token-late", "retransmit", "no-ring", "exiting-with-status", "fail-count-raised"),
    *("pacemaker-absent", "pve-no-quorum", "pve-cpg-retry", "corosync-absent", "no-active-links", "fencing-disabled"),
    *("pve-not-mounted", "qnetd-hung-up", "pve-node-unknown", "sbd-reset"),
    *("waiting-for-all", "source-unreachable", "no-realtime", "priority-refused", "knet-unprivileged"),
)
"""Messages that many different faults cause, or that a working cluster can log at each start."""


class Author(Enum):
    """Who wrote a message."""

    AGENT = auto()
    STACK = auto()
    OTHER = auto()
    UNNAMED = auto()
    """The line has no tag, as in the output of a command."""


@dataclass(frozen=True, slots=True)
class RatedMessage:
    """A message that reports a problem."""

    author: Author
    program: str
    """For an agent's output that Pacemaker has logged, the agent, or "" if its name is unknown."""
    text: str
    gravity: Gravity
    resource: str = ""
    action: str = ""
    node: str = ""
    """The node on which the action ran, if the message states it."""
    is_failure: bool = False
    """True if the message shows that an operation or a daemon of the cluster has failed."""
    entry: Message | None = None
    is_faint: bool = False
    """True if the program has not marked the message as a problem. It counts only near a failure or in an excerpt."""
    milliseconds: float = 0.0
    """The delay that a known message states."""


def is_symptom(entry: Message) -> bool:
    """True if a known message reports an effect, and leaves the reason to other lines."""
    if entry.role or entry.key in _SYMPTOM_KEYS or entry.file in ("codes", "status", "systemd"):
        return True
    if entry.file in ("kernel", "sbd") or entry.key in _REASON_KEYS:
        return False
    return entry.is_incident or (entry.file == "pacemaker" and bool(entry.events))


@line_cache
def rate(program: str, text: str) -> RatedMessage | None:
    """Return what a message says about a problem, or None. `program` is "" for a line without a tag."""
    if not program and (_NOT_A_MESSAGE.match(text) or is_part_of_mail(text)):
        return None
    program = program or implied_program(text)
    text = _OLD_RELAYED.sub(r"\1_\2_0 stderr [ \3 ]", text)
    text = _UNLABELED_OUTPUT.sub("output [", text)
    if agent := _AGENT_TAG.fullmatch(program):
        rated = RatedMessage(Author.AGENT, program, without_decoration(text), gravity(text), agent["resource"] or "")
    elif (not program or is_pacemaker_program(program)) and _RELAYED.search(text):
        rated = _relayed(redact(text))
    elif program == "systemd" or program.startswith("("):
        rated = _of_systemd(text)
    elif not program or program == "kernel" or is_stack_program(program):
        rated = _of_stack(program, redact(text))
    else:
        rating = Gravity.NONE if is_change_of_state(text) else gravity(text)
        rated = RatedMessage(Author.OTHER, program, without_decoration(text), rating)
    if not rated.gravity and _is_faint_complaint(rated, text):
        rated = replace(rated, gravity=Gravity.WARNING, is_faint=True)
    return rated if rated.gravity and rated.text else None


def _is_faint_complaint(rated: RatedMessage, text: str) -> bool:
    """Agents log the output of their tools as INFO, and Pacemaker logs some obstacles as notices."""
    if rated.entry is not None or rated.program == "systemd" or rated.author is Author.UNNAMED:
        return False
    if rated.author is not Author.AGENT and stated_gravity(text) is not None and not text.startswith("notice:"):
        return False
    is_complaint = _COMPLAINT.search(rated.text) or names_system_error(rated.text)
    if rated.author is Author.STACK and _STACK_COMPLAINT.search(rated.text):
        return True
    return bool(is_complaint) and gravity(f"error: {rated.text}") > Gravity.AFTERMATH and not is_change_of_state(text)


def _relayed(text: str) -> RatedMessage:
    output = _RELAYED.search(text)
    assert output is not None
    operation = _OPERATION.search(text, 0, output.start())
    agent = _FENCE_AGENT.search(text, 0, output.start())
    quotes = [quote for quote in output_quotes(output["detail"]) if quote.gravity > Gravity.AFTERMATH]
    best = max(quotes, key=lambda quote: quote.gravity, default=None)
    words = without_decoration(best.text if best else output["detail"])
    rating = best.gravity if best else min(gravity(output["detail"]), Gravity.AFTERMATH)
    rated = RatedMessage(Author.AGENT, "", words, rating, operation[1] if operation else "")
    if agent and not (operation and operation[0].endswith("0")):  # the key of an operation ends with its interval
        rated = replace(rated, program=agent[0], resource="")
    if not rating and stated_gravity(output["detail"]) is None:
        return replace(rated, gravity=Gravity.WARNING, is_faint=True)
    return rated


def _of_systemd(text: str) -> RatedMessage:
    rating = unit_gravity(text)
    if not names_stack_unit(text):
        return RatedMessage(Author.OTHER, "systemd", text, Gravity.NONE if "skipped" in text else rating)
    return RatedMessage(Author.STACK, "systemd", text, rating, is_failure="skipped" not in text)


def _of_stack(program: str, text: str) -> RatedMessage:
    known = explain_logged(program, text)
    entry = known.message if known else None
    author = _author(program, text, entry)
    if entry is not None and entry.file == "systemd" and entry.severity != "info":
        return _of_systemd(text)
    words = (
        _FUNCTION.sub("", without_decoration(text)).partition(" | ")[0]
        if author is Author.STACK
        else without_decoration(text)
    )
    event = message_event(program or "pacemakerd", text)
    is_failure = entry is not None and entry.key in _FAILURE_KEYS
    if event is not None:
        has_failed = event.kind is LogKind.OPERATION_RESULT and event.ok is False and event.action != "probe"
        is_failure = is_failure or has_failed or event.kind in _FAILURE_KINDS
    if is_failure:
        rating = Gravity.AFTERMATH
    elif entry is not None:
        rating = _known_gravity(entry, text)
    elif event is not None and program != "kernel":
        rating = min(gravity(text), Gravity.AFTERMATH)
    else:
        rating = _unknown_gravity(program, text)
    if event is not None and event.resource:
        return RatedMessage(
            author, program, words, rating, event.resource, event.action, event.target, is_failure, entry
        )
    resource, action, node = (known.values.get(name, "") if known else "" for name in ("resource", "action", "node"))
    delay = _NUMBER.match(known.values.get("ms", "")) if known else None
    rated = RatedMessage(author, program, words, rating, resource, action, node, is_failure, entry)
    return replace(rated, milliseconds=float(delay[0])) if delay else rated


def _author(program: str, text: str, entry: Message | None) -> Author:
    if program == "kernel":
        is_grave = entry is not None and entry.severity == "error"
        return Author.STACK if _CLUSTER_STORAGE.match(text) or (is_grave and entry and entry.prevents) else Author.OTHER
    if "ocf-exit-reason:" in text:
        return Author.AGENT
    return Author.STACK if program or entry else Author.UNNAMED


def _known_gravity(entry: Message, text: str) -> Gravity:
    if entry.severity == "info":
        return Gravity.NONE
    if is_symptom(entry):
        return Gravity.AFTERMATH
    if entry.prevents or entry.severity == "error":
        return Gravity.FATAL
    return Gravity.ERROR if entry.findings or names_system_error(text) else Gravity.WARNING


def _unknown_gravity(program: str, text: str) -> Gravity:
    rating = gravity(text)
    if not program:
        if stated_gravity(text) is not None:
            return rating
        if names_system_error(text):
            return Gravity.WARNING if is_personal(text) else rating
        return min(rating, Gravity.WARNING) if _COMPLAINT.search(text) and not is_personal(text) else Gravity.NONE
    if (is_pacemaker_program(program) or program == "pmxcfs") and _REACTION.search(text):
        return min(rating, Gravity.AFTERMATH)
    if is_pacemaker_program(program):
        event = diagnostic_event("pacemakerd", text)
        if event is not None and event.kind in CONSEQUENCES:
            return min(rating, Gravity.AFTERMATH)
    # The daemons use "crit" for their decision to exit, after the error that caused it.
    # A refused connection usually shows only that another daemon is down.
    return rating if names_system_error(text) and "refused" not in text else min(rating, Gravity.ERROR)
