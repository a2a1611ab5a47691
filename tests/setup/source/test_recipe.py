"""Tests for build commands and build plans."""

import subprocess
from dataclasses import replace
from typing import Any

import pytest

from corotui.cluster.commands import ServiceManager
from corotui.errors import RefusedError, UsageError
from corotui.setup.prerequisites.build_node import USE_PACKAGES
from corotui.setup.source.build_plan import (
    Platform,
    package_format_of,
    plan_from_facts,
    platform_of,
    required_packages,
    upstream_version,
)
from corotui.setup.source.recipe import Job, build_steps, configure_options, job_keys, make_jobs
from corotui.setup.source.releases import BuildOptions, Release, own_release, read_manifest, select_releases
from corotui.stack.facts.model import NodeFacts, Os

PLATFORM = Platform("debian", "12", "x86_64")


def jobs_for(
    version: str = "3.1.7", form: str = "deb", platform: Platform = PLATFORM, base: str = "/home/me/build"
) -> tuple[Job, ...]:
    releases = select_releases(read_manifest(), version)
    return make_jobs(releases, platform, form, base)


def lines(job: Job) -> dict[str, str]:
    return {step.name: step.command for step in build_steps(job, 4)}


def test_build_job_cache_key_changes_if_any_build_input_changes() -> None:
    libqb, _, corosync = jobs_for()
    others = [
        jobs_for(form="prefix")[0],
        jobs_for(platform=replace(PLATFORM, arch="aarch64"))[0],
        replace(libqb, release=replace(libqb.release, sha256="0" * 64)),
    ]
    assert len({libqb.key, corosync.key, *(job.key for job in others)}) == 5
    changed = replace(corosync, dependencies=(replace(libqb, release=replace(libqb.release, sha256="0" * 64)),))
    assert changed.key != corosync.key
    assert jobs_for(base="/elsewhere")[2].key == corosync.key
    assert job_keys(select_releases(read_manifest(), "3.1.7"), PLATFORM, "deb") == tuple(job.key for job in jobs_for())


@pytest.mark.parametrize("form", ["deb", "rpm", "prefix"])
@pytest.mark.parametrize("version", ["3.1.7", "2.4.4"])
def test_build_steps_are_valid_shell_syntax(form: str, version: str) -> None:
    for job in jobs_for(version, form, base="/home/o'brien $x/b"):
        for step in build_steps(job, 2):
            subprocess.run(["sh", "-n", "-c", step.command], check=True)


def test_unpack_verifies_checksum_before_extracting() -> None:
    line = lines(jobs_for()[0])["unpack"]
    assert line.index("sha256sum -c") < line.index("tar -xf")


def test_build_job_compiles_against_previously_built_dependencies() -> None:
    libqb, knet, corosync = jobs_for()
    assert "PKG_CONFIG_PATH" not in lines(libqb)["configure"]
    configure = lines(corosync)["configure"].replace("'", "")
    assert f"PKG_CONFIG_PATH={libqb.folder}/pc:{knet.folder}/pc" in configure
    assert "make -j4" in lines(corosync)["make"]
    assert "make clean" in lines(corosync)["make"], "a killed make can leave a truncated object file"
    assert "DESTDIR=" in lines(corosync)["make"]


@pytest.mark.parametrize("form", ["deb", "rpm", "prefix"])
def test_make_does_not_build_noinst_programs(form: str) -> None:
    for job in jobs_for(form=form):
        line = lines(job)["make"]
        assert line.count("noinst_PROGRAMS=") == (1 if form == "rpm" else 2), line


def test_rpm_build_uses_upstream_make_rpm() -> None:
    line = lines(jobs_for(form="rpm")[2])["make"]
    assert "make rpm" in line
    assert "--nodeps" in line
    assert "WITH_LIST=--with systemd --with xmlconf" in line


def test_older_release_series_get_compatibility_flags() -> None:
    line = lines(jobs_for("2.4.4")[1])["configure"]
    assert "-fcommon" in line
    assert "-fcommon" not in lines(jobs_for()[2])["configure"]
    own: Release = own_release("/x/corosync-1.4.2.tar.gz", "ab" * 32)
    (old,) = make_jobs([own], PLATFORM, "deb", "/b")
    line = lines(old)["configure"]
    assert "echo 1.4.2 > .tarball-version" in line
    assert "--enable-nss" in line
    assert "--with-initddir=/etc/init.d" in line
    assert "--enable-systemd" not in line
    assert "xmlconf" not in line


def test_rpm_build_of_older_release_series_uses_fcommon_compiler_flag() -> None:
    """rpmbuild runs configure again with the distribution's flags."""
    flags = "optflags %(rpm --eval %%{optflags}) -fcommon"
    assert flags in lines(jobs_for("2.4.4", "rpm")[1])["make"]
    assert "-fcommon" not in lines(jobs_for("2.4.4", "rpm")[0])["make"], "libqb does not need the flag"
    assert "-fcommon" not in lines(jobs_for(form="rpm")[2])["make"]


@pytest.mark.parametrize(
    ("versions", "options", "rpm_needs_sctp"),
    [
        (("1.20", "1.25", "1.31"), ["--disable-libknet-sctp"], False),
        (("1.32", "1.33"), [], True),
        (("1.34", "1.35", "1.36"), ["--disable-wireshark-dissector"], True),
    ],
)
def test_kronosnet_options_depend_on_version(
    versions: tuple[str, ...], options: list[str], rpm_needs_sctp: bool
) -> None:
    """Since 1.32, --disable-libknet-sctp enables SCTP. The spec file passes it. 1.34 has added the dissector."""
    for version in versions:
        release = own_release(f"/x/kronosnet-{version}.tar.xz", "ab" * 32)
        for form in ("deb", "rpm", "prefix"):
            given = configure_options(release, PLATFORM, form)
            assert [option for option in given if "sctp" in option or "wireshark" in option] == options
            assert {"--disable-man", "--disable-libnozzle", "--disable-compress-lzo2"} <= set(given)
        assert ("lksctp-tools-devel" in required_packages([release], "rpm", RHEL9)) is rpm_needs_sctp
        assert "libsctp-dev" not in required_packages([release], "deb", DEBIAN)


def test_configure_options_match_init_system() -> None:
    assert "--with-systemddir=/usr/lib/systemd/system" in lines(jobs_for()[2])["configure"]
    sysv = jobs_for(platform=replace(PLATFORM, systemd=False))[2]
    assert "--with-initddir=/etc/init.d" in lines(sysv)["configure"]
    assert "systemd" not in lines(sysv)["configure"]


DEBIAN = Os(id="debian", version="12", family="debian", package_tool="apt", arch="x86_64")
RHEL9 = Os(id="rhel", version="9.4", family="rhel", package_tool="dnf", arch="x86_64")
AMAZON2 = Os(id="amzn", version="2", family="rhel", package_tool="yum", arch="aarch64")
AMAZON2023 = Os(id="amzn", version="2023", family="rhel", package_tool="dnf", arch="x86_64")
SUSE = Os(id="sles", version="15.6", family="suse", package_tool="zypper", arch="x86_64")
OTHER = Os(id="arch", arch="x86_64")
V317 = select_releases(read_manifest(), "3.1.7")


def node(name: str, os: Os, **facts: Any) -> NodeFacts:
    defaults = NodeFacts(node=name, taken_at=0.0, os=os, service_manager=ServiceManager.SYSTEMD)
    return replace(defaults, **facts)


def test_nodes_of_one_platform_share_build_node() -> None:
    plan = plan_from_facts({name: node(name, DEBIAN) for name in ("a", "b", "c")}, V317)
    (target,) = plan.platforms
    assert target.nodes == ("a", "b", "c")
    assert (target.build_node, target.package_format) == ("a", "deb")
    assert [release.label for release in target.releases] == ["libqb 2.0.6", "kronosnet 1.25", "corosync 3.1.7"]
    assert plan.releases == V317


def test_each_platform_has_own_build_node() -> None:
    facts = {"a": node("a", DEBIAN), "b": node("b", RHEL9), "c": node("c", replace(RHEL9, version="9.2"))}
    plan = plan_from_facts(facts, V317, BuildOptions(build_node="c"))
    assert [(target.build_node, target.nodes, target.package_format) for target in plan.platforms] == [
        ("a", ("a",), "deb"),
        ("c", ("b", "c"), "rpm"),
    ]


def test_platform_differs_by_architecture_init_system_and_version() -> None:
    assert platform_of(node("a", AMAZON2)) != platform_of(node("b", replace(AMAZON2, arch="x86_64")))
    assert platform_of(node("a", DEBIAN)) != platform_of(node("b", DEBIAN, service_manager=ServiceManager.SYSV))
    assert platform_of(node("a", replace(DEBIAN, version="13"))) != platform_of(node("b", DEBIAN))


@pytest.mark.parametrize(
    ("os", "form", "expected"),
    [
        (DEBIAN, "deb", {"dpkg-dev", "libnss3-dev", "libsystemd-dev", "libxml2-dev", "pkg-config", "xz-utils"}),
        (RHEL9, "rpm", {"rpm-build", "nss-devel", "systemd-devel", "libxml2-devel", "pkgconf-pkg-config", "cpio"}),
        (AMAZON2023, "rpm", {"rpm-build", "nss-devel", "lz4-devel", "libtool", "doxygen", "pkgconf-pkg-config"}),
        (AMAZON2, "rpm", {"rpm-build", "nss-devel", "pkgconfig"}),
        (SUSE, "rpm", {"rpm-build", "mozilla-nss-devel", "libopenssl-devel", "liblz4-devel"}),
        (OTHER, "prefix", set()),
    ],
)
def test_build_dependencies_use_package_names_of_os_family(os: Os, form: str, expected: set[str]) -> None:
    (target,) = plan_from_facts({"a": node("a", os)}, V317).platforms
    assert (target.package_format, package_format_of(os)) == (form, form)
    assert expected <= set(target.build_dependencies)
    assert not any("qb" in name or "knet" in name for name in target.build_dependencies)
    assert target.missing_dependencies == target.build_dependencies
    if not expected:
        assert target.build_dependencies == ()


def test_missing_dependencies_exclude_installed_packages() -> None:
    needed = plan_from_facts({"a": node("a", DEBIAN)}, V317).platforms[0].build_dependencies
    packages = {"a": ({name: "1" for name in needed if name != "make"}, {})}
    assert plan_from_facts({"a": node("a", DEBIAN)}, V317, packages=packages).platforms[0].missing_dependencies == (
        "make",
    )


def test_plan_uses_distribution_libraries_only_on_request() -> None:
    facts = {"a": node("a", DEBIAN)}
    offers = {"a": ({}, {"libqb-dev": "2.0.6-2", "libknet-dev": "1.25-1"})}
    (target,) = plan_from_facts(facts, V317, packages=offers).platforms
    assert len(target.releases) == 3
    assert target.available_from_distribution == {"libqb": ("libqb-dev",), "kronosnet": ("libknet-dev",)}
    plan = plan_from_facts(facts, V317, BuildOptions(use_distribution=True), offers)
    assert [release.component for release in plan.platforms[0].releases] == ["corosync"]
    assert {"libqb-dev", "libknet-dev"} <= set(plan.platforms[0].missing_dependencies)
    assert [release.component for release in plan.releases] == ["corosync"]


def test_plan_builds_library_if_distribution_version_is_too_old() -> None:
    offers = {"a": ({}, {"libqb-dev": "2.0.6-2", "libknet-dev": "1.11-2ubuntu1"})}
    (target,) = plan_from_facts({"a": node("a", DEBIAN)}, V317, BuildOptions(use_distribution=True), offers).platforms
    assert [release.component for release in target.releases] == ["kronosnet", "corosync"]


def test_plan_for_corosync_2_omits_kronosnet() -> None:
    (target,) = plan_from_facts({"a": node("a", RHEL9)}, select_releases(read_manifest(), "2.4.4")).platforms
    assert [release.component for release in target.releases] == ["libqb", "corosync"]
    assert "lz4-devel" not in target.build_dependencies
    assert "nss-devel" in target.build_dependencies


def test_plan_for_sysv_node_omits_systemd_dependency() -> None:
    (target,) = plan_from_facts({"a": node("a", RHEL9, service_manager=ServiceManager.SYSV)}, V317).platforms
    assert "systemd-devel" not in target.build_dependencies
    assert not target.platform.systemd


def test_plan_rejects_missing_nodes_and_unknown_architecture() -> None:
    with pytest.raises(UsageError):
        plan_from_facts({}, V317)
    with pytest.raises(UsageError, match=r"\bz\b"):
        plan_from_facts({"a": node("a", DEBIAN)}, V317, BuildOptions(build_node="z"))
    with pytest.raises(RefusedError) as refused:
        plan_from_facts({"a": node("a", replace(DEBIAN, arch=""))}, V317)
    assert refused.value.node == "a"


def test_plan_refuses_rhel_7() -> None:
    """corotui does not know the package names for RHEL 7."""
    for old in (Os("centos", "7", family="rhel", arch="x86_64"), replace(RHEL9, version="7.9")):
        with pytest.raises(RefusedError, match=rf"{old.id} 7.*RHEL 8") as refused:
            plan_from_facts({"b": node("b", RHEL9), "a": node("a", old)}, V317)
        assert refused.value.next_step == USE_PACKAGES


def test_upstream_version_strips_epoch_and_revision() -> None:
    assert upstream_version("2:3.1.7-1+deb12u2") == "3.1.7"
    assert upstream_version("1.25") == "1.25"
    assert upstream_version("2.0.6+git1~rc1-3") == "2.0.6"


def test_plan_json_lists_releases_to_build() -> None:
    plan = plan_from_facts({"a": node("a", DEBIAN)}, V317).to_json()
    assert isinstance(plan["kinds"], list)
    assert plan["kinds"][0]["build"] == ["libqb 2.0.6", "kronosnet 1.25", "corosync 3.1.7"]
