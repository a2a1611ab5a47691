"""The doctor on nodes whose address is gone together with the carrier."""

import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from corotui import practice as practice_clusters
from corotui.practice import instances
from tests.support.nodes.cli_runner import document, on_all
from tests.support.nodes.moves import Site, open_site
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside, wait_for_members

pytestmark = pytest.mark.nodes


def diagnosed(site: Site, code: str) -> dict[str, Any]:
    """Wait until the next step is for this finding, and return the doctor's report."""
    deadline = time.monotonic() + 90
    while True:
        report = document(site.run("doctor", "--json"))
        if (report["next_step"] or {}).get("code") == code:
            return report
        assert time.monotonic() < deadline, report["findings"]


def problems(report: dict[str, Any]) -> list[tuple[str, str | None]]:
    return [(finding["code"], finding["node"]) for finding in report["findings"] if finding["role"] == "problem"]


def test_practice_faults_remove_the_address_and_the_doctor_names_the_carrier(
    practice_factory: PracticeFactory, tmp_path: Path
) -> None:
    practice = practice_factory(links=2, bare=False)
    query = "ip -4 -br address show dev eth1"
    with open_site(practice, tmp_path / "db") as site:
        before = on_all(practice, query)
        for fault, node in (("carrier-lost", "node2"), ("switch-dead", None)):
            practice_clusters.inject(fault, "node2", name=practice.name)
            assert inside(practice, "node2", query) == ""
            report = diagnosed(site, "no-carrier")
            assert problems(report)[0] == ("no-carrier", node)
            assert "address-gone" not in [finding["code"] for finding in report["findings"]]
            practice_clusters.heal(name=practice.name)
            assert on_all(practice, query) == before


def test_dead_switch_with_networkd_does_not_move_the_cluster(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    practice = practice_factory(links=2, bare=False)
    record = instances.load(practice.name)
    assert record is not None

    def switch(state: str) -> None:
        for node in practice.nodes:
            subprocess.run(["ip", "link", "set", record.resources_of(node.name).veths[1], state], check=True)

    with open_site(practice, tmp_path / "db") as site:
        for node in practice.nodes:
            unit = f"[Match]\nName=eth1\n[Network]\nAddress={node.addresses[1]}/24\n"
            script = "cat >/etc/systemd/network/ring.network; systemctl restart systemd-networkd"
            inside(practice, node.name, script, stdin=unit)
        removed = site.paste(["corotui", "link", "remove", str(site.directory), "0", "--yes"])
        assert removed.returncode == 0, removed.stderr
        conf = (site.directory / "corosync.conf").read_text()
        switch("down")
        wait_for_members(practice, dict.fromkeys(site.names, 1))
        assert set(on_all(practice, "ip -4 -br address show dev eth1").values()) == {""}
        assert problems(diagnosed(site, "no-carrier")) == [("no-carrier", None)]
        site.run("doctor", "--fix", "next", "--yes")
        assert (site.directory / "corosync.conf").read_text() == conf
        switch("up")
        wait_for_members(practice, dict.fromkeys(site.names, 3))
