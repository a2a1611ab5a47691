"""The requests for the everyday actions, and for the last steps of a set-up."""

from dataclasses import field
from ipaddress import ip_address

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.cluster.model import ClientProbe
from corotui.cluster.phrasing import format_list
from corotui.errors import UsageError


@dataclass(frozen=True, slots=True)
class StandbyRequest:
    """A request to put nodes in standby, or to end their standby."""

    nodes: tuple[str, ...]
    """The nodes, by their names in cluster.toml or in Pacemaker."""
    is_on: bool = True

    @property
    def command(self) -> str:
        """The name of the command."""
        return "standby" if self.is_on else "unstandby"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        start = "Standby" if self.is_on else "End of standby"
        return f"{start} of {format_list(self.nodes)}"


@dataclass(frozen=True, slots=True)
class MaintenanceRequest:
    """A request to set or end maintenance mode."""

    nodes: tuple[str, ...] = ()
    """The nodes, by their names in cluster.toml or in Pacemaker. Empty selects the mode of the whole cluster."""
    is_on: bool = True

    @property
    def command(self) -> str:
        """The name of the command."""
        return "maintenance"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        start = "Maintenance" if self.is_on else "End of maintenance"
        return f"{start} of {format_list(self.nodes) or 'the cluster'}"


@dataclass(frozen=True, slots=True)
class MoveRequest:
    """A request to move a service. A promotable service is switched over."""

    service: str
    """The name of the service, or the ID of one of its resources, groups, clones or bundles."""
    target: str = ""
    """The node to move to, or "" to let Pacemaker choose."""
    probe: ClientProbe | None = field(default=None, metadata=NOT_STORED)

    @property
    def command(self) -> str:
        """The name of the command."""
        return "move"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"Move of {self.service} to {self.target}" if self.target else f"Move of {self.service}"


@dataclass(frozen=True, slots=True)
class CleanupRequest:
    """A request to clear the failures of resources, so that Pacemaker tries them again."""

    service: str = ""
    """A service, or the ID of a resource, group, clone, bundle or fence device. "" selects all resources."""
    node: str = ""
    """The node whose failures are cleared, or "" for all nodes."""

    @property
    def command(self) -> str:
        """The name of the command."""
        return "cleanup"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        place = f" on {self.node}" if self.node else ""
        return f"Cleanup of {self.service or 'all resources'}{place}"


@dataclass(frozen=True, slots=True)
class TrialRequest:
    """A request to switch fencing off in a new cluster."""

    @property
    def command(self) -> str:
        """The name of the action. Only the console offers it."""
        return "trial"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return "Trial without fencing"


@dataclass(frozen=True, slots=True)
class AddressRequest:
    """A request to create the first service of a new cluster, which is a floating address."""

    address: str

    def __post_init__(self) -> None:
        """Raise ValueError for any other text than an address, because a record from a node can hold anything."""
        if "%" in self.address or str(ip_address(self.address)) != self.address:
            raise ValueError("not an address in its usual form")

    @classmethod
    def of(cls, text: str) -> AddressRequest:
        """Return the request for what the operator has typed. Raises UsageError."""
        try:
            return cls(str(ip_address(text.strip())))
        except ValueError:
            raise UsageError("Enter one IP address without a prefix, such as 192.0.2.50.", changed="") from None

    @property
    def command(self) -> str:
        """The name of the action. Only the console offers it."""
        return "address"

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"Floating address {self.address}"


ActionRequest = StandbyRequest | MaintenanceRequest | MoveRequest | CleanupRequest | TrialRequest | AddressRequest
