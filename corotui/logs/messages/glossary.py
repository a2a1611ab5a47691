"""Definitions of Corosync terms, corotui terms, and the codes of findings, refusals and incidents."""

import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from corotui.cluster.finding_codes import code_rows

_ALIASES = {"bastion": "jump host", "qdevice": "quorum device", "stonith": "fencing"}
"""Other names of glossary terms, in lower case."""


def load_glossary() -> Mapping[str, str]:
    """Return the definition of each glossary term, in alphabetical order."""
    return _load("glossary")


def load_finding_codes() -> Mapping[str, str]:
    """Return the description of each finding code, in alphabetical order."""
    return {code: row.means for code, row in code_rows().items()}


def load_refusal_codes() -> Mapping[str, str]:
    """Return the description of each code that only refusals use, in alphabetical order."""
    return _load("refusals")


def load_incident_kinds() -> Mapping[str, str]:
    """Return the description of each kind of incident, in alphabetical order."""
    return _load("incident_kinds")


def load_trigger_kinds() -> Mapping[str, str]:
    """Return the description of each trigger of an incident, in alphabetical order."""
    return _load("triggers")


@cache
def _load(name: str) -> dict[str, str]:
    words: dict[str, str] = tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text("utf-8"))
    return words


def find_word(text: str) -> tuple[str, str] | None:
    """Return a glossary term or finding code with its meaning, or None. Ignores case and accepts aliases."""
    wanted = " ".join(text.split()).casefold()
    wanted = _ALIASES.get(wanted, wanted)
    words = {**load_finding_codes(), **load_glossary()}
    return next(((word, meaning) for word, meaning in words.items() if word.casefold() == wanted), None)


def find_other_code(text: str) -> tuple[str, str] | None:
    """Return the code of a refusal, an incident or a trigger with its meaning, or None."""
    code = text.strip().casefold()
    for codes in (load_refusal_codes(), load_incident_kinds(), load_trigger_kinds()):
        if code in codes:
            return code, codes[code]
    return None
