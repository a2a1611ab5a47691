"""A reason not to run a plan, and the flags that can override one."""

from enum import StrEnum

from corotui.classes import dataclass


class Override(StrEnum):
    """A safety check that the operator can override. The values appear in JSON and in the journal."""

    RUNNING = "running"
    """Allow replacing the configuration of a running corosync that was not set up from this cluster directory."""
    PACEMAKER = "pacemaker"
    """Let Pacemaker move or stop resources."""
    HARMLESS = "harmless"
    """Like PACEMAKER, but only for a refusal with `is_harmless`. No refusal requires it."""
    ABSENT_ADDRESS = "absent-address"
    """Allow starting corosync with an address that is not assigned to the node yet."""
    FINDING = "finding"
    """Proceed although `corotui check` reports an error."""
    SLOW = "slow"
    """Allow changing a node that responds very slowly."""
    KEY_SOURCE = "key-source"
    """Replace the authkey of a node with the authkey of the plan's `key_source`."""
    KEY_FILE = "key-file"
    """Read or replace a file that is not known to be an authkey."""
    QUORUM = "quorum"
    """Let the cluster lose quorum, or gain quorum by removing nodes."""
    RESET = "reset"
    """Let SBD, Pacemaker or a watchdog reset the nodes that the plan names."""


_FLAGS = {
    Override.RUNNING: "--take-over",
    Override.PACEMAKER: "--allow-pacemaker",
    Override.ABSENT_ADDRESS: "--allow-absent-address",
    Override.FINDING: "--allow-finding",
    Override.SLOW: "--allow-slow",
    Override.KEY_SOURCE: "--key-from",
    Override.KEY_FILE: "--accept-key-file",
    Override.QUORUM: "--allow-quorum-loss",
    Override.RESET: "--allow-reset",
}


@dataclass(frozen=True, slots=True)
class Refusal:
    """A reason not to run a plan."""

    code: str
    """The stable identifier of the reason for the refusal."""
    what: str
    """A sentence that explains why the plan is refused."""
    node: str | None = None
    """The affected node, or None for the whole cluster."""
    next_step: str = ""
    override: Override | None = None
    """The override that lets the plan run anyway, or None if the refusal cannot be overridden."""
    is_harmless: bool = False
    """True if the refusal is about simulated actions of Pacemaker that interrupt no service."""
    is_diagnosed: bool = False
    """True for an error of the doctor that concerns a step. The plan's impact does not take it into account."""

    @property
    def sentence(self) -> str:
        """The reason for the refusal, prefixed with the node name if the refusal concerns one node."""
        return f"{self.node}: {self.what}" if self.node else self.what

    @property
    def flag(self) -> str:
        """The command-line flag that overrides this refusal, or "" if it cannot be overridden."""
        if self.override is None:
            return ""
        if self.override is Override.FINDING:
            return f"{_FLAGS[self.override]} {self.code}"
        return _FLAGS[self.override]

    def to_json(self) -> dict[str, object]:
        return {
            "code": self.code,
            "node": self.node,
            "what": self.what,
            "next": self.next_step,
            "consent": self.override.value if self.override else None,
        }
