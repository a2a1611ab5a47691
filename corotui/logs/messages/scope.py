"""Look up a line of a system log, in which other programs and units use the same words as the cluster stack."""

import re

from corotui.logs.messages.dictionary import ExplainedMessage, Message, load_messages
from corotui.logs.messages.explain import explain_line, message_for
from corotui.patterns import regex

UNRELATED_UNIT = "unit unrelated"

_PROGRAMS_BY_FILE = {
    "pacemaker": r"pacemaker.*|crmd?|crm_\w+|pengine|stonith.*|lrmd|cib|attrd|pcsd?",
    "sbd": r"sbd",
    "dlm": r"dlm_\w+",
    "proxmox": r"pmxcfs|pve.*|watchdog-mux|qm|pct|vzdump",
    "kernel": r"kernel",
    "systemd": r"systemd|systemctl|\(.*\)",
    "status": r"(?!)",
}
"""The syslog tags that log the messages of each dictionary file. The other files are about corosync."""
_COROSYNC_CLIENTS = regex("|".join(_PROGRAMS_BY_FILE[file] for file in ("pacemaker", "sbd", "dlm", "proxmox")))
_COROSYNC_PROGRAM = regex(r"(?i)^[^(]*(?:corosync|qdevice|qnetd)")
_FROM_COROSYNC = regex(r"\bcorosync[\w-]*\[\d+\]|\[(?:TOTEM|KNET|MAIN|QUORUM|VOTEQ|SERV|CFG|CPG|CMAP|QB|WD) *\]")
"""Marks a message of corosync that has the tag of a container or of a forwarder."""
_OTHER_CLUSTER_PROGRAMS = regex(r"booth.*|drbd.*|lvmlockd|clvmd|ha-manager|cibadmin")
_ERROR_LEVEL = regex(r"\s*(?:\[\w+ *\] )?(?:emerg|alert|crit|error):")
_FAILED_RESULT = regex(r"(?i)(?<![\w-])(?:failed|[SI]_ERROR|error|timed out|exit-code:[1-69]\d*)(?![\w.-])")
_PROBE = regex(r"Result of probe operation for (?P<resource>\S+) on (?P<node>\S+): (?P<outcome>.*)")
_GOOD_PROBE = regex(r"(?i)(?:\d+ \()?(?:ok|not running|cancelled|(?:promoted|master)(?! \(failed))")
_FIRST_PROBE = regex(r" after 1 (?:tries|attempt)$")  # pacemakerd logs this for a daemon that is still starting
_MIN_DISTINCTIVE = 20  # literal characters below which other programs use the same words
_LEVEL = regex(r"^(?:crit|error|warning|notice|info): +")
_COROSYNC_UNIT = regex(r"(?i)\bcorosync")
_STACK_UNIT = regex(
    r"(?<![\w-])(?:pacemaker|sbd|dlm|pve-cluster|pve-ha-[lc]rm|watchdog-mux)\.service"
    r"|Pacemaker High Availability|storage based fencing|Proxmox VE cluster filesystem"
)
_UNIT = regex(r"[\w@-]\.(?:service|mount|socket|timer|target|scope|slice|path|device|swap)\b")


def explain_logged(program: str, text: str) -> ExplainedMessage | None:
    """Return the dictionary entry for a message, or None. `program` is its syslog tag, or "" if the line has none."""
    has_error_level = _ERROR_LEVEL.match(text) is not None
    text = _LEVEL.sub("", text).partition(" | ")[0]  # pacemaker.log appends details for developers
    found = explain_line(text, lambda message: _can_log(program, message, text))
    if found is not None and not program and _may_be_foreign(found, text):
        return None
    if found is not None and found.message.key == "fail-count-raised" and not _is_rising(found.values["change"]):
        found = ExplainedMessage(message_for("pacemaker-routine"), found.sentence)
    if found is not None and found.message.key == "subdaemon-died" and _FIRST_PROBE.search(text):
        found = ExplainedMessage(message_for("pacemaker-routine"), found.sentence)
    if found is not None and found.message.severity == "info":
        found = _unless_failure(found, text, has_error_level=has_error_level)
    if found is None or found.message.file != "systemd" or _COROSYNC_UNIT.search(text):
        return found
    if not program and not _UNIT.search(text):
        return found  # a part of `systemctl status`, most likely of corosync
    key = UNRELATED_UNIT
    if found.message.severity == "error" and "condition" not in text.lower():
        key = "unit of-stack-failed" if names_stack_unit(text) else "unit other-failed"
    return ExplainedMessage(message_for(key), text.strip())


def is_pacemaker_program(program: str) -> bool:
    return re.fullmatch(_PROGRAMS_BY_FILE["pacemaker"], program) is not None


def is_stack_program(program: str) -> bool:
    """True for the syslog tag of corosync, or of cluster software above it."""
    is_client = _COROSYNC_CLIENTS.fullmatch(program) or _OTHER_CLUSTER_PROGRAMS.fullmatch(program)
    return bool(is_client or _COROSYNC_PROGRAM.search(program))


def names_stack_unit(text: str) -> bool:
    """True if a message from systemd is about a unit of the cluster stack."""
    return bool(_COROSYNC_UNIT.search(text) or _STACK_UNIT.search(text))


def _unless_failure(routine: ExplainedMessage, text: str, *, has_error_level: bool) -> ExplainedMessage | None:
    """Return a routine entry only if the rest of the line shows no failure."""
    probe = _PROBE.search(text)
    if probe and not _GOOD_PROBE.match(probe["outcome"]):
        return ExplainedMessage(message_for("operation-failed"), probe[0], {"action": "probe", **probe.groupdict()})
    message = routine.message
    if message.is_harmless_error:
        return routine
    own_words = " ".join(template.text for template in message.templates if template.longest in text)
    has_failed = any(word not in own_words for word in _FAILED_RESULT.findall(text))
    return None if has_error_level or has_failed else routine


def _is_rising(change: str) -> bool:
    """True for the change of a fail count such as "1 -> 2"."""
    return change.rpartition("-> ")[2].startswith((*"123456789", "INFINITY"))


def _may_be_foreign(found: ExplainedMessage, text: str) -> bool:
    """True if a line without a tag shares only a few common words with a message of corosync."""
    message = found.message
    if message.file in (*_PROGRAMS_BY_FILE, "codes") or _FROM_COROSYNC.search(text):
        return False
    if message.key == "key-unreadable":
        return "key" not in found.subject or not _COROSYNC_UNIT.search(text)
    literal_length = len(found.sentence) - sum(map(len, found.values.values()))
    return literal_length < _MIN_DISTINCTIVE and not text.strip().startswith(found.sentence)


def explain_event(program: str, text: str, kind: str, ok: bool | None) -> ExplainedMessage | None:
    """Return the first dictionary entry for a message that is a log event of this kind and result, or None."""
    for message in load_messages():
        if kind in message.events and message.event_ok in (None, ok) and _can_log(program, message, text):
            return ExplainedMessage(message, _LEVEL.sub("", text.strip()).partition(" | ")[0])
    return None


def _can_log(program: str, message: Message, text: str) -> bool:
    if not program:
        return True
    if message.file in _PROGRAMS_BY_FILE:
        return re.fullmatch(_PROGRAMS_BY_FILE[message.file], program) is not None
    if _COROSYNC_CLIENTS.fullmatch(program):  # they log the error codes of corosync's libraries
        return message.file == "codes" or message.source == program
    return bool(_COROSYNC_PROGRAM.search(program) or _FROM_COROSYNC.search(text))
