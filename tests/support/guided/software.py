"""The software that the cases install. Each release is built once, and is also offered by an apt repository."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.practice import Shape, image
from corotui.setup.source.package_store import package_store_of
from corotui.setup.source.recipe import RECIPE
from corotui.setup.source.releases import Release, own_release
from tests.support.nodes.quick_builds import quicken_builds

# Arguments: the directory of the distribution's packages, and the built packages that replace its corosync.
_PUBLISH = r"""
cp "$1"/*.deb .
shift
if [ $# -gt 0 ]; then
    rm corosync*.deb
    for file; do
        dpkg-deb -R "$file" tree
        sed -i 's/^Package: corotui-corosync$/Package: corosync/; /^Corotui-Build:/d' tree/DEBIAN/control
        dpkg-deb -Znone -b tree . >/dev/null
        rm -r tree
    done
fi
for file in *.deb; do
    dpkg-deb -f "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file")"
done >Packages
"""


@dataclass(frozen=True)
class Software:
    """The files from which a case gets corosync."""

    repository: Path
    """A small apt repository with corosync and its dependencies."""
    release: Release | None = None
    """The release from an archive, or None for the distribution's package."""
    built: Path | None = None
    """The package store of the release's build, or None if the console has to compile it."""
    mirror: Path | None = None
    """The directory of all archives."""


def release_of(archive: Path) -> Release:
    return own_release(str(archive.absolute()), hashlib.sha256(archive.read_bytes()).hexdigest())


def make_repository(folder: Path, built: Sequence[Path] = ()) -> Path:
    """Create an apt repository with the distribution's corosync, or with the `built` packages in its place."""
    downloaded = image.ensure_image(image.Image.BASE, image.releases()[0]) / "var/cache/apt/archives"
    folder.mkdir()
    subprocess.run(["sh", "-euc", _PUBLISH, "publish", downloaded, *built], cwd=folder, check=True)
    return folder


def build_once(release: Release, mirror: Path, cache: Path) -> Path:
    """Return a package store with the release and its libraries. Run `corotui build` if the cache has none."""
    store = cache / f"{release.version}-{release.sha256[:12]}-{image.releases()[0]}-recipe{RECIPE}"
    if store.is_dir():
        return store
    name = f"t{os.getpid()}-build"
    try:
        practice = practice_clusters.up(name, Shape(nodes=1))
        quicken_builds(practice)
        source = ["--mirror", str(mirror), "--archive", release.urls[0], "--sha256", release.sha256]
        build = [sys.executable, "-m", "corotui", "build", str(practice.directory), *source]
        subprocess.run(build, stdout=sys.stderr, check=True)
        shutil.move(package_store_of(Directory(practice.directory)).folder, store)
    finally:
        practice_clusters.down(name)
    return store
