"""Keeps the workflow state in sync with the cluster directory's files and journal, and recomputes the findings."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from typing import Unpack

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, UsageError
from corotui.workflow.state import JournalStatus, NodeStatus, StateChanges, WorkflowState
from corotui.workflow.state_store import StateStore
lazy from corotui.changes.failover_test.record import has_unfinished_test
lazy from corotui.directory.unsaved import UnsavedDirectory
lazy from corotui.engine.record.generations import GenerationStore, describe_no_earlier_conf
lazy from corotui.engine.record.journal import Journal, describe_lost_journal, interrupted_rollout
lazy from corotui.workflow.changes.reboot_status import read_reboot_status
lazy from corotui.workflow.setup.findings import evaluate_state


class LocalState:
    """Updates the parts of the workflow state that need no connection to a node."""

    def __init__(self, store: StateStore, directory: Directory) -> None:
        self._store = store
        self._directory = directory
        self._loaded: object = None

    def node(self, name: str) -> Node:
        """Return a node from cluster.toml as it is on disk, by name or host. Raises UsageError if there is none."""
        cluster = self._directory.read_cluster()
        try:
            return cluster.node(cluster.name_of(name))
        except KeyError:
            raise UsageError(f"There is no node {name} in cluster.toml.", changed="") from None

    def reload_files(self) -> None:
        """Reload cluster.toml and corosync.conf, and discard the current plan if either file has changed.

        The files of a proposed membership change take precedence. Nodes in `state.without` are left out.
        """
        state = self._store.state
        if state.member_edit is None:
            cluster = self._directory.read_cluster()
            conf = self._directory.read_conf()
        else:
            cluster = parse_cluster(state.member_edit.cluster_toml, str(self._directory.cluster_toml))
            conf = state.member_edit.conf
        remaining = tuple(node for node in cluster.nodes if node.name not in state.without)
        cluster = replace(cluster, nodes=remaining)
        plan = state.plan if (cluster, conf) == (state.cluster, state.conf) else None
        known = {node.name: node for node in state.nodes}
        nodes = tuple(known.get(node.name, NodeStatus(node.name)) for node in cluster.nodes)
        if cluster.install != state.cluster.install:
            nodes = tuple(map(_without_package_checks, nodes))
        self._store.update(cluster=cluster, conf=conf, nodes=nodes, plan=plan)

    def refresh(self, **changes: Unpack[StateChanges]) -> None:
        """Apply `changes` to the state, reload cluster.toml and corosync.conf, and recompute links and findings."""
        self._store.update(**changes)
        self.reload_files()
        self.evaluate()

    def refresh_if_changed(self) -> None:
        """Reload cluster.toml and corosync.conf if another program changed them. Unreadable files are ignored."""
        before = self._store.state
        with suppress(CorotuiError):
            files = (self._directory.read_cluster_toml(), self._directory.read_conf())
            if (files, before.cluster, before.conf) == self._loaded:
                return  # monitoring calls this every second
            self.reload_files()
            self._loaded = (files, self._store.state.cluster, self._store.state.conf)
        after = self._store.state
        if (after.cluster, after.conf) != (before.cluster, before.conf):
            self.evaluate()

    def follow_nodes(self, conf: bytes | None) -> None:
        """Use the nodes' prevailing corosync.conf for a cluster that has no directory, and so no file of its own."""
        directory = self._directory
        if not isinstance(directory, UnsavedDirectory) or directory.is_saved:
            return
        if conf and conf != self._store.state.conf:
            directory.use_conf(conf)
            self.refresh()

    def read_journal(self) -> JournalStatus:
        """Return the journal's status: whether a rollout was interrupted, and whether a generation can be restored."""
        interrupted = interrupted_rollout(self._directory)
        return {
            "interrupted": interrupted,
            "is_test_interrupted": bool(interrupted) and has_unfinished_test(self._directory),
            "reboot": read_reboot_status(self._directory),
            "lost_journal": describe_lost_journal(self._directory),
            "no_earlier_conf": describe_no_earlier_conf(self._directory),
        }

    def evaluate(self) -> None:
        """Recompute the links and findings.

        If an event loop is running, this happens in the background. Until it finishes, the state keeps the previous
        links and findings, and the next operation waits.
        """
        self._store.update(proposed_conf=None)
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            self._store.update(**self._derive(self._store.state))
        else:
            self._store.start_preparation(self.evaluate_in_thread)

    async def evaluate_in_thread(self) -> None:
        """Recompute the links and findings in a thread.

        This would otherwise block the event loop, because one node's firewall can have 1,600 rules to check.
        """
        while True:
            before = self._store.state
            changes = await asyncio.to_thread(self._derive, before)
            if _inputs(before) == _inputs(self._store.state):  # the operator can change them meanwhile
                self._store.update(**changes)
                return

    def _derive(self, state: WorkflowState) -> StateChanges:
        known_digests: Collection[str] = ()
        with suppress(CorotuiError), Journal(self._directory) as journal:  # `read_journal` reports a lost journal
            known_digests = GenerationStore(self._directory, journal).digests()
        return {**evaluate_state(state, known_digests), **self.read_journal()}


def _without_package_checks(node: NodeStatus) -> NodeStatus:
    return node if node.facts is None else replace(node, facts=replace(node.facts, package_checks=None))


def _inputs(state: WorkflowState) -> object:
    """Return the workflow state fields from which links and findings are derived."""
    return state.facts, state.cluster, state.conf, state.chosen_links, state.probe, state.member_edit
