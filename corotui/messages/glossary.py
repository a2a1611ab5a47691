"""What words mean: those of Corosync and of corotui's screens, and the codes of findings."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

_ALIASES = {"bastion": "jump host", "qdevice": "quorum device", "stonith": "fencing"}
"""Other names of glossary terms, in lower case."""


def load_glossary() -> Mapping[str, str]:
    """Each word of Corosync's world with its meaning, in the order of the alphabet."""
    return _load("glossary")


def load_finding_codes() -> Mapping[str, str]:
    """Each code of a finding with its meaning, in the order of the alphabet."""
    return _load("findings")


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
