"""Evaluates a CIB file with Pacemaker's tools on this machine. No host is contacted, and no agent is run."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace

from corotui.cluster.events import Purpose
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of, one_line
from corotui.errors import FileError, WorkError
from corotui.pacemaker.agents import connectivity_attribute
from corotui.pacemaker.cib_history import NodeAttribute
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.files import CibFile
from corotui.pacemaker.query import OUTPUT_LIMIT, STATUS
from corotui.pacemaker.scenario import Scenario, with_feature_set, with_scenario, with_version
from corotui.pacemaker.simulation import ON_COPY, simulate
from corotui.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.pacemaker.status_xml import parse_status
from corotui.pacemaker.values import PROMOTION_SCORE, is_true
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_ASSUMED_VALUE = "1000"
_ASSUMED_START = (
    "The file has no status of running nodes. corotui assumed that all nodes start, that every resource starts, and "
    "that all instances can be promoted."
)
_UNKNOWN_ACTIONS = "`crm_simulate` failed, so it is unknown what Pacemaker will do next with this CIB."
_MAX_REASON = 300  # characters
_VERSION = RemoteScript(
    "command -v crm_simulate >/dev/null && limit 10 crm_mon --version && limit 10 cibadmin --empty\n"
)
_STATUS = RemoteScript(
    STATUS + ON_COPY + "cat >cib.xml\npacemaker_status 2>/dev/null\n", timeout=90.0, limit=OUTPUT_LIMIT, name="read-cib"
)
"""Script that prints the status of the CIB on stdin."""
_VERIFY = RemoteScript(
    ON_COPY + "cat >cib.xml\nunset CIB_file\nlimit 30 crm_verify -x cib.xml -V 2>&1 | sed 's/^cib.xml:[0-9]*: //'\n",
    name="verify-cib",
)
"""Script that prints the errors in the CIB on stdin, without line numbers, because the copy has other lines."""


@dataclass(frozen=True, slots=True)
class OfflineCluster:
    """A cluster as its CIB file describes it."""

    file: CibFile
    cib: CibCopy
    """The CIB of the file. If it has no online node, the result of a simulated start of all nodes."""
    state: Pacemaker
    is_assumed: bool
    """True if the start was simulated."""
    limits: tuple[str, ...] = ()
    """The sentences about what was assumed."""


def local_shell() -> Shell:
    """Return a shell on this machine that never uses sudo."""
    return LocalShell(Node("this machine", "localhost"), uses_sudo=False)


async def load_cluster(shell: Shell, file: CibFile) -> OfflineCluster:
    """Return the state that a CIB file shows.

    Raises WorkError if Pacemaker's tools are not installed, and FileError if they reject the file.
    """
    if not file.cib.config.node_names:
        raise FileError(file.name, "the CIB lists no cluster node; save it from a cluster with `cibadmin --query`")
    version, feature_set = await _tools_version(shell)
    cib = with_scenario(with_version(file.cib, version), Scenario(), time.time())
    limits = []
    if lowered := with_feature_set(cib, feature_set):
        cib = lowered
        limits.append(f"The CIB is from a newer Pacemaker. Pacemaker {version} on this machine may decide differently.")
    state = await _read_status(shell, file, cib)
    is_assumed = not cib.history.online
    if is_assumed:
        limits.append(_ASSUMED_START)
        names = tuple(cib.config.node_names.values())
        start = Scenario(starting=names, quorum=True, gains_attributes=tuple(_assumed_attributes(cib, names)))
        started = await simulate(shell, cib, start)
        # Promotions can need a second transition, and agents on remote nodes and in containers set their own scores.
        remote = tuple(node.name for node in started.after.nodes if node.is_remote and node.online)
        scores = Scenario(gains_attributes=tuple(_assumed_attributes(cib, remote)))
        cib = (await simulate(shell, started.cib, scores)).cib
        state = await _read_status(shell, file, cib)
    asked = next((node.name for node in state.members if node.online), "a node")
    return OfflineCluster(file, cib, replace(state, asked=asked), is_assumed, tuple(limits))


async def with_planned_actions(shell: Shell, cluster: OfflineCluster) -> OfflineCluster:
    """Return the cluster after the actions that its configuration calls for, as in a CIB that was edited by hand.

    A CIB that was saved during a failure or a transition is returned as it is, because that state is what it shows.
    """
    resources = cluster.state.resources
    if cluster.is_assumed or cluster.cib.history.pending or any(item.failed_on or item.blocked for item in resources):
        return cluster
    try:
        simulation = await simulate(shell, cluster.cib, Scenario())
    except WorkError:
        return replace(cluster, limits=(*cluster.limits, _UNKNOWN_ACTIONS))
    changed = list(dict.fromkeys(action.resource for action in simulation.actions if action.resource))
    if simulation.fenced or not changed:
        return cluster
    planned = f"With this CIB, Pacemaker will start, stop or move {format_list(changed, most=6)}."
    # The state afterwards would hide a removed resource, and show a recovery that has not happened yet.
    has_orphan = any(item.orphaned for item in resources)
    is_recovery = any(failure.resource in changed for failure in cluster.state.failures)
    if (has_orphan or is_recovery) and not simulation.outages:
        return replace(cluster, limits=(*cluster.limits, planned))
    state = await _read_status(shell, cluster.file, simulation.cib)
    limit = f"{planned} corotui examined the state after these actions, and assumed that they succeed."
    state = replace(state, asked=cluster.state.asked)
    return replace(cluster, cib=simulation.cib, state=state, limits=(*cluster.limits, limit))


def _assumed_attributes(cib: CibCopy, nodes: tuple[str, ...]) -> Iterator[NodeAttribute]:
    """Yield the attributes that working agents would set."""
    for resource, agent in cib.config.agents.items():
        config = cib.config.config(resource)
        name = connectivity_attribute(agent, config.parameters)
        if is_true(config.meta_value("promotable")):
            name = f"{PROMOTION_SCORE}{resource}"
        if name:
            value = "1" if name.startswith("ethmonitor") else _ASSUMED_VALUE
            yield from (NodeAttribute(node, name, value) for node in nodes)


async def _tools_version(shell: Shell) -> tuple[str, str]:
    """Return the release and the feature set of Pacemaker's tools."""
    result = await _VERSION.run(shell)
    version = re.search(r'(?s)(\d+\.\d+\.\d+).*crm_feature_set="([\d.]+)"', result.text)
    if version is None or not result.ok:
        raise WorkError(
            "Cannot evaluate a CIB, because `crm_simulate` and `crm_mon` are not installed on this machine.",
            changed="",
            next_step="Install the package pacemaker-cli-utils (Debian, Ubuntu) or pacemaker-cli (RHEL, SUSE).",
        )
    return version[1], version[2]


async def _read_status(shell: Shell, file: CibFile, cib: CibCopy) -> Pacemaker:
    result = await _STATUS.run(shell, data=cib.xml, purpose=Purpose.SECRET)
    state = await asyncio.to_thread(parse_status, result.stdout, time.time(), cib) if result.ok else None
    if state is not None and state.standing is PacemakerStatus.KNOWN:
        return state
    errors = lines_of((await _VERIFY.run(shell, data=cib.xml, purpose=Purpose.SECRET)).text)
    reason = one_line(errors[0], limit=_MAX_REASON) if errors else "no reason was given"
    raise FileError(
        file.name,
        f"Pacemaker's tools on this machine cannot read the CIB ({reason}); check it with `crm_verify -V -x`, using "
        "tools that are at least as new as its cluster",
    )
