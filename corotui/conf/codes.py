"""The codes of diagnostics, with the texts from codes.toml."""

import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

CODE_INFO: Mapping[str, Mapping[str, Any]] = tomllib.loads(Path(__file__).with_name("codes.toml").read_text("utf-8"))
CODES: Final = {code: info["description"] for code, info in CODE_INFO.items()}
"""The description of each diagnostic code."""
REASONS: Final = {code: info.get("why", "") for code, info in CODE_INFO.items()}
"""The consequence and advice for each diagnostic code, or "" if they depend on the file."""
