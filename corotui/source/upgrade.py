"""Replaces the packages of corosync on a node whose corosync is stopped, and keeps a way back.

The packages come from the distribution, or were built for nodes that run another corosync.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of, one_line
from corotui.conf.version import Version, version_or_none
from corotui.errors import CommandError, RefusedError, WorkError
from corotui.facts.model import NodeFacts
from corotui.messages.explain import explain_line
from corotui.messages.start_reasons import causal_lines
from corotui.prerequisites.packages import update_apt
from corotui.source.build_plan import PlatformPlan, plan_from_facts, upstream_version
from corotui.source.installation import COMPLETE_INSTALLATION, SENT
from corotui.source.package_managers import FOLDER, TRANSACTION_TIMEOUT, Apt, Dnf, error_summary, run_detached
from corotui.source.package_store import Package, PackageStore, checked_packages, send_packages
from corotui.source.recipe import job_keys, package_name
from corotui.source.releases import Release, options_from_cluster, read_manifest, select_releases
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

BUILT_COROSYNC = package_name("corosync")
"""The name of the Debian package that has a corosync built by corotui."""

_QUERY = RemoteScript(
    r"""
dpkg-query -W -f '${db:Status-Abbrev} ${source:Package} ${Package} ${Version} ${Corotui-Build}\n' 2>/dev/null |
    sed -n 's/^.[^nc]. *\(corotui-\)\{0,1\}\(libqb\|kronosnet\|corosync\) /\2 /p'
""",
    timeout=60.0,
    limit=1 << 20,
)
"""Prints "COMPONENT PACKAGE VERSION [BUILD]" for what is installed of corosync and its libraries."""


@dataclass(frozen=True, slots=True)
class InstalledPackage:
    """A package of corosync or its libraries on a node."""

    component: str
    """The component that it belongs to, such as "kronosnet"."""
    version: str
    """Version of the package."""
    build: str = ""
    """The key of the build if corotui built it."""


def find_builds(
    cluster: Cluster, facts: Mapping[str, NodeFacts], store: PackageStore, version: str = ""
) -> dict[str, tuple[Package, ...]]:
    """Returns the packages that were built for each node: of `version`, else of the one that cluster.toml means.

    Raises RefusedError if a platform has none, or has another package manager than apt; UsageError for a version that
    is not known.
    """
    options = options_from_cluster(cluster)
    releases = select_releases(read_manifest(), version or options.version, options.own_releases)
    platforms = plan_from_facts(facts, releases).platforms
    others = [name for kind in platforms if kind.package_format != "deb" for name in kind.nodes]
    if others:
        raise RefusedError(
            f"Packages that corotui built are replaced in a running ring with apt only, not on {', '.join(others)}.",
            next_step="`corotui stop`, `corotui build --install`, `corotui start`: the ring has no quorum meanwhile.",
        )
    packages = {kind.platform: _load(kind, releases, store) for kind in platforms}
    missing = [kind.platform.label for kind in platforms if not packages[kind.platform]]
    if missing:
        corosync = next(release.version for release in releases if release.component == "corosync")
        command = f"corotui build --corosync {corosync}" if version else "corotui build"
        raise RefusedError(
            f"corosync {corosync} is not built for {', '.join(missing)} yet.",
            next_step=f"`{command}` builds it and leaves the ring alone; then upgrade again.",
        )
    return {name: packages[kind.platform] for kind in platforms for name in kind.nodes}


def _load(kind: PlatformPlan, releases: Sequence[Release], store: PackageStore) -> tuple[Package, ...]:
    """The packages of a platform; () without any. A build may have taken libraries from the distribution."""
    for served in ((), ("libqb",), ("kronosnet",), ("libqb", "kronosnet")):
        built = [release for release in releases if release.component not in served]
        if packages := store.load_all(job_keys(built, kind.platform, kind.package_format)):
            return packages
    return ()


async def query_replaced(shell: Shell, packages: Sequence[Package]) -> dict[str, InstalledPackage]:
    """Returns what a node has installed of the components of these packages, by name."""
    components = {package.component for package in packages}
    installed = parse_installed((await _QUERY.run(shell)).expect().text)
    return {name: each for name, each in installed.items() if each.component in components}


def parse_installed(text: str) -> dict[str, InstalledPackage]:
    """Parses the answer of a node. Lines that are not understood are skipped."""
    installed = {}
    for line in lines_of(text):
        words = [one_line(word, limit=200) for word in line.split()]
        if len(words) in (3, 4):
            component, name, *rest = words
            installed[name] = InstalledPackage(component, *rest)
    return installed


def is_installed(packages: Sequence[Package], installed: Mapping[str, InstalledPackage]) -> bool:
    """Whether a node has exactly these builds."""
    nothing = InstalledPackage("", "")
    return all(installed.get(package.name, nothing).build == package.mark for package in packages)


KEPT = f"{FOLDER}/kept"
"""The folder of a node that holds its present packages while an upgrade goes on."""
_REFUSED, _BROKEN = 8, 9  # exit codes of _TRY; corosync ends with 8 where it refuses its configuration
_REMOVED = re.compile(r"^Remv ([^ ]+)")

# What dpkg-repack does: the files that are there, with the package's own control data. It needs no repository.
_KEEP_APT = RemoteScript(
    r"""
set -e
kept=$1
shift
rm -rf "$kept"
mkdir -p -m 0700 "$kept"
for name in "$@"; do
    root=$kept/root
    rm -rf "$root"
    mkdir -p -m 0755 "$root/DEBIAN"
    dpkg-query -L "$name" | while IFS= read -r file; do
        # /lib is a link to usr/lib on a merged /usr: dpkg keeps such a link where a package has a directory.
        if [ -d "$file" ]; then
            mkdir -p "$root$file"
        elif [ -L "$file" ] || [ -f "$file" ]; then
            mkdir -p "$root${file%/*}" && cp -a "$file" "$root$file"
        fi
    done
    dpkg-query -s "$name" |
        sed -e '/^Status:/d' -e '/^Config-Version:/d' -e '/^Conffiles:/,/^[^ ]/{/^Conffiles:/d;/^ /d}' \
        >"$root/DEBIAN/control"
    for part in preinst postinst prerm postrm conffiles triggers shlibs symbols; do
        for info in "/var/lib/dpkg/info/$name.$part" /var/lib/dpkg/info/"$name":*."$part"; do
            [ -f "$info" ] && cp -a "$info" "$root/DEBIAN/$part"
        done
    done
    # A file of the configuration that was removed by hand cannot be packed, and need not come back.
    if [ -f "$root/DEBIAN/conffiles" ]; then
        while IFS= read -r file; do [ -e "$root$file" ] && echo "$file"; done <"$root/DEBIAN/conffiles" \
            >"$root/DEBIAN/conffiles.new" || true
        mv "$root/DEBIAN/conffiles.new" "$root/DEBIAN/conffiles"
    fi
    # What the package has counts as what the distribution ships. A corosync.conf that is the same would seem unchanged,
    # and the next package would put its example there.
    dpkg-query -W -f '${Conffiles}\n' "$name" | while read -r file sum rest; do
        if [ -f "$root$file" ] && [ "$(md5sum <"$root$file" | cut -d ' ' -f 1)" != "$sum" ]; then
            echo "# changed on this node" >>"$root$file"
        fi
    done
    dpkg-deb --root-owner-group -b "$root" "$kept/$name.deb" >/dev/null
done
rm -rf "$kept/root"
""",
    timeout=300.0,
)
"""`keep FOLDER NAME...`: packs the installed packages into the folder, as NAME.deb."""

# Libraries that the upgrade brings along serve the new corosync here too, with their own loader if libc is among them.
# A build that always encrypts takes a file that names no cipher, and does not hear the others then.
_TRY = RemoteScript(
    r"""
tool=$1 conf=/etc/corosync/corosync.conf
shift
new=$(mktemp -d) && cd "$new" || exit 0
trap 'rm -rf "$new"' EXIT
{
    if [ "$tool" = apt ]; then
        for package in "$@"; do case $package in /*) ln -s "$package" . ;; esac; done
        names=$(apt-get -q -s install --no-install-recommends "$@" |
            sed -n '/ local-deb /!s/^Inst \([^ ]*\) .*(\([^ ]*\) .*/\1=\2/p')
        # shellcheck disable=SC2086
        [ -z "$names" ] || apt-get -q download $names
        for package in ./*.deb; do dpkg-deb -x "$package" .; done
    else
        folder=--destdir
        [ "$tool" = dnf ] || folder=--downloaddir
        "$tool" -q -y install --downloadonly "$folder=$new" "$@"
        for package in ./*.rpm; do rpm2cpio "$package" | cpio -idm; done
    fi
} >/dev/null 2>&1 </dev/null
[ -x usr/sbin/corosync ] || exit 0
libraries=$(find "$new" -name '*.so.*' -exec dirname {} + | sort -u | paste -s -d :)
loader=$(find "$new" -type f -name 'ld-*.so.*')
said=$(LD_LIBRARY_PATH=$libraries $loader usr/sbin/corosync -v 2>&1 </dev/null) || { printf '%s\n' "$said"; exit 9; }
case $said in
    *enforce_encryption*) grep -Eq '^[[:space:]]*(crypto_cipher|secauth)[[:space:]]*:' "$conf" || {
        echo 'corosync is compiled to require enabled encryption'
        exit 8
    } ;;
esac
case $said in *"'2."*) how=variable ;; *) how=option ;; esac
said=$(test_config 60 "$conf" "$how" env LD_LIBRARY_PATH="$libraries" $loader usr/sbin/corosync)
[ $? -eq 8 ] || exit 0
printf '%s\n' "$said"
exit 8
""",
    timeout=300.0,
)
"""`try TOOL PACKAGE...`: asks a corosync that is not installed about the node's file. 8: the node would not be in the
ring; 9: corosync does not run. Packages are what the tool is told to install: names with their version, or files."""


async def try_packages(shell: Shell, tool: str, version: str, packages: Sequence[str]) -> None:
    """Raises RefusedError if the corosync in these packages does not run on the node, or does not take its ring."""
    tried = await _TRY.run(shell, tool, *packages)
    lines = causal_lines(lines_of(tried.text))
    known = explain_line(lines[0]) if lines else None
    why = excerpt(known.sentence if known else " ".join(lines).strip(), 300)
    if tried.exit_code == _BROKEN:
        what = f"The corosync {version} that is offered does not run there: {why or 'it gives no reason'}"
        next_step = "Its package is broken, or lacks a library. `--to` chooses another version."
    elif tried.exit_code == _REFUSED:
        what = f"corosync {version} does not take this ring{why and ': '}{why}"
        next_step = f"`corotui conf check --corosync {upstream_version(version)}` says more."
        if known and known.message.key in ("encryption-required", "knet-required"):
            next_step = "`corotui ready --apply` changes the ring."
    else:
        return
    raise RefusedError(what, node=shell.node, changed=_UNCHANGED, next_step=next_step)


@dataclass(frozen=True, slots=True)
class PackageSwap:
    """The packages of one node that an upgrade replaces while its corosync is stopped."""

    tool: str
    """The node's package tool, one of TOOLS."""
    service_manager: ServiceManager
    """What starts its services: its packages are kept from doing so."""
    before: Mapping[str, str]
    """Name -> version of what is installed and replaced: corosync and its libraries."""
    after: str
    """The version of corosync's package afterwards."""
    built: tuple[Package, ...] = ()
    """Packages that corotui built and that are installed; () for those of the node's repositories."""
    store: str = ""
    """The folder of the PackageStore on this machine that has them."""

    @property
    def version_before(self) -> str:
        """The version of corosync's package now."""
        return self.before[self._name_before]

    @property
    def _name_before(self) -> str:
        return next(name for name in (BUILT_COROSYNC, "corosync") if name in self.before)

    @property
    def _words(self) -> list[str]:
        """What apt is told to install: files of the node, or names with their version."""
        return [f"{SENT}/{each.file}" for each in self.built] or [f"{name}={self.after}" for name in self.before]

    @property
    def install_line(self) -> str:
        """The command that installs the new packages."""
        if self.tool == "apt":
            line = self._masked(Apt().install(self._words))
            return checked_packages(self.built, SENT, line) if self.built else line
        return Dnf(self.tool).restore((), dict.fromkeys(self.before, self.after))

    @property
    def back_line(self) -> str:
        """The command that brings the earlier packages back."""
        if self.tool == "apt":
            return self._masked(Apt().install([*self._kept_files, *self._unwanted]))
        return Dnf(self.tool).restore((), self.before)

    @property
    def _kept_files(self) -> list[str]:
        return [f"{KEPT}/{name}.deb" for name in self.before]

    @property
    def _unwanted(self) -> list[str]:
        """The new packages that have no predecessor of their name, as apt removes them: with a "-" behind the name."""
        return [f"{each.name}-" for each in self.built if each.name not in self.before]

    def _masked(self, line: str) -> str:
        """The maintainer scripts of Debian start the service after an upgrade, also one that was stopped."""
        if self.service_manager is not ServiceManager.SYSTEMD:
            return f"RUNLEVEL=1 {line}"
        unmask = "systemctl --runtime unmask corosync.service"
        return f"systemctl --runtime mask corosync.service && {{ {line}; code=$?; {unmask}; (exit $code); }}"

    async def prepare(self, shell: Shell) -> None:
        """Keeps the present packages, fetches or sends the new ones and rehearses both ways. The node runs as before.

        Raises WorkError if one of that fails, or if other packages would go with the earlier ones.
        """
        if self.tool != "apt":
            packages = [f"{name}-{self.after}" for name in self.before]
            await self._rehearse(shell, Dnf(self.tool).dry_run(packages))
            await try_packages(shell, self.tool, self.after, packages)
            return
        kept = await _KEEP_APT.run(shell, KEPT, *self.before)
        if not kept.ok:
            raise _not_prepared(shell, f"The present packages could not be kept: {kept.error_text.strip()[-300:]}")
        if self.built:
            await send_packages(shell, PackageStore(Path(self.store)), self.built, SENT)
        await self._rehearse(shell, Apt().dry_run(self._kept_files))
        rehearsed = await self._rehearse(shell, Apt().dry_run(self._words))
        removed = {match[1] for line in lines_of(rehearsed) if (match := _REMOVED.match(line))}
        others = sorted(removed - set(self.before))
        if others:
            raise _not_prepared(shell, f"The package manager would remove {one_line(', '.join(others), limit=300)} too")
        # Also what built packages depend on is on the node before its corosync is stopped.
        await self._rehearse(shell, Apt().install(self._words).replace(" install ", " install --download-only ", 1))
        await try_packages(shell, self.tool, self.after, self._words)

    async def _rehearse(self, shell: Shell, line: str) -> str:
        result = await shell.run(line, privileged=True, timeout=TRANSACTION_TIMEOUT)
        if not result.ok:
            why = error_summary(f"{result.text}\n{result.error_text}")
            raise _not_prepared(shell, f"The package manager would not install it: {why}")
        return result.text

    async def install(self, shell: Shell) -> None:
        """Installs the new packages. Raises WorkError if corosync is not of the new version then."""
        await self._install(shell, self.install_line, BUILT_COROSYNC if self.built else self._name_before, self.after)

    async def bring_back(self, shell: Shell) -> None:
        """Installs the earlier packages. Raises WorkError if corosync is not of the earlier version then."""
        await self._install(shell, self.back_line, self._name_before, self.version_before)

    async def _install(self, shell: Shell, line: str, package: str, version: str) -> None:
        try:
            await run_detached(shell, f"{{ {line}\n}} && {{ {COMPLETE_INSTALLATION}; }}")
        except CommandError as failed:
            why = error_summary(failed.output)
            raise WorkError(
                f"corosync {version} could not be installed: {why}", node=shell.node, changed=""
            ) from failed
        query = _INSTALLED_APT if self.tool == "apt" else _INSTALLED_RPM
        found = (await shell.run(f"{query} {package}", privileged=True, timeout=60)).text.strip()
        if found != version:
            what = one_line(found, limit=100) or "none"
            raise WorkError(f"corosync {version} was installed, and {what} is there", node=shell.node, changed="")

    async def forget_kept(self, shell: Shell) -> None:
        """Removes the packages that `prepare` kept and sent, and the logs of the package manager."""
        folders = f"{KEPT} {SENT} {FOLDER}/run"
        await shell.run(f"rm -rf -- {folders}; rmdir {FOLDER} 2>/dev/null; :", privileged=True)

    def to_json(self) -> dict[str, object]:
        """Returns it as one JSON object."""
        return asdict(self)

    @classmethod
    def from_json(cls, saved: Mapping[str, Any]) -> PackageSwap:  # Any: JSON that `to_json` made
        """Returns it again. Journals of earlier releases have no `built`."""
        return cls(
            saved["tool"],
            ServiceManager(saved["service_manager"]),
            dict(saved["before"]),
            saved["after"],
            tuple(Package(**each) for each in saved.get("built", ())),
            saved.get("store", ""),
        )


_INSTALLED_APT = "dpkg-query -W -f '${Version}'"
_INSTALLED_RPM = "rpm -q --qf '%{VERSION}-%{RELEASE}'"


_UNCHANGED = "Nothing was installed."


def _not_prepared(shell: Shell, what: str) -> WorkError:
    return WorkError(what, node=shell.node, changed=_UNCHANGED)


TOOLS = ("apt", "dnf", "yum")
"""Package tools with which packages can be replaced and put back."""

# ${source:Package}: corosync's own libraries have its version and come and go with it. [^nc]: a package that was left
# unpacked is there, too.
# One apt-cache for all packages: each one reads the lists of all repositories anew.
QUERY_APT = RemoteScript(
    r"""
format='${db:Status-Abbrev} ${source:Package} ${Package} ${Version}\n'
found=$(limit 10 dpkg-query -W -f "$format") || [ $? -ne 124 ] || exit 124
found=$(printf '%s\n' "$found" | sed -n 's/^.[^nc]. *corosync \([^ ]*\) \([^ ]*\)$/installed \1 \2/p')
[ -n "$found" ] || exit 0
printf '%s\n' "$found"
# shellcheck disable=SC2046
offered=$(limit 30 apt-cache madison $(printf '%s\n' "$found" | cut -d ' ' -f 2)) || [ $? -ne 124 ] || exit 124
printf '%s\n' "$offered" | sed -n 's/^ *\([^ |]*\) *| *\([^ |]*\) *|.*/available \1 \2/p'
""",
    timeout=60.0,
    limit=1 << 20,
)
_QUERY_RPM = RemoteScript(
    r"""
tool=$2
rpm -qa --qf '%{SOURCERPM} %{NAME} %{VERSION}-%{RELEASE}\n' |
    sed -n 's/^corosync-[0-9][^ ]* \([^ ]*\) \([^ ]*\)$/installed \1 \2/p'
for name in $(rpm -qa --qf '%{SOURCERPM} %{NAME}\n' | sed -n 's/^corosync-[0-9][^ ]* \([^ ]*\)$/\1/p'); do
    "$tool" -q list --showduplicates "$name" 2>/dev/null |
        sed -n 's/^\([^ ]*\)\.[^. ]* *\([^ ]*\) .*/available \1 \2/p' | sed 's/ [0-9]*:/ /' | tac
done
""",
    timeout=180.0,
    limit=1 << 20,
    name="versions",
)


@dataclass(frozen=True, slots=True)
class PackageVersions:
    """The packages of corosync on a node."""

    installed: Mapping[str, str] = field(default_factory=dict)
    """Name -> version, of corosync and of its own libraries."""
    available: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Name -> versions that the repositories offer, the newest first."""

    @property
    def version(self) -> str:
        """The version of the package corosync, "" if there is none."""
        return self.installed.get("corosync", "")

    def complete(self) -> tuple[str, ...]:
        """Returns the versions that the repositories have of each installed package, the newest first."""
        offered = self.available.get("corosync", ())
        return tuple(
            version for version in offered if all(version in self.available.get(name, ()) for name in self.installed)
        )


def parse_versions(text: str) -> PackageVersions:
    """Parses the answer of a query. Lines that are not understood are skipped."""
    installed: dict[str, str] = {}
    available: dict[str, list[str]] = {}
    for line in lines_of(text):
        words = [one_line(word, limit=200) for word in line.split()]
        if len(words) != 3:
            continue
        if words[0] == "installed":
            installed[words[1]] = words[2]
        elif words[0] == "available" and words[2] not in available.setdefault(words[1], []):
            available[words[1]].append(words[2])
    return PackageVersions(installed, {name: tuple(versions) for name, versions in available.items()})


async def query_versions(facts: NodeFacts, shell: Shell) -> PackageVersions:
    """Refreshes the lists of the node's repositories and returns what is installed and offered there.

    Raises RefusedError for a package tool that cannot put packages back.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        raise RefusedError(
            f"Packages of {tool or 'this system'} are not upgraded by corotui",
            node=shell.node,
            next_step="Upgrade there by hand, a node at a time, then `corotui restart NODE`.",
        )
    if tool == "apt":
        await shell.run(update_apt("corosync"), privileged=True, timeout=TRANSACTION_TIMEOUT)
        return parse_versions((await QUERY_APT.run(shell)).expect().text)
    return parse_versions((await _QUERY_RPM.run(shell, tool)).expect().text)


_NEXT = Version(3, 2)


async def ask_offer(facts: NodeFacts, shell: Shell) -> str:
    """Returns the corosync 3.2 or later that a node can get, by the package lists that it has; "" for none.

    Raises RefusedError if the node's ring would lose the node with it.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        return ""
    versions = parse_versions((await (QUERY_APT.run(shell) if tool == "apt" else _QUERY_RPM.run(shell, tool))).text)
    offered = next(iter(versions.complete()), "")
    release = version_or_none(upstream_version(offered))
    if release is None or release < _NEXT or offered == versions.version:
        return ""
    sign = "=" if tool == "apt" else "-"
    await try_packages(shell, tool, offered, [f"{name}{sign}{offered}" for name in versions.installed])
    return offered
