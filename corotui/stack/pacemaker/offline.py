"""Evaluates a CIB file with Pacemaker's tools on this machine. No host is contacted, and no agent is run."""

import asyncio
import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of, one_line
from corotui.errors import FileError, WorkError
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.agents import connectivity_attribute
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import RENAMING_RELEASE, CibCopy
from corotui.stack.pacemaker.files import CibFile
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.query import OUTPUT_LIMIT, STATUS
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scenario import Scenario, with_feature_set, with_scenario, with_version
from corotui.stack.pacemaker.simulation import ON_COPY, Simulation, simulate
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import PROMOTION_SCORE, attribute_of, is_true, version_numbers

_ASSUMED_VALUE = "1000"
_ASSUMED_START = (
    "The file has no status of running nodes. corotui assumed that all nodes start, that every resource starts, and "
    "that all instances can be promoted."
)
_UNKNOWN_ACTIONS = "`crm_simulate` failed, so it is unknown what Pacemaker will do next with this CIB."
_ASSUMED_AGENTS = "It also assumed that the agents of new instances allow a promotion and report connectivity."
_OLD_NAMES = {
    "fencing-enabled": "stonith-enabled",
    "fencing-action": "stonith-action",
    "fencing-timeout": "stonith-timeout",
    "fencing-watchdog-timeout": "stonith-watchdog-timeout",
    "stop-removed-resources": "stop-orphan-resources",
    "cancel-removed-actions": "stop-orphan-actions",
}
"""The former names of the scheduler's options (lib/common/options.c)."""
_MAX_ROUNDS = 3  # of agents that set attributes, after which further agents start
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
    version, feature_set, schema = await _tools_version(shell)
    cib, limits = _with_known_options(file.cib, version)
    cib = with_scenario(with_version(cib, version), Scenario(), time.time())
    if lowered := with_feature_set(cib, feature_set):
        cib = lowered
        limits.append(f"The CIB is from a newer Pacemaker. Pacemaker {version} on this machine may decide differently.")
    if file.has_older:
        limits.append(f"The input has several CIBs. corotui used the newest, with the epoch {cib.root.get('epoch')}.")
    if relabeled := _with_known_schema(file, cib, version, schema):
        cib = relabeled
        limits.append(f"The CIB has a newer schema. corotui read it as {schema}, which Pacemaker {version} knows.")
    state = await _read_status(shell, file, cib)
    is_assumed = not cib.history.online
    if is_assumed:
        limits.append(_ASSUMED_START)
        names = tuple(cib.config.node_names.values())
        start = Scenario(starting=names, quorum=True, gains_attributes=tuple(_assumed_attributes(cib, names)))
        try:
            started = await simulate(shell, cib, start)
            # Promotions can need a second transition, and agents on remote nodes set their own scores.
            remote = tuple(node.name for node in started.after.nodes if node.is_remote and node.online)
            scores = Scenario(gains_attributes=tuple(_assumed_attributes(cib, remote)))
            cib = (await simulate(shell, started.cib, scores)).cib
        except WorkError as error:
            raise WorkError(
                f"Cannot evaluate {file.name}, because `crm_simulate` failed or exceeded its time limit.",
                changed="",
                next_step="Run `crm_simulate --simulate --xml-file FILE` with this CIB to see the reason.",
            ) from error
        state = await _read_status(shell, file, cib)
    asked = next((node.name for node in state.members if node.online), "a node")
    return OfflineCluster(file, cib, replace(state, asked=asked), is_assumed, tuple(limits))


def _with_known_options(cib: CibCopy, version: str) -> tuple[CibCopy, list[str]]:
    """Return the CIB with the option names that these tools know, and a sentence if its own DC ignores any."""
    path = "configuration/crm_config/cluster_property_set"
    used = {pair.get("name", "") for pair in cib.root.iterfind(f"{path}/nvpair")}.intersection(_OLD_NAMES)
    if not used:
        return cib, []
    release = ".".join(map(str, RENAMING_RELEASE))
    cib = with_version(_without_stale_version(cib), release)
    root = cib.new_tree()
    if cib.config.option_prefix != "fencing":
        for options in root.iterfind(path):
            options[:] = [pair for pair in options if pair.get("name") not in used]
        ignored = f"The CIB's dc-version is older than {release}, so {format_list(sorted(used))} had no effect."
        return CibCopy(ET.tostring(root)), [ignored]
    if version_numbers(version) >= RENAMING_RELEASE:
        return cib, []
    overridden = {_OLD_NAMES[name] for name in used}
    for options in root.iterfind(path):
        options[:] = [pair for pair in options if pair.get("name") not in overridden]
        for pair in options:
            if old_name := _OLD_NAMES.get(pair.get("name", "")):
                pair.set("name", old_name)
    return CibCopy(ET.tostring(root)), []


def _without_stale_version(cib: CibCopy) -> CibCopy:
    """Remove the dc-version of an upgraded CIB. Pacemaker 1 writes schemas up to 2.x, and Pacemaker 2 up to 3.x."""
    root = cib.new_tree()
    schema = _schema_numbers(root.get("validate-with", ""))
    for options in root.iter("cluster_property_set"):
        for pair in options.findall("nvpair[@name='dc-version']"):
            if version_numbers(pair.get("value", ""))[0] + 1 < schema[0]:
                options.remove(pair)
    return CibCopy(ET.tostring(root))


def _schema_numbers(schema: str) -> tuple[int, ...]:
    return version_numbers(schema.removeprefix("pacemaker-"))


async def with_planned_actions(shell: Shell, cluster: OfflineCluster) -> OfflineCluster:
    """Return the cluster after the actions that its configuration calls for, as in a CIB that was edited by hand.

    A CIB that was saved during a failure or a transition is returned as it is, because that state is what it shows.
    """
    resources = cluster.state.resources
    if cluster.is_assumed or cluster.cib.history.pending or any(_is_faulty(cluster.cib, item) for item in resources):
        return cluster
    try:
        simulation = await simulate(shell, cluster.cib, Scenario())
        settled = await _with_agents(shell, simulation)
    except WorkError:
        return replace(cluster, limits=(*cluster.limits, _UNKNOWN_ACTIONS))
    changed = list(dict.fromkeys(action.resource for action in simulation.actions if action.resource))
    if simulation.fenced or not changed:
        return cluster
    planned = f"With this CIB, Pacemaker will {_describe(simulation.actions)}."
    # The state afterwards would hide a removed resource or a lost primary, and show a recovery that may not happen.
    has_orphan = any(item.orphaned for item in resources)
    is_recovery = any(failure.resource in changed for failure in cluster.state.failures)
    needs_agent = settled is not simulation and any(item.lacks_promotion and item.name in changed for item in resources)
    if (has_orphan or is_recovery or needs_agent) and not simulation.outages:
        return replace(cluster, limits=(*cluster.limits, planned))
    state = await _read_status(shell, cluster.file, settled.cib)
    limit = f"{planned} corotui examined the state after these actions, and assumed that they succeed."
    if settled is not simulation:
        limit = f"{limit} {_ASSUMED_AGENTS}"
    state = replace(state, asked=cluster.state.asked)
    return replace(cluster, cib=settled.cib, state=state, limits=(*cluster.limits, limit))


def _is_faulty(cib: CibCopy, resource: Resource) -> bool:
    is_promoted_twice = len(resource.promoted) > max(cib.config.config(resource.name).promoted_max, 1)
    return bool(resource.failed_on) or resource.blocked or resource.may_be_active_twice or is_promoted_twice


def _describe(actions: Sequence[Action]) -> str:
    by_kind: dict[ActionKind, dict[str, None]] = {}
    for action in actions:
        if action.resource:
            by_kind.setdefault(action.kind, {})[action.resource] = None
    return "; ".join(f"{kind} {format_list(list(names), most=4)}" for kind, names in by_kind.items())


async def _with_agents(shell: Shell, simulation: Simulation) -> Simulation:
    """Continue a simulation with the attributes that its new instances would set, because it runs no agent."""
    for _ in range(_MAX_ROUNDS):
        attributes = tuple(_missing_attributes(simulation))
        if not attributes:
            break
        simulation = await simulate(shell, simulation.cib, Scenario(gains_attributes=attributes))
    return simulation


def _missing_attributes(simulation: Simulation) -> Iterator[NodeAttribute]:
    config = simulation.cib.config
    promoted = {item.name for item in simulation.after.resources if item.promoted}
    hosts = simulation.after.container_hosts
    for action in simulation.actions:
        if action.kind not in (ActionKind.START, ActionKind.MOVE, ActionKind.RESTART):
            continue
        node = action.target or action.node
        if config.config(action.resource).meta_value("container-attribute-target") == "host":
            node = hosts.get(node) or node
        attribute = _assumed_attribute(simulation.cib, action.resource, node)
        if attribute is None or attribute.name in config.attributes.get(node, {}):
            continue
        if not attribute.name.startswith(PROMOTION_SCORE):
            yield attribute
        elif config.promotion_score(action.resource, node) is None:
            yield replace(attribute, value="1") if action.resource in promoted else attribute  # the primary stays


def _assumed_attributes(cib: CibCopy, nodes: tuple[str, ...]) -> Iterator[NodeAttribute]:
    """Yield the attributes that working agents would set."""
    for resource in cib.config.agents:
        yield from filter(None, (_assumed_attribute(cib, resource, node) for node in nodes))


def _assumed_attribute(cib: CibCopy, resource: str, node: str) -> NodeAttribute | None:
    config = cib.config.config(resource)
    name = connectivity_attribute(config.agent, config.parameters)
    if is_true(config.meta_value("promotable")):
        name = f"{PROMOTION_SCORE}{resource}"
    if not name:
        return None
    return NodeAttribute(node, name, "1" if name.startswith("ethmonitor") else _ASSUMED_VALUE)


async def _tools_version(shell: Shell) -> tuple[str, str, str]:
    """Return the release, the feature set and the newest schema of Pacemaker's tools."""
    result = await _VERSION.run(shell)
    version = re.search(r'(?s)(\d+\.\d+\.\d+).*crm_feature_set="([\d.]+)"', result.text)
    if version is None or not result.ok:
        raise WorkError(
            "Cannot evaluate a CIB, because `crm_simulate` and `crm_mon` are not installed on this machine.",
            changed="",
            next_step="Install the package pacemaker-cli-utils (Debian, Ubuntu) or pacemaker-cli (RHEL, SUSE).",
        )
    schema = re.search(r'validate-with="([^"]+)"', result.text)
    return version[1], version[2], schema[1] if schema else ""


def _with_known_schema(file: CibFile, cib: CibCopy, version: str, newest: str) -> CibCopy | None:
    """Return the CIB with the tools' newest schema if its own is newer. The tools still reject what they do not know.

    A minor version of the schema only adds syntax. Raises FileError for a newer major version.
    """
    schema = attribute_of(cib.root, "validate-with")
    if not newest or _schema_numbers(schema) <= _schema_numbers(newest):
        return None
    if _schema_numbers(schema)[0] > _schema_numbers(newest)[0]:
        raise FileError(
            file.name,
            f"the CIB has the schema {schema}, but Pacemaker {version} on this machine reads only up to {newest}; run "
            "corotui on a node, or on a machine with newer tools",
        )
    root = cib.new_tree()
    root.set("validate-with", newest)
    return CibCopy(ET.tostring(root))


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
