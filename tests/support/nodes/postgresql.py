"""Observe, break and repair the database of a practice cluster that was started with `postgresql=True`."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from xml.etree import ElementTree as ET

from corotui.errors import RefusedError
from corotui.practice import PracticeCluster, execute, heal, postgresql, writes
from corotui.practice.lifecycle import load_running
from corotui.practice.standbys import repair_standbys
from corotui.practice.writes import Write
from tests.support.nodes.ring_setup import inside

_START = "systemctl reset-failed corosync pacemaker; systemctl start --no-block corosync pacemaker"


def wait_until(condition: Callable[[], object], what: str, *, limit: float = 240.0, pause: float = 0.5) -> None:
    """Wait until `condition` returns a true value. Fail after `limit` seconds."""
    deadline = time.monotonic() + limit
    while not condition():
        assert time.monotonic() < deadline, f"waited {limit:g} s for {what}"
        time.sleep(pause)


def output_of(practice: PracticeCluster, node: str, script: str) -> str:
    """Return what a script prints, even if it fails, or "" if the node is powered off."""
    with suppress(RefusedError):
        return execute(practice.name, node, ["sh", "-c", script]).stdout.decode(errors="replace").strip()
    return ""


class Database:
    """The database of a practice cluster. All times are Unix times."""

    def __init__(self, practice: PracticeCluster) -> None:
        self.practice = practice
        self.nodes = [node.name for node in practice.nodes]
        self._record = load_running(practice.name)
        self.address = postgresql.virtual_address(self._record)

    def _query(self, node: str, statement: str) -> str:
        return output_of(self.practice, node, f'runuser -u postgres -- {postgresql.PSQL} -Atc "{statement}"')

    def roles(self) -> dict[str, str]:
        """Return "primary" or "standby" for each node on which PostgreSQL responds, whatever Pacemaker reports."""
        statement = "SELECT CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END"
        roles = {node: self._query(node, statement) for node in self.nodes}
        return {node: role for node, role in roles.items() if role}

    def primary(self) -> str:
        """Return the node of the primary. Fail unless there is exactly one."""
        (node,) = (node for node, role in self.roles().items() if role == "primary")
        return node

    def standbys(self) -> list[str]:
        return [node for node, role in self.roles().items() if role == "standby"]

    def address_holders(self) -> list[str]:
        """Return the running nodes that have the virtual IP, whatever Pacemaker reports."""
        return [node for node in self.nodes if output_of(self.practice, node, f"ip address show to {self.address}")]

    def crash(self, node: str) -> None:
        """Kill all processes of PostgreSQL on a node. Fail if there are none."""
        inside(self.practice, node, "pids=$(pgrep -x postgres); kill -9 $pids 2>/dev/null || true")

    def writes(self) -> list[Write]:
        """Return the client's log, oldest first."""
        return writes.read_writes(self._record)

    def failed_writes(self, start: float, end: float) -> list[Write]:
        return [write for write in self.writes() if not write.is_acknowledged and start <= write.ended <= end]

    def outage(self, start: float, end: float) -> float:
        """Return the longest time without an acknowledged write in a period. It is about 0.3 s without a failure."""
        return writes.longest_outage(self.writes(), start, end)

    def has_written_since(self, start: float) -> bool:
        return any(write.is_acknowledged and write.began > start for write in self.writes())

    def lost_writes(self) -> list[int]:
        """Return the numbers of the acknowledged writes that the primary lacks. Fail if no primary responds."""
        lost = writes.lost_writes(self._record, self.writes())
        assert lost is not None, "no primary responds"
        return lost

    def problem(self, nodes: Sequence[str] = ()) -> str:
        """Return why the database is not healthy on `nodes` (default: all), or "" if it is."""
        nodes = nodes or self.nodes
        began = time.time()
        status = output_of(self.practice, nodes[0], "crm_mon --output-as=xml")
        if not status.endswith("</pacemaker-result>"):
            return f"Pacemaker does not respond on {nodes[0]}"
        found = ET.fromstring(status)
        instances = found.findall(".//resource[@id='pgsqld'][@active='true'][@failed='false'][@managed='true']")
        if len(instances) != len(nodes) or found.find(".//resource[@pending]") is not None:
            return f"Pacemaker manages {len(instances)} instances, or an action is pending"
        primary = found.find(".//resource[@id='pgsqld'][@role='Promoted']/node")
        if primary is None:
            return "no instance is promoted"
        scores = [int(score.attrib["value"]) for score in found.iterfind(".//attribute[@name='master-pgsqld']")]
        if sum(score > 1 for score in scores) < len(nodes):
            return f"the promotion scores are {scores}"
        replicas = self._query(primary.attrib["name"], "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'")
        if len(replicas.split()) < len(nodes) - 1:
            return f"{len(replicas.split())} standbys replicate"
        if not self.has_written_since(began - 1):
            return "the client cannot write"
        return ""

    def wait_until_ready(self, nodes: Sequence[str] = (), *, limit: float = 240.0) -> None:
        """Wait until the client writes and every standby could take over. The cluster must have been formed."""
        deadline = time.monotonic() + limit
        while problem := self.problem(nodes):
            assert time.monotonic() < deadline, f"after {limit:g} s, {problem}"
            time.sleep(1)

    def restore(self, *, limit: float = 240.0) -> None:
        """Make the database healthy on all nodes without corotui, and clear its failures.

        This boots nodes, removes faults, starts the daemons and ends maintenance mode. All nodes must be in
        corosync.conf, and a journal of corotui is not touched.
        """
        heal(name=self.practice.name)
        deadline = time.monotonic() + limit
        first = self.nodes[0]
        while True:
            for node in self.nodes:
                output_of(self.practice, node, f"systemctl -q is-active pacemaker || {{ {_START}; }}")
            mode = "crm_attribute --name maintenance-mode"
            output_of(self.practice, first, f'[ "$({mode} --query --quiet)" != true ] || {mode} --delete')
            problem = self.problem()
            has_failures = "<failure " in output_of(self.practice, first, "crm_mon --output-as=xml")
            if not problem and not has_failures:
                return
            assert time.monotonic() < deadline, f"after {limit:g} s, {problem or 'failures remain'}"
            # A cleanup during a recovery would make Pacemaker start that recovery again.
            if has_failures and self._is_idle():
                output_of(self.practice, first, "timeout 30 crm_resource --cleanup")
            if problem and self._is_idle():
                repair_standbys(self._record)
            time.sleep(1)

    def _is_idle(self) -> bool:
        script = "crmadmin --timeout 3s --status $(crmadmin --timeout 3s --dc_lookup --quiet 2>&1) 2>&1"
        return "S_IDLE" in output_of(self.practice, self.nodes[0], script)
