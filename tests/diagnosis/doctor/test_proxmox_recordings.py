"""The doctor on the replies of the real pmxcfs and pvecm. A name ends with the number of steps taken before."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.cases.proxmox_recordings import RECORDINGS, replay_situation
from tests.support.cases.replies import NodeReply

# The code and the node of the first finding, and whether corotui takes the next step itself.
EXPECTED = {
    "dead-0": ("node-unreachable", "node3", False),
    "majority-dead-0": ("node-unreachable", "node2", False),
    "one-readdressed-0": ("node-unreachable", "node3", False),
    "quorum-device-0": ("qdevice-certificate-untrusted", None, False),
    "reinstalled-0": ("node-unreachable", "node3", False),
    "renumbered-0": ("node-unreachable", "node1", False),
    "split-0": ("split-brain", None, False),
    "standalone-0": ("pmxcfs-standalone", "node3", False),
    "typo-0": ("conf-refused", None, False),
    "unfinished-rejoin-1": ("host-firewall", "node3", True),
    "unfinished-rejoin-2": ("proxmox-join-unfinished", "node3", True),
}


@pytest.mark.parametrize("name", sorted(path.name.partition(".")[0] for path in RECORDINGS.iterdir()))
def test_cause_comes_first_and_pacemaker_is_not_mentioned(name: str, tmp_path: Path) -> None:
    answer = replay_situation(name, tmp_path, "--json")
    first = answer.document["findings"][0]
    step = answer.document["next_step"]
    assert all(query.startswith("sh proxmox-ha ") for query in answer.unrecorded), "only this query is newer"
    assert (first["code"], first["node"], step["automatic"]) == EXPECTED[name]
    effects = [item["code"] for item in answer.document["findings"] if item["role"] == "effect"]
    assert step["code"] in (first["code"], *effects)
    assert "pacemaker" not in replay_situation(name, tmp_path).stdout.lower()


def test_survivor_without_quorum_is_told_how_to_remove_the_dead_nodes(tmp_path: Path) -> None:
    step = replay_situation("majority-dead-0", tmp_path, "--json").document["next_step"]
    assert "`corotui member remove node2 node3 --dead`" in step["remedies"][0]["manual"]


def test_cluster_without_quorum_is_told_what_happens_to_its_guests(tmp_path: Path) -> None:
    assert "guest" in replay_situation("typo-0", tmp_path).stdout.splitlines()[0]


@pytest.mark.parametrize(("line", "code"), [("writes 999999", "pmxcfs-diverged"), ("", "pmxcfs-unreadable")])
def test_firewall_fix_is_withheld_unless_the_members_are_known_to_win(tmp_path: Path, line: str, code: str) -> None:
    def edit(reply: NodeReply) -> NodeReply:
        if reply.node != "node3":
            return reply
        return replace(reply, stdout=re.sub(r"(?m)^writes \d+$", line, reply.stdout))

    document = replay_situation("unfinished-rejoin-1", tmp_path, "--json", edit=edit).document
    assert code in [finding["code"] for finding in document["findings"]]
    assert not document["next_step"]["automatic"]
    (firewall,) = [finding for finding in document["findings"] if finding["code"] == "host-firewall"]
    assert not any(remedy["commands"] for remedy in firewall["remedies"])
