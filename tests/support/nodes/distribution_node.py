"""Make a practice node of Debian unstable, which has all package managers, act as another distribution."""

from collections.abc import Collection
from shlex import quote

from corotui.practice import PracticeCluster, execute
from tests.support.nodes.distribution_layouts import UNRELATED, Layout

NODE = "node1"
_ROOT = "/srv/repositories"
# The daemon, its tools and its libraries are unpacked, so that test packages can take their place.
_SET_UP = r"""
export DEBIAN_FRONTEND=noninteractive
cd /var/cache/apt/archives
libraries=$(dpkg-deb -f corosync_*.deb Depends | tr , '\n' | awk '/^ *lib/ { print $1 }')
install="apt-get -q -y --no-install-recommends install dnf dnf5 zypper rpm createrepo-c cpio $libraries"
$install >/dev/null 2>&1 || { apt-get -q update && $install; } >/dev/null
own=$(dpkg-query -W -f '${source:Package} ${Package}\n' | sed -n 's/^corosync //p')
cp -a $(dpkg -L $own | grep '/lib.*[.]so[.]') /usr/local/lib
dpkg --purge $own >/dev/null
ldconfig
dpkg-deb -x corosync_*.deb /var/tmp/corosync
mkdir -p /usr/local/libexec /var/lib/corosync /var/log/corosync /etc/corosync
mkdir -p /etc/yum.repos.d /etc/zypp/repos.d /etc/rpm
mv /var/tmp/corosync/usr/sbin/corosync /usr/local/libexec
cp /var/tmp/corosync/usr/sbin/* /usr/sbin
cp /var/tmp/corosync/usr/lib/systemd/system/corosync.service /etc/systemd/system
printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/pacemaker.service
systemctl daemon-reload
cp -L /usr/bin/dnf /usr/local/libexec/dnf
# Older releases of rpm verify no signatures by default.
printf '%%_pkgverify_level digest\n%%__os_install_post %%{nil}\n' >/etc/rpm/macros
rm -f /etc/os-release /etc/apt/apt.conf.d/70debconf
dpkg-query -W -f '${Package}\n' >/var/tmp/own-packages
mkdir -p /srv/repositories
systemd-run -q --unit repositories python3 -m http.server --bind 127.0.0.1 --directory /srv/repositories 8099
until python3 -c 'import socket; socket.create_connection(("127.0.0.1", 8099))' 2>/dev/null; do sleep 0.2; done
"""
_RESET = r"""
systemctl disable --now corosync pacemaker 2>/dev/null
systemctl reset-failed
added=$(dpkg-query -W -f '${Package}\n' | grep -vxFf /var/tmp/own-packages) && dpkg --purge $added >/dev/null
added=$(rpm -qa) && [ -n "$added" ] && rpm -e $added
rm -rf /etc/corosync/* /var/lib/corosync/* /var/lib/corotui* /srv/repositories/* /etc/yum.repos.d/* /usr/bin/dnf
"""
_PROGRAMS = {"/usr/sbin/corosync": 'exec /usr/local/libexec/corosync "$@"'}
_UPDATED = ("3.1.7", "2.1.6", "4.10.0", "2.0.6")
"""The versions of the packages that get an update."""


def run(practice: PracticeCluster, script: str, timeout: float = 120) -> str:
    """Run a script as root, and return its output. It must succeed."""
    done = execute(practice.name, NODE, ["sh", "-euc", script], timeout=timeout)
    assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")[-3000:]
    return done.stdout.decode()


def set_up(practice: PracticeCluster) -> None:
    run(practice, _SET_UP, timeout=900)


def become(practice: PracticeCluster, layout: Layout) -> None:
    """Make the node a new machine of the distribution, without the extensions."""
    dnf = "/usr/bin/dnf5" if layout.tool == "dnf5" else "/usr/local/libexec/dnf"
    # RHEL sets best and skip_if_unavailable like this. A plugin of Debian's dnf5 would offer every installed package.
    settings = "[main]\nplugins=0\ngpgcheck=0\nbest=True\nskip_if_unavailable=False\n"
    lines = [_RESET, f"ln -s {dnf} /usr/bin/dnf", _write("/etc/dnf/dnf.conf", settings)]
    lines += [
        _write("/etc/os-release", f"{layout.os_release}\nPRETTY_NAME=Test"),
        "mkdir -p /etc/dnf/vars; echo 9 >/etc/dnf/vars/releasever",
    ]
    run(practice, "\n".join(lines))
    publish(practice, layout, release=1)
    configure(practice, layout, layout.enabled, layout.disabled)


def configure(
    practice: PracticeCluster, layout: Layout, enabled: Collection[str], disabled: Collection[str] = ()
) -> None:
    """Replace the node's repositories, and remove its cached lists."""
    lines = ["rm -rf /var/cache/dnf/* /var/cache/libdnf5/* /var/cache/zypp/* /var/lib/apt/lists/*"]
    if layout.tool == "apt":
        sources = "".join(f"deb [trusted=yes] file:{_ROOT}/{name} ./\n" for name in enabled)
        lines.append(_write("/etc/apt/sources.list", sources))
    else:
        own = "autorefresh=1\ngpgcheck=0" if layout.tool == "zypper" else "proxy=_none_"
        text = "".join(
            f"[{name}]\nname={name}\nbaseurl=http://127.0.0.1:8099/{name}\nenabled={int(name in enabled)}\n{own}\n"
            for name in (*enabled, *disabled)
        )
        folder = "/etc/zypp/repos.d" if layout.tool == "zypper" else "/etc/yum.repos.d"
        lines.append(_write(f"{folder}/test.repo", text))
    run(practice, "\n".join(lines))


def publish(practice: PracticeCluster, layout: Layout, release: int) -> None:
    """Add a release of the packages to the repositories. A later release updates only some packages."""
    lines = [f"cd {_ROOT}"]
    for repository, packages in layout.repositories.items():
        chosen = [package.split() for package in packages]
        if release > 1:
            chosen = [words for words in chosen if words[0] == UNRELATED or set(words) & set(_UPDATED)]
        build = _debs if layout.tool == "apt" else _rpms
        lines.append(f"mkdir -p {repository}; cd {repository}\n{build(chosen, release)}\ncd ..")
    # An expired cache takes the place of waiting.
    lines.append("rm -rf /var/cache/dnf/* /var/cache/libdnf5/* /var/cache/zypp/raw/* /var/cache/zypp/solv/*")
    run(practice, "\n".join(lines))


def _write(path: str, text: str) -> str:
    return f"printf '%s\\n' {quote(text)} >{path}"


def _values(words: list[str], key: str) -> list[str]:
    return [word.removeprefix(f"{key}:") for word in words if word.startswith(f"{key}:")]


def _version(words: list[str]) -> str:
    return next((word for word in words[1:] if word[0].isdigit()), "99")  # no installed package breaks that


def _program(root: str, path: str) -> str:
    script = f"#!/bin/sh\n{_PROGRAMS.get(path, 'exit 1')}"
    return f"mkdir -p {root}/usr/sbin; {_write(root + path, script)}; chmod 755 {root}{path}"


def _debs(packages: list[list[str]], release: int) -> str:
    lines = []
    for words in packages:
        version = f"{_version(words)}-{release}"
        fields = {
            "Package": words[0],
            "Version": version,
            "Architecture": "all",
            "Maintainer": "nobody",
            "Depends": ", ".join(_values(words, "needs")),
            "Replaces": ", ".join(_values(words, "replaces")),
            "Description": "Test package",
        }
        control = "\n".join(f"{name}: {value}" for name, value in fields.items() if value)
        file = f"{words[0]}_{version}.deb"
        lines += ["rm -rf root; mkdir -p root/DEBIAN", _write("root/DEBIAN/control", control)]
        lines += [_program("root", path) for path in _values(words, "file")]
        lines.append(f"dpkg-deb -Znone -b root {file} >/dev/null")
        index = f"Filename: ./{file}\\nSize: %s\\nSHA256: %.64s\\n\\n"
        lines.append(
            f"{{ cat root/DEBIAN/control; printf '{index}' $(stat -c %s {file}) \"$(sha256sum {file})\"; }} >>Packages"
        )
    return "\n".join(lines)


def _rpms(packages: list[list[str]], release: int) -> str:
    """One spec file builds many packages. corosync and its libraries have their own, because `upgrade` relies on it."""
    own = [words for words in packages if _version(words) == "3.1.7"]
    others = [words for words in packages if words not in own]
    lines = []
    for source, members in (("corosync", own), ("others", others)):
        if members:
            lines.append(_write("test.spec", _spec(source, members, release)))
            lines.append('rpmbuild --quiet -bb --define "_rpmdir $PWD" test.spec >/dev/null')
    return "\n".join([*lines, "createrepo_c -q ."])


def _spec(source: str, packages: list[list[str]], release: int) -> str:
    def header(words: list[str]) -> list[str]:
        version = _version(words)
        lines = [f"Version: {version}", f"Release: {release}", "Summary: Test package", "AutoReqProv: no"]
        lines += [f"Requires: {name}" for name in _values(words, "needs")]
        lines += [f"Requires: {name} = {version}-{release}" for name in _values(words, "same")]
        return lines + [f"Provides: {name}" for name in _values(words, "provides")]

    main = next((words for words in packages if words[0] == source), [source, _version(packages[0])])
    lines = [f"Name: {source}", "License: none", *header(main), "%description"]
    for words in packages:
        if words is not main:
            lines += [f"%package -n {words[0]}", *header(words), f"%description -n {words[0]}"]
    lines.append("%install")
    lines += [
        _program("%{buildroot}", path).replace("%s", "%%s") for words in packages for path in _values(words, "file")
    ]
    for words in packages:
        lines += [f"%files -n {words[0]}", *_values(words, "file")]
    return "\n".join(lines)
