"""The table of distributions in distributions.toml: repositories, package names, build dependencies and paths."""

import tomllib
from collections.abc import Mapping
from functools import cache
from importlib import resources
from typing import Any

from corotui.classes import dataclass
from corotui.stack.facts.model import Os, PackageUse

_GENERAL_ADVICE = "Check the node's repositories, and that it can reach them."


@cache
def _table() -> Mapping[str, Any]:  # Any: TOML
    return tomllib.loads(resources.files(__package__).joinpath("distributions.toml").read_text("utf-8"))


def _row(os: Os) -> Mapping[str, Any]:  # Any: TOML
    for row in _table()["distribution"]:
        if os.id in row["ids"] and os.major in row.get("majors", [os.major]):
            return dict(row)
    return {}


def _filled(text: str, os: Os) -> str:
    return text.format(major=os.major or "N", version=os.version or "VERSION", arch=os.arch or "x86_64")


def advice_for(os: Os, use: PackageUse) -> str:
    """Return what to do if the package manager cannot install the packages for this use."""
    advice = _row(os).get("advice", {})
    fallback = advice.get(PackageUse.CLUSTER) if use is PackageUse.AGENT else None
    return _filled(advice.get(use) or fallback or _GENERAL_ADVICE, os)


def usual_repository(os: Os) -> str:
    """Return the ID of the disabled repository that usually has corosync, or "" if it is enabled or unknown."""
    return _filled(_row(os).get("repository", ""), os)


def repository_pattern(use: PackageUse) -> str:
    """Return an awk pattern for the IDs of the dnf repositories that have the packages for this use."""
    patterns = _table()["family"]["rhel"]["repositories"]
    return str(patterns.get(use, patterns[PackageUse.CLUSTER]))


def apt_alternatives(part: str) -> list[list[str]]:
    """Return the groups of packages that can provide a part of the cluster with apt, the preferred group first."""
    return [list(group) for group in _table()["family"]["debian"]["packages"][part]]


def fence_agent_path(agent: str) -> str:
    """Return the file that a package installs for a fence agent."""
    return f"{_table()['paths']['fence_agents']}/{agent}"


@dataclass(frozen=True, slots=True)
class BuildDependency:
    """A tool or a library that a build needs."""

    name: str
    """The name of the dependency in distributions.toml."""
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
        if os.id == "amzn" and os.major == "2" and "amzn2" in self.packages:
            return self.packages["amzn2"]
        return self.packages.get(os.family, ())


@cache
def all_dependencies() -> Mapping[str, BuildDependency]:
    """Return all build dependencies by name."""
    lists = ("programs", "headers", "pkgconfig", "libraries")
    return {
        name: BuildDependency(
            name,
            {family: tuple(names) for family, names in entry.items() if family not in lists},
            *(tuple(entry.get(key, ())) for key in lists),
        )
        for name, entry in _table()["need"].items()
    }


def is_too_old(os: Os) -> bool:
    """Return True for RHEL 7 and older and their rebuilds, for which the build dependencies are not known."""
    return os.family == "rhel" and os.id != "amzn" and os.major in ("5", "6", "7")
