"""Replicated databases on Pacemaker practice nodes: their set-up, a client, and ways to break their replication."""

import socket
import struct
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.postgres import attribute_set, copy_database, set_up_postgres, virtual_address, write_row
from tests.support.nodes.ring_setup import inside

PASSWORD = "practice-Secret1"
_INSTALL = """
export DEBIAN_FRONTEND=noninteractive
apt-get -q update
apt-get -q -y install --no-install-recommends {packages}
systemctl disable --now {unit}
"""
_REDIS = f"REDISCLI_AUTH={PASSWORD} redis-cli"
_PSQL = "cd /; runuser -u postgres -- psql -At"


@dataclass(frozen=True)
class Break:
    """Two scripts for the node of a standby."""

    name: str
    cause: str
    repair: str


def _filter(name: str, port: int, verdict: str) -> Break:
    rules = f"tcp dport {port} {verdict}; tcp sport {port} {verdict};"
    chains = [f"chain {hook} {{ type filter hook {hook} priority 0; {rules} }};" for hook in ("input", "output")]
    return Break(name, f"nft 'table inet series {{ {' '.join(chains)} }}'", "nft delete table inet series")


class Workload(ABC):
    shape: Shape
    resource: str
    breaks: tuple[Break, ...]
    read_numbers: str
    """A script that prints the numbers that a node has stored."""
    forget_data = "true"
    """A script after which a stopped instance needs a full copy."""
    pause = 0.1
    """Seconds between two writes."""

    def __init__(self, practice: PracticeCluster) -> None:
        self.practice = practice
        self.address = virtual_address(practice)

    def set_up(self) -> None:  # noqa: B027 - optional for a subclass
        """Replace the example resources with the database."""

    def repair_former_primary(self, node: str) -> None:  # noqa: B027 - optional for a subclass
        """Do what the agent requires of an operator after a switchover."""

    @abstractmethod
    def write(self, number: int) -> bool:
        """Store a number through the virtual IP. Return True if that was acknowledged, or raise OSError."""

    @contextmanager
    def writing(self, numbers: Iterator[int], acknowledged: list[int], failed: list[int]) -> Iterator[None]:
        """Write numbers in the background, and append each to one of the lists."""

        def write() -> None:
            while not ended.wait(self.pause):
                number = next(numbers)
                result = failed
                with suppress(OSError):
                    if self.write(number):
                        result = acknowledged
                result.append(number)

        ended = threading.Event()
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            ended.set()
            writer.join()

    def _configure(self, parameters: Mapping[str, object], meta: Mapping[str, object]) -> None:
        name = self.resource
        tasks = ("start", "stop", "promote", "demote", "notify")
        actions = "".join(f'<op id="op-{task}" name="{task}" interval="0" timeout="300s"/>' for task in tasks)
        configuration = f"""<configuration><resources>
<clone id="{name}-clone">{attribute_set("meta_attributes", name, {"promotable": "true", **meta})}
  <primitive id="{name}" class="ocf" provider="heartbeat" type="{name}">
    {attribute_set("instance_attributes", name, dict(parameters))}
    <operations>{actions}
      <op id="{name}-monitor" name="monitor" interval="30s" timeout="60s"/>
      <op id="{name}-monitor-promoted" name="monitor" interval="20s" timeout="60s" role="Promoted"/>
    </operations>
  </primitive>
</clone>
<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
  {attribute_set("instance_attributes", "address", {"ip": self.address, "cidr_netmask": 24})}
  <operations><op id="address-monitor" name="monitor" interval="30s" timeout="60s"/></operations>
</primitive>
</resources><constraints>
<rsc_colocation id="with-primary" rsc="address" with-rsc="{name}-clone" with-rsc-role="Promoted" score="INFINITY"/>
</constraints></configuration>"""
        inside(self.practice, "node1", "for name in db vip; do crm_resource --delete -t primitive -r $name; done")
        add = "cibadmin --modify --allow-create --xml-pipe --scope configuration"
        inside(self.practice, "node1", add, stdin=configuration)


class Redis(Workload):
    """No order constraint stops the address first, so the client writes until the moment of the demotion."""

    shape = Shape(pacemaker=True, release="bookworm")
    resource = "redis"
    breaks = (
        _filter("dropped packets", 6379, "drop"),
        Break(
            "wrong password",
            f"{_REDIS} config set masterauth wrong; {_REDIS} client kill type master",
            f"{_REDIS} config set masterauth {PASSWORD}",
        ),
        Break("paused writes", f"{_REDIS} client pause 600000 write", f"{_REDIS} client unpause"),
    )
    read_numbers = f"{_REDIS} lrange writes 0 -1"
    forget_data = "rm -f /var/lib/redis/dump.rdb"
    pause = 0.01
    CONFIGURE = f"echo 'bind 0.0.0.0\nrequirepass {PASSWORD}\nmasterauth {PASSWORD}' >>/etc/redis/redis.conf"

    def set_up(self) -> None:
        on_all(self.practice, _INSTALL.format(packages="redis-server", unit="redis-server"))
        on_all(self.practice, self.CONFIGURE)
        self._configure({"wait_last_known_master": "true"}, {"notify": "true"})

    def write(self, number: int) -> bool:
        with socket.create_connection((self.address, 6379), timeout=3) as connection:
            connection.sendall(f"AUTH {PASSWORD}\r\nRPUSH writes {number}\r\nQUIT\r\n".encode())
            with connection.makefile("rb") as replies:
                return replies.read().startswith(b"+OK\r\n:")


class Galera(Workload):
    shape = Shape(pacemaker=True, release="trixie")
    resource = "galera"
    breaks = (
        Break(
            "read lock",
            "systemd-run --unit read-lock sh -c '{ echo \"FLUSH TABLES WITH READ LOCK;\"; sleep 600; } | mariadb'",
            "systemctl stop read-lock",
        ),
        Break("replication off", "mariadb -e 'SET GLOBAL wsrep_on = OFF'", "mariadb -e 'SET GLOBAL wsrep_on = ON'"),
        _filter("dropped packets", 4567, "drop"),
    )
    read_numbers = "mariadb -BNe 'SET wsrep_sync_wait = 1; SELECT n FROM series.writes'"
    forget_data = "rm /var/lib/mysql/grastate.dat"
    _PREPARE = f"""
systemctl start mariadb
mariadb -e "CREATE DATABASE series; CREATE TABLE series.writes (n bigint PRIMARY KEY); CREATE USER client;
    GRANT INSERT ON series.* TO client; CREATE USER monitor@localhost IDENTIFIED BY '{PASSWORD}'"
systemctl stop mariadb
install -d -o mysql -g mysql /var/log/mysql
cat >/etc/mysql/mariadb.conf.d/99-series.cnf <<SETTINGS
[mysqld]
bind_address = 0.0.0.0
skip_name_resolve
binlog_format = ROW
innodb_log_file_size = 8M
innodb_use_native_aio = OFF
wsrep_on = ON
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_provider_options = gcache.size=8M
wsrep_cluster_address = gcomm://node1,node2,node3
wsrep_node_address = $(hostname -I | cut -d ' ' -f 1)
SETTINGS
"""

    def set_up(self) -> None:
        packages = "mariadb-server mariadb-server-compat mariadb-client-compat"
        on_all(self.practice, _INSTALL.format(packages=packages, unit="mariadb"))
        on_all(self.practice, self._PREPARE)
        login = {"check_user": "monitor", "check_passwd": PASSWORD}
        self._configure({"wsrep_cluster_address": "gcomm://node1,node2,node3", **login}, {"promoted-max": 3})

    def write(self, number: int) -> bool:
        """Use the MySQL protocol 4.1, with an empty password."""
        login = struct.pack("<IIB23x", 0x8201, 1 << 16, 8) + b"client\0\0"
        query = f"\x03INSERT INTO series.writes VALUES ({number})".encode()
        with socket.create_connection((self.address, 3306), timeout=10) as connection:
            connection.recv(4096)
            for sequence, packet in ((1, login), (0, query)):
                connection.sendall(struct.pack("<I", sequence << 24 | len(packet)) + packet)
                if connection.recv(4096)[4:5] != b"\0":
                    return False
            with suppress(OSError):
                connection.sendall(b"\1\0\0\0\1")  # COM_QUIT
        return True


class Paf(Workload):
    shape = Shape(postgresql=True, release="trixie")
    resource = "pgsqld"
    breaks = (
        Break(
            "paused replay", f"{_PSQL} -c 'SELECT pg_wal_replay_pause()'", f"{_PSQL} -c 'SELECT pg_wal_replay_resume()'"
        ),
        Break(
            "missing slot",
            f"{_PSQL} -c 'ALTER SYSTEM SET primary_slot_name = missing' -c 'SELECT pg_reload_conf()'",
            f"{_PSQL} -c 'ALTER SYSTEM RESET primary_slot_name' -c 'SELECT pg_reload_conf()'",
        ),
        _filter("dropped packets", 5432, "drop"),
    )
    read_numbers = f"{_PSQL} -c 'TABLE writes' | cut -d '|' -f 1"
    pause = 0.3
    user = "client"

    def write(self, number: int) -> bool:
        return write_row(self.address, number, self.user)


class Pgsql(Paf):
    shape = Shape(pacemaker=True, release="trixie")  # on Debian 12, the agent fails to set its promotion score
    resource = "pgsql"
    user = "postgres"

    def set_up(self) -> None:
        set_up_postgres(self.practice)
        inside(self.practice, "node1", "crm_attribute -t rsc_defaults -n migration-threshold -v 1")

    def repair_former_primary(self, node: str) -> None:
        copy_database(self.practice, node, self.address)
        inside(self.practice, node, f"crm_resource --cleanup --resource pgsql --node {node}")


WORKLOADS: Mapping[str, type[Workload]] = {"redis": Redis, "galera": Galera, "pgsql": Pgsql, "paf": Paf}
