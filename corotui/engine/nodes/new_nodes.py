"""Data types for the set-up that a new node needs besides corosync, and for the steps that are left to the operator.

The journal stores these dataclasses by field name, so the fields must not be renamed.
"""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.engine.approve.refusal import Refusal


@dataclass(frozen=True, slots=True)
class CopiedFile:
    """A file that is copied from a member to a new node, through memory only."""

    what: str
    """A noun phrase for the plan, such as "Pacemaker's authkey"."""
    source: str
    """The member that provides the file."""
    source_path: str
    sha256: str
    """The checksum of the member's file when the plan was made."""
    path: str
    """The path on the new node. It differs from `source_path` if the distributions differ."""
    mode: int
    owner: str
    group: str


@dataclass(frozen=True, slots=True)
class UnitChange:
    """A systemd unit that is enabled or disabled at boot, to match the members."""

    unit: str
    enable: bool
    was_enabled: bool


@dataclass(frozen=True, slots=True)
class Installation:
    """A package that the members have and a new node lacks."""

    package: str
    commands: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class NodeSetup:
    """The changes that give a new node what the members have. They are made before corosync starts on the node."""

    node: str
    installations: tuple[Installation, ...] = ()
    directories: tuple[str, ...] = ()
    """The directories for `files` that the node lacks, parents first."""
    files: tuple[CopiedFile, ...] = ()
    units: tuple[UnitChange, ...] = ()
    clears_cib: bool = False
    """True if the node's own Pacemaker configuration is set aside.

    When a node joins, Pacemaker keeps the CIB with the highest version, even if it comes from another cluster.
    """
    starts_pacemaker: bool = False
    """True if Pacemaker is started after corosync."""
    pacemaker_was_running: bool = False
    starts_dlm: bool = False
    """True if dlm.service is started after corosync and before Pacemaker."""
    was_listed: bool = False
    """True if the members' nodelist already has the node, as after a reinstallation of its operating system."""
    joins_in_standby: bool = False
    """True if no device can fence the node yet, so that it must not run resources."""

    @property
    def is_empty(self) -> bool:
        """True if the node needs no change besides corosync."""
        starts = self.starts_pacemaker or self.starts_dlm
        return not (self.installations or self.files or self.units or self.clears_cib or starts)

    def to_json(self) -> dict[str, object]:
        """Return the set-up for the JSON form of a plan, without checksums."""
        started = {"dlm": self.starts_dlm, "pacemaker": self.starts_pacemaker}
        return {
            "node": self.node,
            "install": [installation.package for installation in self.installations],
            "copy": [file.path for file in self.files],
            "enable": [change.unit for change in self.units if change.enable],
            "disable": [change.unit for change in self.units if not change.enable],
            "start": [unit for unit, starts in started.items() if starts],
            "standby": self.joins_in_standby,
        }


class ManualStepKind(StrEnum):
    """The kinds of steps that corotui leaves to the operator. The values appear in JSON."""

    PCS_AUTH = "pcs-auth"
    CRMSH = "crmsh"
    FENCE_DEVICE = "fence-device"
    AGENTS = "agents"
    NODE_ATTRIBUTES = "node-attributes"
    PACEMAKER = "pacemaker"
    PACEMAKER_OPTIONS = "pacemaker-options"
    QUORUM_DEVICE = "quorum-device"
    SERVICE = "service"
    WATCHDOG_MODULE = "watchdog-module"


@dataclass(frozen=True, slots=True)
class ManualCommand:
    """A command that the operator runs as root."""

    node: str
    command: str


@dataclass(frozen=True, slots=True)
class ManualStep:
    """A part of a new node's set-up that corotui cannot do."""

    kind: ManualStepKind
    node: str
    """The new node."""
    what: str
    """Sentences that say what is missing and what to do."""
    commands: tuple[ManualCommand, ...] = ()

    @property
    def sentence(self) -> str:
        """The description, followed by the commands."""
        commands = (f"On {command.node}, run `{command.command}`." for command in self.commands)
        return " ".join((self.what, *commands))


@dataclass(frozen=True, slots=True)
class Additions:
    """What a plan does for the nodes that it adds to a cluster, what it leaves to the operator, and its refusals."""

    setups: tuple[NodeSetup, ...] = ()
    manual_steps: tuple[ManualStep, ...] = ()
    refusals: tuple[Refusal, ...] = ()

    @property
    def in_standby(self) -> tuple[str, ...]:
        """The new nodes that join in standby."""
        return tuple(setup.node for setup in self.setups if setup.joins_in_standby)

    def setup_of(self, node: str) -> NodeSetup:
        """Return the set-up of a node. It is empty if the node is not new or needs nothing."""
        return next((setup for setup in self.setups if setup.node == node), NodeSetup(node))


NO_ADDITIONS = Additions()
