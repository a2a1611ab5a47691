"""Node names with and without their domain."""

from collections.abc import Collection, Iterable
from string import digits

_MAX_DIGITS = 9


def short_name(host: str) -> str:
    """Return a host name without its domain. An address is returned unchanged."""
    return host if host.replace(".", "").isdigit() else host.partition(".")[0]


def comparable_name(host: str) -> str:
    """Return a host name in the form that is equal in all logs of the host."""
    return short_name(host).lower()


def table_labels(names: Iterable[str]) -> dict[str, str]:
    """Map each name to its form without the domain, unless two of them would then be equal."""
    labels = {name: short_name(name) for name in names}
    return labels if len(set(labels.values())) == len(labels) else {name: name for name in labels}


def full_name(word: str, names: Collection[str]) -> str:
    """Return the only name whose short form is `word`. Any other word is returned as is."""
    found = [name for name in names if short_name(name) == word]
    return found[0] if len(found) == 1 else word


def name_ranges(names: Iterable[str]) -> str:
    """Return the names in their order, with three or more consecutive ones as a range, such as "db1-3, db7"."""
    runs: list[list[str]] = []
    for name in names:
        if runs and _is_successor(name, runs[-1][-1]):
            runs[-1].append(name)
        else:
            runs.append([name])
    parts = []
    for run in runs:
        parts += [f"{run[0]}-{_split_number(run[-1])[1]}"] if len(run) > 2 else run
    return ", ".join(parts)


def in_name_order(names: Iterable[str]) -> list[str]:
    """Return the names sorted by their stem and their number, so that db2 comes before db10."""
    return sorted(names, key=lambda name: (_split_number(name)[0], len(name), name))


def _split_number(name: str) -> tuple[str, str]:
    """Return a name without the digits at its end, and those digits."""
    stem = name.rstrip(digits)
    return stem, name[len(stem) :]


def _is_successor(name: str, previous: str) -> bool:
    stem, number = _split_number(name)
    previous_stem, previous_number = _split_number(previous)
    if stem != previous_stem or not (0 < len(number) <= _MAX_DIGITS and 0 < len(previous_number) <= _MAX_DIGITS):
        return False
    return int(number) == int(previous_number) + 1
