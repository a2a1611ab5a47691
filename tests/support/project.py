"""The project's metadata, and the place for what the tests download or build."""

import tomllib
from pathlib import Path

from corotui.bootstrap import CHECKOUT

PROJECT = tomllib.loads((CHECKOUT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
CACHE = Path("/var/cache/corotui-tests")
