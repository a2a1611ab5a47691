"""Queries the software above corosync on the nodes."""

import asyncio
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial

from corotui.cluster.gaps import Topic
from corotui.resets import proxmox
from corotui.resets.dlm import parse_dlm
from corotui.resets.model import NodeStack, Stack, StackQuery
from corotui.resets.sbd import parse_sbd
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_script, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts import daemons
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.query import STATUS
from corotui.stack.pacemaker.status_xml import parse_status

SECTIONS = STATUS + read_script("corotui.resets", "stack.sh") + proxmox.SECTIONS
"""Shell code that prints the output sections for `parse_stack`. `section processes processes` must run before it."""

SECONDS = 60.0
"""The timeout for a script that contains SECTIONS. It is longer than the timeouts of all its tools together."""
LIMIT = 32 << 20
"""The most bytes that are read from such a script. The status of 2,000 resources has about 3 MiB."""

TOPICS = {
    "processes": Topic.PROCESSES,
    "sbd": Topic.FENCING,
    "dlm": Topic.FENCING,
    "cib": Topic.CIB,
    "pacemaker-name": Topic.PACEMAKER,
    "pacemaker-status": Topic.PACEMAKER,
}
"""The topics of SECTIONS."""
PROXMOX_TOPICS = dict.fromkeys(("pmxcfs", "proxmox-ha", "ha-resources", "ha-manager", "ha-node"), Topic.PROXMOX)

SCRIPT = FramedScript(
    f"section processes processes\n{SECTIONS}",
    name="stack",
    topics=TOPICS,
    optional_topics=PROXMOX_TOPICS,
    seconds=SECONDS,
    limit=LIMIT,
    section_limit=LIMIT,
)


def parse_stack(sections: Mapping[str, OutputSection]) -> NodeStack:
    """Parse the output of SECTIONS. Never raises."""
    text = partial(text_seen, sections)
    sbd = parse_sbd(text("sbd")) if "sbd" in sections else None
    dlm = parse_dlm(text("dlm"))
    copy = parse_cib(text("cib"))
    name = text("pacemaker-name").strip() if _has_succeeded(sections, "pacemaker-name") else ""
    node = NodeStack(
        runs_pacemaker=bool(daemons.processes(text("processes"), "pacemakerd")),
        pacemaker_name=name,
        status=parse_status(text("pacemaker-status"), time.time(), copy),
        cib=None if copy is None else copy.config,
        sbd=sbd if sbd and sbd.is_in_use else None,
        unused_sbd=sbd if sbd and sbd.settings and not sbd.is_in_use else None,
        dlm=dlm if dlm.is_in_use else None,
        proxmox=proxmox.parse_proxmox(sections),
    )
    return replace(node, unreadable=tuple(_unreadable(sections, node)))


def _has_succeeded(sections: Mapping[str, OutputSection], name: str) -> bool:
    return name in sections and sections[name].is_complete and sections[name].exit_code == 0


def _unreadable(sections: Mapping[str, OutputSection], node: NodeStack) -> Iterator[StackQuery]:
    # The sections after the one in which a script was cut off are missing, like those of software that is not there.
    if any(section.exit_code is None for section in sections.values()):
        yield StackQuery.SCRIPT
    for name, query in (("sbd", StackQuery.SBD), ("dlm", StackQuery.DLM)):
        if name in sections and not _has_succeeded(sections, name):
            yield query
    if "cib" in sections and (node.cib is None or sections["cib"].failures):
        yield StackQuery.CIB
    if node.runs_pacemaker and node.status is None:
        yield StackQuery.STATUS
    if node.runs_pacemaker and not node.pacemaker_name:
        yield StackQuery.NODE_NAME


async def fetch_node_stack(shell: Shell) -> NodeStack:
    """Return the stack of one node. Raises the errors of `FramedScript.run`."""
    return await asyncio.to_thread(parse_stack, await SCRIPT.run(shell))


async def fetch_stack(shells: Shells) -> Stack:
    """Return the stack of all nodes that respond."""
    results = await on_nodes(shells, fetch_node_stack)
    return Stack(results.ok)
