"""Incidents with a known cause, for `tests.bench.incident_table`.

Each case acts on a practice cluster with three nodes, two links and Pacemaker. It returns after the fault is removed.
"""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster
from corotui.practice.lifecycle import load_running
from corotui.practice.pacemaker import device_folder
from tests.support.nodes.ring_setup import inside

NODES = ("node1", "node2", "node3")
DUMMY = "/usr/lib/ocf/resource.d/pacemaker/Dummy"
FENCE_AGENT = "/usr/sbin/fence_practice"
SUDO = "runuser -u ec2-user -- sudo"

# The Dummy agent obeys files in /run, so a reset removes the fault.
_AGENT_HOOKS = rf"""
grep -q /run/fail-stop {DUMMY} || sed -i \
  -e 's|^dummy_stop() {{|&\n    [ -e /run/hang-stop ] \&\& sleep 60|' \
  -e 's|^dummy_stop() {{|&\n    [ -e /run/fail-stop ] \&\& {{ ocf_exit_reason "/srv/data is in use"; return 1; }}|' \
  -e 's|^dummy_start() {{|&\n    [ -e /run/fail-start ] \&\& {{ ocf_exit_reason "no data directory"; return 1; }}|' \
  {DUMMY}
grep -q fencings {FENCE_AGENT} ||
  sed -i 's|^ *mkfifo .*|&; echo "$(date +%s.%N) $(hostname) $node" >>fencings|' {FENCE_AGENT}
"""
_PROMOTABLE = """\
<clone id="pg-clone">
  <meta_attributes id="pg-meta"><nvpair id="pg-promotable" name="promotable" value="true"/></meta_attributes>
  <primitive id="pg" class="ocf" provider="pacemaker" type="Stateful">
    <operations>
      <op id="pg-promoted" name="monitor" interval="9s" role="Promoted"/>
      <op id="pg-unpromoted" name="monitor" interval="11s" role="Unpromoted"/>
    </operations>
  </primitive>
</clone>"""


class Lab:
    """Operations on the practice cluster that the cases share."""

    def __init__(self, practice: PracticeCluster) -> None:
        self.practice = practice

    def run(self, node: str, script: str) -> str:
        """Run a script on a node and return its output. Return "" if the node is down."""
        try:
            done = practice_clusters.execute(self.practice.name, node, ["sh", "-c", script], timeout=240)
        except CorotuiError:
            return ""
        return done.stdout.decode(errors="replace").strip()

    def prepare(self) -> None:
        """Add a promotable resource, let the Dummy agent fail on request, and let the fence agent keep a record."""
        self.settle()
        for node in NODES:
            inside(self.practice, node, _AGENT_HOOKS)
        self.run("node1", f"cibadmin --create --scope resources --xml-text '{_PROMOTABLE}'")
        self.run("node1", "crm_attribute -t op_defaults -n timeout -v 15s")
        self.settle()

    def status(self) -> ET.Element:
        return ET.fromstring(self.run("node1", "crm_mon --output-as=xml") or "<none/>")

    def settle(self) -> None:
        """Wait until all nodes are online and all resources run."""
        began = time.monotonic()
        while not self._is_settled():
            assert time.monotonic() < began + 300, self.run("node1", "crm_mon -1r")
            # Pacemaker stays down on a node that rejoins before its fencing is confirmed.
            for node in NODES if time.monotonic() > began + 15 else ():
                self.run(node, "systemctl start --no-block corosync pacemaker")
            time.sleep(3)

    def _is_settled(self) -> bool:
        status = self.status()
        online = status.findall("nodes/node[@online='true'][@pending='false'][@unclean='false']")
        resources = status.findall(".//resources//resource")
        is_running = all(item.get("active") == "true" and item.get("failed") == "false" for item in resources)
        return len(online) == len(NODES) and bool(resources) and is_running

    def clean_up(self) -> None:
        """Forget resource failures, so that the next case starts with a healthy cluster."""
        self.run("node1", "crm_resource --cleanup; timeout 60 crm_resource --wait")

    def node_with(self, role: str) -> str:
        """Return the DC ("dc"), the promoted node ("pg"), a node that is not the DC ("other") or a resource's node."""
        status = self.status()
        dc = next(node.attrib["name"] for node in status.iterfind("nodes/node[@is_dc='true']"))
        if role == "dc":
            return dc
        if role == "other":
            return self.peer_of(dc)
        condition = "[@role='Promoted']" if role == "pg" else ""
        return next(node.attrib["name"] for node in status.iterfind(f".//resource[@id='{role}']{condition}/node"))

    def peer_of(self, node: str) -> str:
        return NODES[(NODES.index(node) + 1) % len(NODES)]

    def boot_id(self, node: str) -> str:
        """Return the node's boot ID, or "" until systemd is ready."""
        return self.run(node, "systemctl -q is-active basic.target && cat /proc/sys/kernel/random/boot_id")

    @contextmanager
    def until_reset(self, node: str) -> Iterator[None]:
        """Run the body, then wait until the node has booted again."""
        before = self.boot_id(node)
        yield
        deadline = time.monotonic() + 180
        while self.boot_id(node) in ("", before):
            assert time.monotonic() < deadline, f"{node} was not reset"
            time.sleep(1)

    @contextmanager
    def fault(self, name: str, node: str) -> Iterator[None]:
        practice_clusters.inject(name, node, name=self.practice.name)
        try:
            yield
        finally:
            self._heal()

    def _heal(self) -> None:
        for _ in range(10):
            with suppress(CorotuiError):  # a node can be fenced while the fault is removed
                practice_clusters.heal(name=self.practice.name)
                return
            time.sleep(3)
        practice_clusters.heal(name=self.practice.name)

    def fencings(self) -> list[tuple[float, str, str]]:
        """Return the time, executing node and target of each use of the power switch, from the agent's own record."""
        record = device_folder(load_running(self.practice.name)) / "fencings"
        lines = record.read_text().splitlines() if record.exists() else []
        return [(float(at), executor, target) for at, executor, target in map(str.split, lines)]

    @contextmanager
    def without_fencing(self) -> Iterator[None]:
        self.run("node1", "crm_attribute -n stonith-enabled -v false")
        try:
            yield
            self.settle()
        finally:
            self.run("node1", "crm_attribute -n stonith-enabled -D")

    def switch_ports(self, node: str, state: str) -> None:
        """Set the switch ports of both links of a node "up" or "down"."""
        machine = self.practice.node(node)
        slot = machine.host.split(".")[2]
        for link in (0, 1):
            subprocess.run(["ip", "link", "set", f"cptv{slot}n{machine.number}l{link}", state], check=True)

    def cut_power(self, node: str) -> None:
        """Reset a node with the practice cluster's power switch, without Pacemaker's knowledge."""
        requests = device_folder(load_running(self.practice.name)) / "requests"
        requests.write_text(f"reboot {node} reply.bench\n")

    def corotui(self, *words: str) -> None:
        command = [sys.executable, "-m", "corotui", words[0], str(self.practice.directory), *words[1:], "--yes"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@dataclass(frozen=True)
class Case:
    """An incident, and what a correct report says about it."""

    name: str
    role: str
    """Selects the node; see `Lab.node_with`."""
    cause: Callable[[Lab, str], object]
    kinds: tuple[str, ...]
    """The acceptable values of `IncidentKind`. There are two if the result depends on a race."""
    trigger: str
    user: str = ""


def _fault_until_reset(name: str) -> Callable[[Lab, str], None]:
    def cause(lab: Lab, node: str) -> None:
        with lab.fault(name, node), lab.until_reset(node):
            pass

    return cause


def _script_until_reset(script: str) -> Callable[[Lab, str], None]:
    def cause(lab: Lab, node: str) -> None:
        with lab.until_reset(node):
            lab.run(node, script)

    return cause


def _script(script: str, wait: float = 15) -> Callable[[Lab, str], None]:
    def cause(lab: Lab, node: str) -> None:
        lab.run(node, script)
        time.sleep(wait)

    return cause


def _ports_down(lab: Lab, node: str) -> None:
    with lab.until_reset(node):
        lab.switch_ports(node, "down")
        time.sleep(14)
        lab.switch_ports(node, "up")


def _power_cut(lab: Lab, node: str) -> None:
    with lab.until_reset(node):
        lab.cut_power(node)
    time.sleep(20)


def _powered_off(lab: Lab, node: str) -> None:
    with lab.fault("node-off", node):
        time.sleep(40)


def _fence_request(lab: Lab, node: str) -> None:
    with lab.until_reset(node):
        lab.run(lab.peer_of(node), f"{SUDO} stonith_admin --reboot {node}")


def _false_confirmation(lab: Lab, node: str) -> None:
    lab.run(lab.peer_of(node), f"{SUDO} stonith_admin --confirm {node}")
    time.sleep(20)
    lab.run(node, "systemctl start corosync pacemaker")


def _fencing_fails(lab: Lab, node: str) -> None:
    with lab.fault("fencing-fails", node):
        time.sleep(25)
    time.sleep(20)


def _pause_without_fencing(lab: Lab, node: str) -> None:
    with lab.without_fencing():
        lab.run(node, "kill -STOP $(pidof corosync); sleep 14; kill -CONT $(pidof corosync)")
        time.sleep(10)


def _cut_off_without_fencing(lab: Lab, node: str) -> None:
    with lab.without_fencing(), lab.fault("security-group", node):
        time.sleep(20)


def _short_cut(lab: Lab, node: str) -> None:
    lab.switch_ports(node, "down")
    time.sleep(4.2)
    lab.switch_ports(node, "up")
    time.sleep(20)


def _corotui_restart(lab: Lab, node: str) -> None:
    lab.corotui("restart", node, "--allow-pacemaker")


def _volatile_journal(lab: Lab, node: str) -> None:
    """Log only to memory until the next boot. Syslog and pacemaker.log are switched off in the same way."""
    lab.run(node, "systemctl stop syslog.socket rsyslog; journalctl --relinquish-var; sleep 20")
    with lab.until_reset(node):
        lab.run(node, "kill -STOP $(pidof corosync)")


_KILL_DB = "rm /run/Dummy-db.state"
# Practice nodes have no kernel log.
_OUT_OF_MEMORY = """\
pid=$(pidof corosync)
logger -p kern.err -t kernel "Out of memory: Killed process $pid (corosync) total-vm:563012kB, anon-rss:131072kB"
kill -KILL $pid"""
_STOP_AND_START = f"{SUDO} systemctl stop pacemaker corosync; sleep 20; {SUDO} systemctl start pacemaker"
FENCED = ("fenced",)

CASES = (
    Case("cut off", "db", _fault_until_reset("security-group"), FENCED, "network"),
    Case("stop fails", "db", _script_until_reset(f"touch /run/fail-stop; {_KILL_DB}"), FENCED, "stop-failed"),
    Case("corosync frozen on the DC", "dc", _script_until_reset("kill -STOP $(pidof corosync)"), FENCED, "silent"),
    Case("corosync killed", "db", _script_until_reset("kill -KILL $(pidof corosync)"), FENCED, "daemon-died"),
    Case(
        "corosync restarted",
        "db",
        _script(f"{SUDO} systemctl restart corosync"),
        ("planned-restart",),
        "administrator",
        "ec2-user",
    ),
    Case("switch ports down", "pg", _ports_down, FENCED, "network"),
    Case("resource dies", "db", _script(_KILL_DB), ("resource-failed",), "resource-failed"),
    Case("out of memory", "vip", _script_until_reset(_OUT_OF_MEMORY), FENCED, "out-of-memory"),
    Case(
        "reboot",
        "db",
        _script_until_reset(f"{SUDO} systemctl reboot"),
        ("planned-reboot",),
        "administrator",
        "ec2-user",
    ),
    Case("fencing on request", "db", _fence_request, FENCED, "fence-request", "ec2-user"),
    Case("power cut", "pg", _power_cut, ("fenced", "unexpected-reboot"), "silent"),
    Case("pause, fencing disabled", "db", _pause_without_fencing, ("node-lost",), "pause"),
    Case("stop hangs", "db", _script_until_reset(f"touch /run/hang-stop; {_KILL_DB}"), FENCED, "stop-failed"),
    Case("fence device fails", "db", _fencing_fails, ("fencing-failed", "fenced"), "network"),
    Case("promoted instance dies", "pg", _script("rm /run/Stateful-pg.state"), ("resource-failed",), "resource-failed"),
    Case("DC cut off by its firewall", "dc", _fault_until_reset("host-firewall-out"), FENCED, "network"),
    Case(
        "controller killed",
        "other",
        _script("kill -KILL $(pidof pacemaker-controld)", wait=30),
        ("fenced", "daemon-failed"),
        "daemon-died",
    ),
    Case("running node confirmed as down", "other", _false_confirmation, FENCED, "fence-request", "ec2-user"),
    Case("short interruption", "other", _short_cut, ("token-lost", "fenced"), "network"),
    Case("powered off", "db", _powered_off, FENCED, "silent"),
    Case("cut off, fencing disabled", "db", _cut_off_without_fencing, ("node-lost",), "network"),
    Case("stopped and started", "pg", _script(_STOP_AND_START), ("planned-restart",), "administrator", "ec2-user"),
    Case("restart by corotui", "db", _corotui_restart, ("planned-restart",), "administrator", "ec2-user"),
    Case("frozen, log in memory only", "db", _volatile_journal, FENCED, "silent"),
)


def _removed_by_peer(lab: Lab, node: str) -> None:
    with lab.until_reset(node):
        lab.run(lab.peer_of(node), f"{SUDO} corosync-cfgtool -k {NODES.index(node) + 1}")


def _firewall_mistake(lab: Lab, node: str) -> None:
    rules = "table inet mistake { chain input { type filter hook input priority 0; meta l4proto udp drop; }; }"
    with lab.until_reset(node):
        lab.run(node, f"echo '{rules}' >/tmp/rules; {SUDO} nft -f /tmp/rules")
    lab.run(node, "nft delete table inet mistake")


def _forced_reboot(lab: Lab, node: str) -> None:
    with lab.until_reset(node):
        lab.run(node, f"{SUDO} systemctl reboot --force --force")
    time.sleep(20)


# These cases were written after the analysis was finished.
LATER_CASES = (
    Case(
        "resource dies and cannot restart",
        "db",
        _script(f"touch /run/fail-start; {_KILL_DB}; sleep 20; rm /run/fail-start", wait=5),
        ("resource-failed",),
        "resource-failed",
    ),
    Case("removed by another node", "db", _removed_by_peer, FENCED, "daemon-died", "ec2-user"),
    Case(
        "stop fails during a planned stop",
        "db",
        _script_until_reset(f"touch /run/fail-stop; {SUDO} systemctl stop --no-block pacemaker"),
        FENCED,
        "stop-failed",
    ),
    Case("firewall mistake", "pg", _firewall_mistake, FENCED, "network", "ec2-user"),
    Case("forced reboot", "db", _forced_reboot, ("fenced", "unexpected-reboot"), "administrator", "ec2-user"),
)
