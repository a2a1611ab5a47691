"""Which watchdogs are armed, according to the status files of Proxmox VE HA."""

import json
from typing import Any

import pytest

from corotui.cluster.gaps import FailureKind, ToolFailure
from corotui.resets.proxmox import ArmState, ProxmoxHa, parse_proxmox
from corotui.ssh.remote_script import OutputSection

NOW = 5000
ACTIVE = {"state": "active", "mode": "active", "timestamp": NOW}
IDLE = {"state": "wait_for_agent_lock", "mode": "active", "timestamp": NOW}
MAINTENANCE = {"state": "maintenance", "mode": "maintenance", "timestamp": NOW}
STOPPING = ACTIVE | {"mode": "restart"}
RELEASED = IDLE | {"mode": "disarm"}


def manager(master: str = "pve1", guest: str = "", age: int = 0, disarm: str = "", state: str = "started") -> dict:
    status = {"master_node": master, "timestamp": NOW - age, "service_status": {}}
    if guest:
        status["service_status"] = {"vm:200": {"node": guest, "state": state}}
    return status | ({"disarm": {"state": disarm, "mode": "freeze"}} if disarm else {})


def read(node: Any = None, ha: Any = None, *, resources: bool = False, lines: str = "", quorate: int = 1) -> ProxmoxHa:
    """Return the state of the node pve2, given the content of its lrm_status and of manager_status."""

    def file(content: Any) -> OutputSection:
        return OutputSection("cat: No such file", 1) if content is None else OutputSection(json.dumps(content), 0)

    members = json.dumps({"cluster": {"quorate": quorate}})
    state = parse_proxmox(
        {
            "pmxcfs": OutputSection(f"proxmox\nmembers {members}", 0),
            "proxmox-ha": OutputSection(f"Now={NOW}\nName=pve2\n{lines}", 0),
            "ha-resources": OutputSection("", 0 if resources else 1),
            "ha-manager": file(ha),
            "ha-node": file(node),
        }
    )
    assert state is not None
    return state


CASES = {
    "HA was never used": (read(), False),
    "resources, but no status yet": (read(resources=True), True),
    "a guest runs here": (read(ACTIVE, manager(guest="pve2"), resources=True), True),
    "all resources were just removed": (read(ACTIVE, manager()), True),
    "the status is old": (read(ACTIVE | {"timestamp": 1}, manager()), True),
    "guests run elsewhere": (read(IDLE, manager(guest="pve1"), resources=True), False),
    "a guest is about to start here": (read(IDLE, manager(guest="pve2"), resources=True), True),
    "master without guests": (read(IDLE, manager("pve2", guest="pve1"), resources=True), True),
    "master after the resources were removed": (read(IDLE, manager("pve2")), True),
    "former master of an idle cluster": (read(IDLE, manager("pve2", age=900)), False),
    "lock lost": (read(ACTIVE | {"state": "lost_agent_lock"}, manager()), True),
    "disarming, node not ready": (read(ACTIVE, manager(disarm="disarming"), resources=True), True),
    "disarming, master": (read(RELEASED, manager("pve2", disarm="disarming"), resources=True), True),
    "disarmed": (read(RELEASED, manager("pve2", "pve2", disarm="disarmed", state="freeze"), resources=True), False),
    "maintenance, migrating": (read(MAINTENANCE, manager(guest="pve2", state="migrate"), resources=True), True),
    "maintenance, empty": (read(MAINTENANCE, manager(guest="pve1"), resources=True), False),
    "maintenance, empty master": (read(MAINTENANCE, manager("pve2", guest="pve1"), resources=True), False),
    "service stopped": (read(STOPPING, manager(), lines="lrmLoadState=loaded\nlrmActiveState=inactive"), False),
    "service killed": (read(STOPPING, manager(), lines="lrmLoadState=loaded\nlrmActiveState=failed"), True),
    "service unknown": (read(STOPPING, manager(), lines="lrmLoadState=not-found\nlrmActiveState=inactive"), True),
    "quorum just lost": (read(ACTIVE | {"timestamp": NOW - 20}, manager(), quorate=0), True),
    "rebooted without quorum": (read(ACTIVE | {"timestamp": NOW - 300}, manager(), quorate=0), False),
    "watchdog-mux has a client": (read(IDLE, manager(), lines="Watchdog=active"), True),
}


@pytest.mark.parametrize("case", CASES)
def test_armed_watchdog_is_derived_from_the_status_files(case: str) -> None:
    state, is_armed = CASES[case]
    assert state.is_armed is is_armed


def test_disarm_state_and_commands_are_read() -> None:
    state = read(RELEASED, manager(disarm="disarmed"), lines="disarm_ha=yes")
    assert (state.arm_state, state.can_disarm, state.can_enter_maintenance) == (ArmState.DISARMED, True, False)


@pytest.mark.parametrize("content", [[], "text", {"state": [], "timestamp": "x", "disarm": 1, "service_status": [1]}])
def test_malformed_status_counts_as_armed_while_there_are_resources(content: Any) -> None:
    assert read(content, content, resources=True).is_armed


def test_blocked_mount_is_reported_as_unreadable() -> None:
    state = parse_proxmox({"proxmox-ha": OutputSection("Watchdog=active", 0)})
    assert (state.is_readable, state.is_armed) == (False, True)
    assert parse_proxmox({}) is None


def test_watchdog_counts_as_armed_if_the_list_of_resources_was_not_read() -> None:
    failed = OutputSection("0", 1, failures=(ToolFailure("cat", FailureKind.FAILED),))
    state = parse_proxmox(
        {
            "proxmox-ha": OutputSection(f"Now={NOW}\nName=pve2", 0),
            **dict.fromkeys(("ha-resources", "ha-manager", "ha-node"), failed),
        }
    )
    assert (state.is_armed, state.is_readable) == (True, False)
