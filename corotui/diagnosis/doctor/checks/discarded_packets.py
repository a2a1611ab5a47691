"""Checks for packets that arrive at a node and that corosync discards. Such packets are not lost in the network."""

from collections.abc import Iterator, Sequence

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_clock, format_list
from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.logged_errors import problem_evidence
from corotui.diagnosis.doctor.checks.shared import remedies
from corotui.diagnosis.doctor.checks.shared.local_suspects import translations
from corotui.diagnosis.doctor.checks.shared.log_relevance import link_addresses, node_with_address, source_address
from corotui.diagnosis.doctor.checks.shared.logged_problems import LoggedProblem, logged_problems
from corotui.diagnosis.doctor.checks.shared.traffic import broken_links, is_isolated, link_severity
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.loaded_files import HOSTS_PATH
from corotui.stack.facts.model import IpAddress

KEY_NOT_LOADED = "authkey-not-loaded"
_KEY_RELOAD = (3, 1)  # the first release that reads the authkey again in a reload


@dataclass(frozen=True, slots=True)
class _Discard:
    """A message that a node keeps logging about packets that it discards."""

    problem: LoggedProblem
    address: IpAddress | None
    """The source address, or None if the message does not include it."""
    sender: str
    """The node that has the source address, or ""."""

    @property
    def is_undecrypted(self) -> bool:
        return self.problem.message is not None and self.problem.message.discards == "crypto"


def _discards(context: DiagnosisContext) -> Iterator[_Discard]:
    for node in context.nodes:
        for problem in logged_problems(node) if node.processes else ():
            if problem.is_ongoing and problem.message and problem.message.discards:
                address = source_address(problem.subject)
                yield _Discard(problem, address, node_with_address(context, address))


def _evidence(discards: Sequence[_Discard]) -> tuple[Evidence, ...]:
    by_node = {discard.problem.node: discard.problem for discard in reversed(discards)}
    return tuple(problem_evidence(by_node[name]) for name in sorted(by_node)[:3])


def _receivers(discards: Sequence[_Discard]) -> str:
    return format_list(sorted({discard.problem.node for discard in discards}), most=4)


def _lost_peers(context: DiagnosisContext, name: str) -> set[str]:
    node = context.node(name)
    return {peer for _, peer, _ in broken_links(context, node)} if node else set()


def _unexplained(context: DiagnosisContext) -> list[_Discard]:
    """Return the discarded packets between nodes that have a failed link for which no cause was found."""
    blamed = {finding.node for finding in context.found if finding.code in ("conf-differs", "name-wrong")}
    blamed |= context.explained
    discards = list(_discards(context))
    # knet 1.23 and later also log the address, which shows whether the packets come from a node.
    with_address = {discard.problem.node for discard in discards if discard.address is not None}
    return [
        discard
        for discard in discards
        if discard.problem.node not in blamed
        and (lost := _lost_peers(context, discard.problem.node) - blamed)
        and (discard.sender in lost or discard.problem.node not in with_address)
    ]


def undecrypted(context: DiagnosisContext) -> Iterator[Finding]:
    """`authkey-not-loaded`, `packets-undecrypted`: the daemons use different keys although the files do not differ."""
    discards = [discard for discard in _unexplained(context) if discard.is_undecrypted]
    if not discards:
        return
    running = [node for node in context.nodes if node.processes]
    stale = [node for node in running if node.loaded.may_differ_since_start("corosync", AUTHKEY_PATH)]
    isolated = [node.name for node in running if is_isolated(context, node.name)]
    if stale and len(stale) < len(running) and all(context.reads_authkey(node.name) for node in running):
        fresh = [node.name for node in running if node not in stale]
        if all({*fresh} <= _lost_peers(context, node.name) for node in stale):
            yield _old_key(context, stale, fresh, discards)
            return
    outsider = context.node(isolated[0]) if len(isolated) == 1 else None
    # Without an address, the message may be about a host outside the cluster.
    what = f"corosync on {_receivers(discards)} cannot decrypt some of the packets that it receives."
    why = "If they come from a node, the daemons have probably loaded different keys or ciphers."
    if any(discard.sender for discard in discards):
        why = "The packets arrive, so the daemons have probably loaded different keys or ciphers."
        if outsider is not None:
            what = f"corosync cannot decrypt the packets between {outsider.name} and the other nodes."
    manual = (
        "Compare the key files, including one that totem.keyfile names, and the crypto options on all nodes. "
        "Then restart corosync on the nodes that have not loaded them."
    )
    yield Finding(
        Severity.ERROR,
        "packets-undecrypted",
        what,
        node=outsider.name if outsider else None,
        why=f"{why} corosync keeps the key that it read at its start, even if the file has changed since.",
        evidence=_evidence(discards),
        remedies=(Remedy("load the same key on all nodes", manual=manual),),
        basis=REPORTED,
    )


def _old_key(
    context: DiagnosisContext, stale: Sequence[NodeEvidence], fresh: Sequence[str], discards: Sequence[_Discard]
) -> Finding:
    old = format_list([node.name for node in stale], most=4)
    new = format_list(fresh, most=4)
    times = [key_times(node) for node in stale[:3]]
    return Finding(
        Severity.ERROR,
        KEY_NOT_LOADED,
        f"The authkey on {old} is newer than the running corosync, which cannot decrypt packets from {new}.",
        place=AUTHKEY_PATH,
        why=f"corosync reads the key when it starts, and only {new} started after the change. The other daemons "
        "probably still use the old key.",
        evidence=(
            *_evidence(discards),
            *times,
            *(Evidence("corosync started after the authkey changed", name, "stat") for name in fresh),
        ),
        remedies=(load_key_remedy(context, stale),),
        basis=REPORTED,
    )


def key_times(node: NodeEvidence) -> Evidence:
    """Return the evidence that a node's authkey is newer than its corosync."""
    started = format_clock(node.loaded.started["corosync"] - node.clock_offset)
    changed = format_clock(node.loaded.changed[AUTHKEY_PATH] - node.clock_offset)
    return Evidence(f"corosync started at {started}, and the authkey changed at {changed}", node.name, "stat")


def load_key_remedy(context: DiagnosisContext, stale: Sequence[NodeEvidence]) -> Remedy:
    """Return a remedy that makes the daemons on the `stale` nodes read the authkey again."""
    names = format_list([node.name for node in stale], most=4)
    are_together = {node.name for node in stale} == {*stale[0].view.members}
    if are_together and context.can_reload() and (context.release.major, context.release.minor) >= _KEY_RELOAD:
        return remedies.reload_remedy(f"load the new authkey on {names}", stale[0].name)
    manual = f"Restart corosync on {names}. A restarted node cannot reach the nodes that still use the old key."
    return Remedy(f"load the new authkey on {names}", manual=manual)


def rejected(context: DiagnosisContext) -> Iterator[Finding]:
    """`source-address`, `packets-rejected`: a node's packets come from an address that its peers do not expect."""
    by_sender: dict[str, list[_Discard]] = {}
    for discard in _unexplained(context):
        if discard.sender and not discard.is_undecrypted:
            by_sender.setdefault(discard.sender, []).append(discard)
    for name, discards in by_sender.items():
        sender = context.node(name)
        if sender is None:
            continue
        if discards[0].address not in link_addresses(context, name) or translations(context, sender):
            yield _wrong_source(context, sender, discards)
        else:
            yield _old_address(context, sender, discards)


def _wrong_source(context: DiagnosisContext, sender: NodeEvidence, discards: Sequence[_Discard]) -> Finding:
    address = discards[0].address
    rules = translations(context, sender)
    what = f"Packets from {sender.name} arrive with the source address {address}, and corosync rejects them."
    basis = REPORTED
    if any(str(address) in rule.partition(" to ")[2].split() for rule in rules):
        what = f"A NAT rule on {sender.name} changes the source address to {address}, so corosync rejects the packets."
        basis = SEEN
    elif not discards[0].sender:
        basis = inferred(
            f"Run `tcpdump -eni any host {address}` on {discards[0].problem.node}. The packets are those of "
            f"{sender.name} if they have its MAC address, or if they end when corosync stops there."
        )
    elif rules:
        what += f" {sender.name} has a NAT rule for this traffic."
    manual = (
        "Exempt the cluster's UDP ports from masquerading and source NAT, on the node and on any router. "
        "Then delete their tracked connections with `conntrack -D -p udp`."
    )
    return Finding(
        link_severity(context, sender),
        "source-address",
        what,
        node=sender.name,
        place=str(address),
        why="knet accepts packets on a link only from the address that the nodelist has for that link.",
        evidence=(*(Evidence(rule, sender.name, "nft list ruleset") for rule in rules[:2]), *_evidence(discards)),
        remedies=(Remedy(f"keep the source address of {sender.name}", sender.name, manual=manual),),
        basis=basis,
    )


def _old_address(context: DiagnosisContext, sender: NodeEvidence, discards: Sequence[_Discard]) -> Finding:
    receivers = [node for node in context.nodes if node.name in {discard.problem.node for discard in discards}]
    uses_names = any(parse_address(text) is None for text in context.reference_addresses(sender.name).values())
    edited = [node for node in receivers if uses_names and node.loaded.may_differ_since_start("corosync", HOSTS_PATH)]
    what = f"corosync on {_receivers(discards)} rejects the packets from {sender.name} ({discards[0].address})."
    if edited:
        what += f" {HOSTS_PATH} has changed since corosync started."
    manual = (
        f"Compare the addresses in `corosync-cfgtool -n` on {receivers[0].name} with corosync.conf. "
        "Restart corosync, one node at a time, where they differ."
    )
    return Finding(
        link_severity(context, sender),
        "packets-rejected",
        what,
        node=sender.name,
        place=str(discards[0].address),
        why=f"The running daemon probably expects another address for {sender.name}. corosync resolves names when "
        "it starts, and a reload does not change the address of a link.",
        evidence=_evidence(discards),
        remedies=(Remedy(f"load the current address of {sender.name}", manual=manual),),
        basis=REPORTED,
    )


def foreign_packets(context: DiagnosisContext) -> Iterator[Finding]:
    """`foreign-packets`: a host outside the cluster keeps sending packets to corosync's port.

    If the receivers also miss the packets of exactly one node, NAT is probably changing that node's address.
    """
    strangers = [discard for discard in _discards(context) if discard.address is not None and not discard.sender]
    if not strangers:
        return
    lost = set.intersection(*(_lost_peers(context, discard.problem.node) for discard in strangers)) - context.explained
    sender = context.node(lost.pop()) if len(lost) == 1 else None
    if sender is not None and not strangers[0].is_undecrypted:
        yield _wrong_source(context, sender, strangers)
        return
    addresses = format_list(sorted({str(discard.address) for discard in strangers}), most=4)
    manual = (
        f"Find the machine with `ip neigh show {strangers[0].address}`. Stop and disable corosync there, or give it "
        "its own corosync.conf and authkey. If it has this cluster's key, run `corotui key rotate`."
    )
    yield Finding(
        Severity.WARNING,
        "foreign-packets",
        f"corosync on {_receivers(strangers)} keeps discarding packets from outside the nodelist ({addresses}).",
        place=str(strangers[0].address),
        why="The sender is usually a clone of a node, a removed node that still runs corosync, another cluster "
        "with a copy of corosync.conf, or a node behind NAT. A clone may run the same services.",
        evidence=_evidence(strangers),
        remedies=(Remedy(f"stop corosync on {addresses}", privileged=False, manual=manual),),
        basis=REPORTED,
    )
