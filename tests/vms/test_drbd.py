"""Tests with real DRBD while a client writes. The agent's monitors are rare, so only DRBD itself shows a break."""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from corotui.monitor.pacemaker_checks.codes import STANDBY_UNFIT
from corotui.stack.pacemaker.replica import ReplicaState
from tests.support.nodes.cli_runner import printed_plan
from tests.support.vms.actions import Lab, run_corotui
from tests.support.vms.drbd import PORT, form_drbd, primary_and_standby, query_replica, verified_writes
from tests.support.vms.guests import SLOWDOWN, Guest, booted_guests, wait_until
from tests.support.vms.replay import REFUSED

pytestmark = [pytest.mark.vms, pytest.mark.timeout(3600)]

DETECTION_LIMIT = 15  # seconds by the guests' clocks
TIME_TO_FOLLOW = 30  # seconds after a promotion in which a disconnected standby is shown as catching up
CONFIRMED = ("--allow-pacemaker", "--yes", "--json")


@dataclass(frozen=True, slots=True)
class Break:
    """Both scripts run on the standby."""

    cause: str
    repair: str
    state: ReplicaState
    error: str


BREAKS = {
    "firewall": Break(
        f"nft 'table ip cut {{ chain in {{ type filter hook input priority 0; tcp dport {PORT} drop; "
        f"tcp sport {PORT} drop; }}; }}'",
        "nft delete table ip cut",
        ReplicaState.DISCONNECTED,
        "PingAck did not arrive",
    ),
    "disk": Break("drbdadm detach --force r0", "drbdadm attach r0", ReplicaState.BEHIND, "detached"),
    "split-brain": Break(
        "drbdadm disconnect r0; drbdsetup primary 0; echo other >/dev/drbd0; drbdsetup secondary 0; drbdadm connect r0",
        "drbdadm disconnect r0 || true; drbdadm connect --discard-my-data r0",
        ReplicaState.DIVERGED,
        "Split-Brain detected",
    ),
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with booted_guests(2) as guests:
        yield form_drbd(guests, tmp_path_factory.mktemp("drbd") / "cluster")


def shown(lab: Lab, standby: Guest) -> tuple[str, set[str]]:
    """Return the standby's state in `status`, and the codes of the warnings about the service."""
    status = json.loads(run_corotui(lab.guests, "status", lab.directory, "--json").stdout)
    (service,) = (service for service in status["pacemaker"]["services"] if service["name"] == "data")
    warnings = [finding for finding in status["findings"] if finding["severity"] != "info"]
    return service["replicas"][standby.name]["state"], {finding["code"] for finding in warnings} - {"fencing-off"}


def wait_until_in_sync(primary: Guest, standby: Guest) -> None:
    wait_until(lambda: query_replica(primary, standby).state is ReplicaState.IN_SYNC, "the resync")


def test_steady_writes_and_resync_cause_no_false_warning(lab: Lab) -> None:
    primary, standby = primary_and_standby(lab)
    assert {query_replica(primary, standby).state for _ in range(5)} == {ReplicaState.IN_SYNC}

    standby.run("drbdsetup disk-options 0 --c-plan-ahead=0 --resync-rate=50k; drbdadm invalidate r0")
    standby.run("attrd_updater -n master-data -U 10")  # the score that a monitor sets during a resync
    during = shown(lab, standby)
    standby.run("drbdadm adjust r0")
    wait_until_in_sync(primary, standby)

    assert during == (ReplicaState.CATCHING_UP, {"resource-no-failover"})  # the only standby is inconsistent
    assert shown(lab, standby) == (ReplicaState.IN_SYNC, set())


def test_move_loses_no_acknowledged_write(lab: Lab) -> None:
    primary, standby = primary_and_standby(lab)
    earlier = verified_writes(lab)

    done = run_corotui(lab.guests, "move", lab.directory, "data", *CONFIRMED)

    assert done.returncode == 0, done.stdout + done.stderr
    assert primary_and_standby(lab) == (standby, primary)
    assert verified_writes(lab) > earlier
    time.sleep(TIME_TO_FOLLOW * SLOWDOWN)


@pytest.mark.parametrize("fault", BREAKS.values(), ids=BREAKS)
def test_break_is_shown_and_refuses_move(lab: Lab, fault: Break) -> None:
    primary, standby = primary_and_standby(lab)
    standby.run(fault.cause)
    try:
        deadline = time.monotonic() + DETECTION_LIMIT * SLOWDOWN
        while query_replica(primary, standby).state is not fault.state:
            assert time.monotonic() < deadline

        state, warnings = shown(lab, standby)
        move = run_corotui(lab.guests, "move", lab.directory, "data", standby.name, *CONFIRMED)
        doctor = run_corotui(lab.guests, "doctor", lab.directory, "--json")
    finally:
        standby.run(fault.repair)
        primary.run("drbdadm adjust r0")
        wait_until_in_sync(primary, standby)

    assert state == fault.state
    assert STANDBY_UNFIT in warnings
    assert move.returncode == REFUSED, move.stdout + move.stderr
    assert {refusal["code"] for refusal in printed_plan(move)["refusals"]} == {"target-not-promotable"}
    (finding,) = (finding for finding in json.loads(doctor.stdout)["findings"] if finding["code"] == STANDBY_UNFIT)
    assert fault.error in finding["what"]


def test_reboot_loses_no_acknowledged_write(lab: Lab) -> None:
    boots = {guest.boot_id() for guest in lab.guests}
    earlier = verified_writes(lab)

    done = run_corotui(lab.guests, "reboot", lab.directory, *CONFIRMED)

    assert done.returncode == 0, done.stdout + done.stderr
    assert boots.isdisjoint(guest.boot_id() for guest in lab.guests)
    assert verified_writes(lab) > earlier
