"""Restore the known messages that a person has wrapped, retyped or shortened. Pure.

Such lines have no common width and often no timestamp, so only their words show where a message continues.
No word may be changed or added inside a message, because the stack has many messages that differ by one word.
"""

import re
from collections.abc import Sequence
from difflib import SequenceMatcher
from functools import cache
from typing import NamedTuple

from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.messages.dictionary import Template, load_messages
from corotui.logs.messages.explain import explain_line
from corotui.logs.messages.scope import explain_logged
from corotui.logs.pasted.prompts import read_prompt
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

_MIN_KEPT = 4  # words
_MIN_SHARE = 0.6
_PREFIX = regex(r"(?:\[\w+ *\] *)?(?:\w+: +)?")
_PLACEHOLDER = regex(r"\{\w+\}")
_PUNCTUATION = ".,:;!'\"()[]"
_DECISIVE = regex(r"(?i:no|not|\w+n't|cannot|unable|without|down|lost|invalid|fail\w*|error)|[A-Z]{2,}")
"""Without such a word or abbreviation, a message means something else."""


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


class _Form(NamedTuple):
    key: str
    tokens: list[str]
    """The words of a template, with their punctuation and placeholders."""
    words: frozenset[str]


def completed(line: str) -> str | None:
    """Return the line with the whole message, if most words of exactly one known problem remain in it."""
    message = split_message(line)
    text = message.text.strip()
    if len(line) > MAX_LINE or text.endswith("…"):  # the words that a pager has cut off are unknown
        return None
    prefix = _PREFIX.match(text)
    assert prefix is not None
    tokens = text[prefix.end() :].split()
    words = set(map(_bare, tokens))
    found = {}
    for form in _forms():
        if len(words & form.words) >= max(_MIN_KEPT, _MIN_SHARE * len(form.words)) and (whole := _filled(form, tokens)):
            known = explain_logged(message.program, prefix[0] + whole)
            if known is not None and known.message.key == form.key:
                found[form.key] = prefix[0] + whole
    if len(found) != 1 or message_event(message.program or "pacemakerd", text):
        return None
    return line.replace(text, found.popitem()[1], 1)


def _filled(form: _Form, tokens: Sequence[str]) -> str:
    """Return the message with the values among the tokens, or "" if they are not a part of it."""
    matcher = SequenceMatcher(None, list(map(_bare, form.tokens)), list(map(_bare, tokens)), autojunk=False)
    result = []
    for kind, start, end, first, last in matcher.get_opcodes():
        values = list(tokens[first:last]) if kind != "equal" else []
        for token in form.tokens[start:end]:
            is_omitted = kind != "equal" and not _PLACEHOLDER.search(token)
            # If a value stands where words are missing, it may be another word in their place.
            if is_omitted and (last > first or _DECISIVE.fullmatch(token.strip(_PUNCTUATION))):
                return ""
            if _PLACEHOLDER.search(token):
                result.append(_with_value(token, values.pop(0) if values else "…"))
            else:
                result.append(token)
        if values and start < len(form.tokens):
            return ""
        result += values  # many templates are only the beginning of their message
    return " ".join(result)


def _with_value(token: str, value: str) -> str:
    before, *_, after = _PLACEHOLDER.split(token)
    return before + value.removeprefix(before).removesuffix(after) + after


def _bare(token: str) -> str:
    return token.strip(_PUNCTUATION).lower()


@cache
def _forms() -> list[_Form]:
    forms = []
    for message in load_messages():
        for template in message.templates if message.severity != "info" else ():
            tokens = template.text.split()
            words = frozenset(_bare(token) for token in tokens if not _PLACEHOLDER.search(token))
            forms.append(_Form(message.key, tokens, words - {""}))
    return forms
