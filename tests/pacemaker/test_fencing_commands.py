"""`corotui fencing add` and `remove`, on fake machines with Pacemaker's real tools."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui.errors import CommandError
from corotui.fencing import query
from corotui.fencing.runner import AgentReply
from corotui.pacemaker.cib_update import PATCH_COMMAND, CibChangedError, make_patch, update_configuration
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.fence_edit import DeviceDefinition, FenceEdit, read_device, with_fence_edit
from corotui.rollout.fencing import agents
from corotui.rollout.fencing import run as fencing_run
from corotui.rollout.node.fence_secrets import SECRET_DIRECTORY
from tests.support.cibs import Tools, cib, clone, device, edited, element, prefer, primitive
from tests.support.command_line import CommandLine, run
from tests.support.described_documents import _described_documents
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.fence_metadata import BMC
from tests.support.rollout.file_pacemaker import FilePacemaker, start_file_pacemaker
from tests.support.rollout.fixtures import Machines, conf, directory, formed, machines
from tests.support.rollout.plan_builder import addressed_facts
from tests.support.rollout.voting_ring import running

__all__ = ["_described_documents", "conf", "directory", "formed", "machines", "run", "running"]

pytestmark = pytest.mark.nodes

PASSWORD = "correct-horse-7"
ADD = ("fencing", "add", "fence_bmc", "node1:ip=10.9.0.1", "node2:ip=10.9.0.2", "node3:ip=10.9.0.3")
DEVICES = ["fence-bmc-node1", "fence-bmc-node2", "fence-bmc-node3"]
UNFENCED = cib(primitive("db"), devices="", options={"stonith-enabled": "false"})
newest_only = pytest.mark.parametrize("tools", ["3.0"], indirect=True)


@pytest.fixture
def cluster(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machines:
    """Machines whose BMCs accept any password that begins with PASSWORD, given directly or through a script."""

    async def run_agent(shell: Any, call: Any) -> AgentReply:
        password = call.parameters.get("password") or (await shell.run(call.parameters["password_script"])).text
        return AgentReply(exit_code=0 if password.startswith(PASSWORD) else 1, output="Login incorrect")

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(running.directory.path)
    monkeypatch.setattr(fencing_run, "_PAUSE", 0.0)
    monkeypatch.setattr(fencing_run, "AGENT_LIMIT", 0.0)
    monkeypatch.setattr(agents, "fetch_metadata", AsyncMock(return_value=BMC))
    monkeypatch.setattr(query, "fetch_metadata", AsyncMock(return_value=BMC))
    monkeypatch.setattr(query, "run_agent", run_agent)
    use(connect=FakeConnections(running), gather_facts=gatherer(addressed_facts))
    return running


@pytest.fixture
async def pacemaker(cluster: Machines, tools: Tools, tmp_path: Path) -> FilePacemaker:
    return await start_file_pacemaker(cluster, tools.version, tmp_path / "pacemaker", tools.started(UNFENCED))


def password_file(tmp_path: Path, password: str = PASSWORD) -> str:
    path = tmp_path / "password"
    path.write_text(f"{password}\n")
    return f"--password-file={path}"


def plan_of(run: CommandLine, *words: str, code: int = 0) -> dict[str, Any]:
    documents = map(json.loads, run(*words, "--dry-run", "--json", code=code).out.splitlines())
    return next(document for document in documents if document.get("event") == "plan")


def refusal_codes(run: CommandLine, *words: str) -> list[str]:
    return [refusal["code"] for refusal in plan_of(run, *words, code=4)["refusals"]]


def state(cluster: Machines, pacemaker: FilePacemaker) -> tuple[list[str], bool, set[str]]:
    """Return the devices, whether fencing is enabled, and the scripts on any node."""
    scripts = {path.name for machine in cluster.values() for path in machine.root.glob(f"{SECRET_DIRECTORY[1:]}/*")}
    config = pacemaker.cib.config
    return [item.name for item in config.devices], config.is_fencing_enabled, scripts


def interrupt_after_update(run: CommandLine, cluster: Machines, *words: str) -> None:
    """Run a change that loses its connection after its first update of the CIB."""
    cluster["node1"].lost_after = PATCH_COMMAND
    run(*words, "--yes", code=1)
    cluster["node1"].lost_after = ""
    cluster["node1"].lost = False


def edit_by_hand(pacemaker: FilePacemaker, edit: FenceEdit) -> None:
    pacemaker.path.write_bytes(with_fence_edit(pacemaker.cib, edit).xml)


@newest_only
def test_devices_are_added_changed_and_removed(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    result = run(*ADD, password_file(tmp_path), "--yes", "--json")
    assert state(cluster, pacemaker) == (DEVICES, True, {"password.1.sh"})
    script = cluster["node2"].root / SECRET_DIRECTORY[1:] / "password.1.sh"
    assert script.stat().st_mode & 0o777 == 0o700
    stored = [path.read_bytes() for path in cluster.directory.path.rglob("*") if path.is_file()]
    assert not any(PASSWORD.encode() in data for data in (*stored, pacemaker.cib.xml, result.out.encode()))
    assert plan_of(run, *ADD, password_file(tmp_path))["empty"]

    run(*ADD[:3], "node2:ip=10.9.0.9", password_file(tmp_path, f"{PASSWORD}new"), "--yes")
    assert state(cluster, pacemaker) == (DEVICES, True, {"password.2.sh"})
    assert read_device(pacemaker.cib, DEVICES[1]).parameters["ip"] == "10.9.0.9"

    assert refusal_codes(run, "fencing", "remove", DEVICES[0]) == ["node-unfenceable"]
    run("fencing", "remove", *DEVICES, "--disable-fencing", "--yes")
    assert (state(cluster, pacemaker), pacemaker.cib.config.locations) == (([], False, set()), ())


@newest_only
def test_wrong_password_shared_address_and_password_argument_change_nothing(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    assert refusal_codes(run, *ADD, password_file(tmp_path, "wrong-horse-8")) == ["fence-credentials"]
    assert refusal_codes(run, *ADD[:5], "node3:ip=10.9.0.2", password_file(tmp_path)) == ["fence-plug-shared"]
    for option in (f"password={PASSWORD}", f"--password={PASSWORD}", f"--password-file={PASSWORD}"):
        assert PASSWORD not in run(*ADD, option, "--yes", code=2).err
    assert (state(cluster, pacemaker), pacemaker.changes) == (([], False, set()), [])


@newest_only
def test_fencing_of_a_lost_node_needs_allow_reset(run: CommandLine, pacemaker: FilePacemaker, tmp_path: Path) -> None:
    lost = {"in_ccm": "false", "crmd": "offline", "join": "down"}
    pacemaker.path.write_text(edited(pacemaker.path.read_text(), "status/node_state[@uname='node3']", **lost))
    plan = plan_of(run, *ADD, password_file(tmp_path), code=4)
    assert ([reset["node"] for reset in plan["impact"]["resets"]], plan["required_flags"]) == (
        ["node3"],
        ["--allow-reset"],
    )


@newest_only
def test_rejected_second_update_rolls_the_devices_back(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    pacemaker.before_changes(f'[ "$(wc -l <{pacemaker.folder}/changes)" != 2 ] || exit 1')
    run(*ADD, password_file(tmp_path), "--yes", code=1)
    assert (state(cluster, pacemaker), len(pacemaker.changes), cluster.interrupted) == (([], False, set()), 3, "")


@newest_only
@pytest.mark.parametrize(
    ("flags", "result"), [((), (DEVICES, True, {"password.1.sh"})), (("--undo",), ([], False, set()))]
)
def test_lost_connection_after_the_update_is_recovered(
    run: CommandLine,
    cluster: Machines,
    pacemaker: FilePacemaker,
    tmp_path: Path,
    flags: tuple[str, ...],
    result: object,
) -> None:
    interrupt_after_update(run, cluster, *ADD, password_file(tmp_path))
    assert (state(cluster, pacemaker), bool(cluster.interrupted)) == ((DEVICES, False, {"password.1.sh"}), True)
    run("recover", "--yes", *flags)
    assert (state(cluster, pacemaker), cluster.interrupted) == (result, "")


@newest_only
@pytest.mark.parametrize("edit", ["address", "deletion"])
def test_addition_whose_device_was_edited_meanwhile_is_not_finished_but_can_be_rolled_back(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path, edit: str
) -> None:
    interrupt_after_update(run, cluster, *ADD, password_file(tmp_path))
    added = read_device(pacemaker.cib, DEVICES[0])
    corrected = replace(added, parameters={**added.parameters, "ip": "10.9.0.9"})
    edit_by_hand(pacemaker, FenceEdit((corrected,)) if edit == "address" else FenceEdit(removes=(added.name,)))
    assert refusal_codes(run, "recover") == ["fence-devices-edited"]
    run("recover", "--undo")
    assert (state(cluster, pacemaker), cluster.interrupted) == (([], False, set()), "")


@newest_only
def test_removal_is_not_reported_as_rolled_back_if_fencing_was_enabled_again(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    run(*ADD, password_file(tmp_path), "--yes")
    interrupt_after_update(run, cluster, "fencing", "remove", DEVICES[0], "--disable-fencing")
    edit_by_hand(pacemaker, FenceEdit(enables=True))
    assert refusal_codes(run, "recover") == ["fence-devices-edited"]
    assert refusal_codes(run, "recover", "--undo") == ["no-rollback"]


@newest_only
def test_addition_that_has_not_reached_the_cib_is_closed_without_disabling_fencing(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    pacemaker.before_changes("exit 124")
    run(*ADD, password_file(tmp_path), "--yes", code=1)
    edit_by_hand(pacemaker, FenceEdit((DeviceDefinition("other", "fence_bmc"),), enables=True))
    run("recover", "--undo")
    assert (state(cluster, pacemaker), cluster.interrupted) == ((["other"], True, set()), "")


@newest_only
@pytest.mark.parametrize("is_removal", [False, True])
def test_forget_lists_devices_disabled_fencing_and_unused_passwords(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path, is_removal: bool
) -> None:
    words = (*ADD, password_file(tmp_path))
    if is_removal:
        run(*words, "--yes")
        words = ("fencing", "remove", *DEVICES, "--disable-fencing")
    interrupt_after_update(run, cluster, *words)
    before = state(cluster, pacemaker)
    left = json.loads(run("recover", "--forget", "--yes", "--json").out.splitlines()[-1])["missing"]
    assert all(word in left.get("Pacemaker", "") for word in (*DEVICES, "disabled"))
    assert [node for node in left if "password.1.sh" in left[node]] == (list(cluster) if is_removal else [])
    assert (state(cluster, pacemaker), cluster.interrupted) == (before, "")


@newest_only
def test_forget_closes_the_change_although_no_node_returns_the_cib(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    interrupt_after_update(run, cluster, *ADD, password_file(tmp_path))
    pacemaker.path.unlink()
    left = json.loads(run("recover", "--forget", "--yes", "--json").out.splitlines()[-1])["missing"]
    assert (list(left), cluster.interrupted) == (["Pacemaker"], "")


@newest_only
def test_update_that_times_out_is_left_for_recover(
    run: CommandLine, cluster: Machines, pacemaker: FilePacemaker, tmp_path: Path
) -> None:
    pacemaker.before_changes("trap 'exit 124' EXIT")
    run(*ADD, password_file(tmp_path), "--yes", code=1)
    assert (state(cluster, pacemaker), bool(cluster.interrupted)) == ((DEVICES, False, {"password.1.sh"}), True)


async def test_patch_removes_all_references_and_fails_after_a_concurrent_change(
    cluster: Machines, tools: Tools, tmp_path: Path
) -> None:
    devices = clone("both", device("pdu")) + device("bmc")
    order = element("rsc_order", first="both", then="db")
    levels = "".join(
        element("fencing-level", target="node1", index=index, devices=names)
        for index, names in ((1, "bmc"), (2, "pdu,bmc"))
    )
    sections = f'<fencing-topology>{levels}</fencing-topology><tags><tag id="t"><obj_ref id="pdu"/></tag></tags>'
    text = cib(
        primitive("db"), order + prefer("t", "node1") + prefer("bmc", "node2"), devices=devices, sections=sections
    )
    pacemaker = await start_file_pacemaker(cluster, tools.version, tmp_path / "pacemaker", text)
    before = CibCopy(text.encode())
    patch = make_patch(before, with_fence_edit(before, FenceEdit(removes=("pdu",))), before.config.version)

    pacemaker.path.write_text(edited(text, ".", epoch="2"))
    with pytest.raises(CommandError):
        (await cluster["node1"].run(PATCH_COMMAND, stdin=patch)).expect()
    pacemaker.path.write_text(text)
    (await cluster["node1"].run(PATCH_COMMAND, stdin=patch)).expect()
    config = pacemaker.cib.config
    assert ([item.name for item in config.devices], [level.index for level in config.levels]) == (["bmc"], [1])
    assert ([item.resource for item in config.locations], config.orders) == (["bmc"], ())


@newest_only
@pytest.mark.parametrize("counter", ["admin_epoch", "epoch"])
async def test_update_is_refused_if_the_configuration_has_changed_since_it_was_read(
    cluster: Machines, pacemaker: FilePacemaker, counter: str
) -> None:
    before = pacemaker.cib
    pacemaker.path.write_text(pacemaker.path.read_text().replace(f' {counter}="', f' {counter}="9', 1))
    with pytest.raises(CibChangedError):
        await update_configuration(cluster["node1"], before, with_fence_edit(before, FenceEdit(enables=True)))
    assert pacemaker.changes == []


@newest_only
def test_removal_of_part_of_a_fencing_level_is_refused(
    run: CommandLine, pacemaker: FilePacemaker, tools: Tools
) -> None:
    level = element("fencing-level", target="node1", index=1, devices="pdu-a,pdu-b")
    devices = device("pdu-a") + device("pdu-b") + device("bmc")
    text = cib(primitive("db"), devices=devices, sections=f"<fencing-topology>{level}</fencing-topology>")
    pacemaker.path.write_text(tools.started(text))
    assert refusal_codes(run, "fencing", "remove", "pdu-a") == ["fence-level-split"]
    assert plan_of(run, "fencing", "remove", "pdu-a", "pdu-b")["refusals"] == []
