"""The way of a cluster from bare machines to a ring, without a terminal. Console and command line drive it.

The operations are in groups, one attribute each: `workflow.members.propose_removal(...)`. The module of a group is
imported when the group is first used, so that the first screen of the console needs none of them.
"""

from __future__ import annotations

import asyncio
from functools import cached_property
from typing import TYPE_CHECKING

from corotui.cluster.events import Note
from corotui.errors import CorotuiError
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.state import NodeStatus, StateChanges, Step, WorkflowState
from corotui.workflow.state_store import StateStore

if TYPE_CHECKING:
    from corotui.directory import Directory
    from corotui.ssh.prompts import Prompter
    from corotui.workflow.builds import Builds
    from corotui.workflow.doctor import Doctor
    from corotui.workflow.edit import Edit
    from corotui.workflow.members import Members
    from corotui.workflow.nodes import Nodes
    from corotui.workflow.qdevice import Qdevice
    from corotui.workflow.ring import WatchedRing
    from corotui.workflow.rollout import Rollout


class Workflow(StateStore):
    """The state of one cluster, its connections, and the one operation under way.

    Operations that are not async save at once, without a network. They return before links and findings are derived
    anew; `judged` waits for that. Async operations set `state.busy` and keep a failure in the state; those without a
    result raise only RefusedError, LockedError and UsageError.
    """

    def __init__(self, directory: Directory, *, prompter: Prompter) -> None:
        """`prompter` answers what ssh and sudo ask."""
        super().__init__()
        self.directory = directory
        self.saved = SavedSession(directory, self.report)
        self.shells = NodeShells(self, directory, prompter)

    @cached_property
    def edit(self) -> Edit:
        """Choices of the operator, and the files of the directory."""
        from corotui.workflow.edit import Edit

        return Edit(self)

    @cached_property
    def nodes(self) -> Nodes:
        """Connections and facts, fixes, corosync's package, the probe."""
        from corotui.workflow.nodes import Nodes

        return Nodes(self)

    @cached_property
    def builds(self) -> Builds:
        """Corosync from release archives."""
        from corotui.workflow.builds import Builds

        return Builds(self)

    @cached_property
    def members(self) -> Members:
        """Nodes that join, leave or miss a change."""
        from corotui.workflow.members import Members

        return Members(self)

    @cached_property
    def rollout(self) -> Rollout:
        """Plan, rollout, restore, recovery; restarts and upgrades."""
        from corotui.workflow.rollout import Rollout

        return Rollout(self)

    @cached_property
    def qdevice(self) -> Qdevice:
        """The quorum device."""
        from corotui.workflow.qdevice import Qdevice

        return Qdevice(self)

    @cached_property
    def ring(self) -> WatchedRing:
        """The ring as the nodes see it."""
        from corotui.workflow.ring import WatchedRing

        return WatchedRing(self)

    @cached_property
    def doctor(self) -> Doctor:
        """What is wrong with the ring, and why."""
        from corotui.workflow.doctor import Doctor

        return Doctor(self)

    def load(self, *, judge: bool = True) -> None:
        """Reads the directory and the saved state, without a network. `judge`: whether to derive links and findings."""
        cluster, conf = self.directory.read_cluster(), self.directory.read_conf()
        step, links, facts = self.saved.load()
        self._state = WorkflowState(
            cluster=cluster,
            directory=str(self.directory.path),
            step=step,
            steps=(),
            nodes=tuple(NodeStatus(node.name, facts=facts.get(node.name)) for node in cluster.nodes),
            chosen_links=links if conf is None else (),
            conf=conf,
        )
        self.update()
        if judge:
            self.judge()

    def go_to(self, step: Step) -> None:
        """Goes to a step, where the next session begins as well. If the step cannot be saved, a Note says so."""
        self.update(step=step)
        try:
            self.saved.save_step(step)
        except CorotuiError as error:
            self.report(Note(text=f"The step is not kept for the next session. {error}"))

    def judge(self) -> None:
        """Derives links and findings anew, as after a choice of the operator.

        Where an event loop runs, a thread does that. Until it ends, the state has the earlier links and findings, and
        the next operation waits.
        """
        self.update(proposed_conf=None)
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            self.update(**self._judgement(self.state))
        else:
            if self._preparation is None or self._preparation.done():
                self._preparation = asyncio.create_task(self.judge_aside())

    async def judge_aside(self) -> None:
        """Derives links and findings in a thread: the firewall of one node may have 1,600 rules."""
        before, judgement = None, StateChanges()
        # The operator goes on choosing meanwhile. A judgement of earlier choices is made again.
        while before is None or _choices(before) != _choices(self.state):
            before = self.state
            judgement = await asyncio.to_thread(self._judgement, before)
        self.update(**judgement)

    def _judgement(self, state: WorkflowState) -> StateChanges:
        from corotui.workflow.findings import judge

        return {**judge(state), **self.read_journal()}

    def read_journal(self) -> StateChanges:
        """Returns what the journal says: whether a rollout was interrupted, and what can be rolled out again."""
        from corotui.rollout.history.generations import describe_no_earlier_conf
        from corotui.rollout.history.journal import describe_lost_journal, interrupted_rollout

        return {
            "interrupted": interrupted_rollout(self.directory),
            "lost_journal": describe_lost_journal(self.directory),
            "no_earlier_conf": describe_no_earlier_conf(self.directory),
        }

    async def close(self) -> None:
        """Waits until the operation under way is at a safe point, then closes the connections."""
        self.stop()
        await self._idle.wait()
        await self.judged()
        await self.shells.close()
        self.saved.close()


def _choices(state: WorkflowState) -> object:
    """The fields of the state from which links and findings are derived."""
    return state.facts, state.cluster, state.conf, state.chosen_links, state.probe
