"""The replication of Galera, from replies of MariaDB 11.8."""

import subprocess

import pytest

from corotui.stack.replication.galera import GALERA
from tests.support.replies import recorded_replies


def states(case: str, **changes: dict[str, object]) -> list[str]:
    replies = recorded_replies("galera", case, **changes)
    replicas = [GALERA.evaluate(node, node, replies) for node in replies]
    assert all(bool(replica.commits_wait) == (replica.state == "in-sync") for replica in replicas)
    return [replica.state for replica in replicas]


@pytest.mark.parametrize(
    ("case", "changes", "expected"),
    [
        ("healthy", {}, "in-sync"),
        ("dropped", {}, "disconnected"),
        ("replication-off", {}, "disconnected"),
        ("read-lock", {}, "behind"),
        ("read-lock", {"wsrep_local_recv_queue": 1}, "in-sync"),
        ("healthy", {"wsrep_local_state": 3}, "catching-up"),
        ("healthy", {"wsrep_cluster_size": 2}, "in-sync"),
        ("dropped", {"wsrep_local_state_comment": "Inconsistent"}, "diverged"),
        ("dropped", {"wsrep_cluster_status": "Primary", "wsrep_local_state": 4}, "diverged"),
        ("healthy", {"wsrep_cluster_state_uuid": "other", "wsrep_cluster_size": 1}, "diverged"),
    ],
)
def test_state_of_one_member_does_not_affect_the_others(case: str, changes: dict[str, object], expected: str) -> None:
    assert states(case, node2=changes) == ["in-sync", expected, "in-sync"]


def test_donor_is_catching_up_whatever_its_queue() -> None:
    assert states("state-transfer", node3={"wsrep_local_recv_queue": 5000}) == ["in-sync", "unknown", "catching-up"]


def test_failed_query_quotes_the_error() -> None:
    assert "ERROR 2002" in GALERA.evaluate("node2", "node1", recorded_replies("galera", "state-transfer")).detail


@pytest.mark.parametrize(("is_empty", "password"), [("false", "a $(b)"), ("true", "")])
def test_password_is_passed_in_the_environment(is_empty: str, password: str) -> None:
    login = {"check_user": "monitor", "check_passwd": "a $(b)", "check_passwd_use_empty": is_empty, "socket": "/s"}
    script = f'limit() {{ shift; echo "$@"; printenv MYSQL_PWD; }}\n{GALERA.script}'
    output = subprocess.check_output(["/bin/sh", "-c", script], env=GALERA.variables(login), text=True)
    assert output.splitlines() == ["mysql -BN --user=monitor -S /s", password]
