"""`corotui explain LINE|CODE|WORD|-`: explain log messages, codes, options and terms."""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Iterable, Iterator
from typing import BinaryIO

from corotui import messages
from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_count
from corotui.conf import options
from corotui.conf.check import CODES, REASONS
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.version import Version
from corotui.errors import CorotuiError, FileError
from corotui.messages import ExplainedMessage
from corotui.messages.explain import summarize_log
from corotui.messages.glossary import find_word
from corotui.source.releases import read_manifest

_MAX_LINE = 1 << 13  # bytes; the rest of a longer line is skipped
_CHUNK = 1 << 16
_MAX_WITHOUT_LINE_END = 256 << 20  # bytes; a log can hold megabytes of NUL bytes after a crash


async def explain(args: argparse.Namespace, out: Output) -> int:
    """Explain the log message, code, option or term given as arguments or on stdin. Return the exit code."""
    text = " ".join(args.text)
    if text == "-":
        return _explain_log(_log_lines(sys.stdin.buffer), args.all, out)
    lines = re.split(r"[\r\n]+", text.strip())
    return _explain_log(lines, args.all, out) if len(lines) > 1 else _explain_one(text, out)


def _log_lines(log: BinaryIO) -> Iterator[str]:
    """Yield the non-empty lines of a log of any size, each cut to _MAX_LINE bytes. LF, CR and CRLF end a line."""
    pending = b""
    unterminated = 0
    while chunk := log.readline(_CHUNK):
        *lines, pending = (pending + chunk).replace(b"\r", b"\n").split(b"\n")
        pending = pending[:_MAX_LINE]
        unterminated = 0 if lines else unterminated + len(chunk)
        if unterminated > _MAX_WITHOUT_LINE_END:
            raise FileError("-", f"is not a log: it has a line of more than {_MAX_WITHOUT_LINE_END >> 20} MiB")
        for line in filter(None, lines):
            yield line[:_MAX_LINE].decode("utf-8", "replace")
    if pending:
        yield pending.decode("utf-8", "replace")


def _explain_one(text: str, out: Output) -> int:
    if word := find_word(text) or _vulnerability(text):
        out.document({"word": word[0], "means": word[1]})
        out.data(f"{word[0]}: {word[1]}")
        return exit_codes.DONE
    found = messages.explain(text)
    if not found:
        # The code of a corosync.conf finding is the diagnostic's code with the prefix "conf-".
        name = _option_of_line(text) or text.strip().removeprefix("conf-")
        if explain_name(name, DEFAULT_RELEASE, out):
            return exit_codes.DONE
        step = "Try the surrounding log lines, or run `corotui doctor` to check all nodes."
        if text.startswith(("runtime.", "stats.")):
            step = "See `man cmap_keys` for the cmap keys that Corosync maintains."
        raise CorotuiError("No explanation was found for this text", changed="", next_step=step)
    out.document({"explanations": [_document(explanation) for explanation in found]})
    out.lines(*(_lines(explanation, out) for explanation in found))
    return exit_codes.DONE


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


def _explain_log(lines: Iterable[str], everything: bool, out: Output) -> int:
    summary = summarize_log(lines, is_complete=True)
    shown = summary.messages if everything else summary.problems
    explanations = [{"line": logged.line, "count": logged.count, **_document(logged.explanation)} for logged in shown]
    counts = {"lines": summary.line_count, "unknown_lines": summary.unknown_count, "unknown": summary.unknown}
    out.document({"explanations": explanations, **counts})
    unknown = ["Unrecognized lines:", *(f"    {line}" for line in summary.unknown)]
    explained = (_lines(logged.explanation, out, count=logged.count) for logged in shown)
    out.lines(*explained, unknown if summary.unknown else [])
    totals = f"{format_count(len(shown), 'message')} in {format_count(summary.line_count, 'line')}"
    left_out = len(summary.messages) - len(shown)
    if left_out:
        totals += f"; {format_count(left_out, 'routine message')} hidden (use --all to show)"
    out.info(f"{totals}; {summary.unknown_count:,} unrecognized.")
    return exit_codes.DONE if summary.messages else exit_codes.FAILED


def _document(explained: ExplainedMessage) -> dict[str, object]:
    return {**explained.message.to_json(), "sentence": explained.sentence, "values": dict(explained.values)}


def _lines(explanation: ExplainedMessage, out: Output, *, count: int = 1) -> list[str]:
    message = explanation.message
    times = f"  ({count} times)" if count > 1 else ""
    head = f"{out.mark(message.severity)} {message.source_and_releases}: {explanation.title}{times}"
    return [head, *(f"    {line}" for line in message.describe())]


def explain_name(name: str, release: Version, out: Output) -> bool:
    """Explain an option, all options of a section, or a diagnostic code. Return False if `name` is unknown.

    An option can also be given as its cmap key, as printed by corosync-cmapctl: "totem.token (u32)".
    """
    key = name.partition(" (")[0].removeprefix("runtime.config.")
    by_key = options.find_by_map_key(key)
    if selected := (by_key,) if by_key else options.find_by_name(name.rstrip(" {")):
        out.document({"options": selected})
        out.lines(*(options.explain(option, release) for option in selected))
    elif name in CODES:
        doc = f"{CODES[name]}. {REASONS[name]}".removesuffix(". ")
        out.document({"code": name, "doc": doc})
        out.data(doc)
    else:
        return False
    return True


def explain_all(release: Version, out: Output) -> None:
    """Explain every option and every diagnostic code."""
    out.document({"options": options.ALL, "codes": CODES})
    out.lines(*(options.explain(option, release) for option in options.ALL))
    out.lines(["", "Diagnostic codes:", *(f"  {code:24} {doc}" for code, doc in CODES.items())])
