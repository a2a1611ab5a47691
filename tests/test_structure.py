"""The structure of the package and of its tests: what no checker of the language holds."""

from __future__ import annotations

import ast
from pathlib import Path

from tests.support.code_structure import (
    CHECKOUT,
    Source,
    cycles,
    imports,
    repeated_classes,
)

ROOT = Path(__file__).parent
SOURCE = Source(CHECKOUT)


def imported_test_modules(path: Path) -> set[str]:
    """The modules below `tests` that a file imports anywhere."""
    modules = set()
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.ImportFrom):
            modules.add(node.module or "")
        elif isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
    return {module for module in modules if module.split(".")[0] == "tests"}


def test_tests_share_code_only_through_support() -> None:
    """The modules of bench/ may use each other, and so may those of hostile/; others import only tests.support."""
    wrong = {}
    for path in ROOT.rglob("*.py"):
        folder = path.relative_to(ROOT).parts[0]
        allowed = ("tests.support", f"tests.{folder}") if folder in ("bench", "hostile") else ("tests.support",)
        outside = {module for module in imported_test_modules(path) if not module.startswith(allowed)}
        if outside:
            wrong[str(path.relative_to(ROOT))] = outside
    assert wrong == {}


def test_no_module_imports_itself_through_others() -> None:
    graph = imports(SOURCE)
    assert "corotui.errors" in graph["corotui.directory.directory"]
    assert "corotui.workflow.rollout" in graph["corotui.workflow.workflow"]  # only for types and inside a function
    assert cycles(graph) == []
    assert cycles({"a": {"b"}, "b": {"c"}, "c": {"b", "d"}, "d": set()}) == [["b", "c"]]


def test_a_public_class_name_means_one_thing() -> None:
    assert repeated_classes(SOURCE) == {}
