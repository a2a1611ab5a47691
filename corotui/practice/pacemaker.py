"""Set up Pacemaker on practice nodes, with an initial configuration and a fence device.

The fence device has two parts. The agent on the nodes writes Pacemaker's requests to a FIFO that all nodes share with
the host. A host process reads the FIFO and kills the node's init, which simulates a power cut. The device does not use
the cluster network, just as real fence devices have a separate network.
"""

import os
from contextlib import suppress
from pathlib import Path

from corotui.practice import instances
from corotui.practice.instances import InstanceRecord, place_file
from corotui.practice.processes import GatedProcess

FENCE_DEVICE = "fence device"  # used in place of a node name in the recorded processes
DEVICE_IN_NODE = "/run/fence-device"

_AGENT = f"""\
#!/bin/sh
# Pacemaker fence agent for practice nodes. Reads its options from stdin as NAME=VALUE lines.
while IFS='=' read -r name value; do
    case $name in action) action=$value ;; nodename) node=$value ;; esac
done
cd {DEVICE_IN_NODE} || exit 1
case $action in
    metadata) cat <<'XML' ;;
<?xml version="1.0"?>
<resource-agent name="fence_practice" shortdesc="Power switch for practice nodes">
  <longdesc>Resets or powers off a practice node.</longdesc>
  <parameters>
    <parameter name="action" required="0"><content type="string" default="reboot"/></parameter>
  </parameters>
  <actions>
    <action name="reboot"/>
    <action name="off"/>
    <action name="monitor"/>
    <action name="metadata"/>
  </actions>
</resource-agent>
XML
    reboot | off)
        reply=reply.$(hostname).$$
        mkfifo "$reply"
        trap 'rm -f "$reply"' EXIT
        exec 3<>"$reply"
        echo "$action $node $reply" >requests
        read -r done <&3
        ;;
    monitor) timeout 5 sh -c ': >requests' ;; # waits for a reader
    *) exit 1 ;;
esac
"""

# A node's init is the process that has PID 1 in a child PID namespace and is in the node's network namespace.
_DEVICE = """\
cd "$1" && exec 3<>requests || exit 1
while read -r action node reply <&3; do
    for init in $(grep -lsE '^NSpid:\\s+[0-9]+\\s+1$' /proc/[0-9]*/status | tr -cd '0-9\\n'); do
        [ "$(ip netns identify "$init")" = "$2$node" ] || continue
        [ "$action" = off ] || : >"$node.reset"
        kill -9 "$init"
        while kill -0 "$init" 2>&-; do sleep 0.1; done
    done
    echo done 1<>"$reply"
done
"""

EXAMPLE_RESOURCES = """\
<resources>
  <primitive id="db" class="ocf" provider="pacemaker" type="Dummy">
    <operations><op id="db-monitor" name="monitor" interval="10s"/></operations>
  </primitive>
  <primitive id="vip" class="ocf" provider="pacemaker" type="Dummy">
    <operations><op id="vip-monitor" name="monitor" interval="10s"/></operations>
  </primitive>
</resources>
"""

_FENCING = """\
  <primitive id="power" class="stonith" type="fence_practice">
    <instance_attributes id="power-options">
      <nvpair id="power-host-check" name="pcmk_host_check" value="none"/>
    </instance_attributes>
    <operations><op id="power-monitor" name="monitor" interval="60s"/></operations>
  </primitive>
"""

# Debian's corosync package starts a single-node cluster on the loopback address, so wait for a real cluster before
# starting Pacemaker. Add the resources only after a DC is elected, because the fencer permanently ignores a device that
# is configured before the nodes are known. Then give the other nodes a minute to join, because Pacemaker fences a node
# that it has not seen as soon as it has a device. Stickiness, which distributions set for new clusters, keeps resources
# in place when a node joins or leaves. The unit runs only once, so that an operator can disable Pacemaker at boot.
_FIRST_START = """\
[Unit]
Description=Enable Pacemaker with its resources when the cluster is quorate
ConditionPathExists=!/etc/systemd/system/multi-user.target.wants/pacemaker.service

[Service]
Environment=SYSTEMCTL_SKIP_SYSV=1
StandardError=null
ExecStart=/bin/sh -c 'until first=$$(corosync-cmapctl nodelist.node.0.) && ! echo "$$first" | grep -q 127.0.0.1 \\
    && corosync-quorumtool -s | grep -q "^Quorate: *Yes"; do sleep 1; done; \\
    systemctl enable --now pacemaker; \\
    until crm_mon -1 | grep -q "partition with quorum"; do sleep 1; done; \\
    for second in $$(seq 60); do crm_mon -1 | grep -qE "UNCLEAN|pending" || break; sleep 1; done; \\
    {before_resources}; \\
    ! pacemakerd --version | grep -qF "Pacemaker 2.0." \\
        || sed -i "s/Unpromoted/Slave/; s/Promoted/Master/" /usr/share/practice-resources.xml; \\
    cibadmin --modify --allow-create --scope configuration --xml-file /usr/share/practice-resources.xml; \\
    crm_attribute -t rsc_defaults -n resource-stickiness -v 1; \\
    rm /etc/systemd/system/multi-user.target.wants/practice-pacemaker.service'
"""
# A node that joins later finds resources, and must not disable the fencing that the user has set up since.
_DISABLE_FENCING = "cibadmin --query --xpath //primitive >/dev/null || crm_attribute -n stonith-enabled -v false"
_UNITS = "/etc/systemd/system"


def set_up_pacemaker(root: Path, services: str, *, has_bmc: bool) -> None:
    """Write the files that Pacemaker needs for its first start. The packages are already in the image.

    `services` contains the CIB section `resources` without the fence device, and optionally `constraints`. If the
    node has a BMC, there is no fence device, and fencing is disabled until the user sets it up.
    """
    if has_bmc:
        sections = services
        first_start = _FIRST_START.format(before_resources=_DISABLE_FENCING)
    else:
        sections = services.replace("</resources>", f"{_FENCING}</resources>")
        first_start = _FIRST_START.format(before_resources="true")
        place_file(root, "/usr/sbin/fence_practice", _AGENT.encode(), 0o755)
    place_file(root, "/usr/share/practice-resources.xml", f"<configuration>\n{sections}</configuration>\n".encode())
    place_file(root, f"{_UNITS}/practice-pacemaker.service", first_start.encode())
    wanted = root / _UNITS.lstrip("/") / "multi-user.target.wants"
    with suppress(FileNotFoundError):
        (wanted / "pacemaker.service").unlink()
    (wanted / "practice-pacemaker.service").symlink_to(f"{_UNITS}/practice-pacemaker.service")


def device_folder(cluster: InstanceRecord) -> Path:
    """Return the directory of the fence device's FIFOs, which the host shares with the nodes."""
    return Path(cluster.tmpfs, "fence-device")


def start_fence_device(cluster: InstanceRecord) -> InstanceRecord:
    """Start the host process that powers off nodes when Pacemaker fences them.

    The new process keeps running after corotui exits.
    """
    folder = device_folder(cluster)
    folder.mkdir()
    os.mkfifo(folder / "requests", 0o600)
    words = ["sh", "-c", _DEVICE, "fence-device", str(folder), f"corotui-{cluster.name}-"]
    gated = GatedProcess(FENCE_DEVICE, words, folder / "log")
    cluster = cluster.with_process(gated.process)
    instances.save(cluster)
    gated.release()
    return cluster
