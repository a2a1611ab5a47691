"""A small hardened cluster that pcs has built. `tests/acceptance/` has the whole series."""

import pytest

from tests.support.inherited.clusters import Setup, inherited_cluster
from tests.support.inherited.day import Day
from tests.support.nodes.cli_runner import corotui, document
from tests.support.nodes.ring_setup import inside

pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1800)]

SETUP = Setup("trixie", "pcs", is_hardened=True)


def check_refusing_sudo(day):
    """Only the given host refuses, so the answer comes from its peer."""
    inside(day.practice, "node1", "echo 'Defaults requiretty' >/etc/sudoers.d/terminal")
    status = document(corotui("status", *day.login, "--json"))
    assert (status["quorate"], len(status["members"])) == (True, 2)
    for report in (status, document(corotui("doctor", *day.login, "--json"))):
        (error,) = [finding for finding in report["findings"] if finding["code"] == "node-unreachable"]
        assert error["node"] == SETUP.node_name("node1")
        assert "Defaults:ec2-user !requiretty" in error["remedies"][0]["manual"]
    inside(day.practice, "node1", "echo 'Defaults:ec2-user !requiretty' >>/etc/sudoers.d/terminal")


def test_hardened_cluster_is_read_adopted_and_switched_over(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with inherited_cluster(SETUP) as practice:
        day = Day(practice, SETUP, tmp_path)
        day.compare_status(*day.login)
        check_refusing_sudo(day)
        day.adopt()
        day.move()
