"""Quorum and the quorum device: votes that cannot be reached, switches that turn each other off.

corosync starts with any settings of a device; corosync-qdevice does not.
"""

from __future__ import annotations

from collections.abc import Iterator

from corotui.conf import options
from corotui.conf.cmap import parse_integer
from corotui.conf.diagnostic import Diagnostic, Fix, Severity, add_below, take_out, write_value
from corotui.conf.effects import QuorumConfig, compute_quorum, is_valid_tie_breaker
from corotui.conf.lint.context import LintContext
from corotui.conf.options import Option
from corotui.conf.syntax import TextEdit, to_display

DEVICE_SECTIONS = ("quorum.device.net", "quorum.device.heuristics")
"""Sections that only corosync-qdevice reads."""
_ALGORITHM = "quorum.device.net.algorithm"
_TIE_BREAKER = "quorum.device.net.tie_breaker"


def lint_quorum(context: LintContext) -> Iterator[Diagnostic]:
    """Diagnostics about quorum."""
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
            why = "The tie breaker needs the nodeid of a node that is there."
            message = f"No node has the number {' or '.join(unknown)}."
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
    why = "Without a provider every node counts as quorate: if the network splits, all parts go on. "
    why += "Set provider: corosync_votequorum in quorum."
    place = context.at(sections[0].head if sections else None, "key")
    return place.warning("quorum-missing", "No quorum is configured.", why, fix=fix)


def _two_node(context: LintContext, quorum: QuorumConfig, count: int) -> Iterator[Diagnostic]:
    line = context.option("quorum.two_node")
    provider = context.option("quorum.provider")
    is_on = line is not None and context.cmap.number("quorum.two_node") != 0
    has_device = bool(context.cmap.text("quorum.device.model"))
    needs_both = max(quorum.node_votes, default=0) < quorum.quorum
    if line is not None and is_on and count > 2:
        why = "It has an effect only while at most two nodes are up, and then one of many goes on alone. Take it out."
        yield context.at(line).error("two-node-nodes", f"two_node with {count} nodes.", why, fix=take_out(line))
    elif is_on and count == 1:
        yield context.at(line).info("two-node-nodes", "two_node is set, but the nodelist has only one node.")
    elif is_on and count == 2 and quorum.expected != 2 and not has_device:
        never = bool(context.nodes) and quorum.wait_for_all and quorum.expected > quorum.votes
        why = _waits_forever(quorum) if never else "Either node goes on alone, whatever the votes say."
        why += " Take expected_votes out, and give each node one vote."
        severity = Severity.ERROR if never else Severity.WARNING
        message = f"two_node with {quorum.expected} expected votes."
        yield context.at(line).diagnostic(severity, "two-node-nodes", message, why)
    elif (
        count == 2
        and line is None
        and provider is not None
        and not has_device
        and needs_both
        and not quorum.auto_tie_breaker
    ):
        why = "With two_node: 1 and fencing, the surviving node keeps quorum."
        fix = add_below(context.document, provider, "two_node: 1")
        message = "If one of the two nodes fails, the other stops too."
        yield context.at(provider).warning("two-node-missing", message, why, fix=fix)
    wait = context.option("quorum.wait_for_all")
    if is_on and wait is not None and not quorum.wait_for_all:
        why = "Each may start alone, be quorate and fence the other. Take the line out: two_node sets it to 1."
        yield context.at(wait).warning("wait-for-all-off", "two_node without wait_for_all.", why)


def _tie_breaker(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    line = context.option("quorum.auto_tie_breaker")
    chosen = context.option("quorum.auto_tie_breaker_node")
    if not quorum.auto_tie_breaker:
        if chosen is not None:
            why = "Set auto_tie_breaker: 1, or take the line out."
            yield context.at(chosen).warning("tie-breaker-off", "auto_tie_breaker is not on.", why)
        votes = len(quorum.node_votes)
        has_device = bool(context.cmap.text("quorum.device.model"))
        if votes > 2 and votes % 2 == 0 and not has_device and len(set(quorum.node_votes)) == 1:
            why = f"Quorum is {quorum.quorum} of {votes}. A quorum device, auto_tie_breaker or one more node helps."
            place = context.at(context.option("quorum.provider"), "value")
            yield place.info("even-votes", "If the ring splits into equal halves, neither has quorum.", why)
        return
    if context.cmap.number("quorum.two_node"):
        why = "votequorum logs it and goes on without two_node. Choose one of them."
        place = context.at(context.option("quorum.two_node"))
        yield place.error("two-node-tie-breaker", "auto_tie_breaker turns two_node off.", why)
    if chosen is not None and not is_valid_tie_breaker(chosen.value):
        why = "It takes lowest, highest, or node numbers separated by blanks. The tie breaker is off."
        yield context.at(chosen, "value").error("tie-breaker-off", f"{to_display(chosen.value)} names no nodes.", why)
    if sum(quorum.node_votes) % 2 and not quorum.wait_for_all and not quorum.last_man_standing:
        why = "With an odd number of votes it needs wait_for_all: 1; votequorum ignores it otherwise."
        yield context.at(line).warning("tie-breaker-off", "auto_tie_breaker is turned off.", why)


def _votes(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    line = context.option("quorum.expected_votes")
    written = context.cmap.number("quorum.expected_votes")
    if line is not None and written and context.nodes and quorum.expected != quorum.votes and not quorum.two_node:
        owners = "the nodes and the quorum device" if quorum.device_votes else "the nodes"
        usual = quorum.votes // 2 + 1
        needed = quorum.expected // 2 + 1
        severity = Severity.ERROR
        if needed > quorum.votes:
            why = f"Quorum is {needed}, and {owners} together have {quorum.votes}: it is never reached."
        elif quorum.wait_for_all and quorum.expected > quorum.votes:
            why = _waits_forever(quorum)
        elif needed * 2 <= quorum.votes:
            why = f"Until they have met, quorum is {needed} of {quorum.votes}: two halves may both have it."
        else:
            severity = Severity.WARNING
            why = f"Together {owners} have {quorum.votes}, so quorum would be {usual}, not {needed}."
            if needed == usual:
                why = f"Quorum is {usual} with and without the line, until a node is added or removed."
        why += " Without the line corosync counts the nodes."
        message = f"expected_votes is {quorum.expected}, {owners} have {quorum.votes}."
        place = context.at(line, "value")
        yield place.diagnostic(severity, "expected-votes", message, why, fix=take_out(line))


def _nodes_without_votes(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    for position, votes in enumerate(quorum.node_votes):
        line = context.cmap.line(f"nodelist.node.{position}.quorum_votes")
        if votes == 0 and line:
            why = "The node is a member of the cluster, but does not count toward quorum."
            yield context.at(line, "value").info("no-votes", "This node has no votes.", why)


def _waits_forever(quorum: QuorumConfig) -> str:
    """Why there is never quorum: votequorum compares the votes that are there with those expected, not with quorum."""
    return f"wait_for_all waits for {quorum.expected} votes, and there are {quorum.votes}: quorum is never reached."


def lint_device(context: LintContext) -> Iterator[Diagnostic]:
    """Settings of the quorum device with which corosync-qdevice does not start."""
    model = context.option("quorum.device.model")
    has_quorum = context.release.grammar >= 2 and context.cmap.text("quorum.provider") == "corosync_votequorum"
    if model is None or model.value != "net" or not has_quorum:
        return
    sections = context.sections_at("quorum.device")
    place = context.at(sections[0].head if sections else None, "key")
    if not context.cmap.text("totem.cluster_name"):
        why = "corosync-qdevice does not start without it."
        yield place.error("device-cluster-name", "A quorum device needs a cluster_name in totem.", why)
    if not context.cmap.text("quorum.device.net.host"):
        why = "corosync-qdevice does not start without it. Write net { host: ... } inside device."
        yield place.error("device-host", "The quorum device has no host.", why)
    for _, line, key in context.options:
        option = options.find(key)
        if option is None or option.section not in DEVICE_SECTIONS or not option.is_known(context.release):
            continue
        if context.option(key) != line or not line.value:
            continue  # another line holds, or the lint of values says it
        if not _is_taken(option, line.value):
            lower = line.value.lower()
            takes = f"{option.describe_values()} {option.unit}".rstrip()
            if key == _TIE_BREAKER:
                takes = "lowest, highest or a node's number"
            why = f"It takes {takes}. Without corosync-qdevice the device has no vote."
            message = f"corosync-qdevice does not start with {option.name}: {to_display(line.value)}."
            fix = write_value(line, lower) if _is_taken(option, lower) else None
            yield context.at(line, "value").error("device-value", message, why, fix=fix)
    if (context.cmap.text(_ALGORITHM) or "ffsplit") != "ffsplit":
        return
    # ffsplit counts nodes, not votes (qdevices/qdevice-net-algo-ffsplit.c, 2.4.0 to 3.0.4).
    why = "corosync-qdevice does not start otherwise, and the device has no vote."
    votes = context.option("quorum.device.votes")
    if votes is None:
        message = "The algorithm ffsplit needs votes: 1 in device."
        fix = add_below(context.document, model, "votes: 1")
        yield place.error("device-ffsplit", message, why, fix=fix)
    elif parse_integer(votes.value) != 1:
        message = f"The algorithm ffsplit needs votes: 1, not {to_display(votes.value)}."
        yield context.at(votes, "value").error("device-ffsplit", message, why, fix=write_value(votes, "1"))
    for section in context.sections_at("nodelist.node"):
        votes = section.option("quorum_votes")
        if votes is not None and parse_integer(votes.value) != 1:
            why = "corosync-qdevice does not start otherwise. The algorithm lms takes other votes."
            message = "With the algorithm ffsplit each node has one vote."
            yield context.at(votes, "value").error("device-ffsplit", message, why)


def _is_taken(option: Option, value: str) -> bool:
    """Whether corosync-qdevice starts with a value (qdevices/qdevice-net-instance.c and qdevice-instance.c, 3.0.4)."""
    if option.key == _TIE_BREAKER:
        return value in ("lowest", "highest") or bool(parse_integer(value))
    if option.kind == "choice":  # upper and lower case differ only for the algorithm
        return (value if option.key == _ALGORITHM else value.lower()) in option.values
    if option.low is None or option.high is None:
        return True
    number = parse_integer(value)
    return number is not None and option.low <= number <= option.high
