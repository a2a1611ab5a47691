"""`corotui man TOPIC`: show a page of the manual, or search the manual."""

import argparse
import pydoc
import shutil
import sys
import textwrap
from collections.abc import Sequence

from corotui.cli import exit_codes
from corotui.cli.output import Output, can_encode
from corotui.errors import UsageError
from corotui.manual import ManualMatch, ManualSection, page_topic, read_topic, search_manual
from corotui.terminal import restoring_terminal
from corotui.views.layout import to_ascii
from corotui.views.manual import render_section

_MAX_MATCHES = 5  # what fits in 24 lines


def man(args: argparse.Namespace, out: Output) -> int:
    """Show the page or section that the words name, or else list the sections that contain the words."""
    query = " ".join([args.topic, *args.words])
    sections = read_topic(query)
    if sections:
        _show_sections(sections, out)
        return exit_codes.DONE
    matches = search_manual(query)
    if not matches:
        step = "Try fewer words, or run `corotui man index` to list the pages."
        raise UsageError(f"The manual has no match for {query!r}.", changed="", next_step=step)
    _list_matches(matches, out)
    return exit_codes.DONE


def _show_sections(sections: Sequence[ManualSection], out: Output) -> None:
    first = sections[0]
    markdown = "\n".join(f"{'#' * section.level} {section.title}\n\n{section.text}\n" for section in sections)
    out.document({"topic": first.topic, "title": first.title, "markdown": markdown})
    if out.json:
        return
    text = _page_text(sections, out.context().measure)
    if not can_encode(text, sys.stdout.encoding):
        text = to_ascii(text)
    if sys.stdout.isatty() and text.count("\n") >= shutil.get_terminal_size().lines:
        with restoring_terminal(is_pager=True):
            pydoc.pager(text)
    else:
        out.file(text.encode(sys.stdout.encoding))


def _page_text(sections: Sequence[ManualSection], width: int) -> str:
    blocks = []
    for section in sections:
        underline = "=" if section.level == 1 else "-"
        blocks.append(f"{section.title}\n{underline * len(section.title)}")
        blocks.append(render_section(section, width))
    footer = "Follow a link [→TOPIC] with `corotui man TOPIC`.\n"
    if sections[0].level > 1:
        footer += f"Show the whole page with `corotui man {page_topic(sections[0].page)}`.\n"
    return "\n\n".join(filter(None, [*blocks, footer]))


def _list_matches(matches: Sequence[ManualMatch], out: Output) -> None:
    documents = [
        {"topic": match.section.topic, "title": match.section.title, "text": match.passage} for match in matches
    ]
    out.document({"matches": documents})
    shown = matches[:_MAX_MATCHES] if sys.stdout.isatty() else matches
    width = max(out.context().measure - 4, 20)
    groups = []
    for match in shown:
        passage = textwrap.wrap(match.passage, width, max_lines=2, placeholder=" …", break_on_hyphens=False)
        groups.append([f"corotui man {match.section.topic}", *(f"    {line}" for line in passage)])
    if len(shown) < len(matches):
        groups.append([f"These are the best {len(shown)} of {len(matches)} matches. Add `| less` to see all."])
    out.lines(*groups)
