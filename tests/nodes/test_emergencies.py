"""The doctor's emergency steps on real nodes: splits, and the repairs of PostgreSQL."""

import json
import os
import socket
import subprocess
import time
from dataclasses import replace

import pytest

from corotui import practice as practice_clusters
from corotui.practice import Shape, execute
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import with_functions
from corotui.stack.replication.client import Reply
from corotui.stack.replication.comparison import compare_copies
from corotui.stack.replication.layout import copy_obstacle, query_layout
from corotui.stack.replication.postgresql import PAF
from corotui.stack.replication.repair import copy_commands, kept_directory, resumption_command, suspension_command
from corotui.stack.replication.stored import Database, query_stored
from tests.support.nodes.cli_runner import corotui, printed_plan
from tests.support.nodes.disasters import open_site
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.postgres import virtual_address
from tests.support.nodes.postgresql import wait_until
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.shells import shells_to

pytestmark = pytest.mark.nodes

FLAGS = ("--yes", "--allow-pacemaker", "--allow-reset", "--allow-quorum-loss", "--allow-finding", "declared-dead")
ONLY_QNETD = """nft -f - <<RULES
table inet site {{
    chain input {{ type filter hook input priority -10; iif lo accept; ip saddr {{ {peers} }} accept; drop; }}
    chain output {{ type filter hook output priority -10; oif lo accept; ip daddr {{ {peers} }} accept; drop; }}
}}
RULES"""


def await_report(practice, is_ready) -> dict:
    deadline = time.monotonic() + 180
    while True:
        report = json.loads(corotui("doctor", practice.directory, "--json").stdout.splitlines()[-1])
        if report["next_step"] and "remedies" in report["next_step"] and is_ready(report["next_step"]):
            return report
        assert time.monotonic() < deadline, report


@pytest.mark.parametrize("size", [2, 4])
def test_site_that_keeps_the_vote_is_not_declared_dead_until_it_is_off(practice_factory, size):
    practice = practice_factory(nodes=size, bare=False, qnetd=True, pacemaker=True)
    names = [node.name for node in practice.nodes]
    far = practice.nodes[: size // 2]
    near = names[-1]
    for words in (("apply",), ("qdevice", "add", practice.qnetd.host)):
        done = corotui(*words, practice.directory, "--yes")
        assert done.returncode == 0, done.stderr
        running_resources(practice, near, names)  # a change is refused while Pacemaker is still starting
    inside(practice, near, "crm_attribute -n stonith-enabled -v false")
    for node in far:
        peers = ", ".join(machine.host for machine in (*far, practice.qnetd))
        inside(practice, node.name, ONLY_QNETD.format(peers=peers))

    step = await_report(practice, lambda step: "qnetd" in step["remedies"][0]["manual"])["next_step"]
    assert not step["has_alternative"]
    refused = corotui("doctor", practice.directory, "--fix", step["code"], *FLAGS)
    assert (refused.returncode, "qnetd" in refused.stderr) == (4, True), refused.stderr
    assert inside(practice, near, "corosync-quorumtool -s | grep -c 'Quorate: *No'") == "1"

    # While qnetd works, it gives its vote to the remaining half, and no fix is needed.
    inside(practice, practice.qnetd.name, "systemctl stop corosync-qnetd")
    for node in far:
        practice_clusters.inject("node-off", node.name, name=practice.name)
    step = await_report(practice, lambda step: step["has_alternative"])["next_step"]
    fixed = corotui("doctor", practice.directory, "--fix", step["code"], *FLAGS)
    assert running_resources(practice, near, names[size // 2 :])["db"] in names[size // 2 :], fixed.stderr


WEB = """cibadmin --replace --scope resources --xml-text '<resources><group id="web">
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="vip-options">
<nvpair id="vip-ip" name="ip" value="{address}"/></instance_attributes></primitive>
<primitive id="server" class="ocf" provider="pacemaker" type="Dummy"/></group></resources>'
crm_attribute -n stonith-enabled -v false; crm_attribute -n no-quorum-policy -v ignore; crm_resource --wait"""
CUT = "nft 'add table inet cut; add chain inet cut in { type filter hook input priority -10; udp dport 5405 drop; }'"


def known_mac(address: str) -> str:
    """Return the MAC address to which this machine, as a client, sends the packets for an address."""
    socket.create_connection((address, 22), timeout=5).close()
    return json.loads(subprocess.check_output(["ip", "-j", "neigh", "show", address]))[0]["lladdr"]


def test_split_without_fencing_ends_with_the_clients_on_the_remaining_node(practice_factory):
    practice = practice_factory(nodes=2, bare=False, pacemaker=True)
    assert corotui("apply", practice.directory, "--yes").returncode == 0
    running_resources(practice, "node1", ["node1", "node2"])
    address = virtual_address(practice)
    inside(practice, "node1", WEB.format(address=address))
    first = known_mac(address)
    keeper = next(node.name for node in practice.nodes if known_mac(node.host) == first)
    other = next(node.name for node in practice.nodes if node.name != keeper)
    inside(practice, other, CUT)
    wait_until(lambda: known_mac(address) != first, "the second Pacemaker to announce the address")

    report = await_report(practice, lambda step: step["code"] == "split-brain")
    assert "active-twice" in [reason["kind"] for reason in report["health"]["reasons"]]
    assert "address-twice" not in [finding["code"] for finding in report["findings"]]
    time.sleep(2)  # the agent repeats its announcement for a second
    stop = corotui("stop", practice.directory, other, "--allow-pacemaker", "--allow-quorum-loss", "--yes", "--json")
    assert stop.returncode == 0, stop.stderr
    assert printed_plan(stop)["impact"]["down_services"] == []
    wait_until(lambda: known_mac(address) == first, "the announcement", limit=5)

    # The remaining Pacemaker has not seen that stop. It may call the node unclean, but fences nothing.
    inside(practice, other, "systemctl start corosync; nft delete table inet cut")
    await_report(practice, lambda step: step["code"] == "pacemaker-stopped")
    fixed = corotui("doctor", practice.directory, "--fix", "next", "--yes", "--allow-pacemaker")
    assert fixed.returncode == 0, fixed.stderr
    assert inside(practice, keeper, "crm_mon -1 | grep -cF 'Online: [ node1 node2 ]'") == "1"


ONLY_REPLICATION = """nft -f - <<RULES
table inet site {
    chain input { type filter hook input priority -10; iif lo accept; tcp dport 5432 accept; drop; }
}
RULES"""


@pytest.mark.timeout(900)
def test_primary_that_still_replicates_is_not_declared_dead():
    with open_site(f"t{os.getpid()}-life", 2, "trixie", is_synchronous=False, starts_at_boot=False) as site:
        practice = site.practice
        primary = site.database.primary()
        practice_clusters.inject("bmc-silent", primary, name=practice.name)
        inside(practice, primary, ONLY_REPLICATION)
        step = await_report(practice, lambda step: "replicates" in step["remedies"][0]["manual"])["next_step"]
        assert not step["has_alternative"]
        assert corotui("doctor", practice.directory, "--fix", step["code"], *FLAGS).returncode == 4

        practice_clusters.inject("node-off", primary, name=practice.name)
        await_report(practice, lambda step: step["has_alternative"])


PROGRAMS = "/usr/local/lib/postgresql"
OLD = Database("db", "db-clone", "postgres", PROGRAMS, "/srv/pg/old data", "/srv/pg/old data", "/tmp", "5441")
PRIMARY = replace(OLD, data="/srv/pg/primary", settings="/srv/pg/primary", port="5440")
TWO_INSTANCES = f"""
cd /; PATH={PROGRAMS}:$PATH; old='{OLD.data}'
as() {{ runuser -u postgres -- "$@"; }}
install -d -o postgres /srv/pg
as initdb --no-sync --wal-segsize=1 {PRIMARY.data}
printf "port = 5440\\nunix_socket_directories = '/tmp'\\nfsync = off\\n" >>{PRIMARY.data}/postgresql.conf
as pg_ctl -D {PRIMARY.data} -l /srv/pg/log -w start
as pg_basebackup -h 127.0.0.1 -p 5440 -c fast -D "$old"
printf "port = 5441\\nprimary_conninfo = 'host=127.0.0.1 port=5440 user=postgres'\\n" >>"$old/postgresql.conf"
as pg_ctl -D "$old" -l /srv/pg/log -w start
as pg_ctl -D "$old" -m immediate stop
as psql -h /tmp -p 5440 -c 'CREATE TABLE newer AS SELECT generate_series(1, 1000)'
"""
REMOVAL = f"""
cd /; for data in /srv/pg/*/; do runuser -u postgres -- {PROGRAMS}/pg_ctl -D "$data" -m immediate stop || :; done
umount '{OLD.data}/pg_wal' || umount '{OLD.data}' || umount /srv/pg || :
rm -rf /srv/pg
"""
LAYOUTS = {
    "mounted pg_wal": 'mount --bind "$old/pg_wal" "$old/pg_wal"',
    "linked pg_wal": 'mv "$old/pg_wal" /srv/pg/wal; ln -s /srv/pg/wal "$old/pg_wal"',
    "conf.d": 'as mkdir "$old/conf.d"',
    "tablespace": "as mkdir /srv/pg/space; as psql -h /tmp -p 5440 -c \"CREATE TABLESPACE t LOCATION '/srv/pg/space'\"",
}


@pytest.fixture(scope="module")
def machine(possible):
    with shared_cluster("copy", Shape(nodes=2, postgresql=True)) as practice:
        yield practice


@pytest.fixture
def node(machine):
    yield machine
    inside(machine, "node1", REMOVAL)


async def examine(practice):
    """Return the files of the old instance and of the primary, and the obstacle of a copy."""
    async with shells_to(practice) as shells:
        databases = [OLD, replace(PRIMARY, resource="other")]
        old, primary = await query_stored(Shells(shells), databases, {"node1": "node1"})
        own, source = [await query_layout(shells["node1"], "postgres", item.data) for item in databases]
    assert None not in (own, source)
    return replace(old, layout=own), primary, copy_obstacle("node1", own, "node2", source)


def paste(practice, lines) -> list[int]:
    return [execute(practice.name, "node1", ["bash", "-c", line]).returncode for line in lines]


def sql(practice, port, statement) -> str:
    return inside(practice, "node1", f'cd /; runuser -u postgres -- psql -h /tmp -p {port} -Atc "{statement}"')


@pytest.mark.parametrize("layout", LAYOUTS)
async def test_layout_that_the_copy_would_damage_is_an_obstacle(node, layout):
    inside(node, "node1", TWO_INSTANCES + LAYOUTS[layout])
    *_, obstacle = await examine(node)
    assert obstacle is not None
    assert {"mounted": "mount point", "linked": "link"}.get(layout.split()[0], layout) in obstacle


async def test_too_little_space_is_an_obstacle(node):
    inside(node, "node1", f"mkdir /srv/pg; mount -t tmpfs -o size=100m tmpfs /srv/pg\n{TWO_INSTANCES}")
    *_, obstacle = await examine(node)
    assert "free" in obstacle


@pytest.mark.parametrize("layout", ["", 'mount --bind "$old" "$old"'], ids=["plain", "mount point"])
async def test_interrupted_copy_changes_nothing_and_can_be_repeated(node, layout):
    inside(node, "node1", TWO_INSTANCES + layout)
    old, _, obstacle = await examine(node)
    assert obstacle is None
    lines = copy_commands(old, "127.0.0.1")
    killed = (
        lines[1]
        .replace("runuser -u postgres --", "runuser -u postgres -- timeout 2")
        .replace("-c fast", "-c fast -r 1M")
    )
    assert [code == 0 for code in paste(node, (lines[0], killed, lines[2]))] == [True, False, False]
    assert replace((await examine(node))[0], layout=old.layout) == old

    assert paste(node, lines) == [0, 0, 0]
    start = f"cd /; runuser -u postgres -- {PROGRAMS}/pg_ctl -D '{OLD.data}' -l /srv/pg/log -w start"
    inside(node, "node1", f"test -f '{kept_directory(old)}/PG_VERSION'; {start}")
    assert sql(node, OLD.port, "SELECT count(*) FROM newer") == "1000"


async def test_resumed_replication_follows_a_later_edit_of_postgresql_conf(node):
    def edit(value):
        line = f"synchronous_standby_names = '{value}'"
        inside(node, "node1", f'echo "{line}" >>{PRIMARY.data}/postgresql.conf')
        sql(node, PRIMARY.port, "SELECT pg_reload_conf(), pg_sleep(0.5)")

    inside(node, "node1", TWO_INSTANCES)
    edit("first")
    assert paste(node, [suspension_command((await examine(node))[1])]) == [0]
    assert paste(node, [resumption_command((await examine(node))[1])]) == [0]
    edit("second")
    assert sql(node, PRIMARY.port, "SHOW synchronous_standby_names") == "second"


STANDBY = """
as pg_basebackup -h 127.0.0.1 -p 5440 -c fast -D /srv/pg/copy
rm -r "$old"; mv /srv/pg/copy "$old"; as touch "$old/standby.signal"
printf "port = 5441\\nprimary_conninfo = 'host=127.0.0.1 port=5440 user=postgres'\\n" >>"$old/postgresql.conf"
"""
CHECKPOINTS = """
for round in 1 2 3; do as psql -h /tmp -p 5440 -c 'TRUNCATE newer' -c 'SELECT pg_switch_wal()' -c CHECKPOINT; done
"""
FOLLOWS = 'as pg_ctl -D "$old" -l /srv/pg/log -w start; sleep 2; as pg_ctl -D "$old" -w stop'


@pytest.mark.parametrize("earlier", ["", FOLLOWS], ids=["new copy", "stopped standby"])
@pytest.mark.parametrize("later", ["", CHECKPOINTS], ids=["WAL kept", "WAL removed"])
async def test_files_and_servers_agree_whether_a_standby_can_catch_up(node, earlier, later):
    inside(node, "node1", TWO_INSTANCES + STANDBY + earlier + later)
    old, primary, _ = await examine(node)
    assert compare_copies(old, primary).lacks_wal is bool(later)

    start = f"cd /; runuser -u postgres -- {PROGRAMS}/pg_ctl -D '{OLD.data}' -l /srv/pg/last -w start; sleep 2"
    assert ("has already been removed" in inside(node, "node1", f"{start}; cat /srv/pg/last")) is bool(later)
    replies = {}
    for name, database in (("node1", OLD), ("node2", PRIMARY)):
        variables = PAF.variables({"bindir": PROGRAMS, "pghost": "/tmp", "pgport": database.port})
        settings = "".join(f"{key}={value}\n" for key, value in variables.items())
        output = inside(node, "node1", with_functions(f"seconds=5\n{settings}{PAF.script}"))
        replies[name] = Reply(tuple(output.splitlines()), 0)
    assert PAF.evaluate("node1", "node2", replies).lacks_wal is bool(later)
