"""The doctor follows a failure to the units that a unit needs and to the paths that an error names."""

import errno
import os
import subprocess
from pathlib import Path

import pytest

from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.collect import pacemaker as gather
from corotui.diagnosis.doctor.collect import survey
from tests.support.cibs import edited
from tests.support.pacemaker_replay import about, diagnose, load, replay
from tests.support.recorded_evidence import findings, recorded_nodes

pytestmark = pytest.mark.slow

CONFIG = "/srv/shop/config"
CLEANUP = "`corotui cleanup shop`"
STAMP = "2026-12-26T14:24:47+00:00 node1"
VAULT_ERROR = f"log vault.service {STAMP} vault[9]: cannot open /etc/vault/key: No such file or directory"


async def shop(required: str = "", profiles: tuple[str, ...] = (), *edits: tuple[str, str]) -> Finding:
    """Return the finding for a unit that has failed on all nodes, because CONFIG does not exist."""
    recording = load("many-faults", *edits)
    nodes = recorded_nodes()
    for number, (name, node) in enumerate(nodes.items()):
        recording["details"][name]["required_units shop"] = (0, required)
        replay(node, recording)
        node.survey = {"profile": (0, profiles[number])} if profiles else {}
    return about(await findings(nodes), "shop")


async def test_deepest_failed_unit_is_named_with_its_error() -> None:
    chain = "unit keys.target Requires shop.service inactive\nunit vault.service Requires keys.target failed"
    finding = await shop(f"{chain}\n{VAULT_ERROR}")
    assert "vault.service" in finding.what
    assert "/etc/vault/key" in finding.what
    assert "systemctl status vault.service" in finding.remedies[0].manual
    assert CLEANUP in finding.remedies[0].manual


@pytest.mark.parametrize(
    ("line", "is_named"),
    [
        ("vault.service Requires shop.service masked", True),
        ("vault.service Requires shop.service not-found", True),
        ("vault.service Requisite shop.service inactive", True),
        ("vault.device BindsTo shop.service inactive", True),
        ("vault.service Requires shop.service inactive", False),  # a oneshot unit that has succeeded
        ("vault.service After shop.service activating", False),  # the program has run
        ("vault.service Wants shop.service failed", False),
        ("vault.service", False),
    ],
)
async def test_only_a_unit_that_prevents_the_start_is_in_the_headline(line: str, is_named: bool) -> None:
    assert ("vault" in (await shop(f"unit {line}")).what) == is_named


async def test_failed_unit_that_is_only_wanted_is_evidence() -> None:
    finding = await shop(f"unit vault.service Wants shop.service failed\n{VAULT_ERROR}")
    assert CONFIG in finding.what
    assert any("/etc/vault/key" in item.text for item in finding.evidence)


async def test_path_that_no_node_has_gets_one_fix_that_ends_with_the_cleanup() -> None:
    [remedy] = (await shop("", (f"absent {CONFIG}\t{CONFIG}",) * 3)).remedies
    assert CONFIG in remedy.title
    assert CLEANUP in remedy.manual


@pytest.mark.parametrize("condition", ["read-only", "full"])
async def test_file_system_of_a_named_path_is_reported(condition: str) -> None:
    profile = f"volume {CONFIG}\t{condition} /srv"
    finding = await shop("", (profile,) * 3, ("No such file or directory", "write error"))
    assert "/srv" in finding.remedies[0].title


async def test_missing_path_is_not_the_cause_of_another_system_error() -> None:
    profile = f"absent {CONFIG}\t{CONFIG}"
    [remedy] = (await shop("", (profile,) * 3, ("No such file or directory", "Permission denied"))).remedies
    assert CONFIG not in remedy.title
    assert f"namei -l {CONFIG}" in remedy.manual


async def test_program_that_reports_an_error_is_not_its_path() -> None:
    [remedy] = (
        await shop("", (), (f"cat: {CONFIG}: No such file or directory", f"/bin/cat: {CONFIG}: Permission denied"))
    ).remedies
    assert f"namei -l {CONFIG}" in remedy.manual


async def test_start_that_never_ran_is_explained_by_the_unit_before_it() -> None:
    recording = load("many-faults")
    nodes = recorded_nodes()
    for name, node in nodes.items():
        recording["details"][name] = {"required_units shop": (0, "unit vault.service After shop.service activating")}
        replay(node, recording)
    assert "vault.service" in about(await findings(nodes), "shop").what


async def test_each_failure_names_a_node_and_the_guarded_cleanup() -> None:
    for finding in await diagnose("many-faults"):
        if finding.code == "resource-failed":
            manual = finding.remedies[0].manual
            assert f"`corotui cleanup {finding.place}`" in manual
            assert "node" in manual
            assert "crm_resource -C" not in manual


@pytest.mark.parametrize(
    ("options", "mounted", "is_reported"),
    [
        ("noatime", "xfs", True),
        ("errors=remount-ro", "ext4", True),
        ("noatime,ro", "xfs", False),
        ("ro,rw", "xfs", True),
        ("loop", "iso9660", False),
        ("noatime", "", False),
    ],
)
async def test_read_only_mount_is_an_error_unless_it_is_intended(options: str, mounted: str, is_reported: bool) -> None:
    recording = load("service-twice", ('class="systemd" type="shop"', 'class="ocf" provider="x" type="Filesystem"'))
    values = f'<nvpair id="d" name="directory" value="/srv"/><nvpair id="o" name="options" value="{options}"/>'
    start = 'type="Filesystem">'
    recording["cib"] = recording["cib"].replace(
        start, f'{start}<instance_attributes id="i">{values}</instance_attributes>'
    )
    nodes = recorded_nodes()
    recording["details"] = {name: {"read_only shop": (0, mounted)} for name in nodes}
    for node in nodes.values():
        replay(node, recording)
    found = [(item.severity, item.place) for item in await findings(nodes) if item.code == "resource-read-only"]
    assert found == ([(Severity.ERROR, "shop")] if is_reported else [])


def run_script(text: str, folder: Path, *words: str) -> str:
    script = f"PATH={folder}:$PATH\n{text}"
    return subprocess.run(
        ["sh", "-s", "name", *words], input=script, capture_output=True, text=True, check=False
    ).stdout


def install(folder: Path, **tools: str) -> None:
    for name, text in tools.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)


SYSTEMCTL = r"""
case $* in *Requisite*) what=links ;; *) what=state ;; esac
while [ "$1" != -- ]; do shift; done
shift
for unit; do
    case $what/$unit in
    links/shop.service) printf '%s\n' 'Requires=up.target keys.target' 'After=keys.target absent.service' ;;
    links/keys.target) printf '%s\n' 'Requires="a\\x2db.mount" shop.service' ;;
    links/*) ;;
    */up.target) printf 'LoadState=loaded\nActiveState=active\n\n' ;;
    */absent.service) printf 'LoadState=not-found\nActiveState=inactive\n\n' ;;
    */*.mount) printf 'LoadState=loaded\nActiveState=failed\n\n' ;;
    *) printf 'LoadState=loaded\nActiveState=inactive\nJob=\n\n' ;;
    esac
done
"""


def test_script_follows_inactive_units_and_ends_in_a_loop(tmp_path: Path) -> None:
    install(tmp_path, systemctl=SYSTEMCTL, journalctl="exit 0")
    output = run_script(gather.SCRIPT.script.text, tmp_path, "required_units", "shop", "1 2", "shop.service", "", "")
    assert [line for line in output.splitlines() if line.startswith("unit ")] == [
        "unit keys.target Requires shop.service inactive",
        r"unit a\x2db.mount Requires keys.target failed",
    ]


@pytest.mark.parametrize(
    ("mounts", "is_read_only"),
    [("a {} xfs ro,x 0 0", True), ("a {} xfs rw,errors=remount-ro 0 0", False), ("a {0} xfs ro\nb {0} xfs rw", False)],
)
def test_script_reads_the_topmost_mount(tmp_path: Path, mounts: str, is_read_only: bool) -> None:
    install(tmp_path, journalctl="exit 0")
    (tmp_path / "mounts").write_text(mounts.format(r"/srv/my\040data") + "\n")
    text = gather.SCRIPT.script.text.replace("PROC=/proc", f"PROC={tmp_path}")
    output = run_script(text, tmp_path, "read_only", "data", "/srv/my data", "", "", "")
    assert ("xfs" in output.splitlines()) == is_read_only


def test_survey_reports_the_first_missing_part_of_a_path(tmp_path: Path) -> None:
    install(tmp_path, systemctl="exit 0", journalctl="exit 0", ip="exit 0")
    (tmp_path / "link").symlink_to(tmp_path / "gone")
    lines = run_script(
        survey.SCRIPT.script.text, tmp_path, f"path={tmp_path}/a/b", f"path={tmp_path}/link"
    ).splitlines()
    assert f"absent {tmp_path}/a/b\t{tmp_path}/a" in lines
    assert f"absent {tmp_path}/link\t{tmp_path}/gone" in lines
    assert any(line.startswith(f"mode {tmp_path}\t") for line in lines)


@pytest.mark.parametrize(("number", "tool"), [(errno.ENOSPC, "`df "), (errno.EADDRINUSE, "`ss ")])
async def test_error_of_the_system_names_the_tool_that_shows_its_cause(number: int, tool: str) -> None:
    finding = await shop("", (), (f"{CONFIG}: No such file or directory", os.strerror(number)))
    assert tool in finding.remedies[0].manual


async def test_reason_of_most_nodes_is_the_one_to_correct() -> None:
    finding = await shop("", (), (f"node1 sh[1210]: cat: {CONFIG}: No such", "node1 sh[1210]: kill: error: No other"))
    assert CONFIG in finding.remedies[0].manual


async def test_ping_that_fails_is_the_step_for_a_rule_on_its_attribute() -> None:
    [remedy] = about(await diagnose("many-faults"), "web").remedies
    assert "`ping -c 3 " in remedy.manual


async def test_dependency_on_a_disabled_resource_can_be_removed_instead() -> None:
    enable, other = about(await diagnose("many-faults"), "disabled").remedies
    assert "target-role" in enable.manual
    assert "needs-disabled" in other.manual


@pytest.mark.parametrize(("has_error", "is_automatic"), [(True, False), (False, True)])
async def test_failed_monitor_is_cleared_at_once_only_without_a_logged_error(
    has_error: bool, is_automatic: bool
) -> None:
    recording = load("many-faults")
    monitor = {"operation_key": "shop_monitor_5000", "operation": "monitor", "interval": "5000"}
    recording["cib"] = edited(recording["cib"], ".//lrm_rsc_op[@id='shop_last_failure_0']", **monitor)
    nodes = recorded_nodes()
    for name, node in nodes.items():
        if not has_error:
            recording["details"][name]["failure_log shop"] = (0, "")
        replay(node, recording)
    assert about(await findings(nodes), "shop").remedies[0].is_automatic == is_automatic
