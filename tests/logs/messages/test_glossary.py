"""The glossary, and the description of every code that corotui can produce."""

import ast
import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

import corotui
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.logs.messages.dictionary import load_messages
from corotui.logs.messages.glossary import (
    find_word,
    load_finding_codes,
    load_glossary,
    load_incident_kinds,
    load_refusal_codes,
    load_trigger_kinds,
)
from tests.support.code_index import CODE_INDEX, render_code_index
from tests.support.code_structure import SOURCE

PACKAGE = Path(corotui.__file__).parent
CODE = re.compile(r"[a-z]+(-[a-z]+)*").fullmatch
DOCUMENTS_CODE = re.compile(r"Code of|Finding code").search


def texts(node: ast.AST) -> Iterator[str]:
    """Yield the strings in an expression that look like finding codes."""
    for part in ast.walk(node):
        if isinstance(part, ast.Constant) and isinstance(part.value, str) and CODE(part.value):
            yield part.value


def code_expressions(tree: ast.Module) -> Iterator[ast.expr]:
    """Yield what a module passes on as the code of a finding, or documents as one."""
    positions = {"Finding": 1}
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and "Finding" in ast.unparse(node.returns or node.args):
            names = [argument.arg for argument in node.args.args]
            positions |= {node.name: names.index("code")} if "code" in names else {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in positions:
            yield from node.args[positions[ast.unparse(node.func)] :][:1]
        elif isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) in ("code", "_CODES"):
            yield node.value
    for constant, doc in pairwise(tree.body):
        if isinstance(constant, ast.Assign) and isinstance(doc, ast.Expr) and DOCUMENTS_CODE(ast.unparse(doc)):
            yield constant.value


def codes_of(tree: ast.Module, constants: dict[str, str]) -> Iterator[str]:
    """Yield the codes of a module's findings, whether it writes them out or uses constants."""
    waiting = list(code_expressions(tree))
    while waiting:
        node = waiting.pop()
        if isinstance(node, ast.IfExp):
            waiting += (node.body, node.orelse)
        elif isinstance(node, ast.Dict):
            waiting += node.values
        elif isinstance(node, ast.Constant):
            yield from texts(node)
        elif (name := ast.unparse(node).rpartition(".")[2]).isupper() and name in constants:
            yield constants[name]


@pytest.mark.slow
def test_every_finding_code_has_a_row() -> None:
    all_constants: dict[str, str] = {}
    for tree in SOURCE.trees.values():
        all_constants |= {name: text for name, text in string_constants(tree).items() if CODE(text)}
    given = {code for message in load_messages() for code in message.findings}
    for path in PACKAGE.rglob("*.py"):
        if re.search(r"\bFinding\b", path.read_text("utf-8")):
            tree = SOURCE.trees[SOURCE.module(path)]
            given.update(codes_of(tree, all_constants | imported_constants(tree) | string_constants(tree)))
    assert len(given) > 200
    assert given - set(load_finding_codes()) == set()


def refusal_codes(tree: ast.Module, constants: dict[str, str]) -> Iterator[str]:
    """Yield the codes passed to `Refusal` and `StackRisk`, literally or as constants."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("Refusal", "StackRisk"):
            yield from texts(node.args[0])
            for part in ast.walk(node.args[0]):
                if isinstance(part, ast.Name) and part.id.isupper():
                    yield constants[part.id]


def string_constants(tree: ast.Module) -> dict[str, str]:
    constants = {}
    for node in tree.body:
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant):
            constants[ast.unparse(node.targets[0])] = str(node.value.value)
        elif isinstance(node, ast.AnnAssign) and isinstance(node.value, ast.Constant):
            constants[ast.unparse(node.target)] = str(node.value.value)
    return constants


def imported_constants(tree: ast.Module) -> dict[str, str]:
    """Return the string constants that a module imports. Several modules can define the same name."""
    constants = {}
    for node in tree.body:
        if isinstance(node, ast.ImportFrom) and node.module in SOURCE.trees:
            defined = string_constants(SOURCE.trees[node.module])
            for alias in node.names:
                if alias.name in defined:
                    constants[alias.asname or alias.name] = defined[alias.name]
    return constants


@pytest.mark.slow
def test_described_refusal_codes_are_those_of_the_planners() -> None:
    trees = SOURCE.trees.values()
    given = {code for tree in trees for code in refusal_codes(tree, imported_constants(tree) | string_constants(tree))}
    assert len(given) > 50
    assert given - set(load_refusal_codes()) - set(load_finding_codes()) == set()
    all_source = "".join(SOURCE.files.values())
    assert [code for code in load_refusal_codes() if f'"{code}"' not in all_source] == []
    assert load_refusal_codes().keys() & load_finding_codes().keys() == set()


def test_every_incident_kind_and_trigger_has_a_description() -> None:
    assert set(load_incident_kinds()) == {kind.value for kind in IncidentKind}
    assert set(load_trigger_kinds()) == {kind.value for kind in TriggerKind}


def test_index_of_codes_in_the_manual_is_current() -> None:
    assert CODE_INDEX.read_text(encoding="utf-8") == render_code_index(), "Run `python -m tests.support.code_index`."


def test_terms_are_sorted_alphabetically() -> None:
    codes = (load_finding_codes(), load_refusal_codes(), load_incident_kinds(), load_trigger_kinds())
    for words in (load_glossary(), *codes):
        assert list(words) == sorted(words, key=str.casefold)


def test_term_is_found_by_alias() -> None:
    words = load_glossary()
    assert find_word("stonith") == ("fencing", words["fencing"])
    assert find_word("qdevice") == ("quorum device", words["quorum device"])
    assert find_word("split brain") == ("split brain", words["split brain"])
    assert find_word(" ") is None
