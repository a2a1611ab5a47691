"""All diagnostics of a file: what the daemon refuses, and what it accepts although it is wrong."""

from __future__ import annotations

import difflib
import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from corotui.conf import options
from corotui.conf.cmap import DaemonError
from corotui.conf.constants import DEFAULT_RELEASE, MAX_NODES
from corotui.conf.damage import find_damage, foreign_lines
from corotui.conf.diagnostic import Diagnostic, Fix, Part, Place, Severity, Stage, add_below, take_out, write_value
from corotui.conf.document import RING_ADDRESS, Document, conf_nodes, member_addresses, option_value, parse
from corotui.conf.host import Host, meant_address, parse_address
from corotui.conf.lint import logging, quorum, ring, structure, writing
from corotui.conf.lint.context import Environment, build_context
from corotui.conf.size import find_excess
from corotui.conf.syntax import (
    ConfLine,
    TextEdit,
    to_display,
    to_utf8,
)
from corotui.conf.verdict import ERROR_PREFIX, predict_errors
from corotui.conf.version import Version

_WORDING: Mapping[str, Mapping[str, Any]] = tomllib.loads(Path(__file__).with_name("codes.toml").read_text("utf-8"))
CODES: Final = {code: words["means"] for code, words in _WORDING.items()}
"""Every code of a diagnostic with its meaning."""
REASONS: Final = {code: words.get("why", "") for code, words in _WORDING.items()}
"""Every code with what follows from the mistake and what to do; "" where that depends on the file."""

_STAGES = {"parser": 0, "start": 1, "wrong": 2}  # the order of diagnostics about the same line
NO_ENVIRONMENT = Environment()
_MANY = 200  # findings or fixes, of which nobody reads the last
_MAX_TRIED = 15  # findings that are fixed on trial, to see which others are their consequences
_BAD_VALUE = ("number", "choice", "logging")
_RESTATES = {
    "empty-value": _BAD_VALUE,
    "out-of-range": _BAD_VALUE,
    "value-ignored": _BAD_VALUE,
    "address-is-name": ("node-address",),
    "bindnet-address": ("node-address",),
}
"""Code -> the refusals of the same line that already say the same."""
_LINTS = (
    writing.lint_names,
    writing.lint_values,
    structure.lint_structure,
    ring.lint_nodes,
    ring.lint_links,
    quorum.lint_quorum,
    quorum.lint_device,
    ring.lint_timers,
    ring.lint_security,
    logging.lint_logging,
)


def check(
    document: Document, *, release: Version = DEFAULT_RELEASE, environment: Environment = NO_ENVIRONMENT
) -> tuple[Diagnostic, ...]:
    """Every diagnostic, in the order of the file. Never raises, whatever the bytes.

    `environment` is what is known beside the file; without it nothing that depends on a host is checked.
    """
    if excess := find_excess(document.data):
        message = f"The file has more than {excess.limit}, and was not checked."
        return (Place(document, excess.line).error("file-too-large", message, REASONS["file-too-large"]),)
    refused = refusals(document, release, environment.host)
    cause = find_whole_cause(document, release, refused[0].stage if refused else "wrong")
    if cause is not None and cause.stage != "wrong":  # corosync refuses the file because of this damage
        mended = parse(cause.fix.apply(document.data)) if cause.fix else document
        rest = check(mended, release=release) if cause.fix else ()
        errors = [item for item in rest if item.severity is Severity.ERROR][:_MANY]
        return (cause, *(_at_origin(document, mended, item) for item in errors))
    fine_in_older = [item for item in refused if "older" in _WORDING[item.code]]
    if fine_in_older and release.grammar >= 3 and (older := older_release(document)):
        return (
            _for_older(document, older, min(fine_in_older, key=lambda item: item.line)),
            *(item for item in refused if item not in fine_in_older),
        )
    found = _sorted([*([cause] if cause else []), *_find(document, release, environment, refused)])
    return found if not refused or len(found) > _MANY else _without_consequences(document, found, release, environment)


def secondary_diagnostics(
    document: Document,
    primary: Sequence[Diagnostic],
    *,
    release: Version = DEFAULT_RELEASE,
    environment: Environment = NO_ENVIRONMENT,
) -> tuple[Diagnostic, ...]:
    """Return one diagnostic for each code that applies to the file but is not in `primary`, the result of `check`.

    `check` reports a cause without its consequences. A script that looks for a specific code needs those too.
    """
    reported = {item.code for item in primary}
    if reported & {"utf-16", "file-too-large"}:
        return ()
    refused = refusals(document, release, environment.host)
    refusals_at = {(item.line, item.code) for item in refused}
    # A host cannot be in a nodelist that is missing, and corosync has one message for both cases.
    refused += [replace(item, code="not-in-nodelist") for item in refused if item.code == "nodelist-missing"]
    worst: dict[str, Diagnostic] = {}
    for item in sorted([*refused, *_lint(document, release, environment)], key=lambda item: item.severity.rank):
        is_restated = any((item.line, code) in refusals_at for code in _RESTATES.get(item.code, ()))
        if item.code not in reported and not is_restated:
            worst.setdefault(item.code, replace(item, secondary=True))
    return tuple(sorted(worst.values(), key=lambda item: item.line))


def apply_fixes(
    document: Document, *, release: Version = DEFAULT_RELEASE, environment: Environment = NO_ENVIRONMENT
) -> tuple[Document, list[Diagnostic]]:
    """The file with all fixes of errors and warnings, and what they fixed. What is a matter of choice stays."""
    fixed: list[Diagnostic] = []
    while len(fixed) < _MANY:
        for item in check(document, release=release, environment=environment):
            if item.fix and item.severity is not Severity.INFO and "choice" not in _WORDING[item.code]:
                document = parse(item.fix.apply(document.data))
                fixed.append(item)
                break
        else:
            break
    return document, fixed


def _lint(document: Document, release: Version, environment: Environment) -> list[Diagnostic]:
    context = build_context(document, release, environment)
    return [diagnostic for find in _LINTS for diagnostic in find(context)]


def _find(
    document: Document, release: Version, environment: Environment, refused: list[Diagnostic]
) -> list[Diagnostic]:
    """What is refused and what is wrong, without what changed the file as a whole."""
    linted = _lint(document, release, environment)
    if any(item.code == "link-count" and item.stage == "start" for item in linted):
        # The lint reports it for each node. The daemon's own messages are about one node and mislead.
        refused = [item for item in refused if item.code not in ("link-count", "port-missing")]
    found = refused + linted
    if foreign := foreign_lines(document):
        found = [item for item in found if item.line not in foreign]
        for number, code in foreign.items():
            stage: Stage = next((item.stage for item in refused if item.line == number), "wrong")
            found.append(Place(document, number).error(code, _WORDING[code]["says"], REASONS[code], stage=stage))
    is_read = not foreign and all(item.stage != "parser" for item in found)
    # What seems missing may be in a line that was not read. A missing nodelist explains what else is missing.
    root = "nodelist-missing" if is_read else ""
    if not is_read or root in {item.code for item in found}:
        found = [item for item in found if item.code == root or _WORDING[item.code].get("about") != "absence"]
    return found


def _without_consequences(
    document: Document, found: tuple[Diagnostic, ...], release: Version, environment: Environment
) -> tuple[Diagnostic, ...]:
    """Leaves out each diagnostic that is gone as soon as another one is fixed.

    The other one becomes an error if corosync refuses the file for what is gone.
    """
    for cause in sorted(found, key=lambda item: item.severity.rank)[:_MAX_TRIED]:
        if cause.fix is None or cause not in found:
            continue
        mended = parse(cause.fix.apply(document.data))
        after = _find(mended, release, environment, refusals(mended, release, environment.host))
        left = {(item.code, item.message) for item in after}
        gone = [item for item in found if item is not cause and (item.code, item.message) not in left]
        severity = Severity.ERROR if any(item.stage != "wrong" for item in gone) else cause.severity
        found = tuple(replace(item, severity=severity) if item is cause else item for item in found if item not in gone)
    return found


def find_whole_cause(document: Document, release: Version, stage: Stage) -> Diagnostic | None:
    """The one diagnostic of all that changed the file as a whole on its way; None for a file that is as it was.

    `stage`: who objects to the file, "wrong" if corosync takes it.
    """
    damage = find_damage(document, release, is_refused=stage != "wrong")
    if damage is None:
        return None
    words = [_WORDING[code] for code in damage.codes]
    pairs = zip(document.text.split("\n"), damage.text.split("\n"), strict=False)
    line = next((number for number, (before, after) in enumerate(pairs, 1) if before != after), 1)
    title = ", ".join(each["fix"] for each in words if "fix" in each)
    return Place(document, line).diagnostic(
        Severity.ERROR if damage.is_refused else Severity.WARNING,
        damage.codes[0],
        " ".join(each["says"] for each in words),
        " ".join(each["why"] for each in words if "why" in each),
        stage=stage if damage.is_refused else "wrong",
        fix=Fix(title, (TextEdit(0, len(document.text), to_utf8(damage.text)),)) if title else None,
    )


def _at_origin(document: Document, mended: Document, item: Diagnostic) -> Diagnostic:
    """A diagnostic of the mended text, at the line of the file that it comes from. It has no fix: that would fit only
    the mended text."""
    text = mended.line_text(item.line).strip()
    origin = (line.number for line in document.lines if text and text in document.line_text(line.number))
    return Place(document, next(origin, item.line)).error(item.code, item.message, item.why, stage=item.stage)


def older_release(document: Document) -> Version | None:
    """The older release that a file is for: it has options that only 1.x or 2.x reads, and none that only 3.x reads.

    None for any other file.
    """
    known = [option for key in document.options_by_key if (option := options.find(key))]
    if find_line_for_3(document) is not None:
        return None
    if document.sections("nodelist"):
        return Version(2, 4, 6) if any(option.until and option.until.grammar <= 3 for option in known) else None
    if not document.sections("totem.interface"):
        return None
    has_quorum = option_value(document, "quorum.provider") is not None
    return Version(2, 4, 6) if has_quorum else Version(1, 4, 10)


def find_line_for_3(document: Document) -> ConfLine | None:
    """The first line that only corosync 3 reads: `transport: knet`, or an option that older releases do not have."""
    for key, line in document.options_by_key.items():
        option = options.find(key)
        if (key == "totem.transport" and line.value == "knet") or (option and option.since.grammar >= 3):
            return line
    return None


def _for_older(document: Document, older: Version, refused: Diagnostic) -> Diagnostic:
    """The one diagnostic of a good file that is for an older release."""
    nodes = "" if conf_nodes(document) or any(member_addresses(document)) else " NAME=ADDRESS NAME=ADDRESS…"
    why = f"corosync 3 refuses it: {refused.message} `corotui conf convert FILE{nodes}` writes one for corosync 3. "
    why += f"`--corosync {older}` checks it for that release."
    message = f"This file is for corosync {older.major}.x."
    return Place(document, refused.line).error("older-release", message, why, stage="start")


def _sorted(found: list[Diagnostic]) -> tuple[Diagnostic, ...]:
    """In the order of the file, each once. Where corosync refuses a line, nothing else is told of it."""
    refused = {item.line for item in found if item.stage != "wrong"}
    twice = {item.line for item in found if item.code == "node-address"}
    found = [item for item in found if item.stage != "wrong" or item.line not in refused]
    found = [item for item in found if item.code != "bindnet-address" or item.line not in twice]
    found.sort(key=lambda item: (item.line, _STAGES[item.stage], item.severity.rank, item.column))
    return tuple({(item.line, item.code, item.message): item for item in reversed(found)}.values())[::-1]


def refusals(document: Document, release: Version, host: Host | None = None) -> list[Diagnostic]:
    """Everything that the parser and a start of that release refuse."""
    predicted = predict_errors(document, release, host)
    started = (*predicted.test_errors, *predicted.startup_errors)
    return [to_diagnostic(document, error, "parser", release) for error in predicted.parse_errors] + [
        to_diagnostic(document, error, "start", release) for error in started
    ]


def to_diagnostic(document: Document, error: DaemonError, stage: Stage, release: Version) -> Diagnostic:
    """An error of the daemon as a diagnostic: `message` for people, `why` with the daemon's own words."""
    code = error.code
    words = _WORDING[error.code]
    daemon_says = error.text.removeprefix(ERROR_PREFIX).removeprefix("configuration error: ").rstrip("!.")
    line = document.lines[error.line - 1] if 1 <= error.line <= len(document.lines) else document.root.head
    says = words.get("says", "")
    fix = _fix(document, line, code, release) if line.number else None
    if "{value}" in says and not line.value:
        says = "{key} has no value." if line.kind == "item" else ""
    elif code in ("node-address", "bindnet-address") and parse_address(line.value):
        says = "{value} is of another IP family than ip_version asks for."
    elif code == "after-open-brace" and ":" in line.key:
        says = "No value can have a brace: corosync takes the line for the beginning of a section."
    elif line.value.startswith("~"):
        says = "corosync knows no ~. Write the whole path."
    message = says.format(
        text=_short(document.text[line.start : line.end].strip()),
        key=_short(line.key) or "This",
        value=_short(line.value),
    )
    why = " ".join(filter(None, (words.get("why"), f"corosync says: {daemon_says}." if says else "")))
    part: Part = "line"
    if code == "name-refused":
        part = "key"
    elif line.kind == "item" and line.value:
        part = "value"
    return Place(document, line if line.number else 0, part).error(
        code, message or f"{daemon_says}.", why, stage=stage, fix=fix
    )


def _short(text: str) -> str:
    text = to_display(text)
    return text if len(text) <= 60 else f"{text[:57]}..."


def _fix(document: Document, line: ConfLine, code: str, release: Version) -> Fix | None:
    """The fix of what the daemon refuses in a line, None where none is certain."""
    match code:
        case _ if "fix" in _WORDING[code]:
            return take_out(line)
        case "brace-missing":
            return _close_section(document, line)
        case "bare-word":
            return _complete_statement(document, line)
        case "crypto-transport" | "too-many-links" if line.key == "transport":
            return write_value(line, "knet")
        case "nodeid-missing":
            free = sorted(set(range(1, MAX_NODES + 1)) - {node.nodeid for node in conf_nodes(document)})
            above = [each for each in document.sections("nodelist.node") if each.head.number < line.number]
            index = sum(each.option("nodeid") is None for each in above) - 1  # each node gets another free number
            return add_below(document, line, f"nodeid: {free[index]}") if index < len(free) else None
        case "node-address" | "bindnet-address" | "mcast-address":
            meant = meant_address(to_display(line.value))
            return write_value(line, meant) if meant not in ("", line.value) else None
        case _ if "{value}" in _WORDING[code].get("says", "") and line.value:
            return _value_fix(line, release, is_number=code == "number")
    return None


def _complete_statement(document: Document, line: ConfLine) -> Fix | None:
    """A line that lacks its colon."""
    name, _, value = document.text[line.start : line.end].expandtabs(1).strip().partition(" ")
    if not value[:1].isalnum() or not (options.find_by_name(name) or RING_ADDRESS(name)):
        return None
    start = document.text.index(name, line.start) + len(name)
    return Fix("write a colon", (TextEdit(start, start, ":"),))


def _close_section(document: Document, last: ConfLine) -> Fix:
    """Closes a section before the first one that belongs outside of it: inside, it would have no effect."""
    above = next(filter(None, (writing.close_above(document, section) for section in document.root.walk())), None)
    gap = "" if last.next_start > last.end else "\n"
    return above or Fix("close the section at the end", (TextEdit(last.next_start, last.next_start, f"{gap}}}\n"),))


_SAME_MEANING = (("1", "yes", "on", "true"), ("0", "no", "off", "false"))
_QUANTITY = re.compile(r"([1-9][0-9]{0,5})[ \t\xa0\xc2]*(ms|s|%|)", re.IGNORECASE).fullmatch


def _value_fix(line: ConfLine, release: Version, *, is_number: bool) -> Fix | None:
    """The value that was meant, where that is certain."""
    known = [option for option in options.find_by_name(line.key) if option.is_known(release)]
    word = line.value.lower()
    values = ["1", "0"] if is_number else [value for option in known for value in option.values_in(release)]
    near = values if len(values) == 1 else difflib.get_close_matches(word, values, 1, 0.75)
    near += [value for group in _SAME_MEANING if word in group for value in group if value in values]
    if is_number and (quantity := _QUANTITY(line.value)):
        # A number in the unit of the option, or in seconds where that takes milliseconds.
        units = {option.unit for option in known}
        given = quantity[2].lower()
        near += [quantity[1]] if units == {given} or (not given and len(units) == 1) else []
        near += [f"{quantity[1]}000"] if (given, units) == ("s", {"ms"}) else []
    return write_value(line, near[0]) if near else None
