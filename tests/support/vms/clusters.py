"""Form clusters with Pacemaker, SBD and DLM in the guests. This does not use corotui."""

import secrets
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from tests.support.vms.guests import SHARED_DISK, Guest, run_on_all

TOKEN = 5000  # milliseconds
_DUMMY = '<primitive id="db" class="ocf" provider="pacemaker" type="Dummy"/>'


class Lockspace(Enum):
    """What holds the DLM lockspace."""

    NONE = auto()
    PACEMAKER = auto()
    """Pacemaker runs dlm_controld and joins the lockspace."""
    SERVICE = auto()
    """dlm.service runs dlm_controld, and the lockspace is joined manually. Pacemaker only fences."""


@dataclass(frozen=True, slots=True)
class Setup:
    """The layers above corosync. Pacemaker always runs, because DLM needs a fence device too."""

    disk: bool = False
    lockspace: Lockspace = Lockspace.NONE
    nodes: int = 3
    watchdog: int = 20
    """SBD's watchdog timeout in seconds. The default is below the quorum device's sync_timeout of 30 s."""
    start_delay: int = 0
    """SBD_DELAY_START in seconds."""
    quorum_option: str = ""
    """A line for the quorum section of corosync.conf."""
    has_sbd: bool = True
    """Without SBD, fencing is disabled."""
    resources: str = _DUMMY
    constraints: str = ""


DISKLESS = Setup()
DISK = Setup(disk=True)
DLM_MANAGED = Setup(disk=True, lockspace=Lockspace.PACEMAKER)
DLM_SERVICE = Setup(disk=True, lockspace=Lockspace.SERVICE)

# dlm.service needs modprobe@.service, which the image masks. Debian also makes it require sbd_remote.service, which
# fails on a cluster node. Debian 13's dlm_stonith loads Pacemaker 2's library, and cannot fence without the link.
_ALLOW_DLM_SERVICE = """
rm -f /etc/systemd/system/modprobe@.service /etc/systemd/system/dlm.service.requires/sbd_remote.service
ln -s libstonithd.so.56 /usr/lib/x86_64-linux-gnu/libstonithd.so.26
"""
_INSTALL_CIB = "install -o hacluster -g haclient -m 600 /dev/stdin /var/lib/pacemaker/cib/cib.xml"

_FENCE_DEVICE = f"""
<primitive id="poison-pill" class="stonith" type="fence_sbd">
  <instance_attributes id="poison-pill-options">
    <nvpair id="poison-pill-devices" name="devices" value="{SHARED_DISK}"/>
  </instance_attributes>
</primitive>"""
_LOCKING = """
<clone id="locking-clone">
  <meta_attributes id="locking-meta"><nvpair id="locking-interleave" name="interleave" value="true"/></meta_attributes>
  <group id="locking">
    <primitive id="dlm" class="ocf" provider="pacemaker" type="controld">
      <operations><op id="dlm-monitor" name="monitor" interval="60s" on-fail="fence"/></operations>
    </primitive>
    <primitive id="shared" class="ocf" provider="tests" type="lockspace"/>
  </group>
</clone>"""


def form_cluster(guests: Sequence[Guest], setup: Setup) -> list[Guest]:
    """Form a cluster of the first guests, which must be unused. Return its members when Pacemaker is idle."""
    members = list(guests[: setup.nodes])
    if setup.disk:
        members[0].run(f"sbd -d {SHARED_DISK} -1 {setup.watchdog} -4 {2 * setup.watchdog} create")
    run_on_all(members, "cat >/etc/corosync/corosync.conf", stdin=_corosync_conf(members, setup).encode())
    run_on_all(members, "umask 277; cat >/etc/corosync/authkey", stdin=secrets.token_bytes(256))
    run_on_all(members, "cat >/etc/default/sbd", stdin=_sbd_settings(setup).encode())
    run_on_all(members, _INSTALL_CIB, stdin=_cib(members, setup).encode())
    units = "corosync pacemaker dlm" if setup.lockspace is Lockspace.SERVICE else "corosync pacemaker"
    run_on_all(members, _ALLOW_DLM_SERVICE)
    enabled = f"sbd {units}" if setup.has_sbd else units
    run_on_all(members, f"systemctl -q enable {enabled}")
    run_on_all(members, f"systemctl start {units}")
    wait_until_recovered(members, setup)
    return members


def wait_until_recovered(members: Sequence[Guest], setup: Setup) -> None:
    """Wait until all members have booted and Pacemaker is idle. Join the lockspace if that is a manual task."""
    for guest in members:
        guest.wait_for("pidof pacemaker-controld")  # polling with crm_mon would slow down the start
    wait_until_idle(members)
    if setup.lockspace is Lockspace.SERVICE:
        run_on_all(members, "[ -d /sys/kernel/dlm/shared ] || dlm_tool join shared")


def wait_until_idle(members: Sequence[Guest]) -> None:
    """Wait until Pacemaker is online on all members and has nothing left to do."""
    online = 'grep -c \'online="true".* pending="false" unclean="false"\''
    members[0].wait_for(f'[ "$(crm_mon --output-as=xml | {online})" = {len(members)} ]')
    members[0].wait_for('crmadmin -S "$(crmadmin -qD)" | grep -q S_IDLE')


def write_cluster_directory(members: Sequence[Guest], directory: Path) -> Path:
    """Create a corotui cluster directory for a running cluster."""
    folder = members[0].folder
    (directory / ".corotui").mkdir(mode=0o700, parents=True)
    shutil.copy(folder / "known_hosts", directory / ".corotui")
    tables = ['[cluster]\nname = "guests"\n', '[ssh]\nuser = "root"\nkey = "login"\n']
    tables += [f'[[node]]\nname = "{guest.name}"\nhost = "127.0.0.1"\nport = {guest.port}\n' for guest in members]
    shutil.copy(folder / "login", directory)
    (directory / "cluster.toml").write_text("\n".join(tables))
    (directory / "corosync.conf").write_text(members[0].run("cat /etc/corosync/corosync.conf"))
    return directory


def _corosync_conf(members: Sequence[Guest], setup: Setup) -> str:
    lines = ["totem {", "\tversion: 2", "\tcluster_name: guests", "\ttransport: knet", f"\ttoken: {TOKEN}"]
    lines += ["\tcrypto_cipher: aes256", "\tcrypto_hash: sha256", "\tconfig_version: 1", "}", "nodelist {"]
    for guest in members:
        lines += ["\tnode {", f"\t\tname: {guest.name}", f"\t\tnodeid: {guest.number}"]
        lines += [f"\t\tring0_addr: {guest.address}", "\t}"]
    lines += ["}", "quorum {", "\tprovider: corosync_votequorum"]
    if setup.quorum_option:
        lines.append(f"\t{setup.quorum_option}")
    lines += ["}", "logging {", "\tto_syslog: yes", "}"]
    return "\n".join(lines) + "\n"


def _sbd_settings(setup: Setup) -> str:
    settings = {
        "SBD_DEVICE": SHARED_DISK if setup.disk else "",
        "SBD_PACEMAKER": "yes",
        "SBD_STARTMODE": "always",
        "SBD_DELAY_START": setup.start_delay or "no",
        "SBD_WATCHDOG_DEV": "/dev/watchdog",
        "SBD_WATCHDOG_TIMEOUT": setup.watchdog,
        "SBD_TIMEOUT_ACTION": "flush,reboot",
        "SBD_SYNC_RESOURCE_STARTUP": "yes",
    }
    return "".join(f"{name}={value}\n" for name, value in settings.items() if value)


def _cib(members: Sequence[Guest], setup: Setup) -> str:
    properties = {"stonith-enabled": "true", "stonith-timeout": "120s", "dc-deadtime": "10s"}
    resources = setup.resources
    if not setup.has_sbd:
        properties["stonith-enabled"] = "false"
    elif setup.disk:
        resources += _FENCE_DEVICE
    else:
        properties["stonith-watchdog-timeout"] = f"{2 * setup.watchdog}s"
    if setup.lockspace is Lockspace.PACEMAKER:
        resources += _LOCKING
    pairs = "".join(f'<nvpair id="option-{name}" name="{name}" value="{value}"/>' for name, value in properties.items())
    nodes = "".join(f'<node id="{guest.number}" uname="{guest.name}"/>' for guest in members)
    return f"""\
<cib validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0">
<configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options">{pairs}</cluster_property_set></crm_config>
<nodes>{nodes}</nodes>
<resources>{resources}</resources>
<constraints>{setup.constraints}</constraints>
<rsc_defaults><meta_attributes id="defaults">
  <nvpair id="stickiness" name="resource-stickiness" value="1"/>
</meta_attributes></rsc_defaults>
<op_defaults><meta_attributes id="operations">
  <nvpair id="timeout" name="timeout" value="120s"/>
</meta_attributes></op_defaults>
</configuration>
<status/>
</cib>
"""
