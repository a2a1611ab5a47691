"""The outputs of DRBD 8.4.11 are recordings. Those of DRBD 9 follow the format strings in drbd-utils' drbdsetup.c."""

import json
from pathlib import Path

import pytest

from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.replication.client import Reply
from corotui.stack.replication.drbd import DRBD
from tests.support.cibs import cib, primitive, scores

RECORDED = json.loads((Path(__file__).parents[2] / "fixtures/replication/drbd.json").read_text())
SPLIT = "Split-Brain detected but unresolved, dropping connection!"


def evaluate(primary: str, standby: str) -> Replica:
    replies = {"node1": Reply(tuple(primary.splitlines()), 0), "node2": Reply(tuple(standby.splitlines()), 0)}
    return DRBD.evaluate("node2", "node1", replies)


def recorded(name: str, old: str = "", new: str = "") -> Replica:
    return evaluate(*("\n".join(RECORDED[name][role]).replace(old, new) for role in ("primary", "standby")))


@pytest.mark.parametrize(
    ("name", "state", "detail"),
    [
        ("healthy", "in-sync", ""),
        ("resync", "catching-up", ""),
        ("paused", "behind", "paused"),
        ("firewall", "disconnected", "PingAck did not arrive"),
        ("disk", "behind", "detached"),
        ("split-brain", "diverged", "Split-Brain"),
        ("standalone", "disconnected", "StandAlone"),  # the log has an earlier split brain, which was repaired
    ],
)
def test_recorded_states(name: str, state: str, detail: str) -> None:
    replica = recorded(name)
    assert (replica.state, replica.commits_wait) == (state, name == "healthy")
    assert detail in replica.detail


@pytest.mark.parametrize(
    ("name", "old", "new", "state"),
    [
        ("healthy", "Secondary", "Primary", "in-sync"),
        ("firewall", "Secondary", "Primary", "diverged"),
        ("healthy", "Established", "VerifyS", "in-sync"),
        ("healthy", "Established", "Ahead", "behind"),
        ("healthy", "Established", "Novel", "unknown"),
        ("healthy", "out-of-sync:0", "out-of-sync:8", "behind"),
        ("paused", ":user", ":dependency", "catching-up"),
        ("split-brain", "drbd r0/0 drbd0:", "block drbd0:", "diverged"),
        ("split-brain", "drbd r0/0 drbd0:", "drbd r01/0 drbd1:", "disconnected"),
    ],
)
def test_variations_of_recordings(name: str, old: str, new: str, state: str) -> None:
    assert recorded(name, old, new).state == state


@pytest.mark.parametrize(("protocol", "commits_wait"), [("A;", False), ("B;", True), ("", None)])
def test_protocol_decides_whether_commits_wait(protocol: str, commits_wait: bool | None) -> None:
    assert recorded("healthy", "C;", protocol).commits_wait is commits_wait


@pytest.mark.parametrize("node", ["node1", "node2"])
@pytest.mark.parametrize("failure", [Reply(), Reply(("r0: No such resource",), 10)])
def test_failed_query_is_unknown(node: str, failure: Reply) -> None:
    replies = dict.fromkeys(("node1", "node2"), Reply(tuple(RECORDED["healthy"]["primary"]), 0))
    assert DRBD.evaluate("node2", "node1", replies | {node: failure}).state == "unknown"


def test_score_from_a_finished_resync_is_not_a_fault() -> None:
    agent = "ocf:linbit:drbd"
    db = Resource("db", agent, ("node1", "node2"), ("node1",), is_clone=True, needs_promotion=True)
    config = CibCopy(cib(primitive("db", agent), attributes=scores(10000, 10, 0)).encode()).config
    state = Pacemaker(PacemakerStatus.KNOWN, resources=(db,))
    answers = {("db", ("node1",)): {"node2": recorded("healthy")}}
    assert with_redundancy(state, config).resources[0].lacks_successor
    assert not with_redundancy(state, config, answers).resources[0].lacks_successor


CURRENT = ("Established UpToDate",) * 2
LOST = ("Off DUnknown",) * 2
DISKLESS = ("Established Diskless",) * 2
CLIENT = ("Diskless client:yes",) * 2


def nine(number: int, peers: dict[int, tuple[str, ...]], disks: tuple[str, ...] = ("UpToDate",) * 2) -> str:
    """Return the output of a node with two volumes. The connections to node3 are asynchronous."""
    status = f"r0 node-id:{number} role:{'Primary' if number == 1 else 'Secondary'} suspended:no\n"
    settings = ""
    for volume, disk in enumerate(disks):
        status += f"  volume:{volume} minor:{volume} disk:{disk} backing_dev:/dev/vdc\n      quorum:yes\n"
    for peer, volumes in peers.items():
        status += f"  host{peer} node-id:{peer} connection:{'Connecting' if volumes == LOST else 'Connected'}\n"
        settings += f"        _peer_node_id {peer};\n            protocol        \t{'A' if peer == 3 else 'C'};\n"
        for volume, (replication, disk) in enumerate(map(str.split, volumes)):
            status += f"    volume:{volume} replication:{replication} peer-disk:{disk}\n        resync-suspended:no\n"
            status += f"        received:0 sent:0 out-of-sync:{0 if disk == 'UpToDate' else 4} pending:0 unacked:0\n"
    return f"{status}--\n{settings}--\n"


def test_drbd_9_judges_each_peer_by_its_own_connection() -> None:
    primary = nine(1, {3: CURRENT, 2: CURRENT, 4: LOST, 5: LOST}) + f"drbd r0/1 drbd1 host5: {SPLIT}"
    replicas = [evaluate(primary, nine(number, {1: CURRENT})) for number in (2, 3, 4, 5)]
    assert [(replica.state, replica.commits_wait, replica.lag_bytes) for replica in replicas] == [
        ("in-sync", True, 0),
        ("in-sync", False, 0),
        ("disconnected", False, 8192),
        ("diverged", False, None),
    ]


@pytest.mark.parametrize(("third", "state"), [("SyncTarget", "catching-up"), ("Established", "behind")])
def test_drbd_9_needs_every_volume(third: str, state: str) -> None:
    primary = nine(1, {2: (CURRENT[0], "Established Inconsistent"), 3: CURRENT}, CLIENT)
    standby = nine(2, {1: DISKLESS, 3: (CURRENT[0], f"{third} UpToDate")}, ("UpToDate", "Inconsistent"))
    assert evaluate(primary, standby).state == state


@pytest.mark.parametrize(
    ("of_primary", "of_client", "state"),
    [(CURRENT, CURRENT, "in-sync"), (LOST, CURRENT, "not-a-candidate"), (CURRENT, LOST, "not-a-candidate")],
)
def test_diskless_node_needs_current_data_on_a_third_node(of_primary, of_client, state: str) -> None:
    assert evaluate(nine(1, {2: DISKLESS, 3: of_primary}), nine(2, {1: CURRENT, 3: of_client}, CLIENT)).state == state


@pytest.mark.parametrize(("name", "is_alive"), [("healthy", True), ("split-brain", False), ("standalone", False)])
def test_connected_primary_is_a_sign_of_life(name: str, is_alive: bool) -> None:
    assert DRBD.connections(Reply(tuple(RECORDED[name]["standby"]), 0)).follows_primary is is_alive
