"""Analyze the structure of the source code without importing it."""

import ast
import gc
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cached_property
from pathlib import Path

PACKAGE = "corotui"
CHECKOUT = Path(__file__).resolve().parents[2]


class Source:
    """The parsed modules of a package: `files` by path, `trees` by module name."""

    def __init__(self, checkout: Path) -> None:
        self.checkout = checkout

    @cached_property
    def files(self) -> dict[Path, str]:
        return {path: path.read_text(encoding="utf-8") for path in sorted((self.checkout / PACKAGE).rglob("*.py"))}

    @cached_property
    def trees(self) -> dict[str, ast.Module]:
        trees = {self.module(path): ast.parse(text, str(path)) for path, text in self.files.items()}
        gc.freeze()  # otherwise each later garbage collection scans a million nodes
        return trees

    def module(self, path: Path) -> str:
        """Return the dotted name of the module at a path."""
        parts = path.relative_to(self.checkout).with_suffix("").parts
        return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)

    def nodes(self) -> Iterator[tuple[str, ast.AST]]:
        """Yield every AST node of every module, with the name of the module."""
        for module, tree in self.trees.items():
            for node in ast.walk(tree):
                yield module, node


SOURCE = Source(CHECKOUT)


def repeated_classes(source: Source) -> dict[str, list[str]]:
    """Return the public top-level class names that several modules define, with those modules."""
    defined: dict[str, list[str]] = defaultdict(list)
    for module, tree in source.trees.items():
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                defined[node.name].append(module)
    return {name: modules for name, modules in sorted(defined.items()) if len(modules) > 1}


def imports(source: Source) -> dict[str, set[str]]:
    """Return the package's modules that each module imports, including the lazy ones."""
    graph: dict[str, set[str]] = {module: set() for module in source.trees}
    for module, node in source.nodes():
        if isinstance(node, ast.Import):
            graph[module].update(alias.name for alias in node.names if alias.name in graph)
        elif isinstance(node, ast.ImportFrom):
            for alias in node.names:
                submodule = f"{node.module}.{alias.name}"
                if submodule in graph:
                    graph[module].add(submodule)
                elif node.module in graph:
                    graph[module].add(node.module)
    return graph


def cycles(graph: Mapping[str, set[str]]) -> list[list[str]]:
    """Return the groups of modules that import each other (strongly connected components, Tarjan's algorithm)."""
    index: dict[str, int] = {}
    low: dict[str, int] = {}
    stack: list[str] = []
    groups = []

    def visit(module: str) -> None:
        index[module] = low[module] = len(index)
        stack.append(module)
        for other in sorted(graph[module]):
            if other not in index:
                visit(other)
                low[module] = min(low[module], low[other])
            elif other in stack:
                low[module] = min(low[module], index[other])
        if low[module] == index[module]:
            at = stack.index(module)
            group = stack[at:]
            del stack[at:]
            if len(group) > 1 or module in graph[module]:
                groups.append(sorted(group))

    for module in graph:
        if module not in index:
            visit(module)
    return sorted(groups)
