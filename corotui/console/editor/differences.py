"""The comparison of the text with the files on the nodes."""

from collections.abc import Mapping, Sequence

from corotui.changes.config.plan.report import diff
from corotui.cluster.text import lines_of
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.version import Version
from corotui.console.panes.rollout_rows import render_diff
from corotui.views.layout import RenderContext, Row, sections


def render_differences(
    nodes_by_conf: Mapping[str, Sequence[str]], data: bytes, release: Version, context: RenderContext
) -> list[Row]:
    """Return the differences between each node's file and `data`: changed settings first, then the diff."""
    new = parse(data)
    parts = []
    for text, names in nodes_by_conf.items():
        old = text.encode("latin-1")
        rows = context.text(", ".join(names), style="strong")
        lines = lines_of(diff(old, data))[2:]
        if not lines:
            parts.append(rows + context.note("No differences.", first="  "))
            continue
        meaning = diff_documents(parse(old), new, release=release)
        for change in meaning.changes:
            sentence = f"{change.what}: {change.old or 'unset'} → {change.new or 'unset'}"
            rows += context.text(sentence, first="  ", indent=4)
        need = f"On a running cluster, this change requires {meaning.apply_method_text}."
        rows += context.text(need if meaning.changes else "No setting changes.", first="  ")
        parts.append(rows + render_diff(lines))
    return sections(*parts)
