"""Runs the steps that add or remove a quorum device, except the corosync.conf rollout, and verifies the vote."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Literal

from corotui.changes.config.execute.daemons import is_as_planned
from corotui.changes.config.execute.device_vote import VOTE_LIMIT, missing_votes
from corotui.changes.config.node_secrets import DEVICE_DATABASE
from corotui.changes.quorum_device.plan import (
    CERTIFICATES,
    DEVICE_PACKAGE,
    PACKAGE,
    PREPARE,
    SERVICE,
    VOTE,
    QdevicePlan,
    QnetdHost,
)
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.events import ProgressState, Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_lines
from corotui.cluster.model import Node, Ssh
from corotui.conf.constants import QNETD_PORT
from corotui.conf.host import parse_address
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder, boot_id
from corotui.engine.nodes.device_timer import AFTER_ROLLOUT, DISARM, INTERVAL, arm_command
from corotui.engine.nodes.service import HAS_DEVICE
from corotui.engine.record.journal import UNDO, Journal, RunState, RunSubject, is_in_progress
from corotui.engine.record.steps import JournaledRun
from corotui.errors import RefusedError, WorkError, known_errors
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.monitor.query import query_ring
from corotui.monitor.quorum_device.qdevice import parse_certificate
from corotui.monitor.quorum_device.qnetd import parse_clients
from corotui.setup.prerequisites.packages import install_packages
from corotui.ssh.fanout import NodeResults, Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, RemoteScript, required_text
from corotui.ssh.shell import Shell
from corotui.stack.facts import daemons
from corotui.stack.facts.gather import gather_facts
from corotui.stack.facts.model import NodeFacts

_CA_FILE = "/etc/corosync/qdevice/net/qnetd-cacert.crt"
_SIGNED_FILE = f"{DEVICE_DATABASE}/cluster.crt"
_KEY_FILE = f"{DEVICE_DATABASE}/qdevice-net-node.p12"
_MAX_KEY_FILE = 64 << 10  # bytes; a file with a 2048-bit key takes about 3,300
_PREAMBLE = f"""\
shift
umask 077
db={DEVICE_DATABASE}
mark={DEVICE_DATABASE}.corotui-made
"""

# An existing database belongs to another qnetd or is incomplete. It is kept as a backup until the device votes. The
# file $mark shows that corotui created the current database, in this run or in an interrupted one.
_INITIALISE = RemoteScript(
    _PREAMBLE
    + f"""\
mkdir -p /etc/corosync/qdevice/net && cat >{_CA_FILE} || exit 1
if [ -e "$mark" ]; then
  rm -rf "$db"
else
  rm -rf "$db.corotui-previous"
  if [ -e "$db" ]; then mv "$db" "$db.corotui-previous" || exit 1; fi
  : >"$mark" || exit 1
fi
corosync-qdevice-net-certutil -i -c {_CA_FILE} >&2 </dev/null
code=$?
rm -f {_CA_FILE}
[ "$code" = 0 ] && certutil -L -d "$db" -n "QNet CA" >/dev/null
""",
    timeout=60.0,
    name="qdevice-init",
)
"""Script that creates a node's certificate database from the qnetd CA certificate on stdin."""
_CERTIFICATE = RemoteScript(
    _PREAMBLE
    + f"""\
certificates() {{ corosync-qdevice-net-certutil "$@" >&2 </dev/null; }}
case $1 in
request)
  certificates -r -n "$2" && cat "$db/qdevice-net-node.crq" && rm -f "$db/qdevice-net-node.crq"
  exit
  ;;
signed)
  cat >{_SIGNED_FILE} && certificates -M -c {_SIGNED_FILE}
  rm -f {_SIGNED_FILE}
  chmod 600 {_KEY_FILE}
  exit
  ;;
esac
trap 'rm -f {_KEY_FILE}' EXIT
[ "$1" != import ] || certificates -m -c {_KEY_FILE} || exit 1
certutil -K -d "$db" -f "$db/pwdfile.txt" 2>&1 | grep -q "Cluster Cert" || {{
  echo "the database has no private key for the cluster certificate" >&2
  exit 1
}}
""",
    timeout=300.0,  # exporting and importing the key is CPU-bound, and took over 60 s on overloaded nodes
    name="qdevice-certificate",
)
"""Script that manages the cluster's quorum device certificate: `qdevice-certificate ACTION`.

"request NAME" creates the cluster's private key and prints a signing request. "signed" reads the signed certificate
from stdin and exports it with the private key to a file. "import" imports that file. "import" and "check" delete the
file, and fail unless the database has the private key.
"""


_END = RemoteScript(
    _PREAMBLE
    + f"""\
{DISARM}
# The daemon is enabled before corosync.conf gets the device, and the timer may have started it.
if ! {HAS_DEVICE} && systemctl -q is-enabled corosync-qdevice 2>/dev/null; then
  systemctl disable --now corosync-qdevice
fi
case $1 in
settle) rm -rf "$db.corotui-previous" "$mark" ;;
remove) rm -rf "$db" "$db.corotui-previous" "$mark" ;;
put-back)
  if [ -e "$mark" ]; then
    rm -rf "$db"
    if [ -e "$db.corotui-previous" ]; then mv "$db.corotui-previous" "$db"; fi
    rm -f "$mark"
  fi
  ;;
esac
rm -f {_CA_FILE}
rmdir /etc/corosync/qdevice/net /etc/corosync/qdevice 2>/dev/null
sync -f "$db" 2>/dev/null || sync
""",
    name="qdevice-end",
)
"""Script that ends the timer, and cleans up a node's certificate databases: `qdevice-end ACTION`.

"settle" deletes the backup database, "remove" deletes all databases, and "put-back" restores the backup.
"""


async def make_certificates(run: JournaledRun, qnetd: Shell, cluster_name: str, addresses: Sequence[str]) -> None:
    """Create new certificates on all nodes. Existing certificates are kept as a backup until the device votes.

    Raises the error of a node or of the qnetd host. Call `end_certificates` to restore the backup.
    """
    shells = run.shells
    names = list(shells.by_node)
    run.report_step(CERTIFICATES, ProgressState.RUNNING, names)
    ca = (await qnetd.run(f"cat {CA_PATH}", privileged=True)).expect().stdout

    async def initialise(shell: Shell) -> None:
        (await _INITIALISE.run(shell, data=ca)).expect()

    (await on_nodes(shells, initialise)).raise_all()
    first = shells.shell(names[0])
    request = (await _CERTIFICATE.run(first, "request", cluster_name)).expect().stdout
    signed = (await _SIGN.run(qnetd, cluster_name, " ".join(addresses), data=request)).expect().stdout
    (await _CERTIFICATE.run(first, "signed", data=signed)).expect()
    key = await first.run(f"cat {_KEY_FILE}", privileged=True, limit=_MAX_KEY_FILE, purpose=Purpose.SECRET)
    if not key.ok or key.truncated or not key.stdout:
        raise WorkError("Could not read the cluster certificate and its private key", node=first.node)

    async def import_key(shell: Shell) -> None:
        if shell is not first:
            await shell.put(_KEY_FILE, key.stdout, mode=0o600)
        (await _CERTIFICATE.run(shell, "check" if shell is first else "import")).expect()

    (await on_nodes(shells, import_key)).raise_all()
    run.report_step(CERTIFICATES, ProgressState.DONE, names)


async def end_certificates(shells: Shells, how: Literal["settle", "remove", "put-back"]) -> None:
    """Keep, delete or roll back the certificates on all nodes. `how` is "settle", "remove" or "put-back".

    Raises the errors of failed nodes, except for "settle": the device is already voting, and a leftover backup is
    harmless.
    """

    async def end(shell: Shell) -> None:
        (await _END.run(shell, how)).expect()

    results = await on_nodes(shells, end)
    if how != "settle":
        results.raise_all()


INSTALL_LIMIT = 1800.0
"""The timeout for the package manager, in seconds. It allows for a slow connection."""
CA_PATH = "/etc/corosync/qnetd/nssdb/qnetd-cacert.crt"
"""The public qnetd CA certificate, as exported by corosync-qnetd-certutil."""

_QUERY_HOST = FramedScript(
    r"""
section unit answer_of 5 systemctl show corosync-qnetd.service -p LoadState -p ActiveState -p UnitFileState
if [ -d /etc/corosync/qnetd/nssdb ] && command -v corosync-qnetd >/dev/null; then
    section ca accepting 255 answer_of 5 certutil -L -d /etc/corosync/qnetd/nssdb -n "QNet CA"
fi
# The tool fails if the daemon is not running.
if [ -e /run/corosync-qnetd/corosync-qnetd.sock ]; then
    section status answer_of 5 corosync-qnetd-tool -s
    section clients limit 5 corosync-qnetd-tool -l -c "$2"
fi
section signed test -s "/etc/corosync/qnetd/nssdb/cluster-$2.crt"
section holders head -c 65536 "/etc/corosync/qnetd/nssdb/cluster-$2.corotui-nodes"
""",
    name="qnetd",
    topic=Topic.QDEVICE,
)
# The daemon runs as coroqnetd and must be able to read the database, even if root created it manually. The group
# therefore gets read access after `-i -G`, as in Debian's package.
_CREATE_CA = RemoteScript(
    """\
shift
umask 022
if [ ! -e /etc/corosync/qnetd/nssdb/cert9.db ] && [ ! -e /etc/corosync/qnetd/nssdb/cert8.db ]; then
  mkdir -p /etc/corosync/qnetd
  corosync-qnetd-certutil -i -G >&2 || exit 1
fi
user=$(systemctl show corosync-qnetd.service -p User | sed 's/^User=//')
if [ -n "$user" ] && [ "$user" != root ]; then
  cd /etc/corosync/qnetd/nssdb && chgrp "$(id -gn "$user")" . ./*.db && chmod g+r ./*.db && chmod g+x .
fi
""",
    timeout=60.0,
    name="qnetd-ca",
)
_SIGN = RemoteScript(
    """\
shift
request=/run/corotui/qdevice.crq
cat >$request || exit 1
echo "$2" >"/etc/corosync/qnetd/nssdb/cluster-$1.corotui-nodes" || exit 1
corosync-qnetd-certutil -s -c $request -n "$1" >&2 </dev/null
rm -f $request
cat "/etc/corosync/qnetd/nssdb/cluster-$1.crt"
""",
    timeout=60.0,
    name="qnetd-sign",
)
"""`qnetd-sign NAME ADDRESSES` records who has the name, signs the request from stdin, and prints the certificate.
Locking the host has already created /run/corotui, which only root can access."""


async def query_host(shell: Shell, cluster_name: str) -> QnetdHost:
    """Return the state of the qnetd host. Changes nothing. Raises the errors of `Shell.run`."""
    facts = await gather_facts(shell)
    sections = await _QUERY_HOST.run(shell, cluster_name)
    text = partial(required_text, sections, node=shell.node)
    unit = daemons.service(text("unit"))
    status = dict(line.split(":", 1) for line in bounded_lines(text("status"), 20) if ":" in line)
    return QnetdHost(
        name=shell.node,
        facts=facts,
        installed=unit.load == "loaded",
        active=unit.is_active,
        enabled=unit.enabled == "enabled",
        ca=parse_certificate(text("ca")),
        tls=status.get("TLS", "").strip(),
        clients=tuple(client.address for client in parse_clients(text("clients")) if client.address),
        has_signed_name=sections.get("signed", MISSING_SECTION).exit_code == 0,
        name_holders=tuple(filter(parse_address, text("holders").split())),
    )


async def _install(shell: Shell, facts: NodeFacts, package: str) -> None:
    """Install a package. Raises CommandError on failure, and WorkError if the package manager is unknown."""
    commands = install_packages(facts, (package,))
    if not commands:
        raise WorkError(
            f"{package} is not installed, and this system's package manager is not supported",
            node=facts.node,
            next_step=f"Install {package} manually, then try again.",
        )
    for line in commands:
        (await shell.run(line, privileged=True, timeout=INSTALL_LIMIT)).expect()


async def prepare_host(shell: Shell, host: QnetdHost) -> str:
    """Install corosync-qnetd, create its CA and start the service, as needed. Return a summary of what was done.

    Raises CommandError or WorkError if a step fails, and the errors of `Shell.run`.
    """
    done = []
    if not host.installed:
        await _install(shell, host.facts, PACKAGE)
        done.append("installed")
    if host.ca is None or not host.active:
        (await _CREATE_CA.run(shell)).expect()
        if host.ca is None:
            done.append("CA created")
    if not (host.active and host.enabled) or not host.installed:
        command = "systemctl reset-failed corosync-qnetd 2>/dev/null; systemctl enable --now corosync-qnetd"
        (await shell.run(command, privileged=True, timeout=60)).expect()
        done.append("started")
    return ", ".join(done) or "ready"


_LIMIT = 60.0  # seconds for systemctl

# Only bash can open a TCP connection without extra tools. Without bash, the vote check detects a blocked port later.
_CHECK_PORT = """\
timeout 5 bash -c 'exec 3<>"/dev/tcp/$1/$2" && echo connected' bash "$1" "$2"
"""


def describe_rollback(error: BaseException, problems: Sequence[str]) -> None:
    """Add the result of the rollback to each error. `problems` is empty if the rollback succeeded."""
    for known in known_errors(error):
        if problems:
            known.changed = f"The rollback failed: {'; '.join(problems).rstrip('.')}."
            known.next_step = known.next_step or "Run `corotui qdevice remove` to clean up."
        elif not isinstance(known, RefusedError):
            known.changed = "The change was rolled back. Installed packages were not removed."


async def prepare(
    run: JournaledRun, qnetd: Shell, host: QnetdHost, plan: QdevicePlan, facts: Mapping[str, NodeFacts]
) -> None:
    """Install the packages, set up qnetd, and check that all nodes reach the qnetd port. The cluster is not changed.

    Does not change the cluster. Raises the error of a failed step.
    """
    (await run.on_nodes(PREPARE, [host.name], lambda _: prepare_host(qnetd, host))).raise_all()

    async def prepare_node(name: str) -> str:
        shell = run.shells.shell(name)
        missing = name in plan.packages_missing
        if missing:
            await _install(shell, facts[name], DEVICE_PACKAGE)
        is_checked = await _check_port(shell, plan.host)
        port = "qnetd is reachable" if is_checked else "qnetd's port was not checked (bash or timeout failed)"
        return f"{DEVICE_PACKAGE} installed, {port}" if missing else port

    (await run.on_nodes(PREPARE, run.shells.by_node, prepare_node)).raise_all()


async def arm_timers(shells: Shells) -> NodeResults[str]:
    """Let each node start corosync-qdevice if corotui does not."""

    line = f"systemctl enable corosync-qdevice && {{ {arm_command(INTERVAL)}; }}"  # a reboot ends the timer

    async def arm(shell: Shell) -> str:
        return (await shell.run(line, privileged=True, timeout=_LIMIT)).expect().text

    return await on_nodes(shells, arm)


async def start_device(run: JournaledRun, *, restarts: bool = False) -> None:
    """Start and enable corosync-qdevice on all nodes. Raises the errors of failed nodes.

    A restart loads new certificates, but interrupts the vote of a daemon that the timer has already started.
    """
    action = "restart" if restarts else "start"
    line = (
        "systemctl reset-failed corosync-qdevice 2>/dev/null; "
        f"systemctl enable corosync-qdevice && systemctl {action} corosync-qdevice"
    )
    await _change_service(run, line, "started corosync-qdevice")


async def stop_device(run: JournaledRun) -> None:
    """Stop and disable corosync-qdevice on all nodes that have it. It starts again if corosync keeps the device."""
    line = (
        "! systemctl cat corosync-qdevice >/dev/null 2>&1 || { "
        f"{arm_command(AFTER_ROLLOUT)}; systemctl disable --now corosync-qdevice && "
        "{ ! systemctl -q is-failed corosync-qdevice || systemctl reset-failed corosync-qdevice; }; }"
    )
    await _change_service(run, line, "stopped corosync-qdevice")


async def _change_service(run: JournaledRun, line: str, done: str) -> None:
    async def change(name: str) -> str:
        (await run.shells.shell(name).run(line, privileged=True, timeout=_LIMIT)).expect()
        return done

    (await run.on_nodes(SERVICE, run.shells.by_node, change)).raise_all()


async def wait_for_vote(run: JournaledRun, expected: ExpectedRing, cluster_name: str) -> Ring:
    """Wait until every node counts the device's vote steadily, and return the cluster state.

    Raises WorkError with the problems found if that takes more than VOTE_LIMIT seconds.
    """
    names = list(run.shells.by_node)
    run.report_step(VOTE, ProgressState.RUNNING, names)
    problems = await missing_votes(run.shells, expected, cluster_name, VOTE_LIMIT)
    ring = await query_ring(run.shells, expected, purpose=Purpose.POLL)
    if is_as_planned(ring, expected) and not problems:
        run.report_step(VOTE, ProgressState.DONE, names, f"device votes: {expected.device_votes}")
        return ring
    reasons = list(dict.fromkeys(problems.values())) or [finding.what for finding in ring.findings]
    detail = " ".join(reasons[:3]) or "The cluster is not healthy."
    run.report_step(VOTE, ProgressState.FAILED, list(problems) or names, detail)
    raise WorkError(f"The quorum device did not vote within {VOTE_LIMIT:g} s. {detail}", changed="")


async def _check_port(shell: Shell, host: str) -> bool:
    """Return whether a connection could be tried. Raises RefusedError if it has failed."""
    result = await shell.run(command("sh", "-c", _CHECK_PORT, "reach", host, str(QNETD_PORT)), timeout=20)
    if result.exit_code == 124 or "/dev/tcp/" in result.error_text:
        reason = "timed out after 5 s" if result.exit_code == 124 else result.error_text.strip().rsplit(": ", 1)[-1]
        raise RefusedError(
            f"Cannot connect to TCP port {QNETD_PORT} on {host} ({reason}).",
            node=shell.node,
            changed="The cluster was not changed.",
            next_step=f"Open the port on {host} with `firewall-cmd --permanent --add-port={QNETD_PORT}/tcp` and "
            f"`firewall-cmd --reload`, with `ufw allow {QNETD_PORT}/tcp`, or in the cloud security group.",
        )
    return result.text.strip() == "connected"


@dataclass(frozen=True, slots=True)
class DeviceChange:
    """A quorum device change as recorded in the journal."""

    action: str
    """The action on the quorum device: "add" or "remove"."""
    host: str
    """The address that the nodes use for qnetd."""
    ssh: Ssh | None = None
    """The SSH settings for the qnetd host, or None if they were not recorded."""
    algorithm: str = ""
    """The algorithm that the operator requested, or "" if corotui chose it."""
    last_step: str = ""
    """The name of the last step that was started, or "" if no step was started."""
    undo_began: bool = False
    """True if the change failed and its rollback had started. Such a change is not retried."""

    @property
    def title(self) -> str:
        return f"{'Adding' if self.action == 'add' else 'Removing'} the quorum device"

    def node(self, default: Ssh) -> Node:
        """Return the qnetd host, using the SSH settings `default` if none were recorded."""
        return Node(self.host, self.host, self.ssh or default)

    def to_json(self) -> dict[str, object]:
        """Return the quorum device change as JSON for the journal. It has no secrets: the SSH key is only a path."""
        return {
            "action": self.action,
            "host": self.host,
            "ssh": encode(self.ssh),
            "algorithm": self.algorithm,
            "boot": boot_id(),
            "operator": LockHolder.this_process(Path()).operator,
        }


def interrupted_change(directory: Directory) -> DeviceChange | None:
    """Return the latest quorum device change if it is waiting for `recover`, otherwise None."""
    if not (directory.state_dir / "state.db").exists():
        return None
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
        if run is None or is_in_progress(run, directory):
            return None
        if not run.plan:
            raise RefusedError(
                f"{run.title} was interrupted, and its plan cannot be read because another corotui version wrote it",
                next_step="Run `corotui recover` with that version, or run `corotui qdevice remove`.",
            )
        steps = [entry.step for entry in journal.entries(run.id)]
    last_step = next((step for step in reversed(steps) if step != UNDO), "")
    return replace(decode(DeviceChange, run.plan), last_step=last_step, undo_began=UNDO in steps)


def close_interrupted(directory: Directory) -> None:
    """Mark an interrupted change as done. Call this only if the cluster is already in the intended state."""
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        if run := journal.unfinished_run():
            journal.end(run.id, RunState.DONE)
