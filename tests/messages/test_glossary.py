"""The glossary, and the description of every finding code that corotui can produce."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import corotui
from corotui.messages.dictionary import load_messages
from corotui.messages.glossary import find_word, load_finding_codes, load_glossary

PACKAGE = Path(corotui.__file__).parent
FINDING_FACTORIES = {"Finding", "_error", "_warning", "_info"}
CODE = re.compile(r"[a-z]+(-[a-z]+)*").fullmatch
DOCUMENTS_CODE = re.compile(r"Code of|Finding code").search


def texts(node: ast.AST) -> Iterator[str]:
    """Yield the strings in an expression that look like finding codes."""
    for part in ast.walk(node):
        if isinstance(part, ast.Constant) and isinstance(part.value, str) and CODE(part.value):
            yield part.value


def codes_of(tree: ast.Module) -> Iterator[str]:
    """Yield the codes passed to finding constructors, and constants documented as codes."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in FINDING_FACTORIES:
            for argument in node.args[:2]:
                yield from texts(argument)
    for constant, doc in pairwise(tree.body):
        if isinstance(constant, ast.Assign) and isinstance(doc, ast.Expr) and DOCUMENTS_CODE(ast.unparse(doc)):
            yield from texts(constant.value)


def test_every_finding_code_has_a_description() -> None:
    paths = [path for path in PACKAGE.rglob("*.py") if path.relative_to(PACKAGE).parts[0] not in ("conf", "console")]
    given = {code for path in paths for code in codes_of(ast.parse(path.read_text(encoding="utf-8")))}
    given |= {code for message in load_messages() for code in message.findings}
    assert len(given) > 100
    assert given - set(load_finding_codes()) == set()


def test_terms_are_sorted_alphabetically() -> None:
    for words in (load_glossary(), load_finding_codes()):
        assert list(words) == sorted(words, key=str.casefold)


def test_term_is_found_by_alias() -> None:
    words = load_glossary()
    assert find_word("stonith") == ("fencing", words["fencing"])
    assert find_word("qdevice") == ("quorum device", words["quorum device"])
    assert find_word("split brain") == ("split brain", words["split brain"])
    assert find_word(" ") is None
