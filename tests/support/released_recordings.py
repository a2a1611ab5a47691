"""Read the recordings of released versions."""

import json
import lzma
from pathlib import Path
from typing import Any

RECORDINGS = Path(__file__).parents[1] / "released"
RELEASES = sorted(path.parent.name for path in RECORDINGS.glob("*/interface.json"))


def document(release: str, name: str) -> Any:
    """Return the content of a JSON file, which may be compressed."""
    data = (RECORDINGS / release / name).read_bytes()
    return json.loads(lzma.decompress(data) if name.endswith(".xz") else data)


def cases(name: str, key: str) -> dict[str, Any]:
    """Return the lines of a JSON Lines file of every release, by "RELEASE/value of `key`"."""
    found = {}
    for release in RELEASES:
        for line in (RECORDINGS / release / name).read_text().splitlines():
            case = json.loads(line)
            found[f"{release}/{case[key]}"] = case
    return found
