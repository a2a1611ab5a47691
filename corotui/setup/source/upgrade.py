"""Replace the corosync packages on a node while corosync is stopped, and keep the old packages for a rollback.

The new packages come from the distribution's repositories or from `corotui build`.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from corotui.cluster.commands import ServiceManager, command
from corotui.cluster.gaps import Topic
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import last_part
from corotui.cluster.text import lines_of, one_line
from corotui.error_lines import error_summary
from corotui.errors import CommandError, RefusedError, WorkError
from corotui.setup.source.build_plan import PlatformPlan, plan_from_facts
from corotui.setup.source.installation import COMPLETE_INSTALLATION, SENT
from corotui.setup.source.package_managers import FOLDER, TRANSACTION_TIMEOUT, Apt, rpm_manager, run_detached
from corotui.setup.source.package_store import Package, PackageStore, checked_packages, send_packages
from corotui.setup.source.recipe import job_keys, package_name
from corotui.setup.source.releases import Release, options_from_cluster, read_manifest, select_releases
from corotui.setup.source.trial import NOTHING_INSTALLED, check_new_corosync
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts

BUILT_COROSYNC = package_name("corosync")
"""The name of the Debian package that corotui builds for corosync."""

_QUERY = RemoteScript(
    with_basics_check(r"""
answer_of 30 dpkg-query -W -f '${db:Status-Abbrev} ${source:Package} ${Package} ${Version} ${Corotui-Build}\n' |
    sed -n 's/^.[^nc]. *\(corotui-\)\{0,1\}\(libqb\|kronosnet\|corosync\) /\2 /p'
"""),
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
    installed = parse_installed((await _QUERY.query(shell, Topic.PACKAGES)).required().expect().text)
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

# An installed RPM cannot be repacked without rpmbuild, so the old packages are downloaded again. The files are then
# moved, because dnf deletes what it has downloaded after its next transaction, which is the upgrade itself.
_KEEP_RPM = RemoteScript(
    r"""
set -e
kept=$1 old=$2
shift 2
rm -rf "$kept"
mkdir -p -m 0700 "$kept"
mkdir "$kept/new" "$kept/download" "$kept/dependencies"
# shellcheck disable=SC2086
download_rpms "$kept/download" reinstall $old </dev/null
for package in $old; do
    mv "$kept/download/$package".*.rpm "$kept"
done
rpm -U --test --replacepkgs "$kept"/*.rpm
# Also keep the other packages that the upgrade replaces, such as kronosnet, if a repository still has them.
download_rpms "$kept/new" install "$@" </dev/null || true
others=
for name in $(rpm -qp --qf '%{NAME}\n' "$kept"/new/*.rpm 2>/dev/null); do
    installed=$(rpm -q --qf '%{NAME}-%{VERSION}-%{RELEASE}\n' "$name") || continue
    case " $old " in *" $installed "*) ;; *) others="$others $installed" ;; esac
done
# shellcheck disable=SC2086
if [ -n "$others" ] && download_rpms "$kept/download" reinstall $others </dev/null; then
    mv "$kept"/download/*.rpm "$kept/dependencies" || true
fi
rm -rf "$kept/new" "$kept/download"
""",
    timeout=300.0,
)
"""Arguments: FOLDER "OLD..." NEW... Saves the installed packages OLD in FOLDER. Packages are given as NAME-VERSION.

`Dnf.download_function` must precede the script.
"""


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
    has_rollback: bool = True
    """False if the installed packages cannot be saved, because they are RPMs that no repository offers."""

    @property
    def version_before(self) -> str:
        """The version of the corosync package before the upgrade."""
        return self.before[self._name_before]

    @property
    def _name_before(self) -> str:
        return next(name for name in (BUILT_COROSYNC, "corosync") if name in self.before)

    @property
    def _install_arguments(self) -> list[str]:
        """The arguments that install the new packages: files on the node, or package names with versions."""
        sign = "=" if self.tool == "apt" else "-"
        files = [f"{SENT}/{package.file}" for package in self.built]
        return files or [f"{name}{sign}{self.after}" for name in self.before]

    @property
    def _old_rpms(self) -> list[str]:
        return [f"{name}-{version}" for name, version in self.before.items()]

    @property
    def install_line(self) -> str:
        """The command that installs the new packages."""
        if self.tool == "apt":
            line = self._masked(Apt().install(self._install_arguments))
            return checked_packages(self.built, SENT, line) if self.built else line
        return rpm_manager(self.tool).install_exactly(self._install_arguments)

    @property
    def rollback_line(self) -> str:
        """The command that reinstalls the old packages."""
        if self.tool == "apt":
            return self._masked(Apt().install([*self._kept_files, *self._unwanted]))
        # rpm needs no repository. The old dependencies are left out if they do not fit the other installed packages.
        # Earlier corotui releases saved no RPMs, so the recovery of their upgrades needs the repositories.
        rpm = f"rpm -U --oldpackage --replacepkgs {KEPT}/*.rpm"
        from_repositories = rpm_manager(self.tool).install_exactly(self._old_rpms)
        return (
            f"if {self._has_old_rpms}; then :; elif [ -d {KEPT} ]; then {rpm} {KEPT}/dependencies/*.rpm 2>/dev/null || "
            f"{rpm}; else {from_repositories}; fi"
        )

    @property
    def _has_old_rpms(self) -> str:
        """A command that succeeds if the old packages are installed, and no new one is."""
        any_new = f"{command('rpm', '-q', *self._install_arguments)} | grep -qv ' '"
        return f"{command('rpm', '-q', *self._old_rpms)} >/dev/null && ! {any_new}"

    async def can_roll_back(self, shell: Shell) -> bool:
        """True if the old packages were saved, or if a failed installation has left them in place."""
        return self.has_rollback or (await shell.run(self._has_old_rpms, privileged=True, timeout=60)).ok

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

    async def prepare(self, shell: Shell) -> str:
        """Save the old packages, download or upload the new ones, and dry-run both the upgrade and the rollback.

        corosync keeps running. Returns the result of `check_new_corosync`. Raises WorkError if a step fails or if the
        upgrade would remove other packages.
        """
        await (self._prepare_apt(shell) if self.tool == "apt" else self._prepare_rpm(shell))
        return await check_new_corosync(shell, self.tool, self.after, self._install_arguments)

    async def _prepare_rpm(self, shell: Shell) -> None:
        manager = rpm_manager(self.tool)
        await self._run_preparation(shell, manager.dry_run(self._install_arguments))
        if self.has_rollback:
            old = " ".join(self._old_rpms)
            kept = await _KEEP_RPM.run(shell, KEPT, old, *self._install_arguments, head=manager.download_function())
            if not kept.ok:
                raise _not_prepared(shell, f"Could not save the old packages: {error_summary(kept.error_text)}")
        await self._run_preparation(shell, manager.download(self._install_arguments))

    async def _prepare_apt(self, shell: Shell) -> None:
        kept = await _KEEP_APT.run(shell, KEPT, *self.before)
        if not kept.ok:
            raise _not_prepared(shell, f"Could not save the old packages: {last_part(kept.error_text, 300)}")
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
        """Decode the output of `to_json`. Journals written by earlier releases lack some keys."""
        return cls(
            saved["tool"],
            ServiceManager(saved["service_manager"]),
            dict(saved["before"]),
            saved["after"],
            tuple(Package(**package) for package in saved.get("built", ())),
            saved.get("store", ""),
            saved.get("has_rollback", True),
        )


_INSTALLED_APT = "dpkg-query -W -f '${Version}'"
_INSTALLED_RPM = "rpm -q --qf '%{VERSION}-%{RELEASE}'"


def _not_prepared(shell: Shell, what: str) -> WorkError:
    return WorkError(what, node=shell.node, changed=NOTHING_INSTALLED)
