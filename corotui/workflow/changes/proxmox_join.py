"""Adds a node to a Proxmox VE cluster with `pvecm add`, and imports the result into the cluster directory."""

import time
from dataclasses import replace

from corotui.changes.config.members import MemberRecord, MemberRegistry, MemberState
from corotui.changes.config.proxmox.join import Join, find_join_refusals, join_remedies
from corotui.changes.fix.remedies import FixFailedError, describe_results
from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.conf.document import ConfNode, conf_nodes, option_value, parse
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved, raise_refusals
from corotui.engine.approve.overrides import NO_OVERRIDES
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import NO_IMPACT, Rollback
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, UsageError, WorkError
from corotui.monitor.proxmox.pmxcfs import STANDALONE
from corotui.patterns import regex
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.changes.fixes import Fixes
from corotui.workflow.operations import Operations
from corotui.workflow.pull import Pull
from corotui.workflow.setup.setup_errors import describe_fix, remedy_commands

_PUBLIC_KEY = regex(r"(?:ssh|ecdsa)-[a-z0-9-]{1,30} [A-Za-z0-9+/=]{20,2000}")


@dataclass
class ProxmoxJoin(Operations):
    """Plans and runs the proposed addition of a node. pvecm writes corosync.conf, so there is no rollout."""

    directory: Directory
    fixes: Fixes
    pull: Pull

    @property
    def is_needed(self) -> bool:
        """True if the proposal adds nodes to a cluster of Proxmox VE."""
        new = [entry.name for entry in self._new_entries()]
        states = [facts.pmxcfs for name, facts in self.state.facts.items() if name not in new]
        return bool(new) and any(pmxcfs is not None and pmxcfs.conf_sha256 for pmxcfs in states)

    def _new_entries(self) -> list[ConfNode]:
        edit = self.state.member_edit
        if edit is None or edit.removed:
            return []
        before = {entry.nodeid for entry in conf_nodes(parse(edit.before[1] or b""))}
        return [entry for entry in conf_nodes(parse(edit.conf or b"")) if entry.nodeid not in before]

    async def plan(self) -> FixPlan:
        """Return the plan, with the checks and the fixes of any new node. Raises RefusedError if it cannot join."""
        entry, *others = self._new_entries()
        if others:
            raise UsageError("Proxmox VE adds one node at a time.", next_step="Run the command for each node.")
        has_device = bool(option_value(parse(self.state.conf or b""), "quorum.device.model"))
        refusals = tuple(find_join_refusals(entry.name, self.state.facts, has_device=has_device))
        raise_refusals(FixPlan(refusals=refusals), NO_OVERRIDES)
        setup = await self.fixes.plan_setup()
        assert setup.rollout is not None
        remedies = join_remedies(await self._read_join(entry))
        joining = [
            Finding(Severity.INFO, STANDALONE, remedy.title, remedy.node, remedies=(remedy,), basis=SEEN)
            for remedy in remedies
        ]
        findings = (*setup.findings, *joining)
        summary = [f"On {remedy.node}: {remedy.title}." for remedy in remedies if remedy.is_backup]
        summary += [describe_fix(finding) for finding in setup.findings]
        summary += [f"On {remedy.node}: {remedy.title}." for remedy in remedies if not remedy.is_backup]
        summary.append("Import the new corosync.conf into the cluster directory.")
        # A rollout refuses the new node because it needs pvecm. `find_join_refusals` has checked that node instead.
        failed = [refusal for refusal in setup.failed_checks if (refusal.code, refusal.node) != ("proxmox", entry.name)]
        return FixPlan(
            findings,
            replace(NO_IMPACT, quorum=setup.impact.quorum, started=(entry.name,), rollback=Rollback.NONE),
            summary=tuple(summary),
            commands=remedy_commands(findings),
            refusals=tuple(failed),
            warnings=setup.rollout.warnings,
        )

    async def _read_join(self, entry: ConfNode) -> Join:
        members = [node for node in self.state.cluster.nodes if node.name != entry.name]
        # All members have the same database, and the copy needs a working sqlite3.
        member = next((node for node in members if self._has_read_database(node.name)), members[0])
        facts = self.state.facts[member.name]
        addresses = facts.pmxcfs.addresses if facts.pmxcfs else {}
        address = addresses.get(facts.hostname.partition(".")[0], member.host)
        user_key = await self._read_key(entry.name, "/root/.ssh/id_rsa.pub")
        host_key = await self._read_key(member.name, "/etc/ssh/ssh_host_rsa_key.pub")
        return Join(entry, member.name, address, user_key, host_key)

    def _has_read_database(self, name: str) -> bool:
        pmxcfs = self.state.facts[name].pmxcfs
        return pmxcfs is not None and isinstance(pmxcfs.write_count, int)

    async def _read_key(self, node: str, path: str) -> str:
        shell = (await self.fixes.shells.open([node])).shell(node)
        key = _PUBLIC_KEY.match((await shell.run(f"head -c 4096 {path}", privileged=True)).text)
        if key is None:
            raise WorkError(f"{path} has no public key.", node=node, next_step="Run `pvecm updatecerts` on the node.")
        return key[0]

    async def execute(self, approved: Approved[FixPlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if it is out of date."""
        (entry,) = self._new_entries()
        node = self.state.cluster.node(entry.name)

        async def plan_again() -> FixPlan:
            await self.fixes.nodes.refresh_facts()
            return await self.plan()

        try:
            results = await self.fixes.run_commands(approved, plan_again)
        except FixFailedError as error:
            if error.results[-1].skipped:
                error.changed += f" {entry.name} has not joined."
            else:
                error.changed += f" {entry.name} may have joined in part."
                error.next_step = "Run `corotui doctor`, which completes an unfinished join."
            raise
        if not results[-1].ok:
            return Outcome(RolloutStatus.INTERRUPTED, f"Stopped before the join. {describe_results(results)}")
        # The import then logs in at the host that the operator has given.
        MemberRegistry(self.directory).put([MemberRecord(node, entry.nodeid, MemberState.LISTED, time.time())])
        self.fixes.rollout.members.drop_proposal()
        try:
            self.pull.execute(await self.pull.plan())
        except CorotuiError as error:
            what = f"{entry.name} has joined, but the cluster directory was not updated ({error.what})"
            raise WorkError(what, changed="", next_step="Run `corotui pull`.") from error
        return Outcome(RolloutStatus.DONE, f"{entry.name} has joined the Proxmox VE cluster.")
