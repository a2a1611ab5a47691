"""Checks of quorum and the quorum device, such as unreachable votes and conflicting options.

corosync starts with invalid device settings, but corosync-qdevice does not.
"""

from collections.abc import Iterator

from corotui.conf import options
from corotui.conf.cmap import parse_integer
from corotui.conf.diagnostic import Diagnostic, Fix, add_below, remove_line, write_value
from corotui.conf.effects import QuorumConfig, compute_quorum, is_valid_tie_breaker
from corotui.conf.lint.context import LintContext
from corotui.conf.options import Option
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine, TextEdit, to_display

DEVICE_SECTIONS = ("quorum.device.net", "quorum.device.heuristics")
"""Sections that only corosync-qdevice reads."""
_ALGORITHM = "quorum.device.net.algorithm"
_TIE_BREAKER = "quorum.device.net.tie_breaker"


def lint_quorum(context: LintContext) -> Iterator[Diagnostic]:
    """Report quorum settings that are missing, conflicting or unsafe."""
    if context.release.grammar < 2:
        return
    count = len(context.nodes) or max((link.member_count for link in context.links), default=0)
    quorum = compute_quorum(context.cmap, context.release, count)
    if quorum is None:
        if count > 1 and context.cmap.text("quorum.provider") is None:
            yield _without_provider(context)
        return
    yield from _two_node(context, quorum, count)
    yield from _tie_breaker(context, quorum)
    yield from _votes(context, quorum)
    yield from _nodes_without_votes(context, quorum)
    numbers = {str(node.nodeid) for node in context.nodes}
    for key in ("quorum.auto_tie_breaker_node", _TIE_BREAKER):
        line = context.option(key)
        unknown = [word for word in line.value.split() if word.isdecimal() and word not in numbers] if line else []
        if unknown and context.nodes:
            why = "The tie breaker must be the nodeid of a node in the nodelist."
            message = f"No node has the ID {' or '.join(unknown)}."
            yield context.at(line, "value").error("node-unknown", message, why)


def _without_provider(context: LintContext) -> Diagnostic:
    sections = context.sections_at("quorum")
    text = context.document.text
    if sections:
        fix = add_below(context.document, sections[0].head, "provider: corosync_votequorum")
    else:
        gap = "" if text.endswith("\n") or not text else "\n"
        two = "    two_node: 1\n" if len(context.nodes) == 2 else ""
        section = f"{gap}\nquorum {{\n    provider: corosync_votequorum\n{two}}}\n"
        fix = Fix("add a quorum section", (TextEdit(len(text), len(text), section),))
    why = "Without a quorum provider, every node is quorate, so all partitions keep running after a network split. "
    why += "Set provider: corosync_votequorum in the quorum section."
    place = context.at(sections[0].head if sections else None, "key")
    return place.warning("quorum-missing", "Quorum is not configured.", why, fix=fix)


def _two_node(context: LintContext, quorum: QuorumConfig, count: int) -> Iterator[Diagnostic]:
    line = context.option("quorum.two_node")
    provider = context.option("quorum.provider")
    is_on = line is not None and context.cmap.number("quorum.two_node") != 0
    has_device = bool(context.cmap.text("quorum.device.model"))
    needs_both = max(quorum.node_votes, default=0) < quorum.quorum
    if line is not None and is_on and count > 2:
        why = (
            "two_node applies only while at most two nodes are up, and then lets a single node keep quorum. Remove "
            "two_node."
        )
        message = f"two_node is set, but the cluster has {count} nodes."
        yield context.at(line).error("two-node-nodes", message, why, fix=remove_line(line))
    elif is_on and count == 1:
        yield context.at(line).info("two-node-nodes", "two_node is set, but the nodelist has only one node.")
    elif is_on and count == 2 and quorum.expected != 2 and not has_device:
        never = bool(context.nodes) and quorum.wait_for_all and quorum.expected > quorum.votes
        why = _waits_forever(quorum) if never else "Either node keeps quorum alone, regardless of the votes."
        why += " Remove expected_votes, and give each node one vote."
        severity = Severity.ERROR if never else Severity.WARNING
        message = f"two_node is set, but the expected votes are {quorum.expected} instead of 2."
        yield context.at(line).diagnostic(severity, "two-node-nodes", message, why)
    elif (
        count == 2
        and line is None
        and provider is not None
        and not has_device
        and needs_both
        and not quorum.auto_tie_breaker
    ):
        yield _two_nodes_without_majority(context, provider)
    wait = context.option("quorum.wait_for_all")
    if is_on and wait is not None and not quorum.wait_for_all:
        why = (
            "Each node could start alone, become quorate and fence the other node. Remove wait_for_all; two_node "
            "enables it by default."
        )
        yield context.at(wait).info("wait-for-all-off", "two_node is set, but wait_for_all is disabled.", why)


def _two_nodes_without_majority(context: LintContext, provider: ConfLine) -> Diagnostic:
    message = "If one of the two nodes fails, the other node loses quorum."
    if context.is_proxmox:
        why = (
            "Run `pvecm qdevice setup ADDRESS` with the address of a third machine. Do not use two_node: Proxmox VE "
            "fences a node only when it loses quorum, so both nodes would keep running after a network split."
        )
        return context.at(provider).warning("two-node-missing", f"{message} Add a quorum device.", why)
    why = "With two_node: 1 and fencing, the surviving node keeps quorum."
    fix = add_below(context.document, provider, "two_node: 1")
    return context.at(provider).warning("two-node-missing", message, why, fix=fix)


def _tie_breaker(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    line = context.option("quorum.auto_tie_breaker")
    chosen = context.option("quorum.auto_tie_breaker_node")
    if not quorum.auto_tie_breaker:
        if chosen is not None:
            why = "Set auto_tie_breaker: 1, or remove auto_tie_breaker_node."
            message = "auto_tie_breaker_node is set, but auto_tie_breaker is disabled."
            yield context.at(chosen).warning("tie-breaker-off", message, why)
        votes = len(quorum.node_votes)
        has_device = bool(context.cmap.text("quorum.device.model"))
        if votes > 2 and votes % 2 == 0 and not has_device and len(set(quorum.node_votes)) == 1:
            why = (
                f"Quorum requires {quorum.quorum} of {votes} votes. Add a quorum device or another node, or enable "
                "auto_tie_breaker."
            )
            place = context.at(context.option("quorum.provider"), "value")
            yield place.info("even-votes", "If the cluster splits into equal halves, neither half has quorum.", why)
        return
    if context.cmap.number("quorum.two_node"):
        why = "votequorum logs the conflict and runs without two_node. Use only one of the two options."
        place = context.at(context.option("quorum.two_node"))
        yield place.error("two-node-tie-breaker", "auto_tie_breaker disables two_node.", why)
    if chosen is not None and not is_valid_tie_breaker(chosen.value):
        why = "The tie breaker is disabled. Use lowest, highest, or node IDs separated by spaces."
        message = f"{to_display(chosen.value)} is not a valid value for auto_tie_breaker_node."
        yield context.at(chosen, "value").error("tie-breaker-off", message, why)
    if sum(quorum.node_votes) % 2 and not quorum.wait_for_all and not quorum.last_man_standing:
        why = "With an odd number of votes, votequorum ignores auto_tie_breaker unless wait_for_all: 1 is set."
        yield context.at(line).warning("tie-breaker-off", "auto_tie_breaker has no effect.", why)


def _votes(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    line = context.option("quorum.expected_votes")
    written = context.cmap.number("quorum.expected_votes")
    if line is not None and written and context.nodes and quorum.expected != quorum.votes and not quorum.two_node:
        owners = "the nodes and the quorum device" if quorum.device_votes else "the nodes"
        usual = quorum.votes // 2 + 1
        needed = quorum.expected // 2 + 1
        severity = Severity.ERROR
        if needed > quorum.votes:
            why = f"Quorum requires {needed} votes, but {owners} have only {quorum.votes}, so quorum is never reached."
        elif quorum.wait_for_all and quorum.expected > quorum.votes:
            why = _waits_forever(quorum)
        elif needed * 2 <= quorum.votes:
            why = (
                f"Until all nodes have joined, quorum is {needed} of {quorum.votes} votes, so two partitions can both "
                "be quorate."
            )
        else:
            severity = Severity.WARNING
            why = f"With the {quorum.votes} votes of {owners}, quorum should be {usual}, not {needed}."
            if needed == usual:
                severity = Severity.INFO
                why = f"Quorum is {usual} with or without this option, until a node is added or removed."
        why += " Remove expected_votes to let corosync calculate it from the nodelist."
        message = f"expected_votes is {quorum.expected}, but the votes of {owners} total {quorum.votes}."
        place = context.at(line, "value")
        yield place.diagnostic(severity, "expected-votes", message, why, fix=remove_line(line))


def _nodes_without_votes(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    for position, votes in enumerate(quorum.node_votes):
        line = context.cmap.line(f"nodelist.node.{position}.quorum_votes")
        if votes == 0 and line:
            why = "The node is a member of the cluster, but does not count toward quorum."
            yield context.at(line, "value").info("no-votes", "This node has no votes.", why)


def _waits_forever(quorum: QuorumConfig) -> str:
    """Explain why quorum is never reached: wait_for_all waits for all expected votes, not just for a majority."""
    return f"wait_for_all waits for {quorum.expected} votes, but only {quorum.votes} exist, so quorum is never reached."


def lint_device(context: LintContext) -> Iterator[Diagnostic]:
    """Report quorum device settings that prevent corosync-qdevice from starting."""
    model = context.option("quorum.device.model")
    has_quorum = context.release.grammar >= 2 and context.cmap.text("quorum.provider") == "corosync_votequorum"
    if model is None or model.value != "net" or not has_quorum:
        return
    sections = context.sections_at("quorum.device")
    place = context.at(sections[0].head if sections else None, "key")
    if not context.cmap.text("totem.cluster_name"):
        why = "corosync-qdevice does not start without a cluster name."
        yield place.error("device-cluster-name", "A quorum device requires totem.cluster_name.", why)
    if not context.cmap.text("quorum.device.net.host"):
        why = "corosync-qdevice does not start without a host. Add net { host: ... } to the device section."
        yield place.error("device-host", "The quorum device has no host.", why)
    for _, line, key in context.options:
        option = options.find(key)
        if option is None or option.section not in DEVICE_SECTIONS or not option.is_known(context.release):
            continue
        if context.option(key) != line or not line.value:
            continue  # a later line overrides it, or `lint_values` reports it
        if not _is_accepted(option, line.value):
            lower = line.value.lower()
            valid_values = f"{option.describe_values()} {option.unit}".rstrip()
            if key == _TIE_BREAKER:
                valid_values = "lowest, highest or a node ID"
            why = f"The valid values are {valid_values}. The device cannot vote while corosync-qdevice is not running."
            message = f"corosync-qdevice does not start with {option.name}: {to_display(line.value)}."
            fix = write_value(line, lower) if _is_accepted(option, lower) else None
            yield context.at(line, "value").error("device-value", message, why, fix=fix)
    if (context.cmap.text(_ALGORITHM) or "ffsplit") != "ffsplit":
        return
    # ffsplit counts nodes, not votes (qdevices/qdevice-net-algo-ffsplit.c, 2.4.0 to 3.0.4).
    why = "Otherwise corosync-qdevice does not start, and the device cannot vote."
    votes = context.option("quorum.device.votes")
    if votes is None:
        message = "The ffsplit algorithm requires votes: 1 in the device section."
        fix = add_below(context.document, model, "votes: 1")
        yield place.error("device-ffsplit", message, why, fix=fix)
    elif parse_integer(votes.value) != 1:
        message = f"The ffsplit algorithm requires votes: 1, not {to_display(votes.value)}."
        yield context.at(votes, "value").error("device-ffsplit", message, why, fix=write_value(votes, "1"))
    for section in context.sections_at("nodelist.node"):
        votes = section.option("quorum_votes")
        if votes is not None and parse_integer(votes.value) != 1:
            why = "Otherwise corosync-qdevice does not start. The lms algorithm supports other vote counts."
            message = "The ffsplit algorithm requires exactly one vote per node."
            yield context.at(votes, "value").error("device-ffsplit", message, why)


def _is_accepted(option: Option, value: str) -> bool:
    """True if corosync-qdevice accepts the value (qdevices/qdevice-net-instance.c and qdevice-instance.c, 3.0.4)."""
    if option.key == _TIE_BREAKER:
        return value in ("lowest", "highest") or bool(parse_integer(value))
    if option.kind == "choice":  # only the algorithm is case-sensitive
        return (value if option.key == _ALGORITHM else value.lower()) in option.values
    if option.low is None or option.high is None:
        return True
    number = parse_integer(value)
    return number is not None and option.low <= number <= option.high
