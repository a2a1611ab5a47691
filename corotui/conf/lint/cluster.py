"""Checks for node, link, timer and encryption settings that corosync accepts but that break or weaken the cluster."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations, groupby
from operator import attrgetter

from corotui.conf.cmap import is_ignored_cipher, parse_integer
from corotui.conf.constants import AUTHKEY_PATH, MAX_LINKS, MAX_NODES
from corotui.conf.diagnostic import Diagnostic, Fix, Part, add_below, remove_line, write_key, write_value
from corotui.conf.document import ConfNode
from corotui.conf.effects import CRYPTO_RELOADS_SINCE, LONGER_TOKEN_SINCE, effective_crypto
from corotui.conf.host import Address, address_problem, intended_address, network_of, parse_address
from corotui.conf.line_fixes import free_nodeid, joined_fix
from corotui.conf.lint.context import LintContext, PlacedAddress
from corotui.conf.lint.machines import Machines
from corotui.conf.platforms import CloudPlatform, platform_for
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine, to_display

_MANY_NODES = 32  # clusters with more nodes are rare


def lint_nodes(context: LintContext) -> Iterator[Diagnostic]:
    """Report node names, IDs and addresses that are duplicated or unusable."""
    if not context.nodes:
        return
    yield from _duplicate_names(context)
    yield from _duplicate_nodeids(context)
    for second in context.sections_at("nodelist")[1:]:
        why = "Its nodes overwrite those of the first nodelist, position by position. Put all nodes in one nodelist."
        yield context.at(second.head, "key").error("second-nodelist", "There is a second nodelist.", why)
    for _, line, key in context.options:
        if key == "nodelist.node.nodeid" and parse_integer(line.value) == 0:
            why = "corosync derives another ID from the node's IPv4 address. Use an unused ID from 1 to 65535."
            yield context.at(line, "value").warning(
                "nodeid-zero", "Node ID 0 is reserved.", why, fix=_new_nodeid(context, line)
            )
        # pcs uses an address as the name if the node was given by address, and Pacemaker accepts that.
        if key == "nodelist.node.name" and line.value and address_problem(to_display(line.value)):
            why = "corosync and Pacemaker identify a node by the output of `uname -n` on that node."
            message = f"{to_display(line.value)} is not a valid host name."
            yield context.at(line, "value").warning(
                "name-unusable", message, why, fix=joined_fix(context.document, line)
            )
    yield from _addresses(context)
    yield from _shared_addresses(context)
    if context.release.grammar >= 3:
        yield from _mixed_families(context)
    yield from _missing_addresses(context)
    yield from _swapped(context)
    yield from _node_count(context)


def _node_count(context: LintContext) -> Iterator[Diagnostic]:
    sections = context.sections_at("nodelist") or context.sections_at("nodelist.node")
    place = context.at(sections[0].head, "key")
    count = len(context.nodes)
    if count > MAX_NODES:
        message = f"The nodelist has {count} nodes, but corosync supports at most {MAX_NODES}."
        yield place.error("many-nodes", message, "Split the nodes into several clusters.")
    elif count > _MANY_NODES:
        why = (
            f"Clusters of more than {_MANY_NODES} nodes are rare. The token timeout grows to {context.timers.token} ms."
        )
        yield place.info("many-nodes", f"The nodelist has {count} nodes.", why)
    elif count == 1:
        yield place.info("single-node", "The nodelist has only one node.", "If this node fails, the cluster is down.")


def _duplicate_names(context: LintContext) -> Iterator[Diagnostic]:
    machines = Machines(context)
    for same in _sharing(context, "name"):
        # A node whose addresses belong to another machine has the wrong name.
        right = min(same, key=lambda pair: bool(machines.unlisted_owner(pair[0])))[1]
        why = f"The other occurrence is at line {right.number}. corosync may identify the wrong node as the local node."
        for _, line in same:
            if line is not right:
                message = f"Another node has the name {to_display(line.value)}."
                yield context.at(line, "value").error("name-twice", message, why)


def _duplicate_nodeids(context: LintContext) -> Iterator[Diagnostic]:
    for same in _sharing(context, "nodeid"):
        # IDs usually count the nodes, so the node at the matching position keeps its ID.
        right = max(same, key=lambda pair: pair[0].nodeid == pair[0].position + 1)[1]
        why = f"The other occurrence is at line {right.number}. Duplicate node IDs break the cluster."
        for _, line in same:
            if line is not right:
                message = f"Another node has nodeid {to_display(line.value)}."
                yield context.at(line, "value").error("nodeid-twice", message, why, fix=_new_nodeid(context, line))


def _new_nodeid(context: LintContext, line: ConfLine) -> Fix | None:
    nodeid = free_nodeid(context.document, line)
    # Only the operator knows whether the node already runs with its ID.
    return replace(write_value(line, str(nodeid)), is_choice=True) if nodeid else None


def _sharing(context: LintContext, name: str) -> list[list[tuple[ConfNode, ConfLine]]]:
    """Return the groups of nodes that have the same value of an option, each node with its line."""
    groups: dict[str, list[tuple[ConfNode, ConfLine]]] = {}
    for node, section in zip(context.nodes, context.sections_at("nodelist.node"), strict=True):
        line = section.option(name)
        if line is not None and line.value:
            value = line.value.lstrip("+0") if name == "nodeid" else line.value
            groups.setdefault(value, []).append((node, line))
    return [group for group in groups.values() if len(group) > 1]


def _addresses(context: LintContext) -> Iterator[Diagnostic]:
    limit = MAX_LINKS if context.release.grammar >= 3 else 2
    networks: dict[object, PlacedAddress] = {}
    for placed in context.addresses:
        line = placed.line
        address = placed.address
        place = context.at(line, "value")
        shown = to_display(line.value)
        if not line.value:
            continue
        if placed.link >= limit:
            message = f"There is no link {placed.link}."
            yield context.at(line, "key").error("link-number", message, f"Link numbers range from 0 to {limit - 1}.")
        if address is not None and (fault := address_problem(line.value)):
            is_short = line.value.count(".") < 3
            intended = intended_address(line.value)
            why = "An IPv4 address has four numbers." if is_short else "A number with a leading 0 is read as octal."
            fix = write_value(line, intended) if intended else None
            yield place.error("address-short" if is_short else "address-octal", f"{shown} {fault}.", why, fix=fix)
        if address is None:
            yield _host_name(context, placed)
        elif address.is_loopback and len(context.nodes) > 1:
            why = "The other nodes cannot reach this node on loopback. Use the node's address in the cluster network."
            yield place.error("address-loopback", f"{shown} is a loopback address.", why)
        elif address.is_multicast or address.is_unspecified:
            yield place.error("node-address", f"{shown} cannot be used as a node address.")
        elif address.version == 6 and address.is_link_local:
            why = (
                "It works only with an interface, as in fe80::1%eth1, and that interface must exist on every node. "
                "Use a unique local (fd00::/8) or global address instead."
            )
            yield place.warning("address-link-local", f"{shown} is a link-local address.", why)
        if address is not None and placed.node.position == 0:
            other = networks.setdefault(network_of(address), placed)
            if other.link != placed.link:
                why = (
                    f"The other address is at line {other.line.number}. Links are redundant only if they use different "
                    "networks."
                )
                message = f"Link {placed.link} and link {other.link} appear to be in the same network."
                yield place.warning("addresses-one-network", message, why)


def _usual_networks(context: LintContext) -> dict[int, object]:
    """Return the network that most nodes use, for each link."""
    networks: dict[int, Counter[object]] = {}
    for placed in context.addresses:
        if placed.address is not None:
            networks.setdefault(placed.link, Counter())[network_of(placed.address)] += 1
    return {link: found.most_common(1)[0][0] for link, found in networks.items()}


def _shared_addresses(context: LintContext) -> Iterator[Diagnostic]:
    """Report each address that occurs more than once, except at the place where it is most likely right."""
    uses: dict[Address | str, list[PlacedAddress]] = {}
    for placed in context.addresses:
        if placed.line.value:
            uses.setdefault(placed.address or placed.line.value.lower(), []).append(placed)
    shared = [same for same in uses.values() if len(same) > 1]
    usual = _usual_networks(context) if shared else {}
    machines = Machines(context)

    def plausibility(placed: PlacedAddress) -> tuple[bool, bool]:
        fits_link = placed.address is not None and network_of(placed.address) == usual[placed.link]
        return placed.address in machines.addresses_of(placed.node), fits_link

    for same in shared:
        right = max(same, key=plausibility)
        why = f"Line {right.line.number} has the same address. corosync accepts this, but the cluster will not work."
        for placed in same:
            if placed is not right:
                message = f"{to_display(placed.line.value)} is also the address of another node or link."
                yield context.at(placed.line, "value").error("address-twice", message, why)


def _mixed_families(context: LintContext) -> Iterator[Diagnostic]:
    """Report the addresses whose IP version differs from that of most nodes on their link."""
    versions: dict[int, list[int]] = {}
    for placed in context.addresses:
        if placed.address is not None:
            versions.setdefault(placed.link, []).append(placed.address.version)
    usual = {link: max(dict.fromkeys(found), key=found.count) for link, found in versions.items()}
    for placed in context.addresses:
        if placed.address is not None and placed.address.version != usual[placed.link]:
            message = f"Nodes for link {placed.link} have different IP families."
            why = f"This address is IPv{placed.address.version}, but the link uses IPv{usual[placed.link]}."
            yield context.at(placed.line, "value").error("families", message, why)


def _swapped(context: LintContext) -> Iterator[Diagnostic]:
    """Report nodes whose addresses on two links are swapped, so that one network failure affects both links."""
    usual = _usual_networks(context)
    by_node = (tuple(placed) for _, placed in groupby(context.addresses, attrgetter("node.position")))
    for one, other in (pair for placed in by_node for pair in combinations(placed, 2)):
        if one.address is None or other.address is None or one.link == other.link:
            continue
        if usual[one.link] == network_of(other.address) != network_of(one.address) == usual[other.link]:
            message = f"ring{one.link}_addr and ring{other.link}_addr of this node appear to be swapped."
            why = "Each link then spans two networks, and a single cable failure takes both links down."
            edits = (one.line.with_value(other.line.value), other.line.with_value(one.line.value))
            fix = Fix("swap the addresses", edits)
            yield context.at(one.line, "value").warning("links-swapped", message, why, fix=fix)


def _host_name(context: LintContext, placed: PlacedAddress) -> Diagnostic:
    """Return the diagnostic for a host name in the nodelist, based on how each known node resolves it."""
    name = to_display(placed.line.value)
    place = context.at(placed.line, "value")
    answers = dict(context.environment.resolved_names)
    host = context.environment.host
    if host is not None and host.hosts is not None:
        answers[host.hostname or "this host"] = {name: host.hosts[name]} if name in host.hosts else {}
    loopback = []
    failing = []
    for node, by_name in answers.items():
        loopback += [f"{node} ({text})" for text in by_name.get(name, ()) if _is_loopback(text)][:1]
        failing += [node] if name in by_name and not by_name[name] else []
    if loopback and len(context.nodes) > 1:
        where = ", ".join(loopback)
        why = f"This happens on {where}. Correct the name in /etc/hosts there, or use an IP address in the nodelist."
        return place.error("address-loopback", f"The name {name} resolves to a loopback address.", why)
    if failing:
        why = "corosync will not start there. Add the name to /etc/hosts, or use an IP address in the nodelist."
        return place.error("node-address", f"The name {name} does not resolve on {', '.join(failing)}.", why)
    why = "corosync does not start on a node that cannot resolve the name. An IP address is more reliable."
    return place.info("address-is-name", f"{name} is a host name, not an IP address.", why)


def _is_loopback(text: str) -> bool:
    address = parse_address(text)
    return address is not None and address.is_loopback


def _missing_addresses(context: LintContext) -> Iterator[Diagnostic]:
    """Report nodes that lack an address on some link. The daemon reports this only for the local node."""
    users = Counter(link for node in context.nodes for link in node.addresses)
    # If only a few nodes have a link, their lines are more likely wrong than all other nodes.
    rare = {link for link, count in users.items() if 2 * count < len(context.nodes)}
    links = users.keys() - rare
    renumbered = set()
    for placed in context.addresses:
        lacking = sorted(links - placed.node.addresses.keys())
        if placed.link not in rare:
            continue
        fix = None
        if len(lacking) == 1 and len(placed.node.addresses) == len(links):
            fix = write_key(placed.line, f"ring{lacking[0]}_addr")
            renumbered.add(placed.node.position)
        message = f"Most nodes have no {placed.line.key}."
        why = "Every node needs an address on each link. Add the link to the other nodes, or remove it here."
        place = context.at(placed.line, "key")
        if context.release.grammar >= 3:
            yield place.error("link-count", message, why, stage="start", fix=fix)
        else:
            yield place.warning("link-count", message, why, fix=fix)
    for node in context.nodes:
        if node.position in renumbered:
            continue
        missing = ", ".join(f"ring{link}_addr" for link in sorted(links - node.addresses.keys()))
        place = context.at(node.line, "key")
        message = f"This node has no {missing}."
        if missing and context.release.grammar >= 3:
            why = (
                "Other nodes have an address on that link. corosync does not start unless all nodes have the same "
                "links."
            )
            yield place.error("link-count", message, why, stage="start")
        elif missing and node.addresses:  # the parser rejects a node without any address
            why = "Other nodes have an address on that ring. corosync starts, but the ring does not reach this node."
            yield place.warning("link-count", message, why)


def lint_links(context: LintContext) -> Iterator[Diagnostic]:
    """Report problems with links and the transport, such as unused interface sections, multicast and IP families."""
    yield from _interfaces(context)
    yield from _families(context)
    transport = context.option("totem.transport")
    if context.transport == "udp":
        yield from _multicast(context)
    if context.transport == "udpu" and context.links and not any(link.member_count for link in context.links):
        why = "udpu sends only to listed addresses. Add a member section with a memberaddr for each node."
        yield context.at(transport, "value").error("no-links", "The file lists no nodes.", why)
    if transport is not None and transport.value == "knet" and context.release.grammar == 2:
        message = f"corosync {context.release} has no knet transport, and uses udp (multicast) instead."
        why = "knet needs corosync 3. Upgrade corosync, or set transport: udpu."
        yield context.at(transport, "value").error("transport", message, why)
    for _, line, key in context.options:
        if key == "totem.interface.knet_transport" and line.value == "sctp":
            why = "Use knet_transport: udp, which is the default."
            yield context.at(line, "value").info("sctp", "sctp is deprecated since corosync 3.1.10.", why)
    if context.transport in ("udp", "udpu") and context.release.grammar >= 3:
        why = (
            "Use transport: knet. In a running cluster, `corotui ready --apply` makes that change, which restarts "
            "corosync on all nodes simultaneously."
        )
        message = f"corosync 3.2 no longer supports the {context.transport} transport."
        yield context.at(transport, "value").info("transport-ends", message, why)


def _families(context: LintContext) -> Iterator[Diagnostic]:
    versions = {
        placed.link: placed.address.version
        for placed in context.addresses
        if placed.node.position == 0 and placed.address is not None
    }
    if len(set(versions.values())) > 1:
        listed = ", ".join(f"link {link} uses IPv{version}" for link, version in sorted(versions.items()))
        why = "Firewall rules and the MTU differ between IPv4 and IPv6. Check that this is intended."
        place = context.at(context.nodes[0].line, "key")
        yield place.info("families-differ", f"The links use different IP versions: {listed}.", why)


def _interfaces(context: LintContext) -> Iterator[Diagnostic]:
    is_v3 = context.release.grammar >= 3
    used = {link.number for link in context.links}
    first_lines: dict[int, int] = {}
    for section in context.sections_at("totem.interface"):
        old = section.option("ringnumber")
        given = section.option("linknumber") if is_v3 else old
        if is_v3 and old is not None:
            why = "corosync 3 uses linknumber instead. Without linknumber, the whole section applies to link 0."
            is_harmless = given is not None or parse_integer(old.value) == 0
            yield context.at(old, "key").diagnostic(
                Severity.INFO if is_harmless else Severity.ERROR,
                "ringnumber",
                f"corosync 3 ignores ringnumber{' and uses linknumber' if given else ''}.",
                why,
                fix=None if given else write_key(old, "linknumber"),
            )
            if given is None:
                continue
        number = 0 if given is None else parse_integer(given.value)
        if number is None:
            continue
        place = context.at(section.head, "key") if given is None else context.at(given, "value")
        first = first_lines.setdefault(number, section.head.number)
        if first != section.head.number and any(line is not given for line in section.options):
            why = f"The first is at line {first}. If both sections set an option, this section takes precedence."
            yield place.warning("link-twice", f"There is a second interface section for link {number}.", why)
        # With multicast in 2.x, a ring needs only its bindnetaddr.
        is_bound = not is_v3 and context.transport == "udp" and section.option("bindnetaddr") is not None
        if context.nodes and used and number not in used and number < MAX_LINKS and not is_bound:
            why = f"No node has a ring{number}_addr. corosync 3 does not start if the section contains other options."
            yield place.warning("link-unused", f"No node uses link {number}.", why)


_MAY_CARRY_MULTICAST = frozenset({"openstack", "digitalocean", "oracle", "alibaba", "vultr", "scaleway"})
"""The cloud providers whose multicast support depends on how the network is configured."""


def _multicast(context: LintContext) -> Iterator[Diagnostic]:
    place = context.at(context.option("totem.transport") or context.option("totem.version"), "value")
    better = "knet" if context.release.grammar >= 3 else "udpu"
    if context.environment.cloud and context.environment.cloud not in _MAY_CARRY_MULTICAST:
        why = f"The nodes will not be able to reach each other. Use the {better} transport."
        message = "The udp transport requires multicast, which this cloud does not support."
        yield place.error("multicast-cloud", message, why)
    elif not any(placed.key == "totem.interface.broadcast" for placed in context.options):
        why = (
            f"If a switch or cloud drops multicast, the nodes cannot reach each other. {better} does not need "
            "multicast."
        )
        yield place.info("multicast", "The udp transport requires multicast.", why)


SHORT_TOKEN = 1000  # ms; a busy host can miss a shorter timeout


def lint_timers(context: LintContext) -> Iterator[Diagnostic]:
    """Report timers that corosync accepts, but that are inconsistent with each other or unsuitable for the network."""
    times = context.timers
    consensus = context.option("totem.consensus")
    wanted = times.token * 12 // 10
    if consensus is not None and context.cmap.number("totem.consensus") and times.consensus < wanted:
        why = (
            f"consensus should be at least {wanted} ms. Otherwise a slow node may repeatedly leave and rejoin the "
            "cluster. Remove consensus to let corosync calculate it."
        )
        message = f"consensus ({times.consensus} ms) is too short for a token timeout of {times.token} ms."
        # corosync.conf(5): the risk grows once consensus is below the token timeout. Many files have 1.2 times their
        # token option, which token_coefficient overtakes by a few percent with three nodes.
        is_overtaken = times.consensus < max(_base_token(context), times.token * 0.95)
        severity = Severity.ERROR if is_overtaken else Severity.INFO
        place = context.at(consensus, "value")
        yield place.diagnostic(severity, "consensus-short", message, why, fix=remove_line(consensus))
    yield from _token(context)
    for link in context.links if context.transport == "knet" else ():
        timeout = link.ping_timeout_ms(times)
        interval = link.ping_interval_ms(times)
        base = f"totem.interface.{link.number}.knet_ping_"
        if link.timeout and len(context.links) > 1 and timeout >= times.token:
            why = f"The token times out after {times.token} ms, before traffic fails over to another link."
            message = f"Link {link.number} is marked down only after {timeout} ms."
            yield context.at(context.cmap.line(f"{base}timeout"), "value").warning("ping-timeout-long", message, why)
        if interval >= timeout:
            why = (
                f"With a ping timeout of {timeout} ms, every ping is too late and the link flaps continuously. Remove "
                "this option to let corosync derive it from the token timeout."
            )
            message = f"Link {link.number} is pinged only every {interval} ms."
            line = context.document.lines[context.cmap.line(f"{base}interval", f"{base}timeout") - 1]
            yield context.at(line, "value").error("ping-interval-long", message, why, fix=remove_line(line))


def _cloud_fix(context: LintContext, platform: CloudPlatform) -> Fix | None:
    """Return the fix that sets a cloud's token. It removes consensus, which corosync then derives from the token."""
    token = context.option("totem.token")
    version = context.option("totem.version")
    consensus = context.option("totem.consensus")
    if token is not None:
        fix = write_value(token, str(platform.token))
    elif version is not None:
        fix = add_below(context.document, version, f"token: {platform.token}")
    else:
        return None
    if consensus is None:
        return fix
    edits = sorted((*fix.edits, consensus.without()), key=lambda edit: (edit.start, edit.end))
    return Fix(f"{fix.title}, and let corosync calculate consensus", tuple(edits))


def _base_token(context: LintContext) -> int:
    """Return the token timeout without the part that token_coefficient adds."""
    members = max((link.member_count for link in context.links), default=0)
    return context.timers.token - context.timers.coefficient * max(members - 2, 0)


def _token(context: LintContext) -> Iterator[Diagnostic]:
    times = context.timers
    line = context.option("totem.token")
    version = context.option("totem.version")
    members = max((link.member_count for link in context.links), default=0)
    base = _base_token(context)
    part: Part = "key" if line is None else "value"
    place = context.at(line or version, part)
    latency = context.environment.latency_ms
    platform = platform_for(context.environment.cloud)
    if platform is not None and base < platform.token:
        why = "Cloud instances can pause for many seconds, for example during maintenance of their host."
        values = f"token {platform.token} and consensus {platform.consensus}"
        why += (
            f" According to {platform.source}, {platform.name} needs {values}."
            if platform.source
            else f" Use {values}."
        )
        message = f"A token timeout of {base} ms is too short for {platform.name}."
        yield place.warning("token-cloud", message, why, fix=_cloud_fix(context, platform))
    elif 30 <= times.token < SHORT_TOKEN and line is not None:
        default = 3000 if context.release >= LONGER_TOKEN_SINCE else 1000
        why = f"A busy host can be delayed for that long. The default in this release is {default} ms."
        yield place.warning("token-short", f"The token timeout is only {times.token} ms.", why)
    if latency is not None and members > 1:
        round_ms = latency / 2 * members
        if times.token_retransmit < round_ms * 2:
            wanted = int(round_ms * 2 * (times.retransmits + 0.2)) + 1
            why = (
                f"The token needs about {round_ms:.0f} ms to pass {members} nodes, and is retransmitted after "
                f"{times.token_retransmit} ms. Set token to at least {wanted}."
            )
            message = f"A token timeout of {times.token} ms is too short for a latency of {latency:g} ms."
            yield place.warning("token-latency", message, why)


def lint_security(context: LintContext) -> Iterator[Diagnostic]:
    """Report problems with encryption and the authkey, and a missing cluster_name or config_version."""
    totem = context.sections_at("totem")
    if not totem:
        return
    head = totem[0].head
    release = context.release
    cipher = context.option("totem.crypto_cipher")
    digest = context.option("totem.crypto_hash")
    secauth = context.option("totem.secauth")
    key = context.option("totem.key")
    if release.grammar >= 2 and effective_crypto(context.cmap, release) == ("none", "none"):
        is_knet = context.transport == "knet"
        why = (
            "Anyone on the network can read cluster traffic and join the cluster. corosync 3.2 nodes cannot join an "
            "unencrypted cluster."
        )
        if is_knet:
            why += " Set crypto_cipher: aes256 and crypto_hash: sha256, and install the same authkey on all nodes."
        place = context.at(cipher or secauth or head, "key")
        yield place.info("unencrypted", "Cluster traffic is not encrypted.", why)
    if release.enforces_encryption and cipher is None and secauth is None:
        why = (
            "This release encrypts by default, so it cannot communicate with nodes that run an older release. Set "
            "crypto_cipher: aes256 and crypto_hash: sha256."
        )
        yield context.at(head, "key").info("cipher-missing", "crypto_cipher is not set.", why)
    if cipher is not None and is_ignored_cipher(cipher.value, release):
        short = cipher.value.removesuffix("-cbc").replace("-", "")
        what = f"corosync ignores {cipher.value}, so the cipher is {effective_crypto(context.cmap, release)[0]}."
        why = f"With kronosnet before 1.34, corosync rejects this name. Write {short}."
        yield context.at(cipher, "value").warning("cipher-ignored", what, why, fix=write_value(cipher, short))
    for line, better in ((digest, "sha256"), (cipher, "aes256")):
        if line is not None and line.value in ("md5", "sha1", "3des"):
            why = "The algorithm still works. To replace it, set the new value on all nodes and reload."
            if release < CRYPTO_RELOADS_SINCE:
                why = (
                    "The algorithm still works. To replace it, stop corosync on all nodes, set the new value, and "
                    "start corosync again."
                )
            place = context.at(line, "value")
            fix = write_value(line, better)
            yield place.info("weak-hash", f"{line.value} is a weak algorithm.", why, fix=fix)
    if secauth is not None and cipher is not None and digest is not None:
        why = "crypto_cipher and crypto_hash override it. Remove secauth."
        place = context.at(secauth, "key")
        if secauth.value == "on" and cipher.value == digest.value == "none" and release.grammar >= 2:
            why = "crypto_cipher: none and crypto_hash: none override it. To encrypt, remove both on all nodes."
            yield place.warning("secauth", "secauth is on, but cluster traffic is not encrypted.", why)
        elif release.grammar >= 2:
            yield place.info("secauth", "secauth has no effect.", why, fix=remove_line(secauth))
    if key is not None:
        why = f"This file is often world-readable. Move the key to {AUTHKEY_PATH}, with owner root and mode 0400."
        yield context.at(key, "key").info("key-inline", "The encryption key is stored in corosync.conf.", why)
    if release.grammar >= 2 and context.nodes:
        place = context.at(head, "key")
        if context.option("totem.cluster_name") is None:
            why = "Pacemaker's tools and a quorum device require a cluster name."
            yield place.info("cluster-name-missing", "The cluster has no cluster_name.", why)
        if context.option("totem.config_version") is None:
            why = "If config_version is increased with each change, corosync detects nodes that have an outdated file."
            fix = add_below(context.document, head, "config_version: 1")
            yield place.info("config-version-missing", "The file has no config_version.", why, fix=fix)
