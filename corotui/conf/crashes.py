"""Settings that `corosync -t` accepts and that crash the running daemon."""

from collections.abc import Iterator
from typing import Final

from corotui.conf.cmap import SIGABRT_EXIT, SIGFPE_EXIT, SIGSEGV_EXIT, Cmap, DaemonError
from corotui.conf.version import Version

DEFAULT_MAX_MESSAGES: Final = 17
_DEFAULT_WINDOW_SIZE = 50
_RETRANSMIT_QUEUE = 16384  # messages: QUEUE_RTR_ITEMS_SIZE_MAX (exec/totemsrp.c)
_SEND_QUEUE = 4 << 20  # bytes: four messages of the maximum size
_FRAME_HEADERS = 90  # bytes: struct mcast, twice (exec/totemsrp.c)
_FRAME_HEADERS_V1 = 150
_FRAGMENT_HEADER = 8  # bytes: struct totempg_mcast (exec/totempg.c)
_FATAL_EXIT = 15
_U32 = 1 << 32


def flow_control_crashes(cmap: Cmap, release: Version) -> Iterator[DaemonError]:
    """Yield the crashes that netmtu, send_join, window_size and max_messages cause, in the daemon's order."""
    yield from _netmtu(cmap, release)
    # The daemon takes a random number modulo send_join * 1000, computed in 32 bits.
    send_join = cmap.number("totem.send_join")
    if send_join and send_join * 1000 % _U32 == 0:
        yield DaemonError("send-join", "Floating point exception", cmap.line("totem.send_join"), SIGFPE_EXIT)
    window_size = cmap.number("totem.window_size") or _DEFAULT_WINDOW_SIZE
    per_token = min(cmap.number("totem.max_messages") or DEFAULT_MAX_MESSAGES, window_size)
    # fcc_rtr_limit keeps the free space in a signed 32-bit integer.
    free = (_RETRANSMIT_QUEUE - window_size - per_token) % _U32
    if free >= _U32 // 2:
        line = cmap.line("totem.window_size", "totem.max_messages")
        yield DaemonError("window-size", "fcc_rtr_limit: Assertion `check >= 0' failed.", line, SIGABRT_EXIT)


def _netmtu(cmap: Cmap, release: Version) -> Iterator[DaemonError]:
    """Yield the crashes that netmtu causes.

    The daemon divides its send queue by the payload size of a frame, and needs room for at least two frames.
    """
    mtu = cmap.number("totem.netmtu")
    line = cmap.line("totem.netmtu")
    is_v1 = release.grammar == 1
    payload = mtu - (_FRAME_HEADERS_V1 if is_v1 else _FRAME_HEADERS)
    if mtu == 0 or 0 < payload <= _SEND_QUEUE // 2:
        return
    if mtu < _FRAGMENT_HEADER and is_v1:
        yield DaemonError("netmtu", "Segmentation fault", line, SIGSEGV_EXIT)
    elif mtu < _FRAGMENT_HEADER:
        yield DaemonError("netmtu", "Can't initialize TOTEM layer", line, _FATAL_EXIT)
    elif payload == 0:
        yield DaemonError("netmtu", "Floating point exception", line, SIGFPE_EXIT)
    else:
        yield DaemonError("netmtu", "cs_queue_avail: Assertion `*avail >= 0' failed.", line, SIGABRT_EXIT)


def nodelist_crashes(cmap: Cmap, release: Version) -> Iterator[DaemonError]:
    """Yield the crash that occurs if the first node has no name and no ring0_addr.

    corosync 3 then ignores the nodelist and has no node ID.
    """
    first = "nodelist.node.0"
    is_identified = f"{first}.name" in cmap.entries or f"{first}.ring0_addr" in cmap.entries
    if release.grammar >= 3 and cmap.node_count and not is_identified:
        message = "memb_join_message_send: Assertion `memb_join->header.nodeid' failed."
        yield DaemonError("first-node-nameless", message, cmap.line(f"{first}.nodeid"), SIGABRT_EXIT)
