"""The mutants of the mutation benchmark: generated ones, and safety checks that are removed by name."""

import ast
import difflib
import random
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

# The modules that refuse, gate, halt or recover, by package. Each name is a glob pattern.
MODULES = {
    "changes/actions": "execute move recovery run",
    "changes/config/execute": "forget halting maintenance phases reco* rollback* supervis* verif*",
    "changes/config/plan": "*refusals recovery",
    "changes/config/proxmox": "refusals supervision",
    "changes/failover_test": "case_run execute recovery refusals restoration",
    "changes/fence_devices": "recovery removal run",
    "changes/reboot": "checks cycle departure drain patching recovery refusals",
    "cli": "gate",
    "engine": "change guard",
    "engine/approve": "admission approval conflicts harms inheritance overrides refusal",
    "engine/cycle": "gates returning",
    "engine/observe": "deviations settling supervision waits",
    "engine/predict": "unknowns",
    "engine/record": "interrupted recorder unfinished",
    "monitor": "health",
    "stack/pacemaker": "cib_update",
    "workflow": "recovery",
}

# Each check has a package, a function, and a part of the expression of one `if`, `for` or `return` in that function.
CHECKS = {
    "quorum-before-stop": ("changes/reboot", "require_quorum_without", "check_corosync_stop("),
    "unannounced-move": ("engine", "_judge", "self._allows("),
    "service-down-after-drain": ("changes/reboot", "_find_down", "describe_problems("),
    "changed-authkey": ("changes/reboot", "finish", "_matches_peers("),
    "another-machine": ("engine/cycle", "read_state", "state.machine !="),
    "refusal-of-reset": ("changes/reboot", "refuse_impact", "impact.resets"),
    "degraded-cluster": ("changes/failover_test", "refuse_cluster", "problems"),
    "stop-after-failed-case": ("changes/failover_test", "_run_cases", "has_passed"),
    "falsely-fenced-node": ("changes/failover_test", "_restore", "runs_despite_fencing"),
    "concurrent-cib-change": ("stack/pacemaker", "update_configuration", "before.config.version"),
    "split-fencing-level": ("changes/fence_devices", "_refuse_split_levels", "left"),
}
_DISABLED = {ast.If: ("test", "False"), ast.For: ("iter", "()"), ast.Return: ("value", '""')}

# cosmic-ray's other operators mostly raise a TypeError, such as `**` for `|`, or change nothing, such as `==` for `is`.
_OPERATORS = re.compile(
    r"AddNot|Replace(True|False|And|Or|Break|Continue)With\w+|ExceptionReplacer|ZeroIterationForLoop"
    r"|ReplaceUnaryOperator_Delete_Not|ReplaceBinaryOperator_(Add_Sub|Sub_Add|BitOr_BitAnd|BitAnd_BitOr)"
    r"|ReplaceComparisonOperator_(Eq_NotEq|NotEq_Eq|Is_IsNot|IsNot_Is|(Lt|Gt)E?_(Lt|Gt)E?)"
)
_TEXT_NAME = re.compile(r"what|next_step|detail|sentences?|summary|text|_?(describe|format)_\w+")

Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Mutant:
    name: str
    path: str
    line: int
    original: str
    mutated: str

    @property
    def diff(self) -> list[str]:
        versions = self.original.splitlines(), self.mutated.splitlines()
        return list(difflib.unified_diff(*versions, self.path, self.path, n=2, lineterm=""))


def module_paths(root: Path) -> list[str]:
    """Return the files of MODULES. Raises LookupError if a pattern matches none."""
    paths = []
    for package, patterns in MODULES.items():
        for pattern in patterns.split():
            found = sorted(root.glob(f"corotui/{package}/{pattern}.py"))
            if not found:
                raise LookupError(f"corotui/{package} has no module {pattern}. Update MODULES.")
            paths += [str(path.relative_to(root)) for path in found]
    return paths


def functions(scope: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[str, Function]]:
    """Yield the functions and methods with their qualified names. A nested function is part of its parent."""
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            yield from functions(node, f"{prefix}{node.name}.")
        elif isinstance(node, Function):
            yield prefix + node.name, node


def without_check(root: Path, name: str) -> Mutant:
    """Return the mutant that lacks one of CHECKS. Raises LookupError unless exactly one statement matches."""
    package, function, part = CHECKS[name]
    found = []
    for path in module_paths(root):
        if not path.startswith(f"corotui/{package}/"):
            continue
        source = (root / path).read_text()
        for expression, replacement in _decisions(source, function):
            if part in ast.unparse(expression):
                found.append(Mutant(name, path, expression.lineno, source, _replaced(source, expression, replacement)))
    if len(found) != 1:
        raise LookupError(f"{len(found)} statements in {function} match the check {name}. Update CHECKS.")
    return found[0]


def _decisions(source: str, name: str) -> Iterator[tuple[ast.expr, str]]:
    for _, function in functions(ast.parse(source)):
        if function.name != name:
            continue
        for node in ast.walk(function):
            attribute, replacement = _DISABLED.get(type(node), ("", ""))
            if expression := getattr(node, attribute, None):
                yield expression, replacement


def _replaced(source: str, node: ast.expr, text: str) -> str:
    lines = source.encode().splitlines(keepends=True)  # ast counts columns in bytes
    line = lines[node.lineno - 1][: node.col_offset] + text.encode() + lines[node.end_lineno - 1][node.end_col_offset :]
    lines[node.lineno - 1 : node.end_lineno] = [line]
    return b"".join(lines).decode()


def generated_sample(root: Path, paths: Sequence[str], count: int, seed: int) -> tuple[list[Mutant], int]:
    """Return a random sample of cosmic-ray's mutants, and the number of mutants that it was drawn from."""
    from cosmic_ray.ast import ast_nodes, get_ast
    from cosmic_ray.mutating import mutate_code
    from cosmic_ray.operators.provider import OperatorProvider

    provider = OperatorProvider()
    operators = {name: provider[name]() for name in provider if _OPERATORS.fullmatch(name)}
    candidates = []
    for path in paths:
        source = (root / path).read_text()
        tree = ast.parse(source)
        bodies = [statement for _, function in functions(tree) for statement in function.body]
        ignored = list(_ignored_nodes(tree))
        nodes = list(ast_nodes(get_ast(source)))
        for name, operator in operators.items():
            starts = [start for node in nodes for start, _ in operator.mutation_positions(node)]
            for occurrence, start in enumerate(starts):
                if _is_within(start, bodies) and not _is_within(start, ignored):
                    candidates.append((f"{path}:{name}:{occurrence}", start[0]))
    # With a rank of its own, a mutant stays in the sample if another module changes.
    candidates.sort(key=lambda candidate: random.Random(f"{seed}:{candidate[0]}").random())
    mutants = []
    for name, line in candidates[:count]:
        path, operator, occurrence = name.split(":")
        source = (root / path).read_text()
        mutated = mutate_code(source, operators[operator], int(occurrence))
        mutants.append(Mutant(name, path, line, source, _repaired(mutated)))
    return mutants, len(candidates)


def _repaired(source: str) -> str:
    """cosmic-ray writes `if not x := f():`, which is a syntax error, and catches an undefined exception class."""
    source = source.replace("CosmicRayTestingException", "FloatingPointError")
    return re.sub(r"\bnot +(\w+ :=.*?):(?=(  #[^\n]*)?\n)", r"not (\1):", source, flags=re.DOTALL)


def _is_within(position: tuple[int, int], nodes: Sequence[ast.AST]) -> bool:
    return any((node.lineno, node.col_offset) <= position < (node.end_lineno, node.end_col_offset) for node in nodes)


def _ignored_nodes(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield the annotations, assertions and message texts."""
    for node in ast.walk(tree):
        for attribute in ("annotation", "returns"):
            if annotation := getattr(node, attribute, None):
                yield annotation
        match node:
            case ast.JoinedStr() | ast.Assert():
                yield node
            case (
                ast.FunctionDef(name=name)
                | ast.keyword(arg=str(name))
                | ast.Assign(targets=[ast.Name(id=name)])
                | ast.AugAssign(target=ast.Name(id=name))
            ) if _TEXT_NAME.fullmatch(name):
                yield node
            case ast.Assign(value=ast.IfExp(body=first, orelse=second)) if _is_text(first) and _is_text(second):
                yield node


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str))
