"""Checks a node that is to join a Proxmox VE cluster, and returns the commands that run `pvecm add`. Pure.

The conditions are those of `assert_joinable` in pve-cluster 9.1, whose `--force` would discard the node's guests. With
`--use_ssh`, the new node logs in to a member as root, and needs no password if that member knows its key.
"""

from collections.abc import Iterator, Mapping

from corotui.changes.config.proxmox.database import backup_remedy
from corotui.classes import dataclass
from corotui.cluster.commands import command, quote
from corotui.cluster.finding import Remedy, Risk
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Unread
from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.document import ConfNode
from corotui.engine.approve.refusal import Refusal
from corotui.monitor.commands import RELOAD
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.pmxcfs import PmxcfsState, format_guests

_JOIN_LIMIT = 120  # seconds; without a limit, `pvecm add` waits for quorum forever


@dataclass(frozen=True, slots=True)
class Join:
    """A new node, and the member through which it joins."""

    entry: ConfNode
    """The new node in the proposed corosync.conf."""
    member: str
    address: str
    """The member's management address."""
    user_key: str
    """The public key of root on the new node."""
    host_key: str
    """The member's public host key."""


def find_join_refusals(name: str, facts: Mapping[str, NodeFacts], *, has_device: bool) -> Iterator[Refusal]:
    """Yield the reasons why `pvecm add` would fail on a node, or would leave the cluster without quorum."""
    for what, next_step in (*_node_problems(name, facts[name]), *_cluster_problems(name, facts, has_device)):
        yield Refusal("proxmox", what, next_step=next_step)


def _node_problems(name: str, facts: NodeFacts) -> Iterator[tuple[str, str]]:
    pmxcfs = facts.pmxcfs
    if pmxcfs is None:
        yield f"{name} does not run Proxmox VE.", "Install Proxmox VE on it first."
        return
    guests = pmxcfs.guest_list
    if pmxcfs.state in (PmxcfsState.STOPPED, PmxcfsState.FROZEN, PmxcfsState.UNKNOWN) or isinstance(guests, Unread):
        yield f"/etc/pve cannot be read on {name}.", "Check `systemctl status pve-cluster` there."
        return
    if pmxcfs.state is not PmxcfsState.STANDALONE or facts.corosync.conf_file or facts.corosync.authkey:
        step = 'Reinstall it, or follow "Making a node standalone" in `corotui man proxmox`.'
        yield f"{name} still has the corosync.conf or the authkey of a cluster.", step
    if isinstance(guests, Mapping) and guests:
        step = 'Follow "Joining with guests" in `corotui man proxmox`. Do not use `pvecm add --force`.'
        yield f"{name} has {format_guests(guests)}. A join replaces its /etc/pve, where they are defined.", step
    hostname = facts.hostname.partition(".")[0]
    if hostname != name:
        yield f"Proxmox VE will call the node {hostname}, and not {name}.", f"Add it as {hostname}=HOST."


def _cluster_problems(name: str, facts: Mapping[str, NodeFacts], has_device: bool) -> Iterator[tuple[str, str]]:
    others = {other: node.pmxcfs for other, node in facts.items() if other != name}
    unready = [other for other, pmxcfs in others.items() if pmxcfs is None or pmxcfs.state is not PmxcfsState.OK]
    if unready:
        yield f"/etc/pve is not writable on {format_list(unready, most=4)}.", "Run `corotui doctor` first."
    if has_device:
        step = "Run `corotui qdevice remove` first. Add the device again if the number of nodes ends up even."
        yield "Proxmox VE cannot add a node while the cluster has a quorum device.", step


def join_remedies(join: Join) -> tuple[Remedy, ...]:
    """Return the backups of both sides, what runs on the member, and last what runs on the new node."""
    name = join.entry.name
    trust = _appended("/etc/pve/priv/authorized_keys", join.user_key)
    prepare = Remedy(f"let root on {name} log in", join.member, (trust,))
    links = [word for link, own in sorted(join.entry.addresses.items()) for word in (f"--link{link}", own)]
    add = command("pvecm", "add", join.address, "--use_ssh", "--nodeid", str(join.entry.nodeid), *links)
    commands = (
        _appended("/root/.ssh/known_hosts", f"{join.address} {join.host_key}"),
        f"cd / && timeout {_JOIN_LIMIT} {add} </dev/null",
        # pvecm leaves the key readable. The node count has changed the token timeout, and the ping timers follow
        # only after a second reload (corosync 3.1.0 to 3.1.10).
        command("chmod", "0400", AUTHKEY_PATH),
        RELOAD,
    )
    joining = Remedy("run `pvecm add`", name, commands, risk=Risk.NODE)
    return backup_remedy(join.member), backup_remedy(name), prepare, joining


def _appended(path: str, line: str) -> str:
    return f"grep -qsF -- {quote(line)} {path} || printf '%s\\n' {quote(line)} >>{path}"
