"""Decide which components to build on which nodes, and which distribution packages the build needs."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from corotui.cluster.commands import ServiceManager, command
from corotui.errors import RefusedError, UsageError
from corotui.setup.prerequisites.build_node import USE_PACKAGES
from corotui.setup.prerequisites.distributions import all_dependencies, is_too_old
from corotui.setup.prerequisites.rpm_repositories import dnf, with_repository
from corotui.setup.source.build_user import USER
from corotui.setup.source.package_store import Package
from corotui.setup.source.releases import BuildOptions, Release, version_key
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, Os, PackageCheck, PackageUse

_ALWAYS = ("compiler", "make", "pkg-config", "archives")
_BY_COMPONENT: Mapping[str, tuple[str, ...]] = {
    "libqb": ("libxml2",),
    "kronosnet": ("nss", "openssl", "zlib", "lz4", "zstd", "bzip2", "lzma"),
    "corosync-qdevice": ("nss", "systemd"),
}
_BY_SERIES: Mapping[int, tuple[str, ...]] = {
    1: ("nss",),
    2: ("nss", "zlib", "systemd"),
    3: ("zlib", "systemd"),
}


def enables_sctp_by_either_option(release: Release) -> bool:
    """True if ./configure takes even --disable-libknet-sctp for "yes". Without the option, SCTP is then off."""
    return release.component == "kronosnet" and release.is_at_least("1.32")


def dependency_names(release: Release, form: str, *, systemd: bool = True) -> tuple[str, ...]:
    """Return the names of the build dependencies. `form` is the package format: "deb", "rpm" or "prefix".

    Pass `systemd=False` for a node that uses SysV init.
    """
    names = [*_ALWAYS]
    if release.archive.endswith(".xz") or form == "rpm":
        names.append("xz")
    if release.component == "corosync":
        names += _BY_SERIES[release.major]
    names += _BY_COMPONENT.get(release.component, ())
    if form in ("deb", "rpm"):
        names.append(form)
    if form == "rpm" or not release.evidence:  # a user-supplied archive may lack ./configure
        names.append("autotools")
    if form == "rpm" and release.component == "libqb":
        names.append("doxygen")  # the libqb spec file lists manual pages that doxygen generates
    if form == "rpm" and release.component == "kronosnet":
        names.append("bzip2-program")  # `make dist` in kronosnet also creates a .tar.bz2 archive
    if form == "rpm" and enables_sctp_by_either_option(release):
        names.append("sctp")  # the spec file always passes one of the two options
    return tuple(dict.fromkeys(name for name in names if systemd or name != "systemd"))


def required_packages(releases: Sequence[Release], form: str, os: Os, *, systemd: bool = True) -> tuple[str, ...]:
    """Return the sorted distribution packages needed to build the releases, or () for an unknown OS family."""
    names = {
        package
        for release in releases
        for dependency in dependency_names(release, form, systemd=systemd)
        for package in all_dependencies()[dependency].packages_for(os)
    }
    return tuple(sorted(names))


_FORMS = {"debian": "deb", "rhel": "rpm", "suse": "rpm"}
# Minimum library versions for corosync 3.1. Sources: its spec file (3.1.7) for libknet, configure.ac for libqb.
_OLDEST = {"libqb": "1.0.1", "kronosnet": "1.18"}
_HEADERS_OF = {"libqb": "libqb", "kronosnet": "libknet"}


@dataclass(frozen=True, slots=True)
class Platform:
    """An operating system, architecture and init system. Nodes on the same platform can share packages."""

    os: str
    """The ID field of os-release."""
    version: str
    """Version of the operating system."""
    arch: str
    """Machine type, such as "x86_64"."""
    systemd: bool = True
    """Whether services are managed by systemd; False for SysV."""

    @property
    def label(self) -> str:
        """The display name, such as "debian 12 x86_64"."""
        return f"{self.os or 'unknown system'} {self.version} {self.arch}".strip()


@dataclass(frozen=True, slots=True)
class PlatformPlan:
    """The build and installation plan for one platform."""

    platform: Platform
    nodes: tuple[str, ...]
    """The nodes on which the packages are installed."""
    build_node: str
    package_format: str
    """One of "deb", "rpm" or "prefix"."""
    releases: tuple[Release, ...]
    """Releases to build, in build order."""
    from_distribution: Mapping[str, tuple[str, ...]] = frozendict()
    """Packages of the distribution that are used instead of a build, by component."""
    available_from_distribution: Mapping[str, tuple[str, ...]] = frozendict()
    """Distribution packages, by component, that could be used instead of building that component."""
    build_dependencies: tuple[str, ...] = ()
    """Packages of the distribution that the build needs."""
    missing_dependencies: tuple[str, ...] = ()
    """The build dependencies that are not installed on the build node."""
    check: PackageCheck | None = None
    """Whether the build node can install the missing dependencies. None if it was not asked."""

    @property
    def disabled_repositories(self) -> tuple[str, ...]:
        """The repositories that the build enables on the build node."""
        return self.check.disabled_repositories if self.check else ()

    def to_json(self) -> dict[str, object]:
        return {
            "kind": self.platform.label,
            "nodes": list(self.nodes),
            "build_node": self.build_node,
            "build_account": USER,
            "form": self.package_format,
            "build": [release.label for release in self.releases],
            "served": {name: list(packages) for name, packages in self.from_distribution.items()},
            "could_serve": {name: list(packages) for name, packages in self.available_from_distribution.items()},
            "packages": list(self.build_dependencies),
            "missing": list(self.missing_dependencies),
            "repositories": list(self.disabled_repositories),
        }


@dataclass(frozen=True, slots=True)
class BuildPlan:
    """The build and installation plan for all nodes of a cluster."""

    releases: tuple[Release, ...]
    """Releases to fetch, in build order."""
    platforms: tuple[PlatformPlan, ...]
    """One plan for each platform, in the order in which the platforms first occur in the list of nodes."""

    def to_json(self) -> dict[str, object]:
        return {
            "releases": [
                {
                    "component": release.component,
                    "version": release.version,
                    "archive": release.archive,
                    "sha256": release.sha256,
                }
                for release in self.releases
            ],
            "kinds": [platform.to_json() for platform in self.platforms],
        }


@dataclass(frozen=True, slots=True)
class BuildResult:
    """The plan and the packages of a finished build."""

    plan: BuildPlan
    packages: Mapping[str, tuple[Package, ...]]
    """The built packages, keyed by the name of the node that built them."""


def platform_of(facts: NodeFacts) -> Platform:
    """Return the platform of a node. For RHEL and its rebuilds, only the major version is significant."""
    version = facts.os.major if facts.os.family == "rhel" else facts.os.version
    return Platform(facts.os.id, version, facts.os.arch, facts.service_manager is not ServiceManager.SYSV)


def package_format_of(os: Os) -> str:
    """Return "deb" or "rpm", or "prefix" if the system has no supported package manager."""
    return _FORMS.get(os.family, "prefix")


NodePackages = tuple[Mapping[str, str], Mapping[str, str]]
"""The installed and the installable packages of a build node. Both map package names to versions."""
_DEFAULT_OPTIONS = BuildOptions()


def plan_from_facts(
    facts: Mapping[str, NodeFacts],
    releases: Sequence[Release],
    options: BuildOptions = _DEFAULT_OPTIONS,
    packages: Mapping[str, NodePackages] = frozendict(),
) -> BuildPlan:
    """Return the build plan for all nodes in `facts`.

    `packages` describes the build nodes. For a node that is not in it, the packages listed in the facts are used.

    Raises UsageError if there are no nodes or no facts for the build node. Raises RefusedError if the architecture of
    a build node is unknown or its operating system is too old.
    """
    if not facts:
        raise UsageError("The cluster has no nodes to build for.", next_step="Add a node to cluster.toml.")
    if options.build_node and options.build_node not in facts:
        raise UsageError(f"The build node {options.build_node} is not one of the reachable nodes.")
    groups: dict[Platform, list[str]] = {}
    for name, node in facts.items():
        groups.setdefault(platform_of(node), []).append(name)
    platforms = []
    for platform, names in groups.items():
        builder = options.build_node if options.build_node in names else names[0]
        platforms.append(_plan_platform(platform, names, facts[builder], releases, options, packages))
    built = {release.component for platform in platforms for release in platform.releases}
    return BuildPlan(tuple(release for release in releases if release.component in built), tuple(platforms))


def _plan_platform(
    platform: Platform,
    names: Sequence[str],
    facts: NodeFacts,
    releases: Sequence[Release],
    options: BuildOptions,
    packages: Mapping[str, NodePackages],
) -> PlatformPlan:
    """Return the build plan for the nodes in `names`, which share one platform. `facts` describes their build node."""
    builder = facts.node
    installed, available = packages.get(builder, (facts.packages, {}))
    offers = {**available, **installed}
    package_format = package_format_of(facts.os)
    if not facts.os.arch:
        raise RefusedError(f"Could not determine the CPU architecture of {builder}.", node=builder)
    if is_too_old(facts.os):
        raise RefusedError(
            f"{builder} runs {platform.label}, but building requires RHEL 8 or later.", next_step=USE_PACKAGES
        )
    offered = {
        release.component: suitable
        for release in releases
        if (suitable := _distribution_packages(release.component, facts.os, offers))
    }
    # A built RPM of libqb replaces the one that the distribution's Pacemaker and SBD require. On RHEL 8, the soname
    # differs. That build also needs doxygen, which SLES 16 lacks.
    own = {release.component for release in options.own_releases}
    keeps_libqb = package_format == "rpm" and "libqb" not in own
    from_distribution = {
        component: names
        for component, names in offered.items()
        if options.use_distribution or (component == "libqb" and keeps_libqb)
    }
    build = tuple(release for release in releases if release.component not in from_distribution)
    dependencies = {*required_packages(build, package_format, facts.os, systemd=platform.systemd)}
    dependencies |= {package for component in from_distribution for package in from_distribution[component]}
    return PlatformPlan(
        platform=platform,
        nodes=tuple(names),
        build_node=builder,
        package_format=package_format,
        releases=build,
        from_distribution=from_distribution,
        available_from_distribution={name: offered[name] for name in offered if name not in from_distribution},
        build_dependencies=tuple(sorted(dependencies)),
        missing_dependencies=tuple(sorted(dependencies - set(installed))),
    )


def _distribution_packages(component: str, os: Os, offers: Mapping[str, str]) -> tuple[str, ...]:
    """Return the distribution's development packages for a component, or () if they are unavailable or too old."""
    if component not in _HEADERS_OF:
        return ()
    names = all_dependencies()[_HEADERS_OF[component]].packages_for(os)
    if not names or any(
        version_key(upstream_version(offers.get(name, "0"))) < version_key(_OLDEST[component]) for name in names
    ):
        return ()
    return names


def upstream_version(version: str) -> str:
    """Return the upstream part of a package version: "3.1.7" for "2:3.1.7-1+deb12u2"."""
    return version.split(":", 1)[-1].split("-", 1)[0].split("+", 1)[0].split("~", 1)[0]


async def query_packages(shell: Shell, os: Os, names: Sequence[str]) -> NodePackages:
    """Return the versions of the installed packages and of the installable packages.

    `names` are the build dependencies. The distribution's libqb and kronosnet packages are also queried, because they
    can be used instead of building these libraries.
    """
    libraries = [
        name for dependency in _HEADERS_OF.values() for name in all_dependencies()[dependency].packages_for(os)
    ]
    if os.family == "debian":
        result = await shell.run(command("apt-cache", "policy", *names, *libraries), timeout=60)
        found = _APT_POLICY.findall(result.text)
        installed = {name: version for name, version, _ in found if version != "(none)"}
        return installed, {name: candidate for name, _, candidate in found if candidate != "(none)"}
    if os.family not in ("rhel", "suse"):
        return {}, {}
    # Query each name separately, because another package may provide it (zlib-ng-compat-devel provides zlib-devel).
    query = "rpm -q --qf '%{VERSION}-%{RELEASE}\\n' --whatprovides"
    print_version = f'v=$({query} "$p" 2>/dev/null) && echo "$p $(echo "$v" | head -n 1)"'
    # Run as root, because some systems keep a separate RPM database for each user.
    installed_result = await shell.run(
        f"for p in {command(*names, *libraries)}; do {print_version}; done; :", privileged=True
    )
    # Only root can read the subscription's certificates on RHEL.
    offered = (await shell.run(f"{_offer_query(os, libraries)} 2>/dev/null", privileged=True, timeout=120)).text
    return dict(_PAIR.findall(installed_result.text)), dict(
        (_ZYPPER_INFO if os.family == "suse" else _PAIR).findall(offered)
    )


def _offer_query(os: Os, names: Sequence[str]) -> str:
    """Return a command that prints the newest version of each package in the repositories of an RPM-based system."""
    version = "%{name} %{version}-%{release}"
    if os.package_tool == "zypper":
        return "LC_ALL=C " + command("zypper", "--non-interactive", "-q", "info", *names)
    if os.package_tool == "yum":
        return command("repoquery", "--qf", version, *names)
    query = dnf("dnf", "-q", "repoquery", "--latest-limit=1", "--qf", version + "\\n", *names)
    return with_repository("dnf", query, PackageUse.BUILD)


_PAIR = re.compile(r"^(\S+) (\S+)$", re.MULTILINE)
_APT_POLICY = re.compile(r"^(\S+):\n +Installed: (\S+)\n +Candidate: (\S+)$", re.MULTILINE)
_ZYPPER_INFO = re.compile(r"^Name *: (\S+)\nVersion *: (\S+)", re.MULTILINE)
