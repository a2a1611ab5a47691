"""The output of commands, as an operator pastes it."""

from collections.abc import Sequence


def quorumtool(local: int, members: Sequence[int], *, expected: int, flags: str = "") -> str:
    needed = 1 if "2Node" in flags else expected // 2 + 1
    is_quorate = len(members) >= needed
    rows = "".join(f"{number:10} {1:10} db{number}{' (local)' * (number == local)}\n" for number in members)
    return f"""Quorum information
------------------
Date:             Mon May  4 10:00:00 2026
Quorum provider:  corosync_votequorum
Nodes:            {len(members)}
Node ID:          {local}
Ring ID:          {members[0]}.1c
Quorate:          {"Yes" if is_quorate else "No"}

Votequorum information
----------------------
Expected votes:   {expected}
Highest expected: {expected}
Total votes:      {len(members)}
Quorum:           {needed} {"" if is_quorate else "Activity blocked"}
Flags:            {flags} {"Quorate" if is_quorate else ""}

Membership information
----------------------
    Nodeid      Votes Name
{rows}"""


def cfgtool(*states: str) -> str:
    """Return `corosync-cfgtool -s` of node 1, with the state of each link to node 2."""
    text = "Local node ID 1, transport knet\n"
    for link, state in enumerate(states):
        text += f"LINK ID {link} udp\n\taddr\t= 192.168.{link}.1\n\tstatus:\n"
        text += f"\t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\t{state}\n"
    return text


def cfgtool_paths(*are_connected: bool) -> str:
    """Return the same for `corosync-cfgtool -n`."""
    text = "Local node ID 1, transport knet\nnodeid: 2 reachable\n"
    for link, is_connected in enumerate(are_connected):
        state = "enabled connected" if is_connected else "enabled"
        text += f"   LINK: {link} udp (192.168.{link}.1->192.168.{link}.2) {state} mtu: 1397\n"
    return text
