"""Collect the diagnostics of corosync.conf: errors that corosync rejects, and problems that it silently accepts."""

import difflib
import re
from collections.abc import Sequence
from dataclasses import replace

from corotui.conf import options
from corotui.conf.cmap import DaemonError
from corotui.conf.codes import CODE_INFO, REASONS
from corotui.conf.constants import DEFAULT_RELEASE, MAX_NODES
from corotui.conf.damage import find_damage, foreign_lines
from corotui.conf.diagnostic import Diagnostic, Fix, Part, Place, Stage, add_below, remove_line, write_value
from corotui.conf.document import RING_ADDRESS, Document, conf_nodes, member_addresses, option_value, parse
from corotui.conf.host import Host, intended_address, parse_address
from corotui.conf.lint import cluster, logging, names_and_values, proxmox, quorum, structure
from corotui.conf.lint.context import Environment, build_context
from corotui.conf.severity import Severity
from corotui.conf.size import find_excess
from corotui.conf.syntax import (
    ConfLine,
    TextEdit,
    to_display,
    to_utf8,
)
from corotui.conf.verdict import ERROR_PREFIX, predict_errors
from corotui.conf.version import Version
from corotui.patterns import regex

_STAGES = {"parser": 0, "start": 1, "wrong": 2}  # sort order of diagnostics on the same line
NO_ENVIRONMENT = Environment()
_MAX_DIAGNOSTICS = 200  # limits the work on a file with more diagnostics or fixes than a user would read
_MAX_TRIAL_FIXES = 15  # fixes that are tried out to find the diagnostics that are only consequences
_BAD_VALUE = ("number", "choice", "logging")
_RESTATES = {
    "empty-value": _BAD_VALUE,
    "out-of-range": _BAD_VALUE,
    "value-ignored": _BAD_VALUE,
    "address-is-name": ("node-address",),
    "bindnet-address": ("node-address",),
}
"""Maps each lint code to the codes of daemon errors that report the same problem.

The lint diagnostic is redundant if one of those errors is on the same line.
"""
_LINTS = (
    names_and_values.lint_names,
    names_and_values.lint_values,
    structure.lint_structure,
    cluster.lint_nodes,
    cluster.lint_links,
    quorum.lint_quorum,
    quorum.lint_device,
    cluster.lint_timers,
    cluster.lint_security,
    logging.lint_logging,
    proxmox.lint_proxmox,
)


def check(
    document: Document, *, release: Version = DEFAULT_RELEASE, environment: Environment = NO_ENVIRONMENT
) -> tuple[Diagnostic, ...]:
    """Return the diagnostics of corosync.conf in file order. Never raises, for any input.

    `environment` describes the hosts and the network. Without it, checks that depend on a host are skipped.
    """
    if excess := find_excess(document.data):
        message = f"The file was not checked, because it has more than {excess.limit}."
        return (Place(document, excess.line).error("file-too-large", message, REASONS["file-too-large"]),)
    refused = refusals(document, release, environment.host)
    cause = diagnose_damage(document, release, refused[0].stage if refused else "wrong")
    if cause is not None and cause.stage != "wrong":  # corosync rejects the file because of this damage
        repaired = parse(cause.fix.apply(document.data)) if cause.fix else document
        rest = check(repaired, release=release) if cause.fix else ()
        errors = [item for item in rest if item.severity is Severity.ERROR][:_MAX_DIAGNOSTICS]
        return (cause, *(_at_original_line(document, repaired, item) for item in errors))
    valid_in_older = [item for item in refused if "older" in CODE_INFO[item.code]]
    if valid_in_older and release.grammar >= 3 and (older := older_release(document)):
        return (
            _older_release_diagnostic(document, older, min(valid_in_older, key=lambda item: item.line)),
            *(item for item in refused if item not in valid_in_older),
        )
    found = _sorted([*([cause] if cause else []), *_find(document, release, environment, refused)])
    return (
        found
        if not refused or len(found) > _MAX_DIAGNOSTICS
        else _without_consequences(document, found, release, environment)
    )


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


def new_diagnostics(old: Document, new: Document, releases: Sequence[Version]) -> list[Diagnostic]:
    """Return the diagnostics that an edit introduces for any of the releases."""
    found: dict[tuple[str, str], Diagnostic] = {}
    for release in releases:
        known = {(item.code, item.message) for item in check(old, release=release)}
        for item in check(new, release=release):
            if (item.code, item.message) not in known:
                found.setdefault((item.code, item.message), item)
    return list(found.values())


def apply_fixes(
    document: Document, *, release: Version = DEFAULT_RELEASE, environment: Environment = NO_ENVIRONMENT
) -> tuple[Document, list[Diagnostic]]:
    """Apply the fixes for errors and warnings, and return the new document and the fixed diagnostics.

    Fixes that need a decision by the operator are skipped.
    """
    fixed: list[Diagnostic] = []
    while len(fixed) < _MAX_DIAGNOSTICS:
        for item in check(document, release=release, environment=environment):
            if item.fix and item.severity is not Severity.INFO and "choice" not in CODE_INFO[item.code]:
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
    """Return the daemon errors and lint diagnostics of corosync.conf.

    Damage that affects the whole file, such as a wrong encoding, is not included.
    """
    linted = _lint(document, release, environment)
    if any(item.code == "link-count" and item.stage == "start" for item in linted):
        # The lint reports each affected node. The daemon's own messages cover only one node and are misleading.
        refused = [item for item in refused if item.code not in ("link-count", "port-missing")]
    found = refused + linted
    if foreign := foreign_lines(document):
        found = [item for item in found if item.line not in foreign]
        for number, code in foreign.items():
            stage: Stage = next((item.stage for item in refused if item.line == number), "wrong")
            found.append(Place(document, number).error(code, CODE_INFO[code]["message"], REASONS[code], stage=stage))
    is_parsed = not foreign and all(item.stage != "parser" for item in found)
    # An option that seems missing may be on a line that failed to parse. A missing nodelist also explains other missing
    # options.
    root = "nodelist-missing" if is_parsed else ""
    if not is_parsed or root in {item.code for item in found}:
        found = [item for item in found if item.code == root or CODE_INFO[item.code].get("about") != "absence"]
    return found


def _without_consequences(
    document: Document, found: tuple[Diagnostic, ...], release: Version, environment: Environment
) -> tuple[Diagnostic, ...]:
    """Drop each diagnostic that disappears when another diagnostic, its cause, is fixed.

    The cause is raised to an error if corosync rejects the file because of a dropped diagnostic.
    """
    for cause in sorted(found, key=lambda item: item.severity.rank)[:_MAX_TRIAL_FIXES]:
        if cause.fix is None or cause not in found:
            continue
        repaired = parse(cause.fix.apply(document.data))
        after = _find(repaired, release, environment, refusals(repaired, release, environment.host))
        remaining = {(item.code, item.message) for item in after}
        resolved = [item for item in found if item is not cause and (item.code, item.message) not in remaining]
        severity = Severity.ERROR if any(item.stage != "wrong" for item in resolved) else cause.severity
        found = tuple(
            replace(item, severity=severity) if item is cause else item for item in found if item not in resolved
        )
    return found


def diagnose_damage(document: Document, release: Version, stage: Stage) -> Diagnostic | None:
    """Return one diagnostic for all damage that affects the whole corosync.conf, or None if the file is undamaged.

    `stage` is the stage at which corosync rejects the file, or "wrong" if corosync accepts it.
    """
    damage = find_damage(document, release, is_refused=stage != "wrong")
    if damage is None:
        return None
    infos = [CODE_INFO[code] for code in damage.codes]
    pairs = zip(document.text.split("\n"), damage.text.split("\n"), strict=False)
    line = next((number for number, (before, after) in enumerate(pairs, 1) if before != after), 1)
    title = ", ".join(info["fix"] for info in infos if "fix" in info)
    return Place(document, line).diagnostic(
        Severity.ERROR if damage.is_refused else Severity.WARNING,
        damage.codes[0],
        " ".join(info["message"] for info in infos),
        " ".join(info["why"] for info in infos if "why" in info),
        stage=stage if damage.is_refused else "wrong",
        fix=Fix(title, (TextEdit(0, len(document.text), to_utf8(damage.text)),)) if title else None,
    )


def _at_original_line(document: Document, repaired: Document, item: Diagnostic) -> Diagnostic:
    """Map a diagnostic of the repaired text to its line in the original file.

    The fix is dropped, because its offsets are valid only in the repaired text.
    """
    text = repaired.line_text(item.line).strip()
    origin = (line.number for line in document.lines if text and text in document.line_text(line.number))
    return Place(document, next(origin, item.line)).error(item.code, item.message, item.why, stage=item.stage)


def older_release(document: Document) -> Version | None:
    """Return the 1.x or 2.x release that the file was written for, or None.

    Such a file uses options that only 1.x or 2.x reads, and no options that only 3.x reads.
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
    """Return the first line that requires corosync 3: `transport: knet`, or an option that was added in 3.x."""
    for key, line in document.options_by_key.items():
        option = options.find(key)
        if (key == "totem.transport" and line.value == "knet") or (option and option.since.grammar >= 3):
            return line
    return None


def _older_release_diagnostic(document: Document, older: Version, refused: Diagnostic) -> Diagnostic:
    """Return the diagnostic that reports that the file was written for an older corosync release."""
    nodes = "" if conf_nodes(document) or any(member_addresses(document)) else " NAME=ADDRESS NAME=ADDRESS…"
    why = (
        f"corosync 3 rejects the file. {refused.message} Run `corotui conf convert FILE{nodes}` to convert it for "
        f"corosync 3, or use `--corosync {older}` to check it for the older release."
    )
    message = f"This file was written for corosync {older.major}.x."
    return Place(document, refused.line).error("older-release", message, why, stage="start")


def _sorted(found: list[Diagnostic]) -> tuple[Diagnostic, ...]:
    """Sort diagnostics by line and remove duplicates. Lint diagnostics on a line that corosync rejects are dropped."""
    refused = {item.line for item in found if item.stage != "wrong"}
    unresolved = {item.line for item in found if item.code == "node-address"}
    found = [item for item in found if item.stage != "wrong" or item.line not in refused]
    found = [item for item in found if item.code != "bindnet-address" or item.line not in unresolved]
    found.sort(key=lambda item: (item.line, _STAGES[item.stage], item.severity.rank, item.column))
    return tuple({(item.line, item.code, item.message): item for item in reversed(found)}.values())[::-1]


def refusals(document: Document, release: Version, host: Host | None = None) -> list[Diagnostic]:
    """Return a diagnostic for each error that the given corosync release reports while parsing or starting."""
    predicted = predict_errors(document, release, host)
    started = (*predicted.test_errors, *predicted.startup_errors)
    return [to_diagnostic(document, error, "parser", release) for error in predicted.parse_errors] + [
        to_diagnostic(document, error, "start", release) for error in started
    ]


def to_diagnostic(document: Document, error: DaemonError, stage: Stage, release: Version) -> Diagnostic:
    """Convert a daemon error to a diagnostic. If `message` is reworded for users, `why` quotes the daemon's text."""
    code = error.code
    info = CODE_INFO[error.code]
    daemon_text = error.text.removeprefix(ERROR_PREFIX).removeprefix("configuration error: ").rstrip("!.")
    line = document.lines[error.line - 1] if 1 <= error.line <= len(document.lines) else document.root.head
    template = info.get("message", "")
    fix = _fix(document, line, code, release) if line.number else None
    if "{value}" in template and not line.value:
        template = "{key} has no value." if line.kind == "item" else ""
    elif code in ("node-address", "bindnet-address") and parse_address(line.value):
        template = "The IP family of {value} does not match ip_version."
    elif code == "after-open-brace" and ":" in line.key:
        template = "A value cannot contain an opening brace, because corosync reads the line as the start of a section."
    elif line.value.startswith("~"):
        template = "corosync does not expand ~. Use an absolute path."
    message = template.format(
        text=_truncate(document.text[line.start : line.end].strip()),
        key=_truncate(line.key) or "This",
        value=_truncate(line.value),
    )
    quote = f"corosync reports: {daemon_text}." if template else ""
    why = " ".join(filter(None, (info.get("why"), quote)))
    part: Part = "line"
    if code == "name-refused":
        part = "key"
    elif line.kind == "item" and line.value:
        part = "value"
    return Place(document, line if line.number else 0, part).error(
        code, message or f"{daemon_text}.", why, stage=stage, fix=fix
    )


def _truncate(text: str) -> str:
    text = to_display(text)
    return text if len(text) <= 60 else f"{text[:57]}..."


def _fix(document: Document, line: ConfLine, code: str, release: Version) -> Fix | None:
    """Return the fix for a line that corosync rejects, or None if no fix is known to be correct."""
    match code:
        case _ if "fix" in CODE_INFO[code]:
            return remove_line(line)
        case "brace-missing":
            return _close_section(document, line)
        case "bare-word":
            return _complete_statement(document, line)
        case "crypto-transport" | "too-many-links" if line.key == "transport":
            return write_value(line, "knet")
        case "nodeid-missing":
            free = sorted(set(range(1, MAX_NODES + 1)) - {node.nodeid for node in conf_nodes(document)})
            above = [node for node in document.sections("nodelist.node") if node.head.number < line.number]
            index = sum(node.option("nodeid") is None for node in above) - 1  # each node gets a different free ID
            return add_below(document, line, f"nodeid: {free[index]}") if index < len(free) else None
        case "node-address" | "bindnet-address" | "mcast-address":
            intended = intended_address(to_display(line.value))
            return write_value(line, intended) if intended not in ("", line.value) else None
        case _ if "{value}" in CODE_INFO[code].get("message", "") and line.value:
            return _value_fix(line, release, is_number=code == "number")
    return None


def _complete_statement(document: Document, line: ConfLine) -> Fix | None:
    """Return the fix for an option without a colon, or None if the line is not an option."""
    name, _, value = document.text[line.start : line.end].expandtabs(1).strip().partition(" ")
    if not value[:1].isalnum() or not (options.find_by_name(name) or RING_ADDRESS.fullmatch(name)):
        return None
    start = document.text.index(name, line.start) + len(name)
    return Fix("add a colon", (TextEdit(start, start, ":"),))


def _close_section(document: Document, last: ConfLine) -> Fix:
    """Return the fix for a missing closing brace.

    The brace is inserted before the first section that is nested by mistake, because that section has no effect while
    it is nested.
    """
    above = next(
        filter(None, (names_and_values.close_above(document, section) for section in document.root.walk())), None
    )
    gap = "" if last.next_start > last.end else "\n"
    return above or Fix("add the closing brace", (TextEdit(last.next_start, last.next_start, f"{gap}}}\n"),))


_SAME_MEANING = (("1", "yes", "on", "true"), ("0", "no", "off", "false"))
_QUANTITY = regex(r"([1-9][0-9]{0,5})[ \t\xa0\xc2]*(ms|s|%|)", re.IGNORECASE)


def _value_fix(line: ConfLine, release: Version, *, is_number: bool) -> Fix | None:
    """Return a fix that replaces an invalid value with the intended value, or None if the intended value is unknown."""
    known = [option for option in options.find_by_name(line.key) if option.is_known(release)]
    word = line.value.lower()
    values = ["1", "0"] if is_number else [value for option in known for value in option.values_in(release)]
    candidates = values if len(values) == 1 else difflib.get_close_matches(word, values, 1, 0.75)
    candidates += [value for group in _SAME_MEANING if word in group for value in group if value in values]
    if is_number and (quantity := _QUANTITY.fullmatch(line.value)):
        # Accept a number in the option's unit, or in seconds if the option is in milliseconds.
        units = {option.unit for option in known}
        given = quantity[2].lower()
        candidates += [quantity[1]] if units == {given} or (not given and len(units) == 1) else []
        candidates += [f"{quantity[1]}000"] if (given, units) == ("s", {"ms"}) else []
    return write_value(line, candidates[0]) if candidates else None
