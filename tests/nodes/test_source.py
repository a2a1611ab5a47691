"""End-to-end tests that build corosync on one practice node and install it on three, including failures."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from corotui.setup.source.builder import DISK_FULL
from corotui.setup.source.installation import ROLLED_BACK
from tests.support.nodes.cli_runner import corotui, directory, document, healthy, on_all
from tests.support.nodes.console_driver import press_enter_until_ring
from tests.support.nodes.gates import Gated, gate
from tests.support.nodes.quick_builds import quicken_builds
from tests.support.nodes.release_archives import corosync_version, release_archives
from tests.support.nodes.ring_setup import inside
from tests.support.source.http_servers import Site, http_server
from tests.support.terminal import terminal

pytestmark = [pytest.mark.nodes, pytest.mark.builds, pytest.mark.timeout(1800)]

PACKAGES = "dpkg-query -W -f '${db:Status-Abbrev} ${Package} ${Version}\\n' | grep -v '^rc' | sort"
HEADERS = "/usr/include/corosync"  # making this read-only prevents the package from being unpacked
INSTALLED_PATHS = (
    "/usr/sbin/corosync /var/lib/corotui /etc/corosync /var/lib/corosync /etc/systemd/system/*/corosync*.service"
)
BUILD_FOLDER = "/var/lib/corotui-build/build"


@dataclass(frozen=True)
class BuildCluster:
    """Three bare nodes, a mirror with the release archives, and a cluster directory that refers to both."""

    practice: PracticeCluster
    path: Path
    site: Site
    version: str
    packages: dict[str, str]  # the initial package list of each node

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return corotui("build", self.path, *words, timeout=1500)

    def started(self, *words: str) -> subprocess.Popen[str]:
        line = [sys.executable, "-m", "corotui", "build", str(self.path), "--json", *words]
        return subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


@pytest.fixture(scope="module")
def archives(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    return release_archives(tmp_path_factory.mktemp("apt"))


@pytest.fixture(scope="module")
def cluster(
    possible: None, archives: dict[str, bytes], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[BuildCluster]:
    name = f"t{os.getpid()}-source"
    version = corosync_version(archives)
    site = Site(archives)
    try:
        practice = practice_clusters.up(name, Shape(release="bookworm"))
        quicken_builds(practice)
        with http_server(site) as mirror, pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
            patch.setenv("no_proxy", "127.0.0.1")
            toml = practice.directory / "cluster.toml"
            head, _, _ = toml.read_text().partition("[install]")
            toml.write_text(f'{head}[install]\nmethod = "source"\nversion = "{version}"\nmirror = "{mirror}/pub"\n')
            yield BuildCluster(practice, practice.directory, site, version, on_all(practice, PACKAGES))
    finally:
        practice_clusters.down(name)


def events_until(process: subprocess.Popen[str], when: Callable[[dict[str, Any]], bool]) -> list[dict[str, Any]]:
    assert process.stdout is not None
    events: list[dict[str, Any]] = []
    for line in process.stdout:
        events.append(json.loads(line))
        if when(events[-1]):
            return events
    pytest.fail(f"The process exited before the expected event: {events[-3:]}")


def wait_for_stop_notice(process: subprocess.Popen[str]) -> None:
    """Read stderr until corotui acknowledges the interrupt."""
    assert process.stderr is not None
    lines = []
    for line in process.stderr:
        lines.append(line)
        if "Stopping" in line:
            return
    pytest.fail(f"The process exited without acknowledging the interrupt: {lines[-3:]}")


def at(step: str, detail: str = "", node: str | None = None) -> Callable[[dict[str, Any]], bool]:
    """Return a predicate for events of a running step with this detail, optionally on one node."""

    def matches(event: dict[str, Any]) -> bool:
        return (
            event.get("event") == "step-changed"
            and event["step"] == step
            and event["state"] == "running"
            and detail in event["detail"]
            and (node is None or event["node"] == node)
        )

    return matches


def remaining_events(process: subprocess.Popen[str]) -> list[dict[str, Any]]:
    assert process.stdout is not None
    events = [json.loads(line) for line in process.stdout]
    process.wait(600)
    return events


def test_build_reports_full_disk_on_build_node(cluster: BuildCluster) -> None:
    inside(
        cluster.practice,
        "node1",
        "id -u corotui-build || useradd --system --user-group --create-home --home-dir /var/lib/corotui-build "
        f"corotui-build; runuser -u corotui-build -- mkdir -p {BUILD_FOLDER};"
        f"mount -t tmpfs -o size=310m,mode=0700,uid=$(id -u corotui-build) tmpfs {BUILD_FOLDER}",
    )
    try:
        # Fill the disk after the free space check and before the archive is unpacked.
        process = cluster.started()
        events_until(process, at("libqb", "unpack"))
        inside(cluster.practice, "node1", f"head -c 400000000 /dev/zero >{BUILD_FOLDER}/fill 2>/dev/null || :")
        last = remaining_events(process)[-1]
        assert process.returncode == 1
        assert DISK_FULL in last["what"]
        small = cluster.run("--json")
        assert small.returncode == 4
        assert BUILD_FOLDER in document(small)["what"]
    finally:
        inside(cluster.practice, "node1", f"umount {BUILD_FOLDER}")
    assert on_all(cluster.practice, "ls /var/lib/corotui 2>/dev/null || :")["node2"] == ""


def test_build_resumes_after_connection_to_build_node_is_lost(cluster: BuildCluster) -> None:
    with gate(cluster.practice, "node1", Gated.COMPILE):
        process = cluster.started()
        events_until(process, at("libqb", "make;"))
        inside(cluster.practice, "node1", "pkill -9 -u ec2-user,corotui-build")
        last = remaining_events(process)[-1]
    assert (process.returncode, last["node"]) == (3, "node1")
    assert last["next"]
    done = cluster.run("--json")
    assert done.returncode == 0, done.stderr[-3000:]
    commands = [
        event["command"] for event in map(json.loads, done.stdout.splitlines()) if event["event"] == "command-started"
    ]
    libqb = [line for line in commands if f"cd {BUILD_FOLDER}/libqb-" in line]
    assert not any("tar -xf" in line or "./configure" in line for line in libqb)
    assert any("make -j" in line for line in libqb)
    packages = document(done)["packages"]
    assert len(packages) == 3
    others = on_all(cluster.practice, PACKAGES)
    assert others["node2"] == cluster.packages["node2"]
    assert others["node3"] == cluster.packages["node3"]
    assert "corotui-" not in others["node1"]
    requested = {path.rsplit("/", 1)[-1].split("-")[0] for path in cluster.site.seen}
    assert requested == {"libqb", "kronosnet", "corosync"}


def test_build_account_has_no_privileges(cluster: BuildCluster) -> None:
    assert cluster.run().returncode == 0
    script = (
        "id -Gn corotui-build; stat -c '%A %U' /var/lib/corotui-build; passwd -S corotui-build | cut -d ' ' -f 2; "
        "runuser -u corotui-build -- sudo -n true >/dev/null 2>&1 && echo root; "
        "find /var/lib/corotui-build /home /tmp /var/tmp -user corotui-build -perm /6022 ! -type l | head; "
        f"find {BUILD_FOLDER} ! -user corotui-build | head"
    )
    assert inside(cluster.practice, "node1", script).split("\n") == [
        "corotui-build",
        "drwx------ corotui-build",
        "L",
    ]
    assert "corotui-build" not in inside(cluster.practice, "node2", "getent passwd")


def test_cancelled_install_restores_original_packages_on_all_nodes(cluster: BuildCluster) -> None:
    assert cluster.run().returncode == 0  # build first, so that the next package manager run is the installation
    with gate(cluster.practice, "node2", Gated.INSTALL) as open_gate:
        process = cluster.started("--install")
        events_until(process, at("install", node="node2"))
        process.send_signal(signal.SIGINT)
        wait_for_stop_notice(process)
        open_gate()
        remaining_events(process)
    assert process.returncode == 130
    assert on_all(cluster.practice, PACKAGES) == cluster.packages


def test_install_failure_on_one_node_rolls_back_only_that_node(cluster: BuildCluster) -> None:
    inside(cluster.practice, "node3", f"mkdir -p {HEADERS}; mount -t tmpfs -o ro tmpfs {HEADERS}")
    try:
        failed = cluster.run("--install", "--json")
        assert failed.returncode == 1, failed.stderr[-3000:]
        error = document(failed)
        assert error["node"] == "node3"
        assert ROLLED_BACK in error["changed"]
        assert "node1, node2" in error["changed"]
        now = on_all(cluster.practice, PACKAGES)
        assert now["node3"] == cluster.packages["node3"]
        assert "corotui-corosync" in now["node2"]
    finally:
        inside(cluster.practice, "node3", f"umount {HEADERS}; rmdir {HEADERS}")
    again = cluster.run("--install", "--json")
    assert again.returncode == 0, again.stderr[-3000:]
    skipped = [
        (event["step"], event["node"])
        for event in map(json.loads, again.stdout.splitlines())
        if event["event"] == "step-changed" and event["state"] == "skipped"
    ]
    assert {("install", "node1"), ("install", "node2")} <= set(skipped)
    assert ("install", "node3") not in skipped


def test_apply_forms_quorate_cluster_from_built_packages(cluster: BuildCluster) -> None:
    done = corotui("apply", cluster.path, "--yes", timeout=1500)
    assert done.returncode == 0, done.stderr[-3000:]
    status = healthy(cluster.path)
    assert status["members"] == ["node1", "node2", "node3"]
    assert {node["corosync"] for node in status["nodes"]} == {cluster.version}
    owners = on_all(cluster.practice, "dpkg -S /usr/sbin/corosync; ldconfig -p | grep -c 'libqb\\|libknet'")
    assert all("corotui-corosync: /usr/sbin/corosync" in output for output in owners.values())
    refused = cluster.run("--remove", "--json")
    assert refused.returncode == 4
    assert "node1, node2, node3" in document(refused)["what"]


def test_build_remove_option_restores_the_original_packages(cluster: BuildCluster) -> None:
    on_all(
        cluster.practice, "systemctl stop corosync 2>/dev/null || :; rm -f /etc/corosync/authkey /etc/corosync/*.conf"
    )
    if "corotui" not in on_all(cluster.practice, PACKAGES)["node2"]:
        assert cluster.run("--install").returncode == 0
    done = cluster.run("--remove", "--json")
    assert done.returncode == 0, done.stderr[-3000:]
    assert document(done)["removed"] == ["node1", "node2", "node3"]
    assert on_all(cluster.practice, PACKAGES) == cluster.packages
    gone = on_all(cluster.practice, f"ls -d {INSTALLED_PATHS} {BUILD_FOLDER} 2>/dev/null || :")
    assert set(gone.values()) == {""}


def test_console_forms_quorate_cluster_from_built_packages(cluster: BuildCluster, tmp_path: Path) -> None:
    path = directory(cluster.practice, tmp_path / "db")
    with terminal(str(path)) as console:
        press_enter_until_ring(console)
        console.press("q")
        assert console.end() == 0
    status = healthy(path)
    assert (status["members"], status["quorate"]) == (["node1", "node2", "node3"], True)
    assert {node["corosync"] for node in status["nodes"]} == {cluster.version}
    owner = on_all(cluster.practice, "dpkg -S /usr/sbin/corosync; systemctl stop corosync")
    assert all("corotui-corosync: /usr/sbin/corosync" in output for output in owner.values())
    assert corotui("build", path, "--remove", timeout=600).returncode == 0
    assert on_all(cluster.practice, PACKAGES) == cluster.packages


def test_build_remove_option_reinstalls_replaced_distribution_libraries(cluster: BuildCluster) -> None:
    """The built libqb replaces the distribution's libqb on node2, and the removal restores it."""
    inside(
        cluster.practice,
        "node2",
        "n=0; until apt-get -q update && apt-get -q install -y libqb100; do n=$((n+1)); [ $n -lt 4 ] || exit 1; done",
    )
    before = on_all(cluster.practice, PACKAGES)
    done = cluster.run("--install")
    assert done.returncode == 0, done.stderr[-3000:]
    assert " libqb100 " not in on_all(cluster.practice, PACKAGES)["node2"]
    assert cluster.run("--remove").returncode == 0
    assert on_all(cluster.practice, PACKAGES) == before


SIMULATE_UNKNOWN_OS = """
export DEBIAN_FRONTEND=noninteractive
n=0; until apt-get -q update >/dev/null; do n=$((n+1)); [ $n -lt 5 ] || exit 1; sleep 3; done
apt-get -q install -y --no-install-recommends curl gcc make pkg-config xz-utils libc6-dev libxml2-dev libnss3-dev \
    libssl-dev zlib1g-dev liblz4-dev libzstd-dev libbz2-dev liblzma-dev libsystemd-dev >/dev/null 2>&1
rm -f /etc/os-release
printf 'ID=unheard\\nNAME=Unheard\\nVERSION_ID=1\\n' >/etc/os-release
"""
FILES = "find /etc /usr/local /var/lib/corotui /var/lib/corosync -type f 2>/dev/null | sort"
PREFIX_TESTS = (
    "test_node_downloads_archives_and_does_not_build_as_root",
    "test_unknown_package_manager_installs_under_prefix",
)


@dataclass(frozen=True)
class PrefixNode:
    """A node with an unknown operating system. corotui logs in as root, and the node downloads the archives."""

    practice: PracticeCluster
    cache: Path  # the local archive cache
    building: Future[str]  # resolves after the build, to the node's file list from before the build


@pytest.fixture(scope="module", autouse=True)
def prefix_node(
    request: pytest.FixtureRequest, archives: dict[str, bytes], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[PrefixNode | None]:
    """Build corosync on a separate node while the other tests run, because `configure` uses only one CPU."""
    if not any(item.name in PREFIX_TESTS for item in request.session.items):
        yield None
        return
    cache = tmp_path_factory.mktemp("prefix")
    name = f"t{os.getpid()}-prefix"
    try:
        practice = practice_clusters.up(name, Shape(nodes=1, user="root", release="bookworm"))
        quicken_builds(practice)
        gateway = str(ip_network(f"{practice.nodes[0].addresses[0]}/24", strict=False)[254])
        with http_server(Site(archives), address=gateway) as mirror, ThreadPoolExecutor(1) as pool:
            words = ["--corosync", corosync_version(archives), "--mirror", mirror, "--fetch-on-node"]
            yield PrefixNode(practice, cache, pool.submit(_build_on_prefix_node, practice, words, cache))
    finally:
        practice_clusters.down(name)


def _build_on_prefix_node(practice: PracticeCluster, words: list[str], cache: Path) -> str:
    inside_long(practice, SIMULATE_UNKNOWN_OS)
    before = inside(practice, "node1", FILES)
    built = subprocess.run(
        [sys.executable, "-m", "corotui", "build", str(practice.directory), "--install", *words],
        env={**os.environ, "XDG_CACHE_HOME": str(cache), "no_proxy": "127.0.0.1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert built.returncode == 0, built.stderr[-3000:]
    return before


def inside_long(practice: PracticeCluster, script: str) -> None:
    done = practice_clusters.execute(practice.name, "node1", ["sh", "-euc", script], timeout=900)
    assert done.returncode == 0, done.stderr[-1000:]


def test_node_downloads_archives_and_does_not_build_as_root(prefix_node: PrefixNode) -> None:
    prefix_node.building.result()
    practice = prefix_node.practice
    fetched = inside(practice, "node1", f"cd {BUILD_FOLDER} && stat -c '%U %n' */*.tar.?z").splitlines()
    assert len(fetched) == 3
    assert all(line.startswith("corotui-build ") for line in fetched)
    assert inside(practice, "node1", f"find {BUILD_FOLDER} ! -user corotui-build") == ""
    assert [path for path in prefix_node.cache.rglob("*.tar.*") if path.is_file()] == []


def test_unknown_package_manager_installs_under_prefix(archives: dict[str, bytes], prefix_node: PrefixNode) -> None:
    practice = prefix_node.practice
    before = prefix_node.building.result()
    assert inside(practice, "node1", "command -v corosync") == "/usr/local/sbin/corosync"
    assert f"'{corosync_version(archives)}'" in inside(practice, "node1", "corosync -v")
    assert "ExecStart=/usr/local/sbin/corosync" in inside(practice, "node1", "systemctl cat corosync")
    removed = corotui("build", practice.directory, "--remove", timeout=300)
    assert removed.returncode == 0, removed.stderr[-3000:]
    assert inside(practice, "node1", FILES) == before
