"""What the result of a failed action usually means, if the agent has given no reason. Pure.

The entries follow the exits of each agent in resource-agents 4.16, and of controld in Pacemaker 3.0. They are inferred,
so each has the check that confirms it. The general meanings are those of the OCF resource agent API 1.1.
"""

from typing import Final, NamedTuple

from corotui.stack.pacemaker.resource_config import AgentAction, ExitCode

ERROR: Final = "error"
TIMED_OUT: Final = "timed out"
RESULT_NAMES: Final = {
    ExitCode.INVALID_PARAMETER: "invalid parameter",
    ExitCode.UNIMPLEMENTED: "unimplemented",
    ExitCode.NO_PERMISSION: "insufficient privileges",
    ExitCode.NOT_INSTALLED: "not installed",
    ExitCode.NOT_CONFIGURED: "not configured",
    ExitCode.NOT_RUNNING: "not running",
}
"""The names of the exit codes. Agents use them loosely, so a name is quoted, and never turned into a certain cause."""
_OLD_NAMES = {"unknown error": ERROR, "error occurred": ERROR, "unimplemented feature": "unimplemented"}


class UsualCause(NamedTuple):
    """The usual reason for a result."""

    means: str
    """A clause that follows "usually means that"."""
    check: str = ""
    """How to confirm it. Empty if the meaning is only the general one."""
    needs_fencing: bool = False
    """True if the cause is that fencing is disabled."""


class _Row(NamedTuple):
    agents: str
    tasks: str
    """Empty for all actions."""
    results: tuple[str, ...]
    cause: UsualCause


def _row(agents: str, tasks: str, results: str, means: str, check: str) -> _Row:
    return _Row(agents, tasks, tuple(results.split(", ")), UsualCause(means, check))


_ROWS = (
    _row("IPaddr2", "", "not configured", "ip, cidr_netmask or nic is invalid", "`ip -br address` lists the networks."),
    _row(
        "IPaddr2", "start", "error, not installed",
        "no interface has the subnet of the address",
        "Compare the address with `ip route`. Bring the interface up, or set nic and cidr_netmask.",
    ),
    _row(
        "IPaddr2", "monitor", "not running, error",
        "something has removed the address, such as a restart of the network",
        "Look for NetworkManager, networkd or DHCP in the journal at that time.",
    ),
    _row(
        "Filesystem", "start", "not installed",
        "the device or the module of the file system is missing",
        "Run `lsblk -f`. The device may need iSCSI, multipath or a volume group to start first.",
    ),
    _row(
        "Filesystem", "start", "error, timed out",
        "the mount has failed, because the device is unavailable, in use or damaged, or fstype is wrong",
        "Run `lsblk -f` and `journalctl -k -n 50`. Never mount it while another node has it mounted.",
    ),
    _row(
        "Filesystem", "stop", "error, timed out",
        "a process or an NFS export still uses the file system",
        "Run `fuser -vm DIRECTORY`.",
    ),
    _row(
        "Filesystem", "", "not configured",
        "device or directory is missing, or a local file system is configured as a clone",
        "Check these parameters and fstype.",
    ),
    _row(
        "LVM-activate", "", "not configured, invalid parameter",
        "vg_access_mode does not match the volume group or lvm.conf",
        "Compare it with `vgs -o +systemid,locktype` and `lvmconfig global/system_id_source`.",
    ),
    _row(
        "LVM-activate", "start", "error, timed out",
        "the volume group is not visible, or lvmlockd is not running",
        "Run `pvs` and `vgs -o +systemid,locktype`. Check the devices file in /etc/lvm/devices.",
    ),
    _row(
        "apache", "", "not installed",
        "httpd, its configuration file, or both wget and curl are missing",
        "Check that they are installed, and check the parameters httpd and configfile.",
    ),
    _row(
        "apache", "start monitor", "error, timed out",
        "the status page does not answer, or the configuration has an error",
        "Run `apachectl configtest`. The URL in statusurl needs mod_status, and must allow localhost.",
    ),
    _row("nginx", "", "not configured", "its configuration file is missing or has an error", "Run `nginx -t`."),
    _row(
        "nginx", "", "not installed, invalid parameter",
        "nginx is missing, or a port or a URL is wrong",
        "Run `nginx -v`, and check the parameters httpd, port and status10url.",
    ),
    _row(
        "pgsql", "start", "error",
        "a former primary has left PGSQL.lock, or PostgreSQL has refused to start",
        "Look for PGSQL.lock in tmpdir, and read PostgreSQL's log. A former primary first needs the new data.",
    ),
    _row(
        "pgsql", "", "not installed",
        "pgctl, psql, the configuration file or the user is missing",
        "Compare pgctl, psql, pgdata and config with the installed release.",
    ),
    _row(
        "pgsql", "", "insufficient privileges",
        "the user in pgdba cannot write to a directory",
        "Check the owners of pgdata, tmpdir, socketdir and logfile.",
    ),
    _row(
        "mysql galera", "", "not installed",
        "the server, its configuration file, its data directory or its user is missing",
        "Compare binary, config and datadir with the node.",
    ),
    _row(
        "mysql galera", "", "insufficient privileges",
        "the server's user cannot write its socket or its PID file",
        "Check the owners of their directories.",
    ),
    _row(
        "galera", "", "not configured",
        "wsrep_cluster_address does not have the node's name in Pacemaker",
        "Compare it with `crm_node -n`, or set cluster_host_map.",
    ),
    _row(
        "VirtualDomain", "", "not installed",
        "the XML file of the guest or virsh is missing on the node",
        "The file in the parameter config must be readable on every node, even before shared storage is mounted.",
    ),
    _row(
        "VirtualDomain", "migrate_to migrate_from", "error, timed out",
        "libvirt cannot reach the other node, or the migration takes too long",
        "Run `virsh -c qemu+ssh://OTHER/system list`, and check the ports 49152 to 49215.",
    ),
    _row("controld", "", "not installed", "dlm_controld or the kernel module dlm is missing", "Run `modinfo dlm`."),
)  # fmt: skip
_GENERAL = {
    "invalid parameter": "a parameter is invalid on this node",
    "unimplemented": "the agent does not support the action",
    "insufficient privileges": "the agent lacks a permission",
    "not installed": "the agent, or a program or file that it needs, is missing on this node",
    "not configured": "a parameter is missing or invalid",
    "not running": "the agent found the service stopped",
    TIMED_OUT: "the action did not finish within its timeout",
}
_DLM_UNFENCED = UsualCause(
    "fencing is disabled, and DLM does not run without it",
    "Run `crm_attribute --query --name stonith-enabled`. Set up fencing, and set that property to true.",
    needs_fencing=True,
)
_GLOBALLY_UNIQUE = UsualCause("the clone has globally-unique=true", "Remove that meta attribute.")


def result_of(action: AgentAction) -> str:
    """Return the name of a failed action's result, or "" if it has none."""
    if action.timed_out:
        return TIMED_OUT
    names = {1: ERROR} | {int(code): name for code, name in RESULT_NAMES.items()}
    return names.get(action.exit_code, "")


def usual_cause(agent: str, task: str, result: str, *, fences: bool | None) -> UsualCause | None:
    """Return what a result usually means. `fences` is whether fencing is enabled, or None if that is unknown."""
    name = agent.rpartition(":")[2] if agent.startswith("ocf:") else ""
    result = _OLD_NAMES.get(result, result)
    if (name, result) == ("controld", "not configured"):
        return _GLOBALLY_UNIQUE if fences else _DLM_UNFENCED
    for row in _ROWS:
        if name in row.agents.split() and result in row.results and (not row.tasks or task in row.tasks.split()):
            return row.cause
    return UsualCause(_GENERAL[result]) if result in _GENERAL else None
