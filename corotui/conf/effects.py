"""What a file means once it runs: transport, encryption, timers, links and votes in effect.

All is computed as the daemon does (exec/totemconfig.c, exec/votequorum.c). Times are in milliseconds.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from corotui.conf.cmap import Cmap, leading_integer
from corotui.conf.constants import BASE_PORT, DEFAULT_RELEASE
from corotui.conf.document import Document
from corotui.conf.options import Option
from corotui.conf.version import Version

LONGER_TOKEN_SINCE: Final = Version(3, 1, 0)
"""First release whose default token timeout is 3000 ms; before it was 1000 ms."""
CRYPTO_RELOADS_SINCE: Final = Version(3, 1)
"""First release that takes over encryption by a reload; earlier ones read it only at the start."""
DEFAULT_EXPECTED_VOTES_V1: Final = 1024
"""Votes that 1.x expects unless the file says otherwise."""
_SECAUTH_READ_SINCE = Version(3, 0, 2)
_ADDRESS = re.compile(r"nodelist\.node\.\d+\.ring(\d+)_addr").fullmatch
_MEMBER = re.compile(r"totem\.interface\.(\d+)\.member\.\d+").fullmatch


def effective_transport(cmap: Cmap, release: Version) -> str:
    """The transport in effect, also where the file leaves it to the release."""
    default = "knet" if release.grammar >= 3 else "udp"
    transport = cmap.text("totem.transport") or default
    if release.grammar >= 3:
        return transport if transport in ("knet", "udpu", "udp") else default
    return transport if transport in ("udpu", "iba") else "udp"


def effective_ip_version(cmap: Cmap, release: Version) -> str:
    """Which addresses of a name corosync takes: "ipv4", "ipv6", or both with the preferred one first, as "ipv6-4"."""
    given = cmap.text("totem.ip_version")
    if given in ("ipv4", "ipv6", "ipv6-4", "ipv4-6"):
        return given
    if release.grammar == 2:
        return "ipv4"
    return "ipv4" if release.grammar >= 3 and effective_transport(cmap, release) == "udp" else "ipv6-4"


def effective_crypto(cmap: Cmap, release: Version) -> tuple[str, str]:
    """The cipher and hash in effect: the release's defaults, then secauth, then the options themselves."""
    secauth = cmap.text("totem.secauth")
    cipher = "none"
    digest = "none"
    if release.grammar < 3:
        if secauth != "off":
            cipher = "aes256"
            digest = "sha1"
    elif (secauth == "on" and release >= _SECAUTH_READ_SINCE) or (secauth is None and release.enforces_encryption):
        cipher = "aes256"
        digest = "sha256"
    if release.grammar == 1:
        return cipher, digest
    return cmap.text("totem.crypto_cipher") or cipher, cmap.text("totem.crypto_hash") or digest


def is_encrypted(cmap: Cmap, release: Version) -> bool:
    """Whether the traffic of the ring is encrypted, or at least signed with the authkey."""
    return effective_crypto(cmap, release) != ("none", "none")


def value_in_effect(key: str, option: Option, cmap: Cmap, release: Version) -> str:
    """The value of an option as text, or the default, which may depend on others; "" if there is neither.

    `key` is that of the map, with the number of the link.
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
    """Times in ms. Those that the file leaves out or sets to 0 have their defaults."""

    token: int
    """Time after which the token is lost, with the addition for every node beyond the second."""
    token_retransmit: int
    """Time after which the token is sent again, in ms."""
    hold: int
    """How long the representative holds the token on an idle ring, in ms."""
    join: int
    """How long to wait for join messages, in ms."""
    consensus: int
    """How long nodes try to agree on a new ring."""
    merge: int
    """How long to wait before looking for another partition, in ms."""
    downcheck: int
    """How often a network interface that is down is checked, in ms."""
    max_network_delay: int
    """Longest delay of the network, in ms."""
    token_warning: int
    """Percent of `token` after which corosync logs a warning."""
    retransmits: int
    """How often the token is sent again before it is lost."""
    coefficient: int
    """Addition to `token` for every node beyond the second; 0 where the release has none."""


def effective_timers(cmap: Cmap, release: Version, members: int) -> Timers:
    """The timers of a ring whose first link has `members` nodes."""

    def number(key: str, default: int) -> int:
        return cmap.number(f"totem.{key}") or default

    token = number("token", 3000 if release >= LONGER_TOKEN_SINCE else 1000)
    coefficient = cmap.number("totem.token_coefficient", 650) if release.grammar > 1 else 0
    token = (token + max(members - 2, 0) * coefficient) & 0xFFFFFFFF  # the daemon adds in 32 bits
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
    """A link (a ring, in 1.x and 2.x)."""

    number: int
    """Number of the link."""
    member_count: int
    """Number of nodes that have an address on it."""
    interval: int = 0
    """Time between knet's pings in ms, 0 where the file leaves it to the token."""
    timeout: int = 0
    """Time in ms after which knet gives up waiting for a pong, 0 where the file leaves it to the token."""
    pong_count: int = 2
    """Pongs after which knet calls the link up."""

    def ping_timeout_ms(self, times: Timers) -> int:
        """Time in ms after which knet calls the link down if no pong comes."""
        return self.timeout or default_pings(times.token, self.pong_count)[0]

    def ping_interval_ms(self, times: Timers) -> int:
        """Time between knet's pings in ms."""
        return self.interval or default_pings(times.token, self.pong_count)[1]


def default_pings(token: int, pong_count: int) -> tuple[int, int]:
    """knet's timeout and interval in ms where the file does not set them (calc_knet_ping_timers).

    If the file sets one of the two, the other keeps this default.
    """
    return token // pong_count, token // (pong_count * 2)


def conf_links(cmap: Cmap, release: Version) -> tuple[ConfLink, ...]:
    """The links in order of their number."""
    pattern = _ADDRESS if cmap.node_count else _MEMBER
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
    """The port of a link without `mcastport`.

    1.x and 2.x take the same port for each link, 3.x the next higher port. With `broadcast` all of them leave a port
    free between two links (exec/totemconfig.c, totem_config_read: 2.4.6, 3.1.7).
    """
    if broadcast:
        return BASE_PORT + 2 * link
    return BASE_PORT + link if grammar >= 3 else BASE_PORT


def new_ring_port(link: int, grammar: int) -> int:
    """The port that a new configuration has for a link. 1.x and 2.x also send from the port below, which stays free."""
    return default_port(link, grammar, broadcast=grammar < 3)


def ring_port(cmap: Cmap, link: int, release: Version) -> int:
    """The port on which a configuration has corosync listen on a link. All packets to a node go there.

    The port before it is only one that the transport udp sends multicast from (exec/totemudp.c, 3.1.7), so nothing has
    to reach it. knet and udpu replace 0 by the default without a word.
    """
    broadcast = any(cmap.text(f"totem.interface.{number}.broadcast") == "yes" for number in range(link + 1))
    return cmap.number(f"totem.interface.{link}.mcastport") or default_port(link, release.grammar, broadcast=broadcast)


@dataclass(frozen=True, slots=True)
class QuorumConfig:
    """Votes, quorum and the switches of votequorum in effect."""

    node_votes: tuple[int, ...]
    """Votes of each node, in the order of the nodelist."""
    device_votes: int
    """Votes of the quorum device, 0 without one."""
    expected: int
    """Number of votes that a ring expects when it starts."""
    quorum: int
    """Number of votes that a part of the ring needs once all nodes were in it."""
    two_node: bool
    """Whether two_node is in effect."""
    wait_for_all: bool
    """Whether wait_for_all is in effect."""
    last_man_standing: bool
    """Whether last_man_standing is in effect."""
    auto_tie_breaker: bool
    """Whether the file asks for the tie breaker."""
    may_fail: int
    """Nodes that may be lost one after another, those with the most votes first."""
    note: str
    """What to add to `may_fail` in a sentence, "" for nothing."""

    @property
    def votes(self) -> int:
        """All votes together."""
        return sum(self.node_votes) + self.device_votes


def compute_quorum(cmap: Cmap, release: Version, node_count: int) -> QuorumConfig | None:
    """The quorum of a file; None without votequorum, where every part of a ring is quorate.

    `node_count`: number of nodes of a file without a nodelist.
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
    asks_tie = bool(cmap.number("quorum.auto_tie_breaker"))
    wait = bool(cmap.number("quorum.wait_for_all", two_node))
    tie = asks_tie and is_valid_tie_breaker(cmap.text("quorum.auto_tie_breaker_node"))
    two_node = two_node and len(votes) <= 2 and not tie
    if sum(votes) % 2 and not wait:  # votequorum ignores the tie breaker then
        tie = False
    # votequorum raises the expected votes to the most that it saw (recalculate_quorum, 2.4 and 3.1).
    needed = 1 if two_node else max(expected, sum(votes) + device) // 2 + 1
    may_fail = _may_fail(votes, device, needed)
    note = ""
    if last_man and not two_node:
        # The ring may shrink to two nodes, with the tie breaker to one.
        may_fail = max(len(votes) - (1 if tie else 2), may_fail)
        note = ", one after another with last_man_standing's window between"
    elif tie and not two_node and len(votes) % 2 == 0 and len(votes):
        note = f", or {len(votes) // 2} at once as long as the tie breaker's node stays"
    elif two_node:
        note = " (two_node: the survivor goes on; fencing must decide a split)"
    return QuorumConfig(votes, device, expected, needed, two_node, wait, last_man, asks_tie, may_fail, note)


def _may_fail(votes: tuple[int, ...], device: int, needed: int) -> int:
    left = sum(votes) + device
    failed = 0
    for vote in sorted(votes, reverse=True)[: max(len(votes) - 1, 0)]:
        left -= vote
        if left < needed:
            break
        failed += 1
    return failed


def is_valid_tie_breaker(text: str | None) -> bool:
    """Whether corosync understands auto_tie_breaker_node; otherwise the tie breaker is off."""
    return text in (None, "lowest", "highest") or leading_integer(text or "") != 0


@dataclass(frozen=True, slots=True)
class ConfEffects:
    """Effects of a file, computed from the file alone. Times in milliseconds."""

    nodes: int
    """Number of nodes."""
    links: tuple[int, ...]
    """Numbers of the links."""
    transport: str
    """The transport in effect."""
    encrypted: bool
    """Whether packets are encrypted, or at least signed with the authkey."""
    token_ms: int
    """Token timeout, with the addition for each node beyond the second."""
    consensus_ms: int
    """Time to agree on a membership, in ms."""
    token_retransmit_ms: int
    """Time after which the token is sent again, in ms."""
    dead_node_ms: int
    """Time until a dead node has left the membership: token + consensus."""
    link_down_ms: dict[int, int]
    """Link -> longest time until knet calls it down; empty without knet."""
    ring_forms_ms: int
    """Expected time until the ring has formed after all nodes were started together."""
    ring_limit_ms: int
    """Time after which waiting for the ring is given up."""
    votes: int | None
    """Sum of all votes; None without votequorum, where every part of the ring is quorate."""
    expected_votes: int | None
    """Number of votes that a ring expects when it starts, None without votequorum."""
    quorum: int | None
    """Votes that a part of the ring needs, None without votequorum."""
    may_fail: int
    """Nodes that may fail one after another before quorum is lost, in the worst case (most votes first)."""
    may_fail_words: str
    """`may_fail` as text for people."""
    two_node: bool
    """Whether two_node is in effect."""
    wait_for_all: bool
    """Whether wait_for_all is in effect."""

    def to_json(self) -> dict[str, object]:
        """All fields; the links of `link_down_ms` as strings."""
        down = {str(link): ms for link, ms in self.link_down_ms.items()}
        return {**asdict(self), "links": list(self.links), "link_down_ms": down}


def compute_effects(document: Document, *, release: Version = DEFAULT_RELEASE) -> ConfEffects:
    """The effects for corosync of that release. Never raises, also for a file that the daemon refuses."""
    cmap = document.cmap(release)
    links = conf_links(cmap, release)
    members = next((link.member_count for link in links if link.number == 0), 0)
    count = max((link.member_count for link in links), default=0)
    times = effective_timers(cmap, release, members)
    votes = compute_quorum(cmap, release, count)
    transport = effective_transport(cmap, release)
    knet = transport == "knet"
    return ConfEffects(
        nodes=count,
        links=tuple(link.number for link in links),
        transport=transport,
        encrypted=is_encrypted(cmap, release),
        token_ms=times.token,
        consensus_ms=times.consensus,
        token_retransmit_ms=times.token_retransmit,
        dead_node_ms=times.token + times.consensus,
        link_down_ms={link.number: link.ping_timeout_ms(times) + link.ping_interval_ms(times) for link in links}
        if knet
        else {},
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
    """An estimate: half a second, and the time until the first link is up, which takes pong_count pings.

    More than three nodes merge their rings in steps that wait for consensus: all of its timeout from 16 nodes on.
    """
    links_up = 0
    if knet and links:
        links_up = min(link.pong_count * link.ping_interval_ms(times) for link in links)
    merging = times.consensus * min(max(count - 3, 0), 13) // 13
    return 500 + links_up + merging


def _may_fail_text(votes: QuorumConfig | None, count: int) -> str:
    if votes is None:
        return "no quorum is asked for: every part of a split ring goes on"
    if count == 0:
        return "no nodes"
    noun = "nodes" if votes.may_fail > 1 else "node"
    count_text = f"{votes.may_fail or 'no'} {noun}"
    return f"{count_text}{votes.note}"
