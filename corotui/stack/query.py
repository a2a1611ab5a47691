"""Queries the software above corosync on the nodes."""

from __future__ import annotations

import time
from collections.abc import Mapping
from functools import partial

from corotui.facts import daemons
from corotui.pacemaker.cib import parse_cib
from corotui.pacemaker.query import STATUS
from corotui.pacemaker.status_xml import parse_status
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_script, text_of
from corotui.ssh.shell import Shell
from corotui.stack import proxmox
from corotui.stack.dlm import parse_dlm
from corotui.stack.model import NodeStack, Stack
from corotui.stack.sbd import parse_sbd

SECTIONS = STATUS + read_script("corotui.stack", "stack.sh") + proxmox.SECTIONS
"""Shell code that prints the output sections for `parse_stack`. `section processes processes` must run before it."""

SCRIPT = FramedScript(f"section processes processes\n{SECTIONS}", name="stack", seconds=40.0, limit=8 << 20)


def parse_stack(sections: Mapping[str, OutputSection]) -> NodeStack:
    """Parse the output of SECTIONS. Never raises."""
    text = partial(text_of, sections)
    sbd = parse_sbd(text("sbd")) if "sbd" in sections else None
    dlm = parse_dlm(text("dlm"))
    cib = parse_cib(text("cib"))
    unreadable = [name for name in ("sbd", "dlm") if name in sections and not sections[name].is_complete]
    if cib is None and "cib" in sections and not sections["cib"].is_complete:
        unreadable.append("cib")
    return NodeStack(
        runs_pacemaker=bool(daemons.processes(text("processes"), "pacemakerd")),
        pacemaker_name=text("pacemaker-name").strip(),
        status=parse_status(text("pacemaker-status"), time.time()),
        cib=cib,
        sbd=sbd if sbd and sbd.is_in_use else None,
        unused_sbd=sbd if sbd and sbd.settings and not sbd.is_in_use else None,
        dlm=dlm if dlm.is_in_use else None,
        proxmox=proxmox.parse_proxmox(sections),
        unreadable=tuple(unreadable),
    )


async def fetch_node_stack(shell: Shell) -> NodeStack:
    """Return the stack of one node. Raises the errors of `FramedScript.run`."""
    return parse_stack(await SCRIPT.run(shell))


async def fetch_stack(shells: Shells) -> Stack:
    """Return the stack of all nodes that respond."""
    results = await on_nodes(shells, fetch_node_stack)
    return Stack(results.ok)
