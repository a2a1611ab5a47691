"""Describes a plan: drift that was found, the steps, the changed settings and the diff. Pure."""

import difflib
import time
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum
from itertools import groupby, islice

from corotui.changes.config.model import LinkMove, Plan, PlanStep
from corotui.changes.config.plan.device import device_steps
from corotui.changes.config.plan.link_detour import detour_steps
from corotui.changes.config.plan.new_node_steps import installation_steps, setup_steps, start_steps
from corotui.changes.config.plan.refusals import format_nodes_by_value
from corotui.changes.config.proxmox import plan as proxmox
from corotui.changes.config.proxmox.database import backup_steps
from corotui.changes.config.proxmox.refusals import published_drift
from corotui.cluster.commands import quote
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.redaction import redact
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import ConfNode, conf_nodes, parse
from corotui.conf.options import APPLY_METHODS
from corotui.conf.semantic_diff import SettingChange, diff_documents
from corotui.engine.nodes.node_plan import ABSENT, STARTS, STOPS, ConfAction, KeyAction, ServiceAction
from corotui.engine.predict.impact import QuorumImpact
from corotui.engine.predict.impact_text import describe_quorum
from corotui.engine.predict.inputs import PlanInputs, ServiceActions, running_diff
from corotui.engine.predict.votes import stop_groups
from corotui.engine.record.generations import describe_difference
from corotui.monitor import tools
from corotui.monitor.commands import RELOAD
from corotui.stack.pacemaker.status import MAINTENANCE_ON

DIRECTORY = "this directory"
"""Placeholder for the node name in a step that runs on the operator's machine."""


_NO_RISK = "none"
_RESOURCE_RISK = "see the impact on resources"
_RESTART = "Restart corosync"
_CLUSTER_WIDE = frozenset({RELOAD, MAINTENANCE_ON})
"""Commands that run on one node but affect the whole cluster. The plan describes them without a node name."""


def plan_steps(plan: Plan) -> tuple[PlanStep, ...]:
    """Return the steps of a plan in the order in which they run."""
    steps = [*backup_steps(plan), *_preparation_steps(plan)]
    if plan.link_detour is not None:
        steps += detour_steps(plan, plan.link_detour)
    elif plan.link_move is not None and plan.link_move.nodes:
        steps += _node_removal_steps(plan, plan.link_move)
        steps += _file_steps(plan)
        steps += _service_steps(plan)
        steps += start_steps(plan)
    elif plan.link_move is not None:
        steps += _link_move_steps(plan, plan.link_move)
    else:
        steps += _file_steps(plan)
        steps += _service_steps(plan)
        steps += start_steps(plan)
        steps += proxmox.publication_steps(plan, is_last=True)
    steps += device_steps(plan)
    steps += proxmox.resume_steps(plan)
    return tuple(step for step in steps if step.nodes)


def _nodes_with(plan: Plan, *actions: StrEnum) -> tuple[str, ...]:
    """Return the nodes for which any of the given service actions is planned."""
    return tuple(
        node.name
        for node in plan.nodes
        if any(action in actions for action in (node.key_action, node.conf_action, node.service_action))
    )


def quorum_risk(quorum: QuorumImpact) -> str:
    """Return the text that describes the quorum risk of a step that affects running members."""
    return f"quorum {describe_quorum(quorum)}"


def _reload_step(plan: Plan, what: str) -> PlanStep:
    one_node = _nodes_with(plan, ServiceAction.RELOAD)[:1]  # a reload on one node reaches the whole cluster
    return PlanStep(what, one_node, RELOAD, quorum_risk(plan.impact.quorum), "restore the previous file and reload")


def _preparation_steps(plan: Plan) -> Iterator[PlanStep]:
    if plan.version_raise is not None:
        command = f"config_version: {plan.version_raise.new} in corosync.conf"
        yield PlanStep("Increase config_version", (DIRECTORY,), command, _NO_RISK, "restore the previous file")
    missing = tuple(node.name for node in plan.nodes if node.needs_install)
    yield PlanStep("Install corosync", missing, "the package manager", _NO_RISK, "none; the packages stay installed")
    yield from installation_steps(plan)
    yield PlanStep(
        "Create a new authkey",
        _nodes_with(plan, KeyAction.CREATE),
        f"corosync-keygen -k {plan.key_path}",
        _NO_RISK,
        "restore the previous authkey",
    )
    yield PlanStep(
        f"Install the authkey from {plan.key_source}",
        _nodes_with(plan, KeyAction.COPY),
        f"write {plan.key_path}, mode 0400",
        _NO_RISK,
        "restore the previous authkey",
    )


def _link_move_steps(plan: Plan, move: LinkMove) -> Iterator[PlanStep]:
    written = _nodes_with(plan, ConfAction.WRITE)
    command = f"write {CONF_PATH}"
    undo = "restore the previous file"
    yield PlanStep(f"Test and write corosync.conf without {move.subject}", written, command, _NO_RISK, undo)
    yield _reload_step(plan, f"Remove {move.subject} by reloading corosync on all members")
    yield PlanStep(f"Test and write corosync.conf with the new {move.subject}", written, command, _NO_RISK, undo)
    yield _reload_step(plan, f"Add {move.subject} again by reloading corosync on all members")


def _node_removal_steps(plan: Plan, move: LinkMove) -> Iterator[PlanStep]:
    members = _nodes_with(plan, ServiceAction.RELOAD)
    undo = "restore the previous file"
    yield PlanStep(f"Write corosync.conf without {move.subject}", members, f"write {CONF_PATH}", _NO_RISK, undo)
    yield _reload_step(plan, f"Remove {move.subject} for some seconds, by reloading corosync on all members")


def _file_steps(plan: Plan) -> Iterator[PlanStep]:
    if plan.service_change is None:
        without_test = {node.name for node in plan.nodes if node.release and not node.release.has_config_test}
        tested = tuple(name for name in _nodes_with(plan, ConfAction.WRITE, *STARTS) if name not in without_test)
        yield PlanStep("Test corosync.conf", tested, "corosync -t", _NO_RISK, "remove the staged files")
    yield from proxmox.pause_steps(plan)
    written = proxmox.direct_nodes(plan)
    yield PlanStep("Write corosync.conf", written, f"write {CONF_PATH}", _NO_RISK, "restore the previous file")
    yield from proxmox.publication_steps(plan, is_last=False)
    yield from setup_steps(plan)
    yield _reload_step(plan, "Reload corosync on all members")


def _service_steps(plan: Plan) -> Iterator[PlanStep]:
    manager = plan.nodes[0].service_manager
    risk = quorum_risk(plan.impact.quorum)
    if plan.kept_resources:
        yield PlanStep(
            "Put the whole cluster in maintenance mode until all nodes have rejoined",
            tuple(node.name for node in plan.nodes if node.pacemaker)[:1],
            MAINTENANCE_ON,
            "a resource that fails in maintenance mode is not recovered",
            "end maintenance mode",
        )
    # A rolling restart stops and starts Pacemaker as part of each node's restart.
    together = [node for node in plan.nodes if node.pacemaker and node not in plan.rolling_nodes]
    killed = tuple(node.name for node in plan.nodes if node.kills_corosync)
    yield PlanStep("Kill the hung corosync", killed, "kill -KILL", risk, "none")
    stopping = tuple(node.name for node in together if node.service_action in STOPS)
    yield PlanStep("Stop Pacemaker", stopping, manager.command("stop", "pacemaker"), _RESOURCE_RISK, "start Pacemaker")
    undo_restart = "none" if plan.service_change else "restore the previous files and restart again"
    for group in stop_groups(plan.impact.restarted, plan.order):
        yield PlanStep(_RESTART, tuple(group), manager.command("restart"), risk, undo_restart)
    outside = tuple(name for name in _nodes_with(plan, ServiceAction.RESTART) if name not in plan.impact.restarted)
    yield PlanStep("Restart corosync to join the cluster", outside, manager.command("restart"), _NO_RISK, undo_restart)
    started = _nodes_with(plan, ServiceAction.START)
    yield PlanStep("Start corosync", started, manager.command("start"), _NO_RISK, "stop corosync")
    yield PlanStep("Stop corosync", plan.impact.stopped, manager.command("stop"), risk, "start corosync")
    devices = tuple(node.name for node in plan.nodes if node.adds_device)
    yield PlanStep("Start corosync-qdevice", devices, manager.command("start", "corosync-qdevice"), _NO_RISK, "none")
    yield PlanStep(
        "Wait for the membership, then start Pacemaker",
        tuple(node.name for node in together if node.starts_daemons),
        manager.command("start", "pacemaker"),
        _RESOURCE_RISK,
        "stop Pacemaker",
    )
    enabled = tuple(node.name for node in plan.nodes if node.enable)
    yield PlanStep("Enable corosync at boot", enabled, manager.enable_command, _NO_RISK, manager.disable_command)


def step_sentences(steps: Iterable[PlanStep]) -> Iterator[str]:
    """Yield one sentence per step. Consecutive steps that differ only in their nodes share a sentence."""
    for what, same in groupby(steps, key=lambda step: step.what):
        group = list(same)
        nodes = [name for step in group for name in step.nodes]
        if group[0].command in _CLUSTER_WIDE or proxmox.is_cluster_wide(group[0]):
            yield f"{what}."
            continue
        order = ""
        if len(group) > 1:
            order = ", one at a time"
        elif what == _RESTART and len(nodes) > 1:
            order = " simultaneously"
        yield f"{what} on {format_list(nodes)}{order}."


def revert_sentence(conf: bytes, previous: bytes, *, is_proxmox: bool) -> str:
    """Return a sentence with the commands that revert the cluster from `conf` to `previous`.

    `restore` does not change members: it refuses a file that omits a running node.
    """
    after = conf_nodes(parse(conf))
    before = conf_nodes(parse(previous))
    added = _only_in(after, before) if before else []
    removed = _only_in(before, after) if after else []
    commands = []
    if added:
        first, *others = added
        remove = f"`corotui member remove {quote(first)}`"
        commands.append(f"{remove}, and the same for {format_list(others)}" if others else remove)
    if removed and is_proxmox:
        commands.append(f"`corotui member add HOST` after a reinstallation of {format_list(removed)}")
    elif removed:
        commands.append(f"`corotui member add HOST` for {format_list(removed)}")
    return f"To revert this change later, use {' and '.join(commands) or '`corotui restore`'}."


def _only_in(nodes: Sequence[ConfNode], others: Sequence[ConfNode]) -> list[str]:
    return [node.label for node in nodes if not any(node.is_same_machine(other) for other in others)]


_MAX_SENTENCE = 2000  # characters; a misbehaving node can report 20,000 settings


def describe_settings(changes: Sequence[SettingChange]) -> Iterator[str]:
    """Yield a sentence for each of the first eight changed settings, and one sentence for all remaining changes."""
    for change in changes[:8]:
        yield excerpt(change.sentence, 200)
    if rest := [change.sentence for change in changes[8:]]:
        yield excerpt(f"Also: {' '.join(rest)}", _MAX_SENTENCE)


def describe_needs(service_actions: ServiceActions) -> tuple[str, ...]:
    """Return one sentence per changed setting that states how the change is applied, such as by a reload."""
    sentences = []
    for change in service_actions.changes:
        method = APPLY_METHODS[change.apply_method]
        reason = change.why
        if change.moved_link is not None and change.moved_link in service_actions.moved_links:
            method = f"reloads that remove link {change.moved_link} and add it again"
            reason = ""
        elif change.moved_node is not None and service_actions.moved_nodes:
            method = "reloads that remove the node and add it again"
            reason = ""
        subject = f"This change ({change.phrase})" if change.is_presence else f"Changing {change.what}"
        sentences.append(excerpt(f"{subject} requires {method}. {reason}".rstrip(), 300))
    return tuple(sentences)


def find_drift(inputs: PlanInputs) -> tuple[str, ...]:
    """Return sentences that describe mixed releases, manual edits, unloaded files and partitions.

    Members that are missing from the file are handled in `plan/members.py`.
    """
    found = (*_mixed_releases(inputs), *_manual_edits(inputs), *_unloaded_files(inputs), *_partitions(inputs))
    found += tuple(published_drift(inputs))
    return tuple(excerpt(sentence, 300) for sentence in found)


def _mixed_releases(inputs: PlanInputs) -> Iterator[str]:
    """Report nodes that run different releases of the same major corosync version.

    Different major versions cause a refusal instead.
    """
    if inputs.main_ring and len(inputs.versions) > 1 and len(inputs.series) == 1:
        releases = format_nodes_by_value(inputs.versions)
        yield f"A reload is not possible, because the nodes run different corosync releases ({releases})."


def _manual_edits(inputs: PlanInputs) -> Iterator[str]:
    """Report corosync.conf files that were not rolled out from this cluster directory.

    Nothing is reported unless there is a rolled-out file to compare them with.
    """
    reference = _reference_conf(inputs)
    known = (inputs.conf_sha256, inputs.given_sha256, *inputs.known_digests)
    for name in inputs.names:
        snapshot = inputs.snapshots[name]
        conf = inputs.ring_file(name)
        digest = snapshot.sha256_of(CONF_PATH)
        if digest == ABSENT and name in inputs.in_ring:
            yield f"corosync is running on {name}, but the node has no corosync.conf."
        elif conf is not None and reference is not None and digest not in known:
            mtime = snapshot.conf_mtime
            when = time.strftime(" at %Y-%m-%d %H:%M:%S UTC", time.gmtime(mtime)) if mtime else ""
            changes = diff_documents(parse(reference), parse(conf), release=inputs.target_release)
            yield (
                f"corosync.conf on {name} was written{when} by another operator or tool. "
                f"Compared with this cluster directory: {describe_difference(changes)}."
            )


def _reference_conf(inputs: PlanInputs) -> bytes | None:
    """Return a rolled-out corosync.conf that a node still has, or else the corosync.conf to roll out.

    Returns None before the first rollout.
    """
    for snapshot in inputs.snapshots.values():
        if snapshot.conf and snapshot.sha256_of(CONF_PATH) in inputs.known_digests:
            return snapshot.conf
    return inputs.conf if inputs.known_digests else None


def _unloaded_files(inputs: PlanInputs) -> Iterator[str]:
    """Report daemons that are running with values that differ from their corosync.conf."""
    for name in inputs.in_ring:
        snapshot = inputs.snapshots[name]
        changes = running_diff(None, snapshot.cmap, snapshot.conf, inputs.target_release) if snapshot.conf else None
        if changes is not None and changes.changes:
            yield f"corosync on {name} has not loaded its current corosync.conf: {describe_difference(changes)}."


def _partitions(inputs: PlanInputs) -> Iterator[str]:
    """Report the membership that each node sees, if the nodes disagree."""
    views: dict[tuple[int, ...], list[str]] = {}
    for name in inputs.in_ring:
        if members := tools.member_ids(inputs.snapshots[name].cmap):
            views.setdefault(members, []).append(name)
    if len(views) < 2:
        return
    names = inputs.target_summary.node_names
    groups = []
    for members, nodes in views.items():
        seen = ", ".join(names.get(number) or f"node {number}" for number in members)
        sees = "sees" if len(nodes) == 1 else "see"
        groups.append(f"{', '.join(nodes)} {sees} {seen}")
    yield f"The cluster is partitioned: {'; '.join(groups)}."


_MAX_LINES = 2000


def diff(before: bytes | None, after: bytes) -> str:
    """Return a unified diff of at most 2000 lines, with secrets redacted."""
    names = ("corosync.conf on the node" if before is not None else "no corosync.conf", "corosync.conf")
    lines = difflib.unified_diff(_lines(before or b""), _lines(after), *names, lineterm="")
    return "\n".join(islice(lines, _MAX_LINES))


def _lines(data: bytes) -> list[str]:
    return redact(data.decode("utf-8", "replace")).split("\n")


def diffs_by_content(plan: Plan) -> dict[str, tuple[str, ...]]:
    """Map each distinct corosync.conf diff to the nodes that it applies to, in node order."""
    names: dict[str, tuple[str, ...]] = {}
    for node in plan.nodes:
        if node.diff:
            names[node.diff] = (*names.get(node.diff, ()), node.name)
    return names


def replaces_file(plan: Plan) -> bool:
    """True if each diff is longer than the new file, as it is for nodes that have the package's sample."""
    diffs = diffs_by_content(plan)
    return bool(diffs) and all(diff.count("\n") > plan.conf.count(b"\n") for diff in diffs)


def shown_conf(plan: Plan) -> list[str]:
    """Return the lines of the new file, with secrets redacted."""
    return _lines(plan.conf.rstrip(b"\n"))[:_MAX_LINES]
