"""Replicated PostgreSQL under Pacemaker on practice nodes, and a client that writes to it from the host.

The cluster has a promotable clone with synchronous replication, a virtual IP on the primary, and the usual rule that
keeps the database off nodes that cannot ping the gateway.
"""

import socket
import struct
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from threading import Event, Thread

from corotui.practice import PracticeCluster, execute
from tests.support.nodes.ring_setup import inside

DATA = "/var/lib/postgresql/data"

_INSTALL = """
mkdir -p /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
export DEBIAN_FRONTEND=noninteractive
apt-get -q update
apt-get -q -y -o Dpkg::Options::=--force-confold install --no-install-recommends postgresql
install -d -o postgres -g postgres /var/lib/pgsql/tmp
"""
_CREATE = f"""
cd / && bin=$(echo /usr/lib/postgresql/*/bin)
runuser -u postgres -- $bin/initdb -A trust -D {DATA}
printf '%s\\n' "listen_addresses = '*'" "wal_keep_size = 256" "fsync = off" "shared_buffers = 16MB" \\
    "wal_retrieve_retry_interval = 1s" >>{DATA}/postgresql.conf
printf '%s\\n' 'host all all samenet trust' 'host replication all samenet trust' >>{DATA}/pg_hba.conf
runuser -u postgres -- $bin/pg_ctl -D {DATA} -l {DATA}/log start
runuser -u postgres -- psql -c 'CREATE TABLE writes (n integer)'
"""
_STOP = f"cd / && runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_ctl -D {DATA} stop"


def attribute_set(tag: str, owner: str, values: dict[str, object]) -> str:
    pairs = "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{owner}-{tag}">{pairs}</{tag}>'


def _resources(names: Sequence[str], address: str, gateway: str, programs: str) -> str:
    database = {
        "pgctl": f"{programs}/pg_ctl",
        "psql": f"{programs}/psql",
        "pgdata": DATA,
        "logfile": "/var/log/postgresql/server.log",
        "rep_mode": "sync",
        "node_list": " ".join(names),
        "master_ip": address,
    }
    actions = "".join(
        f'<op id="pgsql-{name}" name="{name}" interval="0" timeout="120s"/>'
        for name in ("start", "stop", "promote", "demote", "notify")
    )
    return f"""<resources>
<clone id="ping-clone"><primitive id="ping" class="ocf" provider="pacemaker" type="ping">
  {attribute_set("instance_attributes", "ping", {"host_list": gateway, "dampen": "5s"})}
  <operations><op id="ping-monitor" name="monitor" interval="10s" timeout="60s"/></operations>
</primitive></clone>
<clone id="pgsql-clone">
  {attribute_set("meta_attributes", "pgsql-clone", {"promotable": "true", "notify": "true"})}
  <primitive id="pgsql" class="ocf" provider="heartbeat" type="pgsql">
    {attribute_set("instance_attributes", "pgsql", database)}
    <operations>{actions}
      <op id="pgsql-monitor" name="monitor" interval="11s" timeout="120s"/>
      <op id="pgsql-monitor-promoted" name="monitor" interval="10s" timeout="120s" role="Promoted"/>
    </operations>
  </primitive>
</clone>
<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
  {attribute_set("instance_attributes", "address", {"ip": address, "cidr_netmask": 24})}
  <operations><op id="address-monitor" name="monitor" interval="30s" timeout="60s"/></operations>
</primitive>
</resources>"""


_CONSTRAINTS = """<constraints>
<rsc_colocation id="address-with-primary" rsc="address" with-rsc="pgsql-clone" with-rsc-role="Promoted"
  score="INFINITY"/>
<rsc_order id="promote-first" first="pgsql-clone" first-action="promote" then="address" then-action="start"
  symmetrical="false"/>
<rsc_order id="demote-first" first="pgsql-clone" first-action="demote" then="address" then-action="stop"
  symmetrical="false" kind="Optional"/>
<rsc_location id="connected" rsc="pgsql-clone"><rule id="connected-rule" score="-INFINITY" boolean-op="or">
  <expression id="connected-defined" attribute="pingd" operation="not_defined"/>
  <expression id="connected-value" attribute="pingd" operation="lt" value="1"/>
</rule></rsc_location>
</constraints>"""


def virtual_address(practice: PracticeCluster) -> str:
    """Return the address at which the primary is reachable."""
    return f"{practice.nodes[0].host.rpartition('@')[2].rpartition('.')[0]}.100"


def copy_database(practice: PracticeCluster, node: str, source: str) -> None:
    """Replace a node's data with a base backup from the address `source`."""
    backup = f"runuser -u postgres -- pg_basebackup -c fast -h {source} -D {DATA}"
    inside(practice, node, f"cd / && rm -rf {DATA} /var/lib/pgsql/tmp/PGSQL.lock && {backup}")


def set_up_postgres(practice: PracticeCluster) -> None:
    """Install PostgreSQL on a running Pacemaker practice cluster, and replace the example resources with it."""
    first, *others = names = [node.name for node in practice.nodes]

    def install(name: str) -> None:
        done = execute(practice.name, name, ["sh", "-euc", _INSTALL], timeout=1200)
        assert done.returncode == 0, done.stderr

    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(install, names))
    inside(practice, first, _CREATE)
    for name in others:
        copy_database(practice, name, practice.node(first).host)
    inside(practice, first, _STOP)
    gateway = inside(practice, first, "ip route show default").split()[2]
    programs = inside(practice, first, "echo /usr/lib/postgresql/*/bin")
    add = "cibadmin --modify --allow-create --xml-pipe --scope"
    inside(practice, first, "for name in db vip; do crm_resource --delete -t primitive -r $name; done")
    inside(practice, first, "crm_attribute -n stop-all-resources -v true")
    inside(practice, first, f"{add} resources", stdin=_resources(names, virtual_address(practice), gateway, programs))
    inside(practice, first, f"{add} constraints", stdin=_CONSTRAINTS)
    inside(practice, first, "crm_attribute -n stop-all-resources -D")


class WritingClient:
    """Inserts three rows per second through the virtual IP, each on a new connection."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._attempts: list[tuple[float, bool]] = []
        self._ended = Event()
        self._thread = Thread(target=self._write_rows)

    def __enter__(self) -> WritingClient:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def _write_rows(self) -> None:
        while not self._ended.wait(1 / 3):
            is_written = write_row(self._address)
            self._attempts.append((time.monotonic(), is_written))

    def to_json(self) -> dict[str, object]:
        """Return the number of successful and failed writes, and the longest time between two successful writes."""
        written = [at for at, is_written in self._attempts if is_written]
        longest = max((end - start for start, end in pairwise(written)), default=0.0)
        return {
            "writes": len(written),
            "failed": len(self._attempts) - len(written),
            "longest_gap_s": round(longest, 1),
        }


def write_row(address: str, number: int = 1, user: str = "postgres") -> bool:
    """Insert a row using PostgreSQL's wire protocol 3.0. Return True if the server committed it within 10 s."""
    startup = struct.pack("!I", 3 << 16) + f"user\0{user}\0database\0postgres\0\0".encode()
    query = f"INSERT INTO writes VALUES ({number})\0".encode()
    request = struct.pack("!I", len(startup) + 4) + startup + b"Q" + struct.pack("!I", len(query) + 4) + query
    try:
        with socket.create_connection((address, 5432), timeout=10) as connection:
            connection.sendall(request + b"X" + struct.pack("!I", 4))
            with connection.makefile("rb") as replies:
                reply = replies.read()
    except OSError:
        return False
    return b"INSERT 0 1\0" in reply and b"SERROR\0" not in reply
