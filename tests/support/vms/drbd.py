"""Two guests with ocf:linbit:drbd and a writing client. DRBD has no fencing policy, so nothing bans a stale node."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from corotui.ssh.remote_script import with_functions
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.replication.client import Reply
from corotui.stack.replication.drbd import DRBD
from tests.support.vms.actions import Lab
from tests.support.vms.clusters import Setup
from tests.support.vms.guests import OWN_DISK, Guest, run_on_all

SECRET = "not-for-the-operator"
PORT = 7789
_ACKNOWLEDGED = "/var/local/acknowledged"
_CONF = f"""
global {{ usage-count no; }}
resource r0 {{
    device /dev/drbd0;
    disk {OWN_DISK};
    meta-disk internal;
    net {{ protocol C; cram-hmac-alg sha1; shared-secret "{SECRET}"; }}
    on node1 {{ address 10.99.0.1:{PORT}; }}
    on node2 {{ address 10.99.0.2:{PORT}; }}
}}
"""
# Node N appends to the Nth MiB of the device, and copies each acknowledged record to a local file.
_WRITER = rf"""#!/bin/sh
case $1 in
    start) start-stop-daemon -Sbmo -p /run/writer.pid -x /usr/bin/perl -- -MFcntl=:DEFAULT,O_SYNC -e '
        sysopen(DEVICE, "/dev/drbd0", O_WRONLY | O_SYNC) and open(COPY, ">>{_ACKNOWLEDGED}") or die;
        sysseek(DEVICE, ($ARGV[0] << 20) + -s COPY, 0);
        while ($record = time . "\n" and syswrite(DEVICE, $record)) {{
            syswrite(COPY, $record);
            select(undef, undef, undef, 0.2);
        }}' "${{OCF_RESKEY_CRM_meta_on_node#node}}" ;;
    stop) start-stop-daemon -Ko -R 60 -p /run/writer.pid --remove-pidfile ;;
    monitor) start-stop-daemon -T -p /run/writer.pid || exit 7 ;;
    meta-data) echo '<resource-agent name="writer"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
    *) exit 3 ;;
esac
"""
_RESOURCES = """
<clone id="data-clone">
  <meta_attributes id="data-meta">
    <nvpair id="data-promotable" name="promotable" value="true"/>
    <nvpair id="data-notify" name="notify" value="true"/>
  </meta_attributes>
  <primitive id="data" class="ocf" provider="linbit" type="drbd">
    <instance_attributes id="data-set"><nvpair id="data-name" name="drbd_resource" value="r0"/></instance_attributes>
    <operations>
      <op id="data-primary" name="monitor" interval="300s" role="Promoted"/>
      <op id="data-standby" name="monitor" interval="301s" role="Unpromoted"/>
    </operations>
  </primitive>
</clone>
<primitive id="writer" class="ocf" provider="tests" type="writer">
  <operations><op id="writer-monitor" name="monitor" interval="300s"/></operations>
</primitive>"""
_CONSTRAINTS = """
<rsc_colocation id="writer-with-data" rsc="writer" with-rsc="data-clone" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_order id="writer-after-data" first="data-clone" first-action="promote" then="writer" then-action="start"/>"""
SETUP = Setup(nodes=2, has_sbd=False, quorum_option="two_node: 1", resources=_RESOURCES, constraints=_CONSTRAINTS)


def form_drbd(guests: Sequence[Guest], directory: Path) -> Lab:
    """Return the cluster once the client writes. Both disks are empty, so they need no first resync."""
    run_on_all(guests, "install /dev/stdin /usr/lib/ocf/resource.d/tests/writer", stdin=_WRITER.encode())
    run_on_all(guests, f"cat >/etc/drbd.conf; : >{_ACKNOWLEDGED}", stdin=_CONF.encode())
    run_on_all(guests, "modprobe drbd; drbdadm create-md r0; drbdadm up r0")
    guests[0].wait_for("grep -q cs:Connected /proc/drbd")
    # Without a new handshake, the next resync restores an outdated UUID, which later looks like a split brain.
    guests[0].run("drbdadm new-current-uuid --clear-bitmap r0/0; drbdadm disconnect r0; drbdadm connect r0")
    return Lab.form(guests, SETUP, directory)


def primary_and_standby(lab: Lab) -> tuple[Guest, Guest]:
    first, second = lab.guests
    return (first, second) if "ro:Primary/" in first.run("cat /proc/drbd") else (second, first)


def query_replica(primary: Guest, standby: Guest) -> Replica:
    """Run only corotui's query of DRBD. Under emulation, a whole `status` is too slow to time anything."""
    variables = [f"{name}={shlex.quote(value)}" for name, value in DRBD.variables({"drbd_resource": "r0"}).items()]
    script = with_functions("\n".join(("seconds=3", *variables, DRBD.script)))
    outputs = run_on_all([primary, standby], "sh -s", stdin=script.encode())
    assert SECRET not in "".join(outputs)
    first, second = (Reply(tuple(output.splitlines()), 0) for output in outputs)
    return DRBD.evaluate(standby.name, primary.name, {primary.name: first, standby.name: second})


def verified_writes(lab: Lab) -> int:
    """Return the number of acknowledged writes. Fail the test unless the primary's disk has all of them."""
    primary, _ = primary_and_standby(lab)
    count = 0
    for guest in lab.guests:
        acknowledged = guest.run(f"cat {_ACKNOWLEDGED}")
        stored = primary.run(f"dd if=/dev/drbd0 iflag=direct bs=1M skip={guest.number} count=1 | tr -d '\\0'")
        assert stored.startswith(acknowledged), guest.name
        count += acknowledged.count("\n")
    return count
