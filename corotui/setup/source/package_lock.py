"""Waits until no other program holds the package manager's lock on the nodes."""

import time
from collections.abc import Mapping

from corotui.cluster.events import EventSink, Waiting
from corotui.cluster.phrasing import format_list
from corotui.errors import WorkError
from corotui.setup.prerequisites.package_checks import read_package_lock
from corotui.ssh.fanout import Shells, StopRequest, on_nodes
from corotui.stack.facts.model import NodeFacts

_LIMIT = 3600.0  # seconds; the first run of unattended-upgrades on an old image can take most of an hour
_PAUSE = 3.0  # seconds


async def wait_for_package_locks(
    shells: Shells, facts: Mapping[str, NodeFacts], report: EventSink, stop: StopRequest
) -> None:
    """Report the holder while it lasts. Raises WorkError after a stop request or after an hour."""
    began = time.time()
    shown = Waiting()
    try:
        while True:
            results = await on_nodes(shells, lambda shell: read_package_lock(shell, facts[shell.node].os))
            holders = {node: text for node, text in results.ok.items() if text}
            if not holders:
                return
            node, holder = next(iter(holders.items()))
            what = f"the package lock on {format_list(list(holders), most=3)}"
            if (what, holder) != (shown.what, shown.detail):
                shown = Waiting(what=what, limit=_LIMIT, detail=holder, at=began)
                report(shown)
            if await stop.wait_for(_PAUSE) or time.time() - began > _LIMIT:
                next_step = "Try again when that program has ended. Do not delete the lock file."
                raise WorkError(f"Stopped waiting for the package lock. {holder}", node=node, next_step=next_step)
    finally:
        if shown.what:
            report(Waiting())
