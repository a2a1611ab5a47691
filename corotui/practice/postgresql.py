"""Set up replicated PostgreSQL on practice nodes, managed by the resource agent of PAF, with a virtual IP.

The image contains a database that was shut down cleanly. Every node starts from this copy as a standby, so no base
backup is needed, and PAF promotes one of them.
"""

from pathlib import Path

from corotui.practice import network
from corotui.practice.instances import InstanceRecord, place_file
from corotui.practice.model import PracticeNode

_DATA = "/var/lib/postgresql/data"
MONITOR_INTERVAL = 5  # seconds, for the primary; Pacemaker needs a different interval for the standbys
_PROGRAMS = "/usr/local/lib/postgresql"  # a link, because the real path contains the version
PSQL = f"{_PROGRAMS}/psql"
REJOIN = "/usr/local/sbin/practice-rejoin"
_SETTINGS = "/etc/postgresql/practice.conf"  # outside the data directory, which is copied between nodes
_ACCESS = "/etc/postgresql/practice_hba.conf"
_UNITS = "/etc/systemd/system"

BEFORE_INSTALLATION = """\
mkdir -p /etc/postgresql-common/createcluster.d
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/practice.conf
"""
"""A script for the image that prevents Debian's default instance."""

AFTER_INSTALLATION = f"""\
ln -s /usr/lib/postgresql/*/bin {_PROGRAMS}
runuser -u postgres -- {_PROGRAMS}/initdb --no-sync --wal-segsize=1 {_DATA}
runuser -u postgres -- {_PROGRAMS}/postgres --single -D {_DATA} -c exit_on_error=on postgres <<'SQL'
CREATE ROLE client LOGIN CONNECTION LIMIT 20
CREATE TABLE writes (number bigint, at timestamptz DEFAULT now())
GRANT SELECT, INSERT ON writes TO client
SQL
echo "include '{_SETTINGS}'" >>{_DATA}/postgresql.conf
"""
"""A script for the image that creates the database."""

# The data is in memory, so fsync has no effect. A commit waits for any one standby.
_SETTINGS_TEXT = """\
listen_addresses = '*'
hba_file = '{access}'
primary_conninfo = 'host={address} user=postgres application_name={node} connect_timeout=2'
synchronous_standby_names = 'ANY 1 (*)'
wal_keep_size = 64MB
wal_receiver_timeout = 10s
wal_retrieve_retry_interval = 500ms
shared_buffers = 16MB
fsync = off
log_destination = syslog
"""

# PAF requires that an instance cannot replicate from itself. Every user of the host can connect from the gateway's
# address, so that address gets only the unprivileged role.
_ACCESS_TEXT = """\
local all all peer
host replication all {address}/32 reject
host replication all {own}/32 reject
host replication all {gateway}/32 reject
host replication postgres samenet trust
host postgres client samenet trust
"""

# The constraints are those of PAF's quick start guides. The address stays on the old primary until it is demoted, so
# that the standbys receive its last records.
_CONFIGURATION = """\
<resources>
  <clone id="pgsqld-clone">
    <meta_attributes id="pgsqld-clone-meta">
      <nvpair id="pgsqld-clone-promotable" name="promotable" value="true"/>
      <nvpair id="pgsqld-clone-notify" name="notify" value="true"/>
    </meta_attributes>
    <primitive id="pgsqld" class="ocf" provider="heartbeat" type="pgsqlms">
      <instance_attributes id="pgsqld-options">
        <nvpair id="pgsqld-bindir" name="bindir" value="{programs}"/>
        <nvpair id="pgsqld-pgdata" name="pgdata" value="{data}"/>
      </instance_attributes>
      <operations>
        <op id="pgsqld-start" name="start" interval="0s" timeout="60s"/>
        <op id="pgsqld-stop" name="stop" interval="0s" timeout="60s"/>
        <op id="pgsqld-promote" name="promote" interval="0s" timeout="60s"/>
        <op id="pgsqld-demote" name="demote" interval="0s" timeout="120s"/>
        <op id="pgsqld-notify" name="notify" interval="0s" timeout="60s"/>
        <op id="pgsqld-monitor-primary" name="monitor" interval="{primary_interval}s" timeout="60s" role="Promoted"/>
        <op id="pgsqld-monitor-standby" name="monitor" interval="{standby_interval}s" timeout="60s" role="Unpromoted"/>
      </operations>
    </primitive>
  </clone>
  <primitive id="pg-vip" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="pg-vip-options">
      <nvpair id="pg-vip-ip" name="ip" value="{address}"/>
      <nvpair id="pg-vip-netmask" name="cidr_netmask" value="24"/>
    </instance_attributes>
    <operations><op id="pg-vip-monitor" name="monitor" interval="10s" timeout="60s"/></operations>
  </primitive>
</resources>
<constraints>
  <rsc_colocation id="pg-vip-with-primary" rsc="pg-vip" with-rsc="pgsqld-clone" with-rsc-role="Promoted"
    score="INFINITY"/>
  <rsc_order id="promote-then-start-pg-vip" first="pgsqld-clone" first-action="promote" then="pg-vip"
    then-action="start" symmetrical="false" kind="Mandatory"/>
  <rsc_order id="demote-then-stop-pg-vip" first="pgsqld-clone" first-action="demote" then="pg-vip"
    then-action="stop" symmetrical="false" kind="Mandatory"/>
</constraints>
"""

# PAF reports an instance that was not shut down cleanly as failed and cannot stop it, so Pacemaker would fence the node
# again after each boot. On a production cluster, the administrator does this repair.
_REJOIN = """\
#!/bin/sh
# Prepares PostgreSQL for Pacemaker after a power loss. With --copy, stops a standby and replaces its data.
set -eu
cd /
PATH={programs}:$PATH
export PGDATA={data} PGCONNECT_TIMEOUT=2

# Clients that wait for a synchronous standby can take all ordinary connections, so this uses a replication connection.
has_primary() {{
    psql -c IDENTIFY_SYSTEM 'host={address} replication=true target_session_attrs=primary' >/dev/null 2>&1
}}
copy_primary() {{
    rm -rf "$PGDATA.new"
    pg_basebackup -h {address} --checkpoint=fast --no-sync -D "$PGDATA.new" || return
    ! pg_ctl status >/dev/null || pg_ctl stop || return
    rm -rf "$PGDATA" && mv "$PGDATA.new" "$PGDATA"
}}

if [ "${{1-}}" = --copy ]; then
    has_primary && copy_primary
    exit
fi
rm -f "$PGDATA/postmaster.pid"
[ ! -e "$PGDATA/backup_label" ] || exit 0
case $(pg_controldata | sed -n 's/^Database cluster state: *//p') in
    'shut down'*) exit 0 ;;
    'in archive recovery') ;;
    *) # A former primary may have records that its successor lacks. Wait for the failover to finish.
        deadline=$(($(date +%s) + 30))
        while [ "$(date +%s)" -lt $deadline ]; do
            if has_primary && copy_primary; then exit 0; fi
            sleep 1
        done ;;
esac
pg_ctl -o "-c listen_addresses=''" start
pg_ctl stop
"""

_REJOIN_UNIT = f"""\
[Unit]
Description=Prepare PostgreSQL for Pacemaker after a power loss
Before=pacemaker.service

[Service]
Type=oneshot
User=postgres
ExecStart={REJOIN}
"""


def virtual_address(cluster: InstanceRecord) -> str:
    """Return the address at which clients and standbys reach the primary."""
    return network.address(cluster.slot, 0, 100)


def configuration(cluster: InstanceRecord) -> str:
    """Return the resources and constraints of the database, as sections of a CIB."""
    return _CONFIGURATION.format(
        programs=_PROGRAMS,
        data=_DATA,
        address=virtual_address(cluster),
        primary_interval=MONITOR_INTERVAL,
        standby_interval=MONITOR_INTERVAL + 1,
    )


def set_up_postgresql(cluster: InstanceRecord, node: PracticeNode) -> None:
    """Write the node-specific files of PostgreSQL. The packages and the database are already in the image."""
    root = Path(cluster.resources_of(node.name).root)
    address = virtual_address(cluster)
    settings = _SETTINGS_TEXT.format(access=_ACCESS, address=address, node=node.name)
    access = _ACCESS_TEXT.format(address=address, own=node.host, gateway=network.gateway(cluster.slot))
    place_file(root, _SETTINGS, settings.encode())
    place_file(root, _ACCESS, access.encode())
    if cluster.shape.no_repair:
        return
    rejoin = _REJOIN.format(programs=_PROGRAMS, data=_DATA, address=address)
    place_file(root, REJOIN, rejoin.encode(), 0o755)
    unit = "practice-rejoin.service"
    place_file(root, f"{_UNITS}/{unit}", _REJOIN_UNIT.encode())
    (root / _UNITS.lstrip("/") / "multi-user.target.wants" / unit).symlink_to(f"{_UNITS}/{unit}")
