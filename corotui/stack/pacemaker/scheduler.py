"""What Pacemaker's scheduler reports about a CIB: scores, blocked actions and configuration errors.

The transition graph has neither the scores nor the actions that cannot run, so this reads the text of `crm_simulate`.
"""

import asyncio

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import bounded_text, lines_of
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import OUTPUT_LIMIT
from corotui.stack.pacemaker.scheduler_output import PlannedAction, SchedulerOutput
from corotui.stack.pacemaker.simulation import ON_COPY
from corotui.stack.pacemaker.values import parse_score, resource_id

_COMPLETE = "Transition Summary"

# With --show-scores, 2.1.0 to 2.1.7 print neither headings nor bullets. The last line shows that the tool succeeded.
_SCRIPT = RemoteScript(
    with_basics_check(
        ON_COPY
        + rf"""
cat >cib.xml
{{ answer_of 60 crm_simulate -x cib.xml --run --show-scores && echo '{_COMPLETE}'; }} |
    grep -E -e '^[ *]*(Start|Promote|Recover|Restart|Move|Stop|Demote|Fence) ' -e '^{_COMPLETE}$' \
        -e '(primitive|native)_.* score on ' -e ' promotion score '
printf '\0'
accepting any limit 30 crm_verify -x cib.xml -V 2>&1 | head -n 100
"""
    ),
    timeout=100.0,
    limit=OUTPUT_LIMIT,
    name="scheduler",
)

_MAX_LINE = 1000  # characters
_ACTION = regex(
    r"(Start|Promote|Recover|Restart|Move|Stop|Demote) +(\S+) +\((.*?)\)(?: +due to (.*?))?( +\(?blocked\)?)?"
)
_FENCING = regex(r"Fence \((?!on\))\w+\) (\S+) (?:\(resource: \S+\) )?'(.*)'")
_SCORE = regex(r"(?:pcmk__primitive_assign|pcmk__native_\w+|native_color): (\S+) \w+ score on (\S+): (\S+)")
_PROMOTION_SCORE = regex(r"(\S+) promotion score(?: \(for \w+\))? on (\S+): (\S+)")
_VERIFY_ERROR = regex(r"(?:\((\w+)[^)]*\)\s+)?\s*(?:error|crit): (?:(\w+): )?(.+)|(.*Relax-NG validity error.*)")
_BLOCKED_SHUTDOWN = regex(r"Cannot shut down (?:node )?'?([^\s']+)'? because of (\S+): ")
_REPORTED_ELSEWHERE = regex(r"STONITH|fencing resources|Preventing \S+ from|is active on|No further recovery")


async def ask_scheduler(shell: Shell, cib: CibCopy) -> SchedulerOutput:
    """Return what the scheduler reports about a copy of the CIB. Raises the errors of `Shell.run`."""
    result = await _SCRIPT.query(shell, Topic.PACEMAKER, data=cib.xml, purpose=Purpose.SECRET)
    report, _, verification = result.output.stdout.partition(b"\0")
    return await asyncio.to_thread(
        parse_scheduler, bounded_text(report, limit=OUTPUT_LIMIT), bounded_text(verification)
    )


def parse_scheduler(report: str, verification: str) -> SchedulerOutput:
    """Parse the output of `crm_simulate --show-scores` and of `crm_verify`. Never raises."""
    actions = []
    fence_reasons = {}
    allowed: dict[str, dict[str, None]] = {}
    placement: dict[str, dict[str, int]] = {}
    promotion: dict[str, dict[str, int]] = {}
    for line in (text.strip(" *") for text in _lines(report)):
        if match := _ACTION.fullmatch(line):
            node = match[3].strip().rpartition(" ")[2]
            actions.append(PlannedAction(match[1].lower(), resource_id(match[2]), match[4] or "", bool(match[5]), node))
        elif match := _FENCING.fullmatch(line):
            fence_reasons[match[1]] = match[2]
        elif match := _SCORE.fullmatch(line):
            score = parse_score(match[3])
            scores = placement.setdefault(resource_id(match[1]), {})
            scores[match[2]] = max(score, scores.get(match[2], score))
            if score >= 0:
                allowed.setdefault(resource_id(match[1]), {})[match[2]] = None
        elif (match := _PROMOTION_SCORE.fullmatch(line)) and match[2] != "none":
            promotion.setdefault(resource_id(match[1]), {})[match[2]] = parse_score(match[3])
    has_scores = _COMPLETE in report
    matches = map(_VERIFY_ERROR.fullmatch, _lines(verification))
    errors = []
    blocked: dict[str, tuple[str, ...]] = {}
    for error in (match[3] or match[4] for match in matches if match):
        if shutdown := _BLOCKED_SHUTDOWN.match(error):
            blocked[shutdown[1]] = (*blocked.get(shutdown[1], ()), resource_id(shutdown[2]))
        else:
            errors.append(error)
    return SchedulerOutput(
        tuple(actions),
        {name: tuple(nodes) for name, nodes in allowed.items()} if has_scores else None,
        tuple(dict.fromkeys(error for error in errors if not _REPORTED_ELSEWHERE.search(error))),
        promotion,
        blocked_shutdowns=blocked,
        placement_scores=placement,
        fence_reasons=fence_reasons,
    )


def _lines(text: str) -> list[str]:
    return [excerpt(line, _MAX_LINE) for line in lines_of(text) if line.strip()]
