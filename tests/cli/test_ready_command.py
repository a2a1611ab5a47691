"""`corotui ready`: what name cluster needs for corosync 3.2."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.ring_outputs import node_view

PAIR = ("node1", "node2")
ENCRYPTED = {"totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}


@pytest.mark.parametrize(
    ("version", "settings", "need", "code", "expected"),
    [
        ("3.1.9", ENCRYPTED, "", 0, "3.2"),
        ("3.1.9", {"totem.transport": "knet"}, "encryption", 1, "--apply"),
        ("3.1.9", {"totem.transport": "udpu"}, "knet", 1, "quorum"),
        ("1.4.2", {}, "corosync-3", 1, "--allow-quorum-loss"),
        ("3.1.9", {}, None, 1, "2 of 2"),
    ],
)
def test_ready_command_reports_what_the_cluster_needs_before_an_upgrade(
    version: str,
    settings: dict[str, str],
    need: str | None,
    code: int,
    expected: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    run: CommandLine,
) -> None:
    use(connect=FakeConnections())
    Directory.create(tmp_path / "db", "db").add_node(*(Node(name, name) for name in PAIR))

    async def query(shells: Shells, expected: ExpectedRing) -> Ring:
        views = [replace(node_view(name, PAIR), corosync_version=version, settings=settings) for name in PAIR]
        return merge_views(views, expected)

    monkeypatch.setattr("corotui.monitor.query.query_ring", query)
    (overview,) = run.json("ready", tmp_path / "db", code=code)["clusters"]
    assert overview["need"] == need
    assert overview["summary"] in run("ready", tmp_path / "db", code=code).out
    assert expected in run.out + run.err


def test_ready_apply_rejects_several_directories(run: CommandLine) -> None:
    assert "one cluster" in run("ready", "--apply", "a", "b", code=2).err
