"""Replace the corosync packages on a node while corosync is stopped, and keep the old packages for a rollback.

The new packages come from the distribution's repositories or from `corotui build`.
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
"""The name of the Debian package that corotui builds for corosync."""

_QUERY = RemoteScript(
    r"""
dpkg-query -W -f '${db:Status-Abbrev} ${source:Package} ${Package} ${Version} ${Corotui-Build}\n' 2>/dev/null |
    sed -n 's/^.[^nc]. *\(corotui-\)\{0,1\}\(libqb\|kronosnet\|corosync\) /\2 /p'
""",
    timeout=60.0,
    limit=1 << 20,
)
"""Prints "COMPONENT PACKAGE VERSION [BUILD]" for each installed package of corosync and its libraries."""


@dataclass(frozen=True, slots=True)
class InstalledPackage:
    """A package of corosync or its libraries on a node."""

    component: str
    """The component that the package belongs to, such as "kronosnet"."""
    version: str
    build: str = ""
    """The build key if corotui built the package, otherwise ""."""


def find_builds(
    cluster: Cluster, facts: Mapping[str, NodeFacts], store: PackageStore, version: str = ""
) -> dict[str, tuple[Package, ...]]:
    """Return the built packages for each node, for `version` or else for the version selected in cluster.toml.

    Raises RefusedError if a platform has no built packages or does not use apt, and UsageError for an unknown version.
    """
    options = options_from_cluster(cluster)
    releases = select_releases(read_manifest(), version or options.version, options.own_releases)
    platforms = plan_from_facts(facts, releases).platforms
    others = [name for target in platforms if target.package_format != "deb" for name in target.nodes]
    if others:
        raise RefusedError(
            f"A rolling upgrade to packages built by corotui requires apt, which is not used on {', '.join(others)}.",
            next_step="Run `corotui stop`, `corotui build --install` and `corotui start`. "
            "The cluster will have no quorum until it is started again.",
        )
    packages = {target.platform: _load(target, releases, store) for target in platforms}
    missing = [target.platform.label for target in platforms if not packages[target.platform]]
    if missing:
        corosync = next(release.version for release in releases if release.component == "corosync")
        command = f"corotui build --corosync {corosync}" if version else "corotui build"
        raise RefusedError(
            f"corosync {corosync} has not been built for {', '.join(missing)}.",
            next_step=f"Run `{command}`, which does not affect the running cluster, then repeat the upgrade.",
        )
    return {name: packages[target.platform] for target in platforms for name in target.nodes}


def _load(target: PlatformPlan, releases: Sequence[Release], store: PackageStore) -> tuple[Package, ...]:
    """Return the built packages for a platform from the local store, or () if there are none.

    Builds that used the distribution's libqb or kronosnet are also found.
    """
    for from_distribution in ((), ("libqb",), ("kronosnet",), ("libqb", "kronosnet")):
        built = [release for release in releases if release.component not in from_distribution]
        if packages := store.load_all(job_keys(built, target.platform, target.package_format)):
            return packages
    return ()


async def query_replaced(shell: Shell, packages: Sequence[Package]) -> dict[str, InstalledPackage]:
    """Return the node's installed packages that belong to the same components as `packages`, by name."""
    components = {package.component for package in packages}
    installed = parse_installed((await _QUERY.run(shell)).expect().text)
    return {name: package for name, package in installed.items() if package.component in components}


def parse_installed(text: str) -> dict[str, InstalledPackage]:
    """Parse the output of _QUERY, skipping malformed lines."""
    installed = {}
    for line in lines_of(text):
        words = [one_line(word, limit=200) for word in line.split()]
        if len(words) in (3, 4):
            component, name, *rest = words
            installed[name] = InstalledPackage(component, *rest)
    return installed


def is_installed(packages: Sequence[Package], installed: Mapping[str, InstalledPackage]) -> bool:
    """True if every package in `packages` is installed with the same build ID."""
    nothing = InstalledPackage("", "")
    return all(installed.get(package.name, nothing).build == package.mark for package in packages)


KEPT = f"{FOLDER}/kept"
"""The directory on a node that holds copies of the old packages during an upgrade."""
# Exit codes of _TRY. corosync itself exits with 8 if it rejects its configuration.
_REFUSED = 8
_BROKEN = 9
_REMOVED = re.compile(r"^Remv ([^ ]+)")

# Repack the installed files with the package's control data, as dpkg-repack does. This needs no repository.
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
        # With a merged /usr, /lib is a link to usr/lib. dpkg keeps such a link if the package contains a directory.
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
    # A manually removed configuration file cannot be packed and does not need to be restored.
    if [ -f "$root/DEBIAN/conffiles" ]; then
        while IFS= read -r file; do [ -e "$root$file" ] && echo "$file"; done <"$root/DEBIAN/conffiles" \
            >"$root/DEBIAN/conffiles.new" || true
        mv "$root/DEBIAN/conffiles.new" "$root/DEBIAN/conffiles"
    fi
    # dpkg treats the packaged file as the distribution's default. If the node's corosync.conf were identical to it,
    # dpkg would consider the file unmodified and the next package would replace it with its example.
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
"""Arguments: FOLDER NAME... Repacks each installed package as FOLDER/NAME.deb."""

# The new corosync runs with the libraries that the upgrade would install, and with their loader if libc is included.
# A build that enforces encryption accepts a file without a cipher, but then cannot communicate with the other nodes.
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
output=$(LD_LIBRARY_PATH=$libraries $loader usr/sbin/corosync -v 2>&1 </dev/null) ||
    { printf '%s\n' "$output"; exit 9; }
case $output in
    *enforce_encryption*) grep -Eq '^[[:space:]]*(crypto_cipher|secauth)[[:space:]]*:' "$conf" || {
        echo 'corosync is compiled to require enabled encryption'
        exit 8
    } ;;
esac
case $output in *"'2."*) how=variable ;; *) how=option ;; esac
output=$(test_config 60 "$conf" "$how" env LD_LIBRARY_PATH="$libraries" $loader usr/sbin/corosync)
[ $? -eq 8 ] || exit 0
printf '%s\n' "$output"
exit 8
""",
    timeout=300.0,
)
"""Arguments: TOOL PACKAGE... Tests the node's corosync.conf with the new corosync, without installing it.

Each PACKAGE is a name with a version, or a file. Exits with 8 if the node could not join the cluster, and with 9 if the
new corosync cannot run.
"""


async def check_new_corosync(shell: Shell, tool: str, version: str, packages: Sequence[str]) -> None:
    """Raise RefusedError if the corosync in these packages cannot run on the node or rejects its configuration."""
    result = await _TRY.run(shell, tool, *packages)
    lines = causal_lines(lines_of(result.text))
    known = explain_line(lines[0]) if lines else None
    reason = excerpt(known.sentence if known else " ".join(lines).strip(), 300)
    if result.exit_code == _BROKEN:
        what = f"corosync {version} cannot run on this node: {reason or 'no reason was printed'}"
        next_step = "The package is broken or a library is missing. Use `--to` to choose another version."
    elif result.exit_code == _REFUSED:
        what = f"corosync {version} rejects the cluster's configuration"
        if reason:
            what += f": {reason}"
        next_step = f"Run `corotui conf check --corosync {upstream_version(version)}` for details."
        if known and known.message.key in ("encryption-required", "knet-required"):
            next_step = "Run `corotui ready --apply` to update the configuration."
    else:
        return
    raise RefusedError(what, node=shell.node, changed=_UNCHANGED, next_step=next_step)


@dataclass(frozen=True, slots=True)
class PackageSwap:
    """The packages of one node that an upgrade replaces while its corosync is stopped."""

    tool: str
    """The node's package tool, one of TOOLS."""
    service_manager: ServiceManager
    """The node's service manager, which is used to prevent the packages from starting corosync."""
    before: Mapping[str, str]
    """The installed versions of the corosync and library packages to be replaced, by name."""
    after: str
    """The version of the corosync package after the upgrade."""
    built: tuple[Package, ...] = ()
    """The built packages to install, or () to install from the node's repositories."""
    store: str = ""
    """The local PackageStore directory that contains the built packages."""

    @property
    def version_before(self) -> str:
        """The version of the corosync package before the upgrade."""
        return self.before[self._name_before]

    @property
    def _name_before(self) -> str:
        return next(name for name in (BUILT_COROSYNC, "corosync") if name in self.before)

    @property
    def _install_arguments(self) -> list[str]:
        """The arguments for `apt-get install`: files on the node, or package names with versions."""
        return [f"{SENT}/{package.file}" for package in self.built] or [f"{name}={self.after}" for name in self.before]

    @property
    def install_line(self) -> str:
        """The command that installs the new packages."""
        if self.tool == "apt":
            line = self._masked(Apt().install(self._install_arguments))
            return checked_packages(self.built, SENT, line) if self.built else line
        return Dnf(self.tool).restore((), dict.fromkeys(self.before, self.after))

    @property
    def rollback_line(self) -> str:
        """The command that reinstalls the old packages."""
        if self.tool == "apt":
            return self._masked(Apt().install([*self._kept_files, *self._unwanted]))
        return Dnf(self.tool).restore((), self.before)

    @property
    def _kept_files(self) -> list[str]:
        return [f"{KEPT}/{name}.deb" for name in self.before]

    @property
    def _unwanted(self) -> list[str]:
        """The new packages that a rollback must remove, each with the "-" suffix that apt-get uses for removal."""
        return [f"{package.name}-" for package in self.built if package.name not in self.before]

    def _masked(self, line: str) -> str:
        """Wrap the command `line` so that Debian's maintainer scripts cannot start corosync.

        By default, these scripts start the service even if it was stopped before the upgrade.
        """
        if self.service_manager is not ServiceManager.SYSTEMD:
            return f"RUNLEVEL=1 {line}"
        unmask = "systemctl --runtime unmask corosync.service"
        return f"systemctl --runtime mask corosync.service && {{ {line}; code=$?; {unmask}; (exit $code); }}"

    async def prepare(self, shell: Shell) -> None:
        """Save the old packages, download or upload the new ones, and dry-run both the upgrade and the rollback.

        corosync keeps running. Raises WorkError if a step fails or if the upgrade would remove other packages.
        """
        if self.tool != "apt":
            packages = [f"{name}-{self.after}" for name in self.before]
            await self._run_preparation(shell, Dnf(self.tool).dry_run(packages))
            await check_new_corosync(shell, self.tool, self.after, packages)
            return
        kept = await _KEEP_APT.run(shell, KEPT, *self.before)
        if not kept.ok:
            raise _not_prepared(shell, f"Could not save the old packages: {kept.error_text.strip()[-300:]}")
        if self.built:
            await send_packages(shell, PackageStore(Path(self.store)), self.built, SENT)
        await self._run_preparation(shell, Apt().dry_run(self._kept_files))
        dry_run_output = await self._run_preparation(shell, Apt().dry_run(self._install_arguments))
        removed = {match[1] for line in lines_of(dry_run_output) if (match := _REMOVED.match(line))}
        others = sorted(removed - set(self.before))
        if others:
            names = one_line(", ".join(others), limit=300)
            raise _not_prepared(shell, f"The upgrade would also remove these packages: {names}")
        # Download all packages and dependencies before corosync is stopped.
        await self._run_preparation(
            shell, Apt().install(self._install_arguments).replace(" install ", " install --download-only ", 1)
        )
        await check_new_corosync(shell, self.tool, self.after, self._install_arguments)

    async def _run_preparation(self, shell: Shell, line: str) -> str:
        result = await shell.run(line, privileged=True, timeout=TRANSACTION_TIMEOUT)
        if not result.ok:
            reason = error_summary(f"{result.text}\n{result.error_text}")
            raise _not_prepared(shell, f"The package manager rejected the packages: {reason}")
        return result.text

    async def install(self, shell: Shell) -> None:
        """Install the new packages. Raises WorkError if corosync does not have the new version afterwards."""
        await self._install(shell, self.install_line, BUILT_COROSYNC if self.built else self._name_before, self.after)

    async def roll_back(self, shell: Shell) -> None:
        """Reinstall the old packages. Raises WorkError if corosync does not have the old version afterwards."""
        await self._install(shell, self.rollback_line, self._name_before, self.version_before)

    async def _install(self, shell: Shell, line: str, package: str, version: str) -> None:
        try:
            await run_detached(shell, f"{{ {line}\n}} && {{ {COMPLETE_INSTALLATION}; }}")
        except CommandError as failed:
            reason = error_summary(failed.output)
            raise WorkError(f"Could not install corosync {version}: {reason}", node=shell.node, changed="") from failed
        query = _INSTALLED_APT if self.tool == "apt" else _INSTALLED_RPM
        found = (await shell.run(f"{query} {package}", privileged=True, timeout=60)).text.strip()
        if found != version:
            actual = one_line(found, limit=100) or "no version"
            what = f"Expected corosync {version} after the installation, but found {actual}."
            raise WorkError(what, node=shell.node, changed="")

    async def clean_up(self, shell: Shell) -> None:
        """Remove the packages that `prepare` saved and uploaded, and the package manager logs."""
        folders = f"{KEPT} {SENT} {FOLDER}/run"
        await shell.run(f"rm -rf -- {folders}; rmdir {FOLDER} 2>/dev/null; :", privileged=True)

    def to_json(self) -> dict[str, object]:
        return asdict(self)

    @classmethod
    def from_json(cls, saved: Mapping[str, Any]) -> PackageSwap:  # Any: JSON written by `to_json`
        """Decode the output of `to_json`. Journals written by earlier releases have no `built` key."""
        return cls(
            saved["tool"],
            ServiceManager(saved["service_manager"]),
            dict(saved["before"]),
            saved["after"],
            tuple(Package(**package) for package in saved.get("built", ())),
            saved.get("store", ""),
        )


_INSTALLED_APT = "dpkg-query -W -f '${Version}'"
_INSTALLED_RPM = "rpm -q --qf '%{VERSION}-%{RELEASE}'"


_UNCHANGED = "Nothing was installed."


def _not_prepared(shell: Shell, what: str) -> WorkError:
    return WorkError(what, node=shell.node, changed=_UNCHANGED)


TOOLS = ("apt", "dnf", "yum")
"""The package managers that support an upgrade with rollback."""

# ${source:Package} selects corosync's own libraries, which have its version and are upgraded with it.
# [^nc] also matches a package that is unpacked but not configured.
# apt-cache is called once for all packages, because every call reads the lists of all repositories.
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
    """The installed versions of corosync and its own libraries, by package name."""
    available: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The versions available in the repositories, newest first, by package name."""

    @property
    def version(self) -> str:
        """The installed version of the corosync package, or ""."""
        return self.installed.get("corosync", "")

    def installable_versions(self) -> tuple[str, ...]:
        """Return the versions that are available for every installed package, newest first."""
        offered = self.available.get("corosync", ())
        return tuple(
            version for version in offered if all(version in self.available.get(name, ()) for name in self.installed)
        )


def parse_versions(text: str) -> PackageVersions:
    """Parse the output of QUERY_APT or _QUERY_RPM, skipping malformed lines."""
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
    """Refresh the node's package lists and return the installed and available versions.

    Raises RefusedError if the node's package manager is not in TOOLS.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        raise RefusedError(
            f"corotui cannot upgrade packages with {tool or 'the package manager of this system'}.",
            node=shell.node,
            next_step="Upgrade the nodes manually, one at a time, and run `corotui restart NODE` after each.",
        )
    if tool == "apt":
        await shell.run(update_apt("corosync"), privileged=True, timeout=TRANSACTION_TIMEOUT)
        return parse_versions((await QUERY_APT.run(shell)).expect().text)
    return parse_versions((await _QUERY_RPM.run(shell, tool)).expect().text)


_COROSYNC_3_2 = Version(3, 2)


async def query_upgrade_offer(facts: NodeFacts, shell: Shell) -> str:
    """Return the newest corosync version in the node's cached package lists if it is an upgrade to 3.2 or later.

    Return "" otherwise. Raises RefusedError if the node could not rejoin the cluster with that version.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        return ""
    result = await (QUERY_APT.run(shell) if tool == "apt" else _QUERY_RPM.run(shell, tool))
    versions = parse_versions(result.text)
    offered = next(iter(versions.installable_versions()), "")
    release = version_or_none(upstream_version(offered))
    if release is None or release < _COROSYNC_3_2 or offered == versions.version:
        return ""
    sign = "=" if tool == "apt" else "-"
    await check_new_corosync(shell, tool, offered, [f"{name}{sign}{offered}" for name in versions.installed])
    return offered
