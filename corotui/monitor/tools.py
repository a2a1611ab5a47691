"""Parse the output of corosync's tools (configuration map, quorum, links) for all releases since 1.4. No I/O."""

import re
from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.limits import bounded_lines
from corotui.cluster.text import parse_int
from corotui.conf.constants import MAX_CMAP_KEY
from corotui.patterns import regex

_CMAP = regex(rf"^(\S{{1,{MAX_CMAP_KEY}}}) \((?:[iu](?:8|16|32|64)|flt|dbl|str)\) = (.*)$")
_OBJECT = regex(rf"^([A-Za-z0-9_.\-]{{1,{MAX_CMAP_KEY}}})=(.*)$")


def parse_map(text: str) -> dict[str, str]:
    """Parse "KEY (TYPE) = VALUE" lines (tools/corosync-cmapctl.c, 2.4, 3.1). Skip binary values and other lines."""
    return {match[1]: match[2] for line in bounded_lines(text) if (match := _CMAP.match(line))}


def parse_objects(text: str) -> dict[str, str]:
    """Parse lines "PARENT.CHILD.KEY=VALUE" (tools/corosync-objctl.c, 1.4)."""
    return {match[1]: match[2] for line in bounded_lines(text) if (match := _OBJECT.match(line))}


def local_node_id(values: Mapping[str, str]) -> int | None:
    """Return the local node ID, from votequorum or else from the nodelist entry that corosync selected."""
    node_id = parse_int(values.get("runtime.votequorum.this_node_id"))
    if node_id is not None:
        return node_id
    position = values.get("nodelist.local_node_pos")
    return None if position is None else parse_int(values.get(f"nodelist.node.{position}.nodeid"))


_MEMBER_STATUS = regex(r"^runtime\.(?:totem\.pg\.mrp\.srp\.)?members\.(\d{1,10})\.status$")
_MEMBER_IP = regex(r"^runtime\.(?:totem\.pg\.mrp\.srp\.)?members\.(\d{1,10})\.ip$")
_RING_ADDRESS = regex(r"\br\([01]\) ip\(([0-9A-Fa-f.:]{2,45})\)")


def member_addresses(values: Mapping[str, str]) -> dict[int, list[str]]:
    """Return the addresses of every node that totem knows, by node ID. The address on ring 0 comes first."""
    found = ((_MEMBER_IP.match(key), _RING_ADDRESS.findall(value)) for key, value in values.items())
    return {int(member[1]): addresses for member, addresses in found if member and addresses}


def member_ids(values: Mapping[str, str]) -> tuple[int, ...]:
    """Return the sorted node IDs of the current members. Former members remain in cmap with a different status."""
    return tuple(
        sorted(
            int(match[1]) for key, value in values.items() if value == "joined" and (match := _MEMBER_STATUS.match(key))
        )
    )


def join_counts(values: Mapping[str, str], ids: Sequence[int]) -> tuple[int, ...]:
    """Return how often each of these nodes has joined since corosync started; empty if cmap lacks any of the counts."""
    counts = []
    for node_id in ids:
        key = f"members.{node_id}.join_count"
        count = parse_int(values.get(f"runtime.{key}") or values.get(f"runtime.totem.pg.mrp.srp.{key}"))
        if count is None:
            return ()
        counts.append(count)
    return tuple(counts)


_PAUSE = regex(r"^(stats\.schedmiss\.\d{1,3})\.timestamp$")
_MILLISECONDS = regex(r"\d{1,9}(?:\.\d{1,9})?$")


def last_pause(stats: Mapping[str, str]) -> tuple[int, float] | None:
    """Return the time and the length in seconds of corosync's last scheduling pause (since 3.1), or None."""
    pauses = [
        (when, float(stats[delay]) / 1000)
        for key, value in stats.items()
        if (match := _PAUSE.match(key))
        and (when := parse_int(value)) is not None
        and _MILLISECONDS.match(stats.get(delay := f"{match[1]}.delay", ""))
    ]
    return max(pauses, default=None)


@dataclass(frozen=True, slots=True)
class QuorumMember:
    """A row of the membership table that `corosync-quorumtool -s` prints."""

    node_id: int
    """The member's node ID."""
    votes: int | None
    """The member's votes; None without a quorum provider that counts votes."""
    local: bool = False
    """Whether this member is the node that printed the table."""
    device: str = ""
    """The Qdevice column as printed; empty if the table has no such column.

    The value is NR (not registered), or A|NA (alive), V|NV (voting) and MW|NMW (master wins) joined by commas.
    """


@dataclass(frozen=True, slots=True)
class QuorumStatus:
    """The output of `corosync-quorumtool -s`. Values that are not printed are None or empty."""

    quorate: bool | None = None
    """Whether the partition has quorum."""
    provider: str = ""
    """The quorum provider; empty if there is none, in which case 1.4 always reports quorum."""
    node_id: int | None = None
    """The ID of the local node."""
    ring_id: str = ""
    """The ring ID: "1.9" (3.x, hexadecimal), "1/9" (2.4) or "9" (1.4). Empty for 1.4 without a provider."""
    votes: int | None = None
    """Votes of the local node."""
    expected_votes: int | None = None
    """The number of votes that votequorum expects the cluster to have."""
    total_votes: int | None = None
    """Votes of all members."""
    quorum: int | None = None
    """Votes needed for quorum."""
    flags: tuple[str, ...] = ()
    """Flags of votequorum."""
    members: tuple[QuorumMember, ...] = ()
    """The membership table."""
    device_votes: int | None = None
    """The votes that the quorum device casts on this node; None if no device is registered on any member."""
    member_count: int | None = None
    """The number of members, as printed above the table."""


_FIELD = regex(r"^([A-Z][A-Za-z ]*):[ \t]*(.*)$")
_MEMBER = regex(r"\s*(\d{1,10})\s+(\d{1,10})(?:\s+([A-Z]+,[A-Z]+,[A-Z]+|NR))?(?!\S)")
_MEMBER_WITHOUT_VOTES = regex(r"\s*(\d{1,10})(?!\S)")


def parse_quorum(text: str) -> QuorumStatus | None:
    """Parse the output of `corosync-quorumtool -s`; None for any other text."""
    fields: dict[str, str] = {}
    members: list[QuorumMember] = []
    heading: list[str] | None = None
    device_votes: int | None = None
    for line in bounded_lines(text):
        if heading is not None:
            member = _member(line, with_votes="Votes" in heading)
            if member is not None and member.node_id == 0:  # node id 0 is the quorum device
                device_votes = member.votes
            elif member is not None:
                members.append(member)
        elif line.split()[:1] == ["Nodeid"]:
            heading = line.split()
        elif match := _FIELD.match(line):
            fields.setdefault(match[1].strip(), match[2].strip())
    if "Quorate" not in fields and not members:
        return None
    quorate = {"yes": True, "no": False}.get(_first_word(fields.get("Quorate", "")).lower())
    node_id = _first_number(fields.get("Node ID", ""))
    provider = fields.get("Quorum provider", fields.get("Quorum type", "")).replace("(null)", "")
    own = next((member for member in members if member.local or member.node_id == node_id), None)
    return QuorumStatus(
        quorate=quorate,
        provider=provider,
        node_id=node_id if node_id is not None or own is None else own.node_id,
        ring_id=fields.get("Ring ID", "").split(" ")[0] if provider or "Quorum type" not in fields else "",
        votes=own.votes if own and own.votes is not None else _first_number(fields.get("Node votes", "")),
        expected_votes=_first_number(fields.get("Expected votes", "")),
        total_votes=_first_number(fields.get("Total votes", "")),
        quorum=_first_number(fields.get("Quorum", "")),
        flags=tuple(fields.get("Flags", "").split()),
        members=tuple(members),
        device_votes=device_votes,
        member_count=_first_number(fields.get("Nodes", "")),
    )


def _member(line: str, *, with_votes: bool) -> QuorumMember | None:
    match = (_MEMBER if with_votes else _MEMBER_WITHOUT_VOTES).match(line)
    if match is None:
        return None
    votes = int(match[2]) if with_votes else None
    device = match[3] if with_votes else None
    return QuorumMember(int(match[1]), votes, line.rstrip().endswith("(local)"), device or "")


def _first_number(text: str) -> int | None:
    return parse_int(_first_word(text))


def _first_word(text: str) -> str:
    return "".join(text.split()[:1])


@dataclass(frozen=True, slots=True)
class CfgtoolStatus:
    """The output of `corosync-cfgtool -s`. A running daemon without links or rings failed to bind to its address."""

    node_id: int | None = None
    """The ID of the local node; None if it is not printed."""
    transport: str = ""
    """The transport (knet, udp or udpu); empty if the tool does not print it, as in corosync 1.x and 2.x."""
    links: Mapping[int, Mapping[int, str]] = frozendict()
    """The state of each link, by link number and peer node ID (corosync 3.x).

    The state is "connected", "disconnected", "localhost" or any other text that the tool prints.
    """
    faulty: Mapping[int, bool] = frozendict()
    """Whether corosync has marked each ring as faulty, by ring number (corosync 1.x and 2.x)."""


_HEAD = regex(r"^Local node ID (-?\d{1,10})(?:, transport (\S*))?\s*$")
_PART = regex(r"^(LINK|RING) ID (\d{1,2})\b")
_STATE = regex(r"^\s+nodeid:?\s+(\d{1,10}):\s+(\S.*?)\s*$")
_FLAGS = regex(r"^link enabled:([01])\s+link connected:([01])$")
"""The state of a link as releases before 3.0.4 print it."""
_NOT_RELOADED = regex(
    r"^(?:Could not reload configuration\. Error|ERROR from reload:) (.{1,300}?)(?: - see syslog.*)?$", re.MULTILINE
)


def parse_links(text: str) -> CfgtoolStatus | None:
    """Parse the output of `corosync-cfgtool -s`; None for any other text."""
    head: re.Match[str] | None = None
    links: dict[int, dict[int, str]] = {}
    faulty: dict[int, bool] = {}
    kind = ""
    number = 0
    for line in bounded_lines(text):
        if match := _PART.match(line):
            kind = match[1]
            number = int(match[2])
            if kind == "LINK":
                links[number] = {}
            else:
                faulty[number] = False
        elif kind == "LINK" and (match := _STATE.match(line)):
            links[number][int(match[1])] = _state(match[2])
        elif kind == "RING":
            faulty[number] = faulty[number] or "FAULTY" in line
        elif head is None:
            head = _HEAD.match(line)
    if head is None and not links and not faulty:
        return None
    node_id = None if head is None else parse_int(head[1])
    if node_id is not None and node_id < 0:  # 1.4 prints the unsigned id as signed
        node_id += 1 << 32
    return CfgtoolStatus(node_id, (head[2] or "") if head else "", links, faulty)


def reload_error(output: str) -> str:
    """Return the error in the output of `corosync-cfgtool -R`; empty if the reload succeeded.

    The exit code is unreliable: since 3.1.9 it is 0 even if the daemon is busy or rejects the file.
    """
    match = _NOT_RELOADED.search(output)
    return match[1] if match else ""


def _state(text: str) -> str:
    """Return a link state in the format of 3.0.4 and later."""
    flags = _FLAGS.match(text)
    if flags is None:
        return text
    state = "connected" if flags[2] == "1" else "disconnected"
    return state if flags[1] == "1" else f"{state} (not enabled)"
