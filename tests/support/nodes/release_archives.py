"""Get upstream release archives from the source packages of all suites in the host's apt archive.

A source package contains the unmodified upstream archive as *.orig.tar.*. The checksums in the manifest identify it.
The result is what a user gets by default. If one of those archives cannot be downloaded, it is the newest corosync
release that can be downloaded together with its libraries, and the test run shows a warning.
"""

import hashlib
import re
import subprocess
import tempfile
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui.cluster.model import Install
from corotui.practice import image
from corotui.setup.source.releases import (
    Release,
    own_release,
    read_manifest,
    select_releases,
    selectable_releases,
    version_to_build,
)


def release_archives(folder: Path) -> dict[str, bytes]:
    """Return the archives of libqb, kronosnet and corosync by upstream file name. They are downloaded once."""
    if not _fetched:
        _fetched.update(_release_archives(folder))
    return dict(_fetched)


@contextmanager
def local_mirror() -> Iterator[tuple[Path, str]]:
    """Yield a temporary directory with the archives, and the version of corosync in it."""
    with tempfile.TemporaryDirectory(prefix="mirror-") as name:
        folder = Path(name)
        archives = release_archives(folder / "apt")
        for archive, content in archives.items():
            (folder / archive).write_bytes(content)
        yield folder, corosync_version(archives)


_fetched: dict[str, bytes] = {}


def _release_archives(folder: Path) -> dict[str, bytes]:
    options = _update_source_lists(folder)
    default = version_to_build(Install())
    for corosync in selectable_releases(Install()):
        if not corosync.sha256 or corosync.major < 3:
            continue
        releases = select_releases(read_manifest(), corosync.version)
        found = {release.archive: _download(release, options, folder / "got") for release in releases}
        if not all(found.values()):
            continue
        if corosync.version != default:
            message = f"The apt sources lack an archive of the default build, {default}. Using {', '.join(found)}."
            warnings.warn(message, stacklevel=1)
        return found
    pytest.fail("The apt sources of this machine have no listed release of corosync 3 with its libraries.")


def _update_source_lists(folder: Path) -> list[str]:
    """Download the lists of source packages into a new apt directory, and return the options that select it."""
    archives = [archive for archive in image.distribution_archives() if not archive.pocket]
    lines = [archive.line(suite).replace("deb ", "deb-src ", 1) for archive in archives for suite in image.releases()]
    for name in ("lists/partial", "cache/archives/partial", "sources", "got"):
        (folder / name).mkdir(parents=True)
    folder.chmod(0o755)
    (folder / "sources" / "here.list").write_text("".join(lines))
    options = [
        *("-o", "Dir::Etc::sourcelist=/dev/null", "-o", f"Dir::Etc::sourceparts={folder}/sources"),
        *("-o", f"Dir::State::lists={folder}/lists", "-o", f"Dir::Cache={folder}/cache"),
        *("-o", "APT::Sandbox::User=root", "-q"),
    ]
    # Ignore failures: a mirror may lack a suite.
    subprocess.run(["apt-get", *options, "update"], check=False, capture_output=True)
    return options


def _download(release: Release, options: list[str], folder: Path) -> bytes:
    """Return the archive from a source package that has its checksum, or b"" if there is none."""
    line = ["apt-cache", *options, "showsrc", "--only-source", release.component]
    for record in subprocess.run(line, check=False, capture_output=True, text=True).stdout.split("\n\n"):
        file = re.search(rf"^ {release.sha256} \d+ (\S+)$", record, re.MULTILINE)
        version = re.search(r"^Version: (\S+)$", record, re.MULTILINE)
        if file is None or version is None:
            continue
        # Ignore failures: only the upstream archive is needed, and a mirror may lack the other files.
        line = ["apt-get", *options, "source", "--download-only", "--only-source", f"{release.component}={version[1]}"]
        subprocess.run(line, check=False, capture_output=True, cwd=folder)
        path = folder / file[1]
        if path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest() == release.sha256:
            return path.read_bytes()
    return b""


def corosync_version(archives: dict[str, bytes]) -> str:
    (version,) = (own_release(name, "0" * 64).version for name in archives if name.startswith("corosync-"))
    return version


def rows_below_default(version: str) -> int:
    """Return how far the cursor must move down from the default release in the console's list of releases."""
    versions = [release.version for release in selectable_releases(Install())]
    return versions.index(version) - versions.index(version_to_build(Install()))
