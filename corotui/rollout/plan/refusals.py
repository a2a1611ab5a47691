"""What stands against a rollout, and what only the operator can allow. Pure."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address

from corotui.cluster.finding import Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_list
from corotui.conf import summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import conf_nodes, config_version, parse, running_nodes
from corotui.conf.summary import ConfSummary
from corotui.conf.version import Version
from corotui.facts.gather import PROXMOX
from corotui.facts.model import IpAddress, NodeFacts
from corotui.network.probing.observations import node_of
from corotui.ring import tools
from corotui.ring.model import Ring
from corotui.ring.ready import find_need
from corotui.rollout.model import (
    ABSENT,
    STARTS,
    KeyAction,
    NodePlan,
    Plan,
    ServiceAction,
    name_links,
)
from corotui.rollout.node.key_file import key_problem
from corotui.rollout.overrides import Override, Refusal
from corotui.rollout.plan.inputs import PlanInputs


def find_refusals(inputs: PlanInputs, plan: Plan) -> tuple[Refusal, ...]:
    """Returns what speaks against a plan, the whole cluster first.

    The planner adds the refusals for links and keys. Refusals for quorum and resources follow from the impact.
    """
    nodes = plan.nodes
    return (
        *_versions(inputs),
        *find_proxmox_refusals(inputs, nodes),
        *_conf_errors(inputs),
        *_not_listed(inputs, nodes),
        *_foreign(inputs),
        *_renamed(inputs),
        *find_absent_addresses(inputs, nodes),
        *_device(inputs),
        *_slow(inputs, nodes),
    )


def _versions(inputs: PlanInputs) -> Iterator[Refusal]:
    if len(inputs.series) > 1:
        yield Refusal(
            "version-mix",
            f"The nodes have different versions of corosync: {by_name(inputs.versions)}.",
            next_step="Install the same version on all nodes.",
        )
    strict = [name for name, facts in inputs.facts.items() if facts.corosync.enforces_encryption]
    some_are_strict = 0 < len(strict) < len(inputs.facts)
    if some_are_strict and find_need(inputs.target_summary.cmap, inputs.target_release):
        yield refuse_unready(f"corosync on {', '.join(strict)}")


def refuse_unready(build: str) -> Refusal:
    """Refuses a ring without encryption or knet. `build`: the corosync that takes part only in rings with both."""
    return Refusal(
        "not-ready",
        f"{build} has only encrypted rings with knet, and this ring is another one: the nodes would not hear each "
        "other.",
        next_step="`corotui ready --apply` changes the whole ring.",
    )


def by_name(names: Mapping[str, Sequence[str]]) -> str:
    """Returns which nodes have what: "3.1.7 on node1, node2; 3.1.9 on node3"."""
    return "; ".join(f"{what} on {', '.join(nodes)}" for what, nodes in sorted(names.items()))


ELSEWHERE = "address-elsewhere"
"""What `conf check` calls an address that its node lacks. `find_absent_addresses` judges that case instead: it knows
whether the node's daemon will bind the address."""


def _conf_errors(inputs: PlanInputs) -> Iterator[Refusal]:
    for diagnostic in inputs.diagnostics:
        if (
            diagnostic.severity is Severity.ERROR
            and diagnostic.stage in ("parser", "start")
            and diagnostic.code != ELSEWHERE
        ):
            what = f"corosync.conf:{diagnostic.line}: {diagnostic.message}"
            yield Refusal("conf", what, next_step="Correct the file.")


def _not_listed(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuses to start corosync 3 with a nodelist in which the node is not: it would end at once.

    An entry that fits no known node may be this one, so `corosync -t` judges there.
    """
    listed = conf_nodes(parse(inputs.conf)) if inputs.target_release.grammar >= 3 else ()
    known = {node_of(each.name, each.addresses, inputs.facts) for each in listed}
    for node in nodes:
        if listed and "" not in known and node.service_action in STARTS and node.name not in known:
            yield Refusal(
                "not-listed",
                "The new corosync.conf does not name it, so corosync would not start there.",
                node=node.name,
                next_step=f"`corotui member remove {node.name}` leaves it out for good, and `corotui member add` after "
                "that takes it in.",
            )


def _renamed(inputs: PlanInputs) -> Iterator[Refusal]:
    """Refuses another name for a node that Pacemaker knows.

    Measured with Pacemaker 2.1.5: the node stays offline there, and a stop of Pacemaker hangs on the other nodes.
    """
    new = inputs.target_summary.node_names
    for name in sorted(inputs.main_ring):
        if not inputs.pacemaker[name].running:
            continue
        running = running_nodes(inputs.snapshots[name].cmap, ())
        old = {node.nodeid: node.name for node in running if node.name and node.nodeid}
        renamed = [number for number, known in old.items() if number in new and new[number] not in ("", known)]
        if renamed:
            yield Refusal(
                "pacemaker-name",
                f"Pacemaker runs and knows {old[renamed[0]]} by that name, not as {new[renamed[0]]}.",
                next_step="Stop Pacemaker on all nodes, apply, and start it again; its resources are down meanwhile.",
            )
        return  # one node with Pacemaker knows the names of all


def _foreign(inputs: PlanInputs) -> Iterator[Refusal]:
    for name in inputs.in_ring:
        if not belongs_to_cluster(inputs, name):
            present = inputs.summary_on(name) or ConfSummary()
            of = f" of the cluster {present.cluster_name}" if present.cluster_name else ""
            yield Refusal(
                "running-cluster",
                f"corosync runs there with a configuration{of} that did not come from this directory.",
                node=name,
                next_step="Read it with `corotui adopt`, or say --take-over to replace it.",
                override=Override.RUNNING,
            )


def belongs_to_cluster(inputs: PlanInputs, node: str) -> bool:
    """Whether the configuration on a node belongs to this cluster.

    It does if it was rolled out from this directory, or is an earlier or later state of the same file: then the cluster
    name is the same, and one nodelist contains the other. Two entries are the same node if they share a name or an
    address: a node may have been renamed or renumbered.
    """
    digest = inputs.snapshots[node].sha256_of(CONF_PATH)
    if digest == inputs.conf_sha256 or digest in inputs.known_digests:
        return True
    present, target = inputs.summary_on(node), inputs.target_summary
    if present is None or present.cluster_name != target.cluster_name:
        return False
    before, after = (
        [{each.name, *each.addresses.values()} - {""} for each in conf_nodes(parse(conf))]
        for conf in (inputs.snapshots[node].conf or b"", inputs.conf)
    )
    if not before or not after:
        return False
    return any(
        all(any(node & other for other in larger) for node in smaller)
        for smaller, larger in ((before, after), (after, before))
    )


def _device(inputs: PlanInputs) -> Iterator[Refusal]:
    """Refuses other settings for a quorum device that votes: a reload does not reach the service that reads them."""
    target = inputs.target_summary.cmap
    for name in sorted(inputs.main_ring):
        running, difference = inputs.snapshots[name].cmap, inputs.running_diff(name)
        if difference is None or "quorum.device.model" not in running.keys() & target.keys():
            continue
        changes = [change.phrase for change in difference.changes if change.what.startswith("quorum.device.net.")]
        if changes:
            yield Refusal(
                "qdevice-settings-unread",
                f"corosync-qdevice reads its settings only when it starts ({', '.join(changes)}): until then the ring "
                "counts the vote that the old ones give, and then perhaps none.",
                next_step=f"`corotui qdevice add {target.get('quorum.device.net.host', 'HOST')}` makes this change, "
                "and goes back if the device does not vote then. To go on all the same, say --allow-finding "
                "qdevice-settings-unread.",
                override=Override.FINDING,
            )
            return


_SLOW = 4.0
"""Seconds that a node's answer may take. A healthy one takes 0.2 s, and a rollout asks each node about eight times."""


_SLOWER_THAN_OTHERS = 4
"""A node counts as slow only if its answer takes this many times as long as that of the fastest node. Where all nodes
are slow, the cause is the network or the operator's machine."""


def _slow(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    if all(node.is_noop for node in nodes):
        return
    seconds = {node.name: inputs.snapshots[node.name].seconds for node in nodes}
    fastest = min(seconds.values(), default=0.0)
    for name, taken in seconds.items():
        if taken > max(_SLOW, _SLOWER_THAN_OTHERS * fastest):
            yield Refusal(
                "slow-node",
                f"it took {taken:.1f} s to answer what another node answers in {fastest:.1f} s: a change there takes "
                "minutes, and may end in the middle.",
                node=name,
                next_step="See what keeps its tools, or say --allow-slow.",
                override=Override.SLOW,
            )


ABSENT_ADDRESS = "address-absent"
"""Code of the refusal of `find_absent_addresses`."""


def find_absent_addresses(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuses to start corosync on an address that its node does not have: that link would stay down.

    A start or restart binds all addresses of a node, a reload only those that its daemon does not hold yet. A node is
    found in the nodelist by its name; a name in place of an address is what the node itself resolves it to. Loopback
    and interfaces that are down count as well. A node that did not report its interfaces is not refused.
    """
    for node in nodes:
        if node.service_action is ServiceAction.NONE:
            continue
        facts = inputs.facts[node.name]
        own = {address.ip for interface in facts.interfaces for address in interface.addresses}
        if not own:
            continue
        held = _held(inputs, node.name) if node.service_action is ServiceAction.RELOAD else {}
        for link, address in sorted(_own_addresses(inputs, node.name).items()):
            if held.get(link) != address:
                yield from _absent_address(facts, own, link, address)


def _own_addresses(inputs: PlanInputs, node: str) -> Mapping[int, str]:
    """Link -> address of a node in the file that is rolled out; empty if its nodelist does not name the node."""
    target = inputs.target_summary
    return next((target.addresses[number] for number, name in target.node_names.items() if name == node), {})


def _held(inputs: PlanInputs, node: str) -> Mapping[int, str]:
    """Link -> address that the running daemon of a node holds for the node itself."""
    values = inputs.snapshots[node].cmap
    own = tools.local_node_id(values)
    return next((each.addresses for each in running_nodes(values, ()) if each.nodeid == own), {})


def _absent_address(facts: NodeFacts, own: set[IpAddress], link: int, address: str) -> Iterator[Refusal]:
    try:
        candidates: tuple[IpAddress, ...] | None = (ip_address(address),)
        shown = address
    except ValueError:
        candidates = facts.resolves.get(address)
        answers = ", ".join(map(str, candidates or ())) or "nothing"
        shown = f"{address} (resolved there to {answers})"
    if candidates is None or own.intersection(candidates):
        return
    yield Refusal(
        ABSENT_ADDRESS,
        f"The address of link {link}, {shown}, is on no interface there: that link would stay down.",
        node=facts.node,
        next_step="Correct it in corosync.conf, or give it to an interface there. If it appears later, say "
        "--allow-absent-address: corosync takes it only when it starts.",
        override=Override.ABSENT_ADDRESS,
    )


def removed_links(inputs: PlanInputs, plan: Plan) -> tuple[int, ...]:
    """Returns the links that a reload takes out of running daemons, for good or only for a while."""
    if plan.link_move is not None:
        return plan.link_move.links
    if not any(node.service_action is ServiceAction.RELOAD for node in plan.nodes):
        return ()
    target = {link for addresses in inputs.target_summary.addresses.values() for link in addresses}
    running = {link for node in inputs.running_nodes for link in node.addresses}
    return tuple(sorted(running - target)) if target else ()


def find_link_refusals(inputs: PlanInputs, ring: Ring, removed: Sequence[int]) -> Iterator[Refusal]:
    """Refuses to take links out of a ring if the other links do not connect all nodes. `ring`: as it is now."""
    kept = _kept_links(inputs)
    if not kept:
        yield Refusal(
            "links-replaced",
            f"This takes {name_links(removed)} out, and no link stays as it is to carry the ring meanwhile.",
            next_step="Add the new link first and apply that; then take the old one out.",
        )
        return
    for view in ring.nodes:
        lacking = view.peers_without_link(kept.__contains__)
        if lacking:
            yield Refusal(
                "link-carries",
                f"This takes {name_links(removed)} out, and {name_links(kept)}, which would carry the ring alone, does "
                f"not reach {joined(lacking)}.",
                node=view.name,
                next_step="Bring that link up first; `corotui doctor` says what keeps it down.",
            )


def _kept_links(inputs: PlanInputs) -> set[int]:
    """The links that have the same address on every node before and after."""
    target = inputs.target_summary.addresses
    pairs = [
        (link, address, target[node.nodeid].get(link))
        for node in inputs.running_nodes
        if node.nodeid is not None and node.nodeid in target
        for link, address in node.addresses.items()
    ]
    return {link for link, _, _ in pairs} - {link for link, before, after in pairs if before != after}


PVE_CONF = "/etc/pve/corosync.conf"
"""The file that Proxmox VE keeps on all nodes, and copies to /etc/corosync."""


_GHOSTS_UNTIL = Version(3, 1, 10)
"""The last release that may keep a ghost: a node that joined and ended at once stays a member of process groups."""
_WITHOUT_GHOSTS = re.compile(r"3\.1\.10-pve(?:[3-9]|\d\d)").match
"""Finds the packages of Proxmox that have the correction, corosync's pull request 828, all the same."""


def is_proxmox(facts: Mapping[str, NodeFacts], node: str) -> bool:
    """Whether Proxmox VE writes the corosync.conf of a node."""
    return PROXMOX in facts[node].managers


def choose_publisher(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> str:
    """Returns the node on which /etc/pve/corosync.conf is replaced; "" if no file changes or no node has Proxmox VE."""
    if not any(node.gets_conf for node in nodes):
        return ""
    return next((node.name for node in nodes if node.was_in_ring and is_proxmox(inputs.facts, node.name)), "")


def find_proxmox_refusals(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuses what pmxcfs would not bring to all nodes, and what Proxmox does by its own tools (pvecm(1))."""
    managed = [node.name for node in nodes if is_proxmox(inputs.facts, node.name)]
    if not managed or all(node.is_noop for node in nodes):
        return
    written = any(node.gets_conf for node in nodes)
    for node in nodes:
        if node.name not in managed:
            yield _proxmox_refusal(
                f"Proxmox VE manages the cluster of {', '.join(managed)}, and is not on this node.",
                "Add it with `pvecm add` there, or leave it out of cluster.toml.",
                node.name,
            )
        elif written and not node.was_in_ring:
            yield _proxmox_refusal(
                "Proxmox VE brings a new corosync.conf only to nodes that are in the ring, and this one is not.",
                rejoin_step(inputs, node.name),
                node.name,
            )
    if any(node.gets_key for node in nodes):
        yield _proxmox_refusal(
            "The nodes have different keys, and Proxmox VE hands out the key when a node joins.",
            "On the node that is not in the ring: `pvecm updatecerts`, or join it again with `pvecm add --force`.",
        )
    if inputs.current_conf is not None and written:
        present = summary.summarise(inputs.current_conf, inputs.target_release).node_names
        if present != inputs.target_summary.node_names:
            yield _proxmox_refusal(
                "Nodes join and leave a cluster of Proxmox VE by its own tools, which also move certificates and the "
                "node's folder in /etc/pve.",
                "`pvecm add` on the new node, `pvecm delnode NAME` on another; then `corotui adopt`.",
            )


def rejoin_step(inputs: PlanInputs, name: str) -> str:
    """Returns how to bring a node back into the ring. If its file differs, it needs the file of the others first.

    pmxcfs brings a node no file before the node is in the ring, and does not replace a file that is newer than its own.
    """
    versions = {node: config_version(parse(each.conf or b"")) or 0 for node, each in inputs.snapshots.items()}
    others = inputs.in_ring or sorted(versions, key=versions.__getitem__)[-1:]
    if versions[name] in [versions[node] for node in others]:
        return f"Start it first: `corotui start {name}`."
    return (
        f"Do not start it with its own corosync.conf: /etc/pve may hang on all nodes. Copy {CONF_PATH} of {others[0]} "
        f"to {name}, then `corotui start {name}`."
    )


def absent_warnings(inputs: PlanInputs, absent: Sequence[str]) -> Iterator[str]:
    """Warns of what a node that missed a change can do to the others when it starts with its old file.

    The node's corosync joins and ends at once. The others may keep the node as a member of the group of pmxcfs, which
    then waits for it for ever; without pmxcfs the watchdog resets nodes with HA resources.
    """
    managed = any(
        is_proxmox(inputs.facts, name) and not _WITHOUT_GHOSTS(inputs.facts[name].packages.get("corosync", ""))
        for name in inputs.names
    )
    if absent and managed and inputs.target_release <= _GHOSTS_UNTIL:
        yield (
            f"If {format_list(absent)} starts with the old corosync.conf, /etc/pve may hang on all nodes, and nodes "
            "with HA resources reset themselves (corosync up to 3.1.10). Boot it without its network first, and give "
            "it the corosync.conf of another node."
        )


def _proxmox_refusal(what: str, next_step: str, node: str | None = None) -> Refusal:
    return Refusal("proxmox", what, node=node, next_step=next_step)


SHORT_DIGEST = 12
"""Hex digits of a key's sha256 that are shown: enough to compare keys by."""


def find_key_refusals(inputs: PlanInputs) -> tuple[Refusal, ...]:
    """Returns what the operator has to decide about the keys, and what cannot be done with them."""
    if not inputs.target_summary.needs_key:
        return ()
    path, source = inputs.target_summary.key_path, inputs.options.key.source
    if not path.startswith("/") or path.endswith("/") or path == CONF_PATH:
        next_step = "Name a file in /etc/corosync, or leave `keyfile` out: then it is /etc/corosync/authkey."
        return (Refusal("key-path", f"{path} cannot be the path of the key.", next_step=next_step),)
    if source and inputs.key_source != (source, False):
        return (
            Refusal("key-source", f"There is no key in {path} there, and it was chosen as the source.", node=source),
        )
    refusals = [*_unknown_files(inputs, path), *_different_keys(inputs, path)]
    if refusals:
        first = refusals[0]
        refusals[0] = replace(first, what=f"{first.what} {_describe_holders(inputs, path)}".rstrip())
    return tuple(refusals)


def _unknown_files(inputs: PlanInputs, path: str) -> Iterator[Refusal]:
    """Refuses to read or replace a file as the key that is not known to be one."""
    source, creates = inputs.key_source
    replaced = [name for name in inputs.names if inputs.key_changes(name)]
    read = [source] if replaced and not creates else []
    problems: dict[str, list[str]] = {}
    for name in read + replaced:
        snapshot = inputs.snapshots[name]
        in_use = inputs.uses_key(name)
        if problem := key_problem(path, snapshot.key, in_use=in_use, open_directory=snapshot.key_open_directory):
            problems.setdefault(problem, []).append(name)
    for problem, names in problems.items():
        what = f"{path} is named as the key, and on {joined(names)} it {problem}."
        files = [inputs.snapshots[name].key for name in names if name in replaced]
        if not all(file is None or file.is_regular for file in files):
            yield Refusal("key-file", what, next_step="Name the file itself as `keyfile`, or remove it.")
        elif path != inputs.options.key.accepted_path:
            yield Refusal(
                "key-file",
                what,
                next_step=f"Name another `keyfile`; or say --accept-key-file {path} if this is the key.",
                override=Override.KEY_FILE,
            )


def _different_keys(inputs: PlanInputs, path: str) -> Iterator[Refusal]:
    """Refuses to replace a node's key by that of another node, unless the operator chose the other node."""
    source = inputs.key_source[0]
    replaced = [
        name
        for name in inputs.names
        if inputs.key_action(name) is KeyAction.COPY and inputs.snapshots[name].has_key(path)
    ]
    if replaced and not inputs.options.key.source:
        yield Refusal(
            "keys-differ",
            f"The nodes have different keys; {source}'s would replace that of {joined(replaced)}.",
            next_step=f"Say whose key it is to be, as in --key-from {source}.",
            override=Override.KEY_SOURCE,
        )


def _describe_holders(inputs: PlanInputs, path: str) -> str:
    """Returns one sentence for each content of the file: its nodes, its short sha256, when it was written."""
    holders: dict[str, list[str]] = {}
    for name in inputs.names:
        if (digest := inputs.snapshots[name].sha256_of(path)) != ABSENT:
            holders.setdefault(digest, []).append(name)
    return " ".join(
        f"{joined(names)}: sha256 {digest[:SHORT_DIGEST]}{_written(inputs, names)}."
        for digest, names in holders.items()
    )


def _written(inputs: PlanInputs, names: Sequence[str]) -> str:
    newest = max(file.mtime if (file := inputs.snapshots[name].key) else 0 for name in names)
    return time.strftime(", of %Y-%m-%d %H:%M UTC", time.gmtime(newest)) if newest else ""
