"""The checks and the commands with which a node joins a Proxmox VE cluster."""

import shlex
from dataclasses import replace

import pytest

from corotui.changes.config.proxmox.database import SAVE_DATABASE
from corotui.changes.config.proxmox.join import Join, find_join_refusals, join_remedies
from corotui.conf.document import ConfNode
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from tests.support.states import facts

MEMBER = replace(facts("node1"), pmxcfs=Pmxcfs(PmxcfsState.OK))
EMPTY = Pmxcfs(PmxcfsState.STANDALONE, guests={})
NEW = replace(facts("node2"), pmxcfs=EMPTY)


@pytest.mark.parametrize(
    ("new", "member", "has_device", "count"),
    [
        pytest.param(NEW, MEMBER, False, 0, id="ready"),
        pytest.param(facts("node2"), MEMBER, False, 1, id="no Proxmox VE"),
        pytest.param(replace(NEW, pmxcfs=replace(EMPTY, guests={"300": "node2"})), MEMBER, False, 1, id="guests"),
        pytest.param(replace(NEW, pmxcfs=replace(EMPTY, guests=None)), MEMBER, False, 1, id="unread guests"),
        pytest.param(replace(facts("node2", conf="totem {\n}\n"), pmxcfs=EMPTY), MEMBER, False, 1, id="old files"),
        pytest.param(replace(NEW, hostname="pve2.example"), MEMBER, False, 1, id="other name"),
        pytest.param(NEW, replace(MEMBER, pmxcfs=Pmxcfs(PmxcfsState.READ_ONLY)), False, 1, id="no quorum"),
        pytest.param(NEW, MEMBER, True, 1, id="quorum device"),
    ],
)
def test_join_is_refused_without_an_override(new: NodeFacts, member: NodeFacts, has_device: bool, count: int) -> None:
    refusals = list(find_join_refusals("node2", {"node1": member, "node2": new}, has_device=has_device))
    assert [refusal.override for refusal in refusals] == [None] * count


def test_both_databases_are_saved_before_pvecm_runs_with_all_links_and_without_force() -> None:
    entry = ConfNode("node2", 7, {0: "10.0.0.2", 1: "10.1.0.2"}, 1)
    *saves, _, add = join_remedies(Join(entry, "node1", "10.0.0.1", "ssh-rsa AAAA", "ssh-rsa BBBB"))
    assert [(remedy.node, remedy.commands[0]) for remedy in saves if remedy.is_backup] == [
        ("node1", SAVE_DATABASE),
        ("node2", SAVE_DATABASE),
    ]
    (words,) = [shlex.split(line) for line in add.commands if "pvecm" in line]
    arguments = " ".join(words[words.index("add") + 1 : -1])
    assert arguments == "10.0.0.1 --use_ssh --nodeid 7 --link0 10.0.0.2 --link1 10.1.0.2"
