"""Runs the monitor action of a resource outside Pacemaker, and tells Pacemaker to probe an instance.

Some agents behave differently outside Pacemaker, so the result of a check is only a hint. That of a probe counts.
"""

from corotui.cluster.events import Purpose
from corotui.cluster.text import parse_int
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import CommandResult, Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.simulation import ON_COPY
from corotui.stack.pacemaker.values import is_true

AT_ONCE = 3
"""The number of simultaneous checks on one node. sshd allows 10 sessions per connection by default."""
RUNNING = 0
STOPPED = 7
PROMOTED = 8
FAILURES = (1, 9)
STATES = (RUNNING, STOPPED, PROMOTED, *FAILURES)
"""The exit codes that describe an instance (OCF resource agent API 1.1). Others describe the agent's environment."""
NOT_CONNECTED = 102

_PREAMBLE = f'[ -n "$(daemon_pids pacemakerd)" ] || exit {NOT_CONNECTED}\n'
_MONITOR = """\
resource=$2
shift 2
for setting; do export "OCF_RESKEY_CRM_meta_$setting"; done
limit 60 crm_resource --force-check --resource "$resource" </dev/null >/dev/null 2>&1
"""
_CHECK = RemoteScript(_PREAMBLE + _MONITOR, timeout=70.0, name="check-resource")
"""Script that runs a resource's monitor action. The arguments after the resource are meta attributes as NAME=VALUE."""
# An agent may set attributes, so it gets a copy of the stored CIB.
_CHECK_OUTSIDE = RemoteScript(
    f"{ON_COPY}cat /var/lib/pacemaker/cib/cib.xml >cib.xml && cd / || exit {NOT_CONNECTED}\n{_MONITOR}",
    timeout=70.0,
    name="check-outside",
)
# Without --force, Pacemaker would probe the whole group or clone.
_PROBE = RemoteScript(
    _PREAMBLE + 'limit 60 crm_resource --refresh --force --resource "$2" --node "$3" </dev/null >&2\n',
    timeout=70.0,
    name="probe-resource",
)


async def check_instance(shell: Shell, resource: str, settings: tuple[str, ...]) -> int | None:
    """Return the exit code of the monitor action on the shell's node. Raises the errors of `Shell.run`."""
    return (await _CHECK.run(shell, resource, *settings, purpose=Purpose.POLL)).exit_code


async def check_outside(shell: Shell, resource: str, settings: tuple[str, ...]) -> int | None:
    """Like `check_instance`, on a node whose Pacemaker is stopped."""
    return (await _CHECK_OUTSIDE.run(shell, resource, *settings, purpose=Purpose.POLL)).exit_code


async def request_probe(shell: Shell, resource: str, node: str) -> CommandResult:
    """Erase the history and the fail count of an instance, so that Pacemaker probes it. Does not wait for that."""
    return await _PROBE.run(shell, resource, node)


def check_settings(resource: Resource, cib: Cib) -> tuple[str, ...]:
    """Return the meta attributes that the scheduler passes to each instance of a clone, as NAME=VALUE.

    `crm_resource` passes only those that are in the CIB, and agents such as pgsqlms refuse to run without them.
    """
    if not resource.is_clone:
        return ()
    config = cib.config(resource.name)
    values = {
        "clone_max": parse_int(config.meta_value("clone-max")) or len(cib.node_names),
        "clone_node_max": parse_int(config.meta_value("clone-node-max")) or 1,
    }
    if resource.needs_promotion or is_true(config.meta_value("promotable")):
        values |= {"promoted_max": config.promoted_max, "promoted_node_max": 1}
        values |= {"master_max": config.promoted_max, "master_node_max": 1}
    return tuple(f"{name}={value}" for name, value in values.items())
