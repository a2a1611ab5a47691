"""The replies to corotui's queries of daemons, in the formats that tests/fixtures/ has recorded."""

import hashlib
import json
import re
import time
from pathlib import Path

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from tests.support.fake_shell import Reply
from tests.support.pings import ping_output
from tests.support.simulation import corosync, tools
from tests.support.simulation.agents import MONITOR_CODES
from tests.support.simulation.clock import EPOCH
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.controller import WATCHDOG_SECONDS
from tests.support.simulation.node import COROSYNC, PACEMAKER, PROMOTED, QDEVICE, SimulatedNode
from tests.support.simulation.programs import NOT_CONNECTED
from tests.support.stored_data import PLAIN_LAYOUT

Sections = dict[str, str | tuple[int, str]]
"""The text of each section of a framed script, with the exit code unless that is 0."""

BROKEN_FILE = "/etc/broken"
_FIXTURES = Path(__file__).parents[2] / "fixtures"
_FACTS = dict(
    re.findall(r"(?s)MARK begin (\S+)\n(.*?)\nMARK end", (_FIXTURES / "facts/debian12-ring-firewall.txt").read_text())
)
_DEVICE = {
    name: text for name, (_, text) in json.loads((_FIXTURES / "qdevice/healthy.json").read_text())["node1"].items()
}
_POSTGRESQL = json.loads((_FIXTURES / "replication/postgresql.json").read_text())["healthy"]
_MAC_ADDRESS = re.compile(r"\b((?!00:00|ff:ff)(?:[0-9a-f]{2}:){5})[0-9a-f]{2}\b")
_NOT_RUNNING = (1, "corosync is not running as root, so the tool was skipped (CS_ERR_LIBRARY)")
_FEATURES = "Pacemaker 2.1.5 (Build: a3f44794f94)\n Supporting v3.16.2: systemd"
_INSTALLED_AT = int(EPOCH) - 86_400
_METADATA = """<resource-agent name="fence_ipmilan"><parameters>
<parameter name="action"><content type="string" default="reboot"/></parameter>
<parameter name="ip"/><parameter name="username"/><parameter name="password"/><parameter name="password_script"/>
<parameter name="plug"/><parameter name="port_as_ip"><content type="boolean"/></parameter></parameters><actions>
<action name="on"/><action name="off"/><action name="reboot"/><action name="status"/><action name="monitor"/>
</actions></resource-agent>"""


def addresses(number: int) -> tuple[str, str]:
    """Return a node's address on each link. The simulation never opens a socket."""
    return f"192.0.2.{number}", f"198.51.100.{number}"


def bmc_address(number: int) -> str:
    return f"203.0.113.{number}"


class Queries:
    """Each public method answers the script of its name."""

    def __init__(self, cluster: SimulatedCluster, node: SimulatedNode, stdin: bytes) -> None:
        self._cluster = cluster
        self._node = node
        self._stdin = stdin
        self._now = cluster.clock.unix_time
        self._version = cluster.pacemaker.version

    def facts(self, *names: str) -> Sections:
        node = self._node
        first, second = addresses(node.number)
        sections = {name: _FACTS[name] for name in ("release", "programs", "packages", "disks")}
        interfaces = _MAC_ADDRESS.sub(rf"\g<1>{node.number:02x}", _FACTS["addresses"])
        resolved = ""
        for position, name in enumerate((node.name, *names)):
            address = addresses(self._cluster.nodes[name].number)[0] if name in self._cluster.nodes else name
            resolved += f"{position} {address} STREAM {name}\n"
        return sections | {
            "begin": f"{self._now:.9f}",
            "version": _FACTS["version"].replace("/usr/sbin/", "/stubs/"),
            "who": _FACTS["who"].replace("node1", node.name),
            "addresses": interfaces.replace("10.77.4.1/", f"{first}/").replace("10.78.4.1/", f"{second}/"),
            "names": f"{resolved}fqdn {node.name}",
            "service": self._service(),
            "processes": self._processes(),
            "conf": (node.read(CONF_PATH) or b"").decode(),
            "conf-file": self._stat(CONF_PATH),
            "authkey": self._stat(AUTHKEY_PATH),
            "synchronised": "System clock synchronized: yes",
            "end": f"{self._now:.9f}",
        }

    def basics(self) -> Sections:
        return {name: text for name, text in self.facts().items() if name in ("who", "version")}

    def service_check(self, service: str, *_: str) -> Reply:
        """The request passes on a node that provides the service, unless that node has the file BROKEN_FILE."""
        if BROKEN_FILE in self._node.files:
            return Reply(b"cannot store the order of alice@example.org\n", stderr=b"exit 22\n")
        is_serving = self._node.name in self._cluster.hosts(service) and service not in self._cluster.down_since
        if not is_serving:
            return Reply(b"curl: (7) Failed to connect\n", stderr=b"exit 7\n")
        return Reply(stderr=b"timeout\n" if service in self._cluster.hanging_since else b"exit 0\n")

    def replication(self, resource: str) -> Reply:
        role = self._node.roles.get(resource)
        if role is None:
            return Reply(b"2\0psql: error: connection to server failed\0")
        server = _POSTGRESQL["node2"]
        if self._node.data is not None and not self._is_streaming(resource):
            server = server | {"silence": None}
        if role == PROMOTED:
            sender = _POSTGRESQL["node1"]["senders"][0]
            senders = [sender | {"name": node.name} for node in self._cluster.standbys_of(self._node, resource)]
            server = _POSTGRESQL["node1"] | {"senders": senders}
        return Reply(f"0\0{json.dumps(server)}\0".encode())

    def _is_streaming(self, resource: str) -> bool:
        primaries = [node for node in self._cluster.nodes.values() if node.roles.get(resource) == PROMOTED]
        return any(self._node in self._cluster.standbys_of(primary, resource) for primary in primaries)

    def stored_data(self, resource: str, *_paths: str) -> Sections:
        node = self._node
        return {"jobs": "", f"data-{resource}": node.data.text() if node.data else node.stored_data or (1, "")}

    def data_layout(self, *_: str) -> Sections:
        return {"layout": PLAIN_LAYOUT}

    def _stat(self, path: str) -> str:
        mode, content = self._node.files.get(path, (0, None))
        return "" if content is None else f"stat {len(content)} {mode:o} root root\n{self._sum(path)}  -"

    def _sum(self, path: str) -> str:
        content = self._node.read(path)
        return "-" if content is None else hashlib.sha256(content).hexdigest()

    def _unit(self, unit: str) -> str:
        state = "active\nSubState=running" if unit in self._node.units else "inactive\nSubState=dead"
        boot = "enabled" if self._node.is_enabled(unit) else "disabled"
        pid = len(unit) if unit in self._node.units else 0
        return f"MainPID={pid}\nResult=success\nLoadState=loaded\nActiveState={state}\nUnitFileState={boot}\n\n"

    def _service(self) -> str:
        return f"Manager=systemd\n{self._unit(COROSYNC)}{self._unit(PACEMAKER) if self._node.stored_cib else ''}"

    def _processes(self) -> str:
        lines = ""
        for unit, program in ((COROSYNC, "corosync"), (PACEMAKER, "pacemakerd")):
            if unit in self._node.units:
                since = EPOCH + self._node.units[unit]
                lines += f"{program} {len(unit)} S 1 since={since:.0f} policy=2 in= /usr/sbin/{program}\n"
        return lines

    def snapshot(self, _id: str, conf: str, key: str, *directories: str) -> Sections:
        node = self._node
        paths = (conf, f"{conf}.corotui-previous", key, f"{key}.corotui-previous")
        return {
            "sums": "".join(f"sum {path} {self._sum(path)}\n" for path in paths),
            "missing": "\n".join(path for path in directories if path not in node.files),
            "key": f"file 256 8100 0 0 {_INSTALLED_AT} {_INSTALLED_AT}" if key in node.files else "",
            "conf": (node.read(conf) or b"").decode(),
            "conf-stat": f"644 0 0 {_INSTALLED_AT}" if conf in node.files else (1, ""),
            "service": self._service(),
            "quorum": self._quorum(),
            **({"pacemaker-disabled": ""} if "/etc/corosync/pacemaker.corotui-was-enabled" in node.files else {}),
            **self.map(),
            **self.stack(),
        }

    def stack(self) -> Sections:
        node = self._node
        sections: Sections = {"processes": self._processes()}
        if self._cluster.has_sbd and node.is_enabled("sbd"):
            state = "active\nRunning=yes" if COROSYNC in node.units else "inactive"
            sections["sbd"] = (
                f"File=/etc/default/sbd\nSBD_WATCHDOG_TIMEOUT={WATCHDOG_SECONDS:.0f}\nSBD_SYNC_RESOURCE_STARTUP=yes\n"
                f"TimeoutStartUSec=1min 30s\nUnitFileState=enabled\nActiveState={state}"
            )
        if PACEMAKER in node.units:
            sections["cib"] = self._cluster.cib.xml(with_status=False)
            sections |= {"pacemaker-name": node.name, "pacemaker-status": self._status()}
        elif node.stored_cib:
            sections["cib"] = node.stored_cib
        return sections

    def map(self) -> Sections:
        node = self._node
        if COROSYNC not in node.units:
            return {"cmap": _NOT_RUNNING}
        settings = corosync.settings_of(node.loaded_conf)
        values = dict(settings.cmap)
        token = int(values.get("totem.token", 3000)) + 650 * max(len(settings.names) - 2, 0)
        values["runtime.config.totem.token"] = token
        values["runtime.config.totem.consensus"] = token * 6 // 5
        values["runtime.votequorum.this_node_id"] = node.number
        if node.name in settings.names:
            values["nodelist.local_node_pos"] = settings.names.index(node.name)
        for member in map(self._cluster.nodes.get, node.members):
            version = corosync.settings_of(member.loaded_conf).cmap["totem.config_version"]
            values[f"runtime.members.{member.number}.config_version"] = version
            values[f"runtime.members.{member.number}.status"] = "joined"
        return {"cmap": "".join(f"{key} (str) = {value}\n" for key, value in values.items())}

    def ring(self, without_links: str = "") -> Sections:
        sections = {"version": "Corosync Cluster Engine, version '3.1.7'", **self.map(), "quorumtool": self._quorum()}
        if not without_links:
            sections["stats"] = self._links()
        return sections | self.change_state() | ({"pacemaker": ""} if self._cluster.services else {})

    def change_state(self) -> Sections:
        record = self._node.records.get("record")
        return {"change": f"record {record}" if record else ""}

    def change_progress(self, change_id: str) -> Reply:
        content = self._node.records.get(f"{change_id}.progress")
        return Reply(exit_code=1) if content is None else Reply(content.encode())

    def _links(self) -> str | tuple[int, str]:
        node = self._node
        if COROSYNC not in node.units:
            return _NOT_RUNNING
        settings = corosync.settings_of(node.loaded_conf)
        lines = ""
        for peer in map(self._cluster.nodes.get, settings.names):
            for link in settings.links:
                key = f"stats.knet.node{peer.number}.link{link}"
                is_connected = peer is node or corosync.is_linked(node, peer, link)
                lines += f"{key}.enabled (u8) = 1\n{key}.connected (u8) = {is_connected:d}\n"
        return lines

    def _quorum(self) -> str | tuple[int, str]:
        node = self._node
        if COROSYNC not in node.units:
            return _NOT_RUNNING
        nodes = list(self._cluster.nodes.values())
        settings = corosync.settings_of(node.loaded_conf)
        votes = corosync.device_votes(node, nodes)
        expected = corosync.expected_votes(node)
        flags = {
            "2Node WaitForAll": settings.is_two_node,
            "Quorate": node.is_quorate,
            "AutoTieBreaker": settings.has_tie_breaker,
            "Qdevice": QDEVICE in node.units,
        }
        rows = f"    Nodeid      Votes {'   Qdevice ' if settings.device_votes else ''}Name\n"
        for member in map(self._cluster.nodes.get, node.members):
            state = "A,V,NMW " if corosync.device_votes(member, nodes) else "A,NV,NMW "
            if QDEVICE not in member.units:
                state = "NR " if settings.device_votes else ""
            rows += f"{member.number:10} {1 + member.extra_votes} {state}{addresses(member.number)[0]}"
            rows += " (local)\n" if member is node else "\n"
        if settings.device_votes:
            rows += f"         0 {votes} Qdevice{'' if votes else f' (votes {settings.device_votes})'}\n"
        return 0 if node.is_quorate else 2, (
            f"Quorum information\nQuorum provider:  corosync_votequorum\nNodes: {len(node.members)}\n"
            f"Node ID: {node.number}\nRing ID: 1.{node.ring:x}\nQuorate: {'Yes' if node.is_quorate else 'No'}\n\n"
            f"Votequorum information\nExpected votes: {expected}\nHighest expected: {expected}\n"
            f"Total votes: {corosync.total_votes(node, nodes)}\nQuorum: {corosync.needed_votes(node)}\n"
            f"Flags: {' '.join(flag for flag, is_set in flags.items() if is_set)}\n\nMembership information\n{rows}"
        )

    def qdevice(self) -> Sections:
        node = self._node
        sections: Sections = {"device-unit": self._unit(QDEVICE), "device-clock": f"{self._now:.0f}", "device-keys": ""}
        if COROSYNC in node.units:
            sections["device-keys"] = "\n".join(re.findall(r"quorum\.device\..*", self.map()["cmap"]))
        if corosync.DEVICE_KEY in node.files:
            sections |= {name: _DEVICE[name].replace("=qdev", "=db") for name in ("device-certificate", "device-ca")}
        if corosync.reaches_device(node):
            status = _DEVICE["device-tool"].replace("qdev\n", "db\n")
            if not corosync.device_votes(node, list(self._cluster.nodes.values())):
                status = status.replace(" (cast vote)", "")
            sections |= {"device-tool": status, "device-reach": ""}
        return sections

    def qnetd(self, _cluster_name: str) -> Sections:
        unit = "LoadState=loaded\nActiveState=active\nUnitFileState=enabled"
        status = "TLS:\tSupported (client certificate required)"
        return {"unit": unit, "ca": _DEVICE["device-ca"], "status": status, "clients": ""}

    def qnetd_state(self, _cluster_name: str) -> Sections:
        nodes = list(self._cluster.nodes.values())
        clients = 'Cluster "db":\n'
        for node in filter(corosync.reaches_device, nodes):
            numbers = range(1, len(corosync.settings_of(node.loaded_conf).names) + 1)
            clients += (
                f"    Node ID {node.number}:\n        Client address:\t\t::ffff:{addresses(node.number)[0]}:40000\n"
                f"        Configured node list:\t{', '.join(map(str, numbers))}\n"
                f"        Vote:\t\t\tNo change ({'ACK' if corosync.device_votes(node, nodes) else 'NACK'})\n"
            )
        return {"unit": "LoadState=loaded\nActiveState=active", "clock": f"{self._now:.0f}", "clients": clients}

    def ping(self, *targets: str) -> Reply:
        answering = []
        for node in self._cluster.nodes.values():
            if node.is_on and node.site == self._node.site:
                answering += set(targets).intersection(addresses(node.number))
        return Reply(ping_output(targets, answering))

    def evidence(self) -> Sections:
        """Simulated nodes have no logs, and no faults of the system."""
        sections = self.qdevice()
        if "device-tool" in sections:
            for name, value in {
                "QNetd host": "arbiter:5403",
                "Algorithm": "Fifty-Fifty split",
                "TLS": "Supported",
            }.items():
                sections["device-tool"] = re.sub(f"(?m)^{name}:.*", f"{name}:\t{value}", sections["device-tool"])
        return sections

    def routes(self, *_: str) -> Reply:
        return Reply()

    def survey(self, *_: str) -> Sections:
        return {}

    last_errors = pacemaker_details = survey

    def _cib(self) -> str:
        return self._cluster.cib.xml(with_status=self._cluster.pacemaker.has_joined(self._node))

    def _status(self) -> str:
        events = ""
        for fencing in self._cluster.pacemaker.fencings:
            end = time.strftime("%Y-%m-%d %H:%M:%S.000000Z", time.gmtime(fencing.at))
            events += (
                f'<fence_event action="reboot" target="{fencing.target}" client="pacemaker-controld.606" '
                f'status="{fencing.state}" completed="{end}"/>'
            )
        status = tools.status(self._version, self._cib(), self._now)
        return status.replace("<status ", f"<fence_history>{events}</fence_history><status ")

    def pacemaker(self) -> Sections:
        if PACEMAKER not in self._node.units:
            return {"tools": "crm_mon\nresources" if self._node.stored_cib else ""}
        sections: Sections = {"tools": "crm_mon\nresources\nrunning", "status": self._status()}
        if self._cluster.pacemaker.has_joined(self._node):
            sections["cib"] = self._cib()
        return sections

    def fetch_cib(self, source: str) -> Reply:
        if PACEMAKER in self._node.units:
            return Reply(self._cib().encode())
        return Reply(exit_code=1) if source == "live" else Reply(self._node.stored_cib.encode())

    def fence_history(self) -> Reply:
        if PACEMAKER not in self._node.units:
            return Reply(exit_code=1)
        return Reply(f"{self._now:.0f}\n{self._status()}".encode())

    def simulate(self, _seconds: str) -> Reply:
        current, supposed, _ = self._stdin.decode().split("\n")
        after = tools.after_transition(self._version, supposed, self._now)
        if after is None:
            return Reply(exit_code=1)
        before = current and tools.status(self._version, current, self._now)
        graph = tools.graph(self._version, supposed, self._now)
        return Reply("\0".join((before, graph, tools.status(self._version, after, self._now), after)).encode())

    def runs_pacemaker(self) -> Reply:
        return self.runs_stack("pacemakerd")

    def runs_stack(self, *programs: str) -> Reply:
        return Reply(exit_code=int(any(program.removesuffix("d") not in self._node.units for program in programs)))

    def check_resource(self, resource: str, *_settings: str) -> Reply:
        if PACEMAKER not in self._node.units:
            return Reply(exit_code=NOT_CONNECTED)
        return Reply(exit_code=MONITOR_CODES[self._node.roles.get(resource)])

    def check_outside(self, resource: str, *_settings: str) -> Reply:
        return Reply(exit_code=MONITOR_CODES[self._node.roles.get(resource)])

    def resource_units(self, *units: str) -> Sections:
        return {"units": "".join(self._unit(unit.removesuffix(".service")) for unit in units)}

    def boot_state(self) -> Reply:
        node = self._node
        system = "stopping" if node.is_shutting_down else "running"
        return Reply(f"Boot={node.name}-{node.boots}\nMachine={node.name}\nKernel=6.1.0\nSystem={system}\n".encode())

    def packages(self) -> Reply:
        return Reply(b"corosync " + self._node.read("/var/lib/corosync-version"))

    def stack_versions(self, _tool: str = "") -> Sections:
        return {"installed": _FEATURES, "running": _FEATURES, "corosync": _FACTS["version"], "offers": ""}

    def command_state(self, *_: str) -> Reply:
        end = self._node.command_ends_at
        if end is None:
            return Reply(b"ended 0\n")
        return Reply(b"running 0\n" if self._cluster.clock.now < end else b"ended 0 0\n")

    def log_space(self) -> Reply:
        return Reply(b"4096 9000 5000 900 500\n")

    def new_node(self, watchdog: str, _disks: str, agents: str) -> Sections:
        return {"watchdog": watchdog and "present", "disks": "", "agents": agents.replace(" ", "\n")}

    def fencing(self, *peers: str) -> Sections:
        sections: Sections = {"disabled": "", "needrestart": ""}
        for position, peer in enumerate(peers):
            names = [name for name in self._cluster.cib.devices() if name.endswith(peer)]
            sections[f"devices-{position}"] = "\n".join((*names, f"{len(names)} fence devices found"))
        return sections

    def fence_metadata(self, _agent: str) -> Reply:
        return Reply(_METADATA.encode())

    def fence_query(self, _agent: str, _action: str) -> Sections:
        script = re.search(rb"password_script=(\S+)", self._stdin)
        if script and script[1].decode() not in self._node.files:
            return {"missing": "password_script"}
        for node in self._cluster.nodes.values():
            if f"ip={bmc_address(node.number)}\n".encode() not in self._stdin:
                continue
            if node.has_silent_bmc or node.site != self._node.site:
                return {"missing": "", "agent": (1, "ERROR: Connection timed out"), "secrets": ""}
            if node.is_broken:
                return {"missing": "", "agent": (2, "Status: OFF"), "secrets": ""}
        return {"missing": "", "agent": "Status: ON"}

    def journal(self, *_: str) -> Reply:
        """Simulated nodes keep no logs."""
        return Reply()

    recent_log = journal

    def logs(self, *_: str) -> Sections:
        return {"journal": ""}
