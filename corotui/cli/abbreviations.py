"""The abbreviations of flags that a release accepted, and that a later flag would make ambiguous.

argparse accepts each unambiguous beginning of a flag. `tests/released/test_flags.py` reports the entries that a new
flag needs.
"""

_NEW_KEYS = "--accept-new-host-keys"
_DIRECTORY = {"--d": "--directory"}
_PRACTICE = {"--b": "--bare", "--no": "--nodes", "--p": "--password-sudo"}
_ROLLOUT = {"--ac": _NEW_KEYS, "--al": "--allow-pacemaker"}
_SHORTEST = {
    "corotui": {"--a": "--ascii", "--n": "--no-mouse", "--s": "--slow"},
    "corotui apply": _ROLLOUT,
    "corotui conf check": {"--f": "--facts"},
    "corotui doctor": {"--a": _NEW_KEYS, "--f": "--fix", "--p": "--prove"},
    "corotui history": {"--a": "--at"},
    "corotui key": _DIRECTORY,
    "corotui member remove": {"--d": "--dead"},
    "corotui plan": {"--a": _NEW_KEYS},
    "corotui practice": _PRACTICE,
    "corotui practice tour": {"--n": "--name", "--no": "--nodes", "--q": "--quiet"},
    "corotui practice up": _PRACTICE,
    "corotui qdevice add": {"--al": "--algorithm"},
    "corotui qdevice remove": {"--a": _NEW_KEYS},
    "corotui reboot": {"--p": "--pause"},
    "corotui recover": {"--a": _NEW_KEYS},
    "corotui restart": _DIRECTORY,
    "corotui restore": _ROLLOUT,
    "corotui serve-metrics": {"--a": _NEW_KEYS, "--n": "--no-review", "--r": "--record"},
    "corotui start": {"--a": _NEW_KEYS, **_DIRECTORY},
    "corotui status": {"--a": _NEW_KEYS, "--ap": "--approve-checks"},
    "corotui stop": _DIRECTORY,
    "corotui upgrade": _DIRECTORY,
    "corotui watch": {"--h": "--help"},
}
"""For each command, the shortest abbreviation of each such flag."""


def released_meaning(command: str, word: str) -> str | None:
    """Return the flag that an ambiguous word meant in a release of the command, or None if no release accepted it."""
    for shortest, flag in _SHORTEST.get(command, {}).items():
        if word.startswith(shortest) and flag.startswith(word):
            return flag
    return None
