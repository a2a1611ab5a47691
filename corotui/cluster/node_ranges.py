"""Expansion of host ranges, in the notations of ClusterShell, pdsh, Ansible, nmap and the shell."""

import re
from ipaddress import IPv4Address, ip_address
from itertools import product
from math import prod

from corotui.cluster.phrasing import excerpt
from corotui.conf.constants import MAX_NODES
from corotui.errors import UsageError
from corotui.patterns import regex

_BRACKETS = regex(r"(\[[^\[\]]*\]|\{[^{}]*\})")
_SPAN = regex(r"([0-9]{1,9}|[a-z]|[A-Z])(?:-|:|\.\.)([0-9]{1,9}|[a-z]|[A-Z])(?:(?::|/|\.\.)([1-9][0-9]{0,8}))?")
_ITEM = regex(r"[A-Za-z0-9]+")
_ADDRESS_SPAN = regex(
    r"(?P<before>.*[@=/])?(?P<net>(?:[0-9]{1,3}\.){3})(?P<first>[0-9]{1,3})"
    r"-(?P<last>(?:[0-9]{1,3}\.){3}[0-9]{1,3}|[0-9]{1,3})(?P<after>:[0-9]+)?"
)
_FORMS = "Write a range such as node[1-3], node[01:03], node[1,3,5] or 10.0.0.11-13."


def is_address(text: str) -> bool:
    """True if the text is an IPv4 or IPv6 address in its usual notation."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def expand_ranges(word: str) -> list[str]:
    """Return the words that a word with ranges stands for, or the word itself if it has no range.

    In NAME=HOST, the names and the hosts are paired in order. Raises UsageError for an invalid or oversized range.
    """
    name, equals, host = word.partition("=")
    if not equals:
        return _expand(word)
    names = _expand(name)
    hosts = _expand(host)
    if len(names) != len(hosts):
        raise UsageError(
            f"The numbers of names and hosts in {excerpt(word, 80)!r} differ ({len(names)} and {len(hosts)}).",
            next_step="Give each host a name, as in node[1-3]=10.0.0.[11-13].",
        )
    return [f"{one}={other}" for one, other in zip(names, hosts, strict=True)]


def _expand(word: str) -> list[str]:
    if span := _ADDRESS_SPAN.fullmatch(word):
        return _addresses(span)
    choices = [_choices(part, word) if index % 2 else [part] for index, part in enumerate(_BRACKETS.split(word))]
    _check_count(prod(map(len, choices)), word)
    return ["".join(parts) for parts in product(*choices)]


def _addresses(span: re.Match[str]) -> list[str]:
    last = span["last"] if "." in span["last"] else span["net"] + span["last"]
    try:
        numbers = range(int(IPv4Address(span["net"] + span["first"])), int(IPv4Address(last)) + 1)
    except ValueError:
        raise _invalid(span[0]) from None
    _check_count(len(numbers), span[0])
    return [f"{span['before'] or ''}{IPv4Address(number)}{span['after'] or ''}" for number in numbers]


def _choices(part: str, word: str) -> list[str]:
    """Return the values of one pair of brackets or braces. Brackets around a whole host, as in [::1]:22, are kept."""
    inside = part[1:-1]
    items = [item.strip() for item in inside.split(",")]
    if len(items) == 1 and not _SPAN.fullmatch(inside):
        if re.fullmatch(rf"(.*[@/])?\[{re.escape(inside)}\](:[0-9]*)?/?", word):
            return [part]
        raise _invalid(word)  # node[123] is one host for pdsh and three for the shell
    values = []
    for item in items:
        values += [item] if _ITEM.fullmatch(item) else _span_values(item, word)
        _check_count(len(values), word)
    return values


def _span_values(item: str, word: str) -> list[str]:
    span = _SPAN.fullmatch(item)
    if span is None:
        raise _invalid(word)
    first, last, step = span.groups("1")
    if first.isalpha() and last.isalpha() and first.islower() == last.islower():
        values = [chr(code) for code in range(ord(first), ord(last) + 1, int(step))]
        _check_count(len(values), word)
        return values
    is_padded = any(len(end) > 1 and end.startswith("0") for end in (first, last))
    if not (first + last).isdigit() or (is_padded and len(first) != len(last)):
        raise _invalid(word)
    numbers = range(int(first), int(last) + 1, int(step))
    _check_count(len(numbers), word)
    return [str(number).zfill(len(first)) for number in numbers]


def _check_count(count: int, word: str) -> None:
    if count == 0:
        raise UsageError(f"The range in {excerpt(word, 80)!r} ends before it starts.", next_step=_FORMS)
    if count > MAX_NODES:
        what = f"{excerpt(word, 80)!r} stands for more than {MAX_NODES} nodes, which is the limit of corosync."
        raise UsageError(what, next_step=_FORMS)


def _invalid(word: str) -> UsageError:
    return UsageError(f"{excerpt(word, 80)!r} is not a valid range.", next_step=_FORMS)
