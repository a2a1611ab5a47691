"""Choosing the version for an upgrade, and rolling back a node that fails to rejoin."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.execute.run import plan_from_json, plan_to_json
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.recovery import plan_rollback
from corotui.changes.config.plan.upgrade import choose_version, make_build_upgrade_plan, make_upgrade_plan
from corotui.cluster.commands import ServiceManager
from corotui.cluster.events import Event, Note
from corotui.cluster.gaps import Topic
from corotui.engine.predict.impact import Rollback
from corotui.engine.predict.situation import take_situation
from corotui.engine.status import RolloutStatus
from corotui.errors import CommandTimeoutError, RefusedError, WorkError
from corotui.setup.source.build_plan import upstream_version
from corotui.setup.source.package_store import Package, PackageStore
from corotui.setup.source.trial import check_new_corosync
from corotui.setup.source.upgrade import InstalledPackage, PackageSwap
from corotui.setup.source.versions import QUERY_APT, PackageVersions, parse_versions, query_versions
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, Os
from tests.support.fake_shell import FakeShell, always
from tests.support.next_release import FOLDER
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, quorum
from tests.support.rollout.voting_ring import KilledError, commands

OLD = "3.1.7-1+deb12u2"
NEW = "3.1.8-1"
ANSWER = f"""installed corosync {OLD}
installed libcfg7 {OLD}
available corosync {NEW}
available corosync {OLD}
available corosync {OLD}
available libcfg7 {NEW}
available libcfg7 {OLD}
nonsense
"""


def test_parse_versions_reads_installed_and_available_packages() -> None:
    versions = parse_versions(ANSWER)
    assert versions.installed == {"corosync": OLD, "libcfg7": OLD}
    assert versions.installable_versions() == (NEW, OLD)
    assert versions.version == OLD


DPKG = f"""printf 'iU  corosync corosync {OLD}\\nii  corosync libcfg7 {OLD}\\nii  bash bash 5\\n'"""
MADISON = f"""shift; for name; do echo " $name | {NEW} | https://deb.example/debian bookworm/main"; done"""


@pytest.fixture
def tools(tmp_path: Path) -> Path:
    """The programs of a fake machine, with stubs for a Debian system that has two corosync packages."""
    machine = Machine("node", tmp_path)
    machine.install("dpkg-query", DPKG)
    machine.install("apt-cache", MADISON)
    machine.install("dpkg", f'[ "$*" = "--compare-versions 3.1.7-1 lt {OLD}" ]')
    return tmp_path / "bin"


async def test_apt_query_covers_all_packages_in_one_call(tools: Path) -> None:
    query = tools / "asked"
    (tools / "apt-cache").write_text(f"#!/bin/sh\necho x >>{query}\n{MADISON}\n")
    versions = parse_versions((await QUERY_APT.run(Machine("node", tools.parent))).expect().text)
    assert versions == PackageVersions({"corosync": OLD, "libcfg7": OLD}, {"corosync": (NEW,), "libcfg7": (NEW,)})
    assert query.read_text() == "x\n"


async def test_older_version_in_repository_is_chosen_only_on_request(tools: Path) -> None:
    (tools / "apt-cache").write_text(f"#!/bin/sh\n{MADISON.replace(NEW, '3.1.7-1')}\n")
    versions = parse_versions((await QUERY_APT.run(Machine("node", tools.parent))).expect().text)
    assert choose_version({"a": versions}, "") == OLD
    assert choose_version({"a": versions}, "3.1.7-1") == "3.1.7-1"


@pytest.mark.parametrize("tool", ["dpkg-query", "apt-cache"])
async def test_hanging_package_tool_raises_timeout_with_its_name(tools: Path, tool: str) -> None:
    machine = Machine("node", tools.parent)
    (tools / "timeout").unlink(missing_ok=True)
    machine.install("timeout", f'[ "$4" != {tool} ] || exit 124\n[ $# -gt 3 ] || exit 1\nshift 3\nexec "$@"')
    with pytest.raises(CommandTimeoutError, match=tool):
        await QUERY_APT.run(machine)


@pytest.mark.parametrize("tool", ["dpkg-query", "apt-cache"])
async def test_killed_package_tool_is_no_answer(tools: Path, tool: str) -> None:
    (tools / tool).write_text("#!/bin/sh\nkill -9 $$\n")
    machine = Machine("node", tools.parent)
    machine.install("apt-get", "echo apt 2.6.1")
    result = await QUERY_APT.query(machine, Topic.PACKAGES)
    with pytest.raises(WorkError, match=f"{tool} failed.*SIGKILL"):
        result.required()


UDPU = "error   [MAIN  ] Invalid transport type. Should be knet"
READY = "`corotui ready --apply`"


def offer_build(tools: Path, script: str) -> None:
    """Make the downloaded package contain `script` as its corosync binary."""
    unpack = f"mkdir -p usr/sbin\ncat >usr/sbin/corosync <<'END'\n#!/bin/sh\n{script}\nEND\nchmod 755 usr/sbin/corosync"
    apt = f'case " $* " in *" -s "*) echo "Inst corosync [{OLD}] ({NEW} stable [amd64])" ;; *) touch "$3.deb" ;; esac'
    (tools / "apt-get").write_text(f"#!/bin/sh\n{apt}\n")
    (tools / "dnf").write_text('#!/bin/sh\ncase "$*" in *--downloadonly*) touch corosync.rpm ;; esac\n')
    (tools / "rpm2cpio").write_text("#!/bin/sh\n")
    for name in ("dpkg-deb", "cpio"):
        (tools / name).write_text(f"#!/bin/sh\n{unpack}\n")
    for name in ("apt-get", "dnf", "rpm2cpio", "dpkg-deb", "cpio"):
        (tools / name).chmod(0o755)


@pytest.mark.parametrize(
    ("build", "test", "expected"),
    [
        ("3.1.9", "exit 0", ()),
        ("next-unencrypted", "exit 0", ()),
        ("next-default", "exit 0", (NEW, READY)),
        ("3.1.9", f"echo '{UDPU}'; exit 8", ("Invalid transport type. Should be knet", READY)),
        ("3.1.9", "exit 8", (NEW, "`corotui conf check corosync.conf --corosync 3.1.8`")),
        ("", "exit 0", ("libknet.so.9: cannot open", "--to")),
    ],
)
@pytest.mark.parametrize("tool", ["apt", "dnf"])
async def test_new_corosync_is_tested_before_any_node_stops(
    tools: Path, tool: str, build: str, test: str, expected: tuple[str, ...]
) -> None:
    """The configuration sets no cipher. Every build accepts that, but one would enable encryption by default."""
    version = (
        f"cat {(FOLDER / f'version.{build}.txt').resolve()}" if build else "echo libknet.so.9: cannot open; exit 127"
    )
    offer_build(tools, f"case $1 in -v) {version} ;; *) {test} ;; esac")
    query = check_new_corosync(Machine("node1", tools.parent), tool, NEW, [f"corosync={NEW}"])
    if not expected:
        assert await query == ""
        return
    with pytest.raises(RefusedError) as refused:
        await query
    assert all(part in str(refused.value) for part in expected), refused.value
    assert (READY in str(refused.value)) is (READY in expected)


@pytest.mark.parametrize("tool", ["apt", "dnf"])
@pytest.mark.parametrize(
    ("script", "reason"),
    [("", "no mirror"), ("echo blocked; exit 126", "blocked"), ('[ "$1" = -v ] || exit 139', "139")],
    ids=["download fails", "execution is denied", "configuration test crashes"],
)
async def test_trial_that_could_not_run_returns_the_reason(tools: Path, tool: str, script: str, reason: str) -> None:
    offer_build(tools, script)
    if not script:
        for name in ("dnf", "dpkg-deb"):
            (tools / name).write_text("#!/bin/sh\necho no mirror >&2\nexit 1\n")
    assert reason in await check_new_corosync(Machine("node1", tools.parent), tool, NEW, ["corosync"])


async def test_yum_versions_are_read_from_wrapped_lines_without_epoch(tools: Path) -> None:
    listing = "Available Packages\ncorosync.x86_64  2.4.5-7.el7  ha\ncorosync.x86_64\n    1:2.4.5-7.el7_9.2  ha\n"
    scripts = {
        "rpm": "echo corosync-2.4.5-4.el7.src.rpm corosync 2.4.5-4.el7",
        "yum": f"case \"$*\" in *' list available '*) printf '{listing}' ;; esac",
    }
    for name, body in scripts.items():
        (tools / name).write_text(f"#!/bin/sh\n{body}\n")
        (tools / name).chmod(0o755)
    facts = NodeFacts(node="a", taken_at=1.0, os=Os(id="centos", package_tool="yum"))
    versions = await query_versions(facts, Machine("a", tools.parent))
    assert versions.installable_versions() == ("2.4.5-7.el7_9.2", "2.4.5-7.el7")
    assert not versions.can_download_installed


@given(st.text())
def test_parse_versions_never_raises(text: str) -> None:
    parse_versions(text).installable_versions()


def node(version: str = OLD, *offered: str) -> PackageVersions:
    return PackageVersions({"corosync": version}, {"corosync": offered})


def test_newest_version_available_on_all_nodes_is_chosen() -> None:
    assert choose_version({"a": node(OLD, "3.1.9-1", NEW), "b": node(OLD, NEW)}, "") == NEW
    assert choose_version({"a": node(OLD, NEW), "b": node(NEW)}, "") == NEW, "b already has this version"
    assert choose_version({"a": node(OLD, NEW)}, "3.1.8") == NEW
    assert choose_version({"a": node(OLD, NEW)}, OLD) == OLD


@pytest.mark.parametrize(
    ("versions", "to", "expected"),
    [
        ({"a": node(OLD, NEW), "b": node(OLD, OLD)}, NEW, f"b: {OLD}"),
        ({"a": node(OLD, NEW)}, "3.9.9", "corosync 3.9.9"),
        ({"a": node(OLD), "b": PackageVersions()}, "", "installed on b"),
        ({"a": node("2.4.6-1"), "b": node(OLD)}, "", "a: 2.4.6-1"),
    ],
)
def test_version_unavailable_on_any_node_is_refused(
    versions: dict[str, PackageVersions], to: str, expected: str
) -> None:
    with pytest.raises(RefusedError, match=expected.replace("+", r"\+")):
        choose_version(versions, to)


def test_version_without_its_libraries_is_not_offered() -> None:
    half = PackageVersions({"corosync": OLD, "libcfg7": OLD}, {"corosync": (NEW, OLD), "libcfg7": (OLD,)})
    assert half.installable_versions() == (OLD,)


@pytest.mark.parametrize(("version", "number"), [("1:3.1.7-1+deb12u2", "3.1.7"), ("3.1.7-1.el9", "3.1.7"), ("x", "x")])
def test_upstream_version_is_extracted_from_package_version(version: str, number: str) -> None:
    assert upstream_version(version) == number


DEBIAN = {name: replace(node_facts, os=Os(id="debian", package_tool="apt")) for name, node_facts in FACTS.items()}


async def plan(machines: Machines, *, target: str = NEW) -> Plan:
    situation = await take_situation(Shells(machines), CLUSTER, CONF, DEBIAN)
    return make_upgrade_plan(situation, {name: node(OLD, target) for name in machines}, target)


async def test_upgrade_to_other_major_version_is_refused(running: Machines) -> None:
    upgrade = await plan(running, target="2.4.6-1")
    assert upgrade.refusals[0].code == "series-apart"
    assert upgrade.refusals[0].override is None
    with pytest.raises(RefusedError, check=lambda error: "series-apart" in error.codes):
        await running.apply(upgrade)


@pytest.fixture
def swapped(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Replace the package operations with stubs, and return the list in which they record their calls."""
    done: list[str] = []

    async def prepare(swap: PackageSwap, shell: Shell) -> str:
        done.append(f"{shell.node} prepare")
        return ""

    async def install(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} {swap.after}")

    async def roll_back(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} {swap.before['corosync']}")

    async def clean_up(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} forget")

    for function in (prepare, install, roll_back, clean_up):
        monkeypatch.setattr(PackageSwap, function.__name__, function)
    return done


async def test_all_nodes_are_prepared_before_first_stop(running: Machines, swapped: list[str]) -> None:
    upgrade = await plan(running)
    assert all(value in upgrade.summary[0] for value in ("node1, node2, node3", OLD, NEW))
    assert (quorum(upgrade), upgrade.impact.rollback) == (("kept", 2, 3), "failed-node")
    outcome = await running.apply(upgrade)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert sorted(swapped[:3]) == ["node1 prepare", "node2 prepare", "node3 prepare"]
    assert swapped[3:6] == [f"node1 {NEW}", f"node2 {NEW}", f"node3 {NEW}"]
    assert commands(running["node1"]) == ["stop corosync", "start corosync"]


async def test_failed_preparation_changes_no_node(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def prepare(swap: PackageSwap, shell: Shell) -> str:
        if shell.node == "node2":
            raise WorkError("the package manager would not install it", node="node2")
        return ""

    monkeypatch.setattr(PackageSwap, "prepare", prepare)
    upgrade = await plan(running)
    with pytest.raises(WorkError, match="would not install it"):
        await running.apply(upgrade)
    assert sorted(swapped) == ["node1 forget", "node2 forget", "node3 forget"]
    assert all(not commands(machine) for machine in running.values())


async def test_previous_packages_are_restored_on_node_that_fails_to_start(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    blocker = running["node1"].root / "no-start"

    async def install(swap: PackageSwap, shell: Shell) -> None:
        blocker.touch()

    async def roll_back(swap: PackageSwap, shell: Shell) -> None:
        swapped.append(f"{shell.node} back")
        blocker.unlink()

    monkeypatch.setattr(PackageSwap, "install", install)
    monkeypatch.setattr(PackageSwap, "roll_back", roll_back)
    outcome = await running.apply(await plan(running))
    assert outcome.status is RolloutStatus.FAILED
    assert f"{OLD} and has rejoined" in outcome.problems["node1"]
    assert "node1 back" in swapped
    assert running["node1"].running
    assert commands(running["node2"]) == []


async def test_upgraded_node_is_not_rolled_back_if_its_vote_is_needed_for_quorum(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """node3 fails while node2 is upgraded. Stopping node2 for a rollback would leave node1 without quorum."""
    original = PackageSwap.install

    async def install(swap: PackageSwap, shell: Shell) -> None:
        await original(swap, shell)
        if shell.node == "node2":
            (await running["node3"].run("systemctl stop corosync")).expect()

    monkeypatch.setattr(PackageSwap, "install", install)
    upgrade = replace(await plan(running), ring_limit=0.5)
    outcome = await running.apply(upgrade)
    assert outcome.status is RolloutStatus.FAILED
    assert commands(running["node2"]) == ["stop corosync", "start corosync"]
    assert f"node2 {OLD}" not in swapped
    assert "node3" in outcome.problems["node2"]
    assert "quorum" in outcome.problems["node2"]


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_finishes_or_rolls_back_upgrade(
    running: Machines, swapped: list[str], undo: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    original = PackageSwap.install

    async def install(swap: PackageSwap, shell: Shell) -> None:
        if shell.node == "node2":
            raise KilledError
        await original(swap, shell)

    monkeypatch.setattr(PackageSwap, "install", install)
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(await plan(running))
    assert not running["node2"].running
    monkeypatch.setattr(PackageSwap, "install", original)
    swapped.clear()
    await running.recover(undo=undo)
    assert all(machine.running for machine in running.values())
    wanted = [f"node2 {NEW}", f"node3 {NEW}"] if not undo else [f"node2 {OLD}", f"node1 {OLD}"]
    assert [line for line in swapped if line.endswith((NEW, OLD))] == wanted
    assert sorted(swapped[-3:]) == ["node1 forget", "node2 forget", "node3 forget"]


async def test_upgrade_rollback_keeps_quorum(running: Machines, swapped: list[str]) -> None:
    """node2 fails to start with its previous packages, so node1 must not be stopped for its own rollback."""
    stop = StopRequest()

    at_second = at(stop.request, "start", node="node2")
    upgrade = replace(await plan(running), ring_limit=1.0)
    outcome = await running.apply(upgrade, at_second, stop=stop)
    assert "`corotui recover --undo`" in outcome.next_step
    running["node2"].write("no-start")
    with pytest.raises(ExceptionGroup) as caught:
        await running.recover(undo=True)
    errors = {error.node: error.what for error in caught.value.exceptions if isinstance(error, WorkError)}
    assert "1 of 2 votes" in errors["node1"]
    assert running["node1"].running
    assert f"node1 {OLD}" not in swapped
    assert "node1 forget" not in swapped, "its previous packages are still needed"


async def rpm_plan(machines: Machines, *, without_old: str = "") -> Plan:
    """Return the plan for nodes with dnf. The repositories of the node `without_old` lack the installed version."""
    facts = {name: replace(node_facts, os=Os(id="rocky", package_tool="dnf")) for name, node_facts in FACTS.items()}
    situation = await take_situation(Shells(machines), CLUSTER, CONF, facts)
    versions = {name: node(OLD, NEW) if name == without_old else node(OLD, NEW, OLD) for name in machines}
    return make_upgrade_plan(situation, versions)


async def test_dnf_plan_promises_rollback_only_if_every_node_can_download_its_packages(running: Machines) -> None:
    complete = await rpm_plan(running)
    assert (complete.impact.rollback, complete.warnings) == (Rollback.FAILED_NODE, ())
    partial = await rpm_plan(running, without_old="node2")
    assert partial.impact.rollback is Rollback.NONE
    (warning,) = partial.warnings
    assert [name for name in running if name in warning] == ["node2"]
    assert plan_rollback(plan_from_json(plan_to_json(partial), partial.conf)) is Rollback.NONE


async def test_failed_node_without_saved_packages_is_not_rolled_back(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def install(swap: PackageSwap, shell: Shell) -> None:
        running["node1"].write("no-start")

    monkeypatch.setattr(PackageSwap, "install", install)
    outcome = await running.apply(await rpm_plan(running, without_old="node1"))
    assert outcome.status is RolloutStatus.FAILED
    assert f"node1 {OLD}" not in swapped
    assert commands(running["node2"]) == []


async def test_undo_without_saved_packages_is_refused(running: Machines, swapped: list[str]) -> None:
    stop = StopRequest()
    await running.apply(
        await rpm_plan(running, without_old="node1"), at(stop.request, "start", node="node2"), stop=stop
    )
    with pytest.raises(RefusedError, check=lambda error: "no-previous-packages" in error.codes):
        await running.recover(undo=True)
    assert (await running.recover()).status is RolloutStatus.DONE


async def test_trial_that_did_not_run_is_reported(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def prepare(swap: PackageSwap, shell: Shell) -> str:
        return "no mirror" if shell.node == "node2" else ""

    monkeypatch.setattr(PackageSwap, "prepare", prepare)
    events: list[Event] = []
    await running.apply(await plan(running), events.append)
    assert [event.node for event in events if isinstance(event, Note) and "no mirror" in event.text] == ["node2"]


def test_service_is_masked_while_packages_change() -> None:
    swap = PackageSwap("apt", ServiceManager.SYSTEMD, {"corosync": OLD, "libcfg7": OLD}, NEW)
    assert swap.install_line.startswith("systemctl --runtime mask corosync.service && {")
    assert f"corosync={NEW} libcfg7={NEW}" in swap.install_line
    assert "unmask" in swap.install_line
    assert "/var/lib/corotui/kept/corosync.deb /var/lib/corotui/kept/libcfg7.deb" in swap.rollback_line


async def test_upgrade_is_refused_if_package_manager_cannot_roll_back() -> None:
    arch = NodeFacts(node="a", taken_at=1.0, os=Os(id="arch"))
    with pytest.raises(RefusedError):
        await query_versions(arch, FakeShell(always(b""), "a"))


async def test_built_packages_replace_distribution_packages(running: Machines) -> None:
    situation = await take_situation(Shells(running), CLUSTER, CONF, DEBIAN)
    package = Package("corosync", "corotui-corosync", "3.1.9-0corotui1", "k", "c.deb", "0" * 64, 9, "k")
    there = {"corosync": InstalledPackage("corosync", OLD), "libcfg7": InstalledPackage("corosync", OLD)}
    installed = dict.fromkeys(running, there)
    installed["node2"] = {"corotui-corosync": InstalledPackage("corosync", "3.1.9-0corotui1", "k")}
    store = PackageStore(Path("/store"))
    upgrade = make_build_upgrade_plan(situation, installed, dict.fromkeys(running, (package,)), store)
    assert upgrade.title == "Upgrade of node1, node3 to corosync 3.1.9-0corotui1"
    assert all(value in upgrade.summary[0] for value in ("node1, node3", OLD, "3.1.9-0corotui1", "corosync 3.1.9)"))
    swap = upgrade.node("node1").packages
    assert swap is not None
    assert upgrade.node("node2").packages is None
    assert swap.version_before == OLD
    assert "/var/lib/corotui/packages/c.deb" in swap.install_line
    assert "sha256sum -c" in swap.install_line
    assert "kept/corosync.deb /var/lib/corotui/kept/libcfg7.deb corotui-corosync-" in swap.rollback_line
    again = plan_from_json(plan_to_json(upgrade), upgrade.conf)
    assert again.node("node1").packages == swap
