"""The values that the details of a service show, from the recorded replies."""

import json
from pathlib import Path

from corotui.stack.replication.client import Reply
from corotui.stack.replication.drbd import DRBD
from corotui.stack.replication.galera import GALERA
from corotui.stack.replication.postgresql import PAF
from corotui.stack.replication.redis import REDIS
from tests.support.replies import recorded_replies

FIXTURES = Path(__file__).parents[2] / "fixtures/replication"


def test_galera_shows_the_member_that_is_cut_off() -> None:
    values = {node: GALERA.values(reply) for node, reply in recorded_replies("galera", "dropped").items()}
    assert [item["wsrep_cluster_status"] for item in values.values()] == ["Primary", "non-Primary", "Primary"]


def test_redis_shows_the_link_of_each_replica() -> None:
    values = {node: REDIS.values(reply) for node, reply in recorded_replies("redis", "wrong-password").items()}
    assert [item.get("master_link_status") for item in values.values()] == [None, "up", "down"]


def test_postgresql_shows_the_senders_and_a_paused_replay() -> None:
    servers = json.loads((FIXTURES / "postgresql.json").read_text())["paused-and-dropped"]
    primary, standby = (PAF.values(Reply((json.dumps(servers[node]),), 0)) for node in ("node1", "node2"))
    high, low = primary["LSN"].split("/")
    assert int(high, 16) << 32 | int(low, 16) == servers["node1"]["position"]
    assert primary["sender to node2"].startswith("streaming")
    assert (primary["role"], standby["WAL replay"]) == ("primary", "paused")


def test_drbd_shows_a_resync() -> None:
    lines = json.loads((FIXTURES / "drbd.json").read_text())["resync"]["primary"]
    values = DRBD.values(Reply(tuple(lines), 0))
    assert (values["role"], values["replication"], values["peer-disk"]) == ("Primary", "SyncSource", "Inconsistent")
