"""Idempotent commands that install distribution packages, and the packages needed to build corosync.

The build dependencies come from the spec files and configure scripts of corosync 1.4 to 3.1.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from importlib import resources

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager, command, quote
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Install
from corotui.setup.prerequisites.rpm_repositories import dnf, with_repository
from corotui.stack.facts.model import NodeFacts, Os

_TRIES = 4
_APT_FETCH_OPTIONS = ("-o", "Acquire::Retries=3", "-o", "Acquire::http::Timeout=30", "-o", "Acquire::https::Timeout=30")


def update_apt(package: str) -> str:
    """Return a command that updates apt's package lists until they include `package`.

    The command retries because another apt process may hold the lock or a mirror may fail. After the last attempt, the
    command still succeeds if the package is known, because an unrelated repository may be permanently broken.
    """
    update = command("apt-get", "-q", *_APT_FETCH_OPTIONS, "update")
    known = f"{command('apt-cache', 'show', package)} >/dev/null 2>&1"
    retry = f'tries=$((tries+1)); [ "$tries" -lt {_TRIES} ] || {{ {known} && break; exit 100; }}; sleep 5'
    return f"tries=0; until {update} && {known}; do {retry}; done"


def zypper(*words: str) -> str:
    """Return a zypper command that fails only if the operation failed.

    zypper also exits with 102 or 103 if a restart is needed, 106 if a repository was skipped, and 107 if a
    post-installation script failed (zypper(8)). ZYPP_LOCK_TIMEOUT makes zypper wait for PackageKit's lock.
    """
    line = f"ZYPP_LOCK_TIMEOUT=120 {command('zypper', '--non-interactive', *words)}"
    return f"{line} || {{ code=$?; case $code in 102|103|106|107) ;; *) (exit $code) ;; esac; }}"


def install_packages(facts: NodeFacts, packages: Sequence[str]) -> tuple[str, ...]:
    """Return the commands that install `packages`, or none if the node's package manager is unknown."""
    match facts.os.package_tool:
        case "apt":
            return (update_apt(packages[0]), apt_install(packages))
        case "dnf" | "yum" as tool:
            line = dnf(tool, "-y", "install", *packages)
            hint = repository_hint(facts) if packages[0].startswith(("corosync", "pacemaker")) else ""
            if hint:
                line += f" || {{ echo {quote(hint)} >&2; false; }}"
            return (with_repository(tool, line),)
        case "zypper":
            return (zypper("install", "--no-recommends", *packages),)
    return ()


_SERVICES = "corosync.service pacemaker.service"


def install_service(facts: NodeFacts, name: str = "corosync") -> tuple[str, ...]:
    """Return the commands that install the corosync or pacemaker package without starting the service.

    The result is empty if the node's package manager is unknown. Debian's packages start their services during
    installation. With systemd, a temporary mask prevents this and is always removed. With SysV, invoke-rc.d starts
    nothing in runlevel 1.
    """
    if facts.os.package_tool != "apt":
        return install_packages(facts, (name,))
    # Pacemaker's recommended packages would add about 200 fence agents and libraries.
    more = ("pacemaker-cli-utils", "resource-agents", "--no-install-recommends")
    apt = apt_install((name, *(more if name == "pacemaker" else ())))
    if facts.service_manager is ServiceManager.SYSTEMD:
        apt = (
            f"systemctl --runtime mask {_SERVICES} && {{ {apt}; code=$?; "
            f"systemctl --runtime unmask {_SERVICES}; (exit $code); }}"
        )
    else:
        apt = f"RUNLEVEL=1 {apt}"
    return (update_apt(name), apt)


def install_command_to_type(facts: NodeFacts, package: str) -> str:
    """Return one command that an operator can type to install a cluster package, or "" if none is known.

    It omits the options that only an unattended installation needs.
    For dnf and yum it names the distribution's usual repository, because the command that searches for the repository
    is too long to show in a sentence.
    """
    tool = facts.os.package_tool
    if tool == "apt":
        return command("apt-get", "install", "--no-install-recommends", package)
    if tool == "zypper":
        return command("zypper", "install", "--no-recommends", package)
    if tool not in ("dnf", "yum"):
        return "".join(install_packages(facts, (package,))[-1:])
    major = facts.os.version.partition(".")[0]
    options: tuple[str, ...] = ()
    if tool == "dnf" and facts.os.id == "ol":
        options = (f"--enablerepo=ol{major}_addons",)
    elif tool == "dnf" and facts.os.id in ("almalinux", "centos", "rocky"):
        options = (f"--enablerepo={'ha' if major == '8' else 'highavailability'}",)
    return command(tool, "-y", *options, "install", package)


def reinstall_corosync(facts: NodeFacts) -> tuple[str, ...]:
    """Return the commands that reinstall the corosync package, or () if corosync was not installed from a package."""
    if "corosync" not in facts.packages:
        return ()
    match facts.os.package_tool:
        case "apt":
            return (update_apt("corosync"), f"{apt_install(('corosync',))} --reinstall")
        case "dnf" | "yum" as tool:
            return (with_repository(tool, dnf(tool, "-y", "reinstall", "corosync")),)
        case "zypper":
            return (zypper("install", "--force", "corosync"),)
    return ()


def restore_library(facts: NodeFacts, library: str) -> tuple[str, ...]:
    """Return the commands that restore a shared library by running ldconfig and, if needed, reinstalling
    its package.
    """
    find = ""
    reinstall = ""
    match facts.os.package_tool if "corosync" in facts.packages and library else "":
        case "apt":
            find = f"dpkg -S {quote(f'*/{library}')} | sed 's/:.*//' | sort -u"
            reinstall = f"{update_apt('corosync')}; {apt_install(())} --reinstall $package"
        case "dnf" | "yum" as tool:
            find = f"rpm -q --whatprovides {quote(f'{library}()(64bit)')}"
            reinstall = with_repository(tool, f"{dnf(tool, '-y', 'reinstall')} $package")
        case "zypper":
            find = f"rpm -q --queryformat '%{{NAME}}' --whatprovides {quote(f'{library}()(64bit)')}"
            reinstall = "ZYPP_LOCK_TIMEOUT=120 zypper --non-interactive install --force $package"
    missing = f"! ldconfig -p | grep -qwF {quote(library)}"
    return ("ldconfig", f"if {missing} && package=$({find}); then {reinstall}; fi") if reinstall else ("ldconfig",)


def repository_hint(facts: NodeFacts) -> str:
    """Return instructions for enabling the repository that contains corosync, or "" if this is not necessary."""
    major = facts.os.version.partition(".")[0]
    match facts.os.id:
        case "rhel":
            return (
                "corosync is in the High Availability Add-On. If dnf cannot find it, run: subscription-manager repos "
                f"--enable=rhel-{major or 'N'}-for-{facts.os.arch or 'x86_64'}-highavailability-rpms"
            )
        case "amzn":
            # Amazon Linux 2023 uses the repositories of its installed release. The date is from its release notes.
            newer = "upgrade to release 2023.10.20260105 or later, or " if major == "2023" else ""
            return (
                f"Not every release of Amazon Linux has corosync. If {facts.os.package_tool or 'dnf'} cannot find it, "
                f'{newer}choose source in the Software step (method = "source" in cluster.toml).'
            )
        case "sles" | "sled" | "sles_sap":
            return (
                "corosync is in the High Availability Extension. If zypper cannot find it, run: SUSEConnect -p "
                f"sle-ha/{facts.os.version or 'VERSION'}/{facts.os.arch or 'x86_64'}"
            )
    return ""


def apt_install(packages: Sequence[str]) -> str:
    """Return the command that installs packages with apt, without prompts."""
    options = (*_APT_FETCH_OPTIONS, "-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Options::=--force-confold")
    return "DEBIAN_FRONTEND=noninteractive " + command("apt-get", "-q", *options, "install", "-y", *packages)


@dataclass(frozen=True, slots=True)
class BuildDependency:
    """A tool or a library that a build needs."""

    name: str
    """The name of the dependency in build_packages.toml."""
    packages: Mapping[str, tuple[str, ...]]
    """The names of the packages that provide the dependency, by distribution family (or "amzn2" for Amazon Linux 2)."""
    programs: tuple[str, ...] = ()
    """The programs that the dependency's packages provide."""
    headers: tuple[str, ...] = ()
    """The header files that the dependency's packages provide, as written in #include."""
    pkgconfig: tuple[str, ...] = ()
    """The pkg-config modules that the dependency's packages provide."""
    libraries: tuple[str, ...] = ()
    """The libraries that the dependency's packages provide, named as for the linker's -l option."""

    def packages_for(self, os: Os) -> tuple[str, ...]:
        """Return the dependency's package names for a distribution, or () if the distribution family is unknown."""
        if os.id == "amzn" and os.version.split(".")[0] == "2" and "amzn2" in self.packages:
            return self.packages["amzn2"]
        return self.packages.get(os.family, ())


def is_too_old(os: Os) -> bool:
    """Return True for RHEL 7 and older and their rebuilds, for which the build dependencies are not known."""
    return os.family == "rhel" and os.id != "amzn" and os.version.split(".")[0] in ("5", "6", "7")


@cache
def all_dependencies() -> Mapping[str, BuildDependency]:
    """Return all build dependencies by name."""
    data = tomllib.loads(
        resources.files("corotui.setup.prerequisites").joinpath("build_packages.toml").read_text("utf-8")
    )
    lists = ("programs", "headers", "pkgconfig", "libraries")
    return {
        name: BuildDependency(
            name,
            {family: tuple(names) for family, names in entry.items() if family not in lists},
            *(tuple(entry.get(key, ())) for key in lists),
        )
        for name, entry in data["need"].items()
    }


USE_PACKAGES = 'Choose the method "package" in the Software step, or under [install] in cluster.toml.'
"""The advice for a node that cannot build corosync."""

_ALWAYS = ("compiler", "make", "pkg-config", "xz", "zlib", "nss")
_RPM = ("archives", "rpm")  # Debian always has tar and gzip
_DEPENDENCIES: Mapping[str, tuple[str, ...]] = {
    "debian": _ALWAYS,
    "rhel": (*_ALWAYS, *_RPM),
    "suse": (*_ALWAYS, *_RPM),
}
"""The required entries of build_packages.toml, by distribution family."""


def choose_build_node(facts: Mapping[str, NodeFacts], install: Install) -> str:
    """Return the build node from cluster.toml, or else the first node, or "" if there are no nodes."""
    return install.build_node if install.build_node in facts else next(iter(facts), "")


def missing_packages(facts: NodeFacts) -> tuple[str, ...]:
    """Return the build dependencies that the node lacks. Empty if its distribution family is unknown."""
    dependencies = [all_dependencies()[name] for name in _DEPENDENCIES.get(facts.os.family, ())]
    return tuple(
        package
        for dependency in dependencies
        for package in dependency.packages_for(facts.os)
        if not _is_installed(package, dependency, facts)
    )


def _is_installed(package: str, dependency: BuildDependency, facts: NodeFacts) -> bool:
    """Return True if the package or a program of that name is installed.

    For a dependency with only one package, any of its programs also counts.
    """
    if package in facts.packages or package in facts.commands:
        return True
    is_only_package = len(dependency.packages_for(facts.os)) == 1
    return is_only_package and any(program in facts.commands for program in dependency.programs)


def findings(facts: Mapping[str, NodeFacts], install: Install) -> Iterator[Finding]:
    """Yield the findings about the node that builds corosync.

    The finding codes are `build-package-missing`, `build-family-unknown` and `build-system-too-old`.
    """
    node = choose_build_node(facts, install)
    if not node:
        return
    node_facts = facts[node]
    if node_facts.os.family not in _DEPENDENCIES:
        yield Finding(
            Severity.WARNING,
            "build-family-unknown",
            f"corotui does not recognize the distribution on {node}, so it cannot list the build dependencies.",
            node=node,
            remedies=(
                Remedy(
                    "install the build tools",
                    node,
                    manual="Install gcc, make, pkg-config, and the zlib and NSS headers.",
                ),
            ),
        )
        return
    if is_too_old(node_facts.os):
        yield Finding(
            Severity.ERROR,
            "build-system-too-old",
            f"The build node {node} runs {node_facts.os.id} {node_facts.os.version}, but building requires RHEL "
            "8 or later.",
            node=node,
            remedies=(Remedy("use the distribution's packages", node, manual=USE_PACKAGES),),
        )
        return
    absent = missing_packages(node_facts)
    if absent:
        yield Finding(
            Severity.INFO,
            "build-package-missing",
            f"The build node {node} lacks {', '.join(absent)}. The missing packages will be installed before "
            "the build.",
            node=node,
            remedies=(Remedy(f"install the build tools on {node}", node, install_packages(node_facts, absent)),),
        )
