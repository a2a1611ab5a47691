"""Node faults to inject during a rollout, and how to remove them."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from corotui.practice import PracticeCluster
from tests.support.injection.rounds import wait_for_all_members
from tests.support.nodes.ring_setup import inside

_STOP_SSHD = "systemctl stop ssh.socket ssh 2>/dev/null; pkill -9 sshd || true"
_START_SSHD = "systemctl reset-failed ssh 2>/dev/null || true; systemctl start ssh"


@dataclass(frozen=True)
class Fault:
    """A fault on one node."""

    inject: str
    """The sh script that injects the fault."""
    remove: str
    """The sh script that removes the fault."""
    setup: str = ""
    """An sh script that runs once before the first round."""
    teardown: str = ""
    """An sh script that runs once after the last round."""


FAULTS = {
    # Simulates a power failure: the node stops responding and its files stay unchanged.
    "node-off": Fault(
        f"systemctl kill -s KILL corosync; {_STOP_SSHD}",
        f"{_START_SSHD}; systemctl reset-failed corosync 2>/dev/null || true; systemctl start corosync || true",
    ),
    "sshd-stopped": Fault(_STOP_SSHD, _START_SSHD),
    "link-cut": Fault(
        "nft 'table inet fault { chain i { type filter hook input priority 0; policy drop; }; "
        "chain o { type filter hook output priority 0; policy drop; }; }'; "
        "(sleep 4; nft delete table inet fault) >/dev/null 2>&1 </dev/null &",
        "nft delete table inet fault 2>/dev/null || true",
    ),
    "disk-full": Fault(
        "head -c 4m /dev/zero >/etc/corosync/filler 2>/dev/null || true",
        "rm -f /etc/corosync/filler",
        "rm -rf /run/kept; cp -a /etc/corosync /run/kept; mount -t tmpfs -o size=2m,mode=755 tmpfs /etc/corosync; "
        "cp -a /run/kept/. /etc/corosync",
        "rm -rf /run/kept; cp -a /etc/corosync /run/kept; umount /etc/corosync; cp -a /run/kept/. /etc/corosync",
    ),
    # Practice nodes share the host's clock, so this shifts `date` on the node and time.time() in corotui instead.
    "clock-jump": Fault(
        'printf \'#!/bin/sh\\nexec /usr/bin/date --date="1 day ago" "$@"\\n\' >/usr/local/bin/date; '
        "chmod 755 /usr/local/bin/date",
        "rm -f /usr/local/bin/date",
    ),
}


def injector(practice: PracticeCluster, kind: str, node: str) -> Callable[[], Awaitable[None]]:
    """Return a function that injects the fault on a node, for `RoundRunner.run`."""

    async def inject() -> None:
        await asyncio.to_thread(inside, practice, node, FAULTS[kind].inject)
        if kind == "clock-jump":
            real = time.time
            time.time = lambda: real() + 86400

    return inject


def remover(practice: PracticeCluster, kind: str, node: str) -> Callable[[], None]:
    """Return a function that removes the fault and, if the node left the cluster, waits until it has rejoined."""

    def remove() -> None:
        inside(practice, node, FAULTS[kind].remove)
        if kind in ("node-off", "link-cut"):
            wait_for_all_members(practice)

    return remove
