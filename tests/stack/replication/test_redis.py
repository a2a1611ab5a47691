"""The replication of Redis, from replies of Redis 7.0."""

import subprocess
from pathlib import Path

import pytest

from corotui.stack.replication.client import Reply
from corotui.stack.replication.redis import REDIS
from tests.support.replies import recorded_replies


def state(case: str, node: str = "node3", primary: str = "node1", **changes: dict[str, object]) -> str:
    replica = REDIS.evaluate(node, primary, recorded_replies("redis", case, **changes))
    assert not replica.commits_wait
    return replica.state


@pytest.mark.parametrize(
    ("case", "expected"),
    [("healthy", "in-sync"), ("dropped", "disconnected"), ("wrong-password", "disconnected"), ("paused", "behind")],
)
def test_break_affects_only_its_replica(case: str, expected: str) -> None:
    assert (state(case), state(case, "node2")) == (expected, "in-sync")


def test_idle_replica_is_in_sync_between_two_pings_although_another_is_silent() -> None:
    assert state("dropped", "node2", node2={"master_last_io_seconds_ago": 10}) == "in-sync"


def test_replica_behind_nat_is_disconnected_after_a_missed_ping() -> None:
    nat = {"ip": "192.0.2.1"}
    assert state("healthy", node1=nat) == "in-sync"
    assert state("dropped", node1=nat, node3={"master_last_io_seconds_ago": 12}) == "disconnected"


@pytest.mark.parametrize(("rate", "expected"), [(100, "behind"), (10_000, "in-sync")])
def test_lag_is_judged_by_the_write_rate(rate: int, expected: str) -> None:
    assert state("healthy", node1={"master_repl_offset": 10**7, "instantaneous_input_kbps": rate}) == expected


def test_full_copy_is_catching_up() -> None:
    assert state("full-copy", "node1", "node3") == "catching-up"


def test_replica_of_the_former_primary_is_disconnected() -> None:
    assert state("promoted", "node2", "node3") == "disconnected"


def test_second_primary_is_diverged() -> None:
    assert state("healthy", node3={"role": "master"}) == "diverged"


def test_demoted_primary_and_stopped_replica_are_unknown() -> None:
    assert state("demoted") == state("stopped", "node2", "node3") == "unknown"


@pytest.mark.parametrize("node", ["node1", "node3"])
@pytest.mark.parametrize("reply", [Reply(), Reply(("NOAUTH Authentication required.",), 0)])
def test_hung_or_refused_query_is_unknown(node: str, reply: Reply) -> None:
    replies = recorded_replies("redis", "healthy") | {node: reply}
    assert REDIS.evaluate("node3", "node1", replies).state == "unknown"


def test_last_password_of_the_configuration_is_passed_in_the_environment(tmp_path: Path) -> None:
    config = tmp_path / "redis.conf"
    config.write_text("requirepass old\n requirepass $(new)\n# requirepass foobared\n")
    variables = REDIS.variables({"config": str(config), "rundir": "/srv", "client_bin": "cli"})
    script = f'limit() {{ shift; echo "$@"; printenv REDISCLI_AUTH; exit; }}\n{REDIS.script}'
    output = subprocess.check_output(["/bin/sh", "-c", script], env=variables, text=True)
    assert output.splitlines() == ["cli -s /srv/redis.sock", "$(new)"]


@pytest.mark.parametrize(("silence", "is_alive"), [(10, True), (12, False)])
def test_primary_that_keeps_pinging_is_a_sign_of_life(silence: int, is_alive: bool) -> None:
    replies = recorded_replies("redis", "healthy", node3={"master_last_io_seconds_ago": silence})
    assert REDIS.connections(replies["node3"]).follows_primary is is_alive
