"""Recognize a known message from which a person has left out some words. Pure.

No word may be changed or added inside the message, because the stack has many messages that differ by one word.
"""

from collections.abc import Sequence
from difflib import SequenceMatcher
from functools import cache
from typing import NamedTuple

from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.messages.dictionary import load_messages
from corotui.logs.messages.scope import explain_logged
from corotui.logs.recognize import message_event
from corotui.patterns import regex

_MIN_KEPT = 4  # words
_MIN_SHARE = 0.6
_PREFIX = regex(r"(?:\[\w+ *\] *)?(?:\w+: +)?")
_PLACEHOLDER = regex(r"\{\w+\}")
_PUNCTUATION = ".,:;!'\"()[]"
_DECISIVE = regex(r"(?i:no|not|\w+n't|cannot|unable|without|down|lost|invalid|fail\w*|error)|[A-Z]{2,}")
"""Without such a word or abbreviation, a message means something else."""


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
