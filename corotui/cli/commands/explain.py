"""`corotui explain LINE|CODE|WORD|FILE|-`: explain log messages, codes, options and terms."""

import argparse
import os.path
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cli import exit_codes
from corotui.cli.option_help import explain_name
from corotui.cli.output import Output, finding_lines
from corotui.cluster.finding import PROBLEMS_ENDED, Finding, Severity
from corotui.cluster.finding_codes import manual_hint
from corotui.cluster.json_form import to_json_form
from corotui.cluster.phrasing import format_count
from corotui.conf import options
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.diagnosis.doctor.saved.conclusions import combine, logged_errors
from corotui.diagnosis.doctor.saved.missing_input import unread_outputs
from corotui.diagnosis.doctor.saved.order import assessed
from corotui.diagnosis.doctor.saved.results import IncidentResults, PartResults
from corotui.errors import CorotuiError, FileError
from corotui.logs.errors.sequence import as_outage
from corotui.logs.errors.summary import LoggedMessage, explain_log_line
from corotui.logs.files.material import Material
from corotui.logs.gap_text import gap_text
from corotui.logs.messages.dictionary import ExplainedMessage
from corotui.logs.messages.explain import explain as explain_text
from corotui.logs.messages.glossary import find_other_code, find_word, load_finding_codes
from corotui.patterns import regex
from corotui.setup.source.releases import read_manifest
lazy from corotui.diagnosis.doctor.saved.text_parts import check_parts

_FILE_NAME = regex(r"\.{0,2}/\S*|\S+\.(?:log|txt|gz|bz2|xz|zst|zip|tar|tgz|csv|json)")
_INCIDENT_HINT = "These messages can be part of an incident. Run `corotui why --from FILE...` on all nodes' logs."


def explain(args: argparse.Namespace, out: Output) -> int:
    """Explain the log message, code, option or term in the arguments, in files or on stdin. Return the exit code."""
    text = " ".join(args.text)
    material = Material()
    if re.search(r"[\r\n]", text.strip()):
        material.add_text(text)
        return _explain_material(material, args.all, out)
    if text != "-" and _explain_one(text, out):
        return exit_codes.DONE
    if text == "-" or all(os.path.lexists(word) or _FILE_NAME.fullmatch(word) for word in args.text):
        material.add_files(args.text)
        if material.gaps and not material.texts:
            raise FileError(args.text[0], f"no readable log was found. {material.gaps[0].detail}")
        return _explain_material(material, args.all, out)
    step = "Try the surrounding log lines, or run `corotui doctor` to check all nodes."
    if text.startswith(("runtime.", "stats.")):
        step = "See `man cmap_keys` for the cmap keys that Corosync maintains."
    raise CorotuiError("No explanation was found for this text", changed="", next_step=step)


def _explain_one(text: str, out: Output) -> bool:
    """Explain a term, code, option or log line. Return False if the text is unknown."""
    if _explain_word(find_word(text) or _vulnerability(text), out):
        return True
    found = _explanations(text)
    if not found:
        # The code of a corosync.conf finding is the diagnostic's code with the prefix "conf-".
        name = _option_of_line(text) or text.strip().removeprefix("conf-")
        return explain_name(name, DEFAULT_RELEASE, out) or _explain_word(find_other_code(text), out)
    out.document({"explanations": [_document(explanation) for explanation in found]})
    out.lines(*(_lines(explanation, out) for explanation in found))
    return True


def _explain_word(found: tuple[str, str] | None, out: Output) -> bool:
    """Print a word with its meaning. Return False if there is none."""
    if found is None:
        return False
    word, meaning = found
    out.document({"word": word, "means": meaning})
    out.data(f"{word}: {meaning}")
    if word in load_finding_codes() and not out.json:
        out.flush()
        out.info(manual_hint([word]))
    return True


def _explanations(text: str) -> tuple[ExplainedMessage, ...]:
    """Return the entries for a code or key, or for a log line and the codes in it."""
    found = explain_text(text)
    if not found or not found[0].sentence:
        return found
    logged = explain_log_line(text)
    if logged is None:
        return ()
    return (as_outage(logged), *found[1:]) if logged.message is found[0].message else (logged,)


def _vulnerability(text: str) -> tuple[str, str] | None:
    """Return the CVE ID and description if `text` is a known vulnerability, otherwise None."""
    number = text.strip().upper()
    found = next((entry for entry in read_manifest().vulnerabilities if number in entry.cves), None)
    return (number, f"a vulnerability in {found.component}, {found.remedy}.") if found else None


def _option_of_line(text: str) -> str:
    """Return the option that a corosync.conf line sets, such as "two_node" for "two_node: 1". Otherwise return ""."""
    name, colon, value = (part.strip() for part in text.partition(":"))
    known = options.find_by_name(name)  # a section name matches all of its options
    is_section = len(known) > 1 and known[0].name != name.lower()
    if not colon or is_section:
        return ""
    takes_words = any(option.kind == "words" for option in known)
    is_one_word = len(value.split()) < 2
    return name if takes_words or is_one_word else ""


def _explain_material(material: Material, everything: bool, out: Output) -> int:
    summary = material.summarize()
    parts = PartResults()
    if material.parts:
        parts = check_parts(material.parts)
    logged = summary.messages if everything else summary.problems
    has_incident = any(message.explanation.message.is_incident for message in logged)
    errors = logged_errors(material, summary, parts.failed)
    findings = assessed(combine(errors, summary, parts, IncidentResults()).findings)
    from_status = [LoggedMessage(found, found.sentence, 1) for found in parts.entries]
    line_count = summary.line_count + sum(bool(line.strip()) for part in material.parts for line in part.lines)
    out.document(
        {
            "findings": findings,
            "explanations": list(map(_logged_document, (*from_status, *logged))),
            "lines": line_count,
            "unknown_lines": summary.unknown_count,
            "unknown": summary.unknown,
            "incident": has_incident,
            "gaps": to_json_form(tuple(material.gaps)),
        }
    )
    healthy = [message for message in from_status if message.explanation.message.severity == "info"]
    shows_unknown = summary.unknown and (everything or material.errors.is_excerpt)
    out.lines(
        *_answer(findings, [*logged, *healthy], out),
        [_INCIDENT_HINT] if has_incident else [],
        ["Unrecognized lines:", *(f"    {line}" for line in summary.unknown)] if shows_unknown else [],
        [*map(gap_text, material.gaps), *([] if findings else parts.doubts)],
        [*(f"Skipped: {text}." for text in dict.fromkeys(parts.skipped.values())), *unread_outputs(material)],
        [f"Skipped the CIB in {name}. Use `corotui doctor --from`." for name in material.cibs],
    )
    totals = f"{format_count(len(from_status) + len(logged), 'message')} in {format_count(line_count, 'line')}"
    left_out = len(summary.messages) - len(logged)
    if left_out:
        totals += f"; {format_count(left_out, 'routine message')} hidden (use --all to show)"
    out.info(f"{totals}; {summary.unknown_count:,} unrecognized.")
    return exit_codes.DONE if summary.messages or parts.entries or parts.statuses or findings else exit_codes.FAILED


def _answer(findings: Sequence[Finding], logged: Sequence[LoggedMessage], out: Output) -> Iterator[list[str]]:
    """Yield the doctor's findings, and then the other messages by severity. A known message has its own form."""
    remaining = sorted(logged, key=lambda item: (bool(item.end_line), Severity(item.explanation.message.severity).rank))
    for finding in findings:
        same = [item for item in remaining if item.explanation.message.key.split()[-1] == finding.code]
        if same and not finding.certain:
            remaining.remove(same[0])
            yield _logged_lines(same[0], out)
        elif finding.code != PROBLEMS_ENDED:
            yield list(finding_lines(finding, out.mark(finding.severity)))
    for message in remaining:
        yield _logged_lines(message, out)


def _logged_document(logged: LoggedMessage) -> dict[str, object]:
    document = {"line": logged.line, "count": logged.count, **_document(logged.explanation), "also": logged.variants}
    return {**document, "ended_by": logged.end_line or None}


def _logged_lines(logged: LoggedMessage, out: Output) -> list[str]:
    if not logged.end_line:
        return _lines(logged.explanation, out, count=logged.count, variants=logged.variants)
    past = replace(logged.explanation, message=replace(logged.explanation.message, severity="info"))
    return [*_lines(past, out, count=logged.count, variants=logged.variants), f"    ended by: {logged.end_line}"]


def _document(explained: ExplainedMessage) -> dict[str, object]:
    return {**explained.message.to_json(), "sentence": explained.sentence, "values": dict(explained.values)}


def _lines(explanation: ExplainedMessage, out: Output, *, count: int = 1, variants: Sequence[str] = ()) -> list[str]:
    message = explanation.message
    times = f"  ({count} times)" if count > 1 else ""
    head = f"{out.mark(message.severity)} {message.source_and_releases}: {explanation.title}{times}"
    others = (f"also: {sentence}" for sentence in variants)
    return [head, *(f"    {line}" for line in (*others, *message.describe()))]
