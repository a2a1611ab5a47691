"""The faults of pmxcfs that end a change, with their description and advice. Pure."""

from corotui.stack.facts.pmxcfs import PmxcfsState

DOWN_STATES = frozenset({PmxcfsState.STOPPED, PmxcfsState.FROZEN})
"""The states of a pmxcfs that is dead or hung."""
GRACE = 5.0
"""The seconds for which a dead or hung pmxcfs is waited for. systemd restarts a killed pmxcfs within that time."""

_DESCRIPTIONS = {
    PmxcfsState.STOPPED: "pmxcfs is not running, so /etc/pve is unavailable",
    PmxcfsState.FROZEN: "pmxcfs is not responding, so /etc/pve is unavailable",
    PmxcfsState.BLOCKED: "Writes to /etc/pve hang, because pmxcfs is waiting for another node",
    PmxcfsState.READ_ONLY: "/etc/pve is read-only, because pmxcfs has no quorum",
    PmxcfsState.FAILED: "/etc/pve no longer receives updates, because pmxcfs had an internal error",
    PmxcfsState.LOCAL: "pmxcfs is running in local mode, so changes to /etc/pve are not replicated",
}


def describe_fault(state: PmxcfsState) -> str:
    """Return a sentence, without its period, about a pmxcfs that does not work."""
    return _DESCRIPTIONS.get(state, "The state of pmxcfs is unknown")


def fault_advice(node: str, state: PmxcfsState) -> str:
    """Return what the operator should do about a pmxcfs that does not work."""
    if state in DOWN_STATES or state is PmxcfsState.FAILED:
        return f"Run `systemctl restart pve-cluster` on {node}."
    return "Run `corotui doctor` to find the cause."
