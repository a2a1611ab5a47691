"""The texts of the panels beside the corosync.conf editor: the effect, the problems and the help for an option."""

from collections.abc import Container, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document
from corotui.conf.effects import compute_effects
from corotui.conf.options import APPLY_METHODS, ApplyMethod, Option
from corotui.conf.semantic_diff import ConfDiff, SettingChange, diff_documents
from corotui.conf.version import Version
from corotui.views.layout import EMPTY_LINE, RenderContext, Row, StyledLine, StyleName, faint, item, mark

NO_PROBLEMS = "No problems found."
_STAGE_TEXT = {
    "parser": "Rejected by the parser.",
    "start": "Rejected at start.",
    "wrong": "corosync would start anyway.",
}
_METHOD_STYLES: dict[ApplyMethod, StyleName] = {
    "none": "context",
    "reload": "strong",
    "rolling": "needs",
    "stop": "needs",
}
_NAME_WIDTH = 11  # cells of the first column of the figures
_LABEL_WIDTH = 9  # the same for the facts about an option


class PanelText(NamedTuple):
    """What a panel shows. `note` is in its lower border."""

    title: StyledLine
    rows: Sequence[Row]
    note: StyledLine = EMPTY_LINE


def _title(name: str, remark: StyledLine = EMPTY_LINE) -> StyledLine:
    return StyledLine((name, "strong"), "  " if remark.width else "", remark)


# The effect


@lru_cache(maxsize=4)  # every frame needs those of the running file and of the text
def _figures(document: Document, release: Version) -> dict[str, str]:
    effects = compute_effects(document, release=release)
    slowest = max(effects.link_down_ms.values(), default=None)
    has_votes = effects.votes is not None and effects.quorum is not None
    return {
        "real token": f"{effects.token_ms:.0f} ms",
        "dead node": f"{effects.dead_node_ms / 1000:.1f} s",
        "may fail": format_count(effects.may_fail, "node") if has_votes else "",
        "quorum": f"{effects.quorum} of {effects.votes}" if has_votes else "none; can split",
        "transport": effects.transport,
        "encrypted": "yes" if effects.encrypted else "no",
        "link down": "" if slowest is None else f"{slowest / 1000:.1f} s",
        "ring forms": f"~{max(1, round(effects.ring_forms_ms / 1000))} s",
    }


@lru_cache(maxsize=2)
def _difference(running: Document, document: Document, release: Version) -> ConfDiff:
    return diff_documents(running, document, release=release)


def render_effect(
    document: Document | None, running: Document | None, release: Version, context: RenderContext, *, is_stale: bool
) -> PanelText:
    """Return the timeouts, votes and transport of the last valid text, beside those of the running cluster.

    `is_stale` is True if the present text cannot be parsed.
    """
    if document is None:
        return PanelText(_title("Effect"), context.note("Unknown until the text can be parsed."))
    new = _figures(document, release)
    if running is None:
        rows = [_render_figure(name, [value], "", 0) for name, value in new.items() if value]
        note = EMPTY_LINE
    else:
        difference = _difference(running, document, release)
        rows = _render_comparison(_figures(running, release), new, difference.changes, context)
        needs = f"needs {difference.apply_method_text}" if difference.changes else "no setting changes"
        note = StyledLine((needs, _METHOD_STYLES[difference.apply_method]))
    if is_stale:
        dimmed = [Row(row.line.styled("context")) for row in rows]
        return PanelText(_title("Effect", faint("last valid values")), dimmed, note.styled("context"))
    return PanelText(_title("Effect"), rows, note)


def _render_comparison(
    old: dict[str, str], new: dict[str, str], changes: Sequence[SettingChange], context: RenderContext
) -> list[Row]:
    """Return what differs first, because a small panel shows only its first rows."""
    width = max(len(value) for value in (*old.values(), "running")) + 1
    changed = []
    same = []
    for name, value in new.items():
        if value != old[name]:
            changed.append(_render_figure(name, [old[name] or "—", value or "—"], "key", width))
        elif value:
            same.append(_render_figure(name, [value], "", width))
    if changed:
        changed.insert(0, Row(faint(f"{'':<{_NAME_WIDTH}}{'running':<{width}}new")))
    for change in changes:
        changed += _render_change(change, context)
    if changed and same:
        changed.append(Row(context.rule("unchanged").styled("context")))
    return changed + same


def _render_figure(name: str, values: Sequence[str], style: StyleName, width: int) -> Row:
    *old, new = values
    if (name, new) == ("encrypted", "no"):
        style = "needs"
    return Row(StyledLine(faint(name.ljust(_NAME_WIDTH)), *(value.ljust(width) for value in old), (new, style)))


def _render_change(change: SettingChange, context: RenderContext) -> list[Row]:
    if change.is_presence:
        return context.text(change.phrase, indent=2)
    name = change.what.removeprefix("totem.")
    return context.text(f"{name}: {change.old or 'unset'} → {change.new or 'unset'}", indent=2)


# The problems


def render_problems(
    diagnostics: Sequence[Diagnostic],
    explained: Container[Diagnostic],
    on_button: Diagnostic | None,
    context: RenderContext,
) -> PanelText:
    """Return an item for each diagnostic. They must be sorted by severity.

    Those in `explained` have their reason and their fix, except that a button shows the fix of `on_button`.
    """
    serious = [diagnostic for diagnostic in diagnostics if diagnostic.severity is not Severity.INFO]
    rows = [] if serious else context.text(NO_PROBLEMS, first=mark("done"))
    for index, diagnostic in enumerate(diagnostics):
        if index == len(serious):
            rows.append(Row(faint("Could be better")))
        rows += item(diagnostic, _render_message(diagnostic, context))
        if diagnostic in explained:
            rows += item(diagnostic, _render_reason(diagnostic, context, names_fix=diagnostic != on_button))
    if not serious:
        return PanelText(_title("Problems"), rows)
    errors = sum(diagnostic.severity is Severity.ERROR for diagnostic in serious)
    remark = StyledLine((f"{errors} will not work", "broken"))
    if not errors:
        remark = StyledLine((format_count(len(serious), "warning"), "needs"))
    return PanelText(_title("Problems", remark), rows)


def _render_message(diagnostic: Diagnostic, context: RenderContext) -> list[Row]:
    is_hint = diagnostic.severity is Severity.INFO
    first = StyledLine(mark(diagnostic.severity), (f"{diagnostic.line} ", "context" if is_hint else "strong"))
    return context.text(diagnostic.message, style="context" if is_hint else "", first=first, indent=2)


def _render_reason(diagnostic: Diagnostic, context: RenderContext, *, names_fix: bool) -> list[Row]:
    fix = diagnostic.fix
    rows = []
    if fix and fix.losses:
        rows += context.text(" ".join(fix.losses), style="needs", first="  ")
    stage = "" if diagnostic.severity is Severity.INFO else _STAGE_TEXT[diagnostic.stage]
    remedy = f"Fix: {fix.title}." if fix and names_fix else ""
    if explanation := " ".join(filter(None, (diagnostic.why, stage, remedy))):
        rows += context.note(explanation, first="  ")
    return rows


# The help


def render_option(option: Option, release: Version, applied: tuple[str, str], context: RenderContext) -> PanelText:
    """Return the description of an option, its values in `release`, and how a change takes effect.

    `applied` is a label and the value that applies now. The value is "" if there is none.
    """
    values = ", ".join(option.values_in(release)) if option.kind == "choice" else option.describe_values()
    default = "" if option.required else option.default_in(release)
    unit = f" {option.unit}" if option.unit else ""
    facts = {
        "default": default + unit if default.isdecimal() else default,
        "accepts": values + unit,
        "0 means": option.zero_means,
    }
    rows = _render_fact(*applied, context)
    if not option.is_known(release):
        rows += context.text(f"corosync {release} ignores this option.", style="needs")
    rows += context.text(option.doc)
    if option.key == "totem.token" and release.grammar > 1:
        rows += context.text("The real timeout adds token_coefficient for each node after the second.")
    for label, value in facts.items():
        rows += _render_fact(label, value, context)
    note = "" if option.change == "none" else f"a change needs {APPLY_METHODS[option.change]}"
    if len(note) > context.width - 2:
        note = f"change: {APPLY_METHODS[option.change]}"
    return PanelText(_title(option.name), rows, faint(note))


def _render_fact(label: str, value: str, context: RenderContext) -> list[Row]:
    return context.text(value, first=faint(label.ljust(_LABEL_WIDTH))) if value else []


def render_no_option(tips: Mapping[str, str], context: RenderContext) -> PanelText:
    """`tips` has the purpose of some keys."""
    rows = context.note("No option on this line.")
    for key, purpose in tips.items():
        rows += context.note(purpose, first=StyledLine((key, "key"), " "))
    return PanelText(_title("Help"), rows)
