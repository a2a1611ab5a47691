"""Restore the known messages that a person has wrapped or retyped. Pure.

Such lines have no common width and often no timestamp, so only their words show where a message continues.
"""

import re
from functools import cache

from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.messages.dictionary import Template, load_messages
from corotui.logs.messages.explain import explain_line
from corotui.logs.pasted.prompts import read_prompt
from corotui.logs.pasted.shortening import completed
from corotui.logs.recognize import message_event
from corotui.logs.text_input import TextLine
from corotui.patterns import regex

_MAX_PIECES = 4  # lines of one message
_MIN_WORDS = 4
"""Fewer words also occur in prose."""
_WORD = regex(r"[^\W_]+")
_SUBSYSTEM = regex(r"\[[A-Z]{2,6} *\]")
_QUOTING = regex(r"^(?: ?>)+ ?")
_MAX_VALUE = 80  # characters


def restore_messages(lines: list[TextLine]) -> list[TextLine]:
    """Return the lines with each message on one line, in the spelling of the dictionary if only its words match."""
    restored = []
    index = 0
    while index < len(lines):
        count, text = _message_at(lines[index : index + _MAX_PIECES])
        restored.append(lines[index] if text == lines[index].text else TextLine(lines[index].number, text))
        index += count
    return restored


def _message_at(lines: list[TextLine]) -> tuple[int, str]:
    """Return the number of lines of the first message, and its text."""
    first = lines[0].text
    pieces = [first.rstrip()]
    indented = 1
    for line in lines[1:]:
        text = _QUOTING.sub("", line.text)
        if not text.strip() or _has_header(text) or read_prompt(text) or len(text) > MAX_LINE:
            break
        if indented == len(pieces) and _is_indented_below(text, lines[0]):
            indented += 1
        pieces.append(text.strip())
    for count in range(len(pieces), indented, -1):
        joined = _respelled(" ".join(pieces[:count]), begins_before=len(pieces[0]), ends_with=pieces[count - 1])
        if joined is not None:
            return count, joined
    text = " ".join(pieces[:indented]) if indented > 1 else first
    if explain_line(text) is None:
        text = _respelled(text, begins_before=len(text), ends_with=text) or completed(text) or text
    return indented, text


def _has_header(text: str) -> bool:
    parts = split_message(text)
    return bool(parts.stamp or parts.program or _SUBSYSTEM.match(text.strip()))


def _is_indented_below(text: str, first: TextLine) -> bool:
    """True if a line is indented below one of corosync, which logs no message of several lines."""
    above = _QUOTING.sub("", first.text)
    is_deeper = len(text) - len(text.lstrip()) > len(above) - len(above.lstrip())
    return is_deeper and _SUBSYSTEM.search(above) is not None and text.lstrip()[0] not in "^<#"


def _respelled(text: str, *, begins_before: int, ends_with: str) -> str | None:
    """Return the text with the spelling of a template that begins in its first piece, and reaches into its last."""
    if len(text) > MAX_LINE:
        return None
    words = set(_WORD.findall(text.lower()))
    for needed, template in _templates():
        match = _pattern(template).search(text) if needed <= words else None
        if match is None or match.start() >= begins_before or match.end() <= len(text) - len(ends_with):
            continue
        if template.match(text):
            return text
        message = split_message(text)
        if message.stamp or message_event(message.program or "pacemakerd", message.text):
            continue  # it was copied from a log, so it is another wording and not a typing error
        spelled = template.fixed[0]
        for value, fixed in zip(match.groups(), template.fixed[1:], strict=True):
            spelled += value + fixed
        return text[: match.start()] + spelled + text[match.end() :]
    return None


@cache
def _templates() -> list[tuple[frozenset[str], Template]]:
    """Return the templates of problems with their words, the longest first."""
    found = []
    for message in load_messages():
        for template in message.templates if message.severity != "info" else ():
            words = _WORD.findall(" ".join(template.fixed).lower())
            if len(words) >= _MIN_WORDS:
                found.append((frozenset(words), template))
    return sorted(found, key=lambda pair: -pair[1].length)


@cache
def _pattern(template: Template) -> re.Pattern[str]:
    """Return a pattern for the words of a template, with any spacing, punctuation and case."""
    parts = [_loose(fixed) for fixed in template.fixed]
    pattern = parts[0]
    for part in parts[1:]:
        pattern += f"(?>(.{{1,{_MAX_VALUE}}}?){part})" if part else "()"
    return re.compile(pattern, re.IGNORECASE)


def _loose(fixed: str) -> str:
    """Punctuation at an end is optional, because it may also belong to the value beside it."""
    words = list(_WORD.finditer(fixed))
    if not words:
        return re.escape(fixed)
    before = fixed[: words[0].start()]
    after = fixed[words[-1].end() :]
    inner = r"[\W_]{1,12}".join(word[0] for word in words)
    return rf"{_optional(before)}\b{inner}\b{_optional(after)}"


def _optional(punctuation: str) -> str:
    return "".join(" {0,12}" if character == " " else f"{re.escape(character)}?" for character in punctuation)
