"""Collect the diagnostics of corosync.conf: errors that corosync rejects, and problems that it silently accepts."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.conf import options
from corotui.conf.braces import find_brace_error
from corotui.conf.cmap import DaemonError
from corotui.conf.codes import CODE_INFO, REASONS
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.damage import find_damage, foreign_lines, template_lines
from corotui.conf.diagnostic import Diagnostic, Fix, Part, Place, Stage
from corotui.conf.document import Document, conf_nodes, member_addresses, option_value, parse
from corotui.conf.host import Host, parse_address
from corotui.conf.line_fixes import refusal_fix
from corotui.conf.lint import cluster, ineffective, logging, machines, names_and_values, proxmox, quorum, structure
from corotui.conf.lint.context import Environment, LintContext, build_context
from corotui.conf.repaired import in_original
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

_STAGES = {"parser": 0, "start": 1, "wrong": 2}  # sort order of diagnostics on the same line
NO_ENVIRONMENT = Environment()
_MAX_DIAGNOSTICS = 200  # limits the work on a file with more diagnostics or fixes than a user would read
_MAX_TRIAL_FIXES = 15  # fixes that are tried out to find the diagnostics that are only consequences
_MAX_REPAIRS = 4  # each repair of damage or of a brace takes as long as a check
_HIDE_SETTINGS = frozenset({"unknown-option", "unknown-section", "set-twice", "bare-word", "name-unusable"})
"""The lint codes for mistakes that hide a setting from corosync, and so cause other diagnostics."""
_LOCATED_BY_LINT = {
    "link-count": ("link-count", "port-missing"),
    "nodeid-twice": ("nodeid-twice",),
    "families": ("families",),
}
"""Maps lint codes to the daemon errors that they replace. The daemon does not know which of the nodes is wrong."""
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
    machines.lint_machines,
    quorum.lint_quorum,
    quorum.lint_device,
    cluster.lint_timers,
    cluster.lint_security,
    ineffective.lint_ineffective,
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
    if tags := template_lines(document):
        # Only the rendered file shows which sections and values exist, and which release it is for.
        message = "The file is a template, and this line has not been rendered."
        why = "Render the template, and check the result."
        stage: Stage = "parser" if document.cmap(release).errors else "wrong"
        return tuple(Place(document, line).error("template-variable", message, why, stage=stage) for line in tags)
    return _check(document, release, environment, _MAX_REPAIRS)


def _check(document: Document, release: Version, environment: Environment, repairs: int) -> tuple[Diagnostic, ...]:
    """Return the diagnostics. Up to `repairs` errors that distort the rest of the file are repaired first."""
    refused = refusals(document, release, environment.host)
    cause = diagnose_damage(document, release, refused[0].stage if refused else "wrong") if repairs else None
    if cause is None and repairs and any(item.code in ("brace-missing", "brace-extra") for item in refused):
        cause = find_brace_error(document)
    if cause is not None:
        if cause.fix is None:
            return (cause,)
        repaired = parse(cause.fix.apply(document.data))
        rest = _check(repaired, release, environment, repairs - 1)
        if cause.stage != "wrong":  # the rest can wait until corosync can read the file
            rest = tuple(item for item in rest if item.severity is Severity.ERROR)
        return (cause, *in_original(document, repaired, rest[:_MAX_DIAGNOSTICS]))
    valid_in_older = [item for item in refused if "older" in CODE_INFO[item.code]]
    if valid_in_older and release.grammar >= 3 and (older := older_release(document)):
        if foreign_lines(document):  # the placeholders come first, because a conversion would keep them
            return _check(document, older, environment, repairs)
        return (
            _older_release_diagnostic(document, older, min(valid_in_older, key=lambda item: item.line)),
            *(item for item in refused if item not in valid_in_older),
        )
    found = _sorted(_find(document, release, environment, refused))
    return found if len(found) > _MAX_DIAGNOSTICS else _without_consequences(document, found, release, environment)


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
    if reported & {"utf-16", "file-too-large"} or template_lines(document):
        return ()
    refused = refusals(document, release, environment.host)
    refusals_at = {(item.line, item.code) for item in refused}
    # A host cannot be in a nodelist that is missing, and corosync has one message for both cases.
    refused += [replace(item, code="not-in-nodelist") for item in refused if item.code == "nodelist-missing"]
    worst: dict[str, Diagnostic] = {}
    linted = _lint(build_context(document, release, environment))
    for item in sorted([*refused, *linted], key=lambda item: item.severity.rank):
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
            if item.fix is None or item.fix.is_choice or "choice" in CODE_INFO[item.code]:
                continue
            if item.severity is not Severity.INFO:
                document = parse(item.fix.apply(document.data))
                fixed.append(item)
                break
        else:
            break
    return document, fixed


def _lint(context: LintContext) -> list[Diagnostic]:
    return [diagnostic for find in _LINTS for diagnostic in find(context)]


def _find(
    document: Document, release: Version, environment: Environment, refused: list[Diagnostic]
) -> list[Diagnostic]:
    """Return the daemon errors and lint diagnostics of corosync.conf.

    Damage that affects the whole file, such as a wrong encoding, is not included.
    """
    context = build_context(document, release, environment)
    linted = _lint(context)
    for code, daemon_codes in _LOCATED_BY_LINT.items():
        if any(item.code == code for item in linted) and any(item.code in daemon_codes for item in refused):
            linted = [replace(item, stage="start") if item.code == code else item for item in linted]
            refused = [item for item in refused if item.code not in daemon_codes]
    if context.transport != "knet" and any(item.code == "node-address" for item in refused):
        refused = [item for item in refused if item.code != "nodeid-missing"]  # the ID is derived from the address
    found = machines.with_known_values(context, refused + linted)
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

    The cause gets the severity and the stage of the worst diagnostic that it stands for.
    """
    causes = [item for item in found if item.fix and (item.stage != "wrong" or item.code in _HIDE_SETTINGS)]
    fruitless = set()
    # A misspelled option explains a missing one, and not the reverse.
    causes.sort(key=lambda item: (item.code not in _HIDE_SETTINGS, item.severity.rank))
    for cause in causes[:_MAX_TRIAL_FIXES]:
        suspects = [item for item in found if _may_follow(item, cause)]
        if cause.fix is None or cause not in found or not suspects or cause.code in fruitless:
            continue
        if cause.code not in _HIDE_SETTINGS and all(item.severity is Severity.INFO for item in suspects):
            continue  # a wrong value causes no notes
        repaired = parse(cause.fix.apply(document.data))
        after = _find(repaired, release, environment, refusals(repaired, release, environment.host))
        remaining = {(item.code, item.message) for item in after}
        resolved = [item for item in suspects if (item.code, item.message) not in remaining]
        if not resolved:
            fruitless.add(cause.code)  # each trial takes as long as a check
        worst = min((cause, *resolved), key=lambda item: (_STAGES[item.stage], item.severity.rank))
        raised = replace(cause, severity=worst.severity, stage=worst.stage)
        found = tuple(raised if item is cause else item for item in found if item not in resolved)
    return found


def _may_follow(item: Diagnostic, cause: Diagnostic) -> bool:
    """True if a diagnostic can be a mere consequence of `cause`."""
    if item is cause or (item.code == cause.code and item.fix):
        return False
    if item.stage != "wrong" or CODE_INFO[item.code].get("about") == "absence":
        return True
    # If corosync starts, it runs with the other problem too. The doctor and a rollout must learn of it.
    if item.severity is Severity.ERROR:
        return cause.stage != "wrong" or cause.severity is Severity.ERROR or cause.code == "unknown-section"
    return True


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


def conversion_command(document: Document) -> str:
    """Return the command that converts the file for corosync 3."""
    nodes = "" if conf_nodes(document) or any(member_addresses(document)) else " NAME=ADDRESS NAME=ADDRESS…"
    return f"corotui conf convert FILE{nodes}"


def _older_release_diagnostic(document: Document, older: Version, refused: Diagnostic) -> Diagnostic:
    """Return the diagnostic that reports that the file was written for an older corosync release."""
    why = (
        f"corosync 3 rejects the file. {refused.message} Run `{conversion_command(document)}` to convert it for "
        f"corosync 3, or use `--corosync {older}` to check it for the older release."
    )
    message = f"This file was written for corosync {older.major}.x."
    return Place(document, refused.line).error("older-release", message, why, stage="start")


def _sorted(found: list[Diagnostic]) -> tuple[Diagnostic, ...]:
    """Sort diagnostics by line and remove duplicates. Lint diagnostics on a line that corosync rejects are dropped."""
    refused = {item.line for item in found if item.stage != "wrong" and item.length}  # 0 means the whole file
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
    if code in ("nodeid-missing", "name-missing") and line.key != "nodeid":  # the other lines of the node are correct
        heads = [section.head for section in document.sections("nodelist.node") if section.head.number <= line.number]
        line = heads[-1] if heads else line
    fix = refusal_fix(document, line, code, release) if line.number else None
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
