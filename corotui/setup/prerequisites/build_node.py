"""Findings about the nodes that build corosync and install the result."""

from collections.abc import Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Install
from corotui.setup.prerequisites.distributions import BuildDependency, all_dependencies, is_too_old
from corotui.setup.prerequisites.packages import install_packages
from corotui.stack.facts.model import NodeFacts

SIGNED_ONLY = "signed-packages-only"
USE_PACKAGES = 'Choose the method "package" in the Software step, or under [install] in cluster.toml.'
"""The advice for a node that cannot build corosync."""

_ALWAYS = ("compiler", "make", "pkg-config", "xz", "zlib", "nss")
_RPM = ("archives", "rpm")  # Debian always has tar and gzip
_DEPENDENCIES: Mapping[str, tuple[str, ...]] = {
    "debian": _ALWAYS,
    "rhel": (*_ALWAYS, *_RPM),
    "suse": (*_ALWAYS, *_RPM),
}
"""The required entries of distributions.toml, by distribution family."""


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

    The finding codes are `build-package-missing`, `build-family-unknown`, `build-system-too-old` and
    `signed-packages-only`.
    """
    node = choose_build_node(facts, install)
    if not node:
        return
    yield from unsigned_findings(facts)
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
            basis=SEEN,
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
            basis=SEEN,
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
            basis=SEEN,
        )


def unsigned_findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield an error for each node that would reject the built packages. dnf's dry run does not check signatures."""
    for node, node_facts in facts.items():
        if node_facts.signature_rule:
            manual = f"{USE_PACKAGES} Otherwise, have the setting lifted for the installation."
            yield Finding(
                Severity.ERROR,
                SIGNED_ONLY,
                f"{node} installs only signed packages ({node_facts.signature_rule}), and built packages are unsigned.",
                node=node,
                remedies=(Remedy("use the distribution's packages", node, manual=manual),),
                basis=SEEN,
            )
