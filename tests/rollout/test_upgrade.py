"""Which version all nodes can get, and what comes of a node that does not come back with it."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import Node
from corotui.errors import CommandTimeoutError, RefusedError, WorkError
from corotui.facts.model import NodeFacts, Os
from corotui.rollout.execute.run import plan_from_json, plan_to_json
from corotui.rollout.model import Plan, RolloutStatus
from corotui.rollout.plan.situation import take_situation
from corotui.rollout.plan.upgrade import choose_version, make_build_upgrade_plan, make_upgrade_plan
from corotui.source.build_plan import upstream_version
from corotui.source.package_store import Package, PackageStore
from corotui.source.upgrade import (
    QUERY_APT,
    InstalledPackage,
    PackageSwap,
    PackageVersions,
    parse_versions,
    query_versions,
    try_packages,
)
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.local import LocalShell
from corotui.ssh.shell import Shell
from tests.support.fake_shell import FakeShell, always
from tests.support.next_release import FOLDER
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, quorum
from tests.support.rollout.voting_ring import KilledError, commands

OLD, NEW = "3.1.7-1+deb12u2", "3.1.8-1"
ANSWER = f"""installed corosync {OLD}
installed libcfg7 {OLD}
available corosync {NEW}
available corosync {OLD}
available corosync {OLD}
available libcfg7 {NEW}
available libcfg7 {OLD}
nonsense
"""


def test_the_answer_of_a_node_is_read() -> None:
    versions = parse_versions(ANSWER)
    assert versions.installed == {"corosync": OLD, "libcfg7": OLD}
    assert versions.complete() == (NEW, OLD)
    assert versions.version == OLD


DPKG = f"""printf 'iU  corosync corosync {OLD}\\nii  corosync libcfg7 {OLD}\\nii  bash bash 5\\n'"""
MADISON = f"""shift; for name; do echo " $name | {NEW} | https://deb.example/debian bookworm/main"; done"""


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder that comes first in PATH, with the tools of a Debian that has two packages of corosync."""
    for name, body in (("dpkg-query", DPKG), ("apt-cache", MADISON)):
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return tmp_path


async def test_all_packages_are_asked_for_at_once(tools: Path) -> None:
    asked = tools / "asked"
    (tools / "apt-cache").write_text(f"#!/bin/sh\necho x >>{asked}\n{MADISON}\n")
    versions = parse_versions((await QUERY_APT.run(LocalShell(Node("node", "localhost")))).expect().text)
    assert versions == PackageVersions({"corosync": OLD, "libcfg7": OLD}, {"corosync": (NEW,), "libcfg7": (NEW,)})
    assert asked.read_text() == "x\n"


@pytest.mark.parametrize("tool", ["dpkg-query", "apt-cache"])
async def test_a_tool_that_has_to_be_ended_is_named(tools: Path, tool: str) -> None:
    (tools / tool).write_text("#!/bin/sh\nkill -9 $$\n")  # as `timeout -k` ends it
    with pytest.raises(CommandTimeoutError, match=tool):
        await QUERY_APT.run(LocalShell(Node("node", "localhost")))


UDPU = "error   [MAIN  ] Invalid transport type. Should be knet"
READY = "`corotui ready --apply`"


def offer_build(tools: Path, script: str) -> None:
    """Has the package that the node unpacks hold this corosync."""
    unpack = f"mkdir -p usr/sbin\ncat >usr/sbin/corosync <<'END'\n#!/bin/sh\n{script}\nEND\nchmod 755 usr/sbin/corosync"
    apt = f'case " $* " in *" -s "*) echo "Inst corosync [{OLD}] ({NEW} stable [amd64])" ;; *) touch "$3.deb" ;; esac'
    (tools / "apt-get").write_text(f"#!/bin/sh\n{apt}\n")
    (tools / "dnf").write_text("#!/bin/sh\ntouch corosync.rpm\n")
    (tools / "rpm2cpio").write_text("#!/bin/sh\n")
    for name in ("dpkg-deb", "cpio"):
        (tools / name).write_text(f"#!/bin/sh\n{unpack}\n")
    for name in ("apt-get", "dnf", "rpm2cpio", "dpkg-deb", "cpio"):
        (tools / name).chmod(0o755)


@pytest.mark.parametrize(
    ("build", "test", "said"),
    [
        ("3.1.9", "exit 0", ()),
        ("next-unencrypted", "exit 0", ()),
        ("next-default", "exit 0", (NEW, READY)),
        ("3.1.9", f"echo '{UDPU}'; exit 8", ("Invalid transport type. Should be knet", READY)),
        ("3.1.9", "exit 8", (NEW, "`corotui conf check --corosync 3.1.8`")),
        ("", "exit 0", ("libknet.so.9: cannot open", "--to")),
    ],
)
@pytest.mark.parametrize("tool", ["apt", "dnf"])
async def test_the_new_corosync_is_asked_before_a_node_stops(
    tools: Path, tool: str, build: str, test: str, said: tuple[str, ...]
) -> None:
    """No file here names a cipher. Each build takes that, and one would encrypt."""
    version = (
        f"cat {(FOLDER / f'version.{build}.txt').resolve()}" if build else "echo libknet.so.9: cannot open; exit 127"
    )
    offer_build(tools, f"case $1 in -v) {version} ;; *) {test} ;; esac")
    asked = try_packages(LocalShell(Node("node1", "localhost")), tool, NEW, [f"corosync={NEW}"])
    if not said:
        await asked
        return
    with pytest.raises(RefusedError) as refused:
        await asked
    assert all(part in str(refused.value) for part in said), refused.value
    assert (READY in str(refused.value)) is (READY in said)


@given(st.text())
def test_no_answer_breaks_the_parser(text: str) -> None:
    parse_versions(text).complete()


def node(version: str = OLD, *offered: str) -> PackageVersions:
    return PackageVersions({"corosync": version}, {"corosync": offered})


def test_the_newest_that_all_nodes_can_get_is_chosen() -> None:
    assert choose_version({"a": node(OLD, "3.1.9-1", NEW), "b": node(OLD, NEW)}, "") == NEW
    assert choose_version({"a": node(OLD, NEW), "b": node(NEW)}, "") == NEW, "b has it already"
    assert choose_version({"a": node(OLD, NEW)}, "3.1.8") == NEW
    assert choose_version({"a": node(OLD, NEW)}, OLD) == OLD


@pytest.mark.parametrize(
    ("versions", "to", "said"),
    [
        ({"a": node(OLD, NEW), "b": node(OLD, OLD)}, NEW, f"b: {OLD}"),
        ({"a": node(OLD, NEW)}, "3.9.9", "Not all nodes can get corosync 3.9.9"),
        ({"a": node(OLD), "b": PackageVersions()}, "", "No package of corosync is installed on b"),
        ({"a": node("2.4.6-1"), "b": node(OLD)}, "", "one version"),
    ],
)
def test_what_not_all_can_get_is_refused(versions: dict[str, PackageVersions], to: str, said: str) -> None:
    with pytest.raises(RefusedError, match=said.replace("+", r"\+")):
        choose_version(versions, to)


def test_a_version_without_its_libraries_is_not_offered() -> None:
    half = PackageVersions({"corosync": OLD, "libcfg7": OLD}, {"corosync": (NEW, OLD), "libcfg7": (OLD,)})
    assert half.complete() == (OLD,)


@pytest.mark.parametrize(("version", "number"), [("1:3.1.7-1+deb12u2", "3.1.7"), ("3.1.7-1.el9", "3.1.7"), ("x", "x")])
def test_the_upstream_number_is_read(version: str, number: str) -> None:
    assert upstream_version(version) == number


DEBIAN = {name: replace(each, os=Os(id="debian", package_tool="apt")) for name, each in FACTS.items()}


async def plan(machines: Machines, *, target: str = NEW) -> Plan:
    situation = await take_situation(Shells(machines), CLUSTER, CONF, DEBIAN)
    return make_upgrade_plan(situation, {name: node(OLD, target) for name in machines}, target)


async def test_series_that_do_not_talk_are_refused(running: Machines) -> None:
    made = await plan(running, target="2.4.6-1")
    assert made.refusals[0].code == "series-apart"
    assert made.refusals[0].override is None
    with pytest.raises(RefusedError, match=r"does not talk to 2\.4\.6-1"):
        await running.apply(made)


@pytest.fixture
def swapped(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Package managers that only note what they were told."""
    done: list[str] = []

    async def prepare(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} prepare")

    async def install(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} {swap.after}")

    async def bring_back(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} {swap.before['corosync']}")

    async def forget_kept(swap: PackageSwap, shell: Shell) -> None:
        done.append(f"{shell.node} forget")

    for function in (prepare, install, bring_back, forget_kept):
        monkeypatch.setattr(PackageSwap, function.__name__, function)
    return done


async def test_all_are_prepared_before_the_first_is_stopped(running: Machines, swapped: list[str]) -> None:
    made = await plan(running)
    assert made.summary[0] == f"node1, node2, node3: corosync {OLD} becomes {NEW}, with corosync."
    assert (quorum(made), made.impact.rollback) == (("kept", 2, 3), "failed-node")
    outcome = await running.apply(made)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert sorted(swapped[:3]) == ["node1 prepare", "node2 prepare", "node3 prepare"]
    assert swapped[3:6] == [f"node1 {NEW}", f"node2 {NEW}", f"node3 {NEW}"]
    assert commands(running["node1"]) == ["stop corosync", "start corosync"]


async def test_a_node_that_cannot_be_prepared_leaves_all_as_they_are(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def prepare(swap: PackageSwap, shell: Shell) -> None:
        if shell.node == "node2":
            raise WorkError("the package manager would not install it", node="node2")

    monkeypatch.setattr(PackageSwap, "prepare", prepare)
    made = await plan(running)
    with pytest.raises(WorkError, match="would not install it"):
        await running.apply(made)
    assert sorted(swapped) == ["node1 forget", "node2 forget", "node3 forget"]
    assert all(not commands(machine) for machine in running.values())


async def test_the_first_node_gets_its_old_package_again_if_it_does_not_start(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    hindrance = running["node1"].root / "no-start"

    async def install(swap: PackageSwap, shell: Shell) -> None:
        hindrance.touch()

    async def bring_back(swap: PackageSwap, shell: Shell) -> None:
        swapped.append(f"{shell.node} back")
        hindrance.unlink()

    monkeypatch.setattr(PackageSwap, "install", install)
    monkeypatch.setattr(PackageSwap, "bring_back", bring_back)
    outcome = await running.apply(await plan(running))
    assert outcome.status is RolloutStatus.FAILED
    assert f"it has corosync {OLD} again and is in the ring" in outcome.problems["node1"]
    assert "node1 back" in swapped
    assert running["node1"].running
    assert commands(running["node2"]) == []


async def test_a_node_keeps_its_new_package_where_another_one_fails_meanwhile(
    running: Machines, swapped: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """node2 comes back and is needed: with its stop for the earlier package node1 would be alone."""
    original = PackageSwap.install

    async def install(swap: PackageSwap, shell: Shell) -> None:
        await original(swap, shell)
        if shell.node == "node2":
            (await running["node3"].run("systemctl stop corosync")).expect()

    monkeypatch.setattr(PackageSwap, "install", install)
    made = replace(await plan(running), ring_limit=0.5)
    outcome = await running.apply(made)
    assert outcome.status is RolloutStatus.FAILED
    assert commands(running["node2"]) == ["stop corosync", "start corosync"]
    assert f"node2 {OLD}" not in swapped
    assert outcome.problems["node2"].startswith("the ring is not whole again")
    assert "corosync is not stopped there now: quorum lost" in outcome.problems["node2"]


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_goes_on_with_an_upgrade_or_takes_it_back(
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


async def test_the_undo_of_an_upgrade_keeps_quorum(running: Machines, swapped: list[str]) -> None:
    """node2 does not come back with its earlier package, so that node1 must not be stopped for its own."""
    stop = StopRequest()

    at_second = at(stop.request, "start", node="node2")
    made = replace(await plan(running), ring_limit=1.0)
    outcome = await running.apply(made, at_second, stop=stop)
    assert outcome.next_step.endswith("`corotui recover --undo` goes back.")
    running["node2"].write("no-start")
    with pytest.raises(ExceptionGroup) as caught:
        await running.recover(undo=True)
    said = {error.node: error.what for error in caught.value.exceptions if isinstance(error, WorkError)}
    assert said["node1"].startswith("corosync is not stopped there now: quorum lost: 1 of 2 votes")
    assert running["node1"].running
    assert f"node1 {OLD}" not in swapped
    assert "node1 forget" not in swapped, "its earlier package is still needed"


def test_the_service_is_kept_from_starting_while_packages_change() -> None:
    swap = PackageSwap("apt", ServiceManager.SYSTEMD, {"corosync": OLD, "libcfg7": OLD}, NEW)
    assert swap.install_line.startswith("systemctl --runtime mask corosync.service && {")
    assert f"corosync={NEW} libcfg7={NEW}" in swap.install_line
    assert "unmask" in swap.install_line
    assert "/var/lib/corotui/kept/corosync.deb /var/lib/corotui/kept/libcfg7.deb" in swap.rollback_line


async def test_a_tool_that_cannot_put_packages_back_is_refused() -> None:
    suse = NodeFacts(node="a", taken_at=1.0, os=Os(id="sles", package_tool="zypper"))
    with pytest.raises(RefusedError, match="zypper"):
        await query_versions(suse, FakeShell(always(b""), "a"))


async def test_packages_that_were_built_take_the_place_of_the_distributions(running: Machines) -> None:
    situation = await take_situation(Shells(running), CLUSTER, CONF, DEBIAN)
    package = Package("corosync", "corotui-corosync", "3.1.9-0corotui1", "k", "c.deb", "0" * 64, 9, "k")
    there = {"corosync": InstalledPackage("corosync", OLD), "libcfg7": InstalledPackage("corosync", OLD)}
    installed = dict.fromkeys(running, there)
    installed["node2"] = {"corotui-corosync": InstalledPackage("corosync", "3.1.9-0corotui1", "k")}
    store = PackageStore(Path("/store"))
    made = make_build_upgrade_plan(situation, installed, dict.fromkeys(running, (package,)), store)
    assert made.title == "Upgrade of node1, node3 to corosync 3.1.9-0corotui1"
    assert made.summary[0] == (
        f"node1, node3: corosync {OLD} becomes 3.1.9-0corotui1, as built by corotui: corosync 3.1.9."
    )
    swap = made.node("node1").packages
    assert swap is not None
    assert made.node("node2").packages is None
    assert swap.version_before == OLD
    assert "/var/lib/corotui/packages/c.deb" in swap.install_line
    assert "sha256sum -c" in swap.install_line
    assert "kept/corosync.deb /var/lib/corotui/kept/libcfg7.deb corotui-corosync-" in swap.rollback_line
    again = plan_from_json(plan_to_json(made), made.conf)
    assert again.node("node1").packages == swap
