"""End-to-end test of an RPM build: run `make rpm` on one node, install with dnf on two, and form a cluster."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, document, healthy, on_all
from tests.support.nodes.quick_builds import quicken_builds
from tests.support.nodes.release_archives import corosync_version, release_archives
from tests.support.nodes.rpm_nodes import dress
from tests.support.source.http_servers import Site, http_server

pytestmark = [pytest.mark.nodes, pytest.mark.builds, pytest.mark.timeout(2400)]

PACKAGES = "rpm -qa | sort"


@pytest.fixture(scope="module")
def rpm_cluster(
    possible: None, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[PracticeCluster, Path, str]]:
    """Yield two RPM nodes, their cluster directory with method = "source", and the corosync version to build."""
    archives = release_archives(tmp_path_factory.mktemp("apt"))
    version = corosync_version(archives)
    name = f"t{os.getpid()}-rpm"
    try:
        practice = practice_clusters.up(name, Shape(nodes=2, release="bookworm"))
        dress(practice)
        quicken_builds(practice)
        with http_server(Site(archives)) as mirror, pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
            patch.setenv("no_proxy", "127.0.0.1")
            toml = practice.directory / "cluster.toml"
            head, _, _ = toml.read_text().partition("[install]")
            toml.write_text(f'{head}[install]\nmethod = "source"\nversion = "{version}"\nmirror = "{mirror}"\n')
            yield practice, practice.directory, version
    finally:
        practice_clusters.down(name)


def test_built_rpms_form_cluster_and_can_be_removed(rpm_cluster: tuple[PracticeCluster, Path, str]) -> None:
    practice, path, version = rpm_cluster
    before = on_all(practice, PACKAGES)
    planned = corotui("build", path, "--plan", "--json")
    assert document(planned)["kinds"][0]["form"] == "rpm"
    done = corotui("apply", path, "--yes", timeout=2000)
    assert done.returncode == 0, done.stderr[-4000:]
    status = healthy(path)
    assert status["members"] == ["node1", "node2"]
    assert {node["corosync"] for node in status["nodes"]} == {version}
    owners = on_all(practice, "rpm -qf /usr/sbin/corosync; rpm -q libqb libknet1 corosynclib >/dev/null && echo all")
    assert {output.splitlines()[-1] for output in owners.values()} == {"all"}
    assert all(output.startswith(f"corosync-{version}-1") for output in owners.values())
    again = corotui("build", path, "--install", "--json")
    assert again.returncode == 4, "the installation must be refused while corosync is running"
    on_all(practice, "systemctl disable --now corosync; rm -rf /etc/corosync/* /var/lib/corosync/*")
    removed = corotui("build", path, "--remove", "--json", timeout=600)
    assert removed.returncode == 0, removed.stderr[-3000:]
    assert on_all(practice, PACKAGES) == before
    assert set(on_all(practice, "ls /usr/sbin/corosync 2>/dev/null || :").values()) == {""}
