"""Refuses a plan while another change is unfinished."""

from corotui.directory.directory import Directory
from corotui.engine.approve.conflicts import ANY_CHANGE, Intent, refuse_conflict
from corotui.engine.approve.refusal import Refusal
from corotui.engine.record.unfinished import find_unfinished, read_node_changes
from corotui.ssh.fanout import Shells


async def refuse_unfinished(directory: Directory, shells: Shells, intent: Intent = ANY_CHANGE) -> Refusal | None:
    """Refuse a plan during another change, whichever directory has begun that."""
    return refuse_conflict(find_unfinished(directory, await read_node_changes(shells)), intent)
