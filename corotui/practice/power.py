"""The power switch of a node that has a BMC. It is a shell script, so that it works while corotui is not running.

The switch and the node's supervisor communicate through files in the node's power directory:

    off        the power is off; the switch creates this file, and so does the supervisor if the node shuts down
    halted     the supervisor has seen that the node is down, and will check `off` again before it boots the node
    stays-off  the switch ignores requests to turn the power on
"""

from pathlib import Path

from corotui.cluster.commands import quote
from corotui.directory.files import write_atomic
from corotui.practice import instances
from corotui.practice.instances import InstanceRecord

POWER_ON_DELAY = 10
"""Seconds from power-on to boot, in place of a real machine's self-test.

Pacemaker exits if it is back in time to hear that its own node was fenced. That message is delivered only after
corosync has formed a membership without the node, which by default takes 8 s with three nodes and 11 s with five.
fence_ipmilan keeps the power off for another 2 s.
"""

WAIT_FOR_POWER = f"""\
while [ -e "$power/off" ]; do
    : >"$power/halted"
    ticks=0
    while [ $ticks -lt {POWER_ON_DELAY * 4} ]; do
        sleep 0.25
        ticks=$((ticks + 1))
        [ ! -e "$power/off" ] || ticks=0
    done
    rm -f "$power/halted"
done
"""
"""The part of a supervisor that waits until a halted node may boot. `$power` is the node's power directory."""

SWITCH = "switch"
# The arguments are those of ipmi_sim's chassis_control program. A node's init has PID 1 in a child PID namespace.
_SWITCH = """\
cd "${0%/*}" || exit 1
pids() { find "$cgroup" -name cgroup.procs -exec cat {} + 2>/dev/null; }
signal_init() {
    for pid in $(pids); do
        ! grep -qsE '^NSpid:(\\s+[0-9]+)+\\s+1$' "/proc/$pid/status" || kill "-$1" "$pid"
    done
}
set_links() { for veth in $veths; do ip link set "$veth" "$1"; done; }
is_on() { [ ! -e off ] && [ -n "$(pids)" ]; }
power_off() {
    : >off
    set_links down
    for _ in $(seq 200); do
        [ ! -e halted ] && [ -n "$(pids)" ] || return 0
        signal_init KILL
        sleep 0.05
    done
    return 1
}
power_on() {
    [ ! -e stays-off ] && [ -n "$(pids)" ] || return 0
    set_links up
    rm -f off
}
case $* in
    "get power") if is_on; then echo power:1; else echo power:0; fi ;;
    "set power 0") power_off ;;
    "set power 1") power_on ;;
    "set reset 1") is_on && power_off && power_on ;;
    "set shutdown 1") signal_init RTMIN+4 ;;
    *) exit 1 ;;
esac
"""


def folder(cluster: InstanceRecord, node: str) -> Path:
    """Return the node's power directory. It exists only if the node has a BMC."""
    return instances.instance(cluster.name) / "power" / node


def install_switch(cluster: InstanceRecord, node: str) -> None:
    """Create the node's power directory with its switch."""
    resources = cluster.resources_of(node)
    settings = f"cgroup={quote(resources.cgroups[0])}\nveths={quote(' '.join(resources.veths))}\n"
    folder(cluster, node).mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomic(folder(cluster, node) / SWITCH, (settings + _SWITCH).encode(), mode=0o600)


def is_switched_off(cluster: InstanceRecord, node: str) -> bool:
    """True if the node has a BMC, and was powered off through the BMC or has shut itself down."""
    return (folder(cluster, node) / "off").exists()


def reset_switch(cluster: InstanceRecord, node: str) -> None:
    """Set the switch to on before a new supervisor boots the node."""
    for name in ("off", "halted"):
        (folder(cluster, node) / name).unlink(missing_ok=True)


def set_stays_off(cluster: InstanceRecord, node: str, *, stays_off: bool) -> None:
    """Make the switch ignore or obey requests to turn the power on."""
    marker = folder(cluster, node) / "stays-off"
    if stays_off:
        marker.touch()
    else:
        marker.unlink(missing_ok=True)
