"""Compares a run in which a program is broken with the undisturbed run."""

import json
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from corotui.cli import exit_codes
from tests.support.sweep.nodes import Breakage, Mode
from tests.support.sweep.programs import (
    ABOUT_ONE_TOOL,
    ABOUT_THE_TOOL,
    LOGIN,
    MAY_FAIL,
    MEANS,
    OPTIONAL,
    PRINT_NOTHING,
    PROTECTING,
    SHOW_THE_STATE,
    SOURCES,
    SYMPTOMS,
)
from tests.support.sweep.runs import Run


class Rule(StrEnum):
    CRASH = "crash"
    PROTECTION_LOST = "protection-lost"
    """A refusal, a required flag or a backup has disappeared."""
    NEW_CERTAINTY = "new-certainty"
    NEW_FIX = "new-fix"
    UNREAD_SOURCE = "unread-source"
    """Something is ruled out by a source that was not read."""
    FALSE_HEALTH = "false-health"
    GAP_NOT_NAMED = "gap-not-named"
    EXIT_CODE = "exit-code"
    """A gap has changed the exit code of a healthy cluster, or refused a change that it does not endanger."""
    NEEDLESS_WARNING = "needless-warning"
    MONITOR = "monitor"


@dataclass(frozen=True)
class Violation:
    rule: Rule
    detail: str


def violations(before: Run, after: Run, breakage: Breakage, nodes: Collection[str]) -> Iterator[Violation]:
    """Yield what is wrong with a run in which a program was broken on these nodes."""
    if after.crash:
        yield Violation(Rule.CRASH, after.crash.strip().splitlines()[-1])
        return
    if "Internal error in" in after.messages:  # a bug that the monitor has survived
        yield Violation(Rule.CRASH, after.messages)
    yield from _lost_protections(before, after)
    if breakage.program not in LOGIN:  # the node is unreachable then
        yield from _new_claims(before, after, breakage)
    yield from _unread_sources(after, breakage, nodes)
    yield from _changed_verdict(before, after, breakage, nodes)
    yield from _unnamed_gap(before, after, breakage)


def _answer(run: Run) -> dict[str, Any]:
    """The document of a command that reads, or the plan of a change."""
    for document in run.documents:
        if document.get("event") == "plan" or ("event" not in document and "error" not in document):
            return document
    return {}


def _protections(run: Run) -> set[str]:
    plan = _answer(run)
    found = set(plan["required_flags"])
    for refusal in plan["refusals"]:
        if not refusal["consent"]:
            found.add(f"the refusal {refusal['code']}")
    found.update(f"the backup on {node}" for node in run.backups)
    return found


def _may_run(plan: dict[str, Any]) -> bool:
    return "refusals" in plan and not plan.get("empty") and all(refusal["consent"] for refusal in plan["refusals"])


def _lost_protections(before: Run, after: Run) -> Iterator[Violation]:
    old, new = _answer(before), _answer(after)
    if not _may_run(new):
        return
    if "refusals" not in old:
        yield Violation(Rule.PROTECTION_LOST, "the undisturbed run has no plan")
        return
    kept = _protections(after)
    if "--allow-finding fencing-unknown" in kept:  # it accepts whatever Pacemaker does, which cannot be predicted
        kept |= {"--allow-pacemaker", "--allow-harmless"}
    for lost in sorted(_protections(before) - kept):
        yield Violation(Rule.PROTECTION_LOST, lost)


def _certain_claims(answer: dict[str, Any]) -> set[tuple[str, str | None]]:
    claims = set()
    for finding in answer.get("findings", ()):
        if finding["certain"] and finding["code"] not in ABOUT_THE_TOOL:
            claims.add((finding["code"], finding["node"]))
    for reason in (answer.get("health") or {}).get("reasons", ()):
        # A diagnosed error stands for a finding above, and appears only if no other reason shows its symptom.
        if reason["kind"] not in (*ABOUT_THE_TOOL, "diagnosed-error"):
            claims.add((f"health {reason['kind']}", None))
    for incident in answer.get("incidents", ()):
        if incident["trigger"] and incident["trigger"]["confidence"] == "certain":
            claims.add((f"trigger {incident['trigger']['kind']}", None))
    return claims


def _automatic_fixes(answer: dict[str, Any]) -> set[tuple[str, str | None]]:
    fixes = set()
    for finding in answer.get("findings", ()):
        for remedy in finding["remedies"]:
            if not remedy["manual"] and (remedy["commands"] or remedy["action"]):
                fixes.add((finding["code"], remedy["node"]))
    return fixes


def _is_covered(claim: tuple[str, str | None], known: Collection[tuple[str, str | None]]) -> bool:
    """A finding about several nodes has no node."""
    code, node = claim
    return any(code == other and (None in (node, other_node) or node == other_node) for other, other_node in known)


def _new_claims(before: Run, after: Run, breakage: Breakage) -> Iterator[Violation]:
    old, new = _answer(before), _answer(after)
    if "refusals" in old:
        return  # a fix without a plan prints the diagnosis, which is compared in the doctor's own run
    # A symptom is no new claim if it only appears because its cause was not read.
    symptoms = {(SYMPTOMS[code], node) for code, node in before.established if code in SYMPTOMS}
    certain = (Rule.NEW_CERTAINTY, _certain_claims(old) | before.established | symptoms, _certain_claims(new))
    fixes = (Rule.NEW_FIX, _automatic_fixes(old), _automatic_fixes(new))
    for rule, known, claims in (certain, fixes):
        for code in sorted({claim[0] for claim in claims if not _is_covered(claim, known)}):
            if code != ABOUT_ONE_TOOL.get(breakage.program):
                yield Violation(rule, code)


def _unread_sources(after: Run, breakage: Breakage, nodes: Collection[str]) -> Iterator[Violation]:
    if breakage.mode is Mode.MISSING and breakage.program in OPTIONAL:
        return
    for finding in _answer(after).get("findings", ()):
        claims = [(text, finding["node"]) for text in finding["ruled_out"]]
        claims += [(item["text"], item["node"] or finding["node"]) for item in finding["evidence"]]
        for text, node in claims:
            for phrase in SOURCES.get(breakage.program, ()):
                if phrase in text and (node is None or node in nodes):
                    yield Violation(Rule.UNREAD_SOURCE, f"{finding['code']}: {phrase}")


def _changed_verdict(before: Run, after: Run, breakage: Breakage, nodes: Collection[str]) -> Iterator[Violation]:
    old, new = _answer(before), _answer(after)
    if old.get("healthy") is False and new.get("healthy") and not new.get("not_checked"):
        yield Violation(Rule.FALSE_HEALTH, "healthy")
    if before.command == "doctor" and after.exit_code == exit_codes.USAGE:
        return  # without its source, the finding that `--fix` names was not made
    if "refusals" in old:
        is_refused = not _may_run(new) or set(new["required_flags"]) - set(old["required_flags"])
        is_the_means = breakage.program == MEANS.get(before.command)
        if _may_run(old) and is_refused and breakage.program not in PROTECTING and not is_the_means:
            yield Violation(Rule.EXIT_CODE, "the change is refused")
    elif "outcomes" in old and breakage.program in PROTECTING:
        return  # the review predicts failures from the same facts as a plan
    elif not new and len(nodes) > 1:
        return  # no node has the source of the answer, such as a log, and the error says so
    elif before.exit_code == 0 and after.exit_code != 0 and breakage.program not in SHOW_THE_STATE:
        yield Violation(Rule.EXIT_CODE, f"exit code {after.exit_code}")


def _mentions(run: Run, program: str) -> int:
    shown = [document for document in run.documents if not document.get("event", "").startswith("command-")]
    texts = [run.messages, *map(json.dumps, shown)]
    return len(re.findall(rf"(?<![\w-]){re.escape(program)}(?![\w-])", "\n".join(texts)))


def _is_named(before: Run, after: Run, program: str) -> bool:
    for document in after.documents:
        if any(gap["failure"]["tool"] == program for gap in document.get("not_checked", ())):
            return True
        if any(finding["code"] == ABOUT_ONE_TOOL.get(program) for finding in document.get("findings", ())):
            return True
    return _mentions(after, program) > _mentions(before, program)


def _unnamed_gap(before: Run, after: Run, breakage: Breakage) -> Iterator[Violation]:
    if breakage.mode is Mode.MISSING and breakage.program in OPTIONAL:
        warnings = [len(_answer(run).get("findings", ())) for run in (before, after)]
        if before.exit_code == 0 and warnings[1] > warnings[0]:
            yield Violation(Rule.NEEDLESS_WARNING, _answer(after)["findings"][-1]["code"])
    elif breakage.mode is Mode.SILENT and breakage.program in PRINT_NOTHING:
        return
    elif breakage.program not in LOGIN | MAY_FAIL and not _is_named(before, after, breakage.program):
        yield Violation(Rule.GAP_NOT_NAMED, "")
