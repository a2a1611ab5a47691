"""Run the real probe programs on local loopback addresses."""

import asyncio
import socket
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.setup.network.probing.observations import EndState, ProbeTool, QnetdServer
from corotui.setup.network.probing.observe import NodeResult, observe
from corotui.ssh.fanout import Shells
from tests.support.assertions import assert_never_raises
from tests.support.probe_nodes import NodeWithTools, free_port, loopback_path, pairs_of

pytestmark = pytest.mark.slow

TWO = ("127.0.0.1", "127.0.0.2")
THREE = (*TWO, "127.0.0.3")


def nodes(folder: Path, *programs: str, **before: str) -> Shells:
    """Return nodes that each have one program. `before` maps a node to a command that it runs first."""
    named = {f"node{n}": program for n, program in enumerate(programs, 1)}
    return Shells({name: NodeWithTools(folder / name, named[name], before=before.get(name, "true")) for name in named})


async def test_python_and_perl_probes_interoperate_on_all_paths(tmp_path: Path) -> None:
    shells = nodes(tmp_path, "python3", "perl", "perl")
    second = ("127.0.1.1", "127.0.1.2", "127.0.1.3")
    observed = await observe(shells, (loopback_path(*THREE), loopback_path(*second, link=1, mtu=9000)))
    assert {end.state for end in observed.ends} == {EndState.BOUND}
    assert {end.tool for end in observed.ends} == {ProbeTool.PYTHON, ProbeTool.PERL}
    assert len(observed.pairs) == 12
    for pair in observed.pairs:
        assert (pair.sent, pair.arrived, pair.duplicates) == (250, 250, 0)
        assert pair.largest == pair.wanted == (9000 if pair.link else 1500)
        assert pair.milliseconds is not None
        assert pair.milliseconds.minimum <= pair.milliseconds.median <= pair.milliseconds.p99
        assert pair.source == ""


async def test_node_without_python_or_perl_is_excluded_from_the_probe(tmp_path: Path) -> None:
    observed = await observe(nodes(tmp_path, "perl", "perl", "sh"), (loopback_path(*THREE),))
    assert [(end.state, end.tool) for end in observed.ends] == [
        (EndState.BOUND, ProbeTool.PERL),
        (EndState.BOUND, ProbeTool.PERL),
        (EndState.FAILED, ProbeTool.NONE),
    ]
    assert set(pairs_of(observed)) == {("node1", "node2", 0), ("node2", "node1", 0)}


@pytest.mark.parametrize("program", ["python3", "perl"])
async def test_probe_reports_a_node_that_does_not_have_its_link_address(tmp_path: Path, program: str) -> None:
    shells = nodes(tmp_path, program, program, program)
    observed = await observe(shells, (loopback_path(*TWO, "192.0.2.99"),))
    assert [end.state for end in observed.ends] == [EndState.BOUND, EndState.BOUND, EndState.NO_ADDRESS]
    assert {(pair.sender, pair.arrived) for pair in observed.pairs} == {("node1", 250), ("node2", 250)}


@pytest.mark.parametrize(
    ("limit", "before", "words"),
    [(0.5, "sleep 30", "within"), (60, "yes $(printf %0999d 0) | head -c 5000000", "1 MiB")],
)
async def test_node_that_prints_nothing_or_too_much_is_excluded_from_the_probe(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: float, before: str, words: str
) -> None:
    monkeypatch.setattr("corotui.setup.network.probing.observe._RESPONSE_TIMEOUT", limit)
    shells = nodes(tmp_path, "perl", node1=before)
    (end, _) = (await observe(shells, (loopback_path(*TWO),))).ends
    assert end.state is EndState.FAILED
    assert words in end.detail


async def test_slow_sudo_does_not_affect_results(tmp_path: Path) -> None:
    shells = nodes(tmp_path, "perl", "perl", node2="sleep 2")
    observed = await observe(shells, (loopback_path(*TWO),))
    assert [pair.arrived for pair in observed.pairs] == [250, 250]


async def test_node_that_starts_the_probe_too_late_is_excluded_and_others_are_measured(tmp_path: Path) -> None:
    shells = nodes(tmp_path, "perl", "perl", "perl", node3="sleep 60")
    observed = await observe(shells, (loopback_path(*THREE),), patience=4)
    assert [end.state for end in observed.ends] == [EndState.BOUND, EndState.BOUND, EndState.LATE]
    assert [pair.arrived for pair in observed.pairs] == [250, 250]


async def test_qnetd_connection_is_tested(tmp_path: Path) -> None:
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    path = loopback_path(*TWO)
    shells = nodes(tmp_path, "python3", "perl")
    async with server:
        observed = await observe(shells, (path,), QnetdServer("127.0.0.1", port))
    assert observed.qnetd_errors == {}
    observed = await observe(shells, (path,), QnetdServer("127.0.0.1", port))
    assert observed.qnetd_errors == dict.fromkeys(("node1", "node2"), "connection refused")


async def test_nonce_is_not_in_command_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Any user on a node can read command lines."""
    monkeypatch.setattr(
        "corotui.setup.network.probing.observe.secrets", SimpleNamespace(token_hex=lambda size: "a nonce")
    )
    node = NodeWithTools(tmp_path / "node1", "perl")
    await observe(Shells({"node1": node}), (loopback_path("127.0.0.1"),))
    assert node.commands
    assert "nonce" not in "".join(node.commands)


@pytest.mark.parametrize("program", ["python3", "perl"])
async def test_cancelling_probe_releases_port(tmp_path: Path, program: str) -> None:
    port = free_port()
    shells = nodes(tmp_path, program, program)
    probing = asyncio.create_task(observe(shells, (loopback_path(*TWO, port=port),)))
    while not is_taken(port):
        assert not probing.done()
        await asyncio.sleep(0.02)
    probing.cancel()
    with pytest.raises(asyncio.CancelledError):
        await probing
    assert not is_taken(port)


def is_taken(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        try:
            sock.bind(("127.0.0.1", port))
        except OSError:
            return True
    return False


async def test_port_in_use_is_reported(tmp_path: Path) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("127.0.0.2", 0))
        path = loopback_path(*THREE, port=sock.getsockname()[1])
        observed = await observe(nodes(tmp_path, "perl", "python3", "perl"), (path,))
    assert [end.state for end in observed.ends] == [EndState.BOUND, EndState.PORT_TAKEN, EndState.BOUND]
    assert {pair.arrived for pair in observed.pairs} == {250}


def test_corosync_link_status_is_parsed() -> None:
    result = NodeResult()
    # corosync 3.1.7, corosync-cfgtool -n
    result.take("ring LINK: 0 udp (10.0.0.1->10.0.0.2) enabled connected mtu: 1397")
    result.take("ring LINK: 1 udp (10.0.1.1->10.0.1.2) enabled disconnected")
    assert result.ring_links == {("10.0.0.1", "10.0.0.2"): True, ("10.0.1.1", "10.0.1.2"): False}


@given(st.text(max_size=300))
def test_arbitrary_output_line_never_raises(text: str) -> None:
    for word in ("", "tool ", "end 0 ", "sent 0 1 ", "got 0 1 ", "trips 0 1 ", "ring (", "carrier 0 "):
        assert_never_raises(NodeResult().take, word + text)
