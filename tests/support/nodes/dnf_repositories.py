"""Give a practice node Debian's real dnf and rpm, and local repositories with corosync as RPM packages.

The corosync package starts the daemon that Debian installed, so the node can form a cluster with each version. The
repositories are served over HTTP, because dnf treats downloaded files differently from local ones.
"""

from collections.abc import Mapping

from corotui.practice import PracticeCluster, execute
from tests.support.nodes.ring_setup import inside

OLD = "3.1.7-1.el9"
NEW = "3.1.8-1.el9"
"""This version also needs a newer libknet1."""
FAILING = "3.2.0-1.el9"
"""This version passes the configuration test, but exits when it is started."""

_SET_UP = r"""
export DEBIAN_FRONTEND=noninteractive
install='apt-get -q -y --no-install-recommends install dnf rpm createrepo-c cpio'
$install >/dev/null 2>&1 || { apt-get -q update && $install; } >/dev/null
# corotui detects the package manager by its programs.
rm -f /usr/bin/apt-get /usr/bin/dpkg-query /etc/os-release
printf 'ID=rhel\nVERSION_ID=9.4\nPRETTY_NAME="Red Hat Enterprise Linux 9.4 (practice)"\n' >/etc/os-release
mkdir -p /etc/dnf/vars /etc/yum.repos.d /usr/local/libexec /srv/rpm/empty
echo 9 >/etc/dnf/vars/releasever
printf '[main]\ngpgcheck=0\nskip_if_unavailable=0\n' >/etc/dnf/dnf.conf
mv /usr/sbin/corosync /usr/local/libexec/corosync
cd /srv/rpm

# build FOLDER NAME VERSION-RELEASE: build a package from the rest of a spec file on stdin.
build() {
    {
        printf 'Name: %s\nVersion: %s\nRelease: %s\n' "$2" "${3%-*}" "${3#*-}"
        printf 'Summary: Test package\nLicense: none\nAutoReqProv: no\n'
        cat
    } >test.spec
    rpmbuild --quiet -bb --define "_rpmdir /srv/rpm/$1" --define '__os_install_post %{nil}' test.spec >/dev/null
}
# build_corosync FOLDER VERSION-RELEASE LIBKNET_VERSION COMMAND_BEFORE_THE_START
build_corosync() {
    build "$1" corosync "$2" <<SPEC
Requires: corosynclib = $2, libknet1 >= $3
%description
%package -n corosynclib
Summary: Test package
%description -n corosynclib
%install
mkdir -p %{buildroot}/usr/sbin
printf '#!/bin/sh\n%%s\nexec /usr/local/libexec/corosync "\$@"\n' '$4' >%{buildroot}/usr/sbin/corosync
%files
%attr(755, root, root) /usr/sbin/corosync
%files -n corosynclib
SPEC
}
empty() { printf '%%description\n%%files\n' | build "$@"; }

build_corosync old "$OLD" 1.28 :
empty old libknet1 1.28-1.el9
empty old corosync-qdevice 3.0.2-1.el9
build_corosync new "$NEW" 1.30 :
build_corosync new "$FAILING" 1.30 'case $1 in -v | -t) ;; *) exit 1 ;; esac'
empty new libknet1 1.30-1.el9
mkdir -p all && cp -r old/*/ new/*/ all
for folder in empty old new all; do createrepo_c -q $folder; done
systemd-run -q --unit repositories python3 -m http.server --bind 127.0.0.1 --directory /srv/rpm 8099
until python3 -c 'import socket; socket.create_connection(("127.0.0.1", 8099))' 2>/dev/null; do sleep 0.2; done
"""


def set_up_dnf(practice: PracticeCluster, node: str) -> None:
    """Make a node on which Debian's corosync is installed look like RHEL 9 without corosync."""
    script = f"OLD={OLD} NEW={NEW} FAILING={FAILING}\n{_SET_UP}"
    done = execute(practice.name, node, ["sh", "-euc", script], timeout=900)  # it installs about 80 packages
    assert done.returncode == 0, done.stderr.decode(errors="replace")[-2000:]


def configure_repositories(
    practice: PracticeCluster, node: str, enabled: Mapping[str, str], disabled: Mapping[str, str]
) -> None:
    """Replace the node's repositories. Each maps an ID to "empty", "old", "new", "all" or a folder that is missing."""
    text = "".join(
        f"[{name}]\nname={name}\nbaseurl=http://127.0.0.1:8099/{folder}\nproxy=_none_\nenabled={int(name in enabled)}\n"
        for name, folder in {**enabled, **disabled}.items()
    )
    inside(practice, node, "cat >/etc/yum.repos.d/test.repo; rm -rf /var/cache/dnf/*", stdin=text)
