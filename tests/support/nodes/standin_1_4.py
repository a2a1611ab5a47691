"""A fake corosync 1.4.2 for practice nodes with SysV init scripts.

The 1.4 release archives are not available where these tests run, so no real 1.4 daemon is used. The nodes, sshd,
`service`, update-rc.d, the files and the processes are real.

The fake programs print output that was recorded on node 1 of a three-node 1.4.2 cluster (tests/fixtures/ring/1.4.2-*).
The addresses, node IDs and token timeout in that output are replaced with the current ones. All nodes are members
unless `mark_as_left` is called. The exit codes are also the recorded ones: a successful `stop` returns 1, and
corosync-cfgtool returns 0 for an unknown option.
"""

from ipaddress import IPv4Address

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside
from tests.support.ring_outputs import recorded

FAKE_DIR = "/usr/lib/standin"
RECORDED = ("10.77.1.1", "10.77.1.2", "10.77.1.3")
# `service`, update-rc.d and corotui detect systemd by this directory.
SYSV = "mv /run/systemd/system /run/systemd/away"
PROGRAMS = {
    "/usr/sbin/corosync": """#!/bin/sh
case ${1:-} in
-v) exec cat HERE/corosync-v ;;
-*) echo "corosync: invalid option -- '${1#-}'" >&2; exit 1 ;;
esac
[ ! -e HERE/refuses ] && cp /etc/corosync/corosync.conf HERE/running || exit 8
setsid HERE/corosync infinity >/dev/null 2>&1 </dev/null &
until pidof corosync >/dev/null; do sleep 0.05; done
""",
    "/usr/sbin/corosync-objctl": """#!/bin/sh
pidof corosync >/dev/null || { echo "Could not initialize objdb library. Error 6"; exit 1; }
token=$(sed -n 's/^ *token: *//p' HERE/running)
sed -e "s/^totem.token=.*/totem.token=$token/" -f HERE/left HERE/objctl-a
""",
    "/usr/sbin/corosync-cfgtool": """#!/bin/sh
[ "$1" = -s ] || { echo "corosync-cfgtool: invalid option -- '${1#-}'" >&2; exit 0; }
pidof corosync >/dev/null && exec cat HERE/cfgtool-s
printf 'Printing ring status.\\nCould not initialize corosync configuration API error 6\\n'
exit 1
""",
    "/usr/sbin/corosync-quorumtool": """#!/bin/sh
pidof corosync >/dev/null && exec cat HERE/quorumtool-s
echo "Cannot connect to quorum service, is it loaded?" >&2
""",
    "/etc/init.d/corosync": """#!/bin/sh
### BEGIN INIT INFO
# Provides: corosync
# Required-Start: $network
# Required-Stop: $network
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
# Short-Description: stand-in
### END INIT INFO
case $1 in
start) pidof corosync >/dev/null || corosync ;;
stop) kill $(pidof corosync); while pidof corosync >/dev/null; do sleep 0.1; done; exit 1 ;;
restart) "$0" stop; exec "$0" start ;;
status) pidof corosync >/dev/null ;;
esac
""",
}


def install_fake_corosync(practice: PracticeCluster) -> None:
    """Install the fake corosync 1.4.2 on bare nodes and switch them to SysV services."""
    on_all(
        practice, f"{SYSV}; mkdir -p {FAKE_DIR} /etc/corosync; cp /bin/sleep {FAKE_DIR}/corosync; : >{FAKE_DIR}/left"
    )
    hosts = [node.host for node in practice.nodes]
    for node in practice.nodes:
        for path, text in PROGRAMS.items():
            _put(practice, node.name, path, text.replace("HERE", FAKE_DIR))
        for name in ("corosync-v", "objctl-a", "quorumtool-s", "cfgtool-s"):
            text = _with_addresses(recorded(f"1.4.2-{name}"), hosts)
            if name == "cfgtool-s":
                text = text.replace(str(_id(hosts[0])), str(_id(node.host))).replace(hosts[0], node.host)
            _put(practice, node.name, f"{FAKE_DIR}/{name}", text)


def mark_as_left(practice: PracticeCluster, host: str) -> None:
    """Make all nodes report that the node with this address has left. Pass "" to reset."""
    line = f"s/members.{_id(host)}.status=joined/members.{_id(host)}.status=left/" if host else ""
    on_all(practice, f"echo '{line}' >{FAKE_DIR}/left")


def _with_addresses(text: str, hosts: list[str]) -> str:
    for old, new in zip(RECORDED, hosts, strict=True):
        text = text.replace(old, new).replace(str(_id(old)), str(_id(new)))
    return text


def _id(host: str) -> int:
    return int.from_bytes(IPv4Address(host).packed, "little")


def _put(practice: PracticeCluster, node: str, path: str, text: str) -> None:
    inside(practice, node, f"cat >{path}; chmod 755 {path}", stdin=text)
