"""Disasters for a PostgreSQL practice cluster with BMCs and without the automatic repair."""

import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from corotui.practice import PracticeCluster, Shape, lifecycle, network, nspawn, postgresql, power, writes
from corotui.practice.lifecycle import load_running
from tests.support.nodes.failover import add_bmcs
from tests.support.nodes.following import Operator, Step
from tests.support.nodes.postgresql import Database, output_of, wait_until
from tests.support.nodes.ring_setup import inside

DATA = "/var/lib/postgresql/data"
_SETTINGS = "/etc/postgresql/practice.conf"
_AS_POSTGRES = "cd /; runuser -u postgres --"
_BLOCK = "nft 'table inet stale { chain input { type filter hook input priority 0; tcp sport 5432 drop; }; }'"
_ATTRIBUTION = 90.0  # seconds after a step in which a fencing of its node counts as its effect
_STARTS = ("daemon-stopped", "pacemaker-stopped", "repair-hold")


class Site:
    """The machines, their power and the people who can touch them."""

    def __init__(self, practice: PracticeCluster) -> None:
        self.practice = practice
        self.database = Database(practice)
        self.nodes = self.database.nodes
        self.dead: set[str] = set()
        """The machines that cannot be repaired while clients are waiting."""
        self._record = load_running(practice.name)

    def psql(self, node: str, *statements: str) -> None:
        options = " ".join(f'-c "{statement}"' for statement in statements)
        inside(self.practice, node, f"{_AS_POSTGRES} {postgresql.PSQL} {options}")

    def volume(self, node: str) -> Path:
        return Path(self._record.resources_of(node).root, DATA.lstrip("/"))

    def beside(self, node: str, *words: str | Path) -> None:
        """Run a command with the mounts of a node that is off. Its oldest process is the one that boots it."""
        processes = Path(self._record.resources_of(node).cgroups[0]).rglob("cgroup.procs")
        pids = ",".join(pid for path in processes for pid in path.read_text().split())
        oldest = subprocess.check_output(["ps", "-o", "pid=", "--sort=start_time", "-p", pids], text=True).split()[0]
        subprocess.run(["nsenter", "--target", oldest, "--mount", *words], check=True)

    def switch(self, nodes: Sequence[str], *words: str) -> None:
        switches = [power.folder(self._record, node) / power.SWITCH for node in nodes]
        for process in [subprocess.Popen(["sh", switch, "set", *words]) for switch in switches]:
            process.wait()

    def power_on(self, nodes: Sequence[str]) -> None:
        self.switch(nodes, "power", "1")
        nspawn.wait_for_ssh(self._record, list(nodes))

    def destroy(self, nodes: Sequence[str]) -> None:
        """Cut the power of these nodes and of their BMCs."""
        self.dead.update(nodes)
        for node in nodes:
            address = self.practice.node(node).bmc
            rule = f"chain input {{ type filter hook input priority 0; iifname != lo ip daddr {address} drop; }};"
            subprocess.run(["nft", f"table ip {self._table(node)} {{ {rule} }}"], check=True)
        self.switch(nodes, "power", "0")

    def revive(self) -> None:
        """Give the BMCs their power back. `practice heal` would also start the daemons."""
        for node in self.dead:
            network.remove_table("ip", self._table(node))
        self.dead.clear()

    def _table(self, node: str) -> str:
        return network.fault_table(self._record, "bmc-silent", node)

    def work(self, step: dict) -> bool:
        """Do a manual step that has no command. Return False if it is impossible."""
        title = step["remedies"][0]["title"]
        if step["code"] == "data-disk-full":
            inside(self.practice, step["remedies"][0]["node"], f"rm -f {DATA}/filler")
            return True
        if "power on" not in title or (self.dead and step["has_alternative"]):
            return False
        if self.dead and not self.database.has_written_since(time.time() - 10):
            return False
        self.revive()
        self.power_on([node for node in self.nodes if node in title][:1])
        return True

    def lost_writes(self, since: float) -> int | None:
        """Return how many writes that were acknowledged after a time are missing, or None without a primary."""
        lost = writes.lost_writes(self._record, [write for write in self.database.writes() if write.ended > since])
        return None if lost is None else len(lost)

    def fencings(self, since: float) -> list[dict]:
        line = [sys.executable, "-m", "corotui", "why", str(self.practice.directory), "--json"]
        report = json.loads(subprocess.run(line, capture_output=True, check=False).stdout)
        found = [item for incident in report["incidents"] for item in incident["fencings"]]
        return [item for item in found if item["at"] > since and item["outcome"] == "succeeded"]


def _use_small_volumes(site: Site) -> None:
    """Give each database a file system of its own, which survives a power cut and is a mount point."""
    site.switch(site.nodes, "power", "0")
    # The working directory still shows the files that the mount hides.
    script = 'cd "$1" && mount -t tmpfs -o size=250m tmpfs "$1" && tar --numeric-owner -c . | tar -xC "$1"'
    for node in site.nodes:
        site.beside(node, "sh", "-c", script, "sh", site.volume(node))
    site.power_on(site.nodes)


@contextmanager
def open_site(name: str, nodes: int, release: str, *, is_synchronous: bool, starts_at_boot: bool) -> Iterator[Site]:
    """Start a cluster with fencing and fsync, and remove it afterwards."""
    shape = Shape(nodes, postgresql=True, bmc=True, no_repair=True, release=release)
    with ExitStack() as stack:
        stack.callback(lifecycle.down, name)
        site = Site(lifecycle.up(name, shape))
        stack.callback(site.revive)
        _use_small_volumes(site)
        names = "'ANY 1 (*)'" if is_synchronous else "''"
        for node in site.nodes:
            inside(
                site.practice, node, f"cat >>{_SETTINGS}", stdin=f"fsync = on\nsynchronous_standby_names = {names}\n"
            )
        line = [sys.executable, "-m", "corotui", "apply", str(site.practice.directory), "--yes"]
        subprocess.run(line, check=True, capture_output=True)
        site.database.wait_until_ready()
        add_bmcs(site.practice)
        for node in () if starts_at_boot else site.nodes:
            inside(site.practice, node, "systemctl disable corosync pacemaker")
        yield site


def primary_crashes(site: Site) -> None:
    primary = site.database.primary()
    site.switch([primary], "reset", "1")
    time.sleep(10)


def node_and_bmc_dead(site: Site) -> None:
    site.destroy([site.database.primary()])
    time.sleep(10)


def _power_cut(site: Site, returning: Sequence[str]) -> None:
    site.switch(site.nodes, "power", "0")
    site.destroy([node for node in site.nodes if node not in returning])
    site.power_on(returning)


def all_return(site: Site) -> None:
    _power_cut(site, site.nodes)


def current_returns(site: Site) -> None:
    _power_cut(site, [site.database.primary()])


def stale_returns(site: Site) -> None:
    stale = site.database.standbys()[0]
    inside(site.practice, stale, _BLOCK)
    time.sleep(8)
    _power_cut(site, [stale])
    inside(site.practice, stale, "nft delete table inet stale")  # a real power cut would have removed it


def majority_lost(site: Site) -> None:
    """With two nodes, this is the loss of the standby."""
    standbys = site.database.standbys()
    site.destroy(standbys if len(site.nodes) == 2 else [site.database.primary(), standbys[0]])
    time.sleep(10)


def stop_fails(site: Site) -> None:
    """pg_ctl cannot stop a server without its PID file."""
    primary = site.database.primary()
    inside(site.practice, primary, f"rm {DATA}/postmaster.pid; crm_resource --fail -r pgsqld -N {primary}")
    wait_until(lambda: not output_of(site.practice, primary, "pgrep -x postgres"), "the fencing")


def standby_diverges(site: Site) -> None:
    """Someone promotes a standby by hand. Pacemaker restarts one of the two primaries as a standby."""
    standby = site.database.standbys()[0]
    site.psql(standby, "SELECT pg_promote()", "CHECKPOINT")
    wait_until(lambda: len(site.database.standbys()) == len(site.nodes) - 1, "the restart of a primary")


def disk_fills(site: Site) -> None:
    primary = site.database.primary()
    output_of(site.practice, primary, f"head -c 300M /dev/zero >{DATA}/filler")
    statement = "INSERT INTO writes SELECT -n FROM generate_series(1, 200000) n"
    output_of(site.practice, primary, f'{_AS_POSTGRES} {postgresql.PSQL} -c "{statement}"')
    time.sleep(10)


DISASTERS: Mapping[str, Callable[[Site], None]] = {
    disaster.__name__.replace("_", "-"): disaster
    for disaster in (
        primary_crashes,
        node_and_bmc_dead,
        all_return,
        current_returns,
        stale_returns,
        majority_lost,
        stop_fails,
        standby_diverges,
        disk_fills,
    )
}


def recover(site: Site, name: str, *, limit: float = 600.0, transcript: Path | None = None) -> dict:
    """Cause a disaster, follow the doctor, and judge the result by the database and its client."""
    began = time.time()
    unavoidable: list[int] = []

    def note_loss() -> None:
        """What Pacemaker's own failover has lost is not the effect of a step."""
        if not operator.steps:
            unavoidable.append(site.lost_writes(began - 5) or 0)

    operator = Operator(site.practice, site.work, note_loss, transcript)
    DISASTERS[name](site)
    is_healthy = operator.follow(limit)
    if is_healthy:
        site.database.wait_until_ready(limit=60)
    lost = site.lost_writes(began - 5) or 0
    has_warned = any("data-loss" in step.risks for step in operator.steps)
    return {
        "disaster": name,
        "healthy": is_healthy,
        **verdict(site, operator, began),
        "outage_s": round(site.database.outage(began, time.time())),
        "lost_writes": lost,
        "unannounced_losses": 0 if has_warned else lost - max(unavoidable, default=lost),
    }


def verdict(site: Site, operator: Operator, began: float) -> dict:
    """Return the part of a result that does not depend on the database."""
    fencings = site.fencings(began)
    return {
        "seconds": round(time.time() - began),
        "steps": [[step.title, *step.risks, *filter(None, [step.error])] for step in operator.steps],
        "fencings": len(fencings),
        "unannounced_fencings": sum(_is_unannounced(fencing, operator.steps) for fencing in fencings),
    }


def _is_unannounced(fencing: dict, steps: Sequence[Step]) -> bool:
    """True if the last step before a fencing has started something, and did not name that risk."""
    earlier = [step for step in steps if 0 < fencing["at"] - step.at < _ATTRIBUTION]
    if not earlier:
        return False
    last = earlier[-1]
    has_started = last.code in _STARTS or "power on" in last.title
    return has_started and "reset" not in last.risks
