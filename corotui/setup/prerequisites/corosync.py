"""Findings about corosync on the nodes: missing, broken, mismatched, already running or misconfigured."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import ServiceManager, command, restore_labels
from corotui.cluster.conf_findings import as_finding
from corotui.cluster.finding import (
    COROSYNC_MISSING,
    PACKAGE_DIFFERS,
    SAMPLE_RUNNING,
    SERVICE_MISSING,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.model import Install, InstallMethod
from corotui.cluster.phrasing import excerpt, format_count, format_list
from corotui.conf.check import check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import Document, conf_nodes, member_addresses, parse
from corotui.conf.lint.context import Environment
from corotui.conf.summary import log_directories, summarize
from corotui.conf.version import Version, version_or_none
from corotui.setup.prerequisites.packages import (
    install_packages,
    install_service,
    restore_library,
)
from corotui.stack.facts.gather import PROXMOX, PROXMOX_HA
from corotui.stack.facts.model import NodeFacts

OLDEST_RELEASE = Version(1, 4)
"""The oldest supported corosync release. Older series lack udpu (added in 1.3) and the tools that corotui uses."""


def is_installed(facts: NodeFacts) -> bool:
    """Return True if corosync is installed and `corosync -v` works."""
    return bool(facts.corosync.version)


def has_pacemaker(facts: NodeFacts) -> bool:
    """Return True if the node has Pacemaker and its tools. Debian's package only recommends the tools."""
    if "pacemaker" in facts.unconfigured_packages:
        return False
    return "pacemakerd" in facts.commands and "crm_mon" in facts.commands


def has_sample_conf(facts: NodeFacts) -> bool:
    """Return True if the node has a package's default corosync.conf, which belongs to no cluster."""
    corosync = facts.corosync
    conf = corosync.conf_bytes
    return corosync.sample or summarize(conf, corosync.release or DEFAULT_RELEASE).is_package_sample


def has_cluster_conf(facts: NodeFacts) -> bool:
    """Return True if the node has the corosync.conf of some cluster."""
    return facts.corosync.conf is not None and not has_sample_conf(facts)


def findings(facts: Mapping[str, NodeFacts], install: Install, new: Collection[str] = ()) -> Iterator[Finding]:
    """Yield all findings about the corosync installation. The nodes in `new` have not run this cluster yet."""
    for node, node_facts in facts.items():
        if not is_installed(node_facts):
            yield _broken(node, node_facts) if node_facts.corosync.path else _missing(node, node_facts, install)
        else:
            yield from _present(node, node_facts)
            yield from _without_service(node, node_facts, is_new=node in new)
        yield from _masked(node, node_facts)
        if install.pacemaker and not has_pacemaker(node_facts):
            yield _without_pacemaker(node, node_facts)
    yield from _versions(facts)
    yield from _offered_versions(facts)


def _missing(node: str, facts: NodeFacts, install: Install) -> Finding:
    what = f"corosync is not installed on {node}."
    match install.method:
        case InstallMethod.PACKAGE:
            commands = install_service(facts)
            title = f"install corosync on {node}"
            remedy = Remedy(
                title, node, commands, consequence="corosync will stay stopped until the rollout starts it."
            )
            if not commands:
                manual = 'Install corosync manually, or set method = "source" under [install] in cluster.toml.'
                remedy = Remedy(title, node, manual=manual)
            why = ""
            if not commands:
                why = f"corotui does not know of a corosync package for {facts.os.name or 'this distribution'}."
            return Finding(Severity.ERROR, COROSYNC_MISSING, what, node=node, why=why, remedies=(remedy,), basis=SEEN)
        case InstallMethod.SOURCE:
            return Finding(
                Severity.INFO,
                COROSYNC_MISSING,
                what,
                node=node,
                why="It will be built from source and installed.",
                basis=SEEN,
            )
        case InstallMethod.PRESENT:
            manual = 'Install corosync manually, or set method = "package" or "source" under [install] in cluster.toml.'
            return Finding(
                Severity.ERROR,
                COROSYNC_MISSING,
                what,
                node=node,
                why='cluster.toml expects corosync to be installed already (method = "present").',
                remedies=(Remedy(f"install corosync on {node}", node, manual=manual),),
                basis=SEEN,
            )


def _without_pacemaker(node: str, facts: NodeFacts) -> Finding:
    commands = install_service(facts, "pacemaker")
    if commands and facts.service_manager is ServiceManager.SYSTEMD:
        commands = (*commands, "systemctl enable pacemaker")
    planned = Severity.WARNING if facts.corosync.running else Severity.INFO  # `apply` installs it
    what = f"Pacemaker is not installed on {node}, but cluster.toml requires it."
    if "pacemaker" in facts.unconfigured_packages:
        what = f"The installation of Pacemaker on {node} has not been completed."
    elif "pacemakerd" in facts.commands:
        what = f"Pacemaker is installed on {node} without its tools, such as crm_mon."
    return Finding(
        planned if commands else Severity.ERROR,
        "pacemaker-missing",
        what,
        node=node,
        remedies=(
            Remedy(
                f"install Pacemaker on {node}",
                node,
                commands,
                consequence="Pacemaker will stay stopped until the rollout starts it.",
                manual=""
                if commands
                else "Install Pacemaker manually, or remove `pacemaker` from [install] in cluster.toml.",
            ),
        ),
        basis=SEEN,
    )


def _broken(node: str, facts: NodeFacts) -> Finding:
    output = excerpt(facts.not_understood.get("version", "").partition("\n")[2].strip(), 2000)
    library = re.search(r"(\S+\.so\S*): cannot open shared object file", output)
    remedies: tuple[Remedy, ...] = ()
    if library:
        remedies = (
            Remedy(
                f"restore {library[1]} on {node}",
                node,
                restore_library(facts, library[1]),
                verify=command(facts.corosync.path, "-v"),
            ),
        )
    return Finding(
        Severity.ERROR,
        "corosync-broken",
        f"{facts.corosync.path} is installed on {node} but fails to run.",
        node=node,
        why=f"The library {library[1]} was not found." if library else "",
        evidence=(Evidence(output, node, "corosync -v"),) if output else (),
        remedies=remedies,
        basis=SEEN,
    )


def _masked(node: str, facts: NodeFacts) -> Iterator[Finding]:
    if facts.corosync.service.load == "masked":
        unmask = ("systemctl unmask corosync.service", "systemctl --runtime unmask corosync.service")
        yield Finding(
            Severity.ERROR,
            "corosync-masked",
            f"The corosync service is masked on {node} and cannot be started.",
            node=node,
            why="An interrupted installation may have left it masked.",
            remedies=(Remedy(f"unmask corosync on {node}", node, unmask),),
            basis=SEEN,
        )


def _without_service(node: str, facts: NodeFacts, *, is_new: bool) -> Iterator[Finding]:
    if facts.corosync.service.load != "not-found" or not facts.service_manager:
        return
    program = facts.corosync.path
    manual = (
        f"If {program} is left from an earlier build, remove it and its tools, so that corotui installs corosync. "
        "Otherwise, install its service."
    )
    yield Finding(
        Severity.ERROR if is_new else Severity.WARNING,  # a rollout could not start the node
        SERVICE_MISSING,
        f"corosync {facts.corosync.version} is installed on {node} as {program}, but has no service.",
        node=node,
        why=f"{facts.service_manager} cannot start corosync. The build may not include a service.",
        remedies=(Remedy(f"give corosync a service on {node}", node, manual=manual),),
        basis=SEEN,
    )


def _present(node: str, facts: NodeFacts) -> Iterator[Finding]:
    corosync = facts.corosync
    if corosync.release is not None and corosync.release < OLDEST_RELEASE:
        yield Finding(
            Severity.ERROR,
            "corosync-too-old",
            f"corosync {corosync.version} on {node} is too old. corotui requires 1.4 or later.",
            node=node,
            basis=SEEN,
        )
    if corosync.crypto == ():  # `corosync -v` prints an empty list of crypto models
        commands = install_packages(facts, ("libknet1-crypto-nss-plugin",)) if facts.os.family != "debian" else ()
        yield Finding(
            Severity.WARNING,
            "crypto-plugin-missing",
            f"corosync on {node} has no crypto model, so it cannot start if crypto_cipher or crypto_hash is set.",
            node=node,
            remedies=(
                Remedy(
                    f"install knet's crypto plugin on {node}",
                    node,
                    commands,
                    manual="" if commands else "Install or build libknet with NSS or OpenSSL.",
                ),
            ),
            basis=SEEN,
        )
    if corosync.running and has_sample_conf(facts):
        yield Finding(
            Severity.INFO,
            SAMPLE_RUNNING,
            f"{node} is running the package's default configuration (one node, 127.0.0.1). The rollout will "
            "replace it.",
            node=node,
            basis=SEEN,
        )
    elif corosync.running:
        name = _conf_value(corosync.conf, "cluster_name")
        document = parse(corosync.conf_bytes)
        # 1.x lists every node once for each ring, and none with multicast.
        count = len(conf_nodes(document)) or max(map(len, member_addresses(document)), default=0)
        cluster = f'cluster "{name}"' if name else "unnamed cluster"
        if count:
            cluster += f", {format_count(count, 'node')} in its corosync.conf"
        yield Finding(
            Severity.INFO,
            "corosync-running",
            f"corosync is already running on {node} ({cluster}). Version {corosync.version} is installed.",
            node=node,
            basis=SEEN,
        )
    if corosync.running > 1:
        yield Finding(
            Severity.WARNING,
            "corosync-runs-twice",
            f"{corosync.running} corosync processes are running on {node}.",
            node=node,
            why="One of them may have been started manually, or may belong to a container.",
            basis=SEEN,
        )
    yield from _log_directory(node, facts)


def _log_directory(node: str, facts: NodeFacts) -> Iterator[Finding]:
    """Report that the log directory specified in the node's corosync.conf does not exist.

    A missing log directory makes corosync exit with code 7.
    """
    corosync = facts.corosync
    if corosync.sample or corosync.conf is None:
        return
    conf = corosync.conf_bytes
    named = log_directories(summarize(conf, corosync.release or DEFAULT_RELEASE).logfiles)
    for directory in {"/var/log/cluster", "/var/log/corosync"}.intersection(named).difference(facts.directories):
        yield Finding(
            Severity.ERROR,
            "log-directory-missing",
            f"The log directory {directory}, which corosync.conf names, does not exist on {node}.",
            node=node,
            place=directory,
            why="corosync does not start without it, unless its service creates the directory.",
            remedies=(
                Remedy(
                    f"create {directory} on {node}",
                    node,
                    (command("install", "-d", "-m", "0750", directory), restore_labels(directory)),
                    verify=command("test", "-d", directory),
                ),
            ),
            basis=SEEN,
        )


def _conf_value(conf: str | None, key: str) -> str:
    """Return the last value of the option `key` in any section of corosync.conf, or "" if the option is not set.

    Ignoring the sections is accurate enough for a hint.
    """
    found = re.findall(rf"^[ \t]*{key}[ \t]*:[ \t]*([^\n]*)$", conf or "", re.MULTILINE)
    return excerpt(str(found[-1]).strip(), 2000) if found else ""


def _versions(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    versions = {node: node_facts.corosync.version for node, node_facts in facts.items() if is_installed(node_facts)}
    if len(set(versions.values())) < 2:
        return
    releases = [version_or_none(version) for version in versions.values()]
    majors = {release.major for release in releases if release is not None}
    listed = ", ".join(f"{node} {version}" for node, version in versions.items())
    if len(majors) > 1:
        yield Finding(
            Severity.ERROR,
            "corosync-series-differ",
            f"The nodes have different major versions of corosync and cannot form a cluster ({listed}).",
            why="corosync 1, 2 and 3 use incompatible network protocols.",
            basis=SEEN,
        )
    else:
        yield Finding(
            Severity.WARNING,
            "corosync-versions-differ",
            f"The nodes have different versions of corosync ({listed}).",
            basis=SEEN,
        )


def _offered_versions(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield an error for each node that would get another major version than all nodes that have corosync."""
    installed = {node: own.corosync.release for node, own in facts.items() if own.corosync.release is not None}
    for node, own in facts.items():
        offered = next((check.corosync_version for check in own.package_checks or () if check.corosync_version), "")
        release = version_or_none(offered.rpartition(":")[2].partition("-")[0])  # without epoch and revision
        if node in installed or release is None or not installed:
            continue
        if any(other.major == release.major for other in installed.values()):
            continue
        version = next(iter(installed.values()))
        others = format_list(list(installed), most=4)
        manual = (
            f'Build {version} from source in the Software step, or set method = "source" and version = "{version}" '
            f"under [install] in cluster.toml. If corosync on {others} is only left from an earlier use, remove it."
        )
        yield Finding(
            Severity.ERROR,
            PACKAGE_DIFFERS,
            f"{node} would get corosync {release} from its package, but corosync {version} is installed on {others}.",
            node=node,
            why="corosync 1, 2 and 3 use incompatible network protocols.",
            remedies=(Remedy(f"give {node} the release of the other nodes", manual=manual),),
            basis=SEEN,
        )


def conf_environment(facts: Iterable[NodeFacts], *, latency_ms: float | None = None) -> Environment:
    """Build the environment for configuration checks: the cloud, the nodes' addresses and their resolved names.

    `latency_ms` is the longest round-trip time between two nodes, or None if it was not measured.
    """
    nodes = list(facts)
    return Environment(
        cloud=next((node.cloud.provider for node in nodes if node.cloud is not None), ""),
        latency_ms=latency_ms,
        resolved_names={
            node.node: {name: tuple(map(str, addresses)) for name, addresses in node.resolves.items()} for node in nodes
        },
        addresses={node.node: tuple(str(address.ip) for _, address in node.addresses()) for node in nodes},
        proxmox=any(PROXMOX in node.managers for node in nodes) if nodes else None,
        proxmox_ha=any(PROXMOX_HA in node.managers for node in nodes),
    )


def conf_diagnostics(
    document: Document, release: Version, facts: Mapping[str, NodeFacts], latency_ms: float | None = None
) -> tuple[Finding, ...]:
    """Return a finding for each configuration diagnostic, in line order, with `conf-` prefixed to its code.

    `latency_ms` is the longest round-trip time between two nodes, or None if it was not measured.
    """
    environment = conf_environment(facts.values(), latency_ms=latency_ms)
    return tuple(map(as_finding, check(document, release=release, environment=environment)))
