"""What an operator requests: to install a fence agent, to add or change its devices, or to remove devices."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from corotui.cluster.phrasing import format_list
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
    values: Mapping[FieldKey, str] = field(default_factory=dict, repr=False)
    """The parameters that are not secret. A node's value overrides the one for all nodes, and "" removes a value."""
    secrets: Mapping[FieldKey, Secret] = field(default_factory=dict, repr=False)
    name: str = ""
    """The name of a shared device, or the prefix of one device for each node. "" derives it from the agent."""
    survivor: str = ""
    """The node of a two-node cluster that wins a fencing race, or "" to let corotui choose."""

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"Fencing set-up with {self.agent}"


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
