"""Plans the removal of former and dead members, and rollouts that skip nodes. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from corotui.changes.config.baseline import refuse_revert
from corotui.changes.config.members import (
    REMOVED_SUFFIX,
    LeavingNode,
    MemberChanges,
    MemberRecord,
    MemberRequest,
    MemberState,
    PendingChange,
)
from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.node_secrets import deletion_sentence
from corotui.changes.config.plan.forecast import plan_context
from corotui.changes.config.plan.forgotten_nodes import Removal, has_left
from corotui.changes.config.plan.refusals import belongs_to_cluster
from corotui.changes.config.plan.report import quorum_risk, step_sentences
from corotui.changes.config.proxmox.database import backup_steps, stranded_guests, with_backups
from corotui.changes.config.proxmox.refusals import absent_warnings
from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.phrasing import format_count, format_list
from corotui.conf import summary
from corotui.conf.document import ConfNode, conf_nodes, config_version, parse
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import QuorumEffect, QuorumImpact
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import ChangeContext, with_resets
from corotui.engine.predict.resource_impacts import resource_impacts
from corotui.engine.predict.votes import Votes, running_votes, votes_in_file
from corotui.engine.requests import StartOrder
from corotui.monitor import tools
from corotui.monitor.changes.outside import (
    NO_BASELINE,
    Baseline,
    Nodelist,
    OutsideChanges,
    find_outside_changes,
    prevailing,
)
from corotui.ssh.fanout import NodeResults


@dataclass(frozen=True)  # no slots: cached properties
class MemberPlanner:
    """Plans the handling of former, dead and skipped nodes, which the rollout does not configure."""

    inputs: PlanInputs
    request: MemberRequest
    former: NodeResults[NodeSnapshot]
    """The snapshot of each former member, or the error if the member could not be queried."""
    baseline: Baseline = NO_BASELINE

    @cached_property
    def changes(self) -> MemberChanges:
        """The nodes that this rollout removes or skips."""
        leaving = tuple(filter(None, map(self._leaving, self._former)))
        names = {node.name for node in leaving}
        queried = [record.node.name for record in self._former if record.node.name in self.former.ok]
        dead = tuple(record.node.name for record in self.request.dead if self._entry(record))
        gone = tuple(name for name in queried if name not in names)
        return MemberChanges(leaving, dead, self.request.absent, gone)

    def complete(self, plan: Plan) -> Plan:
        """Return the plan with the steps, impact and refusals for former, dead and absent nodes."""
        if self._reverted:
            return self._refuse_reverting(plan)
        changes = self.changes
        now = self._votes
        pacemaker = {name: snapshot.pacemaker for name, snapshot in self.former.ok.items()}
        quorum = self._quorum_impact(plan.impact.quorum)
        leaving_resources = resource_impacts(
            pacemaker, changes.leaving_names, StartOrder.ROLLING, leaving=changes.leaving_names
        )
        impact = replace(
            plan.impact,
            quorum=quorum,
            removed=(*changes.leaving_names, *changes.dead),
            resources=(*leaving_resources, *plan.impact.resources),
        )
        if changes.leaving or changes.dead:
            impact = with_resets(impact, self.context(plan))
        report = plan.report
        saving: tuple[PlanStep, ...] = ()
        if changes.dead and not any(backup_steps(plan)):
            plan = with_backups(plan, self.inputs, removes_nodes=True)
            saving = tuple(backup_steps(plan))
            report = replace(report, steps=(*saving, *report.steps))
        if changes.leaving:
            first = PlanStep(
                "Stop and disable corosync, and rename its files",
                changes.leaving_names,
                changes.leaving[0].service_manager.command("stop"),
                quorum_risk(quorum),
                "restore the file names and start corosync",
            )
            report = replace(report, steps=(first, *report.steps))
        return replace(
            plan,
            members=changes,
            removed_ids=self._removed_ids(impact.removed),
            impact=impact,
            summary=(
                *leaving_sentences(changes.leaving, now, self._remaining, self._after),
                *(_pacemaker_sentence(node) for node in changes.leaving if pacemaker[node.name].follows),
                *dead_sentences(changes.dead, now, is_proxmox=plan.proxmox is not None),
                *step_sentences(saving),
                *absent_sentences(changes.absent, self._after, self.inputs),
                *plan.summary,
            ),
            report=report,
            failed_checks=(
                *self._refuse_unread_members(),
                *self._refuse_unreachable(),
                *self._refuse_unlisted_members(),
                *self._refuse_active_members(),
                *self._refuse_skipping_without_quorum(),
                *plan.failed_checks,
            ),
            warnings=(
                *pending_change_warnings(self.request.pending_changes, plan, changes.absent),
                *name_warnings(self.inputs, changes.absent),
                *stranded_guests(self.inputs, changes.dead),
                *absent_warnings(self.inputs, changes.absent),
                *plan.warnings,
            ),
        )

    def context(self, plan: Plan) -> ChangeContext:
        """Return the context for predicting resets, including the nodes that are removed."""
        context = plan_context(plan, self.inputs)
        running = [node.name for node in self.changes.leaving if node.was_running]
        return replace(
            context,
            snapshots={**context.snapshots, **{name: self.former.ok[name] for name in self.changes.leaving_names}},
            members=(*context.members, *running),
            removal_keeps_quorum=self._remaining is None or self._remaining.has_quorum or not context.was_quorate,
            forgotten_ids=tuple(self._removed_ids(self.changes.dead).values()),
        )

    @cached_property
    def removal(self) -> Removal | None:
        """The nodes that the other nodes stop waiting for, or None if there are none."""
        if self._reverted or not (self.request.dead or self.changes.leaving):
            return None
        inputs = self.inputs
        files = [conf for name in inputs.names if (conf := inputs.ring_file(name))]
        conf = inputs.current_conf or next(iter(files), b"")
        dead = {}
        for record in self.request.dead:
            entry = self._entry(record)
            if entry is not None and entry.nodeid in inputs.member_ids:
                continue  # refused as "dead-runs"
            # A cluster that is stopped or taken over has no such entry, but continues without the node's vote too.
            entry = entry or self._stored_entry(record, conf)
            if entry is not None:
                dead[record.node.name] = entry.nodeid
        leaving = self._removed_ids(self.changes.leaving_names)
        if not dead and not leaving:
            return None
        return Removal(dead, leaving, conf, inputs.target_release, inputs.snapshots)

    def _stored_entry(self, record: MemberRecord, conf: bytes) -> ConfNode | None:
        """Like `_entry`, for the nodes' corosync.conf."""
        target = conf_nodes(parse(self.inputs.conf))
        for node in conf_nodes(parse(conf)):
            is_removed = not any(node.is_same_machine(other) for other in target)
            if is_removed and _is_entry_of(record, node):
                return node
        return None

    @cached_property
    def _votes(self) -> Votes | None:
        """The votes of the running cluster, or None if it is not running or does not count votes."""
        return running_votes(self.inputs)

    @cached_property
    def _stopping(self) -> tuple[str, ...]:
        """The nodelist labels of the running nodes that will be stopped and removed."""
        running = {node.name for node in self.changes.leaving if node.was_running}
        entries = [self._entry(record) for record in self._former if record.node.name in running]
        return tuple(entry.label for entry in entries if entry)

    @cached_property
    def _remaining(self) -> Votes | None:
        """The votes that remain after the removed nodes stop."""
        return None if self._votes is None else self._votes.after(self._stopping)

    @cached_property
    def _after(self) -> Votes | None:
        """The votes of all nodes according to the new corosync.conf."""
        return votes_in_file(self.inputs, self.inputs.names)

    @cached_property
    def _former(self) -> tuple[MemberRecord, ...]:
        """The nodes that were deleted from cluster.toml and are not in the new corosync.conf either."""
        names = self.inputs.target_summary.node_names
        return tuple(
            record
            for record in self.request.former
            if record.nodeid not in names and record.node.name not in names.values()
        )

    @cached_property
    def _running(self) -> dict[int, ConfNode]:
        """The entries of the running nodelist, by node ID."""
        return {node.nodeid: node for node in self.inputs.running_nodes if node.nodeid is not None}

    @cached_property
    def _removed(self) -> dict[int, ConfNode]:
        """The entries of the running nodelist that the new corosync.conf does not contain under any node ID."""
        inputs = self.inputs
        target = conf_nodes(parse(inputs.conf))
        if not target or not all(belongs_to_cluster(inputs, name) for name in inputs.main_ring):
            return {}  # another cluster is running, which refusals.py reports as "running-cluster"
        return {
            number: node
            for number, node in self._running.items()
            if not any(node.is_same_machine(other) for other in target)
        }

    def _removed_ids(self, names: Sequence[str]) -> dict[str, int]:
        """Return the known node IDs of these former members. The running nodelist takes precedence over the records."""
        ids = {}
        for record in (*self._former, *self.request.dead):
            entry = self._entry(record)
            node_id = record.nodeid if entry is None or entry.nodeid is None else entry.nodeid
            if record.node.name in names and node_id is not None:
                ids[record.node.name] = node_id
        return ids

    def _entry(self, record: MemberRecord) -> ConfNode | None:
        """Return a node's entry in the running nodelist if the new corosync.conf removes that entry, otherwise None."""
        return next((node for node in self._removed.values() if _is_entry_of(record, node)), None)

    def _leaving(self, record: MemberRecord) -> LeavingNode | None:
        """Return the plan for removing a former member, or None if it is unreachable or no longer in this cluster."""
        snapshot = self.former.ok.get(record.node.name)
        entry = self._entry(record)
        if snapshot is None:
            return None
        if has_left(snapshot, self.inputs.target_summary, self.inputs.target_release, self.inputs.known_digests):
            return None
        own = summary.summarize(snapshot.conf or b"", self.inputs.target_release)
        key = snapshot.key if own.key_path == self.inputs.target_summary.key_path else None
        return LeavingNode(
            record.node,
            snapshot.service_manager,
            own.key_path,
            0o400 if key is None else key.mode & 0o7777,
            was_running=snapshot.running > 0,
            was_enabled=snapshot.service.is_enabled,
            votes=entry.votes if entry and entry.nodeid in self.inputs.member_ids else 0,
            pacemaker=snapshot.pacemaker.running,
        )

    @cached_property
    def _reverted(self) -> OutsideChanges:
        """The nodes that another tool added or removed, and that this rollout would remove or add again."""
        inputs = self.inputs
        files = {name: conf for name in inputs.names if (conf := inputs.ring_file(name))}
        changes = find_outside_changes(Nodelist.of(prevailing(files, inputs.main_ring)), self.baseline)
        return changes.reverted_by(Nodelist.of(inputs.conf))

    def _refuse_reverting(self, plan: Plan) -> Plan:
        """Return a refused plan without steps. The steps would give the authkey to a machine that may be retired."""
        nodes = tuple(NodePlan(node.name, node.version, was_in_ring=node.was_in_ring) for node in plan.nodes)
        return Plan(
            plan.cluster,
            plan.conf,
            plan.conf_sha256,
            nodes,
            node_names=plan.node_names,
            summary=("No change can be planned until the cluster directory is up to date.",),
            failed_checks=(refuse_revert(self._reverted),),
        )

    def _refuse_unread_members(self) -> Iterator[Refusal]:
        """Without the running nodelist, a removal would look like a change that leaves the votes alone."""
        running = sorted(self.inputs.main_ring)
        is_unread = bool(running) and all(self.inputs.snapshots[name].is_silent for name in running)
        if is_unread and (self._former or self.request.dead or self.request.absent):
            yield Refusal(
                "members-unread",
                "The members and their votes are unknown, because the query of corosync has failed on every node.",
                next_step=f"Run `corosync-cmapctl` as root on {running[0]} to see the reason, then try again.",
            )

    def _refuse_unreachable(self) -> Iterator[Refusal]:
        for record in self._former:
            name = record.node.name
            if name in self.former.ok or (record.state is MemberState.LISTED and not self._entry(record)):
                continue  # the node responded, or is not in the running nodelist
            error = self.former.errors.get(name)
            reason = error.what.rstrip(".") if error else "it was not contacted"
            yield Refusal(
                "leaving-unreached",
                f"corosync must be stopped before the node is removed, but the node is unreachable ({reason}).",
                node=name,
                next_step=f"Power the node on. If it will not return, run `corotui member remove {name} --dead` "
                "(in the console, press X on the Nodes screen).",
            )

    def _refuse_unlisted_members(self) -> Iterator[Refusal]:
        """Refuse a corosync.conf that omits a running member whose removal was not requested.

        Such a member is either still in cluster.toml, or in neither file. In the second case corotui cannot reach it.
        """
        known = [self._entry(record) for record in (*self.request.former, *self.request.dead)]
        own = {tools.local_node_id(self.inputs.snapshots[name].cmap): name for name in self.inputs.main_ring}
        for number, node in sorted(self._removed.items()):
            if name := own.get(number):
                yield Refusal(
                    "leaving-half",
                    "The node is a running member, but the new corosync.conf does not list it.",
                    node=name,
                    next_step=f"Run `corotui member remove {name}` to remove it from the cluster, cluster.toml and "
                    "corosync.conf (in the console, press x on the Nodes screen). If you already deleted it from the "
                    "local corosync.conf, restore its entry first.",
                )
            elif number in self.inputs.member_ids and node not in known:
                yield Refusal(
                    "leaving-unknown",
                    f"{node.label} is a running member, but it is in neither cluster.toml nor corosync.conf, so "
                    "corotui cannot reach it. It would keep running with the old configuration.",
                    next_step=f"Add it to both files again, then run `corotui member remove {node.label}`, which "
                    "stops it first.",
                )

    def _refuse_active_members(self) -> Iterator[Refusal]:
        """Refuse to treat a node as dead or to skip it while it is a running member."""
        for record in self.request.dead:
            if (entry := self._entry(record)) and entry.nodeid in self.inputs.member_ids:
                yield Refusal(
                    "dead-runs",
                    "The node is not dead. The other nodes currently see it as a member.",
                    node=record.node.name,
                    next_step=f"Run `corotui member remove {record.node.name}` without --dead to stop it first.",
                )
        joined = [node for number, node in self._running.items() if number in self.inputs.member_ids]
        for absent in conf_nodes(parse(self.inputs.conf)):
            if absent.label in self.request.absent and any(node.is_same_machine(absent) for node in joined):
                yield Refusal(
                    "absent-runs",
                    "The node is a running member, so a reload would also reach it and load its old corosync.conf.",
                    node=absent.label,
                    next_step="Omit --without, or stop corosync on the node first.",
                )

    def _quorum_impact(self, rollout: QuorumImpact) -> QuorumImpact:
        """Return the combined effect on quorum of removing the nodes and of the rollout that follows.

        `rollout` is the effect of the rollout alone.
        """
        now = self._votes
        left = self._remaining
        if now is None or left is None or not (self.changes.leaving or self.changes.dead):
            return rollout
        if rollout.is_lost:
            # The daemons can be quorate although the configured votes are missing, as after `corosync-quorumtool -e`.
            return replace(rollout, is_minority=not now.has_quorum)
        if not now.has_quorum:
            effect = QuorumEffect.ABSENT if rollout.effect is QuorumEffect.ABSENT else QuorumEffect.FORCED
            return QuorumImpact(effect, now.count, is_minority=True)
        if not left.has_quorum:
            # The remaining nodes still expect the votes of the stopped nodes until they reload.
            return QuorumImpact(QuorumEffect.INTERRUPTED, left.count)
        if self._stopping and (rollout.votes is None or left.present <= rollout.votes.present):
            return QuorumImpact(QuorumEffect.KEPT, left.count)
        return rollout

    def _refuse_skipping_without_quorum(self) -> Iterator[Refusal]:
        after = self._after
        if self._votes is not None and self.changes.absent and after is not None and not after.has_quorum:
            yield Refusal(
                "absent-quorum",
                f"Without {format_list(self.changes.absent)}, the remaining nodes have {after} votes, but quorum "
                f"requires {after.needed}.",
                next_step="Bring more nodes online first. If the missing nodes will not return, run "
                f"`corotui member remove {' '.join(self.changes.absent)} --dead`.",
            )


def _is_entry_of(record: MemberRecord, node: ConfNode) -> bool:
    has_id = record.nodeid is not None and record.nodeid == node.nodeid
    return has_id or record.node.name == node.label


def _dead_warning(name: str, *, is_proxmox: bool) -> str:
    if is_proxmox:
        return (
            f"{name} must never start corosync with its old configuration. Reinstall it, or disconnect it and follow "
            '"Making a node standalone" in `corotui man proxmox`.'
        )
    return (
        f"{name} must never start corosync with its old configuration and key, because several removed nodes could "
        "form a second quorate cluster. Before powering it on, remove its disk or disconnect it from the network. "
        "Then run `systemctl disable corosync` on it and rename /etc/corosync."
    )


def leaving_sentences(
    leaving: Sequence[LeavingNode],
    now: Votes | None,
    remaining: Votes | None,
    after: Votes | None,
) -> Iterator[str]:
    """Yield the plan's sentences for removing nodes, followed by the vote counts before, during and after."""
    for node in leaving:
        yield (
            f"First stop corosync on {node.name} and disable it at boot. Rename its corosync.conf and authkey with the "
            f"suffix {REMOVED_SUFFIX}-…. {deletion_sentence(node.name)}"
        )
    if not leaving or now is None or remaining is None:
        return
    names = format_list([node.name for node in leaving])
    final = f", then {after} ({after.needed} required)" if after is not None else ""
    yield (f"There are {now} votes now, {remaining} after stopping {names} ({now.needed} required){final}.")


def _pacemaker_sentence(node: LeavingNode) -> str:
    if node.service_manager is ServiceManager.SYSTEMD:
        return f"Disable Pacemaker at boot on {node.name} until the node is added again."
    return f"Pacemaker will still start at boot on {node.name}. You must disable it manually afterwards."


def dead_sentences(dead: Sequence[str], votes: Votes | None, *, is_proxmox: bool = False) -> Iterator[str]:
    """Yield the plan's sentences for removing dead nodes, including the precautions in case they return."""
    for name in dead:
        yield f"Remove {name} from the cluster without changing it. {_dead_warning(name, is_proxmox=is_proxmox)}"
    if dead and votes is not None:
        waits = "; no quorum because of wait_for_all" if votes.waits else ""
        yield f"The cluster currently has {votes} votes ({votes.needed} required{waits})."


def absent_sentences(absent: Sequence[str], votes: Votes | None, inputs: PlanInputs) -> Iterator[str]:
    """Yield the plan's sentences for skipped nodes, including what happens if they start with the old corosync.conf."""
    if not absent:
        return
    names = format_list(absent)
    kept = f" The other nodes will keep quorum with {votes} votes ({votes.needed} required)." if votes else ""
    yield f"Skip {names} and record the change as pending.{kept}"
    new = config_version(parse(inputs.conf))
    old = config_version(parse(inputs.current_conf)) if inputs.current_conf is not None else None
    if new and old is not None and new > old:
        yield (
            "If a skipped node starts before `corotui apply` has updated it, its corosync will exit, because its "
            f"config_version {old} is lower than {new}."
        )
    else:
        yield (
            "A skipped node can join with its old corosync.conf before `corotui apply` has updated it. To prevent "
            "this, set totem.config_version higher than the running value."
        )


def pending_change_warnings(pending: Sequence[PendingChange], plan: Plan, absent: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each node that missed an earlier change and is now updated or skipped again."""
    for change in pending:
        if change.node in absent:
            yield f"{change.node} has not received generation {change.generation}, and will also miss this change."
        elif any(node.name == change.node and not node.is_noop for node in plan.nodes):
            yield (
                f"{change.node} has not received generation {change.generation}. This rollout will update it before "
                "corosync starts."
            )


def name_warnings(inputs: PlanInputs, absent: Sequence[str] = ()) -> Iterator[str]:
    """Yield a warning if cluster.toml and the nodelist have different nodes.

    `absent` lists the nodes in cluster.toml that the plan skips.
    """
    if not inputs.target_summary.node_names:
        return
    names = [*inputs.names, *absent]
    only_in_conf = [name for name in inputs.target_summary.node_names.values() if name and name not in names]
    only_in_toml = [name for name in names if name not in inputs.target_summary.node_names.values()]
    if only_in_conf:
        yield (
            f"corosync.conf lists {', '.join(only_in_conf)}, but cluster.toml does not. Only nodes in cluster.toml "
            "will be changed."
        )
    if only_in_toml:
        yield f"cluster.toml lists {', '.join(only_in_toml)}, but the nodelist in corosync.conf does not."


def describe_pending_changes(pending: Sequence[PendingChange]) -> str:
    """Return a message that lists the pending changes and how to apply them, or "" if there are none."""
    if not pending:
        return ""
    names = format_list([f"{change.node} (generation {change.generation})" for change in pending])
    return f"A change is pending for {names}. Run `corotui apply` when all nodes are reachable."


def with_member_changes(outcome: Outcome, plan: Plan) -> Outcome:
    """Return the outcome of a successful rollout, extended with removed and skipped nodes and the manual steps."""
    if not outcome.is_applied:
        return outcome
    members = plan.members
    parts = [outcome.what]
    if members.leaving:
        parts.append(f"Stopped and disabled corosync on {format_list(members.leaving_names)}, and renamed its files.")
    parts += [_dead_warning(name, is_proxmox=plan.proxmox is not None) for name in members.dead]
    if members.absent:
        parts.append(
            f"The change is pending for {format_list(members.absent)}. Run `corotui apply` when all nodes are "
            "reachable."
        )
    if plan.additions.in_standby:
        parts.append(f"Put {format_list(plan.additions.in_standby)} in standby until it can be fenced.")
    manual_steps = plan.additions.manual_steps
    if manual_steps:
        names = format_list(list(dict.fromkeys(step.node for step in manual_steps)))
        parts.append(f"The set-up of {names} needs {format_count(len(manual_steps), 'manual step')}.")
    return replace(outcome, what=" ".join(parts), manual_steps=manual_steps)
