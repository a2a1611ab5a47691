"""Carries out the steps of adding or removing a quorum device, except the rollout of corosync.conf; proves the vote."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Literal

from corotui.cluster.commands import command
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.events import ProgressState, Purpose
from corotui.cluster.limits import bounded_lines
from corotui.cluster.model import Node, Ssh
from corotui.conf.constants import QNETD_PORT
from corotui.directory import Directory
from corotui.directory.lock import LockHolder, boot_id
from corotui.errors import CorotuiError, RefusedError, WorkError, known_errors
from corotui.facts import daemons
from corotui.facts.gather import gather_facts
from corotui.facts.model import NodeFacts
from corotui.prerequisites.packages import install_packages
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.ring.qdevice import SCRIPT, QdeviceReport, find_qdevice_faults, parse_certificate, parse_report
from corotui.ring.query import query_ring
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.history.journal import UNDO, Journal, RunRecord, RunState, RunSubject
from corotui.rollout.qdevice.plan import (
    CERTIFICATES,
    DEVICE_PACKAGE,
    PACKAGE,
    PREPARE,
    SERVICE,
    VOTE,
    QdevicePlan,
    QnetdHost,
)
from corotui.ssh.fanout import Shells, attempts, on_each, on_nodes
from corotui.ssh.remote_script import FramedScript, RemoteScript, text_of
from corotui.ssh.shell import Shell

DATABASE = "/etc/corosync/qdevice/net/nssdb"
"""The database of certificates and keys on a node (corosync-qdevice-net-certutil(8), 3.0.3)."""
_CA_FILE = "/etc/corosync/qdevice/net/qnetd-cacert.crt"
_SIGNED_FILE = f"{DATABASE}/cluster.crt"
_KEY_FILE = f"{DATABASE}/qdevice-net-node.p12"
_MAX_KEY_FILE = 64 << 10  # bytes; a file with a key of 2048 bits has 3,300
_PREAMBLE = f"""\
shift
umask 077
db={DATABASE}
mark={DATABASE}.corotui-made
"""

# A database that is there belongs to another qnetd, or is half done: it is put aside until the device votes. The file
# $mark says that corotui made the present database, in this run or in one that was interrupted.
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
"""Makes the database anew, with the certificate of qnetd's authority from its stdin."""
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
  echo "the database has no key of the cluster's certificate" >&2
  exit 1
}}
""",
    timeout=60.0,
    name="qdevice-certificate",
)
"""`qdevice-certificate WHAT`: "request NAME" makes the cluster's key and prints the request for its certificate.
"signed" takes that certificate from stdin, and writes it with the key to a file. "import" takes both from that file.
"import" and "check" remove the file, and fail unless the database has the key."""


_END = RemoteScript(
    _PREAMBLE
    + f"""\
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
"""`qdevice-end HOW`: "settle" removes the database that was put aside, "remove" removes every database, and "put-back"
gives the node the database that was put aside."""


async def make_certificates(run: JournaledRun, qnetd: Shell, cluster_name: str) -> None:
    """Makes the certificates of all nodes anew. What the nodes had is put aside until the device votes.

    Raises the error of a node or of the host; `end_certificates` then restores the nodes.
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
    signed = (await _SIGN.run(qnetd, cluster_name, data=request)).expect().stdout
    (await _CERTIFICATE.run(first, "signed", data=signed)).expect()
    key = await first.run(f"cat {_KEY_FILE}", privileged=True, limit=_MAX_KEY_FILE, purpose=Purpose.SECRET)
    if not key.ok or key.truncated or not key.stdout:
        raise WorkError("the certificate of the cluster could not be read with its key", node=first.node)

    async def take_key(shell: Shell) -> None:
        if shell is not first:
            await shell.put(_KEY_FILE, key.stdout, mode=0o600)
        (await _CERTIFICATE.run(shell, "check" if shell is first else "import")).expect()

    (await on_nodes(shells, take_key)).raise_all()
    run.report_step(CERTIFICATES, ProgressState.DONE, names)


async def end_certificates(shells: Shells, how: Literal["settle", "remove", "put-back"]) -> None:
    """Ends what `make_certificates` began on all nodes; `how` as in _END.

    Raises the errors of nodes where that failed, but not with "settle": the device votes already, and what such a node
    keeps does no harm.
    """
    results = await on_nodes(shells, lambda shell: _END.run(shell, how))
    if how != "settle":
        results.raise_all()


INSTALL_LIMIT = 1800.0
"""Seconds for a package manager on a slow line."""
CA_PATH = "/etc/corosync/qnetd/nssdb/qnetd-cacert.crt"
"""The certificate of qnetd's authority, which corosync-qnetd-certutil exports. It is public."""
_CLIENT = re.compile(r"^\s*Client address:\s*(?:::ffff:)?(\S+):\d{1,5}\s*$")

_LOOK = FramedScript(
    r"""
section unit limit 5 systemctl show corosync-qnetd.service -p LoadState -p ActiveState -p UnitFileState
section ca limit 5 certutil -L -d /etc/corosync/qnetd/nssdb -n "QNet CA"
section status limit 5 corosync-qnetd-tool -s
section clients limit 5 corosync-qnetd-tool -l -c "$2"
""",
    name="qnetd",
)
# The daemon runs as coroqnetd and must read the database, even if root made the database by hand. So the group gets
# access after `-i -G`, as in Debian's package.
_MAKE_CA = RemoteScript(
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
corosync-qnetd-certutil -s -c $request -n "$1" >&2 </dev/null
rm -f $request
cat "/etc/corosync/qnetd/nssdb/cluster-$1.crt"
""",
    timeout=60.0,
    name="qnetd-sign",
)
"""`qnetd-sign NAME`: signs the request on its stdin, and prints the certificate of that cluster, which is public. The
lock of the host has made /run/corotui, which only root enters."""


async def look_at_host(shell: Shell, cluster_name: str) -> QnetdHost:
    """Returns what the host says; changes nothing. Raises what `Shell.run` raises."""
    facts = await gather_facts(shell)
    sections = await _LOOK.run(shell, cluster_name)
    text = partial(text_of, sections)
    unit = daemons.service(text("unit"))
    status = dict(line.split(":", 1) for line in bounded_lines(text("status"), 20) if ":" in line)
    matches = (_CLIENT.match(line) for line in bounded_lines(text("clients"), 5_000))
    return QnetdHost(
        name=shell.node,
        facts=facts,
        installed=unit.load == "loaded",
        active=unit.is_active,
        enabled=unit.enabled == "enabled",
        ca=parse_certificate(text("ca")),
        tls=status.get("TLS", "").strip(),
        clients=tuple(match[1] for match in matches if match is not None),
    )


async def _install(shell: Shell, facts: NodeFacts, package: str) -> None:
    """Installs a package of the quorum device. Raises CommandError, and WorkError for an unknown system."""
    commands = install_packages(facts, (package,))
    if not commands:
        raise WorkError(
            f"{package} is not installed, and the package tool of this system is not known",
            node=facts.node,
            next_step=f"Install {package} there by hand, then try again.",
        )
    for line in commands:
        (await shell.run(line, privileged=True, timeout=INSTALL_LIMIT)).expect()


async def prepare_host(shell: Shell, host: QnetdHost) -> str:
    """Installs corosync-qnetd, makes its authority and starts it, as far as needed. Returns what was done.

    Raises CommandError or WorkError if one of these steps failed, and what `Shell.run` raises.
    """
    done = []
    if not host.installed:
        await _install(shell, host.facts, PACKAGE)
        done.append("installed")
    if host.ca is None or not host.active:
        (await _MAKE_CA.run(shell)).expect()
        done += ["its authority made"] if host.ca is None else []
    if not (host.active and host.enabled) or not host.installed:
        command = "systemctl reset-failed corosync-qnetd 2>/dev/null; systemctl enable --now corosync-qnetd"
        (await shell.run(command, privileged=True, timeout=60)).expect()
        done.append("started")
    return ", ".join(done) or "ready"


VOTE_LIMIT = 40.0
"""Seconds until all nodes must count the vote. A node tries a failed connection again after 8 s (net heartbeat)."""
_PAUSE = 1.0
_LIMIT = 60.0  # seconds for systemctl

# bash opens a TCP connection by itself, other shells do not. Without bash, corosync-qdevice later shows whether it
# connects.
_REACH = """\
command -v bash >/dev/null 2>&1 || exit 0
timeout 5 bash -c 'exec 3<>"/dev/tcp/$1/$2"' bash "$1" "$2"
"""


def describe_undo(error: BaseException, problems: Sequence[str]) -> None:
    """Adds to the errors of a change whether it was undone. `problems`: why it could not be; empty if it was undone."""
    for each in known_errors(error):
        if problems:
            each.changed = f"It could not be undone: {'; '.join(problems).rstrip('.')}."
            each.next_step = each.next_step or "`corotui qdevice remove` takes out what is left."
        elif not isinstance(each, RefusedError):
            each.changed = "It was undone: corosync and the ring are as before; installed packages stay."


async def query_device(shells: Shells) -> list[QdeviceReport]:
    """Returns what each node reports of its quorum device; a node that fails has a report with its error."""

    async def query(name: str) -> QdeviceReport:
        return parse_report(name, await SCRIPT.run(shells.shell(name)))

    results = await on_each(shells.by_node, query)
    return [
        QdeviceReport(name, error=result.what) if isinstance(result, CorotuiError) else result
        for name, result in results.by_node.items()
    ]


async def prepare(
    run: JournaledRun, qnetd: Shell, host: QnetdHost, plan: QdevicePlan, facts: Mapping[str, NodeFacts]
) -> None:
    """Prepares host and nodes: packages, authority, service of qnetd, and the port from every node.

    Nothing of the ring changes. Raises the error of what failed.
    """
    (await run.on_nodes(PREPARE, [host.name], lambda _: prepare_host(qnetd, host))).raise_all()

    async def prepare_node(name: str) -> str:
        shell, missing = run.shells.shell(name), name in plan.packages_missing
        if missing:
            await _install(shell, facts[name], DEVICE_PACKAGE)
        await _reach(shell, plan.host)
        return f"{DEVICE_PACKAGE} installed, qnetd answers" if missing else "qnetd answers"

    (await run.on_nodes(PREPARE, run.shells.by_node, prepare_node)).raise_all()


async def start_device(run: JournaledRun) -> None:
    """Starts corosync-qdevice on all nodes, now and with the machine. Raises the errors of nodes where that failed."""
    line = (
        "systemctl reset-failed corosync-qdevice 2>/dev/null; "
        "systemctl enable corosync-qdevice && systemctl restart corosync-qdevice"
    )
    await _on_service(run, line, "corosync-qdevice runs")


async def stop_device(run: JournaledRun) -> None:
    """Stops corosync-qdevice on all nodes, now and with the machine. A node without it stays as it is."""
    line = (
        "! systemctl cat corosync-qdevice >/dev/null 2>&1 || { systemctl disable --now corosync-qdevice && "
        "{ ! systemctl -q is-failed corosync-qdevice || systemctl reset-failed corosync-qdevice; }; }"
    )
    await _on_service(run, line, "corosync-qdevice is stopped")


async def _on_service(run: JournaledRun, line: str, done: str) -> None:
    async def change(name: str) -> str:
        (await run.shells.shell(name).run(line, privileged=True, timeout=_LIMIT)).expect()
        return done

    (await run.on_nodes(SERVICE, run.shells.by_node, change)).raise_all()


async def wait_for_vote(run: JournaledRun, expected: ExpectedRing, cluster_name: str) -> Ring:
    """Returns the ring once every node is connected to qnetd and counts the device's vote.

    Raises WorkError after VOTE_LIMIT seconds, with what is wrong on which node.
    """
    names = list(run.shells.by_node)
    run.report_step(VOTE, ProgressState.RUNNING, names)
    async for _ in attempts(VOTE_LIMIT, _PAUSE):
        ring = await query_ring(run.shells, expected, purpose=Purpose.POLL)
        reports = await query_device(run.shells)
        if ring.healthy and all(report.votes for report in reports):
            run.report_step(VOTE, ProgressState.DONE, names, f"{expected.device_votes} counted")
            return ring
    faults = find_qdevice_faults(reports, cluster_name, ring.members) or ring.findings
    silent = [report.node for report in reports if not report.votes]
    detail = " ".join(finding.what for finding in faults[:3]) or "The ring is not as it should be."
    run.report_step(VOTE, ProgressState.FAILED, silent or names, detail)
    raise WorkError(f"The quorum device did not vote within {VOTE_LIMIT:g} s. {detail}", changed="")


async def _reach(shell: Shell, host: str) -> None:
    result = await shell.run(command("sh", "-c", _REACH, "reach", host, str(QNETD_PORT)), timeout=20)
    if not result.ok:
        reason = "no answer within 5 s" if result.exit_code == 124 else result.error_text.strip().rsplit(": ", 1)[-1]
        raise RefusedError(
            f"TCP port {QNETD_PORT} of {host} cannot be reached: {reason}.",
            node=shell.node,
            changed="Nothing of the ring was changed.",
            next_step=f"Let it in there: `firewall-cmd --permanent --add-port={QNETD_PORT}/tcp` and "
            f"`firewall-cmd --reload`, `ufw allow {QNETD_PORT}/tcp`, or the cloud's security group.",
        )


@dataclass(frozen=True, slots=True)
class DeviceChange:
    """What is done to the quorum device."""

    action: str
    """"add" or "remove"."""
    host: str
    """Host of qnetd, as the nodes reach it."""
    ssh: Ssh | None = None
    """How ssh reaches that host; None if the journal does not say."""
    algorithm: str = ""
    """The algorithm that the operator asked for, "" if corotui chose it."""
    last_step: str = ""
    """The step that began last, "" if none did."""
    undo_began: bool = False
    """Whether the change failed and was being undone; then it is not tried again."""

    @property
    def title(self) -> str:
        """What it does, for people."""
        return f"{'Adding' if self.action == 'add' else 'Removing'} the quorum device"

    def node(self, default: Ssh) -> Node:
        """Returns the host of qnetd, reached by `default` where the journal does not say how."""
        return Node(self.host, self.host, self.ssh or default)

    def to_json(self) -> dict[str, object]:
        """Returns what the journal keeps as the plan of the run. It has no secret: a key is a path."""
        return {
            "action": self.action,
            "host": self.host,
            "ssh": encode(self.ssh),
            "algorithm": self.algorithm,
            "boot": boot_id(),
        }


def _is_in_progress(run: RunRecord, directory: Directory) -> bool:
    """Whether a process still works on a run. Between some steps that process holds no lock, so it is looked for."""
    holder = LockHolder("", str(directory.path), run.pid, run.began, boot=run.plan.get("boot", ""))
    return run.state is RunState.RUNNING and (directory.is_locked or holder.runs_beside)


def interrupted_change(directory: Directory) -> DeviceChange | None:
    """Returns the newest change of the quorum device if it waits for `recover`; None if it ended, or still runs."""
    if not (directory.state_dir / "state.db").exists():
        return None
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
        if run is None or _is_in_progress(run, directory):
            return None
        if not run.plan:
            raise RefusedError(
                f"{run.title} was interrupted, and another version of corotui planned it",
                next_step="Run `corotui recover` of that version, or `corotui qdevice remove`.",
            )
        steps = [entry.step for entry in journal.entries(run.id)]
    last_step = next((step for step in reversed(steps) if step != UNDO), "")
    return replace(decode(DeviceChange, run.plan), last_step=last_step, undo_began=UNDO in steps)


def close_interrupted(directory: Directory) -> None:
    """Ends an interrupted change in the journal. Nodes and ring are already as the change was to make them."""
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        if run := journal.unfinished_run():
            journal.end(run.id, RunState.DONE)
