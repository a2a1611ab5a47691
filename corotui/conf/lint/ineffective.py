"""Checks for settings that corosync accepts, but that cannot do their job beside the other settings or in this release.

A setting is a warning if the operator relies on an effect that is missing. It is a note if it is merely redundant.
"""

from collections.abc import Iterator

from corotui.conf.diagnostic import Diagnostic
from corotui.conf.effects import SECAUTH_READ_SINCE, QuorumConfig, compute_quorum, is_encrypted
from corotui.conf.host import parse_address
from corotui.conf.lint.context import LintContext
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine
from corotui.conf.version import Version

_NO_DEFAULT_TIE_BREAKER = (Version(2, 3, 4), Version(2, 3, 5))  # from commit 90d448af until commit 314a01c9
_VOTEQUORUM_SWITCHES = ("two_node", "wait_for_all", "last_man_standing", "auto_tie_breaker", "allow_downscale")
_TRANSMIT_BUFFER = 256_000  # bytes


def lint_ineffective(context: LintContext) -> Iterator[Diagnostic]:
    """Report settings that another setting, the number of nodes or the release renders useless."""
    yield from _encryption(context)
    yield from _timers(context)
    if context.transport == "knet":
        yield from _knet(context)
    else:
        yield from _udp(context)
    priority = context.option("system.priority")
    # corosync.conf(5), priority: "Valid only when sched_rr is set to no".
    if priority and context.release.grammar >= 3 and context.cmap.text("system.sched_rr") != "no":
        yield _note(context, priority, "corosync uses it only without real-time scheduling, as with sched_rr: no.")
    if context.release.grammar < 2:
        return
    count = len(context.nodes) or context.cmap.number("quorum.expected_votes")
    quorum = compute_quorum(context.cmap, context.release, count)
    if quorum is None:
        yield from _without_votequorum(context)
    else:
        yield from _last_man(context, quorum)
        yield from _votequorum(context, quorum)
        yield from _device(context, quorum)


def _warning(context: LintContext, line: ConfLine, why: str) -> Diagnostic:
    return context.at(line, "key").warning("no-effect", f"{line.key} cannot do its job here.", why)


def _note(context: LintContext, line: ConfLine, why: str) -> Diagnostic:
    return context.at(line, "key").info("no-effect", f"{line.key} does not have its usual effect here.", why)


def _enabled(context: LintContext, key: str) -> ConfLine | None:
    """Return the line of a numeric option, unless the option is missing or 0."""
    return context.option(key) if context.cmap.number(key) else None


def _encryption(context: LintContext) -> Iterator[Diagnostic]:
    keyfile = context.option("totem.keyfile")
    key = context.option("totem.key")
    secauth = context.option("totem.secauth")
    if is_encrypted(context.cmap, context.release):
        # corosync.conf(5), key: "used only when keyfile is not specified".
        if key and keyfile:
            yield _note(context, key, "keyfile takes precedence. Remove key.")
        return
    # Commit b97ca8e9 brought secauth back in 3.0.2.
    if secauth and secauth.value == "on" and Version(3) <= context.release < SECAUTH_READ_SINCE:
        why = f"corosync {context.release} ignores it, so traffic is not encrypted. Set crypto_cipher and crypto_hash."
        yield _warning(context, secauth, why)
    # totem_config_keyread in exec/totemconfig.c reads no key without a cipher or a hash.
    elif line := keyfile or key:
        yield _warning(context, line, "Encryption is off, so corosync does not read the key, and any host can join.")


def _timers(context: LintContext) -> Iterator[Diagnostic]:
    times = context.timers
    # totemsrp_initialize in exec/totemsrp.c disables the heartbeat, and logs that only at the debug level.
    if line := _enabled(context, "totem.heartbeat_failures_allowed"):
        timeout = context.cmap.number("totem.heartbeat_failures_allowed") * times.token_retransmit
        timeout += times.max_network_delay
        if timeout >= times.token:
            why = (
                f"corosync disables the heartbeat, because its timeout of {timeout} ms is not shorter than the token "
                f"timeout of {times.token} ms. Allow fewer failures."
            )
            yield _warning(context, line, why)
    # corosync.conf(5): both timers run while the token timeout runs, and are normally derived from it.
    advice = f"The token times out first, after {times.token} ms. Remove the option to let corosync calculate it."
    if times.token_retransmit >= times.token and (line := _enabled(context, "totem.token_retransmit")):
        yield _warning(context, line, f"A lost token is never retransmitted. {advice}")
    if times.hold >= times.token and (line := _enabled(context, "totem.hold")):
        yield _warning(context, line, f"An idle cluster cannot hold the token for that long. {advice}")


def _knet(context: LintContext) -> Iterator[Diagnostic]:
    mode = context.option("totem.link_mode")
    uses_all_links = mode is not None and mode.value in ("active", "rr")
    # corosync.conf(5), link_mode: with one link, "passive is automatically chosen".
    if mode and uses_all_links and len(context.links) == 1:
        yield _note(context, mode, "The cluster has only one link.")
    for section in context.sections_at("totem.interface"):
        priority = section.option("knet_link_priority")
        # corosync.conf(5), knet_link_priority: it applies only to the passive mode.
        if priority and uses_all_links and len(context.links) > 1:
            yield _warning(context, priority, "Traffic uses all links. Priorities require link_mode: passive.")
        interval = section.option("knet_ping_interval")
        timeout = section.option("knet_ping_timeout")
        # corosync.conf(5): the two options "are a pair".
        if not (interval and timeout) and (line := interval or timeout):
            why = "Set both knet_ping_interval and knet_ping_timeout. Otherwise one of them follows the token timeout."
            yield _note(context, line, why)
    # corosync.conf(5), knet_compression_model: the default is no compression.
    if context.cmap.text("totem.knet_compression_model") in (None, "none"):
        for name in ("knet_compression_level", "knet_compression_threshold"):
            if line := _enabled(context, f"totem.{name}"):
                yield _warning(context, line, "Nothing is compressed without a knet_compression_model.")


def _udp(context: LintContext) -> Iterator[Diagnostic]:
    mode = context.option("totem.rrp_mode")
    interfaces = context.sections_at("totem.interface")
    has_one_ring = len(context.links) == 1 and len(interfaces) < 2
    # corosync.conf(5) of 2.4, rrp_mode: with one interface, "none is automatically chosen".
    if mode and mode.value in ("active", "passive") and context.release.grammar < 3 and has_one_ring:
        yield _note(context, mode, "The cluster has only one ring, so it has no redundancy.")
    # corosync.conf(5), max_messages: it "is limited to 256000 / netmtu". corosync does not enforce that limit.
    limit = _TRANSMIT_BUFFER // (context.cmap.number("totem.netmtu") or 1500)
    if context.cmap.number("totem.max_messages") > limit and (line := context.option("totem.max_messages")):
        yield _note(context, line, f"More than {limit} messages can overflow the kernel's transmit buffer.")
    if context.transport != "udp":
        return
    for section in interfaces:
        ttl = section.option("ttl")
        # ip(7): a multicast packet with a TTL of 0 is restricted to its host.
        if ttl and ttl.value == "0" and len(context.nodes) != 1:
            yield _warning(context, ttl, "With a TTL of 0, multicast packets do not leave the node. Use 1 or more.")
        group = section.option("mcastaddr")
        broadcast = section.option("broadcast")
        # corosync.conf(5), broadcast: "If this option is set, mcastaddr should not be set".
        if group and broadcast and broadcast.value == "yes":
            yield _note(context, group, "With broadcast: yes, corosync sends to the broadcast address.")


def _without_votequorum(context: LintContext) -> Iterator[Diagnostic]:
    # Only exec/votequorum.c reads these options.
    provider = context.cmap.text("quorum.provider")
    if provider not in (None, "corosync_ykd") or (provider is None and len(context.nodes) > 1):
        return  # reported as quorum-provider or quorum-missing
    for name in (*_VOTEQUORUM_SWITCHES, "expected_votes"):
        if line := _enabled(context, f"quorum.{name}"):
            yield _warning(context, line, "It requires provider: corosync_votequorum.")


def _last_man(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    line = _enabled(context, "quorum.last_man_standing")
    if line is None:
        if window := context.option("quorum.last_man_standing_window"):
            yield _note(context, window, "It requires last_man_standing: 1.")
        return
    place = context.at(line, "key")
    count = len(quorum.node_votes)
    code = "last-man-ineffective"
    # message_handler_req_exec_votequorum_nodeinfo in exec/votequorum.c: "Disabling LMS".
    if max(quorum.node_votes, default=1) > 1:
        why = "Give each node one vote, or remove last_man_standing."
        yield place.warning(code, "votequorum disables last_man_standing if a node has more than one vote.", why)
        return
    if quorum.two_node or count == 1:
        yield place.info(code, "last_man_standing is not needed, because one node already keeps quorum.")
        return
    # votequorum(5): the step from two nodes to one requires auto_tie_breaker.
    if not quorum.auto_tie_breaker:
        why = "The step from two nodes to one requires auto_tie_breaker: 1, together with wait_for_all: 1."
        if count <= 3:
            yield place.warning(code, f"With {count} nodes, last_man_standing allows no further failure.", why)
            return
        yield place.info(code, "last_man_standing keeps quorum only down to two nodes.", why)
    # votequorum(5): "It is essential to enable WFA when using LMS in High Availability clusters".
    if not quorum.wait_for_all:
        why = "Nodes that restart can form a second quorate partition beside the last nodes. Set wait_for_all: 1."
        yield place.warning("last-man-without-wait", "last_man_standing is unsafe without wait_for_all.", why)


def _votequorum(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    # votequorum(5), allow_downscale: "incomplete and currently unsupported". It stops at the configured votes.
    if line := _enabled(context, "quorum.allow_downscale"):
        severity = Severity.INFO
        why = "votequorum(5) describes this feature as incomplete."
        if context.nodes and quorum.expected >= quorum.votes:
            severity = Severity.WARNING
            why += f" It also never lowers the expected votes below {quorum.expected}, so it has no effect here."
        yield context.at(line, "key").diagnostic(severity, "downscale", "allow_downscale is unsupported.", why)
    # votequorum(5), various notes: with a nodelist, "the value from the nodelist will be used".
    line = context.option("quorum.votes")
    if line and context.nodes and set(quorum.node_votes) != {context.cmap.number("quorum.votes")}:
        yield _warning(context, line, "The nodelist takes precedence. Set quorum_votes in the section of the node.")
    # calculate_quorum in exec/votequorum.c applies two_node whenever at most two nodes are members.
    line = _enabled(context, "quorum.two_node")
    if line and not context.nodes and quorum.expected > 2:
        why = f"With {quorum.expected} expected votes, it lets a minority keep quorum. Remove two_node."
        yield _warning(context, line, why)
    first, fixed = _NO_DEFAULT_TIE_BREAKER
    line = _enabled(context, "quorum.auto_tie_breaker")
    if line and first <= context.release < fixed and context.option("quorum.auto_tie_breaker_node") is None:
        yield _warning(context, line, f"corosync {context.release} ignores it without auto_tie_breaker_node: lowest.")


def _device(context: LintContext, quorum: QuorumConfig) -> Iterator[Diagnostic]:
    sections = context.sections_at("quorum.device")
    if not sections:
        return
    # votequorum_qdevice_is_configured in exec/votequorum.c looks only at the model.
    if not context.cmap.text("quorum.device.model"):
        if context.option("quorum.device.net.host"):
            yield _warning(context, sections[0].head, "votequorum ignores a device without a model. Add model: net.")
        return
    votes = context.option("quorum.device.votes")
    needed = sum(quorum.node_votes) - 1
    # corosync-qdevice(8), lms: "the number of qdevice votes has to be set to default".
    if votes and context.cmap.text("quorum.device.net.algorithm") == "lms" and quorum.device_votes < needed:
        yield _warning(context, votes, f"With lms, the last node needs {needed} votes from the device. Remove votes.")
    # corosync-qdevice(8): the arbitrator is a third party.
    host = context.option("quorum.device.net.host")
    if host and _is_member(context, host.value):
        yield _warning(context, host, "The device fails together with that node. Run qnetd outside the cluster.")
    # corosync-qdevice(8), heuristics: the mode is off by default, and the exec_ options are the commands.
    for section in context.sections_at("quorum.device.heuristics"):
        mode = section.option("mode")
        commands = [line for line in section.options if line.key.startswith("exec_")]
        if mode is None and commands:
            yield _warning(context, commands[0], "Heuristics are off by default. Add mode: on.")
        elif mode and mode.value.lower() in ("on", "sync", "yes", "1") and not commands:
            yield _warning(context, mode, "There is no command to run. Add an option such as exec_ping.")


def _is_member(context: LintContext, host: str) -> bool:
    address = parse_address(host)
    if address is not None:
        return any(placed.address == address for placed in context.addresses)
    return any(host == node.name or host in node.addresses.values() for node in context.nodes)
