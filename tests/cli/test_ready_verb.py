"""`corotui ready`: what rings lack for corosync 3.2, and the steps to it."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.directory import Directory
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import Ring
from corotui.ssh.fanout import Shells
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.ring_outputs import node_view

PAIR = ("node1", "node2")
ENCRYPTED = {"totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}


@pytest.mark.parametrize(
    ("version", "settings", "need", "code", "said"),
    [
        ("3.1.9", ENCRYPTED, "", 0, "healthy, 2 of 2 nodes; ready for corosync 3.2"),
        ("3.1.9", {"totem.transport": "knet"}, "encryption", 1, "no stop"),
        ("3.1.9", {"totem.transport": "udpu"}, "knet", 1, "loss of quorum"),
        ("1.4.2", {}, "corosync-3", 1, "in three steps"),
        ("3.1.9", {}, None, 1, "healthy, 2 of 2 nodes"),
    ],
)
def test_each_ring_says_what_it_lacks(
    version: str,
    settings: dict[str, str],
    need: str | None,
    code: int,
    said: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    run: CommandLine,
) -> None:
    use(connect=FakeConnections())
    Directory.create(tmp_path / "db", "db").add_node(*(Node(each, each) for each in PAIR))

    async def query(shells: Shells, expected: ExpectedRing) -> Ring:
        views = [replace(node_view(each, PAIR), corosync_version=version, settings=settings) for each in PAIR]
        return merge_views(views, expected)

    monkeypatch.setattr("corotui.ring.query.query_ring", query)
    assert said in run("ready", tmp_path / "db", code=code).out
    assert run.json("ready", tmp_path / "db", code=code)["clusters"][0]["need"] == need


def test_one_cluster_is_made_ready_at_a_time(run: CommandLine) -> None:
    assert "one cluster" in run("ready", "--apply", "a", "b", code=2).err
