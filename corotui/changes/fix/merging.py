"""Protects /etc/pve against a fix that lets separated nodes of Proxmox VE meet, such as one of a firewall."""

from collections.abc import Sequence
from functools import partial

from corotui.changes.config.proxmox.database import (
    backup_remedy,
    describe_unseen,
    merge_of,
    refuse_merge,
    warn_of_merge,
)
from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Remedy
from corotui.diagnosis.doctor.advise.safe_steps import may_reconnect
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.snapshot import take_snapshot
from corotui.errors import HostKeyError, NodeUnreachableError
from corotui.ssh.fanout import Shells, on_nodes


@dataclass(frozen=True, slots=True)
class MergeProtection:
    """What the plan of a fix gains if the fix may merge two versions of /etc/pve."""

    backups: tuple[Remedy, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def summary(self) -> tuple[str, ...]:
        """The first steps of the plan."""
        return tuple(f"On {remedy.node}: {remedy.title}." for remedy in self.backups)


def reconnecting_remedies(findings: Sequence[Finding]) -> list[Remedy]:
    """Return the remedies whose own commands may let a node in. A rollout protects the starts that follow."""
    remedies = []
    for finding in findings:
        if may_reconnect(finding):
            remedies += [remedy for remedy in finding.chosen_remedies if remedy.changes_node and not remedy.rolls_out]
    return remedies


async def protect_merge(remedies: Sequence[Remedy], shells: Shells, key_path: str) -> MergeProtection:
    """Query all nodes, because the diagnosis may be old. Changes nothing.

    Raises the error of a node that is reachable, but whose query has failed.
    """
    snapshots = await on_nodes(shells, partial(take_snapshot, key_path=key_path))
    for error in snapshots.errors.values():
        if not isinstance(error, NodeUnreachableError | HostKeyError):
            raise error
    # A command may start pve-cluster, whose unit also starts corosync.
    starting = [remedy.node for remedy in remedies if remedy.node and not remedy.starts_corosync]
    merge = merge_of(snapshots.ok, starting)
    unseen = sorted(snapshots.errors)
    if not merge.is_split and not unseen:
        return MergeProtection()
    warnings = list(warn_of_merge(merge))
    if unseen:
        warnings.append(describe_unseen(unseen))
    return MergeProtection(tuple(map(backup_remedy, merge.backups)), tuple(refuse_merge(merge)), tuple(warnings))
