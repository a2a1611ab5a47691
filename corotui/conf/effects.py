"""The effective settings of a configuration: transport, encryption, timers, links and votes.

The calculations follow the daemon (exec/totemconfig.c, exec/votequorum.c). Times are in milliseconds.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict
from typing import Final

from corotui.classes import dataclass
from corotui.conf.cmap import Cmap, is_ignored_cipher, leading_integer
from corotui.conf.constants import BASE_PORT, DEFAULT_RELEASE
from corotui.conf.document import Document
from corotui.conf.options import Option
from corotui.conf.version import Version
from corotui.patterns import regex

LONGER_TOKEN_SINCE: Final = Version(3, 1, 0)
"""The first corosync release with a default token timeout of 3000 ms instead of 1000 ms."""
CRYPTO_RELOADS_SINCE: Final = Version(3, 1)
"""The first release that applies encryption settings on reload. Earlier releases read them only at startup."""
DEFAULT_EXPECTED_VOTES_V1: Final = 1024
"""The default of expected_votes in corosync 1.x."""
SECAUTH_READ_SINCE: Final = Version(3, 0, 2)
"""The first release of corosync 3 that reads secauth."""
_ADDRESS = regex(r"nodelist\.node\.\d+\.ring(\d+)_addr")
_MEMBER = regex(r"totem\.interface\.(\d+)\.member\.\d+")


def effective_transport(cmap: Cmap, release: Version) -> str:
    """Return the configured transport, or the default transport of the given corosync release."""
    default = "knet" if release.grammar >= 3 else "udp"
    transport = cmap.text("totem.transport") or default
    if release.grammar >= 3:
        return transport if transport in ("knet", "udpu", "udp") else default
    return transport if transport in ("udpu", "iba") else "udp"


def effective_ip_version(cmap: Cmap, release: Version) -> str:
    """Return the IP families used to resolve names: "ipv4", "ipv6", or both in order of preference ("ipv6-4")."""
    given = cmap.text("totem.ip_version")
    if given in ("ipv4", "ipv6", "ipv6-4", "ipv4-6"):
        return given
    if release.grammar == 2:
        return "ipv4"
    return "ipv4" if release.grammar >= 3 and effective_transport(cmap, release) == "udp" else "ipv6-4"


def effective_crypto(cmap: Cmap, release: Version) -> tuple[str, str]:
    """Return the effective cipher and hash. Explicit options override secauth, which overrides the defaults."""
    secauth = cmap.text("totem.secauth")
    cipher = "none"
    digest = "none"
    if release.grammar < 3:
        if secauth != "off":
            cipher = "aes256"
            digest = "sha1"
    elif (secauth == "on" and release >= SECAUTH_READ_SINCE) or (secauth is None and release.enforces_encryption):
        cipher = "aes256"
        digest = "sha256"
    if release.grammar == 1:
        return cipher, digest
    given = cmap.text("totem.crypto_cipher")
    if given and not is_ignored_cipher(given, release):
        cipher = given
    return cipher, cmap.text("totem.crypto_hash") or digest


def is_encrypted(cmap: Cmap, release: Version) -> bool:
    """True if cluster traffic is encrypted, or at least authenticated with the authkey."""
    return effective_crypto(cmap, release) != ("none", "none")


def value_in_effect(key: str, option: Option, cmap: Cmap, release: Version) -> str:
    """Return the value of an option as text, or its default, or "" if it has neither.

    `key` is the cmap key, including the link number. The default may depend on other options.
    """
    entry = cmap.entries.get(key)
    if entry is not None and not (option.zero_means and entry.value == 0):
        return str(entry.value)
    match option.key:
        case "totem.ip_version":
            return effective_ip_version(cmap, release)
        case "totem.interface.mcastport":
            return str(ring_port(cmap, int(key.split(".")[2]), release))
        case "quorum.wait_for_all":
            two_node = cmap.entries.get("quorum.two_node")
            return "0" if two_node is None or str(two_node.value) == "0" else "1"
    return option.default_in(release)


@dataclass(frozen=True, slots=True)
class Timers:
    """The effective totem timers in ms. A timer that is missing or 0 has its default value."""

    token: int
    """The token timeout, including the coefficient for each node beyond the second."""
    token_retransmit: int
    """The time after which the token is retransmitted."""
    hold: int
    """How long the ring's representative node holds the token while the cluster is idle."""
    join: int
    """How long a node waits for join messages, in ms."""
    consensus: int
    """How long nodes try to agree on a new membership."""
    merge: int
    """How long corosync waits before checking for another partition, in ms."""
    downcheck: int
    """The interval in ms between checks of a network interface that is down."""
    max_network_delay: int
    """The maximum network delay that corosync expects, in ms."""
    token_warning: int
    """The percentage of `token` after which corosync logs a warning."""
    retransmits: int
    """The number of retransmits before the token is declared lost."""
    coefficient: int
    """The time added to `token` for each node beyond the second, or 0 if the release does not support this."""


def effective_timers(cmap: Cmap, release: Version, members: int) -> Timers:
    """Return the timers of a cluster with `members` nodes on its first link."""

    def number(key: str, default: int) -> int:
        return cmap.number(f"totem.{key}") or default

    token = number("token", 3000 if release >= LONGER_TOKEN_SINCE else 1000)
    coefficient = cmap.number("totem.token_coefficient", 650) if release.grammar > 1 else 0
    token = (token + max(members - 2, 0) * coefficient) & 0xFFFFFFFF  # the daemon uses 32-bit arithmetic
    retransmits = number("token_retransmits_before_loss_const", 4)
    retransmit = number("token_retransmit", int(token / (retransmits + 0.2)))
    return Timers(
        token=token,
        token_retransmit=retransmit,
        hold=number("hold", int(retransmit * 0.8 - 10)),
        join=number("join", 50),
        consensus=number("consensus", token * 12 // 10),
        merge=number("merge", 200),
        downcheck=number("downcheck", 1000),
        max_network_delay=number("max_network_delay", 50),
        token_warning=cmap.number("totem.token_warning", 75),
        retransmits=retransmits,
        coefficient=coefficient,
    )


@dataclass(frozen=True, slots=True)
class ConfLink:
    """A link (called a ring in 1.x and 2.x)."""

    number: int
    member_count: int
    """The number of nodes with an address on this link."""
    interval: int = 0
    """The knet ping interval in ms, or 0 if it is derived from the token timeout."""
    timeout: int = 0
    """The knet ping timeout in ms, or 0 if it is derived from the token timeout."""
    pong_count: int = 2
    """The number of pongs that knet requires to mark the link up."""

    def ping_timeout_ms(self, times: Timers) -> int:
        """Return the time in ms without a pong after which knet marks the link down."""
        return self.timeout or default_pings(times.token, self.pong_count)[0]

    def ping_interval_ms(self, times: Timers) -> int:
        """Return the effective knet ping interval in ms."""
        return self.interval or default_pings(times.token, self.pong_count)[1]


def default_pings(token: int, pong_count: int) -> tuple[int, int]:
    """Return knet's default ping timeout and interval in ms (calc_knet_ping_timers).

    If the file sets only one of the two values, the other keeps this default.
    """
    return token // pong_count, token // (pong_count * 2)


def conf_links(cmap: Cmap, release: Version) -> tuple[ConfLink, ...]:
    """Return the links, sorted by number."""
    pattern = _ADDRESS.fullmatch if cmap.node_count else _MEMBER.fullmatch
    members: Mapping[int, int] = Counter(int(match[1]) for key in cmap.entries if (match := pattern(key)))
    if not members and release.grammar < 3:
        members = dict.fromkeys(
            (number for number in (0, 1) if cmap.text(f"totem.interface.{number}.bindnetaddr") is not None), 0
        )
    return tuple(
        ConfLink(
            number,
            count,
            cmap.number(f"totem.interface.{number}.knet_ping_interval"),
            cmap.number(f"totem.interface.{number}.knet_ping_timeout"),
            cmap.number(f"totem.interface.{number}.knet_pong_count") or 2,
        )
        for number, count in sorted(members.items())
    )


def default_port(link: int, grammar: int, *, broadcast: bool = False) -> int:
    """Return the port of a link that has no `mcastport`.

    1.x and 2.x use the same port for every link, and 3.x uses consecutive ports. With `broadcast`, all releases leave
    one port free between links (exec/totemconfig.c, totem_config_read: 2.4.6, 3.1.7).
    """
    if broadcast:
        return BASE_PORT + 2 * link
    return BASE_PORT + link if grammar >= 3 else BASE_PORT


def new_ring_port(link: int, grammar: int) -> int:
    """Return the port of a link in a new configuration.

    1.x and 2.x also send from the next lower port, so that port is left free.
    """
    return default_port(link, grammar, broadcast=grammar < 3)


def ring_port(cmap: Cmap, link: int, release: Version) -> int:
    """Return the port on which corosync listens on a link. All packets to a node go to this port.

    The udp transport uses the next lower port only to send multicast (exec/totemudp.c, 3.1.7), so that port need not be
    reachable. knet and udpu silently replace 0 with the default.
    """
    broadcast = any(cmap.text(f"totem.interface.{number}.broadcast") == "yes" for number in range(link + 1))
    return cmap.number(f"totem.interface.{link}.mcastport") or default_port(link, release.grammar, broadcast=broadcast)


@dataclass(frozen=True, slots=True)
class QuorumConfig:
    """The effective votes, quorum and votequorum options."""

    node_votes: tuple[int, ...]
    """The votes of each node, in nodelist order."""
    device_votes: int
    """The votes of the quorum device, or 0 if there is no device."""
    expected: int
    """The expected votes at startup."""
    quorum: int
    """The votes that a partition needs for quorum after all nodes have joined the cluster."""
    two_node: bool
    """True if two_node is in effect."""
    wait_for_all: bool
    """True if wait_for_all is in effect."""
    last_man_standing: bool
    """True if last_man_standing is in effect."""
    auto_tie_breaker: bool
    """True if the file enables auto_tie_breaker, even if votequorum ignores it."""
    may_fail: int
    """How many nodes can fail one at a time without loss of quorum, if those with the most votes fail first."""
    note: str
    """A clause that is appended to the sentence "N nodes may fail" to state a condition or exception.

    Empty if there is nothing to add.
    """

    @property
    def votes(self) -> int:
        """The total votes of the nodes and the quorum device."""
        return sum(self.node_votes) + self.device_votes

    @property
    def may_fail_without_device(self) -> int:
        """Like `may_fail`, while the quorum device does not vote. two_node counts as the majority rule."""
        return _may_fail(self.node_votes, 0, self.votes // 2 + 1 if self.two_node else self.quorum)


def compute_quorum(cmap: Cmap, release: Version, node_count: int) -> QuorumConfig | None:
    """Return the quorum settings, or None without votequorum, in which case every partition is quorate.

    `node_count` is used if the file has no nodelist.
    """
    if cmap.text("quorum.provider") != "corosync_votequorum":
        return None
    votes = tuple(cmap.number(f"nodelist.node.{position}.quorum_votes", 1) for position in range(cmap.node_count))
    if not votes:
        votes = (cmap.number("quorum.votes", 1),) * node_count
    device = 0
    if cmap.text("quorum.device.model"):
        given = "quorum.device.votes" in cmap.entries
        device = cmap.number("quorum.device.votes") if given else max(len(votes) - 1, 0)
    counted = DEFAULT_EXPECTED_VOTES_V1 if release.grammar == 1 else sum(votes) + device
    expected = cmap.number("quorum.expected_votes") or counted
    two_node = bool(cmap.number("quorum.two_node"))
    last_man = bool(cmap.number("quorum.last_man_standing"))
    tie_enabled = bool(cmap.number("quorum.auto_tie_breaker"))
    wait = bool(cmap.number("quorum.wait_for_all", two_node))
    tie = tie_enabled and is_valid_tie_breaker(cmap.text("quorum.auto_tie_breaker_node"))
    two_node = two_node and len(votes) <= 2 and not tie
    if sum(votes) % 2 and not wait:  # votequorum ignores the tie breaker in this case
        tie = False
    # votequorum raises expected votes to the highest total it has seen (recalculate_quorum, 2.4 and 3.1).
    needed = 1 if two_node else max(expected, sum(votes) + device) // 2 + 1
    may_fail = _may_fail(votes, device, needed)
    note = ""
    if last_man and not two_node:
        # The cluster can shrink to two nodes, or to one node with the tie breaker.
        may_fail = max(len(votes) - (1 if tie else 2), may_fail)
        note = ", one at a time and at least last_man_standing_window apart"
    elif tie and not two_node and len(votes) % 2 == 0 and len(votes):
        note = f", or {len(votes) // 2} simultaneously if the tie-breaker node survives"
    elif two_node:
        note = " (with two_node, fencing must resolve a network split)"
    return QuorumConfig(votes, device, expected, needed, two_node, wait, last_man, tie_enabled, may_fail, note)


def _may_fail(votes: tuple[int, ...], device: int, needed: int) -> int:
    remaining = sum(votes) + device
    failed = 0
    for vote in sorted(votes, reverse=True)[: max(len(votes) - 1, 0)]:
        remaining -= vote
        if remaining < needed:
            break
        failed += 1
    return failed


def is_valid_tie_breaker(text: str | None) -> bool:
    """True if corosync can parse auto_tie_breaker_node. An invalid value disables the tie breaker."""
    return text in (None, "lowest", "highest") or leading_integer(text or "") != 0


@dataclass(frozen=True, slots=True)
class ConfEffects:
    """The cluster behavior that can be derived from the configuration file alone. Times are in milliseconds."""

    nodes: int
    """The number of nodes in the cluster."""
    links: tuple[int, ...]
    """The numbers of the links that corosync.conf defines."""
    transport: str
    """The transport that corosync uses, whether configured or by default."""
    encrypted: bool
    """True if packets are encrypted, or at least authenticated with the authkey."""
    token_ms: int
    """The token timeout, including the coefficient for each node beyond the second."""
    consensus_ms: int
    """The time allowed to agree on a membership."""
    token_retransmit_ms: int
    """The time after which the token is retransmitted."""
    dead_node_ms: int
    """The time until a failed node is removed from the membership: token + consensus."""
    link_down_ms: dict[int, int]
    """For each link, the maximum time until knet marks it down. Empty for other transports."""
    ring_forms_ms: int
    """The estimated time for the cluster to form after all nodes start simultaneously."""
    ring_limit_ms: int
    """The maximum time to wait for the cluster to form, in ms."""
    votes: int | None
    """The total number of votes in the cluster.

    None if votequorum is not used, in which case every partition is quorate.
    """
    expected_votes: int | None
    """The expected votes at startup, or None without votequorum."""
    quorum: int | None
    """The number of votes that a partition needs for quorum, or None if votequorum is not used."""
    may_fail: int
    """How many nodes can fail one at a time without loss of quorum, if those with the most votes fail first."""
    may_fail_words: str
    """A human-readable statement of how many nodes can fail without loss of quorum."""
    two_node: bool
    """True if two_node is in effect."""
    wait_for_all: bool
    """True if wait_for_all is in effect."""

    def to_json(self) -> dict[str, object]:
        """Return the fields as a JSON object, with the link numbers in `link_down_ms` converted to strings."""
        down = {str(link): ms for link, ms in self.link_down_ms.items()}
        return {**asdict(self), "links": list(self.links), "link_down_ms": down}


def compute_effects(document: Document, *, release: Version = DEFAULT_RELEASE) -> ConfEffects:
    """Return the timeouts, votes and transport that result from corosync.conf in the given release.

    Never raises an exception, even if corosync would reject the file.
    """
    cmap = document.cmap(release)
    links = conf_links(cmap, release)
    members = next((link.member_count for link in links if link.number == 0), 0)
    count = max((link.member_count for link in links), default=0)
    times = effective_timers(cmap, release, members)
    votes = compute_quorum(cmap, release, count)
    transport = effective_transport(cmap, release)
    knet = transport == "knet"
    knet_links = links if knet else ()
    return ConfEffects(
        nodes=count,
        links=tuple(link.number for link in links),
        transport=transport,
        encrypted=is_encrypted(cmap, release),
        token_ms=times.token,
        consensus_ms=times.consensus,
        token_retransmit_ms=times.token_retransmit,
        dead_node_ms=times.token + times.consensus,
        link_down_ms={link.number: link.ping_timeout_ms(times) + link.ping_interval_ms(times) for link in knet_links},
        ring_forms_ms=_forming_ms(links, times, count, knet=knet),
        ring_limit_ms=30_000 + times.token + times.consensus,
        votes=votes.votes if votes else None,
        expected_votes=votes.expected if votes else None,
        quorum=votes.quorum if votes else None,
        may_fail=votes.may_fail if votes else max(count - 1, 0),
        may_fail_words=_may_fail_text(votes, count),
        two_node=bool(votes and votes.two_node),
        wait_for_all=bool(votes and votes.wait_for_all),
    )


def _forming_ms(links: tuple[ConfLink, ...], times: Timers, count: int, *, knet: bool) -> int:
    """Estimate the time for the cluster to form: 500 ms, plus pong_count pings until the first link is up.

    With more than three nodes, partitions merge in steps that wait for consensus. With 16 or more nodes this takes the
    full consensus timeout.
    """
    links_up = 0
    if knet and links:
        links_up = min(link.pong_count * link.ping_interval_ms(times) for link in links)
    merging = times.consensus * min(max(count - 3, 0), 13) // 13
    return 500 + links_up + merging


def _may_fail_text(votes: QuorumConfig | None, count: int) -> str:
    if votes is None:
        return "quorum is not configured, so every partition keeps running after a network split"
    if count == 0:
        return "the file lists no nodes"
    noun = "nodes" if votes.may_fail > 1 else "node"
    count_text = f"{votes.may_fail or 'no'} {noun}"
    return f"{count_text} may fail without loss of quorum{votes.note}"
