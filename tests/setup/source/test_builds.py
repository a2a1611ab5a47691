"""Tests for selecting built packages for an upgrade and for parsing the packages installed on a node."""

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.model import Cluster, Install, InstallMethod, Node
from corotui.errors import RefusedError
from corotui.setup.source.build_plan import plan_from_facts
from corotui.setup.source.package_store import Package, PackageStore
from corotui.setup.source.recipe import job_keys
from corotui.setup.source.releases import read_manifest, select_releases
from corotui.setup.source.upgrade import InstalledPackage, find_builds, is_installed, parse_installed
from tests.support.source.fake_build_node import facts

VERSION = "3.1.7"
CLUSTER = Cluster("c", (Node("a", "a"),), Install(InstallMethod.SOURCE, VERSION))
FACTS = {"a": facts("a")}


def build(store: PackageStore, *components: str) -> None:
    """Store one package for each component, as a real build would."""
    releases = tuple(
        release for release in select_releases(read_manifest(), VERSION) if release.component in components
    )
    (target,) = plan_from_facts(FACTS, releases).platforms
    for release, key in zip(releases, job_keys(releases, target.platform, "deb"), strict=True):
        data = release.component.encode()
        package = Package(release.component, f"corotui-{release.component}", "1", key, "x.deb", sha256(data), 1, key)
        store.save(key, [(package, data)])


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


@pytest.mark.parametrize("built", [("libqb", "kronosnet", "corosync"), ("libqb", "corosync"), ("corosync",)])
def test_find_builds_accepts_builds_that_used_distribution_libraries(tmp_path: Path, built: tuple[str, ...]) -> None:
    store = PackageStore(tmp_path)
    build(store, *built)
    assert tuple(package.component for package in find_builds(CLUSTER, FACTS, store)["a"]) == built


def test_find_builds_without_build_suggests_build_command(tmp_path: Path) -> None:
    with pytest.raises(RefusedError, match=r"corosync 3\.1\.7 .* debian 12 x86_64") as refused:
        find_builds(CLUSTER, FACTS, PackageStore(tmp_path))
    assert "`corotui build`" in refused.value.next_step
    with pytest.raises(RefusedError) as refused:
        find_builds(CLUSTER, FACTS, PackageStore(tmp_path), "3.1.9")
    assert "`corotui build --corosync 3.1.9`" in refused.value.next_step


def test_find_builds_refuses_nodes_without_apt(tmp_path: Path) -> None:
    suse = {"a": replace(FACTS["a"], os=replace(FACTS["a"].os, id="sles", family="suse", package_tool="zypper"))}
    with pytest.raises(RefusedError, match=r"\bapt\b.* a\."):
        find_builds(CLUSTER, suse, PackageStore(tmp_path))


def test_parse_installed_reads_versions_and_build_ids() -> None:
    output = "corosync libcfg7 3.1.7-1 \nlibqb corotui-libqb 2.0.8-0corotui1 abc\nnonsense\n"
    installed = parse_installed(output)
    assert installed == {
        "libcfg7": InstalledPackage("corosync", "3.1.7-1"),
        "corotui-libqb": InstalledPackage("libqb", "2.0.8-0corotui1", "abc"),
    }
    package = Package("libqb", "corotui-libqb", "2.0.8-0corotui1", "abc", "x.deb", "", 1, "abc")
    assert is_installed([package], installed)
    assert not is_installed([replace(package, mark="other")], installed)


@given(st.text())
def test_parse_installed_accepts_any_text(text: str) -> None:
    parse_installed(text)
