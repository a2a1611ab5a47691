"""Validate a typed mirror or archive, and put archives into the installation settings."""

from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from corotui.cluster.model import Archive, Install, InstallMethod, path_fault
from corotui.errors import UsageError
from corotui.setup.source.releases import URL_SCHEMES, Release, named_releases

_MAX_LENGTH = 2000


def parse_location(text: str, *, is_directory: bool) -> str:
    """Return a URL unchanged, or the absolute form of a path on this machine. Raises UsageError."""
    if len(text) > _MAX_LENGTH or path_fault(text):
        raise UsageError("The location is too long or contains control characters.")
    if "://" in text:
        _check_url(text)
        return text
    try:
        path = Path(text).expanduser().absolute()
        exists = path.is_dir() if is_directory else path.is_file()
    except OSError, RuntimeError:
        raise UsageError(f"Cannot read {text} on this machine.") from None
    if not exists:
        raise UsageError(f"{path} is not a {'directory' if is_directory else 'file'} on this machine.")
    return str(path)


def _check_url(text: str) -> None:
    try:
        url = urlsplit(text)
    except ValueError:
        raise UsageError("This is not a valid URL.") from None
    if url.scheme not in URL_SCHEMES:
        raise UsageError("The URL must start with https://, http://, ftp:// or file://.")
    if "@" in url.netloc:
        raise UsageError("The URL must not contain a login, because cluster.toml stores no secrets.")
    if url.scheme != "file" and not url.hostname:
        raise UsageError("The URL has no host name.")


def own_corosync(install: Install, version: str) -> Release | None:
    """Return the operator's archive of a corosync version, or None."""
    for release in named_releases(install):
        if (release.component, release.version) == ("corosync", version):
            return release
    return None


def without_archive(install: Install, release: Release) -> Install:
    """Return the settings without the archives that would be built instead of `release`, and without invalid ones."""
    kept = []
    for other in named_releases(install):
        # `version` selects among several archives of corosync. A library can have only one.
        is_other_version = other.component == "corosync" and other.version != release.version
        if other.component != release.component or is_other_version:
            kept.append(Archive(other.urls[0], other.sha256))
    return replace(install, archives=tuple(kept))


def with_archive(install: Install, release: Release) -> Install:
    """Return the settings that build `release` from its first URL, and require its checksum."""
    archives = (*without_archive(install, release).archives, Archive(release.urls[0], release.sha256))
    version = release.version if release.component == "corosync" else install.version
    return replace(install, method=InstallMethod.SOURCE, version=version, archives=archives)
