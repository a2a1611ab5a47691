"""Tests that the pages for developers match the source tree."""

import re
from pathlib import Path

import corotui
from tests.support.code_structure import CHECKOUT

GUIDE = (Path(corotui.__file__).parent / "README.md").read_text(encoding="utf-8")
PAGES = [*(CHECKOUT / "corotui").rglob("README.md"), CHECKOUT / "tests/README.md"]
TEXT = "".join(page.read_text(encoding="utf-8") for page in PAGES)
PATHS = sorted(set(re.findall(r"`((?:corotui|tests|console)/[\w./]*)`", TEXT)))


def test_every_path_in_the_guide_exists() -> None:
    assert len(PATHS) > 30
    missing = [path for path in PATHS if not any((root / path).exists() for root in (CHECKOUT, CHECKOUT / "corotui"))]
    assert missing == []


def test_guide_lists_every_package() -> None:
    layers = {path.name for path in (CHECKOUT / "corotui").iterdir() if (path / "__init__.py").exists()}
    assert layers == set(re.findall(r"^\| `(\w+)/`", GUIDE, re.MULTILINE))
