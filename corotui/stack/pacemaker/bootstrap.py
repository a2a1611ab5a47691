"""What ocf:heartbeat:galera waits for before it starts the first member. Pure.

Each started instance publishes its sequence number in a node attribute. The agent bootstraps from the highest number
once all members have one, or from a member that Galera has marked as safe (`detect_first_master` in the agent).
"""

from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource

_NO_COMMIT = str((1 << 64) - 1)  # how some releases print the sequence number -1


@dataclass(frozen=True, slots=True)
class Bootstrap:
    """A Galera cluster in which no member is running."""

    numbers: Mapping[str, int]
    """The sequence number of each node that has reported one."""
    awaited: tuple[str, ...]
    """The members without a number."""

    def describe_numbers(self) -> str:
        """Return a clause such as "node1 and node2 have 1075", with the highest number first."""
        parts = []
        for number in sorted(set(self.numbers.values()), reverse=True):
            nodes = [node for node, own in self.numbers.items() if own == number]
            parts.append(f"{format_list(nodes, most=4)} {'has' if len(nodes) == 1 else 'have'} {number}")
        return ", ".join(parts)


def sequence_number(cib: Cib, resource: str, node: str) -> int | None:
    """Return the number of the last write in the data of a member whose server is stopped."""
    value = cib.attributes.get(node, {}).get(f"{resource}-last-committed")
    return 0 if value == _NO_COMMIT else parse_int(value)


def waiting_bootstrap(cib: Cib, resource: Resource) -> Bootstrap | None:
    """Return the bootstrap if it cannot begin without the number of a further member."""
    if not resource.has_members or resource.promoted:
        return None
    numbers = {}
    awaited = []
    for node in members_of(cib.config(resource.name).parameters):
        attributes = cib.attributes.get(node, {})
        if attributes.get(f"{resource.name}-safe-to-bootstrap") == "1" or f"{resource.name}-bootstrap" in attributes:
            return None
        number = sequence_number(cib, resource.name, node)
        if number is None:
            awaited.append(node)
        else:
            numbers[node] = number
    return Bootstrap(numbers, tuple(awaited)) if numbers and awaited else None


def members_of(parameters: Mapping[str, str]) -> list[str]:
    """Return the Pacemaker names of the members. cluster_host_map has the form PACEMAKER:GALERA;..."""
    if any(len(parameters.get(name, "")) >= MAX_NAME for name in ("wsrep_cluster_address", "cluster_host_map")):
        return []  # the value was cut, so its last name is wrong
    names = {}
    for pair in parameters.get("cluster_host_map", "").replace(" ", "").split(";"):
        pacemaker_name, _, galera_name = pair.partition(":")
        names[galera_name] = pacemaker_name
    address = parameters.get("wsrep_cluster_address", "").removeprefix("gcomm://").replace(" ", "")
    return [names.get(name, name) for name in address.split(",") if name]
