"""What an operator requests: to install a fence agent, to add or change its devices, or to remove devices."""

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt, format_list
from corotui.errors import UsageError
from corotui.ssh.prompts import Secret


def full_agent_name(text: str) -> str:
    """Return the name of an agent that an operator has typed, possibly without its prefix."""
    return text if text == "sbd" or text.startswith("fence_") else f"fence_{text}"


class FieldKey(NamedTuple):
    """A parameter for one node or, without a node, for all nodes."""

    parameter: str
    node: str = ""

    def __str__(self) -> str:
        return f"{self.node}:{self.parameter}" if self.node else self.parameter

    def with_full_name(self, name_of: Callable[[str], str]) -> FieldKey:
        """Return the key with the node's full name."""
        return FieldKey(self.parameter, name_of(self.node))


@dataclass(frozen=True, slots=True)
class InstallAgentRequest:
    """A request to install a fence agent on the nodes that lack it."""

    agent: str

    @property
    def title(self) -> str:
        """The title for display."""
        return f"Installation of {self.agent}"


@dataclass(frozen=True, slots=True)
class AddDevicesRequest:
    """A request to fence all nodes with an agent. Existing devices keep the parameters that the request omits."""

    agent: str
    values: Mapping[FieldKey, str] = field(default=frozendict(), repr=False)
    """The parameters that are not secret. A node's value overrides the one for all nodes, and "" removes a value."""
    secrets: Mapping[FieldKey, Secret] = field(default=frozendict(), repr=False)
    name: str = ""
    """The name of a shared device, or the prefix of one device for each node. "" derives it from the agent."""
    survivor: str = ""
    """The node of a two-node cluster that wins a fencing race, or "" to let corotui choose."""

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"Fencing set-up with {self.agent}"

    def with_full_names(self, name_of: Callable[[str], str]) -> AddDevicesRequest:
        """Return the request with full node names. Raises UsageError if two keys mean the same."""
        return replace(
            self,
            values=_by_full_name(self.values, name_of),
            secrets=_by_full_name(self.secrets, name_of),
            survivor=name_of(self.survivor),
        )


def _by_full_name[Value](values: Mapping[FieldKey, Value], name_of: Callable[[str], str]) -> dict[FieldKey, Value]:
    renamed: dict[FieldKey, Value] = {}
    for key, value in values.items():
        full = key.with_full_name(name_of)
        if full in renamed:
            raise UsageError(f"{excerpt(str(full), 80)} is given twice.", next_step="Use one name for each node.")
        renamed[full] = value
    return renamed


@dataclass(frozen=True, slots=True)
class RemoveDevicesRequest:
    """A request to remove fence devices."""

    devices: tuple[str, ...]
    disables_fencing: bool = False

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"Removal of {format_list(self.devices, most=4)}"


FencingRequest = InstallAgentRequest | AddDevicesRequest | RemoveDevicesRequest
