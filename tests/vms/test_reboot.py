"""Tests that `corotui reboot` patches a cluster with diskless SBD without a reset."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from tests.support.nodes.cli_runner import printed_plan
from tests.support.vms.actions import Lab, run_corotui
from tests.support.vms.clusters import DISKLESS, DLM_SERVICE, Setup
from tests.support.vms.guests import Guest, ResetWatch, booted_guests, run_on_all, wait_until
from tests.support.vms.replay import REFUSED

pytestmark = [pytest.mark.vms, pytest.mark.timeout(2 * 3600)]

SETUP = replace(DISKLESS, start_delay=15)
# After the packages' own scripts, the command tries the starts that the scripts of other distributions make.
PATCH = """\
apt-get -q -y --reinstall install corosync pacemaker sbd || exit 1
systemctl restart corosync
systemctl start pacemaker
systemctl try-restart sbd
for unit in corosync pacemaker sbd; do
    state=$(systemctl is-active $unit)
    echo "$unit is $state"
    [ "$state" = inactive ] || exit 1
done
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """Three nodes with diskless SBD. On the second node, the stack is not enabled at boot."""
    with booted_guests(SETUP.nodes) as guests:
        formed = Lab.form(guests, SETUP, tmp_path / "cluster")
        guests[1].run("systemctl -q disable corosync pacemaker")
        yield formed


def sbd_start_seconds(guest: Guest) -> float:
    began = int(guest.run("systemctl show --value -p InactiveExitTimestampMonotonic sbd"))
    ended = int(guest.run("systemctl show --value -p ActiveEnterTimestampMonotonic sbd"))
    return (ended - began) / 1e6


def test_reboot_with_diskless_sbd_resets_no_node(lab: Lab, tmp_path: Path) -> None:
    guests = lab.guests
    boots = {guest: guest.boot_id() for guest in guests}
    watch = ResetWatch(guests)

    report = tmp_path / "report.json"
    done = run_corotui(guests, "reboot", lab.directory, "--run", PATCH, "-o", report, "--allow-pacemaker", "--yes")

    assert done.returncode == 0, done.stdout + done.stderr
    lab.wait_for_late_resets()
    for guest in guests:
        assert guest.boot_id() != boots[guest], guest.name
        assert len(watch.resets()[guest.name]) == 1, guest.name
        assert guest.watchdog_resets() == [], guest.name
        assert guest.was_rebooted_in_order(), guest.name
        assert guest.run("journalctl -q --list-boots").count("\n") == 2, guest.name
        assert sbd_start_seconds(guest) >= SETUP.start_delay, guest.name
    for node in json.loads(report.read_text())["nodes"]:
        assert [package["name"] for package in node["packages"]] == ["corosync"]
    assert run_on_all(guests, "systemctl is-active corosync pacemaker sbd") == ["active\n" * 3] * 3
    assert run_on_all(guests, "systemctl is-enabled pacemaker || true") == ["enabled\n", "disabled\n", "enabled\n"]
    status = ET.fromstring(guests[0].run("crm_mon --output-as=xml --inactive --fence-history=3"))
    assert status.findall("fence_history/fence_event") == []
    assert [(node.get("online"), node.get("standby")) for node in status.findall("nodes/node")] == [
        ("true", "false")
    ] * 3
    assert [resource.get("role") for resource in status.findall("resources/resource")] == ["Started"]

    # The watchdog is armed again after a reboot, and the checks above notice its reset.
    victim = guests[1]
    victim.run("systemctl kill --signal=STOP sbd")
    wait_until(victim.watchdog_resets, f"the watchdog of {victim.name}")
    victim.boot_id()
    assert not victim.was_rebooted_in_order()


@pytest.mark.parametrize("setup", [DISKLESS, DLM_SERVICE], ids=["diskless-pair", "dlm-service"])
def test_reboot_that_would_reset_a_node_is_refused(setup: Setup, tmp_path: Path) -> None:
    pair = replace(setup, nodes=2, quorum_option="two_node: 1")
    with booted_guests(pair.nodes) as guests:
        lab = Lab.form(guests, pair, tmp_path / "cluster")
        daemons = run_on_all(guests, "pidof corosync pacemakerd")

        done = run_corotui(guests, "reboot", lab.directory, "--allow-pacemaker", "--yes", "--json")

        assert done.returncode == REFUSED, done.stdout + done.stderr
        assert {refusal["code"] for refusal in printed_plan(done)["refusals"]} == {"reset"}, done.stdout
        assert run_on_all(guests, "pidof corosync pacemakerd") == daemons
