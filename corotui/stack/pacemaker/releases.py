"""The releases of Pacemaker with which corotui is tested."""

from __future__ import annotations

from corotui.stack.pacemaker.values import version_numbers

TESTED_RELEASES = ("2.0.5", "2.1.5", "3.0.0", "3.0.3")


def describe_untested(version: str) -> str:
    """Return a sentence if a version is older or newer than all tested releases. Return "" also if it is unknown."""
    numbers = version_numbers(version)
    oldest, *_, newest = TESTED_RELEASES
    if not numbers[0] or version_numbers(oldest) <= numbers <= version_numbers(newest):
        return ""
    return f"Pacemaker {'.'.join(map(str, numbers))} is untested; corotui knows {oldest} to {newest}."
