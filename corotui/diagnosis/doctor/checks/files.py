"""Checks for corosync.conf and the authkey: files that differ, are missing or have not been loaded by corosync."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import CopyAuthkey, Evidence, Finding, Remedy, RollOut, Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_list
from corotui.cluster.redaction import redact_option
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import hidden_node_line, parse
from corotui.conf.semantic_diff import SettingChange
from corotui.conf.verdict import predict_errors
from corotui.conf.version import Version, version_or_none
from corotui.diagnosis.doctor.checks.shared import remedies
from corotui.diagnosis.doctor.checks.shared.traffic import are_disconnected, describe_redundancy
from corotui.diagnosis.doctor.collect.context import (
    DiagnosisContext,
    differences,
    find_own_node_id,
    is_older,
    majority_value,
    summarise_conf_of,
)
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.messages.explain import last_line
from corotui.monitor.commands import RELOAD
from corotui.monitor.ready import find_need
from corotui.monitor.running_conf import has_outdated_pings
from corotui.patterns import regex

NOT_APPLIED = "conf-not-applied"
"""Finding code reported when the cluster directory's corosync.conf differs from the file on the nodes."""
CONF_REFUSED = "conf-refused"
SCHED_RR = "system.sched_rr"
_NAME = "totem.cluster_name"
_CONF_OPTION = regex(r" -f?c ?(\S+)")


def not_configured(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-configured`: the node has the package's default corosync.conf, a single-node cluster on loopback."""
    own = context.summaries.get(node.name)
    if own is None or not own.is_package_sample:
        return
    copies = remedies.conf_remedies(context, node) if context.reference_nodes else ()
    impact = "The file will be installed on all nodes, or on none if the rollout fails"
    yield Finding(
        Severity.ERROR,
        "not-configured",
        f"{node.name} has the package's default corosync.conf (a single node on the loopback address).",
        place=CONF_PATH,
        evidence=(
            Evidence(f"the nodelist contains only {', '.join(own.node_names.values())}", node.name, "corosync.conf"),
            Evidence("the only node address is a loopback address", node.name, "corosync.conf"),
        ),
        remedies=copies or (Remedy("roll out a corosync.conf", consequence=impact, action=RollOut()),),
        basis=SEEN,
    )


def not_a_member(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-a-member`: a node in cluster.toml has no cluster configuration, and the other nodes do not list it.

    The machine may have been retired, so no remedy gives it the authkey or starts corosync on it.
    """
    own = context.summaries.get(node.name)
    is_configured = own is not None and not own.is_package_sample
    if is_configured or not context.reference_nodes or not remedies.is_removed(context, node):
        return
    manual = f"Run `corotui member remove {node.name}` to delete it from cluster.toml."
    if context.conf and find_own_node_id(node, summarise_conf_of(context.conf, node)) is not None:
        manual = "If the node was removed with another tool, run `corotui pull`. To add it, run `corotui apply`."
    yield Finding(
        Severity.ERROR,
        "not-a-member",
        f"{node.name} is in cluster.toml, but the other nodes do not list it.",
        place="cluster.toml",
        evidence=(
            Evidence(f"{node.name} is not in the nodelist", _list_names(context.reference_nodes), "corosync.conf"),
        ),
        remedies=(Remedy(f"decide whether {node.name} belongs in the cluster", node.name, manual=manual),),
        basis=SEEN,
    )


def conf_damaged(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`conf-refused`: corosync still runs, but would reject its file, or a wrong brace in that file hides nodes."""
    if node.conf is None:
        return
    release = version_or_none(node.view.corosync_version) or DEFAULT_RELEASE
    # The daemon has accepted the values in a file that it has loaded, whatever the prediction is.
    is_edited = node.loaded.is_modified_since_start("corosync", CONF_PATH)
    evidence: tuple[Evidence, ...] = ()
    if (line := hidden_node_line(parse(node.conf))) is not None:
        what = f"corosync.conf on {node.name} has a wrong brace before the node at line {line}."
        fixes = remedies.conf_remedies(context, node)
    elif error := predict_rejection(node.conf, release, checks_values=is_edited):
        what = f"corosync on {node.name} would reject its corosync.conf at the next start."
        evidence = (Evidence(error, node.name, "corosync.conf"),)
        fixes = _repair_remedies(context, node, release)
    else:
        return
    is_shared = node.view.pmxcfs is not None and not node.view.pmxcfs.conf_differs
    yield Finding(
        Severity.WARNING,
        CONF_REFUSED,
        what,
        why="corosync keeps its old settings, but will not start again with this file.",
        evidence=evidence,
        remedies=(remedies.CORRECT_SHARED_CONF,) if is_shared else fixes,
        breaks=(Subject(Part.LOADED_CONF, node.name),),
        basis=SEEN,
    )


def predict_rejection(conf: bytes, release: Version, *, checks_values: bool = True) -> str:
    """Return the first error of `corosync -t` for a file, or "". Without `checks_values`, only the syntax counts."""
    predicted = predict_errors(parse(conf), release)
    errors = list(predicted.parse_errors)
    if checks_values:
        errors += predicted.test_errors
    if not errors:
        return ""
    return f"line {errors[0].line}: {errors[0].text}" if errors[0].line else errors[0].text


def _repair_remedies(context: DiagnosisContext, node: NodeEvidence, release: Version) -> tuple[Remedy, ...]:
    """Return the remedy for a file that the running corosync would reject."""
    reference = context.reference_conf
    copy = remedies.copy_conf(context, node)
    if reference is None or copy is None or predict_rejection(reference, release):
        manual = f"Edit {CONF_PATH} on {node.name} until `corosync -t` accepts it."
        return (Remedy(f"correct corosync.conf on {node.name}", node.name, manual=manual),)
    if context.is_outside_ring(node.name) or context.unloaded_changes(node, reference):
        return remedies.conf_remedies(context, node)
    action, source = copy
    impact = f"corosync on {node.name} will keep running with its current settings"
    return (Remedy(f"copy {source} to {node.name}", node.name, consequence=impact, action=action),)


def conf_missing(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`conf-differs`: the node has no corosync.conf, but other nodes do."""
    if node.has_no_conf and context.reference_conf is not None and context.summaries:
        fixes = remedies.conf_remedies(context, node)
        copy = remedies.copy_conf(context, node)
        if copy is not None and not context.is_outside_ring(node.name):
            action, source = copy
            impact = f"corosync on {node.name} will keep running with its current settings"
            fixes = (Remedy(f"copy {source} to {node.name}", node.name, consequence=impact, action=action),)
        yield Finding(
            Severity.WARNING if node.view.running else Severity.ERROR,
            "conf-differs",
            f"{node.name} has no corosync.conf.",
            place=CONF_PATH,
            evidence=(Evidence(f"{CONF_PATH} is missing", node.name, "stat"),),
            remedies=fixes,
            is_dormant=node.view.running,
            basis=SEEN,
        )


def conf_differs(context: DiagnosisContext, *, splits_ring: bool) -> Iterator[Finding]:
    """`conf-differs`: a node's corosync.conf differs from the reference configuration.

    If `splits_ring` is true, report only nodes whose differences break a link. Otherwise report only the remaining
    nodes.

    If only a minority of nodes has the cluster directory's file, `conf_not_applied` reports that instead.
    """
    lacking = _differing_nodes(context)
    if _is_partly_applied(context, lacking):
        return
    for node in context.nodes:
        if node.name in lacking and bool(_splitting_changes(context, node.name, lacking[node.name])) is splits_ring:
            yield _differs(context, node, lacking[node.name])


def conf_not_applied(context: DiagnosisContext) -> Iterator[Finding]:
    """`conf-not-applied`: the cluster directory's corosync.conf differs from the file on all or most nodes."""
    if not context.conf or context.reference_conf is None:
        return
    lacking = _differing_nodes(context)
    if context.conf != context.reference_conf:
        changes = differences(context.reference_conf, context.conf, context.release)
        if changes:
            yield _directory_differs(context, context.conf, changes)
    elif _is_partly_applied(context, lacking):
        yield _not_rolled_out(context, lacking)


def _differing_nodes(context: DiagnosisContext) -> dict[str, tuple[SettingChange, ...]]:
    """Return the differences for each node whose corosync.conf differs from the reference configuration."""
    return {
        node.name: changes
        for node in context.nodes
        if (changes := context.differences.get(node.name))
        and not context.summaries[node.name].is_package_sample
        and not (node.scheduling_policy == 0 and all(change.what == SCHED_RR for change in changes))  # `no-realtime`
    }


def _is_partly_applied(context: DiagnosisContext, lacking: Mapping[str, object]) -> bool:
    """True if some nodes, but only a minority, have the cluster directory's corosync.conf."""
    return (
        bool(context.conf)
        and context.conf == context.reference_conf
        and len(lacking) > len(context.reference_nodes) > 0
    )


def _differs(context: DiagnosisContext, node: NodeEvidence, changes: Sequence[SettingChange]) -> Finding:
    name = node.name
    others = _list_names([holder for holder in context.reference_nodes if holder != name])
    if remedies.is_being_added(context, node):
        what = f"The members' corosync.conf does not list {name}, but the newer file in the cluster directory does."
        return Finding(
            Severity.ERROR, "conf-differs", what, name, CONF_PATH, remedies=(_roll_out_all(context),), basis=SEEN
        )
    if remedies.is_removed(context, node):
        return Finding(
            Severity.ERROR if context.is_outside_ring(name) else Severity.WARNING,
            "conf-differs",
            f"{name} is not in the nodelist on {others}.",
            node=name,
            place=CONF_PATH,
            why="The node has a different corosync.conf. It may have been removed while it was offline.",
            evidence=(Evidence(f"{name} is not in the nodelist", others, "corosync.conf"),),
            remedies=(
                Remedy(
                    f"decide whether {name} belongs in the cluster",
                    name,
                    manual=f"Run `corotui member remove {name}` to stop corosync on the node permanently. "
                    "To add the node back, run `corotui member add HOST` afterwards.",
                ),
            ),
            basis=SEEN,
        )
    splitting = _splitting_changes(context, name, changes)
    prevents_joining = context.is_outside_ring(name) and bool(splitting)
    only_name = not splitting and all(change.what == _NAME for change in changes)
    severity = Severity.WARNING
    fixes = remedies.conf_remedies(context, node)
    if prevents_joining:
        severity = Severity.ERROR
        why = "Nodes can form a cluster only if they use the same nodelist, transport and encryption settings."
    elif only_name:
        severity = Severity.INFO
        why = "Only the cluster name differs. corosync does not use it for membership, but Pacemaker and DLM may."
        manual = (
            "Set the same cluster_name everywhere at the next full cluster stop. corosync reads it only at startup."
        )
        fixes = (Remedy("use the same cluster name on all nodes", manual=manual),)
    elif splitting and any(not link.connected for link in node.view.links):
        why = f"One link is down. {describe_redundancy(context, name)}"
    elif context.is_outside_ring(name):
        why = "The differences do not prevent the node from joining. They take effect when corosync starts there."
    else:
        why = "The differences are not keeping the node out of the cluster now. They take effect at a start or reload."
    return Finding(
        severity,
        "conf-differs",
        f"corosync.conf on {name} differs from the file on {others}.",
        node=name,
        place=CONF_PATH,
        why=why,
        evidence=tuple(list_changes(name, splitting or changes)),
        remedies=fixes,
        breaks=(Subject(Part.QDEVICE, name),) if splitting else (),
        is_dormant=not splitting,
        basis=SEEN,
    )


def _splitting_changes(context: DiagnosisContext, name: str, changes: Sequence[SettingChange]) -> list[SettingChange]:
    """Return the corosync.conf differences that cut a node off from the other nodes on at least one link.

    With the udp transport this includes the cluster name, because corosync derives the default multicast address from
    it (corosync.conf(5)).
    """
    cmap = context.reference_summary.cmap
    has_address = "totem.interface.0.mcastaddr" in cmap or cmap.get("totem.interface.0.broadcast") == "yes"
    is_named = context.effects.transport == "udp" and not has_address
    return [
        change
        for change in changes
        if (is_named if change.what == _NAME else _splits_link(change)) and not context.is_same_address(name, change)
    ]


def list_changes(node: str, changes: Sequence[SettingChange]) -> Iterator[Evidence]:
    """Return evidence for each difference between a node's corosync.conf and the reference configuration."""
    return (Evidence(_compare(change, "in the reference configuration"), node, "corosync.conf") for change in changes)


def _compare(change: SettingChange, where: str) -> str:
    """Describe one difference between two corosync.conf files. `where` is a phrase that identifies the second file."""
    if change.is_presence:
        return f"{change.phrase} {where}"
    old, new = (redact_option(change.what, value) if value else "not set" for value in (change.old, change.new))
    return f"{change.what} is {old}, but {new} {where}"


def _splits_link(change: SettingChange) -> bool:
    """True if two nodes that disagree on this setting cannot communicate on at least one link."""
    return change.splits_cluster or change.is_presence or change.moved_link is not None


def _not_rolled_out(context: DiagnosisContext, lacking: dict[str, tuple[SettingChange, ...]]) -> Finding:
    holders = context.reference_nodes
    prevents_joining = any(context.is_outside_ring(name) for name in holders) and any(
        _splitting_changes(context, name, changes) for name, changes in lacking.items()
    )
    first = next(iter(lacking))
    why = "A configuration change may have reached only some of the nodes."
    if prevents_joining:
        why += " The nodes cannot form one cluster until all of them have the change."
    return Finding(
        Severity.ERROR if prevents_joining else Severity.WARNING,
        NOT_APPLIED,
        f"The cluster directory's corosync.conf is installed on {_list_names(holders)}, "
        f"but not on {_list_names(list(lacking))}.",
        place=CONF_PATH,
        why=why,
        evidence=(
            *list_changes(first, lacking[first]),
            *(Evidence("the file matches the cluster directory", name, "corosync.conf") for name in holders),
        ),
        remedies=_roll_out(context),
        breaks=subjects_on(holders, Part.PATH) if prevents_joining else (),
        basis=SEEN,
    )


def _directory_differs(context: DiagnosisContext, conf: bytes, changes: Sequence[SettingChange]) -> Finding:
    """Return the finding that the cluster directory's corosync.conf is on no node, or is older than the nodes' file."""
    holders = _list_names(context.reference_nodes)
    newer = is_older(conf, context.reference_conf or b"", context.release)
    pull = f"`corotui pull --from {context.reference_nodes[0]}`"
    if newer:
        what = f"corosync.conf on {holders} has a higher config_version than the file in the cluster directory."
        why = "The file was probably changed on the nodes."
        manual = f"Run {pull}. Rolling out the older file would revert the changes made on the nodes."
        fixes: tuple[Remedy, ...] = (Remedy("import corosync.conf from the nodes", manual=manual),)
    else:
        what = f"corosync.conf on {holders} differs from the file in the cluster directory."
        why = (
            "Either a change in the cluster directory has not been applied, or the file was changed on the nodes. "
            f"To keep changes made on the nodes, run {pull} first."
        )
        fixes = _roll_out(context)
    return Finding(
        Severity.WARNING,
        NOT_APPLIED,
        what,
        place="corosync.conf",
        why=why,
        evidence=tuple(
            Evidence(_compare(change, "in the cluster directory"), holders, "corosync.conf") for change in changes
        ),
        remedies=fixes,
        basis=SEEN,
    )


def _roll_out(context: DiagnosisContext) -> tuple[Remedy, ...]:
    return () if context.is_proxmox else (_roll_out_all(context),)


def _roll_out_all(context: DiagnosisContext) -> Remedy:
    impact = f"The change will be applied to all {len(context.nodes)} nodes, or to none if it fails"
    return Remedy("roll out the cluster directory's corosync.conf", consequence=impact, action=RollOut())


def _list_names(names: Sequence[str]) -> str:
    return format_list(names, most=3) or "the other nodes"


def encryption_enforced(context: DiagnosisContext) -> Iterator[Finding]:
    """`encryption-enforced`: a node was upgraded to a corosync that requires encryption in an unencrypted cluster."""
    strict = [node for node in context.nodes if node.facts.corosync.enforces_encryption]
    others = [node.name for node in context.nodes if node not in strict and node.facts.corosync.version]
    if not others or not find_need(context.reference_summary.cmap, context.release):
        return
    manual = "Run `corotui ready --apply`. It shows the impact before making the change."
    for node in strict:
        logged = last_line(node.journal, "packet-undecrypted", "encryption-required", "knet-required")
        yield Finding(
            Severity.ERROR,
            "encryption-enforced",
            f"corosync {node.facts.corosync.version} on {node.name} requires encryption, "
            "but the cluster is unencrypted.",
            node=node.name,
            why="That version cannot communicate with the other nodes, which do not log any error about it.",
            evidence=(
                Evidence("this build does not support unencrypted clusters", node.name, "corosync -v"),
                *((Evidence(logged, node.name, "journal"),) if logged else ()),
            ),
            remedies=(Remedy("enable encryption on all nodes", manual=manual),),
            breaks=(*subjects_on((node.name,), Part.CONF, Part.KEY), Subject(Part.RELEASE)),
            basis=SEEN,
        )


def authkey_wrong(context: DiagnosisContext) -> Iterator[Finding]:
    """`authkey-differs`: the cluster uses encryption, and a node has a different authkey.

    `authkey-missing`: a node has no authkey. corosync may still be running with the authkey that it loaded at startup.
    """
    hashes = context.authkey_hashes()
    best = _cluster_key(hashes, context.ring.members)
    for node in context.nodes if best else ():
        others = [name for name, value in hashes.items() if value == best and name != node.name]
        if not context.needs_authkey(node.name):
            continue
        if others and hashes.get(node.name, best) != best:
            yield _authkey_differs(context, node, hashes[node.name], best or "", others)
        elif node.has_no_authkey:
            own = context.summaries.get(node.name)
            running = not context.is_outside_ring(node.name) and own is not None and not own.is_package_sample
            yield Finding(
                Severity.WARNING if running else Severity.ERROR,
                "authkey-missing",
                f"{node.name} has no authkey, so corosync cannot be {'restarted' if running else 'started'}.",
                node=node.name,
                place=AUTHKEY_PATH,
                evidence=(
                    Evidence(f"{AUTHKEY_PATH} is missing", node.name, "stat"),
                    Evidence("encryption is enabled", source="corosync.conf"),
                ),
                remedies=tuple(
                    Remedy(f"copy the authkey from {name} to {node.name}", node.name, action=CopyAuthkey(name))
                    for name in others[:1]
                ),
                is_dormant=running,
                basis=SEEN,
            )


def _cluster_key(hashes: Mapping[str, str], members: Sequence[str]) -> str | None:
    """Return the SHA-256 of the authkey that most members have, or that most nodes have if there are no members."""
    inside = Counter(hashes[name] for name in members if name in hashes)
    most = max(inside.values(), default=0)
    return majority_value({name: value for name, value in hashes.items() if inside[value] == most}, members)


def _authkey_differs(
    context: DiagnosisContext, node: NodeEvidence, own: str, best: str, others: Sequence[str]
) -> Finding:
    evidence = [
        Evidence(f"the SHA-256 of this node's key starts with {own[:12]}", node.name, f"sha256sum {AUTHKEY_PATH}"),
        Evidence(
            f"the SHA-256 of the cluster's key starts with {best[:12]}", ", ".join(others), f"sha256sum {AUTHKEY_PATH}"
        ),
    ]
    seen = [other.name for other in (node, *context.nodes) if last_line(other.journal, "digest-differs") is not None]
    evidence += [
        Evidence("incoming packets fail authentication (digest mismatch)", name, "journal") for name in seen[:1]
    ]
    is_unloaded = not seen and node.loaded.is_modified_since_start("corosync", AUTHKEY_PATH)
    is_unused = node.view.running and (is_unloaded or not context.is_outside_ring(node.name))
    needs_conf = bool(_splitting_changes(context, node.name, context.differences.get(node.name, ())))
    source = min(others, key=context.is_outside_ring)
    copy = CopyAuthkey(source)
    title = f"copy the authkey from {source} to {node.name}"
    why = "Nodes with different keys discard each other's packets."
    if is_unused:
        # The daemon has loaded another key than this one, so it needs no restart.
        why = "corosync still uses the key that it has loaded. After a restart, nodes with different keys split."
        remedy = Remedy(title, node.name, action=copy)
    elif needs_conf:
        impact = f"corosync will not be started, because {node.name} also needs the cluster's corosync.conf"
        remedy = Remedy(title, node.name, consequence=impact, action=copy)
    else:
        remedy = remedies.start(context, node, title, action=copy)
    return Finding(
        Severity.WARNING if is_unused else Severity.ERROR,
        "authkey-differs",
        f"The authkey on {node.name} differs from the key on {format_list(others, most=3)}.",
        node=node.name,
        place=AUTHKEY_PATH,
        why=why,
        evidence=tuple(evidence),
        remedies=(remedy,),
        is_dormant=is_unused,
        basis=SEEN,
    )


def running_conf_differs(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`running-differs`: the running configuration differs from the node's corosync.conf.

    Either the values were changed at runtime, or the file was edited and not reloaded.
    """
    changes = _unloaded_settings(context, node)
    if not changes:
        return
    splitting = _splitting_values(context, node) if node.name not in context.explained else []
    what = f"The running configuration on {node.name} differs from its corosync.conf."
    why = (
        "The settings were changed at runtime, or the file was edited and not reloaded. "
        "corosync will use the settings in the file after its next restart."
    )
    remedy = _load_remedy(context, node, changes)
    if path := _other_conf_path(node):
        what = f"corosync on {node.name} was started with `-c {path}`, and its settings differ from {CONF_PATH}."
        why = "A restart with that option does not load corosync.conf."
        remedy = _remove_option_remedy(node, path)
    yield Finding(
        Severity.ERROR if splitting else Severity.WARNING,
        "running-differs",
        what,
        why=f"The running settings prevent the node from joining the cluster. {why}" if splitting else why,
        evidence=tuple(
            Evidence(_compare(change, "in the file"), node.name, "corosync-cmapctl") for change in splitting or changes
        ),
        remedies=(remedy,),
        is_dormant=not splitting,
        basis=SEEN,
    )


def _other_conf_path(node: NodeEvidence) -> str:
    """Return the file that the daemon's command line names instead of corosync.conf, or ""."""
    for process in node.processes:
        if (match := _CONF_OPTION.search(process.command)) and match[1] != CONF_PATH:
            return match[1]
    return ""


def _remove_option_remedy(node: NodeEvidence, path: str) -> Remedy:
    manual = (
        f"On {node.name}, remove the option from COROSYNC_OPTIONS in /etc/default/corosync or /etc/sysconfig/corosync, "
        f"or from the unit (`systemctl cat corosync`). Then run `{command('corotui', 'restart', node.name)}`."
    )
    return Remedy(f"remove `-c {path}` from corosync's options on {node.name}", node.name, manual=manual)


def conf_loaded_by_some(context: DiagnosisContext) -> Iterator[Finding]:
    """`running-differs`: a node is cut off because it has loaded a change that the other nodes have only on disk."""
    running = [node for node in context.nodes if node.is_running]
    pending = {node.name: [*filter(_splits_link, _unloaded_settings(context, node))] for node in running}
    behind = [node for node in running if pending[node.name]]
    if not behind or not {node.name for node in behind} >= {*context.ring.members}:
        return
    changes = pending[behind[0].name]
    names = _list_names([node.name for node in behind])
    for node in running:
        is_current = node.conf is not None and context.unloaded_changes(node, behind[0].conf or b"") == ()
        if is_current and node.name not in context.explained and are_disconnected(context, node.name, behind[0].name):
            yield Finding(
                Severity.ERROR,
                "running-differs",
                f"{node.name} has loaded a change to corosync.conf, but corosync on {names} still runs with the old "
                f"settings ({_compare(changes[0], 'in the file')}).",
                node=node.name,
                why="The files are identical, but nodes that run with different values cannot communicate.",
                evidence=tuple(
                    Evidence(_compare(change, "in the file"), names, "corosync-cmapctl") for change in changes
                ),
                remedies=(remedies.roll_out(context, behind[0], changes),),
                breaks=subjects_on((other.name for other in behind), Part.LOADED_CONF),
                basis=SEEN,
            )


def _unloaded_settings(context: DiagnosisContext, node: NodeEvidence) -> Sequence[SettingChange]:
    """Return the settings in the node's corosync.conf that corosync has not loaded; empty if that file is wrong."""
    if node.conf is None or context.differences.get(node.name):
        return ()
    return context.unloaded_changes(node, node.conf) or ()


def _splitting_values(context: DiagnosisContext, node: NodeEvidence) -> list[SettingChange]:
    """Return the settings that keep a node out of the cluster because corosync has not loaded their new values.

    Settings that the members have not loaded either are excluded, because all of them still use the same old value.
    """
    members = [other for other in context.nodes if other.name in context.ring.members]
    own = [change for change in _unloaded_settings(context, node) if _splits_link(change)]
    if not own or not members or node in members:
        return []
    shared = {change for member in members for change in _unloaded_settings(context, member)}
    return [change for change in own if change not in shared]


def _load_remedy(context: DiagnosisContext, node: NodeEvidence, changes: Sequence[SettingChange]) -> Remedy:
    """Return the remedy that makes corosync load the changed settings from corosync.conf."""
    if context.ring.members and context.is_outside_ring(node.name):
        return remedies.start(context, node, f"restart corosync on {node.name}")
    return remedies.roll_out(context, node, changes)


def authkey_readable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`authkey-readable`: users other than root can read the authkey."""
    key = context.authkey(node)
    own = context.summaries.get(node.name)
    if key is not None and own is not None and own.needs_key and key.mode & 0o044:
        title = f"make the authkey on {node.name} readable only by root"
        yield Finding(
            Severity.WARNING,
            "authkey-readable",
            f"The authkey on {node.name} has the mode {key.mode:04o}, so its group or all users may read it.",
            place=key.path,
            why="Anyone who has the key can join the cluster and decrypt its traffic.",
            evidence=(Evidence(f"mode {key.mode:04o}, {key.owner}:{key.group}", node.name, f"ls -l {key.path}"),),
            remedies=(Remedy(title, node.name, (command("chmod", "0400", key.path),)),),
            basis=SEEN,
        )


def pings_outdated(context: DiagnosisContext) -> Iterator[Finding]:
    """`pings-outdated`: knet's ping timers are still derived from a previous token timeout.

    A corotui rollout updates the timers, but a single manual reload does not. Nodes that have not loaded their file are
    skipped, because `running-differs` reports them.
    """
    nodes = [
        node
        for node in context.nodes
        if node.view.running
        and has_outdated_pings(node.view.settings)
        and node.conf is not None
        and not context.unloaded_changes(node, node.conf)
    ]
    if nodes and context.can_reload():
        first = nodes[0]
        token = first.view.settings["runtime.config.totem.token"]
        title = "reload the configuration"
        impact = "No node will leave the cluster"
        yield Finding(
            Severity.WARNING,
            "pings-outdated",
            f"The knet ping timers on {joined([node.name for node in nodes])} do not match the token timeout.",
            why="corosync 3.1.0 to 3.1.10 needs a second reload after the token timeout changes. Until then, a link "
            "is marked down too early, or so late that the token is lost before failover to another link.",
            evidence=(
                Evidence(
                    f"the ping timers do not match the token timeout of {token} ms", first.name, "corosync-cmapctl"
                ),
            ),
            remedies=(Remedy(title, first.name, (RELOAD,), consequence=impact, reloads=True),),
            basis=SEEN,
        )
