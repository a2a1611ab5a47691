"""A node cannot be declared dead while anything shows that it runs, and no advice bypasses that."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

import corotui
from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import FailureKind
from corotui.cluster.reading import Unread
from corotui.diagnosis.doctor.collect.life_probes import probe_missing
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.monitor.liveness import LifeProbes, LifeState, PowerAnswer, Survivors, liveness_of
from corotui.monitor.model import DeviceView, LinkView, NodeView
from corotui.monitor.quorum_device.qdevice import QdeviceReport, QdeviceStatus
from corotui.monitor.quorum_device.qnetd import QnetdClient, QnetdReport
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.power.matrix import PowerCell, PowerState
from tests.support import cibs, pings
from tests.support.fake_shell import FakeShell, Reply, Request, always
from tests.support.isolation import isolated_path
from tests.support.recorded_evidence import DANGEROUS_COMMANDS

ON, OFF, NONE = PowerAnswer
SILENT = NodeUnreachableError("no route to host", node="node2", stage="connect")
ALONE = NodeView("node1", True, 0.0, running=True, members=("node1",), device=DeviceView())
UNVOTED = replace(ALONE, device=DeviceView(alive=True))
WITHHELD = QdeviceReport("node1", "arbiter", algorithm="ffsplit", status=QdeviceStatus(state="Connected"))
DISCONNECTED = replace(WITHHELD, status=QdeviceStatus(state="Connect failed"))
VOTING = replace(WITHHELD, status=QdeviceStatus(state="Connected", casts_vote=True))
WITH_COMMANDS = {
    "diagnosis/doctor/checks/dead_nodes.py": "the fix itself",
    "monitor/pacemaker_checks/nodes.py": "printed with its risks for saved files and remote nodes",
    "monitor/forced_quorum.py": "the commands of that fix, and of the advice for Proxmox VE, which has its risks",
    "engine/cycle/remote_nodes.py": "how to test the fencing of a healthy remote node",
    "console/help_topics.py": "what a failover test runs",
    "diagnosis/doctor/checks/quorum.py": "names a cause",
    "logs/messages/proxmox.toml": "warns of it",
    "changes/config/plan/members.py": "a comment",
}


def state_of(view=ALONE, nodes=2, devices=(), qnetd=None, **probes) -> LifeState:
    return liveness_of("node2", 2, LifeProbes(**probes), Survivors([view], nodes, devices, qnetd)).state


@pytest.mark.parametrize(
    "sign",
    [
        {"answers_ssh": True},
        {"refuses_ssh": True},
        {"replicating": "db", "power": {"bmc": NONE}},
        {"view": replace(ALONE, members=("node1", "node2"))},
        {"view": replace(ALONE, links=(LinkView(0, "node2", True),))},
        {"power": {"pdu1": OFF, "pdu2": ON}},
        {"pinged_address": "192.0.2.2", "power": {"bmc": OFF}},
        {"qnetd": QnetdReport("arbiter", clients=(QnetdClient(2),)), "devices": [VOTING]},
        {"devices": [WITHHELD]},
        {"devices": [replace(WITHHELD, algorithm="lms")], "nodes": 3},
    ],
)
def test_any_sign_of_life_refuses(sign: dict) -> None:
    assert state_of(**sign) is LifeState.ALIVE


@pytest.mark.parametrize(
    "evidence",
    [
        {},
        {"power": {"bmc": NONE}},
        {"power": {"pdu1": OFF, "pdu2": NONE}},
        {"view": UNVOTED, "devices": [WITHHELD], "nodes": 4},
        {"view": UNVOTED, "devices": [DISCONNECTED], "qnetd": QnetdReport("arbiter", "no route to host")},
        {"view": UNVOTED, "qnetd": QnetdReport("arbiter", clients=(QnetdClient(1),))},
    ],
)
def test_silent_node_can_be_declared_dead_but_is_not_called_off(evidence: dict) -> None:
    assert state_of(**evidence) is LifeState.SILENT


def test_node_is_off_if_all_its_power_devices_say_so() -> None:
    assert state_of(power={"pdu1": OFF, "pdu2": OFF}, unread=(Unread(),), replicating="db") is LifeState.OFF


@pytest.mark.parametrize(
    "failure", [{"unread": (Unread(),)}, {"view": UNVOTED}, {"qnetd": QnetdReport("arbiter", is_hung=True)}]
)
def test_failed_query_is_not_silence(failure: dict) -> None:
    assert state_of(**failure) is LifeState.UNREAD


UNANSWERED = Reply(pings.ping_output(["192.0.2.2"]))


@pytest.mark.parametrize(
    ("ssh", "ping", "expected"),
    [
        (SILENT, UNANSWERED, LifeProbes()),
        (FakeShell(always(b""), "node2"), UNANSWERED, LifeProbes(answers_ssh=True)),
        (AuthenticationError("denied", node="node2", stage="authenticate"), UNANSWERED, LifeProbes(answers_ssh=True)),
        (
            NodeUnreachableError("", node="node2", stage="connect", is_refused=True),
            UNANSWERED,
            LifeProbes(refuses_ssh=True),
        ),
        (SILENT, Reply(pings.ping_output(["192.0.2.2"], ["192.0.2.2"])), LifeProbes(pinged_address="192.0.2.2")),
    ],
)
async def test_probes_record_each_kind_of_answer(ssh, ping, expected) -> None:
    shells = Shells({"node1": FakeShell(lambda _: ping, "node1"), "node2": ssh})
    assert await probe_missing({"node2": ["192.0.2.2"]}, shells, {}, None, 1.0) == {"node2": expected}


async def state_after(addresses: list[str], *replies: Reply) -> LifeState:
    """Return the state of node2 if each other node gives one of the replies to the ping script."""
    askers = {f"asker{n}": FakeShell(lambda _, reply=reply: reply, f"asker{n}") for n, reply in enumerate(replies)}
    probes = await probe_missing({"node2": addresses}, Shells({**askers, "node2": SILENT}), {}, None, 1.0)
    return liveness_of("node2", 2, probes["node2"], Survivors([ALONE], 2)).state


@pytest.mark.parametrize(
    ("program", "state"),
    [
        (f"echo '{pings.SILENT}'; exit 1", LifeState.SILENT),
        (f"echo '{pings.ANSWERED}'", LifeState.ALIVE),
        ("echo '3 packets transmitted, 1 received, 66% packet loss'; exit 1", LifeState.ALIVE),
        ("", LifeState.UNREAD),
        ("exit 0", LifeState.UNREAD),
        ("exit 1", LifeState.UNREAD),
        ("echo 'ping: socket: Operation not permitted' >&2; exit 2", LifeState.UNREAD),
        (f"echo '{pings.NO_ROUTE}' >&2; exit 2", LifeState.UNREAD),
        ("kill -KILL $$", LifeState.UNREAD),
    ],
)
async def test_only_a_ping_that_was_sent_is_silence(tmp_path: Path, program: str, state: LifeState) -> None:
    if program:
        (tmp_path / "ping").write_text(f"#!/bin/sh\n{program}\n")
        (tmp_path / "ping").chmod(0o755)

    def run(request: Request) -> Reply:
        words = ["/bin/sh", *request.command.split()[1:]]
        done = subprocess.run(words, input=request.stdin, env={"PATH": str(tmp_path)}, capture_output=True, check=True)
        return Reply(done.stdout)

    shells = Shells({"node1": FakeShell(run, "node1"), "node2": SILENT})
    probes = await probe_missing({"node2": ["192.0.2.2"]}, shells, {}, None, 1.0)
    assert liveness_of("node2", 2, probes["node2"], Survivors([ALONE], 2)).state is state


@pytest.mark.parametrize("failure", [Reply(), Reply(exit_code=124), Reply(b"192.0.2.2 127\n")])
async def test_failed_ping_of_one_node_outweighs_silence_but_not_an_answer(failure: Reply) -> None:
    answer = Reply(pings.ping_output(["192.0.2.2"], ["192.0.2.2"]))
    assert await state_after(["192.0.2.2"], UNANSWERED, failure) is LifeState.UNREAD
    assert await state_after(["192.0.2.2"], failure, answer) is LifeState.ALIVE


@pytest.mark.parametrize(
    ("reply", "kinds"),
    [
        (UNANSWERED, []),
        (Reply(f"192.0.2.2 2 {pings.NO_ROUTE}\n".encode()), []),
        (Reply(b"192.0.2.2 127\n"), [FailureKind.MISSING]),
        (Reply(b"192.0.2.2 124\n"), [FailureKind.TIMED_OUT]),
        (Reply(b"192.0.2.2 0\n"), [FailureKind.SILENT]),
        (Reply(b"192.0.2.2 2 ping: socket: Operation not permitted\n"), [FailureKind.FAILED]),
        (Reply(), [FailureKind.CUT_OFF]),
    ],
)
async def test_failed_ping_is_a_gap_even_if_the_node_answers_ssh(reply: Reply, kinds: list[FailureKind]) -> None:
    shells = Shells({"node1": FakeShell(lambda _: reply, "node1"), "node2": FakeShell(lambda _: Reply(), "node2")})
    with noting_gaps(GapLog()) as log:
        probes = await probe_missing({"node2": ["192.0.2.2"]}, shells, {}, None, 1.0)
    assert probes["node2"].answers_ssh
    assert [(gap.node, gap.failure.tool, gap.failure.kind) for gap in log.gaps] == [
        ("node1", "ping", kind) for kind in kinds
    ]


async def test_link_without_a_route_does_not_count_if_another_link_was_pinged() -> None:
    reply = Reply(f"198.51.100.2 2 {pings.NO_ROUTE}\n".encode() + pings.ping_output(["192.0.2.2"]))
    assert await state_after(["198.51.100.2", "192.0.2.2"], reply) is LifeState.SILENT


@pytest.mark.parametrize(
    ("ping", "address"), [("exit 0", "192.0.2.9"), ("exit 1", ""), ("exec sleep 60", ""), ("", "")]
)
async def test_ssh_address_is_pinged_from_this_machine(tmp_path, monkeypatch, ping: str, address: str) -> None:
    if ping:
        (tmp_path / "ping").write_text(f"#!/bin/sh\n{ping}\n")
        (tmp_path / "ping").chmod(0o755)
    monkeypatch.setenv("PATH", isolated_path(tmp_path))
    dropped = NodeUnreachableError("timed out", node="node2", stage="connect", address="192.0.2.9")
    shells = Shells({"node1": FakeShell(lambda _: UNANSWERED, "node1"), "node2": dropped})
    assert await probe_missing({"node2": ["192.0.2.2"]}, shells, {}, None, 1.0) == {
        "node2": LifeProbes(pinged_address=address)
    }


async def test_only_devices_that_switch_power_are_asked(monkeypatch) -> None:
    agents = {"disk": "fence_sbd", "pdu1": "fence_apc", "pdu2": "fence_apc"}
    devices = "".join(f'<primitive id="{name}" class="stonith" type="{agent}"/>' for name, agent in agents.items())
    cib = cibs.cib("", devices=devices).encode()

    async def answer(_shells, _nodes, asked, *_):
        states = {"disk": PowerState.ON, "pdu1": PowerState.OFF, "pdu2": PowerState.FAILED}
        return [PowerCell("node1", "node2", device.name, device.agent, states[device.name]) for device in asked]

    monkeypatch.setattr("corotui.diagnosis.doctor.collect.life_probes.query_one_target", answer)
    shells = Shells({"node1": FakeShell(always(cib), "node1"), "node2": SILENT})
    probes = await probe_missing({"node2": []}, shells, {}, Pacemaker(PacemakerStatus.KNOWN), 1.0)
    assert probes["node2"].power == {"pdu1": OFF, "pdu2": NONE}


async def test_failed_query_of_the_cib_leaves_the_node_unread() -> None:
    shells = Shells({"node1": FakeShell(lambda _: Reply(exit_code=1), "node1"), "node2": SILENT})
    probes = await probe_missing({"node2": []}, shells, {}, Pacemaker(PacemakerStatus.KNOWN), 1.0)
    assert liveness_of("node2", 2, probes["node2"], Survivors([ALONE], 2)).state is LifeState.UNREAD


def test_only_reviewed_files_have_a_command_that_fences_promotes_or_forces_quorum() -> None:
    root = Path(corotui.__file__).parent
    files = [path for suffix in ("py", "toml") for path in root.rglob(f"*.{suffix}")]
    found = {str(path.relative_to(root)) for path in files if DANGEROUS_COMMANDS.search(path.read_text())}
    assert found == set(WITH_COMMANDS)
