"""Checks for daemons that still use an earlier version of a file, although the cluster works."""

from collections.abc import Iterator

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.discarded_packets import KEY_NOT_LOADED, key_times, load_key_remedy
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, link_port
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.loaded_files import READ_AT_START
from corotui.logs.journal import logged_at
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import lines_of_kind

_RELOADED = "config.reload_in_progress"
"""A cmap key that exists only after the first reload (exec/cfg.c)."""


def key_not_loaded(context: DiagnosisContext) -> Iterator[Finding]:
    """`authkey-not-loaded`: all nodes have the same authkey, but no daemon has read it.

    If one member has read the file, the key in it is the key that the cluster uses.
    """
    running = [node for node in context.nodes if node.is_running]
    hashes = {key.sha256 if (key := context.authkey(node)) else "" for node in running}
    if len(hashes) != 1 or "" in hashes or not context.reference_summary.needs_key:
        return
    if all(context.reads_authkey(node.name) and _has_not_read_key(node) for node in running):
        yield Finding(
            Severity.WARNING,
            KEY_NOT_LOADED,
            "The authkey was written on all nodes after corosync had loaded it.",
            place=AUTHKEY_PATH,
            why="If the key has changed, the next node that restarts will use the new key and cannot rejoin.",
            evidence=tuple(map(key_times, running)),
            remedies=(load_key_remedy(context, running),),
            is_dormant=True,
            basis=SEEN,
        )


def _has_not_read_key(node: NodeEvidence) -> bool:
    """True if the authkey was written after corosync's start, and no reload can have followed."""
    if node.report is None or not node.loaded.is_modified_since_start("corosync", AUTHKEY_PATH):
        return False
    if _RELOADED not in node.report.cmap:
        return True
    reloads = [line for line, _ in lines_of_kind(node.journal, LogKind.CONFIG_RELOAD)]
    return bool(reloads) and 0 < logged_at(reloads[-1]) < node.loaded.modified[AUTHKEY_PATH] - 1


def address_not_loaded(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`address-not-loaded`: the node's name in corosync.conf no longer resolves to the address that corosync uses."""
    if any(finding.code == "name-wrong" and finding.node == node.name for finding in context.found):
        return
    for link, name in context.own_addresses(node.name).items():
        current = [ip for ip in context.resolve(name, node.name) if not ip.is_loopback]  # see `name-on-loopback`
        sockets = [
            use for use in node.facts.ports if use.process == "corosync" and use.port == link_port(context, link)
        ]
        bound = [ip for use in sockets if (ip := parse_address(use.address)) and not ip.is_unspecified]
        if parse_address(name) is not None or len(bound) != 1 or not current or bound[0] in current:
            continue
        manual = f"Make sure that {name} resolves to the intended address on all nodes, then restart corosync on them."
        yield Finding(
            Severity.ERROR if context.is_outside_ring(node.name) else Severity.WARNING,
            "address-not-loaded",
            f"corosync on {node.name} uses {bound[0]} for link {link}, but {name} now resolves to {current[0]}.",
            place=name,
            why="corosync resolves names only when it starts. Nodes that started at different times use different "
            "addresses.",
            evidence=(
                Evidence(f"corosync has a socket bound to {bound[0]}", node.name, "ss -Huanp"),
                Evidence(f"{name} resolves to {current[0]}", node.name, f"getent ahosts {name}"),
            ),
            remedies=(Remedy(f"load the current address of {name}", node.name, manual=manual),),
            basis=SEEN,
        )


def restart_pending(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`restart-pending`: a daemon's executable, libraries, settings or certificates changed after it started."""
    loaded = node.loaded
    evidence: list[Evidence] = []
    daemons: list[str] = []
    paths: list[str] = []
    for daemon, started in sorted(loaded.started.items()):
        written = [path for path in READ_AT_START.get(daemon, ()) if loaded.is_modified_since_start(daemon, path)]
        if changed := [*loaded.replaced.get(daemon, ()), *written]:
            since = format_datetime(started - node.clock_offset)
            evidence += [Evidence(f"{path} changed after {daemon} started at {since}", node.name) for path in changed]
            daemons.append(daemon)
            paths += changed
    if not daemons:
        return
    manual = f"Run `corotui restart {node.name}` when the node's services can move. It shows the impact first."
    yield Finding(
        Severity.INFO,
        "restart-pending",
        f"{format_list(daemons)} on {node.name} started before {format_list([*dict.fromkeys(paths)], most=2)} changed.",
        why="If the content has changed, the running daemon uses the previous version until its next start.",
        evidence=tuple(evidence),
        remedies=(Remedy(f"restart {format_list(daemons)} on {node.name}", node.name, manual=manual),),
        basis=SEEN,
    )
