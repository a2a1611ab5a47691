"""Operations on nodes before a rollout: connect, gather facts and probe the links."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.events import Connection, Note
from corotui.conf.document import names_to_resolve, parse
from corotui.conf.summary import summarize
from corotui.errors import RefusedError, UsageError
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observations import (
    Observations,
    ProbePath,
    configured_qnetd,
)
from corotui.setup.network.probing.observe import STEPS, TIMEOUT, observe
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.facts.gather import gather_all
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.setup.link_selection import proposed_conf
from corotui.workflow.setup.probe_paths import paths_to_probe
from corotui.workflow.setup.step_status import needs_probe
from corotui.workflow.state import ProgressKind
lazy from corotui.workflow.setup.package_checks import check_installation

_SHORT_TIMEOUT = 2.0
"""The shorter network probe timeout, in seconds, used if a command already hung while facts were gathered."""


_MAX_FACTS_AGE = 5.0
"""The maximum age of node facts, in seconds. Older facts are refreshed before a network probe."""


def _can_install(facts: NodeFacts) -> bool:
    return facts.package_checks is not None and all(check.can_install for check in facts.package_checks)


def _with_package_checks(facts: NodeFacts, earlier: NodeFacts | None) -> NodeFacts:
    """Return new facts with the earlier checks of the packages, unless something was installed since."""
    if earlier is None or (earlier.commands, earlier.packages) != (facts.commands, facts.packages):
        return facts
    return replace(facts, package_checks=earlier.package_checks)


@dataclass
class Nodes(Operations):
    """Connects to the nodes, gathers their facts, and probes the links."""

    saved: SavedSession
    shells: NodeShells
    local: LocalState
    _package_check: asyncio.Lock = field(default_factory=asyncio.Lock, init=False)

    async def connect(self) -> None:
        """Connect to all nodes in parallel. Failures are stored in the node statuses."""
        async with self.store.busy("connecting"):
            self.shells.forget_failures()
            await self.shells.open()

    async def discover(self, names: Sequence[str] | None = None, *, again: bool = False, packages: bool = True) -> None:
        """Gather the facts of the named nodes (default: all), and derive links and findings from them.

        With `again`, nodes that were recently unreachable are retried. With `packages`, their package managers are
        asked for what the set-up would install.
        """
        async with self.store.busy("gathering facts from the nodes"):
            if again:
                self.shells.forget_failures()
                await self._close_limited_connections()
            self.store.update(checking=frozenset(self.state.node_names if names is None else names))
            try:
                await self.refresh_facts(names)
            finally:
                self.store.update(checking=frozenset())
            if packages:
                async with self.store.busy("checking the packages"):
                    await self.check_packages(again=True)

    async def _close_limited_connections(self) -> None:
        """A connection keeps the MaxSessions of its login, also after the operator has corrected sshd's setting."""
        for name, facts in self.state.facts.items():
            if facts.startup.lacks_ssh_sessions:
                await self.shells.disconnect(name)

    async def check_packages(self, *, again: bool = False) -> None:
        """Ask the package managers for what the set-up would install. Unless `again`, checks that passed are kept."""
        async with self._package_check:  # a plan waits for the check that a changed choice has started
            await self._check_packages(again=again)

    async def _check_packages(self, *, again: bool) -> None:
        state = self.state
        nodes = {node.name: node.facts for node in state.nodes if node.facts and node.live and node.facts.root}
        if not state.packages_to_install and not state.new_nodes:
            return
        if not again and all(map(_can_install, nodes.values())):
            return
        self.store.update(checking_packages=True)
        try:
            checks = await check_installation(state, await self.shells.open(list(nodes)))
            if self.state.cluster.install == state.cluster.install:  # the operator can change it meanwhile
                for name in checks.keys() & self.state.facts.keys():
                    self.store.update_node(name, facts=replace(self.state.facts[name], package_checks=checks[name]))
                await self.local.evaluate_in_thread()
        finally:
            self.store.update(checking_packages=False)

    async def refresh_facts(self, names: Sequence[str] | None = None) -> None:
        """Gather facts as part of another operation. Each node is queried as soon as it is connected."""
        conf = self.state.conf
        used_names = names_to_resolve(parse(conf)) if conf is not None else ()
        to_resolve = (*self.state.node_names, *used_names)
        await self.shells.connections()  # once, not for each node

        async def gather(name: str) -> NodeFacts:
            """Gather one node's facts and store them immediately, so that a hung node does not delay the others."""
            shells = await self.shells.open([name])
            results = await gather_all(shells, names=to_resolve)
            if shells.ok:
                self.shells.keep_errors(results.errors)
            if error := results.errors.get(name):
                self.store.update_node(name, connection=Connection.FAILED, error=error.what, failure=error, live=False)
                raise error
            known = next((node.facts for node in self.state.nodes if node.name == name and node.live), None)
            self.store.update_node(name, facts=_with_package_checks(results.ok[name], known), live=True)
            if name in self.state.checking:  # show this node's results without waiting for the slowest node
                self.store.start_preparation(self.local.evaluate_in_thread)
                await self.store.evaluated()
                self.store.update(checking=self.state.checking - {name})
            return results.ok[name]

        new_facts = (await on_each(names if names is not None else self.state.node_names, gather)).ok
        await self.local.evaluate_in_thread()
        if self.state.proposed_conf is not None and self.state.conf is None:
            self.store.update(proposed_conf=None)
            with suppress(UsageError):  # no link reaches every node any more, so nothing can be proposed
                self.store.update(proposed_conf=proposed_conf(self.state))
        # Use a thread, because redacting a malicious corosync.conf of 256 KiB takes 40 ms.
        await asyncio.to_thread(self.saved.save_facts, new_facts)

    async def probe_if_needed(self) -> None:
        """Probe the selected links, unless they are tested or in use, or an earlier error prevents the test."""
        await self.store.evaluated()
        if needs_probe(self.state):
            await self.probe()

    async def check_new_nodes(self) -> None:
        """Run the checks of the set-up that change nothing, for nodes that were just proposed."""
        async with self.store.busy("checking the new nodes"):
            await self.check_packages()
            await self.probe_if_needed()

    async def check_setup_again(self) -> None:
        """Query the nodes and test the links again. Raises RefusedError if a setup step has a new blocking error."""
        known = {(finding.code, finding.node) for status in self.state.steps for finding in status.blockers}
        self.store.update(probe=None)
        await self.refresh_facts()
        self.store.require_reachable()
        await self.probe_if_needed()
        for status in self.state.steps:
            for finding in status.blockers:
                if (finding.code, finding.node) not in known:
                    next_step = f"See the {status.step.title()} step in the console, or run `corotui check`."
                    raise RefusedError(finding.what, next_step=next_step, codes=(finding.code,))

    async def probe(self) -> None:
        """Send UDP packets between all pairs of nodes on all links, and report connectivity problems as findings."""
        async with self.store.busy("probing the links between all pairs of nodes"):
            if any(time.time() - facts.taken_at > _MAX_FACTS_AGE for facts in self.state.facts.values()):
                await self.refresh_facts()  # an address or a carrier may have been lost in the meantime
            seen = await self._observe(await self.shells.open(), paths_to_probe(self.state))
            state = self.state
            document = parse(state.conf or b"")
            # Use a thread, because 32 nodes with 2 links take 0.1 s.
            report = await asyncio.to_thread(report_probe, seen, document, state.node_names, state.facts, self.release)
            for summary in report.summaries:
                self.store.report(Note(text=f"{summary}."))
            self.store.update(probe=replace(report, at=time.monotonic()))
            await self.local.evaluate_in_thread()

    async def _observe(self, shells: Shells, paths: tuple[ProbePath, ...]) -> Observations:
        """Run the network probe and show each node's progress. The previous progress display is restored afterwards."""
        before = self.state.progress
        any_hung = any(facts.hung for facts in self.state.facts.values())
        try:
            with self.store.progress(ProgressKind.PROBE, "Probe", STEPS):
                return await observe(
                    shells,
                    paths,
                    configured_qnetd(summarize(self.state.conf, self.release)) if self.state.conf else None,
                    patience=_SHORT_TIMEOUT if any_hung else TIMEOUT,
                    report=self.store.report,
                )
        finally:
            self.store.update(progress=before)
