"""Repackage the distribution's files as corotui's own packages, to test upgrades without compiling."""

import hashlib
import platform
from pathlib import Path

from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster, execute
from corotui.setup.source.build_plan import Platform
from corotui.setup.source.package_store import Package, package_store_of
from corotui.setup.source.recipe import job_keys, package_name, package_version
from corotui.setup.source.releases import read_manifest, select_releases
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside

# Builds one package per component. It replaces all of the distribution's packages of that component.
_MAKE = r"""
component=$1 version=$2 key=$3
work=$(mktemp -d)
cd "$work"
names=$(dpkg-query -W -f '${source:Package} ${Package}\n' | sed -n "s/^$component //p")
{ apt-get -q download $names || { apt-get -q update; apt-get -q download $names; }; } >/dev/null 2>&1
for file in *.deb; do dpkg-deb -x "$file" root; done
rm -f root/etc/corosync/corosync.conf
mkdir root/DEBIAN
provides= others=
for name in $names; do provides="$provides, $name (= $version)" others="$others, $name"; done
cat >root/DEBIAN/control <<CONTROL
Package: corotui-$component
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: corotui <root@localhost>
Provides: ${provides#, }
Conflicts: ${others#, }
Replaces: ${others#, }
Corotui-Build: $key
Description: $component of the distribution, as a package of corotui
CONTROL
( cd root && find etc -type f 2>/dev/null | sed 's#^#/#' ) >root/DEBIAN/conffiles
echo 'activate-noawait ldconfig' >root/DEBIAN/triggers
dpkg-deb -Znone --root-owner-group -b root out.deb >/dev/null
cat out.deb
rm -rf "$work"
"""
# Does nothing if no corotui package is installed.
_REMOVE = r"""
names=$(dpkg-query -W -f '${db:Status-Abbrev} ${Package}\n' 'corotui-*' 2>/dev/null | sed -n 's/^.i  *//p')
[ -n "$names" ] || exit 0
systemctl stop corosync || true
DEBIAN_FRONTEND=noninteractive apt-get -q -y install corosync $(printf '%s- ' $names) >/dev/null
rm -rf /var/lib/corotui
systemctl reset-failed corosync || true
systemctl enable corosync
"""


def remove_built_packages(practice: PracticeCluster) -> None:
    """Reinstall the distribution's corosync on nodes where a failed test left corotui's packages."""
    on_all(practice, _REMOVE)


def keep_built_packages(practice: PracticeCluster, directory: Path, version: str) -> None:
    """Add packages of this release to the package store of a cluster directory, as `corotui build` would."""
    releases = select_releases(read_manifest(), version)
    store = package_store_of(Directory(directory))
    node = practice.nodes[0].name
    system = inside(practice, node, '. /etc/os-release; echo "$ID $VERSION_ID"').split()
    target = Platform(*system, platform.machine())
    for release, key in zip(releases, job_keys(releases, target, "deb"), strict=True):
        component, number = release.component, package_version(release.version)
        done = execute(practice.name, node, ["sh", "-euc", _MAKE, "make", component, number, key], timeout=300)
        assert done.returncode == 0, done.stderr.decode(errors="replace")
        digest = hashlib.sha256(done.stdout).hexdigest()
        name = package_name(component)
        package = Package(component, name, number, key, f"{name}.deb", digest, len(done.stdout), key)
        store.save(key, [(package, done.stdout)])
