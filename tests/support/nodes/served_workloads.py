"""Real servers on one practice node, with faults that Pacemaker does not notice."""

from dataclasses import dataclass

from corotui.monitor.services import check_examples

PACKAGES = "mariadb-server redis-server haproxy"
UNITS = {"shop": "mariadb", "cache": "redis-server", "front": "haproxy"}
STOP_SERVERS = f"systemctl disable --now {' '.join(UNITS.values())}"
CHECKS = {
    "pgsqld": check_examples.POSTGRESQL.check,
    "shop": check_examples.MARIADB.check,
    "cache": check_examples.REDIS.check,
    "front": "http://localhost/",
}
MARIADB_SETUP = """\
password=$(head -c 16 /dev/urandom | od -An -tx1 | tr -d ' ')
(umask 077; printf '[client]\\nuser=corotui\\npassword=%s\\n' "$password" >/root/check.cnf)
mariadb <<EOF
CREATE DATABASE corotui;
CREATE TABLE corotui.t (id INT PRIMARY KEY, at DATETIME);
CREATE USER corotui@localhost IDENTIFIED BY '$password';
GRANT INSERT, DELETE ON corotui.t TO corotui@localhost;
EOF
"""
"""The commands of the manual."""
_HAPROXY = """
frontend front
    bind :80
    default_backend app
backend app
    server app 127.0.0.1:8080 check inter 1s
"""
_START_BACKEND = "systemd-run --collect --unit app python3 -m http.server -b 127.0.0.1 -d /usr/share/doc/haproxy 8080"
_PSQL = "cd /; runuser -u postgres -- psql -Xq"
_RELOAD = "-c 'SELECT pg_reload_conf()'"


def set_up_script(node: str) -> str:
    """Return the script that hands the running servers of a node over to Pacemaker."""
    lines = [
        "set -e",
        MARIADB_SETUP,
        f"echo '{_HAPROXY}' >>/etc/haproxy/haproxy.cfg",
        _START_BACKEND,
        STOP_SERVERS,
    ]
    for name, unit in UNITS.items():
        monitor = f'<operations><op id="{name}-monitor" name="monitor" interval="10s" timeout="100s"/></operations>'
        primitive = f'<primitive id="{name}" class="systemd" type="{unit}">{monitor}</primitive>'
        location = f'id="{name}-place" rsc="{name}" node="{node}" score="INFINITY" resource-discovery="exclusive"'
        change = f"<resources>{primitive}</resources><constraints><rsc_location {location}/></constraints>"
        lines.append(f"cibadmin --modify --allow-create -o configuration -X '<configuration>{change}</configuration>'")
    return "\n".join(lines)


@dataclass(frozen=True)
class SilentFault:
    service: str
    cause: str
    repair: str
    error: str
    """A part of the error that corotui must quote."""


FAULTS = {
    "mariadb-read-lock": SilentFault(
        "shop",
        "systemd-run --collect --unit backup mariadb -e 'flush tables with read lock; select sleep(900)'",
        "systemctl stop backup",
        "no answer",
    ),
    "mariadb-read-only": SilentFault(
        "shop", "mariadb -e 'set global read_only = 1'", "mariadb -e 'set global read_only = 0'", "--read-only"
    ),
    "postgresql-read-only": SilentFault(
        "pgsqld",
        f"{_PSQL} -c 'ALTER SYSTEM SET default_transaction_read_only = on' {_RELOAD}",
        f"{_PSQL} -c 'ALTER SYSTEM RESET default_transaction_read_only' {_RELOAD}",
        "read-only transaction",
    ),
    "postgresql-lock": SilentFault(
        "pgsqld",
        "systemd-run --collect --unit backup --uid postgres -E PGAPPNAME=backup "
        "psql -Xc 'LOCK corotui_check IN SHARE MODE; SELECT pg_sleep(900)'",
        f"{_PSQL} -c \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'backup'\"",
        "no answer",
    ),
    "redis-read-only": SilentFault(
        "cache", "redis-cli replicaof 127.0.0.1 1", "redis-cli replicaof no one", "READONLY"
    ),
    "proxy-without-backend": SilentFault("front", "systemctl stop app", _START_BACKEND, "503"),
}
