"""Tests, in fresh interpreters, that commands and the first screen import only what they use."""

import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

CHECKOUT = Path(__file__).parents[1]
HEAVY = frozenset({"textual", "rich", "asyncssh", "cryptography", "netifaces"})
LOG = CHECKOUT / "tests/fixtures/incidents/postgresql-2.1/node1.log.gz"

COMMON = (
    "classes",
    "memory",
    "patterns",
    "cli",
    "cluster",
    "conf",
    "views",
    "directory.files",
    "error_lines",
    "errors",
    "manual",
    "strings",
    "terminal",
)
"""The packages and modules that every command may import."""
LOGS = ("logs",)
LOCAL_TOOLS = (
    "ssh.commands",
    "ssh.timeouts",
    "ssh.fanout",
    "ssh.local",
    "ssh.prompts",
    "ssh.remote_script",
    "ssh.shell",
    "ssh.tool_reports",
)
"""The modules that run Pacemaker's tools on this machine."""
CIB = (
    *LOCAL_TOOLS,
    "directory.lock",
    "stack.facts",
    "stack.pacemaker",
    "diagnosis.review",
    "monitor",
    "resets",
    "past",
)
OFFLINE_COMMANDS = {
    "--help": (),
    "apply --help": (),
    "apply --unknown-flag": ("directory.hosts",),
    "man apply": (),
    "completion bash": (),
    "conf check CONF": (),
    "conf set CONF totem.token 5000": ("directory",),
    "explain LOG": (*LOGS, "diagnosis.doctor", "setup.source.releases"),
    "why --from LOG": (
        *LOGS,
        "diagnosis.incidents",
        "diagnosis.doctor.assess.assessment",
        "diagnosis.doctor.assess.stored.for_incidents",
        "diagnosis.doctor.assess.stored.selection",
        "diagnosis.doctor.parts",
        "stack.pacemaker.agents",
        "stack.pacemaker.input_changes",
        "stack.pacemaker.values",
        "monitor.events.kinds",
        "monitor.pacemaker_checks.codes",
        "past",
        "views.incidents",
        "monitor.stability",
    ),
    "review --from CONF": (*CIB, "logs", "setup.network.shared_interfaces", "setup.prerequisites.pacemaker"),
    "doctor --from LOG": (
        *CIB,
        *LOGS,
        "directory",
        "diagnosis.doctor",
        "diagnosis.incidents",
        "diagnosis.log_context",
        "setup.network",
        "setup.prerequisites",
        "setup.source",
        "stack.replication",
    ),
}
"""Command lines that contact no node, and what each may import in addition to COMMON."""


def modules_after(code: str) -> set[str]:
    """Run code in a fresh interpreter and return the names of all loaded modules."""
    script = f"{code}\nimport sys\nprint('\\n' + ' '.join(sys.modules))"
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True, cwd=CHECKOUT, timeout=60
    )
    return set(done.stdout.splitlines()[-1].split())


def command_line(*arguments: str) -> str:
    """Return Python code that runs corotui with these arguments."""
    return (
        "import contextlib\nfrom corotui.cli.main import main\n"
        f"with contextlib.suppress(SystemExit): main({arguments!r})"
    )


def outside(loaded: set[str], allowed: Sequence[str]) -> set[str]:
    """Return corotui's loaded modules that are neither in an allowed package nor a package above an allowed module."""
    found = set()
    for module in loaded:
        name = module.removeprefix("corotui.")
        is_allowed = any(f"{name}.".startswith(f"{other}.") or other.startswith(f"{name}.") for other in allowed)
        if name != module and not is_allowed:
            found.add(name)
    return found


@pytest.mark.parametrize("line", OFFLINE_COMMANDS)
def test_offline_command_imports_only_its_packages(line: str, tmp_path: Path) -> None:
    conf = tmp_path / "corosync.conf"
    conf.write_text("totem {\n    version: 2\n}\n")
    files = {"CONF": str(conf), "LOG": str(LOG)}
    loaded = modules_after(command_line(*(files.get(word, word) for word in line.split())))
    allowed = OFFLINE_COMMANDS[line]
    assert outside(loaded, (*COMMON, *allowed)) == set()
    assert [name for name in allowed if f"corotui.{name}" not in loaded] == []
    assert loaded & HEAVY == set()
    assert ("asyncio" in loaded) == ("ssh.local" in allowed)


def test_completion_imports_only_the_common_packages() -> None:
    loaded = modules_after("from corotui.cli.completion import print_candidates\nprint_candidates(['conf', 'ch'])")
    assert outside(loaded, COMMON) == set()


@pytest.mark.parametrize("pane", ["overview", "nodes"])
def test_first_screen_imports_no_planner_or_connection(pane: str) -> None:
    loaded = modules_after(f"import corotui.cli.console, corotui.console.app, corotui.console.panes.{pane}")
    later = (
        "conf.check",
        "diagnosis.doctor",
        "diagnosis.incidents",
        "setup.network",
        "stack.pacemaker.query",
        "changes.config.model",
        "ssh.connections",
    )
    assert [name for name in later if f"corotui.{name}" in loaded] == []
    assert "asyncssh" not in loaded


def test_status_imports_no_history_no_discovery_and_no_parser_of_failures() -> None:
    loaded = modules_after("import corotui.cli.commands.status, corotui.workflow.status")
    later = ("monitor.history.store", "logs.errors.failure_logs", "logs.messages.dictionary", "workflow.discovery")
    assert [name for name in later if f"corotui.{name}" in loaded] == []


def test_version_is_printed_without_importing_other_modules() -> None:
    loaded = modules_after("import sys\nfrom corotui.__main__ import main\nsys.argv = ['corotui', '--version']\nmain()")
    assert {name for name in loaded if name.startswith("corotui")} == {"corotui", "corotui.__main__"}
    assert loaded & {"argparse", "ctypes", "logging"} == set()


def test_no_module_is_left_to_load_once_a_change_is_verified() -> None:
    code = """
import asyncio, types
import corotui.cli.main, corotui.cli.commands.rollout
from corotui.engine.approve.approval import verify
asyncio.run(verify(types.SimpleNamespace(prompted=False), None))
"""
    loaded = modules_after(code)
    missing = set()
    for name in loaded - {"corotui.cli.console"}:
        source = CHECKOUT / f"{name.replace('.', '/')}.py"
        if source.exists():
            missing |= set(re.findall(r"^lazy from (corotui\S*)", source.read_text(), re.MULTILINE)) - loaded
    assert missing == set()
    assert "corotui.workflow.changes.recovery" in loaded
    assert "textual" not in loaded
