"""The diagnostics for an editor, in which one fix can convert the file or adjust it to its transport.

These fixes can remove encryption or a link, so `conf check --fix` does not apply them.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.conf.check import check, find_line_for_3, older_release
from corotui.conf.codes import CODE_INFO
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.damage import template_lines
from corotui.conf.diagnostic import Diagnostic, Fix, Place
from corotui.conf.document import Document, option_value
from corotui.conf.edit import set_option
from corotui.conf.generate import ClusterSpec
from corotui.conf.host import parse_address
from corotui.conf.lint.context import Environment
from corotui.conf.retarget import retarget
from corotui.conf.severity import Severity
from corotui.conf.syntax import TextEdit, to_utf8
from corotui.conf.transport import Rewrite, adjust_to_transport
from corotui.conf.version import Version
from corotui.errors import UsageError

_TRANSPORT_CODES = frozenset(
    {
        "bindnet-address",
        "crypto-transport",
        "ignored-by-transport",
        "link-priority",
        "mcast-missing",
        "no-links",
        "node-address",
        "older-release",
        "too-many-links",
        "transport",
        "ttl",
        "unencrypted",
    }
)
"""The diagnostics that a change of the transport can cause."""
_LAST_2 = Version(2, 4, 6)


def check_with_offers(
    document: Document, cluster: ClusterSpec, environment: Environment, before: Document
) -> list[Diagnostic]:
    """Return the diagnostics of `check`. Those that another release or transport causes become one, with one fix.

    `before` is the file before the operator's edits.
    """
    checked = check(document, release=cluster.release, environment=environment)
    found = [replace(item, why=CODE_INFO[item.code].get("editor_why", item.why)) for item in checked]
    if not found or found[0].code == "file-too-large" or template_lines(document):
        return found
    source = _written_for(document, cluster.release, found)
    if source is not None and not _is_transport_edit(before, document):
        return _offer_conversion(Rewrite(document, cluster), source, found, environment)
    if any(_may_be_about_transport(document, item) for item in found):
        with suppress(UsageError):  # for example, a section is not closed, which has its own diagnostic
            return _offer_adjustment(Rewrite(document, cluster), found, environment)
    return found


def _may_be_about_transport(document: Document, item: Diagnostic) -> bool:
    if item.code in ("node-address", "bindnet-address"):  # no transport accepts an address that is half typed
        return parse_address(document.lines[item.line - 1].value) is not None
    return item.code in _TRANSPORT_CODES


def _written_for(document: Document, release: Version, found: Sequence[Diagnostic]) -> Version | None:
    """Return the release that the file was written for, if it is of another series than `release`."""
    errors = {item.code for item in found if item.severity is Severity.ERROR}
    older = older_release(document)
    if find_line_for_3(document) is not None:
        # One ignored option does not make a file foreign.
        return DEFAULT_RELEASE if release.grammar < 3 and errors else None
    if release.grammar == 1:
        return _LAST_2 if errors and document.sections("nodelist") else None
    if release.grammar == 2:
        return older if older is not None and older.grammar == 1 else None
    has_old_transport = option_value(document, "totem.transport") in ("udp", "udpu")
    if errors and has_old_transport and option_value(document, "totem.secauth") == "on":
        return older or _LAST_2
    return older if "older-release" in errors else None


def _is_transport_edit(before: Document, document: Document) -> bool:
    """True if the operator has chosen udp or udpu in a file that otherwise has the same option names as before."""
    key = "totem.transport"
    transport = option_value(document, key)
    if transport not in ("udp", "udpu") or transport == option_value(before, key):
        return False
    return before.options_by_key.keys() | {key} == document.options_by_key.keys()


def _offer_conversion(
    rewrite: Rewrite, source: Version, found: list[Diagnostic], environment: Environment
) -> list[Diagnostic]:
    document = rewrite.document
    try:
        retarget(rewrite, source)
    except UsageError as error:
        worst = _worst(found)
        why = f"{worst.why} The file cannot be converted for corosync {rewrite.release}. {error.what}.".lstrip()
        return [replace(item, why=why) if item is worst else item for item in found]
    resolved = _resolved(rewrite, found, environment)
    if not resolved:
        return found
    message = f"This file is for corosync {source.major}.x, but the cluster uses {rewrite.release}."
    offer = _with_fix(replace(_worst(resolved), message=message), f"convert for {rewrite.release}", document, rewrite)
    return _merge(found, resolved, offer)


def _offer_adjustment(rewrite: Rewrite, found: list[Diagnostic], environment: Environment) -> list[Diagnostic]:
    document = rewrite.document
    line = document.options_by_key.get("totem.transport")
    transport = rewrite.transport
    if line is not None and line.value != transport:  # misspelled, or still being typed
        return found
    title = f"adjust to {transport}"
    message = f"Other options do not fit the {transport} transport."
    if rewrite.release.has_only_knet and transport != "knet":
        title = "change to knet"
        message = f"corosync {rewrite.release} has only the knet transport."
        rewrite.document = set_option(document, "totem.transport", "knet").document
    adjust_to_transport(rewrite)
    resolved = _resolved(rewrite, found, environment)
    if not any(item.code in _TRANSPORT_CODES for item in resolved):
        return found
    cause = _worst(resolved)
    if cause.code == "unencrypted" or (len(resolved) == 1 and cause.severity is not Severity.ERROR):
        message = cause.message
    if cause.code == "unencrypted":
        title = "turn on encryption"
    if rewrite.losses:
        rewrite.notes.append("To avoid that, use transport: knet.")
    elif rewrite.transport == "knet" and len(rewrite.links) == 1:
        rewrite.notes.append("You can add a second link in the Network step.")
    offer = Place(document, line or cause.line, "value").diagnostic(
        cause.severity, cause.code, message, stage=cause.stage
    )
    return _merge(found, resolved, _with_fix(offer, title, document, rewrite))


def _worst(found: Sequence[Diagnostic]) -> Diagnostic:
    return min(found, key=lambda item: item.severity.rank)


def _resolved(rewrite: Rewrite, found: Sequence[Diagnostic], environment: Environment) -> list[Diagnostic]:
    """Return the diagnostics that the rewritten file no longer has."""
    after = check(rewrite.document, release=rewrite.release, environment=environment)
    remaining = {(item.code, item.message) for item in after}
    return [item for item in found if (item.code, item.message) not in remaining]


def _with_fix(diagnostic: Diagnostic, title: str, document: Document, rewrite: Rewrite) -> Diagnostic:
    """Return the diagnostic with the rewrite of `document` as its fix, and the consequences as its explanation."""
    losses = list(rewrite.losses)
    if rewrite.removed:
        losses.append(f"The fix will remove {', '.join(dict.fromkeys(rewrite.removed))}.")
    replacement = TextEdit(0, len(document.text), to_utf8(rewrite.document.text))
    return replace(diagnostic, why=" ".join(rewrite.notes), fix=Fix(title, (replacement,), tuple(losses)))


def _merge(found: Sequence[Diagnostic], resolved: Sequence[Diagnostic], offer: Diagnostic) -> list[Diagnostic]:
    return sorted([offer, *(item for item in found if item not in resolved)], key=lambda item: item.line)
