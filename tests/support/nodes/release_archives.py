"""Get upstream release archives from the source packages in the host's apt sources.

A source package contains the unmodified upstream archive as *.orig.tar.*. The checksums in the manifest verify this.
"""

from __future__ import annotations

import platform
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui.cluster.model import Install
from corotui.practice import image
from corotui.setup.source.releases import own_release, read_manifest, selectable_releases, version_to_build

COMPONENTS = ("libqb", "kronosnet", "corosync")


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
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    lines = [archive.line(suite).replace("deb ", "deb-src ", 1) for archive in image.distribution_archives()]
    for name in ("lists/partial", "cache/archives/partial", "sources", "got"):
        (folder / name).mkdir(parents=True)
    folder.chmod(0o755)
    (folder / "sources" / "here.list").write_text("".join(lines))
    options = [
        *("-o", "Dir::Etc::sourcelist=/dev/null", "-o", f"Dir::Etc::sourceparts={folder}/sources"),
        *("-o", f"Dir::State::lists={folder}/lists", "-o", f"Dir::Cache={folder}/cache"),
        *("-o", "APT::Sandbox::User=root", "-q"),
    ]
    subprocess.run(["apt-get", *options, "update"], check=True, capture_output=True)
    for component in COMPONENTS:
        # Ignore failures: only the upstream archive is needed, and a mirror may lack the other files.
        subprocess.run(
            ["apt-get", *options, "source", "--download-only", component],
            check=False,
            capture_output=True,
            cwd=folder / "got",
        )
    found: dict[str, bytes] = {}
    for path in (folder / "got").glob("*.orig.tar.?z"):
        name = re.sub(r"_([0-9.]+)\.orig\.", r"-\1.", path.name)
        found[name] = path.read_bytes()
    if len(found) != len(COMPONENTS):
        pytest.fail(f"The apt sources of this machine provided only {sorted(found)}.")
    return found


def corosync_version(archives: dict[str, bytes]) -> str:
    """Return the corosync version, and assert that the other archives are those that the manifest lists for it."""
    (version,) = (own_release(name, "0" * 64).version for name in archives if name.startswith("corosync-"))
    for component in COMPONENTS[:2]:
        release = read_manifest().companion(version, component)
        assert release is not None
        assert release.archive in archives, f"corosync {version} needs {release.archive}, not {sorted(archives)}"
    return version


def rows_below_default(version: str) -> int:
    """Return how far the cursor must move down from the default release in the console's list of releases."""
    versions = [release.version for release in selectable_releases(Install())]
    return versions.index(version) - versions.index(version_to_build(Install()))
