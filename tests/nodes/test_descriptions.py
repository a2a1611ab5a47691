"""What a service is, and what the services of a healthy cluster have newly logged, on real PostgreSQL and systemd."""

import json
from collections.abc import Iterator

import pytest

from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, on_all
from tests.support.nodes.postgresql import Database, wait_until
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import inside
from tests.support.terminal import terminal

pytestmark = pytest.mark.nodes

UNIT = r"""
mkdir -p /etc/till /var/log/till; hostname >/etc/till/till.conf
cat >/etc/systemd/system/till.service <<END
[Service]
Environment=KEY=k9Zk9Z
ExecStart=/bin/sh -c 'echo the drawer is open; exec sleep infinity'
END
systemctl daemon-reload
"""


@pytest.fixture(scope="module")
def practice(possible: None) -> Iterator[PracticeCluster]:
    with shared_cluster("descriptions", Shape(nodes=2, postgresql=True)) as practice:
        assert corotui("apply", practice.directory, "--yes").returncode == 0
        Database(practice).wait_until_ready()
        on_all(practice, UNIT)
        inside(
            practice, "node1", """cibadmin -C -o resources -X '<primitive id="till" class="systemd" type="till"/>'"""
        )
        wait_until(lambda: "running on" in inside(practice, "node1", "crm_resource -r till --locate 2>&1"), "till")
        yield practice


def test_enter_shows_the_replication_the_parameters_the_unit_and_the_differences(practice: PracticeCluster) -> None:
    with terminal(str(practice.directory), size=(120, 90)) as ui:
        ui.wait_for("in sync")
        ui.press("/", "pgsqld", "\r", "\r")
        for text in ("sender to node", "WAL replay", "pgdata=", "Path to the data directory"):
            ui.wait_for(text)
        ui.press("\x1b")
        ui.wait_for("link 0")
        ui.press("/", "till", "\r", "\r")
        for text in ("Environment=KEY=…", "active (running)", "the content of /etc/till/till.conf"):
            ui.wait_for(text)


def test_healthy_doctor_and_its_report_have_the_new_lines_of_the_services_only(practice, tmp_path) -> None:
    inside(
        practice, "node2", """echo "$(date '+%F %T') out of paper" >>/var/log/till/till.log; logger -t other hello"""
    )
    answer = json.loads(corotui("doctor", practice.directory, "--json").stdout)
    texts = [line["text"] for line in answer["new_lines"]["lines"]]
    assert answer["healthy"]
    assert {"out of paper", "the drawer is open"} <= set(texts)
    assert "hello" not in texts
    assert corotui("report", practice.directory, "--output", tmp_path / "report.json").returncode == 0
    saved = json.loads(corotui("doctor", "--from", tmp_path / "report.json", "--json").stdout)
    assert "out of …" in [line["text"] for line in saved["new_lines"]["lines"]]
