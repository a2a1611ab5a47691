"""Checks for Proxmox VE: pmxcfs, and files that Proxmox VE cannot use."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import NODE_UNREACHABLE, Evidence, Finding, Remedy, RollOut, Severity
from corotui.cluster.limits import joined
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.cluster.text import parse_int
from corotui.conf.document import parse, ring_addresses
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.daemon import find_start_failure
from corotui.diagnosis.doctor.checks.files import list_changes
from corotui.diagnosis.doctor.checks.shared.remedies import start
from corotui.diagnosis.doctor.checks.shared.standing import NodeStanding, standing_of
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of, is_older
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, resolved
from corotui.logs.messages import start_reasons
from corotui.logs.messages.explain import last_line
from corotui.monitor.proxmox import pmxcfs
from corotui.setup.network.names import Resolution
from corotui.setup.prerequisites.bonds import bond_findings
from corotui.setup.prerequisites.corosync import conf_diagnostics
from corotui.stack.facts.pmxcfs import PmxcfsState
from corotui.strings import with_period

_RESTART = "systemctl reset-failed pve-cluster; systemctl restart pve-cluster"
_WAIT_FOR_MOUNT = (
    "i=0; until timeout -s KILL 3 cat /etc/pve/.members >/dev/null 2>&1; "
    "do i=$((i+1)); [ $i -lt 10 ] || exit 1; sleep 1; done"
)
_WRONG_ADDRESS = "Proxmox VE sends migrations, consoles and API requests for this node to that address."
_DAEMON_CODES = (pmxcfs.STOPPED, pmxcfs.FROZEN, pmxcfs.OUT_OF_SYNC)


def local_edit(context: DiagnosisContext) -> Iterator[Finding]:
    """`pmxcfs-conf-differs`: a node has a higher config_version than /etc/pve, which locks out every restarted node."""
    shared = pmxcfs.shared_version(context.ring.nodes)
    if shared is None:
        return
    edited = pmxcfs.edited_nodes(context.ring.nodes)
    evidence = [
        Evidence(f"config_version is {version} in /etc/corosync, and {shared} in /etc/pve", name)
        for name, version in edited.items()
    ]
    exits = _version_exits(context, above=shared)
    for node in context.nodes if exits else ():
        running = node.report.cmap if node.report else {}
        version = parse_int(running.get("totem.config_version")) or 0
        if version > shared and node.name not in edited:  # the file was put back, but not loaded
            edited[node.name] = version
            evidence.append(Evidence(f"corosync runs config_version {version}, and /etc/pve has {shared}", node.name))
    if not edited:
        yield from _exits_without_edit(context, exits)
        return
    names = list(edited)
    clause = f"the config_version on {joined(names)} is higher than the one in /etc/pve"
    what = f"In corosync.conf, {clause}."
    if exits:
        what = f"corosync exited on {joined(list(exits))} because {clause}."
    changes = [change for change in context.differences.get(names[0], ()) if change.what != "totem.config_version"]
    yield Finding(
        Severity.ERROR,
        pmxcfs.CONF_DIFFERS,
        what,
        node=names[0] if len(names) == 1 else None,
        why=pmxcfs.describe_local_edit(edited),
        evidence=(*evidence, *exits.values(), *list_changes(names[0], changes)),
        remedies=_end_local_edit(context, edited, list(exits)),
        breaks=subjects_on((*names, *exits), Part.CONF, Part.LOADED_CONF),
        basis=SEEN,
    )


def _exits_without_edit(context: DiagnosisContext, exits: Mapping[str, Evidence]) -> Iterator[Finding]:
    """`daemon-stopped`: a node exited because of a config_version that no examined node has any longer."""
    unknown = [node.name for node in context.nodes if not node.reachable]
    for node in context.nodes:
        if node.name not in exits:
            continue
        why = "No node has that config_version any longer."
        remedy = start(context, node)
        if unknown:
            why = f"corosync.conf was probably edited locally on {joined(unknown)}, which is unreachable."
            manual = f"Restore access to {joined(unknown)}, then run `corotui doctor` again."
            remedy = Remedy("find the edited node", privileged=False, manual=manual)
        yield Finding(
            Severity.ERROR,
            "daemon-stopped",
            f"corosync exited on {node.name} because another node had a higher config_version than /etc/pve.",
            node.name,
            why=why,
            evidence=(exits[node.name],),
            remedies=(remedy,),
            breaks=(Subject(Part.CONF, node.name),),
            basis=REPORTED,
        )


def _version_exits(context: DiagnosisContext, *, above: int) -> dict[str, Evidence]:
    """Return the log line of each node whose corosync exited because a peer had a config_version above `above`."""
    exits = {}
    for node in context.nodes:
        failure = find_start_failure(node)
        if failure is not None and failure.code == start_reasons.VERSION and (parse_int(failure.subject) or 0) > above:
            exits[node.name] = Evidence(failure.text, node.name, "journal")
    return exits


def _end_local_edit(context: DiagnosisContext, edited: Mapping[str, int], exited: Sequence[str]) -> tuple[Remedy, ...]:
    """Return the remedies that give all nodes one config_version. They go through /etc/pve if it is writable."""
    states = {node.name: node.view.pmxcfs for node in context.nodes if node.view.pmxcfs is not None}
    writer = next((name for name, state in states.items() if state.state is PmxcfsState.OK), None)
    then = f" Then run `corotui doctor` again, which offers to start {joined(exited)}." if exited else ""
    if writer is None:
        manual = (
            f"/etc/pve is not writable. On {joined(list(edited))}, run `cp /etc/pve/corosync.conf "
            f"/etc/corosync/corosync.conf` and `systemctl restart corosync`.{then}"
        )
        return (Remedy("undo the local edit", privileged=False, manual=manual),)
    manual = (
        f"On {writer}, copy /etc/pve/corosync.conf to /etc/pve/corosync.conf.new. In the copy, set config_version to "
        f"{max(edited.values()) + 1} and repeat any edit that you want to keep. Rename it to corosync.conf.{then}"
    )
    by_hand = Remedy("raise config_version in /etc/pve", writer, privileged=False, manual=manual)
    if hashlib.sha256(context.conf or b"").hexdigest() != states[writer].conf_sha256:
        return (by_hand,)
    impact = f"The local edit on {joined(list(edited))} will be discarded"
    title = "write corosync.conf to /etc/pve again, with a higher config_version"
    return Remedy(title, consequence=impact, action=RollOut()), by_hand


def own_name_wrong(context: DiagnosisContext) -> Iterator[Finding]:
    """`pmxcfs-stopped`, `name-…`: a node's own name resolves to no address, to loopback only, or to another machine.

    pmxcfs publishes the first address of the short host name that is not a loopback address, and does not start
    without one (lookup_node_ip in pmxcfs.c, pve-cluster 9.1).
    """
    facts = {node.name: node.facts for node in context.nodes if node.facts.interfaces}
    resolution = Resolution(facts, frozenset(), len(facts) == len(context.nodes), "")
    for node in context.nodes:
        state = node.view.pmxcfs
        if state is None or node.name not in facts or not node.facts.resolves or node.facts.hung:
            continue
        name = node.facts.hostname.partition(".")[0]
        if name != node.facts.hostname and name not in node.facts.resolves:
            continue  # only the full name was looked up
        found = resolved(node.facts, name)
        published = next((ip for ip in found if not ip.is_loopback), None)
        is_own = published in addresses_of(node)
        is_in_use = any(
            (finding.node, finding.severity) == (node.name, Severity.ERROR) and name in finding.place.split()
            for finding in context.checked
        )
        is_stopped = published is None and state.state is PmxcfsState.STOPPED
        if is_stopped or not (is_own or is_in_use):  # a name that corosync uses has its own finding
            yield _name_finding(context, node, name, resolution, is_stopped=is_stopped)


def _name_finding(
    context: DiagnosisContext, node: NodeEvidence, name: str, resolution: Resolution, *, is_stopped: bool
) -> Finding:
    found = resolved(node.facts, name)
    published = next((ip for ip in found if not ip.is_loopback), None)
    why = f"pmxcfs will not start again on {node.name}. /etc/pve and root's SSH keys will then be missing there."
    if published is not None:
        code = "name-wrong"
        outcome = f"resolves to {published}, which belongs to {joined(resolution.owners.get(published, ['no node']))}"
        why = _WRONG_ADDRESS
    elif found:
        code = "name-on-loopback"
        outcome = f"resolves to the loopback address {found[0]}"
    else:
        code = "name-unresolved"
        outcome = "cannot be resolved"
    evidence = [Evidence(joined(list(map(str, found))) or "no address", node.name, command("getent", "ahosts", name))]
    remedy = resolution.remedy(node.name, (name,))
    if remedy.commands and (is_stopped or published is not None):
        restart = _restart(context, node, "start" if is_stopped else "restart")
        remedy = _followed_by(remedy, restart)
    if not is_stopped:
        what = f"On {node.name}, the node's own name {outcome}."
        finding = Finding(
            Severity.WARNING, code, what, node.name, why=why, evidence=tuple(evidence), is_dormant=True, basis=SEEN
        )
        return replace(finding, remedies=(remedy,))
    if logged := last_line(node.stack_log, "pve-name-unresolved"):
        evidence.insert(0, Evidence(logged, node.name, "journal"))
    return Finding(
        Severity.ERROR,
        pmxcfs.STOPPED,
        f"pmxcfs cannot start on {node.name}, because the node's own name {outcome}.",
        node.name,
        why=f"/etc/pve is unavailable on {node.name} until /etc/hosts maps {name} to the node's management address.",
        evidence=tuple(evidence),
        remedies=(remedy,),
        breaks=(Subject(Part.NAMES, node.name),),
        basis=SEEN,
    )


def _followed_by(first: Remedy, second: Remedy) -> Remedy:
    """Return one remedy that runs the commands of `first` and then applies `second`."""
    title = f"{first.title}, and {second.title}"
    if second.manual:
        return replace(second, title=title, manual=f"Correct /etc/hosts on {first.node}. {second.manual}")
    consequence = f"{with_period(second.consequence)} {first.consequence}"
    return replace(second, title=title, commands=(*first.commands, *second.commands), consequence=consequence)


def shared_address(context: DiagnosisContext) -> Iterator[Finding]:
    """`name-wrong`: pmxcfs on a node that was not reached has published another node's address as its own.

    Machines are identified by their host names, because that address may also have been used for SSH.
    """
    reached = {node.facts.hostname.partition(".")[0]: node for node in context.nodes if node.facts.hostname}
    witness = next((node for node in context.nodes if node.view.pmxcfs and node.view.pmxcfs.online), None)
    if witness is None or witness.view.pmxcfs is None or any(node.is_pending for node in context.nodes):
        return
    for name in witness.view.pmxcfs.online:
        address = witness.view.pmxcfs.addresses.get(name, "")
        owners = [hostname for hostname, node in reached.items() if parse_address(address) in addresses_of(node)]
        if name in reached or len(owners) != 1:
            continue
        manual = (
            f"On the console of {name}, map {name} to its own address in /etc/hosts. Then run "
            "`systemctl restart pve-cluster` there."
        )
        yield Finding(
            Severity.ERROR,
            "name-wrong",
            f"pmxcfs on {name} has published {address} as its address, which belongs to {owners[0]}.",
            name,
            why=f"The node's own name resolved to that address when pmxcfs started. {_WRONG_ADDRESS}",
            evidence=(Evidence(f"{name} has the address {address}", witness.name, "/etc/pve/.members"),),
            remedies=(Remedy(f"correct /etc/hosts on {name}", name, privileged=False, manual=manual),),
            about=(Subject(Part.PMXCFS, name),),
            basis=REPORTED,
        )


def daemon_faults(context: DiagnosisContext) -> Iterator[Finding]:
    """`pmxcfs-stopped`, `pmxcfs-frozen`, `pmxcfs-out-of-sync`: pmxcfs on a node must be started or restarted."""
    for finding in context.ring.findings:
        node = context.node(finding.node) if finding.code in _DAEMON_CODES and finding.node else None
        if node is None or (not node.reachable and standing_of(context, node) is NodeStanding.JOINING):
            continue
        verb = "start" if finding.code == pmxcfs.STOPPED else "restart"
        yield replace(finding, remedies=(_restart(context, node, verb),))
        if node.view.login_failed:
            # This replaces the general finding and its advice to install a key. The code determines the exit status.
            what = f"The login on {node.name} failed."
            why = "Root's SSH keys are stored in /etc/pve, so they are probably missing until pmxcfs works again."
            evidence = (Evidence(node.error, node.name, "ssh"),)
            about = (Subject(Part.ACCESS, node.name),)
            yield Finding(
                Severity.ERROR,
                NODE_UNREACHABLE,
                what,
                node=node.name,
                why=why,
                evidence=evidence,
                about=about,
                basis=SEEN,
            )


def _restart(context: DiagnosisContext, node: NodeEvidence, verb: str) -> Remedy:
    title = f"{verb} pmxcfs on {node.name}"
    if not node.reachable:
        manual = f"Log in as root on the console of {node.name}, and run `systemctl {verb} pve-cluster`."
        return Remedy(title, node.name, privileged=False, manual=manual)
    members = [other for other in context.nodes if other.name in context.ring.members and other.conf]
    is_outdated = any(is_older(node.conf or b"", other.conf or b"", context.release) for other in members)
    if is_outdated and not node.view.running:
        # pve-cluster.service also starts corosync, which exits if its config_version is lower than the cluster's.
        manual = (
            f"Copy /etc/corosync/corosync.conf from {members[0].name} to {node.name} first, because the file on "
            f"{node.name} is outdated. Then run `systemctl {verb} pve-cluster` there."
        )
        return Remedy(title, node.name, manual=manual)
    impact = f"/etc/pve will be unavailable on {node.name} for a few seconds. Running guests are not affected"
    if not node.view.running:
        impact += f". corosync will also be started on {node.name}"
    return Remedy(title, node.name, (_RESTART,), consequence=impact, verify=_WAIT_FOR_MOUNT)


def other_faults(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the remaining pmxcfs findings of `corotui status`. A synchronization ends by itself."""
    for finding in context.ring.findings:
        if finding.code == pmxcfs.CONF_DIFFERS:
            if not any(earlier.code == pmxcfs.CONF_DIFFERS for earlier in context.found):
                yield replace(finding, why=pmxcfs.EDIT_IS_LOST, remedies=_publish(context))
        elif finding.code in pmxcfs.CODES and finding.code not in (*_DAEMON_CODES, pmxcfs.SYNCING):
            yield finding


def _publish(context: DiagnosisContext) -> tuple[Remedy, ...]:
    """Return the remedy that makes both copies of corosync.conf agree. It is automatic only if nothing else changes."""
    title = "write the same corosync.conf to /etc/pve and to all nodes"
    if context.conf is not None and all(node.conf == context.conf for node in context.nodes):
        impact = "The file that the nodes already use will be written to /etc/pve"
        return (Remedy(title, consequence=impact, action=RollOut()),)
    manual = (
        "To keep the local file of a node, run `corotui pull --from NODE` first. Then run `corotui apply`, which "
        "shows the changes before it makes them. Both commands need a cluster directory, which "
        "`corotui adopt DIR HOST` creates."
    )
    return (Remedy(title, privileged=False, manual=manual),)


def unsafe_settings(context: DiagnosisContext) -> Iterator[Finding]:
    """`conf-proxmox-…`, `bond-…`: the running configuration breaks pvecm, or can make HA reset healthy nodes."""
    if not context.is_proxmox or context.reference_conf is None:
        return
    facts = {node.name: node.facts for node in context.nodes if node.facts.interfaces}
    document = parse(context.reference_conf)
    manual = "Correct corosync.conf in the cluster directory (see `corotui conf check FILE`), then run `corotui apply`."
    for finding in conf_diagnostics(document, context.release, facts):
        if finding.code.startswith("conf-proxmox-"):
            remedy = Remedy("correct corosync.conf", privileged=False, manual=manual)
            yield replace(finding, severity=Severity.WARNING, remedies=(remedy,))
    yield from bond_findings(facts, ring_addresses(document))
