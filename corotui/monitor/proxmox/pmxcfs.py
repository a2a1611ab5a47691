"""Findings about pmxcfs, the Proxmox VE cluster file system at /etc/pve, from the views of all nodes. No I/O."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from corotui.cluster.basis import REPORTED, SEEN, Basis, inferred
from corotui.cluster.finding import Evidence, Finding, Remedy, Risk, Severity, by_severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_count
from corotui.monitor.forced_quorum import quorum_commands
from corotui.monitor.model import NodeView
from corotui.stack.facts.pmxcfs import SYNC_LIMIT, Pmxcfs, PmxcfsState

STOPPED: Final = "pmxcfs-stopped"
FROZEN: Final = "pmxcfs-frozen"
BLOCKED: Final = "pmxcfs-blocked"
OUT_OF_SYNC: Final = "pmxcfs-out-of-sync"
READ_ONLY: Final = "pmxcfs-read-only"
LOCAL_MODE: Final = "pmxcfs-local-mode"
CONF_DIFFERS: Final = "pmxcfs-conf-differs"
LOGIN_FAILED: Final = "pmxcfs-login"
STANDALONE: Final = "pmxcfs-standalone"
SYNCING: Final = "pmxcfs-syncing"
UNREADABLE: Final = "pmxcfs-unreadable"
DIVERGED = "pmxcfs-diverged"
"""Code of a finding and of a refusal. Only the doctor and the plans read enough to report this."""
CODES: Final = frozenset(
    {
        STOPPED,
        FROZEN,
        BLOCKED,
        OUT_OF_SYNC,
        LOCAL_MODE,
        READ_ONLY,
        CONF_DIFFERS,
        LOGIN_FAILED,
        STANDALONE,
        SYNCING,
        UNREADABLE,
    }
)
CHOOSE_DATABASE: Final = Remedy(
    "choose the side whose /etc/pve is kept",
    manual=(
        "Do not repair the network yet. When the sides merge, the /etc/pve with more writes replaces the other one, "
        "even if you have stopped its nodes. Guest configurations can be lost. "
        'Follow "A split /etc/pve" in `corotui man proxmox`.'
    ),
)
"""pmxcfs keeps the whole database with the highest version (`dcdb_select_leader` in its dcdb.c)."""

EDIT_IS_LOST: Final = (
    "Proxmox VE bases its next change on the file in /etc/pve, which discards any edit of the local file."
)
_NAME_HINT = (
    "If the service fails, check /etc/hosts: the node's name must resolve to its own address, and not to 127.0.1.1."
)
_MEMBERS = "/etc/pve/.members"
_KEYS_IN_PVE = "Root's authorized_keys file is stored in /etc/pve, so SSH logins with a key depend on pmxcfs."


def pmxcfs_findings(views: Sequence[NodeView], *, is_proxmox: bool = False) -> tuple[Finding, ...]:
    """Return the findings for pmxcfs, most severe first. A cluster without Proxmox VE has none.

    Set `is_proxmox` if the cluster probably runs Proxmox VE. It is needed only if no node can be reached.
    """
    states = _states(views)
    if not states and (not is_proxmox or any(view.reachable for view in views)):
        return ()
    return by_severity(
        [
            *_daemon_findings(states),
            *_hang_findings(states, views),
            *_read_only_findings(states, views),
            *_conf_findings(states, views),
            *_unreachable_findings(states, views),
        ]
    )


def force_quorum_remedies(views: Sequence[NodeView], survivor: str) -> tuple[Remedy, ...]:
    """Return Proxmox VE's way to make /etc/pve writable without a majority; empty for other clusters."""
    if survivor not in _states(views):
        return ()
    view = next(view for view in views if view.name == survivor)
    line = " && ".join(quorum_commands(view, is_proxmox=True))
    if not line:  # its votes were not read
        return ()
    manual = (
        f"Only if all missing nodes are powered off and stay off, run `{line}` on {survivor}. If they are still "
        "running, both sides could start the same guest. A guest with replicated storage loses its newest writes."
    )
    return (
        Remedy(
            "make /etc/pve writable without the missing nodes", survivor, risk=Risk.RING, manual=manual, decides=True
        ),
    )


def pmxcfs_summary(views: Sequence[NodeView]) -> str:
    """Return a line such as "writable on 2 nodes; frozen on node3", or "" for a cluster without Proxmox VE."""
    states = _states(views)
    parts = []
    for state in PmxcfsState:
        names = _nodes_in(states, state)
        if names and state is PmxcfsState.OK:
            parts.append(f"writable on {format_count(len(names), 'node')}")
        elif names:
            parts.append(f"{state.value} on {joined(names)}")
    return "; ".join(parts)


def _states(views: Sequence[NodeView]) -> dict[str, Pmxcfs]:
    return {view.name: view.pmxcfs for view in views if view.reachable and view.pmxcfs is not None}


def _nodes_in(states: Mapping[str, Pmxcfs], state: PmxcfsState) -> list[str]:
    return [name for name, pmxcfs in states.items() if pmxcfs.state is state]


def _only(names: Sequence[str]) -> str | None:
    return names[0] if len(names) == 1 else None


def _daemon_findings(states: Mapping[str, Pmxcfs]) -> Iterator[Finding]:
    for name in _nodes_in(states, PmxcfsState.STOPPED):
        what = f"pmxcfs is not running on {name}, so /etc/pve is unavailable there."
        yield _stopped(name, what, Evidence(states[name].error or "/etc/pve is not mounted", name), SEEN)
    for name in _nodes_in(states, PmxcfsState.FAILED):
        what = f"/etc/pve on {name} no longer receives updates, because pmxcfs had an internal error."
        why = (
            "A full or failing disk under /var/lib/pve-cluster is the usual cause. Check `journalctl -u pve-cluster` "
            f"on {name}, then run `systemctl restart pve-cluster` there."
        )
        yield Finding(Severity.ERROR, OUT_OF_SYNC, what, node=name, why=why, basis=REPORTED)
    for name in _nodes_in(states, PmxcfsState.LOCAL):
        what = f"pmxcfs on {name} is running in local mode, so its changes to /etc/pve are not replicated."
        why = (
            f"End the process `pmxcfs -l` on {name}, then run `systemctl start pve-cluster` there. Copy any changed "
            "files first, because the synchronization can overwrite them."
        )
        yield Finding(Severity.ERROR, LOCAL_MODE, what, node=name, why=why, basis=SEEN)
    if names := _nodes_in(states, PmxcfsState.STANDALONE):
        what = f"Proxmox VE on {joined(names)} is not part of a cluster: /etc/pve has no corosync.conf."
        why = "Only `pvecm create` and `pvecm add` make a node part of a Proxmox VE cluster."
        yield Finding(Severity.WARNING, STANDALONE, what, node=_only(names), why=why, basis=SEEN)
    if names := _nodes_in(states, PmxcfsState.UNKNOWN):
        what = f"The state of /etc/pve on {joined(names)} is unknown, because it could not be read."
        evidence = tuple(Evidence(states[name].error, name) for name in names if states[name].error)
        why = "To read /etc/pve, corotui needs root privileges and working programs such as head."
        yield Finding(Severity.WARNING, UNREADABLE, what, node=_only(names), why=why, evidence=evidence, basis=SEEN)


def _stopped(name: str, what: str, evidence: Evidence, basis: Basis) -> Finding:
    why = (
        f"Guests on {name} cannot be started or managed. {_KEYS_IN_PVE} Run `systemctl start pve-cluster` on {name}, "
        f"from its console if necessary. {_NAME_HINT}"
    )
    return Finding(Severity.ERROR, STOPPED, what, node=name, why=why, evidence=(evidence,), basis=basis)


def _hang_findings(states: Mapping[str, Pmxcfs], views: Sequence[NodeView]) -> Iterator[Finding]:
    """Report frozen daemons and blocked writes. Writes that wait for a frozen daemon are part of its finding."""
    frozen = _nodes_in(states, PmxcfsState.FROZEN)
    blocked = _nodes_in(states, PmxcfsState.BLOCKED)
    waiting = tuple(
        Evidence(f"a synchronization has been waiting for more than {SYNC_LIMIT} s", name, "journalctl -u pve-cluster")
        for name in blocked
    )
    for name in frozen:
        effect = "After the next membership change, writes to /etc/pve will hang on all nodes."
        what = f"pmxcfs on {name} is not responding."
        if blocked:
            effect = "With HA, nodes that cannot write for 60 s are reset by their watchdog."
            what = f"pmxcfs on {name} is not responding, and writes to /etc/pve hang on {joined(blocked)}."
        why = f"{effect} Do not restart corosync. Run `systemctl restart pve-cluster` on {name}."
        evidence = (Evidence("reading /etc/pve timed out", name), *waiting)
        yield Finding(Severity.ERROR, FROZEN, what, node=name, why=why, evidence=evidence, basis=SEEN)
    if blocked and not frozen:
        suspects = [view.name for view in views if not view.reachable and view.name in states[blocked[0]].online]
        advice = "Check the corosync links for packet loss, and the disk under /var/lib/pve-cluster on each node."
        if suspects:
            advice = f"Run `systemctl restart pve-cluster` on the console of {joined(suspects)}, which is unreachable."
        what = f"Writes to /etc/pve hang on {joined(blocked)}, because pmxcfs is waiting for another node."
        why = f"With HA, nodes that cannot write for 60 s are reset by their watchdog. {advice}"
        yield Finding(Severity.ERROR, BLOCKED, what, node=_only(suspects), why=why, evidence=waiting, basis=REPORTED)
    if names := _nodes_in(states, PmxcfsState.SYNCING):
        what = f"pmxcfs on {joined(names)} is synchronizing."
        why = "This is normal for a few seconds after a membership change. Writes to /etc/pve wait or fail meanwhile."
        yield Finding(Severity.INFO, SYNCING, what, node=_only(names), why=why, basis=REPORTED)


def _read_only_findings(states: Mapping[str, Pmxcfs], views: Sequence[NodeView]) -> Iterator[Finding]:
    read_only = _nodes_in(states, PmxcfsState.READ_ONLY)
    quorate = {view.name for view in views if view.is_responding and view.quorate}
    for name in read_only:
        if name in quorate:
            what = f"/etc/pve is read-only on {name} although corosync has quorum there."
            why = f"pmxcfs has probably lost its connection to corosync. Run `systemctl restart pve-cluster` on {name}."
            evidence = (Evidence("pmxcfs reports no quorum", name, _MEMBERS),)
            yield Finding(Severity.ERROR, OUT_OF_SYNC, what, node=name, why=why, evidence=evidence, basis=REPORTED)
    if names := [name for name in read_only if name not in quorate]:
        what = f"/etc/pve is read-only on {joined(names)}."
        why = "Without quorum, running guests continue unless HA resets the node, but none can be started or changed."
        yield Finding(Severity.WARNING, READ_ONLY, what, node=_only(names), why=why, basis=REPORTED)


def shared_version(views: Sequence[NodeView]) -> int | None:
    """Return the config_version in /etc/pve, or None if it is unknown. A node without quorum may have an older one."""
    known = [pmxcfs for pmxcfs in _states(views).values() if pmxcfs.conf_version is not None]
    if len(known) < len(views) and not any(pmxcfs.state is PmxcfsState.OK for pmxcfs in known):
        return None
    return max((pmxcfs.conf_version or 0 for pmxcfs in known), default=None)


def edited_nodes(views: Sequence[NodeView]) -> dict[str, int]:
    """Return the config_version of each local corosync.conf that is newer than /etc/pve and than another node's."""
    shared = shared_version(views)
    local = {name: pmxcfs.local_version for name, pmxcfs in _states(views).items() if pmxcfs.local_version}
    if shared is None or not local:
        return {}
    usual = max(shared, min(local.values()))
    return {name: version for name, version in local.items() if version > usual}


def describe_local_edit(edited: Mapping[str, int]) -> str:
    """Return the warning about the nodes of `edited_nodes`."""
    return (
        f"Do not reboot another node or restart its corosync. Once {joined(list(edited))} has loaded the higher "
        "config_version, corosync exits on every node that joins with a lower one. pmxcfs does not overwrite a newer "
        "local file."
    )


def _conf_findings(states: Mapping[str, Pmxcfs], views: Sequence[NodeView]) -> Iterator[Finding]:
    settled = (PmxcfsState.OK, PmxcfsState.READ_ONLY)
    names = [name for name, pmxcfs in states.items() if pmxcfs.conf_differs and pmxcfs.state in settled]
    if not names:
        return
    what = f"/etc/corosync/corosync.conf on {joined(names)} differs from /etc/pve/corosync.conf."
    edited = edited_nodes(views)
    why = f"{describe_local_edit(edited) if edited else EDIT_IS_LOST} Run `corotui doctor` for the fix."
    evidence = tuple(Evidence(_describe_versions(states[name]), name) for name in names)
    yield Finding(Severity.ERROR, CONF_DIFFERS, what, node=_only(names), why=why, evidence=evidence, basis=SEEN)


def _describe_versions(pmxcfs: Pmxcfs) -> str:
    if pmxcfs.local_version == pmxcfs.conf_version:
        return "the two files have the same config_version, but different content"
    return f"config_version is {pmxcfs.local_version or 0} in /etc/corosync, and {pmxcfs.conf_version or 0} in /etc/pve"


def _unreachable_findings(states: Mapping[str, Pmxcfs], views: Sequence[NodeView]) -> Iterator[Finding]:
    """Report pmxcfs on unreachable nodes, from what the other nodes know and from the way the login failed."""
    witnesses = [view for view in views if view.name in states and states[view.name].state is PmxcfsState.OK]
    suspects = []
    for view in views:
        if view.reachable:
            continue
        seen_by = [peer.name for peer in witnesses if view.name in peer.members]
        if seen_by and all(view.name in states[peer].offline for peer in seen_by):
            text = f"{view.name} is a corosync member, but its pmxcfs is offline"
            what = f"The other nodes report that pmxcfs on {view.name} is offline."
            yield _stopped(view.name, what, Evidence(text, seen_by[0], _MEMBERS), REPORTED)
        elif view.login_failed and not _nodes_in(states, PmxcfsState.BLOCKED):  # that finding names the node
            suspects.append(view.name)
    if suspects:
        what = f"The login on {joined(suspects)} may have failed because pmxcfs is stopped or frozen there."
        why = f"{_KEYS_IN_PVE} If that is the cause, run `systemctl restart pve-cluster`. {_NAME_HINT}"
        test = f"Run `timeout 5 ls /etc/pve` on the console of {suspects[0]}. A failure or an empty list confirms it."
        yield Finding(Severity.WARNING, LOGIN_FAILED, what, node=_only(suspects), why=why, basis=inferred(test))
