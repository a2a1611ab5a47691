"""A practice cluster that runs the resources of a simulated cluster, and logs what their agents do."""

import re
import time
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.practice import Shape
from corotui.practice.lifecycle import load_running
from corotui.practice.pacemaker import DEVICE_IN_NODE, device_folder
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.postgresql import output_of
from tests.support.nodes.reboots import start_counting
from tests.support.nodes.ring_setup import conf_text, form_ring, inside
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.disturbances import COLLEAGUES_CONSTRAINT
from tests.support.simulation.layouts import Layout
from tests.support.simulation.node import PROMOTED, STARTED

_BOOT_DELAY = 12  # seconds; with systemd's own work, a boot takes as long as a simulated one
# The fence device's folder survives a reset. A fault is a file in it, which the first such operation renames.
_WRAPPER = f"""\
#!/bin/sh
cd {DEVICE_IN_NODE} 2>/dev/null && [ -e operations ] || exec "$agent" "$@"
case $1 in start | stop | promote | demote) ;; *) exec "$agent" "$@" ;; esac
instance="$(hostname) ${{OCF_RESOURCE_INSTANCE%:*}}"
echo "$(date +%s.%N) $instance $1 begins" >>operations
mv "fault.$1-always-fails" "fault.$1 $instance" 2>/dev/null
if rm "fault.$1-fails" 2>/dev/null || [ -e "fault.$1 $instance" ]; then agent=false; fi
if rm "fault.$1-is-slow" 2>/dev/null; then sleep 54; else sleep 1.4; fi
"$agent" "$@"
code=$?
echo "$(date +%s.%N) $instance $1 $code" >>operations
exit $code
"""
_INSTALL = r"""
cd /usr/lib/ocf/resource.d
wrapper=$(cat)
cp pacemaker/Stateful pacemaker/Dummy /usr/local/lib
wrap() { printf '%s\n' "$wrapper" | sed "1a agent=/usr/local/lib/$2" >"$1"; }
wrap pacemaker/Stateful Stateful
wrap pacemaker/Dummy Dummy
wrap heartbeat/IPaddr2 Dummy
sed -i '/read -r done/i echo "$(date +%s.%N) $node - fence 0" >>operations' /usr/sbin/fence_practice
printf '#!/bin/sh\nsleep 10\n' >/usr/local/bin/update
chmod +x /usr/local/bin/update
"""
_REJECT_SSH = """\
nft 'add table inet lost_ssh; add chain inet lost_ssh input { type filter hook input priority 0; };
add rule inet lost_ssh input tcp dport 22 reject with tcp reset'
"""
_END_STANDBY = """\
for node in node1 node2 node3; do
    for lifetime in forever reboot; do crm_attribute -N $node -n standby -l $lifetime -D; done
done
"""
_CLEAR_NODE = """\
nft flush ruleset
systemctl stop 'corotui-*'
rm -rf /run/corotui /var/lib/corotui-changes /etc/corosync/*.corotui-* /run/systemd/system/corosync.service.d/*corotui*
systemctl reset-failed
"""
_WAIT = "timeout 90 crm_resource --wait"


class LayoutTestbed:
    def __init__(self, name: str) -> None:
        self.practice = practice_clusters.up(name, Shape(release="bookworm", pacemaker=True))
        self.names = [node.name for node in self.practice.nodes]
        self._shared = device_folder(load_running(name))
        self._log = self._shared / "operations"

    def set_up(self) -> None:
        # The simulation has corosync's default token timeout.
        form_ring(self.practice, re.sub(r"\ttoken: \d+\n", "", conf_text(self.practice)))
        running_resources(self.practice, "node1", self.names)
        start_counting(self.practice, _BOOT_DELAY)
        for node in self.names:
            inside(self.practice, node, _INSTALL, stdin=_WRAPPER)

    def on_member(self, script: str, stdin: bytes = b"") -> str:
        for node in reversed(self.names):
            if output_of(self.practice, node, "systemctl is-active pacemaker") == "active":
                return inside(self.practice, node, script, stdin=stdin)
        raise AssertionError("Pacemaker runs on no node")

    def cib(self) -> ET.Element:
        return ET.fromstring(self.on_member("cibadmin --query"))

    def settle(self) -> None:
        self.on_member(f"{_WAIT} || true")

    def load(self, cluster: SimulatedCluster) -> None:
        """Start the resources of a simulated cluster on the same nodes, with no history."""
        self._log.unlink(missing_ok=True)
        self.repair(set())
        on_all(self.practice, _CLEAR_NODE)
        self._start(set(self.names))
        configuration = self._configuration(cluster)
        empty = self._configuration(cluster)
        for section in ("resources", "constraints"):
            empty.find(section).clear()
        empty.find(".//nvpair[@name='stonith-enabled']").set("value", "false")
        self.on_member(f"crm_attribute -n stop-all-resources -v true; crm_attribute -n maintenance-mode -D; {_WAIT}")
        self._replace(empty)
        self.on_member(f"{_END_STANDBY}crm_resource --refresh; stonith_admin --history '*' --cleanup")
        pinned = self._configuration(cluster)
        _pin(pinned, cluster)
        self._replace(pinned)
        self._replace(configuration)
        self._log.write_text("")

    def placement(self) -> dict[str, str]:
        """Return the role of each instance, from the agents' state files."""
        roles = {}
        for node, files in on_all(self.practice, "cd /run; grep -c Promoted /dev/null *.state || true").items():
            for resource, is_promoted in re.findall(r"-(\w+)\.state:(\d)", files):
                roles[f"{resource} on {node}"] = PROMOTED if int(is_promoted) else STARTED
        return roles

    def _configuration(self, cluster: SimulatedCluster) -> ET.Element:
        configuration = ET.fromstring(cluster.cib.xml(with_status=False)).find("configuration")
        options = configuration.find(".//cluster_property_set")
        for pair in self.cib().iterfind(".//cluster_property_set/nvpair"):
            if pair.get("name") in ("dc-version", "cluster-infrastructure", "cluster-name", "have-watchdog"):
                options.append(pair)
        for device in configuration.iterfind(".//primitive[@class='stonith']"):
            device.set("type", "fence_practice")
            values = device.find("instance_attributes")
            values[:] = values.findall("nvpair[@name='pcmk_host_list']")
        return configuration

    def _replace(self, configuration: ET.Element) -> None:
        self.on_member(f"cibadmin --replace --scope configuration --xml-pipe; {_WAIT}", ET.tostring(configuration))

    def _note(self, node: str, resource: str, task: str) -> None:
        with self._log.open("a") as log:
            log.write(f"{time.time()} {node} {resource} {task} 0\n")

    def operations(self) -> list[list[str]]:
        """Return the time, node, resource, task and exit code or "begins" of each event since `load`."""
        return [line.split() for line in self._log.read_text().splitlines()]

    def disturb(self, layout: Layout, kind: str, node: str) -> None:
        match kind:
            case "ssh-lost":
                inside(self.practice, node, _REJECT_SSH)
            case "node-crashes":
                self._note(node, "-", "crash")
                (self._shared / "requests").write_text(f"reboot {node} /dev/null\n")
                time.sleep(0.5)
            case "resource-crashes":
                resource = list(layout.services)[-1]
                inside(self.practice, node, f"rm -f /run/*-{resource}.state")
                self._note(node, resource, "crash")
            case "colleague-stops":
                inside(self.practice, node, "systemctl stop --no-block corosync")
            case "colleague-moves":
                constraint = _location(COLLEAGUES_CONSTRAINT, layout.movable, node)
                self.on_member("cibadmin --create --scope constraints --xml-pipe", ET.tostring(constraint))
            case "colleague-ends-standby":
                self.on_member(_END_STANDBY)
            case "colleague-ends-maintenance":
                self.on_member("crm_attribute -n maintenance-mode -D")
            case _:
                assert kind.startswith(("start-", "promote-", "stop-")), f"{kind} exists only in the simulation"
                (self._shared / f"fault.{kind}").touch()

    def repair(self, victims: set[str]) -> None:
        for fault in self._shared.glob("fault.*"):
            fault.unlink()
        for node in self.names:
            output_of(self.practice, node, "nft delete table inet lost_ssh")
        practice_clusters.heal(name=self.practice.name)
        self._start(victims)
        self.on_member("crm_resource --cleanup")

    def _start(self, nodes: set[str]) -> None:
        for node in nodes:
            member = f"//node_state[@uname='{node}'][@join='member'][@crmd='online']"
            script = f'systemctl start pacemaker; until cibadmin --query --xpath "{member}"; do sleep 1; done'
            inside(self.practice, node, script)


def _location(name: str, resource: str, node: str) -> ET.Element:
    constraint = ET.Element("rsc_location", id=name, rsc=resource, node=node, score="INFINITY")
    if resource.endswith("-clone"):
        constraint.set("role", "Promoted")
    return constraint


def _pin(configuration: ET.Element, cluster: SimulatedCluster) -> None:
    """Pin the fence devices too, because the scheduler breaks a tie by the number of resources on each node."""
    constraints = configuration.find("constraints")
    for node in cluster.nodes.values():
        for resource, role in node.roles.items():
            if role == PROMOTED:
                constraints.append(_location(f"pin-{resource}", f"{resource}-clone", node.name))
            elif configuration.find(f".//clone/primitive[@id='{resource}']") is None:
                constraints.append(_location(f"pin-{resource}", resource, node.name))
