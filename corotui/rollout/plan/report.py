"""What a plan says: what was found, what happens in which steps, what it costs, and the way back. Pure."""

from __future__ import annotations

import difflib
import time
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum
from itertools import groupby, islice

from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.redaction import redact
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import ConfNode, conf_nodes, parse
from corotui.conf.options import APPLY_METHODS
from corotui.conf.semantic_diff import SettingChange, diff_documents
from corotui.ring import tools
from corotui.ring.pacemaker import MAINTENANCE_ON
from corotui.rollout.history.generations import describe_difference
from corotui.rollout.model import (
    ABSENT,
    STARTS,
    ConfAction,
    KeyAction,
    NodePlan,
    Plan,
    PlanStep,
    ServiceAction,
    StartOrder,
)
from corotui.rollout.node.service import RELOAD
from corotui.rollout.plan.inputs import (
    PlanInputs,
    ServiceActions,
    describe_gap,
    restart_time,
    running_diff,
    running_votes,
    votes_in_file,
)
from corotui.rollout.plan.refusals import PVE_CONF, by_name

DIRECTORY = "this directory"
"""Stands in the place of a node for a step on the operator's machine."""


_NO_RISK = "none: no daemon reads it"


def plan_steps(plan: Plan, price: str) -> tuple[PlanStep, ...]:
    """Returns the steps in the order in which they are done. `price`: what it costs in quorum to touch the ring."""

    def doing(*actions: StrEnum) -> tuple[str, ...]:
        """Names the nodes for which any of these actions is planned."""
        planned = ((node.name, (node.key_action, node.conf_action, node.service_action)) for node in plan.nodes)
        return tuple(name for name, own in planned if any(action in own for action in actions))

    key, move, manager = plan.key_path, plan.link_move, plan.nodes[0].service_manager
    written, reload = doing(ConfAction.WRITE), doing(ServiceAction.RELOAD)[:1]  # one node tells the whole ring
    raised = plan.version_raise.new if plan.version_raise else 0
    steps = [
        PlanStep(
            "The config_version is raised",
            (DIRECTORY,) if raised else (),
            f"config_version: {raised} in corosync.conf",
            "none",
            "the earlier file is put back",
        ),
        PlanStep(
            "corosync is installed",
            tuple(node.name for node in plan.nodes if node.needs_install),
            "the package manager",
            "none for the ring",
            "the packages stay",
        ),
        PlanStep(
            "A new key is made",
            doing(KeyAction.CREATE),
            f"corosync-keygen -k {key}",
            _NO_RISK,
            "what was there comes back",
        ),
        PlanStep(
            f"A copy of {plan.key_source}'s key is written",
            doing(KeyAction.COPY),
            f"write {key}, mode 0400",
            _NO_RISK,
            "the earlier key is put back",
        ),
    ]
    if move is not None:
        undo = "the earlier file and a reload: the links come back as they were"
        for file, change in (("without", "loses"), ("with", "gets the new")):
            what = f"corosync.conf {file} {move.subject} is tested and written"
            steps.append(PlanStep(what, written, f"write {CONF_PATH}", _NO_RISK, undo))
            steps.append(PlanStep(f"The ring {change} {move.subject} by a reload", reload, RELOAD, price, undo))
        return tuple(step for step in steps if step.nodes)
    steps += [
        PlanStep(
            "corosync.conf is tested",
            () if plan.service_change else doing(ConfAction.WRITE, *STARTS),
            "corosync -t",
            _NO_RISK,
            "what was staged is removed",
        ),
        PlanStep(
            f"{PVE_CONF}, which Proxmox VE brings to all nodes, is replaced",
            (plan.publisher,) if plan.publisher else (),
            f"mv {PVE_CONF}.new {PVE_CONF}",
            _NO_RISK,
            "the earlier content comes back with a higher config_version",
        ),
        PlanStep(
            "corosync.conf is written",
            () if plan.publisher else written,
            f"write {CONF_PATH}",
            _NO_RISK,
            "the earlier file is renamed back",
        ),
        PlanStep(
            "The ring reads it by a reload",
            reload,
            RELOAD,
            price,
            "the earlier files and another reload",
        ),
    ]
    if plan.kept_resources:
        kept = format_list(plan.kept_resources)
        steps.append(
            PlanStep(
                f"Maintenance mode, which leaves {kept} running unwatched until all nodes are back, is set",
                tuple(node.name for node in plan.nodes if node.pacemaker)[:1],
                MAINTENANCE_ON,
                "a resource that fails meanwhile stays down",
                "the mode ends by itself",
            )
        )
    rejoining = tuple(node.name for node in plan.nodes if node.rejoins)
    for names in [(name,) for name in rejoining] if plan.order is StartOrder.ROLLING else [rejoining]:
        undo = "the earlier files and another restart"
        steps.append(PlanStep("corosync is restarted", names, manager.command("restart"), price, undo))
    steps += [
        PlanStep(
            "corosync is restarted outside the ring",
            tuple(name for name in doing(ServiceAction.RESTART) if name not in rejoining),
            manager.command("restart"),
            "none: no ring runs there",
            "the earlier files and another restart",
        ),
        PlanStep(
            "corosync is started",
            doing(ServiceAction.START),
            manager.command("start"),
            price if plan.service_change else "none: no ring runs there",
            "corosync is stopped again",
        ),
        PlanStep(
            "corosync is stopped",
            doing(ServiceAction.STOP),
            manager.command("stop"),
            price,
            "corosync is started again",
        ),
        PlanStep(
            "corosync is set to start at boot",
            tuple(node.name for node in plan.nodes if node.enable),
            manager.enable_command,
            "none",
            manager.disable_command,
        ),
    ]
    return tuple(step for step in steps if step.nodes)


def step_sentences(steps: Iterable[PlanStep], price: str) -> Iterator[str]:
    """Says what happens in the steps, one sentence each. Steps that differ only in their nodes share a sentence."""
    for what, same in groupby(steps, key=lambda step: step.what):
        group = list(same)
        nodes = [name for step in group for name in step.nodes]
        how = ", one after another" if len(group) > 1 else ""
        cost = f"; {price}" if group[0].risk == price else ""
        if cost and not how and len(nodes) > 1:
            how = ", all at once"
        yield f"{what} on {', '.join(nodes)}{how}{cost}."


def quorum_price(inputs: PlanInputs, nodes: Sequence[NodePlan], order: StartOrder, leaving: Sequence[str] = ()) -> str:
    """Returns what the plan costs in quorum: "quorum kept: 2 of 3", "no quorum for about 3 to 7 s"; "" for no change.

    `leaving`: the nodes that are stopped before the others get the new file. Votes are those of nodes that run now, and
    of a quorum device that votes now. The time without quorum is that of a restart and of forming the ring.
    """
    now = running_votes(inputs)
    left = now.after(leaving) if now is not None and leaving else None
    if left is not None and left.present < left.needed:
        return f"no quorum from the stop of {format_list(leaving)} until the others reload"
    members = [node.name for node in nodes if node.was_in_ring]
    restarted = [node.name for node in nodes if node.rejoins]
    if left is not None and not restarted:
        return f"quorum kept: {left}"
    if all(node.is_noop for node in nodes):
        return ""
    if not members:
        return "none: no ring runs yet"
    if not restarted and not any(node.service_action is ServiceAction.RELOAD for node in nodes):
        return "none: no daemon that runs is touched"
    votes = votes_in_file(inputs, members)
    if votes is None:
        return (
            f"the ring forms anew for about {restart_time(inputs.target_effects)}"
            if restarted
            else "none: no daemon stops"
        )
    is_rolling = order is StartOrder.ROLLING
    stops = [[name] for name in restarted] if is_rolling else [restarted]
    worst = min((votes.after(names) for names in stops), key=lambda each: each.present)
    if worst.has_quorum or not restarted:
        return f"{'quorum kept' if now is None or now.has_quorum else 'quorum comes back'}: {worst}"
    times = f", {len(restarted)} times" if is_rolling and len(restarted) > 1 else ""
    return f"{describe_gap(inputs.target_effects)}{times}"


def way_back(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> str:
    """Returns how the change is taken back: by corotui if it fails, by the operator afterwards."""
    if all(node.is_noop for node in nodes):
        return ""
    by_itself = "a step that fails is undone on all nodes"
    if any(node.gets_conf for node in nodes) and inputs.current_conf is not None:
        return f"{by_itself}; afterwards {way_back_from(inputs.conf, inputs.current_conf)}"
    return f"{by_itself}."


def way_back_from(conf: bytes, earlier: bytes) -> str:
    """Returns which verbs take a ring back from `conf` to the earlier file, as a sentence.

    `restore` changes no members: it refuses a file that does not name a node of the ring.
    """
    after, before = (conf_nodes(parse(data)) for data in (conf, earlier))
    added, removed = _only_in(after, before), _only_in(before, after)
    verbs = []
    if before and added:
        verbs.append(f"`corotui member remove` takes {format_list(added)} out again")
    if after and removed:
        verbs.append(f"`corotui member add` takes {format_list(removed)} in again")
    return f"{', and '.join(verbs) or '`corotui restore` rolls the earlier configuration out again'}."


def _only_in(nodes: Sequence[ConfNode], others: Sequence[ConfNode]) -> list[str]:
    return [node.label for node in nodes if not any(node.is_same_machine(other) for other in others)]


_MAX_SENTENCE = 2000  # characters; a hostile node may hold 20,000 settings


def describe_settings(changes: Sequence[SettingChange]) -> Iterator[str]:
    """Says which settings change for the running ring: a sentence each for the first eight, one for all others."""
    for change in changes[:8]:
        yield excerpt(change.sentence, 200)
    if rest := [change.sentence for change in changes[8:]]:
        yield excerpt(f"Also: {' '.join(rest)}", _MAX_SENTENCE)


def describe_needs(service_actions: ServiceActions) -> tuple[str, ...]:
    """Returns what it takes to apply each change of a setting, such as a reload, one sentence each."""
    sentences = []
    for change in service_actions.changes:
        takes, why = APPLY_METHODS[change.apply_method], change.why
        if change.moved_link is not None and change.moved_link in service_actions.moved_links:
            takes, why = f"two reloads, with link {change.moved_link} taken out between them", ""
        what = f"{change.phrase}: {takes}" if change.is_presence else f"{change.what} takes {takes}"
        sentences.append(excerpt(f"{what}.{f' {why}' if why else ''}", 300))
    return tuple(sentences)


def find_drift(inputs: PlanInputs) -> tuple[str, ...]:
    """Returns what differs from what was rolled out, as sentences: hand edits, files that their daemons have not read,
    a divided ring, different releases of one series. Members that the file does not name are judged by
    `plan/members.py`."""
    different = f"The nodes have different releases of corosync, so nothing is reloaded: {by_name(inputs.versions)}."
    is_one_series = len(inputs.series) == 1  # several are refused
    found = (
        *([different] if len(inputs.versions) > 1 and is_one_series else []),
        *_hand_edits(inputs),
        *_unread(inputs),
        *_views(inputs),
    )
    return tuple(excerpt(sentence, 300) for sentence in found)


def _hand_edits(inputs: PlanInputs) -> Iterator[str]:
    """Files that did not come from this directory. They are told only where a file from it is known to compare with."""
    reference, own = _rolled_out(inputs), (inputs.conf_sha256, inputs.given_sha256, *inputs.known_digests)
    for name in inputs.names:
        snapshot, conf = inputs.snapshots[name], inputs.ring_file(name)
        digest = snapshot.sha256_of(CONF_PATH)
        if digest == ABSENT and name in inputs.in_ring:
            yield f"{name} has no corosync.conf, and its corosync runs."
        elif conf is not None and reference is not None and digest not in own:
            mtime = snapshot.conf_mtime
            when = time.strftime(" at %Y-%m-%d %H:%M:%S UTC", time.gmtime(mtime)) if mtime else ""
            changes = diff_documents(parse(reference), parse(conf), release=inputs.target_release)
            yield f"corosync.conf on {name} was edited by hand{when}: {describe_difference(changes)}."


def _rolled_out(inputs: PlanInputs) -> bytes | None:
    """A file from this directory that a node still has, else the file to roll out; None before the first rollout."""
    known = inputs.known_digests
    there = (each.conf for each in inputs.snapshots.values() if each.conf and each.sha256_of(CONF_PATH) in known)
    return next(there, inputs.conf if known else None)


def _unread(inputs: PlanInputs) -> Iterator[str]:
    """Daemons that run on other values than those of their files."""
    for name in inputs.in_ring:
        snapshot = inputs.snapshots[name]
        changes = running_diff(None, snapshot.cmap, snapshot.conf, inputs.target_release) if snapshot.conf else None
        if changes is not None and changes.changes:
            yield f"corosync on {name} has not read its file: {describe_difference(changes)}."


def _views(inputs: PlanInputs) -> Iterator[str]:
    """Which nodes see each other, if they do not all see the same members."""
    views: dict[tuple[int, ...], list[str]] = {}
    for name in inputs.in_ring:
        if members := tools.member_ids(inputs.snapshots[name].cmap):
            views.setdefault(members, []).append(name)
    if len(views) > 1:
        names = inputs.target_summary.node_names
        groups = (
            f"{', '.join(nodes)} {'sees' if len(nodes) == 1 else 'see'} "
            + ", ".join(names.get(number) or f"node {number}" for number in members)
            for members, nodes in views.items()
        )
        yield f"The ring is divided: {'; '.join(groups)}."


_MAX_LINES = 2000


def diff(before: bytes | None, after: bytes) -> str:
    """Returns a unified diff of at most 2000 lines. Secrets are left out."""
    names = ("corosync.conf on the node" if before is not None else "no corosync.conf", "corosync.conf")
    lines = difflib.unified_diff(_lines(before or b""), _lines(after), *names, lineterm="")
    return "\n".join(islice(lines, _MAX_LINES))


def _lines(data: bytes) -> list[str]:
    return redact(data.decode("utf-8", "replace")).split("\n")


def diffs_by_content(plan: Plan) -> dict[str, tuple[str, ...]]:
    """Returns each different diff of corosync.conf -> names of its nodes, both in the order of the nodes."""
    names: dict[str, tuple[str, ...]] = {}
    for node in plan.nodes:
        if node.diff:
            names[node.diff] = (*names.get(node.diff, ()), node.name)
    return names
