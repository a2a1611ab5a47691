"""Tests for the release manifest and the selection of releases."""

import re

import pytest

from corotui.errors import RefusedError, UsageError
from corotui.setup.source import releases
from corotui.setup.source.releases import (
    Maintenance,
    end_of_fixes,
    known_vulnerabilities,
    own_release,
    read_manifest,
    required_components,
    select_releases,
    version_key,
)

SUM = "ab" * 32


def test_manifest_releases_are_complete_and_unique() -> None:
    names = set()
    for release in read_manifest().releases:
        assert release.sha256 == "" or re.fullmatch("[0-9a-f]{64}", release.sha256), release.label
        assert bool(release.sha256) == bool(release.evidence), release.label
        assert release.version in release.archive
        assert release.urls
        assert all(url.startswith("https://") and "{" not in url for url in release.urls), release.label
        names.add((release.component, release.version))
    assert len(names) == len(read_manifest().releases)


def test_release_sets_in_manifest_refer_to_releases_with_checksums() -> None:
    for corosync, versions in read_manifest().sets.items():
        assert read_manifest().find("corosync", corosync) is not None
        for component, version in versions.items():
            release = read_manifest().find(component, version)
            assert release is not None, (component, version)
            assert release.sha256


def test_listed_kronosnet_releases_compile_with_openssl_3() -> None:
    """Before 1.21, kronosnet includes a header that only a preview of OpenSSL 3 had."""
    assert all(release.is_at_least("1.21") for release in read_manifest().releases if release.component == "kronosnet")


def test_vulnerabilities_apply_to_affected_version_range() -> None:
    known = read_manifest()
    fixed_in = {
        release.label: {
            cve: vulnerability.fixed
            for vulnerability in known.vulnerabilities_of(release)
            for cve in vulnerability.cves
        }
        for release in known.releases
    }
    assert fixed_in["kronosnet 1.31"] == dict.fromkeys(("CVE-2026-15811", "CVE-2026-15812", "CVE-2026-15813"), "1.35")
    assert fixed_in["kronosnet 1.35"] == {}
    assert fixed_in["corosync 3.1.10"]["CVE-2026-35091"] == "3.2.0"
    assert "CVE-2026-81665" not in fixed_in["corosync 3.2.0"]
    assert fixed_in["corosync 3.1.9"]["CVE-2025-30472"] == "3.1.10"
    assert "CVE-2026-35091" not in fixed_in["corosync 1.4.10"]
    assert fixed_in["libqb 2.0.10"] == {}


@pytest.mark.parametrize(
    ("version", "versions"),
    [
        ("3.1.10", ["corosync 3.1.10", "3.2.0"]),
        ("3.1.9", ["kronosnet 1.31", "1.35", "corosync 3.1.9", "3.2.0"]),
    ],
)
def test_known_vulnerabilities_lists_affected_and_fixed_versions(version: str, versions: list[str]) -> None:
    summary = known_vulnerabilities(select_releases(read_manifest(), version))
    assert re.findall(r"(?:(?:corosync|kronosnet|libqb) )?\d[\d.]+", summary) == versions


def test_known_vulnerabilities_distinguishes_partial_from_complete_fix() -> None:
    _, kronosnet, corosync = select_releases(read_manifest(), "3.1.9")
    complete = known_vulnerabilities([kronosnet]).replace(kronosnet.label, "").replace("1.35", "")
    partial = known_vulnerabilities([corosync]).replace(corosync.label, "").replace("3.2.0", "")
    assert complete != partial


def test_every_corosync_release_has_a_series_and_only_the_newest_is_maintained() -> None:
    manifest = read_manifest()
    for release in manifest.releases:
        assert (manifest.series_of(release) is not None) is (release.component == "corosync"), release.label
    assert [series for series in manifest.series if series.maintenance is Maintenance.MAINTAINED] == [
        manifest.series[0]
    ]


def test_older_release_never_has_fewer_vulnerabilities_than_newer_one() -> None:
    manifest = read_manifest()
    listed = [release for release in manifest.releases if release.component == "corosync"]
    counts = [manifest.count_vulnerabilities(release) for release in listed]
    tracked = [count for count in counts if count is not None]
    assert counts[: len(tracked)] == sorted(tracked)
    assert [release.major for release in listed if end_of_fixes(release)] == [2, 2, 2, 2, 1, 1]
    assert len(tracked) == len(listed) - 6
    assert manifest.count_vulnerabilities(own_release("/srv/corosync-2.3.6.tar.gz", SUM)) is None


def test_user_supplied_archive_has_no_known_vulnerabilities() -> None:
    assert read_manifest().vulnerabilities_of(own_release("/srv/kronosnet-1.31.tar.xz", SUM)) == ()


def test_required_components_depend_on_series() -> None:
    assert required_components("3.1.7") == ("libqb", "kronosnet", "corosync")
    assert required_components("2.4.6") == ("libqb", "corosync")
    assert required_components("1.4.2") == ("corosync",)
    for wrong in ("", "4.0", "three", "3.1.7; rm"):
        with pytest.raises(UsageError):
            required_components(wrong)


def test_versions_sort_by_number() -> None:
    assert sorted(["2.0.10", "2.0.9", "2.0.3"], key=version_key) == ["2.0.3", "2.0.9", "2.0.10"]
    assert read_manifest().newest().version == "3.1.10"


def test_select_releases_adds_matching_libraries() -> None:
    assert [release.label for release in select_releases(read_manifest(), "3.1.7")] == [
        "libqb 2.0.6",
        "kronosnet 1.25",
        "corosync 3.1.7",
    ]
    assert [release.label for release in select_releases(read_manifest(), "2.4.4")] == ["libqb 2.0.6", "corosync 2.4.4"]
    assert [release.label for release in select_releases(read_manifest())][-1] == "corosync 3.1.10"
    with_qdevice = select_releases(read_manifest(), "3.1.7", extra=("corosync-qdevice",))
    assert with_qdevice[-1].component == "corosync-qdevice"


def test_select_releases_refuses_release_without_checksum() -> None:
    with pytest.raises(RefusedError) as refused:
        select_releases(read_manifest(), "2.4.6")
    assert "--sha256" in refused.value.next_step
    assert "corosync-2.4.6.tar.gz" in refused.value.next_step


def test_user_supplied_archive_overrides_manifest() -> None:
    own = own_release("http://mirror/x/corosync-1.4.2.tar.gz", SUM.upper())
    assert select_releases(read_manifest(), "", [own]) == (own,)
    assert own.sha256 == SUM
    qb = own_release("/srv/libqb-2.0.8.tar.xz", SUM)
    assert select_releases(read_manifest(), "3.1.7", [qb])[0] is qb
    assert select_releases(read_manifest(), "3.1.7", [own])[-1].version == "3.1.7"


def test_select_releases_prefers_requested_version_and_otherwise_first_supplied_archive() -> None:
    own = [
        own_release(f"/srv/{name}.tar.gz", SUM)
        for name in ("corosync-3.1.99", "libqb-2.0.99", "corosync-1.4.2", "libqb-2.0.1")
    ]
    assert [release.label for release in select_releases(read_manifest(), "", own)][::2] == [
        "libqb 2.0.99",
        "corosync 3.1.99",
    ]
    for chosen in (own[0], own[2]):
        assert select_releases(read_manifest(), chosen.version, own)[-1] is chosen


def test_unknown_release_error_suggests_archive_option() -> None:
    with pytest.raises(UsageError) as error:
        select_releases(read_manifest(), "3.1.99")
    assert "--archive" in error.value.next_step


@pytest.mark.parametrize(
    "source",
    ["corosync.tar.gz", "http://x/evil-1.0.tar.gz", "corosync-3.1.7.zip", "corosync-3.1.7.tar.gz/..", "", "3.1.7"],
)
def test_user_supplied_archive_with_invalid_file_name_is_rejected(source: str) -> None:
    with pytest.raises(UsageError):
        own_release(source, SUM)


@pytest.mark.parametrize("sum_", ["", "abc", "z" * 64, SUM + "00"])
def test_user_supplied_archive_with_invalid_checksum_is_rejected(sum_: str) -> None:
    with pytest.raises(UsageError):
        own_release("corosync-3.1.7.tar.gz", sum_)


def test_manifest_contains_exactly_the_known_components() -> None:
    assert {release.component for release in read_manifest().releases} == set(releases.COMPONENTS)
