"""The private names of Textual, asyncssh and argparse that corotui relies on.

If a library renames a private method, corotui's override is no longer called, and nothing else fails. These tests check
that each name in PRIVATE_NAMES still exists, and that the source uses no private name that is missing from it.
"""

import argparse
import ast
import gc
import inspect
import pkgutil
import textwrap
from collections.abc import Iterator
from functools import cache
from importlib import import_module

import asyncssh
import pytest

from tests.support.code_structure import PACKAGE, SOURCE, Source

LIBRARIES = ("asyncssh", "rich", "textual")
PRIVATE_NAMES = {
    "_background_screens": "textual.app:App",
    "_batch_count": "textual.app:App",
    "_compositor": "textual.screen:Screen",
    "_dispatch_message": "textual.message_pump:MessagePump",
    "_display": "textual.app:App",
    "_driver": "textual.app:App",
    "_handle_exception": "textual.app:App",
    "ChopsUpdate": "textual._compositor",
    "LayoutUpdate": "textual._compositor",
    "get_encryption_algs": "asyncssh.encryption",
    "get_kex_algs": "asyncssh.kex",
    "get_mac_algs": "asyncssh.mac",
}
"""The class or module that defines each name."""
UNDOCUMENTED_NAMES = {
    "chop_ends": "textual._compositor:ChopsUpdate",
    "chops": "textual._compositor:ChopsUpdate",
    "detect_encoding": "json",
    "key_public_data": "asyncssh:SSHKeyPair",
    "render_strips": "textual._compositor:Compositor",
    "render_update": "textual._compositor:Compositor",
    "sign_async": "asyncssh:SSHAgentKeyPair",
    "spans": "textual._compositor:ChopsUpdate",
    "strips": "textual._compositor:LayoutUpdate",
    "validate_server_host_key": "asyncssh:SSHClientConnection",
}
"""Attributes that look public, so that no search can find them, but that the library does not document."""
ARGPARSE_NAMES = {
    "_actions",
    "_fill_text",
    "_get_values",
    "_optionals",
    "_positionals",
    "_print_message",
    "_split_lines",
}


def is_private(name: str) -> bool:
    return name.startswith("_") and not name.endswith("__")


def defined_in(tree: ast.AST) -> set[str]:
    """Return the names that the code defines or assigns, including attributes."""
    names = set()
    for node in ast.walk(tree):
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
            case ast.Attribute(attr=name, ctx=ast.Store()) | ast.Name(id=name, ctx=ast.Store()):
                names.add(name)
    return names


@cache
def members_of(cls: type) -> set[str]:
    """Return the attributes of a library's class and of its instances, without inherited ones."""
    tree = ast.parse(textwrap.dedent(inspect.getsource(cls)))
    assigned = (node for node in ast.walk(tree) if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
    return {*vars(cls), *(node.attr for node in assigned if ast.unparse(node.value) == "self")}


def library_bases(cls: type) -> list[type]:
    return [base for base in cls.__mro__ if base.__module__.partition(".")[0] in LIBRARIES]


def modules_near_libraries(source: Source) -> Iterator[tuple[str, ast.Module]]:
    """Yield the modules of the two packages that the import contract allows to use the libraries."""
    for module, tree in source.trees.items():
        if module.startswith((f"{PACKAGE}.console", f"{PACKAGE}.ssh")):
            yield module, tree


def subclasses() -> Iterator[tuple[type, ast.ClassDef]]:
    """Yield corotui's classes that derive from a class of a library, each with its source."""
    for module, tree in modules_near_libraries(SOURCE):
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and library_bases(cls := getattr(import_module(module), node.name)):
                yield cls, node


def inherited_names(cls: type, node: ast.ClassDef) -> set[str]:
    """Return the private names that a class defines, assigns or reads, and that its library's classes also have."""
    names = defined_in(node) | {child.attr for child in ast.walk(node) if isinstance(child, ast.Attribute)}
    return {name for name in filter(is_private, names) if any(name in members_of(base) for base in library_bases(cls))}


def used_names(tree: ast.AST, own: set[str]) -> Iterator[str]:
    """Yield the private names that the code imports from a library, or reads without corotui defining them.

    An attribute of `self` may be defined anywhere in corotui (`own`). Any other must be defined in the same module.
    """
    local = defined_in(tree)
    for node in ast.walk(tree):
        match node:
            case ast.ImportFrom(module=str(module), names=aliases) if module.partition(".")[0] in LIBRARIES:
                # Only the top-level module of asyncssh is public.
                is_internal = module.startswith("asyncssh.") or any(map(is_private, module.split(".")))
                yield from (alias.name for alias in aliases if is_internal or is_private(alias.name))
            case ast.Attribute(value=ast.Name(id="asyncssh"), attr=name) if name not in asyncssh.__all__:
                yield name
            case ast.Attribute(value=value, attr=name) if is_private(name):
                if name not in (own if ast.unparse(value) in ("self", "cls", "super()") else local):
                    yield name


@pytest.mark.parametrize(("name", "owner"), [*PRIVATE_NAMES.items(), *UNDOCUMENTED_NAMES.items()])
def test_private_name_still_exists_in_library(name: str, owner: str) -> None:
    found = pkgutil.resolve_name(owner)
    assert name in (members_of(found) if isinstance(found, type) else vars(found))


def test_private_names_of_argparse_still_exist() -> None:
    """The parser and the help formatter override or read these names, and only these."""
    tree = SOURCE.trees[f"{PACKAGE}.cli.parser"]
    names = defined_in(tree) | {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    available = {*dir(argparse.ArgumentParser()), *dir(argparse.HelpFormatter("corotui"))}
    assert set(filter(is_private, names & available)) == ARGPARSE_NAMES


def test_parsing_survives_a_finalizer_that_also_parses() -> None:
    class Garbage:
        def __init__(self) -> None:
            self.cycle = self

        def __del__(self) -> None:
            ast.parse("x")

    thresholds = gc.get_threshold()
    gc.collect(0)
    gc.set_threshold(100)
    try:
        Garbage()
        assert len(ast.parse("x = 1\n" * 1000).body) == 1000
    finally:
        gc.set_threshold(*thresholds)


def test_every_private_name_in_the_source_is_listed() -> None:
    trees = [tree for _, tree in modules_near_libraries(SOURCE)]
    found = {name for cls, node in subclasses() for name in inherited_names(cls, node)}
    own = set().union(*map(defined_in, SOURCE.trees.values()))
    found.update(name for tree in trees for name in used_names(tree, own))
    assert found == set(PRIVATE_NAMES)


def test_private_overrides_have_the_parameters_of_the_library() -> None:
    overrides = [(cls, name) for cls, _ in subclasses() for name in PRIVATE_NAMES if name in vars(cls)]
    assert overrides
    for cls, name in overrides:
        ours = getattr(cls, name)
        theirs = next(vars(base)[name] for base in library_bases(cls) if name in vars(base))
        assert list(inspect.signature(ours).parameters) == list(inspect.signature(theirs).parameters), name
        assert inspect.iscoroutinefunction(ours) == inspect.iscoroutinefunction(theirs), name
