"""Node names with and without their domain."""

from collections.abc import Collection, Iterable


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
