"""Check a corosync.conf whose release is unknown, for the release that it was most likely written for."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.conf.check import NO_ENVIRONMENT, check, conversion_command, find_line_for_3, older_release
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic, Place
from corotui.conf.document import Document, conf_nodes, option_value
from corotui.conf.lint.context import Environment
from corotui.conf.severity import Severity
from corotui.conf.version import Version

_LAST_1 = Version(1, 4, 10)
_LAST_2 = Version(2, 4, 6)


def check_for_likely_release(
    document: Document, environment: Environment = NO_ENVIRONMENT
) -> tuple[Version, tuple[Diagnostic, ...]]:
    """Return the release and the diagnostics for it.

    This is the default release, unless the file has signs of 1.x or 2.x, and such a release avoids one of its errors.
    The first diagnostic is then a note that names the release.
    """
    current = check(document, environment=environment)
    errors = [item for item in current if item.severity is Severity.ERROR]
    candidates = _older_candidates(document) if errors else []
    if not candidates:
        return DEFAULT_RELEASE, current
    results = {release: check(document, release=release, environment=environment) for release in candidates}
    release = min(candidates, key=lambda candidate: _misfit(results[candidate]))
    found = results[release]
    remaining = {item.code for item in found}
    # The parsers of 1.x and 2.x skip what they cannot read, which says nothing about the age of the file.
    avoided = [item for item in errors if item.code not in remaining and item.stage != "parser"]
    if not avoided:
        return DEFAULT_RELEASE, current
    message = f"This file was written for corosync {release.major}.x, and was checked for {release}."
    why = (
        f"It does not work with corosync 3. Run `{conversion_command(document)}` to convert it, or use "
        "`--corosync VERSION` to check it for another release."
    )
    note = Place(document, avoided[0].line).info("older-release", message, why)
    return release, (replace(note, length=0), *found)


def _older_candidates(document: Document) -> list[Version]:
    """Return the older releases that the file may be for, the most likely first."""
    older = older_release(document)
    nodes = conf_nodes(document)
    if older is None:
        # The tools for corosync 3 always write the names of the nodes.
        is_unnamed = bool(nodes) and not any(node.name for node in nodes)
        has_old_transport = option_value(document, "totem.transport") in ("udp", "udpu")
        return [_LAST_2] if is_unnamed and has_old_transport and find_line_for_3(document) is None else []
    if nodes:
        return [older]
    return [older, _LAST_1 if older.grammar == 2 else _LAST_2]


def _misfit(found: Sequence[Diagnostic]) -> tuple[int, int]:
    """Return the numbers of refusals, and of options that only a later release reads."""
    refusals = sum(item.stage != "wrong" for item in found)
    too_new = sum(item.code.startswith("other-release") and item.severity is not Severity.INFO for item in found)
    return refusals, too_new
