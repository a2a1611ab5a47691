"""Causes and removes the faults of a failover test.

Before a fault begins, a transient systemd timer is set that ends it. Nothing is written to disk, so a reset of the node
also ends the fault. No interface is taken down, because corosync treats that differently from a lost link
(corosync/corosync#348).
"""

from contextlib import suppress
from pathlib import PurePosixPath

from corotui.changes.failover_test.model import BlockedPorts, CasePlan, FailoverCase
from corotui.cluster.commands import command
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of
from corotui.engine.nodes.service import START_DEVICE
from corotui.errors import CommandTimeoutError, NodeUnreachableError, WorkError
from corotui.monitor.changes.failover_marks import TABLE, UNIT
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import CommandResult, Shell

_MAX_ERROR = 200  # characters

_DISARM = f"systemctl stop {UNIT}.timer {UNIT}.service 2>/dev/null; systemctl reset-failed {UNIT}.service 2>/dev/null\n"

# Usage: fault SECONDS UNDO CAUSE
_CAUSE = RemoteScript(
    f"""\
shift
{_DISARM}
systemd-run --quiet --unit={UNIT} --on-active="$1" --timer-property=AccuracySec=1s \\
  --timer-property=RemainAfterElapse=no /bin/sh -c "$2; true" || exit 1
corosync_pids=$(daemon_pids corosync)
eval "$3"
""",
    name="fault",
    reuse_shell=True,
)

_REMOVE = RemoteScript(f'shift\neval "$1" || exit 1\n{_DISARM}exit 0\n', name="end-fault", reuse_shell=True)

_DELETE_TABLE = f"! nft list table inet {TABLE} >/dev/null 2>&1 || nft delete table inet {TABLE}"

# Without this, systemd starts corosync again within a second if it has Restart=, or if corosync-qdevice restarts. The
# node then rejoins with or without a fencing, depending on the timing (systemd 252, Pacemaker 2.1.5).
_HOLD_FILE = f"/run/systemd/system/corosync.service.d/{UNIT}.conf"
_HOLD = (
    f"mkdir -p {PurePosixPath(_HOLD_FILE).parent} && "
    f"printf '[Unit]\\nConditionPathExists=!{_HOLD_FILE}\\n' >{_HOLD_FILE} && systemctl daemon-reload"
)
_RELEASE = f"[ ! -e {_HOLD_FILE} ] || {{ rm {_HOLD_FILE} && systemctl daemon-reload; }}"


def firewall_rules(ports: BlockedPorts, seconds: int) -> str:
    """Return an nftables table that drops the traffic in both directions. The kernel ends that after `seconds`."""
    sets = []
    rules: dict[str, list[str]] = {"input": [], "output": []}
    for name, numbers in (("cluster_ports", ports.cluster), ("device_ports", ports.device)):
        if numbers:
            elements = ", ".join(f"{port} timeout {seconds}s" for port in numbers)
            sets.append(f"set {name} {{ type inet_service; flags timeout; elements = {{ {elements} }}; }}")
    if ports.cluster:
        for protocol in ("udp", "sctp"):
            rules["input"].append(f"iif != lo {protocol} dport @cluster_ports drop")
            rules["output"].append(f"oif != lo {protocol} dport @cluster_ports drop")
    if ports.device:
        # These directions leave a qnetd on the node itself alone, which may serve other clusters.
        rules["input"].append("tcp sport @device_ports drop")
        rules["output"].append("tcp dport @device_ports drop")
    chains = [
        f"chain {hook} {{ type filter hook {hook} priority -10; {'; '.join(lines)}; }}" for hook, lines in rules.items()
    ]
    return "\n".join((f"table inet {TABLE} {{", *sets, *chains, "}"))


def _announcement(plan: CasePlan, operator: str) -> str:
    """Return the command for the log line with which `corotui why` attributes an incident to the test."""
    text = f"corotui failover test: {plan.case} on {plan.pacemaker_name or 'the cluster'}, user {operator}"
    return command("logger", "-t", "corotui", text)


async def announce(shell: Shell, plan: CasePlan, operator: str) -> None:
    """Log the fault on a peer of the target, whose reset destroys its own last lines."""
    await shell.run(_announcement(plan, operator), privileged=True, timeout=5)


def _standby(plan: CasePlan, change: str) -> str:
    return command("crm_attribute", f"--node={plan.pacemaker_name}", "--name=standby", "--lifetime=reboot", change)


async def cause_fault(shell: Shell, plan: CasePlan, operator: str) -> None:
    """Cause the fault of any case except `fence` on one node. Raises WorkError, and the errors of `Shell.run`."""
    if plan.case is FailoverCase.SWITCHOVER:
        # In the middle of a switchover, the end of the standby would make Pacemaker switch back, which can fail.
        undo = f"crm_resource --wait; {_standby(plan, '--delete')}"
        cause = _standby(plan, "--update=on")
    elif plan.case is FailoverCase.KILL_COROSYNC:
        undo = f"{_RELEASE}; systemctl reset-failed 'corosync*'; systemctl start corosync pacemaker; {START_DEVICE}"
        cause = f"{_HOLD} && kill -9 $corosync_pids"
    else:
        undo = _DELETE_TABLE
        cause = f"{command('echo', firewall_rules(plan.ports, plan.lifetime))} | nft -f -"
    _raise_failure(
        await _CAUSE.run(shell, str(plan.lifetime), undo, f"{_announcement(plan, operator)}; {cause}"), "cause"
    )


async def remove_fault(shell: Shell, plan: CasePlan) -> None:
    """Remove a fault and its timer from one node. Idempotent. A corosync that was killed stays stopped."""
    undo = "true"
    if plan.case is FailoverCase.SWITCHOVER:
        # A transient attribute ends with Pacemaker.
        undo = f"! systemctl -q is-active pacemaker || {_standby(plan, '--delete')}"
    elif plan.case is FailoverCase.KILL_COROSYNC:
        undo = _RELEASE
    elif plan.ports != BlockedPorts():
        undo = _DELETE_TABLE
    _raise_failure(await _REMOVE.run(shell, undo), "remove")


async def keep_fault(shell: Shell) -> None:
    """Stop the timer that would end a fault. Idempotent."""
    _raise_failure(await _REMOVE.run(shell, "true"), "keep")


def _raise_failure(result: CommandResult, action: str) -> None:
    if not result.ok:
        lines = lines_of(result.error_text.strip())
        reason = excerpt(lines[0], _MAX_ERROR) if lines else f"exit status {result.exit_code}"
        raise WorkError(f"Could not {action} the fault ({reason})", node=result.node, changed="")


async def force_reboot(shell: Shell) -> None:
    """Reboot a node without stopping its services in order. Only a new boot ID shows that it happened."""
    with suppress(NodeUnreachableError, CommandTimeoutError):
        await shell.run("systemctl reboot --force", privileged=True, timeout=10)


async def request_fencing(shell: Shell, plan: CasePlan, operator: str) -> CommandResult:
    """Let Pacemaker fence the target, and wait for its result. The fencing continues without corotui."""
    action = "--fence" if plan.fencing_action == "off" else "--reboot"  # stonith_admin ignores stonith-action
    line = command(
        "stonith_admin", action, plan.pacemaker_name, "--timeout", str(plan.fencing_timeout), "--tag", "corotui"
    )
    return await shell.run(f"{_announcement(plan, operator)}; {line}", privileged=True, timeout=2.0 * plan.lifetime)
