"""A new node gets what its peers have: Pacemaker, SBD, DLM and the quorum device."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.changes.config.execute.new_nodes import with_sbd_node_name
from corotui.changes.config.model import Plan
from corotui.changes.config.node_secrets import (
    CIB_DIRECTORY,
    CIBSECRET_DIRECTORY,
    DEVICE_DATABASE,
    PACEMAKER_KEY,
    PCS_HOSTS,
)
from corotui.changes.config.plan.planner import plan_rollout
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.cluster.model import Cluster, Node
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY
from corotui.engine.nodes.new_nodes import NO_ADDITIONS, ManualStepKind
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.record.journal import SET_UP
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.stack.facts.model import Os
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import FACTS, NAMES, addressed_facts, codes, ring_conf, with_device
from tests.support.rollout.stack_machines import StackMachine

pytestmark = pytest.mark.slow

CIB = f"{CIB_DIRECTORY}/cib.xml"
SBD = "/etc/default/sbd"
DISK = "/dev/disk/by-id/shared"
KEY = "the key of the cluster"
TWO = ring_conf(2)
THREE = ring_conf(3, version=2)


def cib(resources: str = "", nodes: str = "") -> str:
    return (
        f'<cib epoch="5">\n<configuration>\n<nodes>\n{nodes}\n</nodes>\n'
        f"<resources>\n{resources}\n</resources>\n</configuration>\n</cib>\n"
    )


def device(name: str, **options: str) -> str:
    pairs = "".join(f'<nvpair id="{key}" name="{key}" value="{value}"/>' for key, value in options.items())
    return f'<primitive id="{name}" class="stonith" type="fence_x"><instance_attributes>{pairs}</instance_attributes></primitive>'  # noqa: E501 - one XML element


class Growing:
    """Two running members with Pacemaker, and node3, which is about to be added."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.peers: list[StackMachine] = [machines["node1"], machines["node2"]]
        self.new: StackMachine = machines["node3"]

    def on_peers(self, path: str, text: str = "", mode: int = 0o644) -> None:
        for peer in self.peers:
            peer.create(path, text.replace("NAME", peer.node), mode)

    def use_unit(self, unit: str, program: str) -> None:
        for peer in self.peers:
            peer.set_unit(unit, "enabled", "active")
        self.new.install(program, "")

    def use_sbd(self, *, disk: bool = False, watchdog: str = "/dev/null") -> None:
        self.use_unit("sbd", "sbd")
        device = f"SBD_DEVICE={DISK}\n" if disk else ""
        self.on_peers(SBD, f'{device}SBD_WATCHDOG_DEV={watchdog}\nSBD_OPTS="-n NAME"\n')
        self.new.create(SBD, "# the package's file\n")
        for machine in self.machines.values():
            machine.install("sbd", "echo 'UUID               : 1234'")

    async def plan(self, conf: bytes = THREE, facts=FACTS) -> Plan:
        cluster = Cluster("db", tuple(Node(name, name) for name in NAMES))
        return await plan_rollout(Shells(self.machines), cluster, conf, facts)


@pytest.fixture
async def cluster(machines: Machines, tmp_path: Path) -> Growing:
    machines.update({name: StackMachine(name, tmp_path / "stack" / name) for name in NAMES})
    growing = Growing(machines)
    growing.on_peers("/etc/corosync/corosync.conf", TWO.decode())
    growing.on_peers("/etc/corosync/authkey", "k" * 256, 0o400)
    growing.on_peers(PACEMAKER_KEY, KEY, 0o640)
    growing.on_peers(CIB, cib())
    for peer in growing.peers:
        for line in ("enable corosync", "start corosync", "enable pacemaker", "start pacemaker"):
            (await peer.run(f"systemctl {line}")).expect()
    growing.new.create(PACEMAKER_KEY, "a key that the package made", 0o640)
    machines.clear_logs()
    return growing


def kinds(plan: Plan) -> list[ManualStepKind]:
    return [step.kind for step in plan.additions.manual_steps]


async def test_new_node_gets_pacemaker_and_its_key(cluster: Growing, directory: Directory) -> None:
    cluster.new.create(CIB, "the configuration of another cluster")
    plan = await cluster.plan()
    assert plan.to_json()["new_nodes"] == [
        {
            "node": "node3",
            "install": [],
            "copy": [PACEMAKER_KEY],
            "enable": ["pacemaker"],
            "disable": [],
            "start": ["pacemaker"],
            "standby": False,
        }
    ]
    assert {"systemctl enable pacemaker", "systemctl start pacemaker"} <= {step.command for step in plan.report.steps}
    outcome = await cluster.machines.apply(plan)
    assert (outcome.status, outcome.manual_steps) == (RolloutStatus.DONE, ())
    assert cluster.new.units == {"pacemaker.enabled", "pacemaker.active"}
    assert [path.read_text() for path in cluster.new.path("/etc/pacemaker").iterdir()] == [KEY]
    assert cluster.new.path(PACEMAKER_KEY).stat().st_mode & 0o777 == 0o640
    assert cluster.new.path(CIB).read_text() == "received\n"
    (backup,) = cluster.new.path("/var/lib/pacemaker").glob("cib.corotui-previous-*/cib.xml")
    assert backup.read_text() == "the configuration of another cluster"
    assert not any(KEY.encode() in path.read_bytes() for path in directory.path.rglob("*") if path.is_file())
    assert (await cluster.plan()).additions == NO_ADDITIONS


async def test_new_node_gets_the_values_of_cibsecret(cluster: Growing) -> None:
    """A removal deletes them, and Pacemaker does not send them to a node that joins."""
    path = f"{CIBSECRET_DIRECTORY}/db/password"
    cluster.on_peers(path, "a password", 0o600)
    await cluster.machines.apply(await cluster.plan())
    assert (cluster.new.path(path).read_text(), cluster.new.path(path).stat().st_mode & 0o777) == ("a password", 0o600)


@pytest.mark.parametrize(("tools", "installs"), [((), ["pacemaker"]), (("crm_mon",), [])])
async def test_pacemaker_without_its_tools_is_installed_again(cluster: Growing, tools: tuple, installs: list) -> None:
    new = replace(FACTS["node3"], os=Os(package_tool="apt"), commands=("apt-get", "pacemakerd", *tools))
    members = Cluster("db", tuple(Node(name, name) for name in NAMES))
    plan = await plan_rollout(Shells(cluster.machines), members, THREE, FACTS | {"node3": new})
    assert [node["install"] for node in plan.to_json()["new_nodes"]] == [installs]


async def test_pacemaker_is_disabled_at_boot_if_peers_start_it_manually(cluster: Growing) -> None:
    for peer in cluster.peers:
        (await peer.run("systemctl disable pacemaker")).expect()
    cluster.new.set_unit("pacemaker", "enabled")
    await cluster.machines.apply(await cluster.plan())
    assert cluster.new.units == {"pacemaker.active"}


async def test_new_node_needs_no_setup_without_pacemaker_on_peers(cluster: Growing) -> None:
    for peer in cluster.peers:
        (await peer.run("systemctl stop pacemaker && systemctl disable pacemaker")).expect()
        peer.path(CIB).unlink()
    assert (await cluster.plan()).additions == NO_ADDITIONS


@pytest.mark.parametrize("disk", [False, True])
async def test_sbd_dlm_and_quorum_device_are_ready_in_order(cluster: Growing, disk: bool) -> None:
    cluster.use_sbd(disk=disk)
    cluster.use_unit("dlm", "dlm_controld")
    cluster.use_unit("corosync-qdevice", "corosync-qdevice")
    copied = ("/etc/dlm/dlm.conf", f"{DEVICE_DATABASE}/key4.db", "/etc/systemd/system/sbd.service.d/delay.conf")
    for path in copied:
        cluster.on_peers(path, path, 0o600)
    cluster.on_peers("/etc/corosync/corosync.conf", with_device(TWO).decode())
    plan = await cluster.plan(with_device(THREE))
    assert not plan.additions.refusals
    # The fake device does not vote, so the plan predicts a loss of quorum, under which diskless SBD resets nodes.
    assert bool(plan.impact.resets) is not disk
    outcome = await cluster.machines.apply(plan, allow=(Override.QUORUM, Override.RESET))
    assert outcome.status is RolloutStatus.DONE
    assert cluster.new.path(SBD).read_text() == cluster.peers[0].path(SBD).read_text().replace("node1", "node3")
    assert all(cluster.new.path(path).read_text() == path for path in copied)
    order = ["enable sbd", "start corosync", "start corosync-qdevice", "start dlm", "start pacemaker"]
    assert [line for line in cluster.new.log.splitlines() if line in order] == order


@pytest.mark.parametrize(
    ("script", "watchdog", "code"),
    [
        (None, "/dev/null", "new-node-sbd"),
        ("echo 'UUID : 1234'", "/dev/no-such-watchdog", "new-node-watchdog"),
        ("exit 1", "/dev/null", "new-node-sbd-disk"),
        ("echo 'UUID : 9999'", "/dev/null", "new-node-sbd-disk"),
    ],
)
async def test_node_on_which_sbd_cannot_work_is_refused(
    cluster: Growing, script: str | None, watchdog: str, code: str
) -> None:
    cluster.use_sbd(disk=True, watchdog=watchdog)
    if script is None:
        cluster.new.path("/bin/sbd").unlink()
    else:
        cluster.new.install("sbd", script)
    plan = await cluster.plan()
    assert [(refusal.code, refusal.node, refusal.override) for refusal in plan.additions.refusals] == [
        (code, "node3", None)
    ]
    assert code in codes(plan)


async def test_node_without_dlm_is_refused_if_pacemaker_runs_dlm(cluster: Growing) -> None:
    cluster.on_peers(CIB, cib('<primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/>'))
    assert "new-node-dlm" in codes(await cluster.plan())
    cluster.new.install("dlm_controld", "")
    cluster.new.set_unit("dlm", "enabled")
    plan = await cluster.plan()
    assert not plan.additions.refusals
    assert plan.additions.setup_of("node3").to_json()["disable"] == ["dlm"]


@pytest.mark.parametrize("failure", ["pacemaker.fails-to-start", "pacemaker.fails-to-enable"])
async def test_failure_restores_files_and_units_of_new_node(cluster: Growing, failure: str) -> None:
    cluster.use_sbd()
    cluster.on_peers("/etc/systemd/system/sbd.service.d/delay.conf")
    cluster.new.create(CIB, "the configuration of another cluster")
    cluster.new.write(f"units/{failure}")
    before = cluster.machines.files()
    try:
        assert (await cluster.machines.apply(await cluster.plan())).status is RolloutStatus.UNDONE
    except CorotuiError:
        assert failure.endswith("enable")  # a failure before the start step is raised
    assert cluster.machines.files() == before
    assert (cluster.new.units, cluster.new.running, cluster.machines.interrupted) == (set(), False, "")


async def test_recover_rolls_back_setup_on_node_that_was_lost(cluster: Growing) -> None:
    cluster.use_sbd()
    before = cluster.machines.files()
    cluster.new.lost_at = "systemctl enable pacemaker"
    with pytest.raises((CorotuiError, ExceptionGroup)):
        await cluster.machines.apply(await cluster.plan())
    assert cluster.machines.interrupted
    cluster.new.lost_at = ""
    cluster.new.lost = False
    outcome = await cluster.machines.recover()
    assert outcome.status is RolloutStatus.UNDONE  # the rollback had begun
    assert (cluster.machines.files(), cluster.new.units) == (before, set())


async def test_recover_finishes_setup_and_lists_manual_steps(cluster: Growing) -> None:
    cluster.on_peers(PCS_HOSTS)

    def crash() -> None:
        raise RuntimeError("crash")

    with pytest.raises(RuntimeError, match="crash"):
        await cluster.machines.apply(await cluster.plan(), at(crash, SET_UP, node=None))
    outcome = await cluster.machines.recover()
    assert [step.kind for step in outcome.manual_steps] == [ManualStepKind.PCS_AUTH]
    assert cluster.new.units == {"pacemaker.enabled", "pacemaker.active"}


@pytest.mark.parametrize(
    ("devices", "command_end"),
    [
        (device("pdu", pcmk_host_list="node1,node2"), "pcmk_host_list --parameter-value 'node1 node2 node3'"),
        (device("pdu", pcmk_host_map="node1:1;node2:2"), "--parameter-value 'node1:1;node2:2;node3:PORT'"),
        (device("a", pcmk_host_list="node1") + device("b", pcmk_host_list="node2"), "pcmk_host_list=node3 PARAMETERS"),
        (device("pdu", pcmk_host_list="node1 node2 NODE3"), None),
        (device("any"), None),
    ],
)
async def test_fence_device_that_misses_new_node_is_listed(
    cluster: Growing, devices: str, command_end: str | None
) -> None:
    cluster.on_peers(CIB, cib(devices))
    plan = await cluster.plan()
    assert plan.additions.setup_of("node3").joins_in_standby is bool(command_end)
    assert kinds(plan) == ([ManualStepKind.FENCE_DEVICE] * 2 if command_end else [])
    if command_end:
        edit, standby = plan.additions.manual_steps
        assert edit.commands[0].command.endswith(command_end)
        assert "corotui unstandby node3" in standby.what


async def test_new_node_gets_fence_agent_and_password_scripts(
    cluster: Growing, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(FACTS, "node3", replace(FACTS["node3"], os=Os(package_tool="apt")))
    path = f"{SECRET_DIRECTORY}/password.1.sh"
    devices = device("fence-x-node1", pcmk_host_list="node1") + device("fence-x-node2", pcmk_host_list="node2")
    cluster.on_peers(CIB, cib(devices))
    cluster.on_peers(path, "the password", 0o700)
    (setup,) = (await cluster.plan()).additions.setups
    assert [installation.package for installation in setup.installations] == ["fence_x"]

    cluster.new.install("fence_x", "")
    plan = await cluster.plan()
    steps = [(step.kind, step.commands) for step in plan.additions.manual_steps]
    assert steps == [(ManualStepKind.FENCE_DEVICE, ())] * 2  # the device, and the end of the standby
    cluster.on_peers(CIB, cib())  # the fake machines cannot simulate devices
    assert (await cluster.machines.apply(await cluster.plan())).status is RolloutStatus.DONE
    assert (cluster.new.path(path).read_text(), cluster.new.path(path).stat().st_mode & 0o777) == (
        "the password",
        0o700,
    )


@pytest.mark.parametrize(("nic", "expected"), [("eth0", []), ("ens19", ["agents"])])
async def test_interface_of_an_address_must_exist_on_new_node(cluster: Growing, nic: str, expected: list[str]) -> None:
    pair = f'<instance_attributes><nvpair name="nic" value="{nic}"/></instance_attributes>'
    agent = 'class="ocf" provider="heartbeat" type="IPaddr2"'
    cluster.on_peers(CIB, cib(f'<primitive id="addr" {agent}>{pair}</primitive>'))
    assert kinds(await cluster.plan(facts={name: addressed_facts(name) for name in NAMES})) == expected


async def test_manual_steps_are_in_plan_journal_and_outcome(cluster: Growing, monkeypatch: pytest.MonkeyPatch) -> None:
    # The fake machines have no crm_simulate, without which the impact would be unknown.
    monkeypatch.setattr(Predictor, "predict", AsyncMock(return_value=Prediction(services=())))
    pairs = '<nvpair name="site" value="a"/><nvpair name="master-db" value="1000"/>'
    attribute = f"<instance_attributes>{pairs}</instance_attributes>"
    nodes = "\n".join(f'<node id="{number}" uname="node{number}">{attribute}</node>' for number in (1, 2))
    cluster.on_peers(CIB, cib('<primitive id="db" class="ocf" provider="acme" type="db"/>', nodes))
    cluster.on_peers("/usr/lib/ocf/resource.d/acme/db", mode=0o755)
    cluster.on_peers("/etc/default/pacemaker", "PCMK_fail_fast=yes\nPCMK_logfile=/NAME\n")
    cluster.on_peers(PCS_HOSTS)
    cluster.use_unit("lvmlockd", "lvm")
    plan = await cluster.plan()
    assert kinds(plan) == ["agents", "node-attributes", "pacemaker-options", "service", "pcs-auth"]
    assert [line.command.split()[4] for line in plan.additions.manual_steps[1].commands] == ["site"]
    assert plan.additions.manual_steps[-1].commands[-1].command == "pcs host auth node3 addr=node3 -u hacluster"
    assert plan_from_json(json.loads(json.dumps(plan_to_json(plan))), THREE).additions == plan.additions
    outcome = await cluster.machines.apply(plan)
    assert outcome.to_json()["manual_steps"] == plan.to_json()["manual_steps"] != []


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ('SBD_OPTS="-n node1"', 'SBD_OPTS="-n new"'),
        ("export SBD_OPTS='-v -n a.b -W'", "export SBD_OPTS='-v -n new -W'"),
        ("SBD_OPTS=-nnode1", "SBD_OPTS=-nnew"),
        ('#SBD_OPTS="-n node1"', '#SBD_OPTS="-n node1"'),
        ('SBD_OPTS="-d /dev/san-n1"', 'SBD_OPTS="-d /dev/san-n1"'),
    ],
)
def test_sbd_node_name_option_is_replaced(before: str, after: str) -> None:
    assert with_sbd_node_name(f"A=1\n{before}\n".encode(), "new") == f"A=1\n{after}\n".encode()
