"""Only a few modules write to the terminal, and they escape control characters."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.code_structure import SOURCE

PACKAGE = Path(__file__).parents[1] / "corotui"
STREAMS = {"stdout", "stderr", "__stdout__", "__stderr__"}
HARMLESS_ATTRIBUTES = {"isatty", "fileno", "encoding", "flush"}  # stream attributes that write no text

# The modules that may use the standard streams, each with its reason.
OUTPUT_MODULES = {
    "bootstrap.py": "runs before corotui's other modules can be imported",
    "cli/output.py": "writes the output of commands",
    "console/terminal/app.py": "writes the console's output while the screen is inactive",
}
EXEMPT_MODULES = {
    "__init__.py": "prints the required Python version",
    "__main__.py": "prints the version",
    "cli/completion.py": "prints completions and omits invalid node names",
    "console/style.py": "reads the encoding",
    "console/terminal/driver.py": "writes Textual's frames to the terminal",
    "practice/write_client.py": "is a separate program that writes numbers to its log file",
}


def modules(folder: str = "") -> Iterator[tuple[str, ast.Module]]:
    for path in sorted((PACKAGE / folder).rglob("*.py")):
        yield str(path.relative_to(PACKAGE)), SOURCE.trees[SOURCE.module(path)]


def terminal_writes(tree: ast.Module) -> Iterator[str]:
    """Yield each use of print, input, getpass or a standard stream that could write text."""
    harmless = {
        id(node.value)
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute) and node.attr in HARMLESS_ATTRIBUTES
    }
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Name(id="print" | "input" as name)):
                yield f"line {node.lineno}: {name}()"
            case ast.Attribute(value=ast.Name(id="sys"), attr=name) if name in STREAMS and id(node) not in harmless:
                yield f"line {node.lineno}: sys.{name}"
            case ast.ImportFrom(module="sys", names=names) if {alias.name for alias in names} & STREAMS:
                yield f"line {node.lineno}: a stream is imported"
            case (
                ast.Attribute(value=ast.Name(id="getpass"), attr="getpass")
                | ast.Attribute(value=ast.Name(id="traceback"), attr="print_exc" | "print_exception" | "print_stack")
            ):
                yield f"line {node.lineno}: {ast.unparse(node)}"


@pytest.mark.parametrize("source", ["print(1)", "import sys\nsys.stderr.write('x')", "import sys\nf = sys.stdout"])
def test_source_check_detects_direct_write_to_terminal(source: str) -> None:
    assert list(terminal_writes(ast.parse(source)))


def test_only_listed_modules_write_to_terminal() -> None:
    found = {
        name: list(terminal_writes(tree)) for name, tree in modules() if name not in OUTPUT_MODULES | EXEMPT_MODULES
    }
    assert {name: writes for name, writes in found.items() if writes} == {}


@pytest.mark.parametrize("name", OUTPUT_MODULES)
def test_modules_allowed_to_write_to_terminal_escape_their_output(name: str) -> None:
    source = (PACKAGE / name).read_text("utf-8")
    assert "outgoing_" in source
    assert list(terminal_writes(ast.parse(source))), "the module no longer writes to the terminal"


def test_no_module_creates_plain_argument_parser() -> None:
    users = {
        name
        for name, tree in modules()
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "argparse.ArgumentParser"
    }
    assert users == set()
