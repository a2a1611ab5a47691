"""Mixed versions of Pacemaker and corosync: the rules, and the real query with stand-ins for a node's tools."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.version_query import StackVersions, read_stack_versions
from corotui.changes.reboot.versions import VersionedNode, version_risks, with_version_risks
from corotui.conf.version import Version
from corotui.engine.approve.refusal import Override
from corotui.errors import CommandTimeoutError
from tests.support.fake_shell import FakeShell, Reply, Request
from tests.support.scripted_node import scripted_node

NAMES = ("node1", "node2", "node3")
FEATURE_SETS = {
    (1, 1, 23): (3, 0, 14),
    (2, 1, 5): (3, 16, 1),
    (2, 1, 7): (3, 19, 0),
    (2, 1, 9): (3, 19, 6),
    (3, 0, 0): (3, 20, 0),
}
ANCIENT, OLD, NEW, NEWER, THREE = FEATURE_SETS
COROSYNC = Version(3, 1, 7)
ENCRYPTED = {"totem.transport": "knet", "totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}
PLAIN = {"totem.transport": "knet"}
UDPU = {"totem.transport": "udpu"}

Risk = tuple[str, tuple[str, ...], bool]


def node(running: tuple[int, ...] = OLD, installed: tuple[int, ...] = (), **offers: str) -> VersionedNode:
    installed = installed or running
    versions = StackVersions(installed, FEATURE_SETS[installed], FEATURE_SETS[running], COROSYNC, offers)
    return VersionedNode(versions, True, COROSYNC, ENCRYPTED)


def risks(nodes: Sequence[VersionedNode], order: Sequence[str] = NAMES, *, has_command: bool = False) -> list[Risk]:
    found = version_risks(order, dict(zip(NAMES, nodes, strict=False)), has_command=has_command)
    return [(risk.kind, risk.nodes, risk.is_certain) for risk in found]


@pytest.mark.parametrize(
    "member",
    [
        node(),
        node(pacemaker="2.1.5", corosync="3.1.7"),
        node(NEWER, pacemaker="2.1.10"),
        node(corosync="3.2.0"),
        replace(node(corosync="3.1.9"), settings=UDPU),
        replace(node(), versions=StackVersions(running_corosync=COROSYNC), runs_pacemaker=False),
    ],
)
def test_ordinary_patch_run_has_no_risk(member: VersionedNode) -> None:
    assert risks([member] * 3, has_command=True) == []


def test_last_old_node_is_rejected_unless_command_may_upgrade_it() -> None:
    nodes = [node(NEW), node(NEW), node()]
    assert risks(nodes) == [("pacemaker-rejected", ("node3",), True)]
    assert risks(nodes, has_command=True) == [("pacemaker-rejected", ("node3",), False)]


@pytest.mark.parametrize(("has_command", "warnings"), [(False, 0), (True, 1)])
def test_only_certain_risk_refuses_plan(has_command: bool, warnings: int) -> None:
    found = version_risks(NAMES, {"node1": node(NEW), "node2": node(NEW), "node3": node()}, has_command=has_command)
    plan = with_version_risks(RebootPlan(RebootRequest()), found)
    refusals = [(refusal.code, refusal.override) for refusal in plan.failed_checks]
    assert refusals == ([] if has_command else [("cannot-rejoin", Override.FINDING)])
    assert len(plan.warnings) == warnings


def test_order_decides_whether_old_node_can_rejoin() -> None:
    nodes = [node(OLD, NEW), node(OLD, NEW), node()]
    assert risks(nodes) == [("pacemaker-rejected", ("node3",), True)]
    assert risks(nodes, NAMES[::-1]) == [("pacemaker-left-behind", ("node3",), False)]


def test_old_nodes_rejoin_while_another_remains() -> None:
    assert risks([node(NEW), node(), node()]) == [("pacemaker-left-behind", ("node2", "node3"), False)]


def test_third_number_of_feature_set_counts() -> None:
    assert risks([node(NEW), node(NEWER), node(NEWER)]) == [("pacemaker-rejected", ("node1",), True)]


def test_installed_upgrade_on_all_nodes_only_warns() -> None:
    assert risks([node(OLD, THREE)] * 3) == [("pacemaker-pending", NAMES, False)]


def test_pacemaker_3_cannot_join_1_1() -> None:
    assert risks([node(ANCIENT, THREE)] * 3, has_command=True) == [("pacemaker-rejected", ("node1",), True)]
    assert risks([node(ANCIENT, pacemaker="3.0.0")] * 3, has_command=True) == [("pacemaker-too-new", NAMES, False)]


def test_offered_feature_set_lists_nodes_that_stay_old() -> None:
    nodes = {"node1": node(pacemaker="2.1.7"), "node2": node(pacemaker="2.1.7"), "node3": node()}
    (risk,) = version_risks(NAMES[:2], nodes, has_command=True)
    assert (risk.kind, risk.nodes, risk.others, risk.is_certain) == ("pacemaker-offered", NAMES[:2], ("node3",), False)


@pytest.mark.parametrize(
    ("running", "installed", "settings", "is_refused"),
    [
        (Version(2, 4, 6), COROSYNC, UDPU, True),
        (COROSYNC, Version(3, 2), UDPU, True),
        (COROSYNC, Version(3, 2), PLAIN, True),
        (COROSYNC, Version(3, 1, 10, ("enforce_encryption",)), PLAIN, True),
        (COROSYNC, Version(3, 2), ENCRYPTED, False),
        (COROSYNC, Version(3, 2, 0, ("unencrypted",)), PLAIN, False),
        (COROSYNC, Version(3, 2, 0, ("unencrypted", "udpu")), UDPU, False),
        (COROSYNC, Version(3, 1, 9), UDPU, False),
    ],
)
def test_installed_corosync_must_fit_running_cluster(
    running: Version, installed: Version, settings: Mapping[str, str], is_refused: bool
) -> None:
    member = VersionedNode(StackVersions(running_corosync=running), False, installed, settings)
    assert risks([member] * 3) == ([("corosync-installed", NAMES, True)] if is_refused else [])


def test_offered_corosync_warns_if_cluster_is_not_ready() -> None:
    member = replace(node(corosync="3.2.0"), settings=PLAIN)
    assert risks([member] * 3, has_command=True) == [("corosync-offered", NAMES, False)]


@pytest.mark.parametrize(
    "versions",
    [
        StackVersions(),
        replace(node().versions, running_features=()),
        replace(node().versions, running_corosync=None),
        replace(node().versions, offers=None),
    ],
)
def test_unknown_versions_warn(versions: StackVersions) -> None:
    assert risks([node(), replace(node(), versions=versions), node()]) == [("unknown", ("node2",), False)]


def test_single_node_has_nothing_to_rejoin() -> None:
    assert risks([node(ANCIENT, THREE)], ["node1"]) == []


PACEMAKER = {
    "pacemakerd": "echo 'Pacemaker 2.1.7 (Build: 0f7f88312)'; echo ' Supporting v3.19.0: agent-manpages systemd'",
    "attrd_updater": """echo 'name="#feature-set" host="node1" value="3.16.2"'""",
}
APT = {
    "apt-get": "echo 'MetaKey: main/binary-amd64/Packages'",
    "dpkg": "printf 'pacemaker\\tinstall\\ncorosync\\tinstall\\n'",
    "apt-cache": "printf '%s:\\n  Installed: 1\\n  Candidate: %s\\n' pacemaker 3.0.0-2 corosync 1:3.1.9-2+deb13u1",
}
ZYPPER = """\
echo 'S | Repository | Name      | Current Version | Available Version | Arch'
echo 'v | HA Updates | pacemaker | 2.1.5+2022-1.1  | 2.1.7+2023-6.1    | x86_64'
echo 'v | HA Updates | pacemaker-cli | 2.1.5-1.1   | 9.9.9-6.1         | x86_64'"""


async def test_attribute_replaces_running_executable(tmp_path: Path) -> None:
    versions = await read_stack_versions(scripted_node(tmp_path, {}, PACEMAKER), None)
    assert versions == StackVersions((2, 1, 7), (3, 19, 0), (3, 16, 2))


@pytest.mark.parametrize(
    ("tool", "tools", "expected"),
    [
        ("apt", APT, {"pacemaker": "3.0.0", "corosync": "3.1.9"}),
        ("apt", {**APT, "dpkg": "printf 'pacemaker\\thold\\n'"}, {"corosync": "3.1.9"}),
        ("apt", {**APT, "apt-get": ""}, None),
        ("apt", {**APT, "apt-cache": "exit 100"}, None),
        ("dnf", {"dnf": "echo; echo 'pacemaker.x86_64  2.1.7-5.el9_4  ha'; exit 100"}, {"pacemaker": "2.1.7"}),
        ("yum", {"yum": "exit 0"}, {}),
        ("dnf", {"dnf": "exit 1"}, None),
        ("zypper", {"zypper": ZYPPER}, {"pacemaker": "2.1.7"}),
        ("zypper", {"zypper": "exit 7"}, None),
        ("", {}, None),
    ],
)
async def test_offers_come_from_cached_lists(
    tmp_path: Path, tool: str, tools: dict[str, str], expected: dict[str, str] | None
) -> None:
    assert (await read_stack_versions(scripted_node(tmp_path, {}, tools), tool)).offers == expected


async def test_timeout_makes_versions_unknown() -> None:
    def hang(_request: Request) -> Reply:
        raise CommandTimeoutError(node="node1", command="sh", seconds=1)

    assert await read_stack_versions(FakeShell(hang), "apt") == StackVersions(offers=None)
