"""Rollouts with corosync 1.4 and SysV init scripts. No nodes are needed."""

import asyncio
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.plan.planner import make_plan
from corotui.changes.config.plan.report import plan_steps
from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import Archive, Cluster, Install, InstallMethod, Node
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.version import Version
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.nodes.snapshot import SCRIPT, NodeSnapshot, parse_snapshot
from corotui.engine.predict.inputs import PlanInputs
from corotui.errors import WorkError
from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.remote_script import OutputSection
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Corosync, NodeFacts
from tests.support.fake_proc import fake_proc, fake_process
from tests.support.fake_shell import FakeShell, Reply, Request, local_processes
from tests.support.ring_outputs import recorded
from tests.support.rollout.plan_builder import NAMES, planned

CONF = generate_conf(
    ClusterSpec(
        "db",
        tuple(NodeSpec(name, number, (f"10.77.2.{number}",)) for number, name in enumerate(NAMES, 1)),
        release=Version(1, 4, 10),
        crypto=False,
        networks=("10.77.2.0/24",),
    )
)


def facts(name: str, version: str = "1.4.10", *, running: int = 0) -> NodeFacts:
    return NodeFacts(
        node=name,
        taken_at=1.0,
        root=True,
        service_manager=ServiceManager.SYSV,
        corosync=Corosync(version=version, running=running, service=Service(load="loaded")),
    )


def snapshot(name: str, **sections: str) -> NodeSnapshot:
    """A node with the configuration above whose script printed these sections."""
    printed = {
        "sums": f"sum {CONF_PATH} {sha256_of(CONF)}\nsum {AUTHKEY_PATH} -",
        "service": "LoadState=loaded\nActiveState=active\nUnitFileState=enabled",
        "processes": "corosync 7",
        **sections,
    }
    return replace(parse_snapshot(name, {key: OutputSection(text, 0) for key, text in printed.items()}), conf=CONF)


def starts(snapshots: dict[str, NodeSnapshot]) -> dict[str, tuple[ServiceAction, bool]]:
    known = {name: facts(name, running=state.running) for name, state in snapshots.items()}
    plan = planned(CONF, snapshots, known)
    assert not plan.refusals
    return {node.name: (node.service_action, node.enable) for node in plan.nodes}


def test_cluster_that_already_runs_the_target_conf_needs_no_action() -> None:
    objects = recorded("1.4.10-objctl-a")
    actions = starts({name: snapshot(name, objects=objects) for name in NAMES})
    assert set(actions.values()) == {(ServiceAction.NONE, False)}


def test_daemon_with_unapplied_settings_is_restarted() -> None:
    objects = recorded("1.4.10-objctl-a")
    old = objects.replace("totem.token=10000", "totem.token=1000")
    snapshots = {name: snapshot(name, objects=old if name == "node2" else objects) for name in NAMES}
    assert {name: start for name, (start, _) in starts(snapshots).items()} == {
        "node1": ServiceAction.NONE,
        "node2": ServiceAction.RESTART,
        "node3": ServiceAction.NONE,
    }


def test_stopped_service_is_started_and_enabled() -> None:
    stopped = "LoadState=loaded\nActiveState=inactive\nUnitFileState=disabled"
    actions = starts({name: snapshot(name, service=stopped, processes="") for name in NAMES})
    assert set(actions.values()) == {(ServiceAction.START, True)}


@pytest.mark.parametrize(("version", "is_tested"), [("1.4.2", False), ("2.3.3", False), ("2.4.6", True)])
def test_plan_lists_the_configuration_test_only_if_the_release_has_it(version: str, is_tested: bool) -> None:
    stopped = {name: snapshot(name, service="LoadState=loaded\nActiveState=inactive", processes="") for name in NAMES}
    plan = planned(CONF, stopped, {name: facts(name, version) for name in NAMES})
    commands = [step.command for step in plan_steps(plan)]
    assert "service corosync start" in commands
    assert ("corosync -t" in commands) is is_tested


def test_snapshot_script_is_valid_sh() -> None:
    assert subprocess.run(["sh", "-n"], input=SCRIPT.script.text, text=True, check=False).returncode == 0
    assert "ask corosync-objctl -a" in SCRIPT.script.text


@pytest.mark.root
async def test_stop_does_not_signal_other_users_process_named_corosync(tmp_path: Path) -> None:
    proc = fake_proc(tmp_path)
    daemon, other = [await asyncio.create_subprocess_exec("sleep", "60") for _ in range(2)]
    try:
        fake_process(proc, daemon.pid, "corosync")
        fake_process(proc, other.pid, "corosync", owner=65534)
        with pytest.raises(WorkError, match="`service corosync stop`"):
            await service.change(STOPPED, on_proc(proc))
        async with asyncio.timeout(5):
            assert await daemon.wait() == -signal.SIGTERM
        assert other.returncode is None
    finally:
        for process in (daemon, other):
            if process.returncode is None:
                process.kill()
                await process.wait()


@pytest.mark.root
async def test_sysv_stop_succeeds_if_no_daemon_remains(tmp_path: Path) -> None:
    proc = fake_proc(tmp_path)
    fake_process(proc, 8, "corosync", owner=65534)
    assert await service.change(STOPPED, on_proc(proc)) == "stopped corosync"


STOPPED = NodePlan("node1", "1.4.2", service_manager=ServiceManager.SYSV, service_action=ServiceAction.STOP)


def on_proc(proc: Path) -> FakeShell:
    """Return a node with these processes, a failing `service` command, and a shortened wait for the stop."""
    run = local_processes()

    async def answer(request: Request) -> Reply:
        script = (request.stdin or b"").decode().replace("PROC=/proc", f"PROC={proc}").replace("-lt 40", "-lt 2")
        return await run(replace(request, stdin=f"service() {{ return 1; }}\n{script}".encode()))

    return FakeShell(answer)


def test_conf_is_checked_against_release_of_source_build() -> None:
    own = Archive("/srv/corosync-1.4.2.tar.gz", "ab" * 32)
    nodes = tuple(Node(name, name) for name in NAMES)
    bare = {name: facts(name, "") for name in NAMES}
    snapshots = {name: NodeSnapshot(name) for name in NAMES}
    coming = Cluster("db", nodes, Install(InstallMethod.SOURCE, archives=(own,)))
    assert not make_plan(PlanInputs(coming, CONF, bare, snapshots)).refusals
    assert make_plan(PlanInputs(Cluster("db", nodes), CONF, bare, snapshots)).refusals, "3.1.7 requires a nodelist"
    named = replace(coming, install=Install(InstallMethod.SOURCE, "1.4.10"))
    assert not make_plan(PlanInputs(named, CONF, bare, snapshots)).refusals, "the version setting selects the release"


@pytest.mark.parametrize(("link", "enables"), [("StartLink=yes\n", False), ("", True)])
def test_init_script_under_systemd_is_enabled_only_if_it_has_no_start_link(link: str, enables: bool) -> None:
    state = f"Manager=systemd\n{link}LoadState=loaded\nActiveState=inactive\nUnitFileState=generated"
    actions = starts({name: snapshot(name, service=state, processes="") for name in NAMES})
    assert set(actions.values()) == {(ServiceAction.START, enables)}
