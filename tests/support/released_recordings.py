"""Read the recordings of released versions."""

import json
import lzma
from pathlib import Path
from typing import Any

RECORDINGS = Path(__file__).parents[1] / "released"
INTERFACE = "0.6.0"
"""The only release whose interface is recorded. The folders of the others have only their stored data."""


def document(release: str, name: str) -> Any:
    """Return the content of a JSON file, which may be compressed."""
    data = (RECORDINGS / release / name).read_bytes()
    return json.loads(lzma.decompress(data) if name.endswith(".xz") else data)


def cases(name: str, key: str) -> dict[str, Any]:
    """Return the lines of a JSON Lines file of the interface recording, by their value of `key`."""
    lines = (RECORDINGS / INTERFACE / name).read_text().splitlines()
    return {case[key]: case for case in map(json.loads, lines)}
