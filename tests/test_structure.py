"""Structural rules for the package and its tests that ruff and mypy do not check."""

import ast
import re
from collections import Counter
from pathlib import Path

from tests.support.code_structure import CHECKOUT, SOURCE, cycles, imports, repeated_classes

ROOT = Path(__file__).parent


def imported_test_modules(path: Path) -> set[str]:
    """Return the modules in the `tests` package that a file imports."""
    modules = set()
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.ImportFrom):
            modules.add(node.module or "")
        elif isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
    return {module for module in modules if module.split(".")[0] == "tests"}


def test_modules_share_code_only_through_the_support_package() -> None:
    """Modules within bench/ or hostile/ may import each other. All others may import only tests.support."""
    violations = {}
    for path in ROOT.rglob("*.py"):
        folder = path.relative_to(ROOT).parts[0]
        allowed = ("tests.support", f"tests.{folder}") if folder in ("bench", "hostile") else ("tests.support",)
        outside = {module for module in imported_test_modules(path) if not module.startswith(allowed)}
        if outside:
            violations[str(path.relative_to(ROOT))] = outside
    assert violations == {}


def test_package_has_no_import_cycles() -> None:
    graph = imports(SOURCE)
    assert "corotui.errors" in graph["corotui.directory.directory"]
    assert "corotui.workflow.changes.rollout" in graph["corotui.workflow.workflow"]  # a lazy import
    assert cycles(graph) == []
    assert cycles({"a": {"b"}, "b": {"c"}, "c": {"b", "d"}, "d": set()}) == [["b", "c"]]


def test_public_class_names_are_unique() -> None:
    assert repeated_classes(SOURCE) == {}


def files_with(pattern: str) -> set[str]:
    package = CHECKOUT / "corotui"
    return {str(path.relative_to(package)) for path in package.rglob("*.py") if re.search(pattern, path.read_text())}


def test_only_the_prediction_creates_an_impact() -> None:
    others = {path for path in files_with(r"\bImpact\(") if not path.startswith("changes/config/plan/")}
    assert others == {"engine/predict/impact.py", "engine/predict/prediction.py", "engine/predict/settings.py"}


def test_only_the_engine_locks_nodes_and_begins_runs() -> None:
    """A change of the quorum device contains rollouts, and also locks the qnetd host."""
    expected = {"engine/change.py", "engine/record/recorder.py", "workflow/changes/qdevice.py"}
    assert files_with(r"with lock_nodes\(|journal\.(begin|resume|take_over)\(") == expected


def test_only_one_file_runs_journalctl() -> None:
    """Other files only show such a command to the operator, in quotes or as a list of words."""
    call = re.compile(r"^(?!\s*#)[^`\"\n]*\bjournalctl (-|\$)", re.MULTILINE)
    package = CHECKOUT / "corotui"
    paths = [path for path in (*package.rglob("*.py"), *package.rglob("*.sh")) if call.search(path.read_text())]
    assert paths == [package / "logs/functions/journal.sh"]


def test_no_folder_has_too_many_modules() -> None:
    """The Pacemaker model is one subject, and its modules are named after Pacemaker's own terms."""
    package = CHECKOUT / "corotui"
    sizes = Counter(str(path.parent.relative_to(package)) for path in package.rglob("*.py"))
    assert {folder for folder, size in sizes.items() if size > 40} == {"stack/pacemaker"}


def test_apt_gets_its_environment_from_one_definition() -> None:
    """The definition suspends needrestart. The image of a practice node has no needrestart and runs no daemon."""
    assert files_with("DEBIAN_FRONTEND") == {"cluster/apt.py", "practice/image.py"}
    actions = "(install|remove|purge|-i)"
    assert files_with(rf'command\("(apt-get|apt|dpkg)",.*"{actions}"') == set()
    assert files_with(rf"\b(apt-get|apt|dpkg) (-[qy] )*{actions} ") == set()


def test_no_new_parser_takes_the_text_of_a_failed_query() -> None:
    """A new parser uses `read_text` or `read_section`. These read logs, or check the sections' failures themselves."""
    assert files_with(r"\btext_seen\b") == {
        "changes/config/inventory.py",
        "changes/reboot/version_query.py",
        "diagnosis/doctor/collect/injected_fault.py",
        "diagnosis/doctor/collect/network_state.py",
        "diagnosis/doctor/collect/pacemaker.py",
        "diagnosis/doctor/saved/ended_problems.py",
        "diagnosis/doctor/saved/text_parts.py",
        "diagnosis/review/gather.py",
        "engine/nodes/service.py",
        "engine/nodes/snapshot.py",
        "engine/record/unfinished.py",
        "monitor/node_report.py",
        "monitor/proxmox/ha.py",
        "monitor/quorum_device/qdevice.py",
        "monitor/quorum_device/qnetd.py",
        "monitor/stability/activity.py",
        "resets/proxmox.py",
        "resets/query.py",
        "ssh/remote_script.py",
        "stack/pacemaker/query.py",
        "stack/power/runner.py",
        "stack/replication/stored.py",
    }
