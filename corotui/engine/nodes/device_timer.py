"""A timer on each node that starts corosync-qdevice if corotui does not.

Once corosync has loaded a quorum device, it expects the device's votes. Until the daemon runs, the loss of one node can
end quorum. The timer is transient, and ends when the daemon has started or the change has ended.
"""

from corotui.cluster.commands import command

UNIT = "corotui-qdevice"
INTERVAL = 3
"""Seconds between two checks. systemd allows five starts of a unit in 10 s."""
AFTER_ROLLOUT = 60
"""Seconds for a removal, which releases the node's lock between the stop of the daemon and its rollout."""

DISARM = (
    f"! systemctl -q is-active {UNIT}.timer || systemctl stop {UNIT}.timer {UNIT}.service 2>/dev/null; "
    f"systemctl reset-failed {UNIT}.service 2>/dev/null"
)

# A corotui that holds the lock may be rolling the file back. A lock ends with its connection, or with its lease.
# The text has no $ or %, which systemd would expand.
_FINISH = (
    "corosync-cmapctl -g quorum.device.model >/dev/null 2>&1 && flock -n -s /run/corotui/lock true && "
    f"systemctl enable corosync-qdevice && systemctl start corosync-qdevice && systemctl stop {UNIT}.timer; true"
)


def arm_command(delay: int) -> str:
    """Return the command that sets the timer. It first fires after `delay` seconds."""
    times = (f"--on-active={delay}", f"--on-unit-active={INTERVAL}", "--timer-property=AccuracySec=1s")
    timer = command("systemd-run", "--quiet", f"--unit={UNIT}", *times)
    work = command("/bin/sh", "-c", _FINISH)
    # Each check would log three lines. The systemd of RHEL 7 and SLES 12 lacks LogLevelMax.
    return f"{DISARM}; {timer} --property=LogLevelMax=notice {work} 2>/dev/null || {timer} {work}"
