"""Matches the CIB's POSIX extended regular expressions. Pure.

Python's `re` needs exponential time for a pattern such as "(a+)+b", so it matches only single characters here.
"""

import re
from collections import deque
from collections.abc import Callable
from functools import cache, lru_cache

from corotui.patterns import regex

_POSIX_CLASSES = {
    "[:alnum:]": "a-zA-Z0-9",
    "[:alpha:]": "a-zA-Z",
    "[:digit:]": "0-9",
    "[:lower:]": "a-z",
    "[:upper:]": "A-Z",
    "[:xdigit:]": "0-9a-fA-F",
    "[:graph:]": "!-~",
    "[:print:]": " -~",
    "[:punct:]": r"!-/:-@\[-`{-~",
    "[:space:]": r"\s",
    "[:blank:]": r" \t",
}
_TOKEN = regex(r"\[\^?\]?(?:\\.|[^\]\\])*\]|\{\d*,?\d*\}|\\?.")
_INTERVAL = regex(r"\{(\d*)(,?)(\d*)\}")
_SHORT_INTERVALS = {"*": "{0,}", "+": "{1,}", "?": "{0,1}"}

_Part = Callable[[int], set[int]]
"""A part of a pattern. It returns the positions at which its matches from one position end."""


@lru_cache(maxsize=4096)
def matches_pattern(pattern: str, name: str) -> bool:
    """True if the pattern matches a part of the name. An invalid pattern or a back-reference matches nothing."""
    for posix, characters in _POSIX_CLASSES.items():
        pattern = pattern.replace(posix, characters)
    tokens = deque(_SHORT_INTERVALS.get(token, token) for token in _TOKEN.findall(f"{pattern})"))
    try:
        whole = _group(tokens, name)
        return not tokens and any(map(whole, range(len(name) + 1)))
    except re.error, IndexError, RecursionError:
        return False


def _group(tokens: deque[str], name: str) -> _Part:
    """Consume the tokens up to a closing parenthesis. Raises IndexError if there is none, or nothing to repeat."""
    branches: list[list[_Part]] = [[]]
    while (word := tokens.popleft()) != ")":
        branch = branches[-1]
        if word == "|":
            branches.append([])
        elif word == "(":
            branch.append(_group(tokens, name))
        elif interval := _INTERVAL.fullmatch(word):
            least = int(interval[1] or 0)
            most = int(interval[3] or least + len(name)) if interval[2] else least
            branch.append(_repeated(branch.pop(), least, most))
        else:
            branch.append(_character(re.compile(word), name))

    def ends(start: int) -> set[int]:
        found: set[int] = set()
        for parts in branches:
            positions = {start}
            for part in parts:
                positions = _advance(part, positions)
            found |= positions
        return found

    return cache(ends)


def _character(pattern: re.Pattern[str], name: str) -> _Part:
    def ends(start: int) -> set[int]:
        match = pattern.match(name, start)
        return {match.end()} if match else set()

    return cache(ends)


def _repeated(part: _Part, least: int, most: int) -> _Part:
    def ends(start: int) -> set[int]:
        found = {start}
        for _ in range(least):
            following = _advance(part, found)
            if following == found:
                break
            found = following
        newest = found
        for _ in range(most - least):
            newest = _advance(part, newest) - found
            if not newest:
                break
            found |= newest
        return found

    return cache(ends)


def _advance(part: _Part, positions: set[int]) -> set[int]:
    return set().union(*map(part, positions))
