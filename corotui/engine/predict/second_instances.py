"""Finds the resources that a returning node would run outside Pacemaker. Changes nothing.

Pacemaker probes a node when it joins. If it finds a second instance there, it stops both and starts one again. A
simulation assumes that the probes find nothing.
"""

import asyncio
import time
from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.reading import Unread
from corotui.engine.approve.refusal import Override, Refusal
from corotui.errors import CorotuiError
from corotui.monitor.pacemaker_checks.codes import RUNS_TWICE
from corotui.ssh.fanout import Shells, gather_or_raise
from corotui.ssh.remote_script import FramedScript, read_text
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.agent_checks import FAILURES, PROMOTED, RUNNING, STOPPED, check_outside
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ExitCode
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.status import Pacemaker

_AGENT_LIMIT = 20.0  # seconds for one monitor action, and after which no further one begins on a node
_UNITS = FramedScript(
    'shift\nsection units answer_of 10 systemctl show -p ActiveState -p UnitFileState -- "$@"\n',
    name="resource-units",
    topic=Topic.PACEMAKER,
    checks_basics=False,
)
"""Prints a paragraph for each unit, in the order of the arguments."""


@dataclass(frozen=True, slots=True)
class SecondInstances:
    """What the check of the starting nodes adds to a plan."""

    refusals: tuple[Refusal, ...]
    warnings: tuple[str, ...]


async def check_running(state: Pacemaker, cib: Cib, shells: Shells, names: Mapping[str, str]) -> SecondInstances:
    """Refuse to start Pacemaker on a node that runs a resource of another node. `names` has Pacemaker's node names."""
    checks = [_running(state, cib, shell, names[name]) for name, shell in shells.ok.items() if name in names]
    refusals: list[Refusal] = []
    warnings: list[str] = []
    for found in await gather_or_raise(checks):
        refusals += found.refusals
        warnings += found.warnings
    return SecondInstances(tuple(refusals), tuple(warnings))


async def refuse_enabled(state: Pacemaker, cib: Cib, shells: Shells, names: Mapping[str, str]) -> list[Refusal]:
    """Refuse to boot a node on which systemd would start a resource. `names` has Pacemaker's node names."""
    checks = [_enabled(state, cib, shell, names[name]) for name, shell in shells.ok.items() if name in names]
    return [refusal for refusals in await gather_or_raise(checks) for refusal in refusals]


def _single_resources(state: Pacemaker, cib: Cib, node: str) -> list[Resource]:
    """Return the running resources of which Pacemaker would find, and not tolerate, a second instance on the node."""
    unprobed = {location.resource for location in cib.locations if location.node == node and not location.is_probed}
    resources = []
    for resource in state.service_resources:
        if resource.is_clone or not resource.managed or not resource.nodes:
            continue
        if unprobed.isdisjoint((resource.name, *resource.parents)):
            resources.append(resource)
    return resources


async def _running(state: Pacemaker, cib: Cib, shell: Shell, node: str) -> SecondInstances:
    resources = [resource for resource in _single_resources(state, cib, node) if node not in resource.nodes]
    refusals = []
    active = await _units_with("ActiveState=active", resources, cib, shell)
    if isinstance(active, Unread):
        refusals.append(_unknown(shell.node, active))
    elif active:
        what = f"{shell.node} already runs {format_list(active, most=MAX_NAMES)}, outside Pacemaker."
        refusals.append(_refusal(what, command("systemctl", "disable", "--now", *active), shell.node))
    others = [item for item in resources if not (cib.config(item.name).unit or item.is_implicit or is_connection(item))]
    monitors = await _run_monitors([resource.name for resource in others], shell)
    return SecondInstances((*refusals, *monitors.refusals), monitors.warnings)


async def _run_monitors(resources: Sequence[str], shell: Shell) -> SecondInstances:
    deadline = time.monotonic() + _AGENT_LIMIT
    refusals = []
    unchecked = []
    for name in resources:
        if time.monotonic() >= deadline:
            unchecked.append(name)
            continue
        try:
            async with asyncio.timeout(_AGENT_LIMIT):
                code = await check_outside(shell, name, ())
        except TimeoutError, CorotuiError:
            refusals.append(_unknown(shell.node, Unread(f"the monitor of {name} did not finish there")))
            continue
        if code in (RUNNING, PROMOTED):
            what = f"The agent reports that {name} already runs on {shell.node}, outside Pacemaker."
            refusals.append(_refusal(what, "", shell.node))
        elif code in FAILURES:  # Pacemaker counts an instance whose probe fails as active
            refusals.append(_unknown(shell.node, Unread(f"the monitor of {name} has failed there")))
        elif code not in (STOPPED, ExitCode.NOT_INSTALLED):
            # This is normal: the stored CIB can lack the resource, and a new node has no CIB at all.
            unchecked.append(name)
    if not unchecked:
        return SecondInstances(tuple(refusals), ())
    warning = (
        f"Not checked: whether {shell.node} already runs {format_list(unchecked, most=MAX_NAMES)} outside Pacemaker. "
        "`crm_resource --force-check` gave no result there."
    )
    return SecondInstances(tuple(refusals), (warning,))


async def _enabled(state: Pacemaker, cib: Cib, shell: Shell, node: str) -> list[Refusal]:
    enabled = await _units_with("UnitFileState=enabled", _single_resources(state, cib, node), cib, shell)
    if isinstance(enabled, Unread):
        return [_unknown(shell.node, enabled)]
    if not enabled:
        return []
    what = f"systemd would start {format_list(enabled, most=MAX_NAMES)} when {shell.node} boots, outside Pacemaker."
    return [_refusal(what, command("systemctl", "disable", *enabled), shell.node)]


async def _units_with(line: str, resources: Sequence[Resource], cib: Cib, shell: Shell) -> list[str] | Unread:
    """Return those units of the resources for which `systemctl show` prints this line."""
    units = sorted({cib.config(resource.name).unit for resource in resources} - {""})
    if not units:
        return []
    text = read_text(await _UNITS.run(shell, *units), "units")
    if isinstance(text, Unread):
        return text
    paragraphs = text.strip().split("\n\n")
    if len(paragraphs) != len(units) or not all("ActiveState=" in paragraph for paragraph in paragraphs):
        return Unread("systemctl did not list every unit")
    return [unit for unit, paragraph in zip(units, paragraphs, strict=True) if line in paragraph.splitlines()]


def _refusal(what: str, fix: str, node: str) -> Refusal:
    step = f"run `{fix}`" if fix else "stop it"
    return Refusal(
        RUNS_TWICE,
        f"{what} The resource would run twice, and Pacemaker would interrupt it. To prevent that, {step} on {node}.",
        next_step=f"To proceed anyway, use --allow-finding {RUNS_TWICE}.",
        override=Override.FINDING,
        is_diagnosed=True,
    )


def _unknown(node: str, unread: Unread) -> Refusal:
    return Refusal(
        RUNS_TWICE,
        f"It is unknown whether {node} would run a resource outside Pacemaker, because {unread.reason}.",
        next_step=f"Run `corotui doctor`. To proceed anyway, use --allow-finding {RUNS_TWICE}.",
        override=Override.FINDING,
        is_diagnosed=True,
    )
