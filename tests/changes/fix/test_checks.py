"""A node cannot be declared dead while anything shows that it runs, and no advice bypasses that."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

import corotui
from corotui.changes.fix.checks import signs_of_life
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.monitor.model import LinkView, NodeView
from corotui.ssh.fanout import Shells
from corotui.stack.power.matrix import PowerCell, PowerState
from tests.support.fake_shell import FakeShell, always
from tests.support.recorded_evidence import DANGEROUS_COMMANDS

SILENT = NodeUnreachableError("no route to host", node="node2", stage="connect")
WITH_COMMANDS = {
    "diagnosis/doctor/causes/dead_nodes.py": "the fix itself",
    "monitor/resources.py": "printed with its risks for saved files and remote nodes",
    "monitor/pmxcfs.py": "printed with its risks",
    "engine/cycle/remote_nodes.py": "how to test the fencing of a healthy remote node",
    "console/help_topics.py": "what a failover test runs",
    "diagnosis/doctor/causes/quorum.py": "names a cause",
    "stack/messages/proxmox.toml": "warns of it",
    "changes/config/plan/members.py": "a comment",
}


def is_alive(*, ssh=SILENT, members=("node1",), is_linked=False, power=(PowerState.FAILED,), pings=None) -> bool:
    view = NodeView("node1", True, 0.0, running=True, members=members, links=(LinkView(0, "node2", is_linked),))
    situation = SimpleNamespace(current=SimpleNamespace(nodes=[view]))
    cells = [PowerCell("node1", "node2", "bmc", "fence_ipmilan", state) for state in power]
    return "node2" in signs_of_life(["node2"], situation, Shells({"node2": ssh}), cells, pings or {})


@pytest.mark.parametrize(
    "sign",
    [
        {"ssh": FakeShell(always(b""), "node2")},
        {"ssh": AuthenticationError("denied", node="node2", stage="authenticate")},
        {"members": ("node1", "node2")},
        {"is_linked": True},
        {"power": (PowerState.OFF, PowerState.ON)},
        {"pings": {"node2": "192.0.2.2"}, "power": (PowerState.OFF,)},
    ],
)
def test_any_sign_of_life_refuses(sign: dict) -> None:
    assert is_alive(**sign)


@pytest.mark.parametrize("power", [(), (PowerState.FAILED,), (PowerState.OFF,)])
def test_silent_node_can_be_declared_dead(power) -> None:
    assert not is_alive(power=power)


def test_only_reviewed_files_have_a_command_that_fences_promotes_or_forces_quorum() -> None:
    root = Path(corotui.__file__).parent
    files = [path for suffix in ("py", "toml") for path in root.rglob(f"*.{suffix}")]
    found = {str(path.relative_to(root)) for path in files if DANGEROUS_COMMANDS.search(path.read_text())}
    assert found == set(WITH_COMMANDS)
