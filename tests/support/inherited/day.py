"""An operator's tasks on an inherited cluster. Each compares corotui's word with crm_mon and with a client."""

from itertools import count
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui.practice import PracticeCluster
from tests.support.inherited.clusters import REMOTE, Setup
from tests.support.nodes.cli_runner import corotui, document
from tests.support.nodes.failover import ALLOWED, cases_of
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.reboots import Event, RebootResult, boot_ids, run_until
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.workloads import PASSWORD, Redis

_ALLOWED = ("--yes", "--allow-pacemaker")
_SETTLED = "crm_resource --wait --timeout=60s >/dev/null && "
_REPLICAS = f"REDISCLI_AUTH={PASSWORD} redis-cli info replication | grep -c state=online"


def short(name: str) -> str:
    return name.partition(".")[0]


def plan_in(result: RebootResult) -> Event:
    return [event for event in result.events if event.get("event") == "plan"][-1]


class Day:
    def __init__(self, practice: PracticeCluster, setup: Setup, folder: Path) -> None:
        self.practice = practice
        self.setup = setup
        self.directory = folder / "shop"
        self.members = [node.name for node in practice.nodes[: setup.members]]
        seed = practice.nodes[0]
        self.login = (f"{seed.user}@{seed.host}", "--key", str(practice.key), "--accept-new-host-keys")
        self._redis = Redis(practice)
        self._redis.pause = 0.1
        self._numbers = count()

    def crm_mon(self) -> ET.Element:
        return ET.fromstring(inside(self.practice, "node1", "crm_mon --output-as=xml --inactive"))

    def primary(self) -> str:
        """Return the machine on which Redis is promoted, or ""."""
        for resource in self.crm_mon().iter("resource"):
            if resource.get("role") in ("Master", "Promoted"):
                return short(resource.find("node").get("name"))
        return ""

    def wait_until_settled(self) -> None:
        def is_settled() -> bool:
            primary = self.primary()
            return bool(primary) and output_of(self.practice, primary, _SETTLED + _REPLICAS) == replicas

        replicas = str(len(self.members) - 1)
        wait_until(is_settled, "Redis with all replicas", pause=2)

    def compare_status(self, *target: str | Path) -> Event:
        self.wait_until_settled()
        status = document(corotui("status", *target, "--json"))
        shown = status["pacemaker"]
        real = self.crm_mon()
        online = {node.get("name") for node in real.iterfind("nodes/node[@online='true']")}
        assert online == {self.setup.node_name(node.name) for node in self.practice.nodes}
        assert {node["name"] for node in shown["nodes"] if node["state"] == "online"} == online
        places = {(item.get("id"), node.get("name")) for item in real.iter("resource") for node in item}
        assert {(item["name"], node) for item in shown["resources"] for node in item["nodes"]} == places
        assert [short(node) for item in shown["resources"] for node in item["promoted"]] == [self.primary()]
        return status

    def warnings(self, command: str, *target: str | Path) -> dict[str, str]:
        """Return the errors and warnings of a command, by code."""
        findings = document(corotui(command, *target, "--json"))["findings"]
        return {item["code"]: item["what"] for item in findings if item["severity"] in ("error", "warning")}

    def look_around(self) -> None:
        """Without a directory, the only fault is the missing fencing."""
        self.compare_status(*self.login)
        assert set(found := self.warnings("doctor", *self.login)) == {"fencing-off"}, found
        assert "fencing-off" in self.warnings("review", *self.login)

    def adopt(self) -> None:
        done = corotui("adopt", self.directory, *self.login)
        assert done.returncode == 0, done.stderr
        conf = inside(self.practice, "node1", "cat /etc/corosync/corosync.conf")
        assert (self.directory / "corosync.conf").read_text().strip() == conf

    def expect_health(self) -> None:
        status = self.compare_status(self.directory)
        assert status["health"]["state"] == "healthy", status["health"]
        assert not (found := self.warnings("status", self.directory)), found
        assert not (found := self.warnings("doctor", self.directory)), found

    def change(self, *words: str | Path) -> RebootResult:
        """Run a change under load. No write may be lost, and writes fail only if the plan has said so."""
        acknowledged: list[int] = []
        failed: list[int] = []
        with self._redis.writing(self._numbers, acknowledged, failed):
            result = run_until(*words)
            assert result.exit_code == 0, result.last
            self.wait_until_settled()
        stored = inside(self.practice, self.primary(), Redis.read_numbers).split()
        assert acknowledged
        assert set(acknowledged) <= set(map(int, stored))
        services = plan_in(result)["impact"]["services"]
        effects = {item["effect"] for item in services if item["service"] == "redis"}
        assert bool(failed) == bool(effects - {"keeps-running"}), (len(failed), services)
        return result

    def add_fencing(self) -> None:
        names = {short(self.setup.node_name(node.name)): node for node in self.practice.nodes}
        addresses = [f"{name}:ip={node.bmc}" for name, node in names.items()]
        login = ("username=admin", "lanplus=1", "--password-file", str(self.practice.bmc_password_file))
        self.change("fencing", "add", self.directory, "fence_ipmilan", *addresses, *login, "--yes")
        devices = self.crm_mon().iterfind("resources/resource[@resource_agent='stonith:fence_ipmilan']")
        assert {device.get("id") for device in devices} == {f"fence-ipmilan-{name}" for name in names}
        assert document(corotui("fencing", "status", self.directory, "--json"))["passed"]

    def review(self) -> None:
        """The cluster's only weakness is its single link."""
        assert set(found := self.warnings("review", self.directory)) <= {"single-link"}, found
        for outcome in document(corotui("review", self.directory, "--json"))["outcomes"]:
            if outcome["failure"]["is_race"]:  # the new devices favor the primary
                assert list(map(short, outcome["failure"]["survivors"])) == [self.primary()]

    def move(self) -> None:
        primary = self.primary()
        target = next(name for name in self.members if name != primary)
        self.change("move", self.directory, "redis", target, *_ALLOWED)
        assert self.primary() == target

    def restart(self) -> None:
        before = {name: inside(self.practice, name, "pidof corosync") for name in self.members}
        self.change("restart", self.directory, *_ALLOWED)
        assert all(inside(self.practice, name, "pidof corosync") != pid for name, pid in before.items())

    def reboot(self, *options: str) -> None:
        before = boot_ids(self.practice)
        result = self.change("reboot", self.directory, *options, *_ALLOWED)
        assert [name for name, boot in boot_ids(self.practice).items() if boot != before[name]] == self.members
        self._expect_remote_warning(result)

    def fail_over_and_ask_why(self) -> None:
        primary = self.primary()
        result = run_until("failover-test", self.directory, "--case", "isolate", *ALLOWED)
        assert result.exit_code == 0, result.last
        (case,) = cases_of(result)
        assert case["verdict"] == "as-predicted"
        self._expect_remote_warning(result)
        self.wait_until_settled()
        (fenced,) = case["predicted"]["nodes"]
        assert (self.primary() != primary) == (short(fenced) == primary)
        assert self._redis.write(next(self._numbers))
        incidents = document(corotui("why", self.directory, "--node", short(fenced), "--json"))["incidents"]
        fencings = [fencing for incident in incidents for fencing in incident["fencings"]]
        assert [item["target"] for item in fencings if item["outcome"] == "succeeded"] == [fenced]

    def fence_remote_node(self) -> None:
        machine = self.practice.nodes[-1].name
        before = boot_ids(self.practice)[machine]
        inside(self.practice, "node1", f"stonith_admin --reboot {REMOTE}")
        script = "cat /proc/sys/kernel/random/boot_id"
        wait_until(lambda: output_of(self.practice, machine, script) not in ("", before), "the remote node")
        incidents = document(corotui("why", self.directory, "--node", REMOTE, "--json"))["incidents"]
        assert [item["trigger"]["kind"] for item in incidents if item["fencings"]] == ["fence-request"]

    def _expect_remote_warning(self, result: RebootResult) -> None:
        assert any(REMOTE in warning for warning in plan_in(result)["warnings"]) == self.setup.has_remote_node
