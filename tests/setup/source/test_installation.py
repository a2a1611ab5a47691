"""Tests for the installation pipeline, using fake nodes and prebuilt packages."""

import asyncio
import hashlib
from collections.abc import Mapping
from dataclasses import replace
from itertools import chain, repeat
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.events import Event, ProgressState, StepChanged
from corotui.cluster.model import Archive, Cluster, Install, InstallMethod, Node
from corotui.directory.directory import Directory
from corotui.errors import NodeUnreachableError, RefusedError, UsageError, WorkError
from corotui.setup.source.build_plan import platform_of, required_packages
from corotui.setup.source.installation import (
    NOTHING_BUILT,
    ROLLED_BACK,
    SEND,
    BaselineStore,
    PackageBaseline,
    baseline_store_of,
    parse_installed_packages,
)
from corotui.setup.source.package_store import NOTHING_INSTALLED, Package, package_store_of
from corotui.setup.source.pipeline import install, remove
from corotui.setup.source.recipe import job_keys
from corotui.setup.source.releases import BuildOptions, options_from_cluster, read_manifest, select_releases
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell
from tests.support.source.fake_build_node import DEBIAN, Rule, RuleShell, facts

NAMES = ("a", "b", "c")
V317 = select_releases(read_manifest(), "3.1.7")
KEYS = job_keys(V317, platform_of(facts("a")), "deb")
MARKS = "".join(f"corotui-{r.component} {key}\n" for r, key in zip(V317, KEYS, strict=True))
STATE = (0, "libc6 2.36\nlibqb100 2.0.6-2\n")
SNAPSHOT: Rule = ("dpkg-query -W -f '${db:Status-Abbrev} ${Package} ${Version}", STATE)
VERIFIED: Rule = (
    "corosync -v",
    (0, "Corosync Cluster Engine, version '3.1.7'\nCopyright (c) 2006-2021 Red Hat, Inc.\n"),
)


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    """Return a cluster directory whose store already contains the built packages."""
    created = Directory.create(tmp_path / "db", "db")
    for release, key in zip(V317, KEYS, strict=True):
        data = release.component.encode()
        name = f"corotui-{release.component}"
        file = f"{name}_{release.version}-0corotui1_amd64.deb"
        package = Package(
            release.component, name, f"{release.version}-0corotui1", key, file, hashlib.sha256(data).hexdigest(), 9, key
        )
        package_store_of(created).save(key, [(package, data)])
    return created


@pytest.fixture(autouse=True)
def _archives(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the archive download, which these tests do not cover."""

    async def fetched(*_: object, **__: object) -> dict[str, Path]:
        return dict.fromkeys((release.component for release in V317), Path(__file__))

    monkeypatch.setattr("corotui.setup.source.pipeline.fetch_all", fetched)


def make_shells(rules: Mapping[str, list[Rule]] | None = None) -> dict[str, RuleShell]:
    return {name: RuleShell(name, [*(rules or {}).get(name, []), SNAPSHOT, VERIFIED]) for name in NAMES}


async def run_install(
    node_shells: Mapping[str, RuleShell], directory: Directory, events: list[Event] | None = None
) -> None:
    cluster = Cluster("db", tuple(Node(name, name) for name in node_shells), Install(InstallMethod.SOURCE, "3.1.7"))
    report = (events if events is not None else []).append
    await install(cluster, Shells(node_shells), {name: facts(name) for name in node_shells}, directory, report)


def failed(words: str) -> Rule:
    return (words, (100, "E: The package cannot be installed\n"))


async def test_install_runs_once_on_every_node(directory: Directory) -> None:
    node_shells = make_shells()
    events: list[Event] = []
    await run_install(node_shells, directory, events)
    for node in node_shells.values():
        assert len(node.files) == 3
        assert len(node.commands_with("setsid")) == 1
        assert node.commands_with(" -s install")
        assert baseline_store_of(directory).load(node.node) is not None
        tried = node.commands_with(" -s install")[0]
        installed = node.commands_with("setsid")[0]
        assert node.commands.index(tried) < node.commands.index(installed)
    done = {
        event.step
        for event in events
        if isinstance(event, StepChanged) and event.state is ProgressState.DONE and event.node == "b"
    }
    assert done == {"send", "rehearse", "install", "verify"}
    skipped = {
        event.step for event in events if isinstance(event, StepChanged) and event.state is ProgressState.SKIPPED
    }
    assert skipped == {"archives", "tools", "libqb", "kronosnet", "corosync"}


async def test_install_skips_nodes_with_identical_builds(directory: Directory) -> None:
    node_shells = make_shells({name: [("Corotui-Build", (0, MARKS))] for name in ("a", "c")})
    await run_install(node_shells, directory)
    assert not node_shells["a"].files
    assert not node_shells["c"].commands_with("setsid")
    assert node_shells["b"].commands_with("setsid")
    assert node_shells["a"].commands_with("corosync -v")


async def test_failed_dry_run_on_one_node_prevents_all_installations(directory: Directory) -> None:
    node_shells = make_shells({"b": [failed(" -s install")]})
    with pytest.raises(WorkError, match="E: The package cannot be installed") as error:
        await run_install(node_shells, directory)
    assert error.value.node == "b"
    assert error.value.changed == NOTHING_INSTALLED
    assert not any(node.commands_with("setsid") for node in node_shells.values())
    assert all(node.commands_with("rm -rf /var/lib/corotui/packages") for node in node_shells.values())


async def test_upload_checksum_mismatch_prevents_installation(directory: Directory) -> None:
    node_shells = make_shells({"c": [("sha256sum -c", (1, "x.deb: FAILED"))]})
    events: list[Event] = []
    with pytest.raises(WorkError, match=r"x\.deb: FAILED"):
        await run_install(node_shells, directory, events)
    steps = [event for event in events if isinstance(event, StepChanged)]
    assert [(step.step, step.node) for step in steps if step.state is ProgressState.FAILED] == [(SEND, "c")]
    assert not any(node.commands_with("setsid") for node in node_shells.values())


async def test_failed_install_is_rolled_back_on_that_node_and_other_nodes_keep_new_packages(
    directory: Directory,
) -> None:
    snapshots = chain([STATE], repeat((0, "libc6 2.36\ncorotui-libqb 2.0.6-0corotui1\n")))
    node_shells = make_shells({"b": [failed("--reinstall"), (SNAPSHOT[0], lambda: next(snapshots))]})
    with pytest.raises(WorkError) as error:
        await run_install(node_shells, directory)
    assert error.value.node == "b"
    assert ROLLED_BACK in error.value.changed
    assert "a, c" in error.value.changed
    undo = node_shells["b"].commands_with("setsid")[-1]
    assert "libqb100=2.0.6-2" in undo
    assert "corotui-libqb-" in undo
    assert baseline_store_of(directory).load("b") is None
    assert baseline_store_of(directory).load("a") is not None
    node_shells = make_shells({name: [("Corotui-Build", (0, MARKS))] for name in ("a", "c")})
    await run_install(node_shells, directory)
    assert [name for name, node in node_shells.items() if node.commands_with("setsid")] == ["b"]


async def test_failures_on_two_nodes_raise_one_error(directory: Directory) -> None:
    lost = NodeUnreachableError("the connection was lost", node="c", stage="run")
    node_shells = make_shells({"a": [failed(" -s install")], "c": [(" -s install", lost)]})
    with pytest.raises(WorkError) as error:
        await run_install(node_shells, directory)
    assert "a: " in error.value.what
    assert "c: the connection was lost" in error.value.what


async def test_failed_verification_reports_node_and_output(directory: Directory) -> None:
    output = "corosync: error while loading shared libraries: libqb.so.100: cannot open shared object file"
    node_shells = make_shells({"c": [("corosync -v", (127, output))]})
    with pytest.raises(WorkError, match=r"libqb\.so\.100") as error:
        await run_install(node_shells, directory)
    assert error.value.node == "c"


async def test_cancelled_install_waits_for_package_manager_then_rolls_back(directory: Directory) -> None:
    node_shells = make_shells()
    gate = asyncio.Event()
    reached = {name: asyncio.Event() for name in NAMES}
    for name, node in node_shells.items():
        node.gates["--reinstall"] = gate
        node.reached["--reinstall"] = reached[name]
    task = asyncio.create_task(run_install(node_shells, directory))
    for event in reached.values():
        await event.wait()
    task.cancel()
    for _ in range(100):  # let every task that is not blocked on the gate finish
        await asyncio.sleep(0)
    assert not task.done()
    gate.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    for node in node_shells.values():
        assert len(node.commands_with("setsid")) == 2
        assert node.commands_with("rm -rf /var/lib/corotui/packages")
        assert baseline_store_of(directory).load(node.node) is None


async def test_cancel_during_dry_run_changes_nothing(directory: Directory) -> None:
    node_shells = make_shells()
    reached = asyncio.Event()
    node_shells["b"].reached[" -s install"] = reached
    node_shells["b"].gates[" -s install"] = asyncio.Event()
    task = asyncio.create_task(run_install(node_shells, directory))
    await reached.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert not any(node.commands_with("setsid") for node in node_shells.values())


@pytest.mark.parametrize("at", ["Corotui-Build", "sha256sum -c", " -s install", "corosync -v"])
async def test_cancel_after_build_removes_build_dependencies(directory: Directory, at: str) -> None:
    """This holds at every step after the build. Nodes on which this run installed nothing are not changed."""
    node_shells = make_shells()
    reached = asyncio.Event()
    node_shells["b"].reached[at] = reached
    node_shells["b"].gates[at] = asyncio.Event()
    baselines = baseline_store_of(directory)
    baselines.save(PackageBaseline("a", "deb", {"libc6": "2.36"}, (), after={"libc6": "2.36", "gcc": "12"}))
    baselines.save(PackageBaseline("c", "deb", {"libc6": "2.36"}, ("corotui-libqb",), complete=True))
    node_shells["a"].rules.insert(0, (SNAPSHOT[0], (0, "libc6 2.36\ngcc 12\n")))
    task = asyncio.create_task(run_install(node_shells, directory))
    await reached.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert "gcc-" in node_shells["a"].commands_with("setsid")[-1]
    assert baselines.load("a") is None
    assert baselines.load("c") is not None
    if at != "corosync -v":
        assert not node_shells["b"].commands_with("setsid")
        assert not node_shells["c"].commands_with("setsid")


async def test_install_refuses_while_corosync_is_running(directory: Directory) -> None:
    node_shells = make_shells()
    node_facts = {name: facts(name, running=1 if name == "b" else 0) for name in NAMES}
    with pytest.raises(RefusedError, match=r"\bb\b") as refused:
        await install(
            Cluster("db"), Shells(node_shells), node_facts, directory, lambda _: None, options=BuildOptions("3.1.7")
        )
    assert "systemctl stop corosync" in refused.value.next_step
    assert not any(node.commands for node in node_shells.values())


async def replace_running(node: RuleShell, directory: Directory) -> None:
    cluster = Cluster("db", install=Install(InstallMethod.SOURCE, "3.1.7"))
    await install(cluster, Shells({"a": node}), {"a": facts("a", running=1)}, directory, lambda _: None, may_stop=["a"])


async def test_default_configuration_is_stopped_between_dry_run_and_installation(directory: Directory) -> None:
    node = make_shells()["a"]
    await replace_running(node, directory)
    order = [node.commands.index(node.commands_with(text)[0]) for text in (" -s install", "stop corosync", "setsid")]
    assert order == sorted(order)


async def test_node_that_joined_a_cluster_during_the_build_is_not_stopped(directory: Directory) -> None:
    node = make_shells({"a": [("corosync-cmapctl", (1, ""))]})["a"]
    with pytest.raises(WorkError):
        await replace_running(node, directory)
    assert not node.commands_with("stop corosync")
    assert not node.commands_with("setsid")


async def test_install_fails_if_any_node_is_not_connected(directory: Directory) -> None:
    connected = make_shells()
    node_facts = {name: facts(name) for name in NAMES}
    options = BuildOptions("3.1.7")
    shells = Shells({**connected, "c": NodeUnreachableError("no answer", node="c", stage="connect")})
    with pytest.raises(NodeUnreachableError, match="no answer"):
        await install(Cluster("db"), shells, node_facts, directory, lambda _: None, options=options)
    del connected["c"]
    with pytest.raises(NodeUnreachableError) as missing:
        await install(Cluster("db"), Shells(connected), node_facts, directory, lambda _: None, options=options)
    assert missing.value.node == "c"


async def test_remove_restores_previous_packages(directory: Directory) -> None:
    node_shells = make_shells()
    await run_install(node_shells, directory)
    now = "libc6 2.36\ncorotui-libqb 2.0.6-0corotui1\ncorotui-corosync 3.1.7-0corotui1\n"
    baselines = baseline_store_of(directory)
    for name in NAMES:
        before = baselines.load(name)
        assert before is not None
        baselines.save(replace(before, after=parse_installed_packages(now)))
    fresh = {name: RuleShell(name, [(SNAPSHOT[0], (0, now))]) for name in ("a", "b")}
    shells: dict[str, Shell] = dict(fresh)
    node_facts = {name: facts(name) for name in fresh}
    assert await remove(shells, node_facts, directory, lambda _: None) == ("a", "b")
    for node in fresh.values():
        line = node.commands_with("setsid")[0]
        assert "libqb100=2.0.6-2" in line
        assert "corotui-corosync-" in line
        assert "libc6" not in line
        assert baselines.load(node.node) is None
    assert baselines.load("c") is not None
    assert await remove(shells, node_facts, directory, lambda _: None) == ()


async def test_remove_deletes_build_account_on_node_without_saved_package_list(directory: Directory) -> None:
    """There is no baseline if the build node already had the dependencies or if the build was cancelled."""
    shells = {name: RuleShell(name) for name in NAMES}
    shells["a"].rules.append(("userdel", (0, "removed\n")))
    node_facts = {name: facts(name, running=1) for name in NAMES}  # removing the account does not affect corosync
    assert await remove(shells, node_facts, directory, lambda _: None) == ("a",)
    assert not any(node.commands_with("setsid") for node in shells.values())


@pytest.mark.parametrize("answer", ["", "nonsense\n"])
async def test_install_fails_without_changes_if_package_list_is_invalid(directory: Directory, answer: str) -> None:
    node_shells = make_shells({"b": [(SNAPSHOT[0], (0, answer))]})
    with pytest.raises(WorkError) as error:
        await run_install(node_shells, directory)
    assert error.value.node == "b"
    assert baseline_store_of(directory).load("b") is None
    assert not any(node.commands_with("setsid") for node in node_shells.values())


async def test_unreadable_saved_package_list_prevents_install_and_remove(directory: Directory) -> None:
    record = directory.state_dir / "source" / "before" / "b.json"
    baseline_store_of(directory).save(PackageBaseline("a", "deb", {"libc6": "2.36"}, ("corotui-libqb",), complete=True))
    record.write_text("{")
    node_shells = make_shells()
    with pytest.raises(WorkError, match=r"b\.json"):
        await remove(node_shells, {name: facts(name) for name in NAMES}, directory, lambda _: None)
    with pytest.raises(WorkError, match=r"b\.json"):
        await run_install(node_shells, directory)
    assert not any(node.commands_with("setsid") for node in node_shells.values())
    assert record.read_text() == "{"


async def test_failed_remove_lists_remaining_packages(directory: Directory) -> None:
    await run_install(make_shells(), directory)
    now = "libc6 2.36\ncorotui-libqb 2.0.6-0corotui1\n"
    node = RuleShell("a", [(SNAPSHOT[0], (0, now)), ("setsid", (100, "E: Could not get lock"))])
    with pytest.raises(WorkError, match="Could not get lock") as error:
        await remove({"a": node}, {"a": facts("a")}, directory, lambda _: None)
    assert "corotui-libqb" in error.value.next_step
    assert baseline_store_of(directory).load("a") is not None


async def test_failed_dependency_installation_lists_packages(directory: Directory, tmp_path: Path) -> None:
    fresh = Directory.create(tmp_path / "other", "other")
    node_shells = make_shells(
        {"a": [("install -y --no-install-recommends", (100, "E: Unable to locate package libxml2-dev"))]}
    )
    with pytest.raises(WorkError, match="Unable to locate package libxml2-dev") as error:
        await run_install(node_shells, fresh)
    assert "libxml2-dev" in error.value.next_step
    assert error.value.changed == NOTHING_BUILT
    assert not any(node_shells[name].commands_with("setsid") for name in ("b", "c"))


@pytest.mark.parametrize("earlier", [False, True], ids=["installed by this run", "installed by an earlier run"])
async def test_cancel_during_build_removes_build_dependencies(tmp_path: Path, earlier: bool) -> None:
    fresh = Directory.create(tmp_path / "other", "other")
    node_shells = make_shells({"a": [("useradd", (0, "ready 2 9000000\n"))]})
    if earlier:
        tools = required_packages(V317, "deb", DEBIAN)
        node_shells["a"].rules.insert(0, (SNAPSHOT[0], (0, "libc6 2.36\ngcc 12\n")))
        node_shells["a"].rules.insert(
            0, ("apt-cache policy", (0, "".join(f"{name}:\n  Installed: 1\n  Candidate: 1\n" for name in tools)))
        )
        baseline_store_of(fresh).save(
            PackageBaseline("a", "deb", {"libc6": "2.36"}, (), after={"libc6": "2.36", "gcc": "12"})
        )
    reached = asyncio.Event()
    node_shells["a"].reached["make -j"] = reached
    node_shells["a"].gates["make -j"] = asyncio.Event()
    task = asyncio.create_task(run_install(node_shells, fresh))
    await reached.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert len(node_shells["a"].commands_with("setsid")) == (1 if earlier else 2)
    assert ("gcc-" in node_shells["a"].commands_with("setsid")[-1]) is earlier
    assert baseline_store_of(fresh).load("a") is None
    assert not any(node_shells[name].files for name in NAMES)


def test_options_from_cluster_reads_install_section() -> None:
    archive = Archive("http://m/corosync-1.4.2.tar.gz", "ab" * 32)
    cluster = Cluster("db", install=Install(InstallMethod.SOURCE, "1.4.2", "b", "http://m", (archive,)))
    choice = options_from_cluster(cluster)
    assert (choice.version, choice.build_node, choice.mirror) == ("1.4.2", "b", "http://m")
    assert choice.own_releases[0].label == "corosync 1.4.2"
    with pytest.raises(UsageError):
        options_from_cluster(Cluster("db", install=Install(archives=(Archive("x.zip", "ab" * 32),))))


BEFORE = {"libc6": "2.36", "libqb100": "2.0.6-2", "pacemaker": "2.1"}
AFTER = {"libc6": "2.36", "pacemaker": "2.1", "corotui-libqb": "2.0.10", "libnss3": "3.87"}


def test_restore_removes_added_and_reinstalls_removed_packages() -> None:
    before = PackageBaseline("a", "deb", BEFORE, ("corotui-libqb",), after=AFTER)
    to_remove, to_reinstall = before.compute_restore(AFTER)
    assert sorted(to_remove) == ["corotui-libqb", "libnss3"]
    assert to_reinstall == {"libqb100": "2.0.6-2"}


def test_package_restore_keeps_changes_that_others_made_after_the_install() -> None:
    before = PackageBaseline("a", "deb", BEFORE, ("corotui-libqb",), after=AFTER)
    later = {**AFTER, "vim": "9", "libc6": "2.37"}
    del later["pacemaker"]
    to_remove, to_reinstall = before.compute_restore(later)
    assert "vim" not in to_remove
    assert "libc6" not in to_reinstall
    assert "pacemaker" not in to_reinstall


def test_restore_skips_package_already_at_original_version() -> None:
    before = PackageBaseline("a", "rpm", {"libqb": "1"}, (), after={"libqb": "2"})
    assert before.compute_restore({"libqb": "2"}) == ((), {"libqb": "1"})
    assert before.compute_restore({"libqb": "1"}) == ((), {})


@pytest.mark.parametrize("after", [AFTER, None])
def test_restore_keeps_changes_made_between_two_installations(after: dict[str, str] | None) -> None:
    first = PackageBaseline("a", "deb", BEFORE, ("corotui-libqb",), after=after)
    between = {**AFTER, "vim": "9", "libc6": "2.37"}
    del between["pacemaker"]
    later = {**between, "corotui-libqb": "2.0.11", "libnspr4": "4"}
    to_remove, to_reinstall = replace(first.with_changes_of_others(between), after=later).compute_restore(later)
    assert {"corotui-libqb", "libnspr4"} <= set(to_remove) <= {"corotui-libqb", "libnspr4", "libnss3"}
    assert to_reinstall.keys() - {"pacemaker"} == {"libqb100"}


def test_restore_after_unfinished_install_touches_only_built_and_missing_packages() -> None:
    before = PackageBaseline("a", "deb", BEFORE, ("corotui-libqb",))
    to_remove, to_reinstall = before.compute_restore({**AFTER, "libc6": "2.37", "vim": "9"})
    assert to_remove == ("corotui-libqb",)
    assert to_reinstall == {"libqb100": "2.0.6-2"}


def test_restore_downgrades_built_package_with_same_name() -> None:
    before = PackageBaseline("a", "rpm", {"corosync": "3.1.7"}, ("corosync",))
    assert before.compute_restore({"corosync": "3.1.9"}) == ((), {"corosync": "3.1.7"})


def test_restore_without_original_list_removes_only_built_packages() -> None:
    assert PackageBaseline("a", "rpm", {}, ("corosync",), after={"glibc": "2", "corosync": "3"}).compute_restore(
        {"glibc": "2", "corosync": "3"}
    ) == (("corosync",), {})


_packages = st.dictionaries(st.sampled_from("abcdef"), st.sampled_from("123"))


@given(_packages.filter(bool), _packages)
def test_restore_directly_after_install_yields_original_package_list(
    before: dict[str, str], after: dict[str, str]
) -> None:
    to_remove, to_reinstall = PackageBaseline("n", "deb", before, (), after=after).compute_restore(after)
    now = {name: version for name, version in after.items() if name not in to_remove} | to_reinstall
    assert now == before


def test_baseline_store_saves_loads_and_deletes(tmp_path: Path) -> None:
    baselines = BaselineStore(tmp_path / "before")
    before = PackageBaseline("a", "deb", BEFORE, ("corotui-libqb",), ("/etc/corosync",), AFTER)
    assert baselines.load("a") is None
    baselines.save(before)
    assert baselines.load("a") == before
    baselines.delete("a")
    baselines.delete("a")
    assert baselines.load("a") is None


@pytest.mark.parametrize(
    "data",
    [b"", b"{}", b"[1]", b"{\xff", b'{"node": "a"}', b'{"node": "a", "form": "deb", "packages": 1, "ours": []}'],
)
def test_baseline_store_raises_on_corrupt_file(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "a.json").write_bytes(data)
    with pytest.raises(WorkError) as refused:
        BaselineStore(tmp_path).load("a")
    assert str(tmp_path / "a.json") in refused.value.what


def test_baseline_store_raises_if_directory_is_not_writable(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(WorkError) as error:
        BaselineStore(tmp_path / "file" / "x").save(PackageBaseline("a", "deb", {}, ()))
    assert str(tmp_path / "file" / "x") in error.value.what


def test_parse_installed_packages_skips_malformed_lines() -> None:
    assert parse_installed_packages("a 1\nb 2:3-4\n\nodd line here\nlonely\n") == {"a": "1", "b": "2:3-4"}
    assert parse_installed_packages("e\x1b[31mvil 1\n") == {"e\x1b[31mvil": "1"}
