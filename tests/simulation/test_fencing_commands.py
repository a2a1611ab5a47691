"""`corotui fencing add` and `remove`, on a simulated cluster."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock
from xml.etree import ElementTree as ET

import pytest

from corotui.changes.fence_devices import agents
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY
from corotui.stack.pacemaker.fence_edit import DeviceDefinition, FenceEdit, read_device, with_fence_edit
from corotui.stack.power import query
from corotui.stack.power.runner import AgentReply
from tests.support.cibs import cib, device, element, primitive
from tests.support.described_documents import _described_documents
from tests.support.fence_metadata import BMC
from tests.support.simulation.driver import Driver, Start
from tests.support.simulation.layouts import Layout

__all__ = ["_described_documents"]

pytestmark = pytest.mark.root

PASSWORD = "correct-horse-7"
ADD = ("fencing", "add", "fence_bmc", "node1:ip=10.9.0.1", "node2:ip=10.9.0.2", "node3:ip=10.9.0.3")
DEVICES = ["fence-bmc-node1", "fence-bmc-node2", "fence-bmc-node3"]
UNFENCED = Layout(primitive("db"), services={"db": {"db": "started"}}, version="3.0", has_devices=False)
TIMED_OUT = 124


@pytest.fixture
def driver(start: Start, monkeypatch: pytest.MonkeyPatch) -> Driver:
    """A cluster whose BMCs accept any password that begins with PASSWORD, given directly or through a script."""

    async def run_agent(shell: Any, call: Any) -> AgentReply:
        password = call.parameters.get("password") or (await shell.run(call.parameters["password_script"])).text
        return AgentReply(exit_code=0 if password.startswith(PASSWORD) else 1, output="Login incorrect")

    monkeypatch.setattr(agents, "fetch_metadata", AsyncMock(return_value=BMC))
    monkeypatch.setattr(query, "fetch_metadata", AsyncMock(return_value=BMC))
    monkeypatch.setattr(query, "run_agent", run_agent)
    return start(UNFENCED)


def password_file(tmp_path: Path, password: str = PASSWORD) -> str:
    path = tmp_path / "password"
    path.write_text(f"{password}\n", "utf-8-sig")  # with the byte order mark that Windows editors add
    return f"--password-file={path}"


def state(driver: Driver) -> tuple[list[str], bool, set[str]]:
    """Return the devices, whether fencing is enabled, and the scripts on any node."""
    paths = [Path(path) for node in driver.cluster.nodes.values() for path in node.files]
    scripts = {path.name for path in paths if path.parent == Path(SECRET_DIRECTORY)}
    config = driver.cib.config
    return [item.name for item in config.devices], config.is_fencing_enabled, scripts


def interrupt_after_update(driver: Driver, *words: str) -> None:
    """Run a change that loses its connection after its first update of the CIB."""
    driver.at("ssh-lost:node1", request="after-cibadmin")
    driver.run(*words, "--yes", code=1)
    driver.workstation.cut_off_until.clear()
    driver.settle()


def configure(driver: Driver, xml: bytes | str) -> None:
    driver.cluster.cib.configure(ET.fromstring(xml).find("configuration"))
    driver.cluster.pacemaker.abort()
    driver.settle()


def edit_by_hand(driver: Driver, edit: FenceEdit) -> None:
    configure(driver, with_fence_edit(driver.cib, edit).xml)


def test_devices_are_added_changed_and_removed(driver: Driver, tmp_path: Path) -> None:
    driver.run(*ADD, password_file(tmp_path), "--yes")
    assert state(driver) == (DEVICES, True, {"password.1.sh"})
    mode, _ = driver.cluster.nodes["node2"].files[f"{SECRET_DIRECTORY}/password.1.sh"]
    assert mode == 0o700
    stored = [path.read_bytes() for path in driver.directory.path.rglob("*") if path.is_file()]
    assert not any(
        PASSWORD.encode() in data for data in (*stored, driver.cib.xml, json.dumps(driver.last.documents).encode())
    )
    assert driver.plan(*ADD, password_file(tmp_path))["empty"]

    driver.run(*ADD[:3], "node2:ip=10.9.0.9", password_file(tmp_path, f"{PASSWORD}new"), "--yes")
    assert state(driver) == (DEVICES, True, {"password.2.sh"})
    assert read_device(driver.cib, DEVICES[1]).parameters["ip"] == "10.9.0.9"

    assert driver.refusal_codes("fencing", "remove", DEVICES[0]) == ["node-unfenceable"]
    driver.run("fencing", "remove", *DEVICES, "--disable-fencing", "--yes")
    assert (state(driver), driver.cib.config.locations) == (([], False, set()), ())


def test_added_node_stays_in_standby_until_its_device_is_added(driver: Driver, tmp_path: Path) -> None:
    driver.run(*ADD, password_file(tmp_path), "--yes")
    driver.as_colleague("crm_attribute", "--node=node3", "--name=standby", "--update=on")
    driver.run("member", "add", "node4", "--yes")
    assert (driver.standbys, driver.cib.config.awaiting_fencing) == (["node3", "node4"], ("node4",))
    assert driver.refusal_codes("unstandby", "node4") == ["node-unfenceable"]
    driver.run(*ADD[:3], "node4:ip=10.9.0.4", "--yes")
    assert driver.standbys == ["node3"]


def test_recovery_of_an_addition_ends_the_standby_of_a_new_node(driver: Driver, tmp_path: Path) -> None:
    driver.run(*ADD, password_file(tmp_path), "--yes")
    driver.run("member", "add", "node4", "--yes")
    interrupt_after_update(driver, *ADD[:3], "node4:ip=10.9.0.4")
    assert driver.standbys == ["node4"]
    driver.run("recover", "--yes")
    assert driver.standbys == []


def test_wrong_password_shared_address_and_password_argument_change_nothing(driver: Driver, tmp_path: Path) -> None:
    assert driver.refusal_codes(*ADD, password_file(tmp_path, "wrong-horse-8")) == ["fence-credentials"]
    assert driver.refusal_codes(*ADD[:5], "node3:ip=10.9.0.2", password_file(tmp_path)) == ["fence-plug-shared"]
    for option in (f"password={PASSWORD}", f"--password={PASSWORD}", f"--password-file={PASSWORD}"):
        driver.run(*ADD, option, "--yes", code=2)
        assert PASSWORD not in driver.last.messages + json.dumps(driver.last.documents)
    assert (state(driver), driver.cib_changes) == (([], False, set()), [])


def test_fencing_of_a_lost_node_needs_allow_reset(driver: Driver, tmp_path: Path) -> None:
    driver.cluster.kill_corosync(driver.cluster.nodes["node3"])
    driver.settle()
    plan = driver.plan(*ADD, password_file(tmp_path), code=4)
    assert ([reset["node"] for reset in plan["impact"]["resets"]], plan["required_flags"]) == (
        ["node3"],
        ["--allow-reset"],
    )


def test_rejected_second_update_rolls_the_devices_back(driver: Driver, tmp_path: Path) -> None:
    driver.cib_tool = lambda tool, *words: 1 if len(driver.cib_changes) == 2 else tool(*words)
    driver.run(*ADD, password_file(tmp_path), "--yes", code=1)
    assert (state(driver), len(driver.cib_changes), driver.is_interrupted) == (([], False, set()), 3, False)


@pytest.mark.parametrize(
    ("flags", "result"), [((), (DEVICES, True, {"password.1.sh"})), (("--undo",), ([], False, set()))]
)
def test_lost_connection_after_the_update_is_recovered(
    driver: Driver, tmp_path: Path, flags: tuple[str, ...], result: object
) -> None:
    interrupt_after_update(driver, *ADD, password_file(tmp_path))
    assert (state(driver), driver.is_interrupted) == ((DEVICES, False, {"password.1.sh"}), True)
    driver.run("recover", "--yes", *flags)
    assert (state(driver), driver.is_interrupted) == (result, False)


@pytest.mark.parametrize("edit", ["address", "deletion"])
def test_addition_whose_device_was_edited_meanwhile_is_not_finished_but_can_be_rolled_back(
    driver: Driver, tmp_path: Path, edit: str
) -> None:
    interrupt_after_update(driver, *ADD, password_file(tmp_path))
    added = read_device(driver.cib, DEVICES[0])
    corrected = replace(added, parameters={**added.parameters, "ip": "10.9.0.9"})
    edit_by_hand(driver, FenceEdit((corrected,)) if edit == "address" else FenceEdit(removes=(added.name,)))
    assert driver.refusal_codes("recover") == ["fence-devices-edited"]
    driver.run("recover", "--yes", "--undo")
    assert (state(driver), driver.is_interrupted) == (([], False, set()), False)


def test_removal_is_not_reported_as_rolled_back_if_fencing_was_enabled_again(driver: Driver, tmp_path: Path) -> None:
    driver.run(*ADD, password_file(tmp_path), "--yes")
    interrupt_after_update(driver, "fencing", "remove", DEVICES[0], "--disable-fencing")
    edit_by_hand(driver, FenceEdit(enables=True))
    assert driver.refusal_codes("recover") == ["fence-devices-edited"]
    assert driver.refusal_codes("recover", "--undo") == ["no-rollback"]


def test_addition_that_has_not_reached_the_cib_is_closed_without_disabling_fencing(
    driver: Driver, tmp_path: Path
) -> None:
    driver.cib_tool = lambda *_: TIMED_OUT
    driver.run(*ADD, password_file(tmp_path), "--yes", code=1)
    edit_by_hand(driver, FenceEdit((DeviceDefinition("other", "fence_bmc"),), enables=True))
    driver.run("recover", "--yes", "--undo")
    assert (state(driver), driver.is_interrupted) == ((["other"], True, set()), False)


@pytest.mark.parametrize("is_removal", [False, True])
def test_forget_lists_devices_disabled_fencing_and_unused_passwords(
    driver: Driver, tmp_path: Path, is_removal: bool
) -> None:
    words = (*ADD, password_file(tmp_path))
    if is_removal:
        driver.run(*words, "--yes")
        words = ("fencing", "remove", *DEVICES, "--disable-fencing")
    interrupt_after_update(driver, *words)
    before = state(driver)
    left = driver.run("recover", "--forget", "--yes")["missing"]
    assert all(word in left.get("Pacemaker", "") for word in (*DEVICES, "disabled"))
    assert [node for node in left if "password.1.sh" in left[node]] == (list(UNFENCED.names) if is_removal else [])
    assert (state(driver), driver.is_interrupted) == (before, False)


def test_forget_closes_the_change_although_no_node_returns_the_cib(driver: Driver, tmp_path: Path) -> None:
    interrupt_after_update(driver, *ADD, password_file(tmp_path))
    driver.break_all_queries()
    left = driver.run("recover", "--forget", "--yes")["missing"]
    assert (list(left), driver.is_interrupted) == (["Pacemaker"], False)


def test_update_that_times_out_is_left_for_recover(driver: Driver, tmp_path: Path) -> None:
    driver.cib_tool = lambda tool, *words: tool(*words) or TIMED_OUT
    driver.run(*ADD, password_file(tmp_path), "--yes", code=1)
    assert (state(driver), driver.is_interrupted) == ((DEVICES, False, {"password.1.sh"}), True)


def test_removal_of_part_of_a_fencing_level_is_refused(driver: Driver) -> None:
    level = element("fencing-level", target="node1", index=1, devices="pdu-a,pdu-b")
    devices = device("pdu-a") + device("pdu-b") + device("bmc")
    text = cib(primitive("db"), devices=devices, sections=f"<fencing-topology>{level}</fencing-topology>")
    configure(driver, text)
    assert driver.refusal_codes("fencing", "remove", "pdu-a") == ["fence-level-split"]
    assert driver.plan("fencing", "remove", "pdu-a", "pdu-b")["refusals"] == []


def test_own_address_of_a_node_is_refused_as_its_bmc(driver: Driver, tmp_path: Path) -> None:
    own = driver.directory.read_cluster().node("node3").host
    assert driver.refusal_codes(*ADD[:-1], f"node3:ip={own}", password_file(tmp_path)) == ["fence-address"]


def test_report_has_the_addresses_of_the_devices(driver: Driver, tmp_path: Path) -> None:
    driver.run(*ADD, password_file(tmp_path), "--yes")
    driver.accept(f"reboot node3 -o {tmp_path}/r.json")
    devices = json.loads((tmp_path / "r.json").read_text())["fence_devices"]
    assert [device["address"] for device in devices] == ["ip=10.9.0.1", "ip=10.9.0.2", "ip=10.9.0.3"]
