"""Make practice nodes look like a RHEL 9 rebuild, using Debian's rpm, rpmbuild and dnf.

These parts are real: `make rpm`, rpmbuild with the upstream spec files, dnf with its repository and dependency solver,
and the RPM database. The base system is still Debian. One empty RPM represents it by providing its sonames and the
names of -devel packages. RHEL's scriptlet macros, such as systemd_post, are missing.
"""

from concurrent.futures import ThreadPoolExecutor

from corotui.practice import PracticeCluster, execute

BUILD_PACKAGES = (
    "gcc make pkg-config autoconf automake libtool doxygen bzip2 xz-utils libc6-dev libxml2-dev libnss3-dev libssl-dev "
    "zlib1g-dev liblz4-dev libzstd-dev libbz2-dev liblzma-dev libsystemd-dev libsctp-dev"
)
RUNTIME_PACKAGES = "libnss3 libxml2 xsltproc"
SETUP = r"""
export DEBIAN_FRONTEND=noninteractive
n=0; until apt-get -q update >/dev/null; do n=$((n+1)); [ $n -lt 5 ] || exit 1; sleep 3; done
apt-get -q install -y --no-install-recommends rpm dnf createrepo-c cpio file PACKAGES >/var/log/dress.log 2>&1 ||
    { tail -n 20 /var/log/dress.log; exit 1; }
rm -f /etc/os-release
cat >/etc/os-release <<'OS'
NAME="AlmaLinux"
ID="almalinux"
ID_LIKE="rhel centos fedora"
VERSION_ID="9.4"
PRETTY_NAME="AlmaLinux 9.4 (practice)"
OS
mkdir -p /etc/rpm /srv/repo /root/base /etc/yum.repos.d
# RHEL's macros compress manual pages with bash; Debian's sh cannot run that script.
cat >/etc/rpm/macros <<'MACROS'
%__os_install_post bash /usr/lib/rpm/brp-compress
%_unitdir /usr/lib/systemd/system
%_libdir /usr/lib64
MACROS
cd /root/base
{
    cat <<'SPEC'
Name: practice-base
Version: 1
Release: 1
Summary: Placeholder for the base system
License: none
BuildArch: x86_64
AutoReqProv: no
Provides: /bin/sh /bin/bash /usr/bin/bash /usr/bin/sh /sbin/ldconfig /usr/sbin/ldconfig /usr/bin/pkg-config
Provides: rtld(GNU_HASH) systemd systemd-units pkgconfig libxslt
Provides: gcc make glibc-devel pkgconf-pkg-config tar gzip xz bzip2 autoconf automake libtool rpm-build cpio doxygen
Provides: libxml2-devel nss-devel openssl-devel zlib-devel lz4-devel libzstd-devel bzip2-devel xz-devel systemd-devel
Provides: groff lksctp-tools-devel
SPEC
    find /lib/*-linux-gnu /usr/lib/*-linux-gnu /lib64 -maxdepth 1 -name '*.so*' | /usr/lib/rpm/find-provides |
        sort -u | sed 's/^/Provides: /'
    printf '%%description\nPlaceholder for the base system.\n%%files\n'
} >base.spec
rpmbuild -bb --define '_rpmdir /srv/repo' base.spec >/var/log/base.log 2>&1 || { tail /var/log/base.log; exit 1; }
createrepo_c -q /srv/repo
printf '[local]\nname=local\nbaseurl=file:///srv/repo\ngpgcheck=0\nenabled=1\n' >/etc/yum.repos.d/local.repo
echo /usr/lib64 >/etc/ld.so.conf.d/lib64.conf
ldconfig
dnf -q -y install practice-base
"""


def dress(practice: PracticeCluster) -> None:
    """Convert bare nodes to RPM-based nodes. Only the first node gets the build tools."""
    names = [node.name for node in practice.nodes]

    def set_up(name: str) -> str:
        script = SETUP.replace("PACKAGES", BUILD_PACKAGES if name == names[0] else RUNTIME_PACKAGES)
        done = execute(practice.name, name, ["sh", "-euc", script], timeout=1200)
        assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")[-2000:]
        return name

    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(set_up, names))
