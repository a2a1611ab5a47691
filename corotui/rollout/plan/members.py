"""Which nodes leave, which are dead, and which a rollout goes on without. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from corotui.cluster.commands import ServiceManager
from corotui.cluster.phrasing import format_list
from corotui.conf import summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import ConfNode, conf_nodes, config_version, parse
from corotui.ring import tools
from corotui.rollout.impact import QuorumEffect, QuorumImpact
from corotui.rollout.members import (
    PARKED_SUFFIX,
    Debt,
    LeavingNode,
    MemberChanges,
    MemberRecord,
    MemberRequest,
    MemberState,
)
from corotui.rollout.model import Outcome, Plan, PlanStep, RolloutStatus, StartOrder
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.forecast import resource_impacts
from corotui.rollout.plan.inputs import PlanInputs
from corotui.rollout.plan.refusals import absent_warnings, belongs_to_cluster
from corotui.rollout.plan.report import quorum_risk
from corotui.rollout.plan.votes import Votes, running_votes, votes_in_file
from corotui.ssh.fanout import NodeResults


@dataclass(frozen=True)  # no slots: cached properties
class MemberJudgement:
    """What becomes of former, dead and absent nodes, which the plan does not configure."""

    inputs: PlanInputs
    """What the plan is made from."""
    request: MemberRequest
    """What the cluster directory says of these nodes."""
    former: NodeResults[NodeSnapshot]
    """Snapshots of the former members, or why there is none."""

    @cached_property
    def changes(self) -> MemberChanges:
        """The nodes that leave or are left out by this rollout."""
        leaving = tuple(filter(None, map(self._leaving, self._former)))
        names = {node.name for node in leaving}
        asked = [record.node.name for record in self._former if record.node.name in self.former.ok]
        dead = tuple(record.node.name for record in self.request.dead if self._entry(record))
        gone = tuple(name for name in asked if name not in names)
        return MemberChanges(leaving, dead, self.request.absent, gone)

    def complete(self, plan: Plan) -> Plan:
        """Return the plan with the steps, impact and refusals for former, dead and absent nodes."""
        changes = self.changes
        now = self._votes
        pacemaker = {name: snapshot.pacemaker for name, snapshot in self.former.ok.items()}
        quorum = self._quorum_impact(plan.impact.quorum)
        leaving_resources = resource_impacts(pacemaker, changes.leaving_names, StartOrder.ROLLING)
        impact = replace(
            plan.impact,
            quorum=quorum,
            removed=(*changes.leaving_names, *changes.dead),
            resources=(*leaving_resources, *plan.impact.resources),
        )
        report = plan.report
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
            impact=impact,
            summary=(
                *leaving_sentences(changes.leaving, now, self._left, self._after),
                *(_pacemaker_sentence(node) for node in changes.leaving if pacemaker[node.name].follows),
                *dead_sentences(changes.dead, now),
                *absent_sentences(changes.absent, self._after, self.inputs),
                *plan.summary,
            ),
            report=report,
            failed_checks=(
                *self._unreached(),
                *self._unlisted_members(),
                *self._wrongly_left_out(),
                *self._absent_quorum(),
                *plan.failed_checks,
            ),
            warnings=(
                *debt_warnings(self.request.debts, plan, changes.absent),
                *name_warnings(self.inputs, changes.absent),
                *absent_warnings(self.inputs, changes.absent),
                *plan.warnings,
            ),
        )

    @cached_property
    def _votes(self) -> Votes | None:
        """The votes of the ring that runs, None if there is no ring or it counts no votes."""
        return running_votes(self.inputs)

    @cached_property
    def _stopping(self) -> tuple[str, ...]:
        """The nodes that leave and run, by the names that the ring has for them."""
        running = {node.name for node in self.changes.leaving if node.was_running}
        entries = [self._entry(record) for record in self._former if record.node.name in running]
        return tuple(entry.label for entry in entries if entry)

    @cached_property
    def _left(self) -> Votes | None:
        """The votes that the other nodes have once the leaving nodes are stopped."""
        return None if self._votes is None else self._votes.after(self._stopping)

    @cached_property
    def _after(self) -> Votes | None:
        """The votes of all nodes that the rollout changes, by the new file."""
        return votes_in_file(self.inputs, self.inputs.names)

    @cached_property
    def _former(self) -> tuple[MemberRecord, ...]:
        """The former members that the new file does not name either."""
        names = self.inputs.target_summary.node_names
        return tuple(
            record
            for record in self.request.former
            if record.nodeid not in names and record.node.name not in names.values()
        )

    @cached_property
    def _running(self) -> dict[int, ConfNode]:
        """Number -> node of all nodes in the nodelist with which the ring runs."""
        return {node.nodeid: node for node in self.inputs.running_nodes if node.nodeid is not None}

    @cached_property
    def _removed(self) -> dict[int, ConfNode]:
        """Number -> node of the running nodelist, for nodes that the new file does not have under any number."""
        target, inputs = conf_nodes(parse(self.inputs.conf)), self.inputs
        if not target or not all(belongs_to_cluster(inputs, name) for name in inputs.main_ring):
            return {}  # another cluster's ring: `_foreign` in refusals.py asks whether to take it over
        return {
            number: node
            for number, node in self._running.items()
            if not any(node.is_same_machine(other) for other in target)
        }

    def _entry(self, record: MemberRecord) -> ConfNode | None:
        """The entry of a node in the running nodelist, None if the new file has the node as well."""
        found = (
            node for node in self._removed.values() if record.nodeid == node.nodeid or record.node.name == node.label
        )
        return next(found, None)

    def _leaving(self, record: MemberRecord) -> LeavingNode | None:
        """How a former member leaves; None if it did not answer, or has no corosync of this cluster any more."""
        snapshot, entry = self.former.ok.get(record.node.name), self._entry(record)
        if snapshot is None:
            return None
        has_left = not snapshot.running and not snapshot.conf
        if has_left or not self._is_ours(snapshot):
            return None
        own = summary.summarise(snapshot.conf or b"", self.inputs.target_release)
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

    def _is_ours(self, snapshot: NodeSnapshot) -> bool:
        """Whether the configuration of a former member is one of this cluster; True if it has none."""
        if snapshot.conf is None or snapshot.sha256_of(CONF_PATH) in self.inputs.known_digests:
            return True
        own = summary.summarise(snapshot.conf, self.inputs.target_release)
        return own.cluster_name == self.inputs.target_summary.cluster_name and not own.is_package_sample

    def _unreached(self) -> Iterator[Refusal]:
        for record in self._former:
            name = record.node.name
            if name in self.former.ok or (record.state is MemberState.LISTED and not self._entry(record)):
                continue  # the node was asked, or no ring has it in its nodelist
            error = self.former.errors.get(name)
            yield Refusal(
                "leaving-unreached",
                f"It is to leave the cluster and cannot be stopped first: "
                f"{error.what.rstrip('.') if error else 'it was not asked'}.",
                node=name,
                next_step=f"Switch it on; or, if it is dead for ever, say `corotui member remove {name} --dead` "
                "(in the console: X on Nodes).",
            )

    def _unlisted_members(self) -> Iterator[Refusal]:
        """Refuses to drop members of the ring that the new file does not name, and that are not known to leave.

        They are nodes of cluster.toml, or nodes that neither file names any more: nobody knows how to reach those.
        """
        known = [self._entry(record) for record in (*self.request.former, *self.request.dead)]
        own = {tools.local_node_id(self.inputs.snapshots[name].cmap): name for name in self.inputs.main_ring}
        for number, node in sorted(self._removed.items()):
            if name := own.get(number):
                yield Refusal(
                    "leaving-half",
                    "It runs as a member of the ring, and the new corosync.conf does not name it.",
                    node=name,
                    next_step=f"`corotui member remove {name}` takes it out of the ring, cluster.toml and "
                    "corosync.conf (in the console: x on Nodes). If the corosync.conf of this directory does not name "
                    "it any more, put it back there first.",
                )
            elif number in self.inputs.member_ids and node not in known:
                yield Refusal(
                    "leaving-unknown",
                    f"{node.label} is a member of the ring and in neither file any more, and how to reach it is not "
                    "known: it would run on with the old configuration.",
                    next_step=f"Put it back into both files, then say `corotui member remove {node.label}`: it is "
                    "stopped first.",
                )

    def _wrongly_left_out(self) -> Iterator[Refusal]:
        """Refuses to go on without nodes that are said to be dead or absent, and are members of the ring."""
        for record in self.request.dead:
            if (entry := self._entry(record)) and entry.nodeid in self.inputs.member_ids:
                yield Refusal(
                    "dead-runs",
                    "It is not dead: the others count it as a member of the ring now.",
                    node=record.node.name,
                    next_step=f"`corotui member remove {record.node.name}` without --dead stops it first.",
                )
        joined = [node for number, node in self._running.items() if number in self.inputs.member_ids]
        for absent in conf_nodes(parse(self.inputs.conf)):
            if absent.label in self.request.absent and any(node.is_same_machine(absent) for node in joined):
                yield Refusal(
                    "absent-runs",
                    "It is a member of the ring now, so a reload reaches it, too, and finds its old file.",
                    node=absent.label,
                    next_step="Leave out --without; or stop its corosync first.",
                )

    def _quorum_impact(self, rollout: QuorumImpact) -> QuorumImpact:
        """Return the effect on quorum of removing the nodes and then running a rollout with the effect `rollout`."""
        now = self._votes
        left = self._left
        if now is None or left is None or not (self.changes.leaving or self.changes.dead):
            return rollout
        if not now.has_quorum:
            return QuorumImpact(QuorumEffect.FORCED, now.count)
        if rollout.is_lost:
            return rollout
        if not left.has_quorum:
            # The remaining nodes still expect the votes of the stopped nodes until they reload.
            return QuorumImpact(QuorumEffect.INTERRUPTED, left.count)
        if self._stopping and (rollout.votes is None or left.present <= rollout.votes.present):
            return QuorumImpact(QuorumEffect.KEPT, left.count)
        return rollout

    def _absent_quorum(self) -> Iterator[Refusal]:
        after = self._after
        if self._votes is not None and self.changes.absent and after is not None and not after.has_quorum:
            yield Refusal(
                "absent-quorum",
                f"Without {format_list(self.changes.absent)} the others have {after} votes, and quorum needs "
                f"{after.needed}.",
                next_step="Bring more nodes back first; if they are dead for ever, `corotui member remove "
                f"{' '.join(self.changes.absent)} --dead` removes them.",
            )


DEAD_WARNING = (
    "must never start corosync again with its old configuration and key: where several such nodes come back together "
    "they can have quorum on their own. Before it is switched on again, take its disk out or keep it off the network; "
    "then `systemctl disable corosync` there and move /etc/corosync away"
)
"""What must not happen if a dead node comes back: the rest of a sentence that begins with its name."""


def leaving_sentences(
    leaving: Sequence[LeavingNode], now: Votes | None, left: Votes | None, after: Votes | None
) -> Iterator[str]:
    """Says how nodes leave, with the commands, and what stays on them.

    Then come the votes `now`, those that are `left` once these nodes are stopped, and those `after` the change.
    """
    for node in leaving:
        stop, is_systemd = node.service_manager.command("stop"), node.service_manager is ServiceManager.SYSTEMD
        disable = f"`{node.service_manager.disable_command}`" if is_systemd else "it does not start at boot any more"
        yield (
            f"{node.name} leaves the cluster first: `{stop}`, {disable}. Its corosync.conf and key stay there under "
            f"names that end with {PARKED_SUFFIX}-…, the key readable for nobody. The others apply their new "
            "configuration only after that."
        )
    if leaving and now is not None and left is not None:
        kept = "is kept" if left.present >= left.needed else "is lost meanwhile"
        then = f", then {after} ({after.needed} needed)" if after is not None else ""
        yield (
            f"Quorum {kept}: {now} votes now, {left} while the others still count "
            f"{format_list([node.name for node in leaving])} ({now.needed} needed){then}."
        )


def _pacemaker_sentence(node: LeavingNode) -> str:
    if node.service_manager is ServiceManager.SYSTEMD:
        return f"Pacemaker does not start at boot on {node.name} any more, until the node is added again."
    return f"Pacemaker starts at boot on {node.name}: disable it there afterwards."


def dead_sentences(dead: Sequence[str], votes: Votes | None) -> Iterator[str]:
    """Says that dead nodes are removed without being asked, and what must not happen if they come back."""
    for name in dead:
        yield f"{name} is removed without being asked. It {DEAD_WARNING}."
    if dead and votes is not None:
        waits = "; there is none, as they wait for all nodes" if votes.waits else ""
        yield f"Quorum before: {votes} votes ({votes.needed} needed{waits})."


def absent_sentences(absent: Sequence[str], votes: Votes | None, inputs: PlanInputs) -> Iterator[str]:
    """Says which nodes the change goes on without, and what happens if they come back with their old file."""
    if not absent:
        return
    names = format_list(absent)
    kept = f" They keep quorum: {votes} votes ({votes.needed} needed)." if votes else ""
    owes = "owes" if len(absent) == 1 else "owe"
    yield f"The others change without {names}, which {owes} the change from then on.{kept}"
    new = config_version(parse(inputs.conf))
    old = config_version(parse(inputs.current_conf)) if inputs.current_conf is not None else None
    if new and old is not None and new > old:
        yield (
            f"If its corosync starts before `corotui apply` has brought it up to date, it ends by itself: its "
            f"config_version {old} is below {new}."
        )
    else:
        yield (
            "Nothing keeps it from joining with its old file before `corotui apply` has brought it up to date: that "
            "takes a totem.config_version above the one that runs."
        )


def debt_warnings(debts: Sequence[Debt], plan: Plan, absent: Sequence[str]) -> Iterator[str]:
    """Says which nodes miss a change that went on without them, and whether this rollout brings it to them."""
    for debt in debts:
        if debt.node in absent:
            yield f"{debt.node} misses generation {debt.generation} already, and this change as well."
        elif any(node.name == debt.node and not node.is_noop for node in plan.nodes):
            yield (
                f"{debt.node} misses generation {debt.generation}, which went on without it; this brings it up to date "
                "before its corosync starts."
            )


def name_warnings(inputs: PlanInputs, absent: Sequence[str] = ()) -> Iterator[str]:
    """Warns if cluster.toml and the nodelist name different nodes.

    `absent`: nodes of cluster.toml that the plan goes on without.
    """
    if not inputs.target_summary.node_names:
        return
    names = [*inputs.names, *absent]
    unreached = [name for name in inputs.target_summary.node_names.values() if name and name not in names]
    unnamed = [name for name in names if name not in inputs.target_summary.node_names.values()]
    if unreached:
        yield f"{', '.join(unreached)} is in corosync.conf and not in cluster.toml; it is not touched."
    if unnamed:
        yield f"{', '.join(unnamed)} is in cluster.toml and not in corosync.conf's nodelist."


def describe_debts(debts: Sequence[Debt]) -> str:
    """Returns which nodes miss a change and what brings it to them, as a sentence; "" for none."""
    if not debts:
        return ""
    names = format_list([f"{debt.node} (generation {debt.generation})" for debt in debts])
    return f"A change went on without {names}; `corotui apply` brings it there once it answers."


def with_departures(outcome: Outcome, plan: Plan) -> Outcome:
    """Returns the outcome with what became of nodes that left, and of nodes that the rollout went on without."""
    if outcome.status is not RolloutStatus.DONE:
        return outcome
    members, parts = plan.members, [outcome.what]
    if members.leaving:
        parts.append(
            f"{format_list(members.leaving_names)} left: corosync is stopped and disabled there, its files are parked."
        )
    parts += [f"{name} {DEAD_WARNING}." for name in members.dead]
    if members.absent:
        owes = "owes" if len(members.absent) == 1 else "owe"
        parts.append(f"{format_list(members.absent)} {owes} this change: `corotui apply` once it answers again.")
    return replace(outcome, what=" ".join(parts))
