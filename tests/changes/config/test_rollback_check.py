"""A rollback reports a node as restored only after it has verified the node's files and daemon."""

import shutil
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import pytest

from corotui.changes.config.execute import rollback_check
from corotui.changes.config.execute.rollback import ALL_RESTORED
from corotui.changes.config.restoration import LeftoverKind, find_leftover
from corotui.cluster.events import ProgressState
from corotui.conf.constants import CONF_PATH
from corotui.engine.nodes.node_plan import ABSENT, NodePlan, ServiceAction
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.ssh.file_scripts import sha256_of
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, RELOADED, TOKEN, on_node, ring_conf
from tests.support.rollout.running_versions import RunningVersions

MEMBER = NodePlan("node1", was_running=True, was_in_ring=True, conf_sha256_before=sha256_of(CONF))
STARTED = NodePlan("node1", service_action=ServiceAction.START)
DRIFTED = replace(MEMBER, unapplied_before=("totem.config_version",))
RAISED = ring_conf(version=3)


@pytest.mark.parametrize(
    ("node", "expected", "now", "kind"),
    [
        (MEMBER, CONF, on_node("node1", CONF, CONF), None),
        (MEMBER, CONF, on_node("node1", RELOADED, CONF), LeftoverKind.FILE),
        (MEMBER, CONF, on_node("node1", CONF), LeftoverKind.STOPPED),
        (MEMBER, CONF, on_node("node1", CONF, RELOADED), LeftoverKind.SETTINGS),
        (MEMBER, CONF, on_node("node1", CONF, ring_conf(extra=TOKEN)), LeftoverKind.SETTINGS),
        (DRIFTED, CONF, on_node("node1", CONF, RELOADED), None),
        (DRIFTED, RAISED, on_node("node1", RAISED, RELOADED), LeftoverKind.SETTINGS),
        (STARTED, CONF, on_node("node1", CONF), None),
        (STARTED, CONF, on_node("node1", CONF, CONF), LeftoverKind.RUNNING),
        (STARTED, None, on_node("node1", CONF), LeftoverKind.FILE),
    ],
)
def test_find_leftover(node: NodePlan, expected: bytes | None, now: NodeSnapshot, kind: LeftoverKind | None) -> None:
    leftover = find_leftover(node, {CONF_PATH: sha256_of(expected) if expected else ABSENT}, now)
    assert (leftover and leftover.kind) is kind


def end_daemon(machine: Machine) -> None:
    (machine.root / "running").unlink()
    shutil.rmtree(machine.root / "proc")


def load_failed_file(machine: Machine) -> None:
    (machine.root / "running").write_bytes(RELOADED)
    machine.write("ignores-reload")


def disconnect(machine: Machine) -> None:
    machine.lost = True


@pytest.mark.parametrize("disturb", [end_daemon, load_failed_file, disconnect])
async def test_node_that_differs_after_the_rollback_keeps_the_change_open(
    disturb: Callable[[Machine], None], running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rollback_check, "SETTLE_LIMIT", 0.0)
    versions = RunningVersions(running)
    plan = await running.plan(RELOADED)
    running["node3"].install("mv", f'case "$*" in *corosync.conf*) exit 1; esac; exec {shutil.which("mv")} "$@"')
    disturbed = running["node2"]
    with pytest.raises(WorkError) as caught:
        await running.apply(plan, at(partial(disturb, disturbed), "undo", state=ProgressState.DONE, node=None))
    assert ALL_RESTORED not in caught.value.changed
    assert "node2" in caught.value.changed
    assert running.interrupted
    disturbed.lost = False
    (disturbed.root / "ignores-reload").unlink(missing_ok=True)
    assert (await running.recover()).status is RolloutStatus.UNDONE
    assert (running.confs, versions.all()) == ({CONF}, {1})
