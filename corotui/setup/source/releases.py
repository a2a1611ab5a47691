"""The manifest of known releases (URLs, checksums and matching versions), and the selection of releases to build.

The data is in `releases.toml`. The library requirements come from corosync's configure.ac (1.4.10, 2.4.6, 3.1.7):
1.4 needs no library, 2.x needs libqb, and 3.x needs libqb and kronosnet.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any

from corotui.cluster.model import Cluster, Install
from corotui.conf.version import version_or_none
from corotui.errors import RefusedError, UsageError

COMPONENTS = ("libqb", "kronosnet", "corosync", "corosync-qdevice")
URL_SCHEMES = ("https", "http", "ftp", "file")
_NEEDS = {1: ("corosync",), 2: ("libqb", "corosync"), 3: ("libqb", "kronosnet", "corosync")}
_ARCHIVE = re.compile(r"(corosync-qdevice|corosync|kronosnet|libqb)-(\d+(?:\.\d+){1,3})\.tar\.(?:gz|xz|bz2)")
_SHA256 = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class Release:
    """One release archive."""

    component: str
    """Name of the project: "corosync", "libqb", "kronosnet", "corosync-qdevice"."""
    version: str
    archive: str
    """File name of the archive."""
    urls: tuple[str, ...] = ()
    """URLs to try, in order."""
    sha256: str = ""
    """SHA-256 in lower-case hex digits, "" if unknown."""
    size: int = 0
    """Size in bytes, 0 if unknown."""
    signature: str = ""
    """URL of the project's signature, or ""."""
    key: str = ""
    """Fingerprint of the signing key, or ""."""
    evidence: str = ""
    """Where the checksum was obtained."""

    @property
    def label(self) -> str:
        """The display name, such as "libqb 2.0.8"."""
        return f"{self.component} {self.version}"

    @property
    def major(self) -> int:
        """The major version number, or 0 if the version is invalid."""
        return _major(self.version)

    def is_at_least(self, version: str) -> bool:
        return version_key(self.version) >= version_key(version)


@dataclass(frozen=True, slots=True)
class Vulnerability:
    """Vulnerabilities of a component that are fixed in the same release."""

    component: str
    cves: tuple[str, ...]
    """The CVE identifiers."""
    since: str = ""
    """The first affected release, or "" if all earlier releases are affected."""
    fixed: str = ""
    """The first fixed release, or "" if the manifest has no fixed release."""

    @property
    def phrase(self) -> str:
        """The CVE identifiers and the fixed release, for display."""
        return f"{', '.join(self.cves)} ({self.remedy})"

    @property
    def remedy(self) -> str:
        """A short phrase that names the release with the fix, or states that none is listed."""
        return f"fixed in {self.fixed}" if self.fixed else "no fixed release listed; distributions may have a fix"


class Maintenance(StrEnum):
    """Whether the project still fixes a series."""

    MAINTAINED = "maintained"
    SUPERSEDED = "superseded"
    """The fixes are released in a newer series, to which a running cluster can be upgraded."""
    ENDED = "ended"


@dataclass(frozen=True, slots=True)
class Series:
    """The releases of corosync with the same first two numbers."""

    name: str
    """Such as "3.1"."""
    maintenance: Maintenance
    year: int
    """The year of the last release."""
    features: str
    """What the series can do, in a few words."""
    description: str
    """What else matters for the choice."""


@dataclass(frozen=True, slots=True)
class Manifest:
    """All known releases."""

    releases: tuple[Release, ...]
    """The releases, newest first for each component."""
    sets: Mapping[str, Mapping[str, str]]
    """For each listed corosync version, the matching versions of the other components."""
    vulnerabilities: tuple[Vulnerability, ...] = ()
    """Known vulnerabilities of all components."""
    series: tuple[Series, ...] = ()
    """The series of corosync, newest first."""

    def find(self, component: str, version: str) -> Release | None:
        """Return the release of a component and version, or None if the manifest does not list it."""
        for release in self.releases:
            if release.component == component and release.version == version:
                return release
        return None

    def newest(self, component: str = "corosync") -> Release:
        """Return the newest release of a component that has a known checksum."""
        return next(release for release in self.releases if release.component == component and release.sha256)

    def companion(self, corosync: str, component: str) -> Release | None:
        """Return the release of `component` that matches a corosync version, or None.

        If the manifest has no entry for that corosync version, the newest entry of the same release series is used.
        """
        return self.find(component, self._set(corosync).get(component, ""))

    def companions(self, release: Release) -> Mapping[str, str]:
        """Return the versions of the other components to build with a corosync release.

        Return {} if the release is not a corosync release.
        """
        return self._set(release.version) if release.component == "corosync" else {}

    def series_of(self, release: Release) -> Series | None:
        """Return the series of a corosync release. Return None for another component or an unlisted series."""
        for series in self.series:
            if release.component == "corosync" and version_key(release.version)[:2] == version_key(series.name):
                return series
        return None

    def fixes_of(self, series: Series) -> str:
        """Return a short phrase that states whether a series still gets fixes."""
        if series.maintenance is Maintenance.ENDED:
            return f"ended in {series.year}"
        if series.maintenance is Maintenance.SUPERSEDED:
            return f"only in {self.series[0].name}"
        return "maintained"

    def count_vulnerabilities(self, release: Release) -> int | None:
        """Return the number of known vulnerabilities of a corosync release, or None if they are not tracked.

        The project does not check a series that has ended. A low number would make such a series look safer.
        """
        series = self.series_of(release)
        if series is None or series.maintenance is Maintenance.ENDED:
            return None
        return sum(len(vulnerability.cves) for vulnerability in self.vulnerabilities_of_version(release))

    def vulnerabilities_of(self, release: Release) -> tuple[Vulnerability, ...]:
        """Return the known vulnerabilities of a release. A user-supplied archive has none, since it may be patched."""
        return self.vulnerabilities_of_version(release) if release in self.releases else ()

    def vulnerabilities_of_version(self, release: Release) -> tuple[Vulnerability, ...]:
        """Return the known vulnerabilities that a release has unless its archive is patched."""
        version = version_key(release.version)
        return tuple(
            vulnerability
            for vulnerability in self.vulnerabilities
            if vulnerability.component == release.component
            and version >= version_key(vulnerability.since)
            and (not vulnerability.fixed or version < version_key(vulnerability.fixed))
        )

    def _set(self, corosync: str) -> Mapping[str, str]:
        series = (versions for version, versions in self.sets.items() if _major(version) == _major(corosync))
        return self.sets.get(corosync) or next(series, {})


def _major(version: str) -> int:
    """Return the major version number (3 for "3.1.7"), or 0 for an invalid version."""
    release = version_or_none(version)
    return release.major if release is not None else 0


def version_key(version: str) -> tuple[int, ...]:
    """Return a numeric sort key, so that "2.0.10" sorts after "2.0.9"."""
    return tuple(int(part) for part in re.findall(r"\d+", version))


def required_components(version: str) -> tuple[str, ...]:
    """Return the components that a corosync version needs, in build order, ending with corosync."""
    try:
        return _NEEDS[_major(version)]
    except KeyError:
        raise UsageError(
            f"Cannot build corosync {version!r}. The supported major versions are 1, 2 and 3.",
            next_step="Run `corotui build --list` to see the available versions.",
        ) from None


@cache
def read_manifest() -> Manifest:
    """Return the manifest that is shipped with corotui."""
    data = tomllib.loads(Path(__file__).with_name("releases.toml").read_text("utf-8"))
    components = data["component"]
    releases = [_release(entry, components[entry["component"]]) for entry in data["release"]]
    releases.sort(
        key=lambda release: (COMPONENTS.index(release.component), [-part for part in version_key(release.version)])
    )
    sets = {entry.pop("corosync"): entry for entry in data["set"]}
    vulnerabilities = tuple(
        Vulnerability(entry["component"], tuple(entry["cves"]), entry.get("since", ""), entry.get("fixed", ""))
        for entry in data["vulnerability"]
    )
    series = tuple(
        Series(entry["name"], Maintenance(entry["maintenance"]), entry["year"], entry["features"], entry["description"])
        for entry in data["series"]
    )
    return Manifest(tuple(releases), sets, vulnerabilities, series)


def named_release(source: str) -> Release:
    """Return the release at a URL or local path, without a checksum.

    The component and version are parsed from the file name (`corosync-1.4.2.tar.gz`). Raises UsageError.
    """
    name = source.rstrip("/").rsplit("/", 1)[-1]
    match = _ARCHIVE.fullmatch(name)
    if match is None:
        raise UsageError(
            f"{name!r} is not a valid release archive name, such as corosync-3.1.9.tar.gz.",
            next_step="Rename the file to COMPONENT-VERSION.tar.gz (or .xz, .bz2). "
            "COMPONENT is libqb, kronosnet, corosync or corosync-qdevice.",
        )
    return Release(match[1], match[2], name, (source,))


def own_release(source: str, sha256: str) -> Release:
    """Return a release for a user-supplied archive. Raises UsageError if its name or the checksum is invalid."""
    release = named_release(source)
    digest = sha256.strip().lower()
    if not _SHA256.fullmatch(digest):
        raise UsageError(
            f"The SHA-256 checksum for {release.archive} must be 64 hexadecimal digits.",
            next_step="Use the checksum that the archive's publisher provides. Unverified archives are never unpacked.",
        )
    return replace(release, sha256=digest)


def select_releases(
    manifest: Manifest, version: str = "", own: Sequence[Release] = (), *, extra: Sequence[str] = ()
) -> tuple[Release, ...]:
    """Return the releases to build for a corosync version, in build order.

    An empty `version` selects the first corosync in `own`, or else the newest in the manifest. Releases in `own` take
    precedence over the manifest, and the first match in `own` wins. `extra` adds components ("corosync-qdevice").

    Raises UsageError for an unknown version and RefusedError for a release without a checksum.
    """
    if not version:
        version = next((release.version for release in own if release.component == "corosync"), "")
        version = version or manifest.newest().version
    chosen: list[Release] = []
    for component in (*required_components(version), *extra):
        supplied = (candidate for candidate in own if candidate.component == component)
        if component == "corosync":
            named = (candidate for candidate in supplied if candidate.version == version)
            release = next(named, None) or manifest.find(component, version)
        else:
            release = next(supplied, None) or manifest.companion(version, component)
        if release is None:
            wanted = f"corosync {version}" if component == "corosync" else f"{component} for corosync {version}"
            raise UsageError(
                f"No release of {wanted} is known.",
                next_step="Use --archive and --sha256 to supply it, or choose a version from `corotui build --list`.",
            )
        if not release.sha256:
            raise RefusedError(
                f"No SHA-256 checksum is known for {release.label}, so the archive cannot be verified.",
                next_step=f"Run `corotui build --install --archive {release.urls[0]} --sha256 HEX` with the checksum "
                "that the project publishes.",
            )
        chosen.append(release)
    return tuple(chosen)


def _release(entry: Mapping[str, Any], component: Mapping[str, Any]) -> Release:
    version = entry["version"]
    archive = component["archive"].format(version=version)
    return Release(
        component=entry["component"],
        version=version,
        archive=archive,
        urls=tuple(url.format(version=version, archive=archive) for url in entry.get("urls", component["urls"])),
        sha256=entry.get("sha256", ""),
        size=entry.get("size", 0),
        signature=component.get("signature", "").format(version=version),
        key=component.get("key", ""),
        evidence=entry.get("evidence", ""),
    )


@dataclass(frozen=True, slots=True)
class BuildOptions:
    """Build settings from the command line and cluster.toml."""

    version: str = ""
    """Version of corosync, "" for the newest."""
    build_node: str = ""
    """The node on which to build, or "" to use the first node of each platform."""
    mirror: str = ""
    """A directory (URL or path) that is tried before the projects' download URLs."""
    own_releases: tuple[Release, ...] = ()
    """User-supplied archives."""
    use_distribution: bool = False
    """Whether to use the distribution's libraries, if they are recent enough, instead of building them."""
    extra_components: tuple[str, ...] = ()
    """Components to build besides corosync."""
    cache: Path | None = None
    """The archive cache directory, or None for the default."""
    fetch_on_node: bool = False
    """Whether the build node downloads the archives. If so, `mirror` must be reachable from that node."""


def options_from_cluster(cluster: Cluster) -> BuildOptions:
    """Return the build options from the [install] section of cluster.toml.

    Raises UsageError if an archive has an invalid name or checksum.
    """
    install = cluster.install
    return BuildOptions(install.version, install.build_node, install.mirror, _own(install))


def releases_to_build(install: Install) -> tuple[Release, ...]:
    """Return the releases selected by the [install] section of cluster.toml, in build order.

    Raises the same errors as `select_releases`.
    """
    return select_releases(read_manifest(), install.version, _own(install))


def known_vulnerabilities(releases: Sequence[Release]) -> str:
    """Return a one-line summary of the vulnerable releases and their fixes, or "". `build --list` shows the CVEs."""
    parts = []
    for release in releases:
        found = read_manifest().vulnerabilities_of(release)
        if not found:
            continue
        newer = max((vulnerability.fixed for vulnerability in found), key=version_key, default="")
        if not newer:
            note = "distributions may have a fix"
        elif all(vulnerability.fixed for vulnerability in found):
            note = f"fixed in {newer}"
        else:
            note = f"partly fixed in {newer}"
        parts.append(f"{release.label} ({note})")
    return f"Known vulnerabilities: {', '.join(parts)}" if parts else ""


def end_of_fixes(release: Release) -> str:
    """Return a warning if the release belongs to a series that has ended, or ""."""
    series = read_manifest().series_of(release)
    if series is None or series.maintenance is not Maintenance.ENDED:
        return ""
    return f"corosync {series.name} has had no fixes since {series.year}. Its vulnerabilities are not tracked."


def named_releases(install: Install) -> list[Release]:
    """Return the user-supplied archives that have a valid name. A build reports the others."""
    releases = []
    for archive in install.archives:
        with suppress(UsageError):
            releases.append(own_release(archive.url, archive.sha256))
    return releases


def chosen_version(install: Install) -> str:
    """Return the corosync version that the operator has chosen, directly or through an archive, or ""."""
    own = (release.version for release in named_releases(install) if release.component == "corosync")
    return install.version or next(own, "")


def version_to_build(install: Install) -> str:
    """Return the chosen corosync version, or else the newest one with a known checksum."""
    return chosen_version(install) or read_manifest().newest().version


def selectable_releases(install: Install) -> list[Release]:
    """Return all corosync releases, newest first. A user-supplied archive replaces the listed one of its version."""
    by_version: dict[str, Release] = {}
    for release in (*named_releases(install), *read_manifest().releases):
        if release.component == "corosync":
            by_version.setdefault(release.version, release)
    return sorted(by_version.values(), key=lambda release: version_key(release.version), reverse=True)


def _own(install: Install) -> tuple[Release, ...]:
    return tuple(own_release(archive.url, archive.sha256) for archive in install.archives)
