"""The releases of Pacemaker: which of them corotui is tested with, and which can rejoin each other."""

from corotui.stack.pacemaker.values import version_numbers

TESTED_RELEASES = ("2.0.5", "2.1.5", "3.0.0", "3.0.3")
_SAME_FEATURE_SET = (((1, 1, 18), (1, 1, 24)), ((2, 0, 0), (2, 0, 2)), ((2, 1, 3), (2, 1, 4)), ((2, 1, 9), (2, 1, 11)))
"""The ranges of releases with one CRM_FEATURE_SET (include/crm/crm.h). Every other release since 1.1.16 raised it."""


def raises_feature_set(before: tuple[int, ...], after: tuple[int, ...]) -> bool:
    """True if the release `after` has a higher feature set than the release `before`, or is too new to tell."""
    return after > before and not any(first <= before and after <= last for first, last in _SAME_FEATURE_SET)


def describe_untested(version: str) -> str:
    """Return a sentence if a version is older or newer than all tested releases. Return "" also if it is unknown."""
    numbers = version_numbers(version)
    oldest, *_, newest = TESTED_RELEASES
    if not numbers[0] or version_numbers(oldest) <= numbers <= version_numbers(newest):
        return ""
    return f"Pacemaker {'.'.join(map(str, numbers))} is untested; corotui knows {oldest} to {newest}."
