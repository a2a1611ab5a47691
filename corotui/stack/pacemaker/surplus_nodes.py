"""Find the nodes that Pacemaker lists although corosync.conf does not. No I/O."""

from collections.abc import Iterable, Sequence
from ipaddress import ip_address

from corotui.cluster.short_names import comparable_name
from corotui.conf.document import ConfNode, conf_nodes, parse
from corotui.stack.pacemaker.status import Pacemaker


def surplus_members(state: Pacemaker, confs: Sequence[bytes]) -> list[str]:
    """Return the surplus nodes in Pacemaker's status. A node whose ID is configured was only renamed."""
    ids = {entry.nodeid for conf in confs for entry in conf_nodes(parse(conf))} - {None}
    present = [node.name for node in state.members if node.online]
    renamed = ids - {node.node_id for node in state.members if node.online}
    absent = [node.name for node in state.members if not node.online and node.node_id not in renamed]
    return surplus_nodes(present, absent, confs)


def surplus_nodes(present: Sequence[str], absent: Sequence[str], confs: Iterable[bytes]) -> list[str]:
    """Return those of Pacemaker's absent nodes that are certainly in none of the files."""
    nodelists = [conf_nodes(parse(conf)) for conf in confs]
    if not nodelists or not present:
        return []
    return [name for name in absent if all(_is_excluded(name, present, entries) for entries in nodelists)]


def _is_excluded(name: str, present: Sequence[str], entries: Sequence[ConfNode]) -> bool:
    configured = [_name_of(entry) for entry in entries]
    if not entries or comparable_name(name) in configured:
        return False
    # An entry without a name belongs to a host that only its address identifies, which the status does not show.
    unmatched = [other for other in present if comparable_name(other) not in configured]
    return len(unmatched) == configured.count("")


def _name_of(entry: ConfNode) -> str:
    """Return the name that Pacemaker takes from an entry, or "" if it uses the name of the host."""
    name = entry.name or entry.addresses.get(0, "")
    try:
        ip_address(name)
    except ValueError:
        return comparable_name(name)
    return entry.name
