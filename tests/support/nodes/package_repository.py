"""A local apt repository on each practice node that offers Debian's corosync packages under another version."""

import shlex

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import on_all

_PREPARE = r"""
version=$1
repository=/var/local/corosync-repository
rm -rf $repository.new && mkdir -p $repository.new && cd $repository.new
chmod g-s .  # inherited from /var/local on Debian 12; dpkg-deb rejects it
names=$(dpkg-query -W -f '${source:Package} ${Package}\n' | sed -n 's/^corosync //p')
"""
_DOWNLOAD = r"""
apt-get -q download $names >/dev/null 2>&1 || { apt-get -q update >/dev/null; apt-get -q download $names >/dev/null; }
"""
_REPACK = r"""
for name in $names; do
    mkdir -p tree/DEBIAN
    # Debian 12 lists files below /lib, which is a link on the node but must be a directory in a package.
    dpkg -L $name | grep -vx /lib | tar -c --no-recursion --ignore-failed-read -T - 2>/dev/null | tar -x -C tree
    for file in $(dpkg-query --control-path $name); do cp "$file" "tree/DEBIAN/${file##*.}"; done
    [ ! -e /var/lib/dpkg/info/$name.conffiles ] || cp /var/lib/dpkg/info/$name.conffiles tree/DEBIAN/conffiles
    dpkg -s $name | sed '/^Status:/d; /^Conffiles:/d; /^ \//d' >tree/DEBIAN/control
    dpkg-deb -Znone --root-owner-group -b tree $name.deb >/dev/null
    rm -rf tree
done
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
"""
_PUBLISH = r"""
for file in *.deb; do
    dpkg-deb -R "$file" tree
    old=$(sed -n 's/^Version: //p' tree/DEBIAN/control)
    sed -i "s/^Version: .*/Version: $version/; s/(= $old)/(= $version)/g" tree/DEBIAN/control
    if [ -n "$2" ] && [ -x tree/usr/sbin/corosync ]; then
        printf '#!/bin/sh\n%s\n' "$2" >tree/usr/sbin/corosync
    fi
    dpkg-deb -Znone --root-owner-group -b tree new.deb >/dev/null
    rm -rf tree
    cp "$file" old.deb && rm "$file"
    mv old.deb "$(dpkg-deb -f new.deb Package)_old.deb"
    mv new.deb "$(dpkg-deb -f new.deb Package)_new.deb"
done
for file in *.deb; do
    dpkg-deb -f "$file"
    echo "Filename: ./$file"
    echo "Size: $(stat -c %s "$file")"
    echo "SHA256: $(sha256sum "$file" | cut -d' ' -f1)"
    echo
done >Packages
echo "$old" >old-version
rm -rf $repository && mv $repository.new $repository
echo "deb [trusted=yes] file:$repository ./" >/etc/apt/sources.list.d/offered.list
apt-get -q update >/dev/null
"""
_WITHDRAW = r"""
systemctl stop corosync
version=$(cat /var/local/corosync-repository/old-version)
packages=$(dpkg-query -W -f '${source:Package} ${Package}\n' | sed -n "s/^corosync \(.*\)/\1=$version/p")
DEBIAN_FRONTEND=noninteractive apt-get -q -y --allow-downgrades install $packages >/dev/null
rm -rf /var/local/corosync-repository /etc/apt/sources.list.d/offered.list
systemctl reset-failed corosync
systemctl restart corosync
"""


def offer_packages(practice: PracticeCluster, version: str, program: str = "") -> None:
    """Offer the installed corosync packages as `version`. If given, the shell script `program` replaces the daemon."""
    on_all(practice, f"set -- {version} {shlex.quote(program)}\n{_PREPARE}{_DOWNLOAD}{_PUBLISH}")


def offline_offer(version: str) -> str:
    """Return a script that offers the installed corosync as `version`, on a machine that reaches no repository."""
    return f"set -- {version} ''\n{_PREPARE}{_REPACK}{_PUBLISH}"


def withdraw_packages(practice: PracticeCluster) -> None:
    """Remove the repository and reinstall Debian's packages."""
    on_all(practice, _WITHDRAW)
