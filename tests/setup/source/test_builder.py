import asyncio
import hashlib
import subprocess
from pathlib import Path

import pytest

from corotui.cluster.events import Event, ProgressState, StepChanged
from corotui.errors import NOTHING_CHANGED, NodeUnreachableError, RefusedError, WorkError
from corotui.setup.source import build_user
from corotui.setup.source.build_plan import Platform
from corotui.setup.source.build_user import BuildUser
from corotui.setup.source.builder import DISK_FULL, Builder
from corotui.setup.source.package_store import Package, PackageStore
from corotui.setup.source.recipe import make_jobs
from corotui.setup.source.releases import read_manifest, select_releases
from tests.support.source.fake_build_node import DEBIAN, Answer, Rule, RuleShell

DEB = b"a package"
SUM = hashlib.sha256(DEB).hexdigest()
ACCOUNT = BuildUser("corotui-build", "/var/lib/corotui-build/build", 2)
LISTED: list[Rule] = [("/out'", (0, "x_1_amd64.deb\n")), ("cat /", (0, DEB.decode()))]
RELEASES = select_releases(read_manifest(), "3.1.7")
JOBS = make_jobs(RELEASES, Platform("debian", "12", "x86_64"), "deb", ACCOUNT.build_folder)


async def build(node: RuleShell, tmp_path: Path, events: list[Event] | None = None) -> tuple[Package, ...]:
    """Build all JOBS and return the packages."""
    archive = tmp_path / "archive"
    archive.write_bytes(b"an archive")
    report = (events if events is not None else []).append
    archives = dict.fromkeys((release.component for release in RELEASES), archive)
    builder = Builder(node, DEBIAN, ACCOUNT, tmp_path / "logs", report, archives)
    return await builder.build(JOBS, PackageStore(tmp_path / "store"))


async def test_build_runs_components_in_order_and_stores_packages(tmp_path: Path) -> None:
    node = RuleShell("a", list(LISTED))
    events: list[Event] = []
    packages = await build(node, tmp_path, events)
    store = PackageStore(tmp_path / "store")
    assert [package.component for package in packages] == ["libqb", "kronosnet", "corosync"]
    assert [store.path(package).read_bytes() for package in packages] == [DEB] * 3
    order = [
        next(n for n, line in enumerate(node.commands) if "./configure" in line and job.folder in line) for job in JOBS
    ]
    assert order == sorted(order)
    assert [event.step for event in events if isinstance(event, StepChanged) and event.state is ProgressState.DONE] == [
        "libqb",
        "kronosnet",
        "corosync",
    ]
    assert any(data == b"an archive" for data in (request.stdin for request in node.requests))


async def test_build_skips_completed_steps(tmp_path: Path) -> None:
    done: list[Rule] = [
        (f"{JOBS[0].folder} && ls", (0, "done-configure\ndone-make\ndone-package\ndone-unpack\n")),
        (f"{JOBS[1].folder} && ls", (0, "done-unpack\ndone-configure\n")),
        (f"{JOBS[2].folder} && ls", (0, "done-make\ndone-package\n")),  # the earlier steps are missing
    ]
    node = RuleShell("a", done + LISTED)
    await build(node, tmp_path)
    assert not node.commands_with(f"{JOBS[0].folder}/src")
    assert not [line for line in node.commands_with(JOBS[1].folder) if "tar -xf" in line]
    assert [line for line in node.commands_with(JOBS[1].folder) if "make -j" in line]
    assert [line for line in node.commands_with(JOBS[2].folder) if "tar -xf" in line]


async def test_failed_build_reports_first_error_and_saves_log(tmp_path: Path) -> None:
    log = "  CC main.o\nmain.c:3:10: fatal error: zlib.h: No such file or directory\nmake: *** [all] Error 2\n"
    node = RuleShell("a", [("make -j", (2, log))])
    events: list[Event] = []
    with pytest.raises(WorkError) as failed:
        await build(node, tmp_path, events)
    assert "libqb 2.0.6" in failed.value.what
    assert "make" in failed.value.what.replace("make:", "")
    assert "zlib.h" in failed.value.what
    assert failed.value.node == "a"
    assert "zlib1g-dev" in failed.value.next_step
    assert failed.value.changed not in ("", NOTHING_CHANGED)
    assert (tmp_path / "logs" / "a-libqb-make.log").read_text().strip() == log.strip()
    assert [event.state for event in events if isinstance(event, StepChanged)][-1] is ProgressState.FAILED


@pytest.mark.parametrize(
    ("config_log", "is_named"),
    [
        ((0, "conftest.c:9:10: fatal error: stdio.h: No such file or directory\n"), True),
        ((1, "tail: cannot open config.log"), False),
        (NodeUnreachableError("the connection was lost", node="a", stage="run"), False),
    ],
)
async def test_failed_configure_names_package_from_config_log(
    tmp_path: Path, config_log: Answer, is_named: bool
) -> None:
    output = "configure: error: cannot run C compiled programs."
    node = RuleShell("a", [("config.log", config_log), ("./configure", (77, output))])
    with pytest.raises(WorkError, match="cannot run C") as failed:
        await build(node, tmp_path)
    assert ("libc6-dev" in failed.value.next_step) is is_named


async def test_failed_upload_saves_log(tmp_path: Path) -> None:
    node = RuleShell("a", [("cat > ", (1, "cat: write error: No space left on device"))])
    with pytest.raises(WorkError, match="No space left on device") as failed:
        await build(node, tmp_path)
    log = tmp_path / "logs" / "a-libqb-send.log"
    assert str(log) in failed.value.next_step
    assert log.read_text() == "cat: write error: No space left on device\n"


async def test_build_failure_on_full_disk_is_reported_as_full_disk(tmp_path: Path) -> None:
    df = "Filesystem 1024-blocks Used Available Capacity Mounted on\ntmpfs 317440 317440 {} 100% /home\n"
    output = "configure: error: C compiler cannot create executables"
    for free, full in ((0, True), (500_000, False)):
        node = RuleShell("a", [("df -Pk", (0, df.format(free))), ("./configure", (77, output))])
        with pytest.raises(WorkError) as failed:
            await build(node, tmp_path)
        assert (DISK_FULL in failed.value.what) is full
        assert (output in failed.value.what) is not full


async def test_error_for_lost_build_node_states_what_changed_and_what_to_do(tmp_path: Path) -> None:
    lost = NodeUnreachableError("the connection was lost", node="a", stage="run")
    node = RuleShell("a", [("./configure", lost)])
    with pytest.raises(NodeUnreachableError) as dead:
        await build(node, tmp_path)
    assert dead.value.next_step
    assert dead.value.changed not in ("", NOTHING_CHANGED)


@pytest.mark.parametrize("listed", ["", "../../evil", "..", "a b"])
async def test_build_rejects_invalid_package_file_names(tmp_path: Path, listed: str) -> None:
    node = RuleShell("a", [("/out'", (0, listed))])
    with pytest.raises(WorkError):
        await build(node, tmp_path)


async def test_ensure_build_user_returns_dedicated_account() -> None:
    node = RuleShell("a", [("useradd", (0, "ready 2 9000000\n"))])
    assert await build_user.ensure_build_user(node) == ACCOUNT
    assert all(request.privileged for request in node.requests)
    line = ACCOUNT.command("make")
    assert line.startswith("cd / && runuser -u corotui-build -- env -i HOME=/var/lib/corotui-build ")
    assert line.endswith("sh -c 'umask 022; make'")


async def test_every_build_command_runs_as_build_account(tmp_path: Path) -> None:
    node = RuleShell("a", list(LISTED))
    await build(node, tmp_path)
    for request in node.requests:
        assert request.privileged
        assert request.command.startswith("cd / && runuser -u corotui-build -- env -i ")


async def test_ensure_build_user_refuses_low_disk_space() -> None:
    node = RuleShell("a", [("useradd", (0, "ready 2 20480\n"))])
    with pytest.raises(RefusedError, match=r"\b20 MB"):
        await build_user.ensure_build_user(node)


async def test_ensure_build_user_refuses_privileged_account() -> None:
    node = RuleShell("a", [("useradd", (0, "refused: REASON\n"))])
    with pytest.raises(RefusedError, match="REASON") as refused:
        await build_user.ensure_build_user(node)
    assert build_user.HOME in refused.value.next_step


@pytest.mark.parametrize(
    ("tools", "expected"),
    [
        ({}, "ready 3 9000000"),
        ({"id": 'case $1 in -Gn) echo "corotui-build wheel" ;; *) echo 990 ;; esac'}, "refused: "),
        ({"id": "case $1 in -Gn) echo corotui-build ;; *) echo 0 ;; esac", "stat": "echo 0"}, "refused: "),
        ({"getent": "echo corotui-build:x:990:990::/root:/bin/sh"}, "refused: "),
        ({"stat": "echo 0"}, "refused: "),
        ({"sudo": "exit 0"}, "refused: "),
    ],
    ids=["valid", "extra group", "root", "wrong home", "wrong owner", "sudo rights"],
)
def test_prepare_script_validates_existing_account(tmp_path: Path, tools: dict[str, str], expected: str) -> None:
    default_tools = {
        "id": "case $1 in -Gn) echo corotui-build ;; *) echo 990 ;; esac",
        "getent": "echo corotui-build:x:990:990::/var/lib/corotui-build:/usr/sbin/nologin",
        "stat": "echo 990",
        "sudo": "exit 1",
        "chmod": ":",
        "runuser": ":",
        "df": "echo 9000000",
        "awk": "cat",
        "cat": 'exec /usr/bin/cat "$@"',
        "getconf": "echo 3",
        "useradd": "exit 1",
        "cut": 'exec /usr/bin/cut "$@"',
    }
    for name, body in {**default_tools, **tools}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    shell = RuleShell("a", [("useradd", (0, "ready 1 9000000\n"))])
    asyncio.run(build_user.ensure_build_user(shell))
    done = subprocess.run(
        ["/bin/sh", "-c", shell.commands[0]], env={"PATH": str(tmp_path)}, capture_output=True, text=True, check=True
    )
    assert done.stdout.startswith(expected)


@pytest.mark.parametrize("output", ["", "what\n", "ready many\n"])
async def test_ensure_build_user_fails_on_malformed_output(output: str) -> None:
    with pytest.raises(WorkError):
        await build_user.ensure_build_user(RuleShell("a", [("useradd", (0, output))]))


def test_package_store_ignores_build_whose_package_was_modified(tmp_path: Path) -> None:
    store = PackageStore(tmp_path)
    package = Package("libqb", "corotui-libqb", "1", "k", "a.deb", SUM, len(DEB), "k")
    assert store.load("k") == ()
    store.save("k", [(package, DEB)])
    assert store.load("k") == (package,)
    store.path(package).write_bytes(b"other")
    assert store.load("k") == ()
