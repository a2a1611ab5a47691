"""What the cluster directory knew about the members before another tool may have changed them."""

from contextlib import suppress

from corotui.changes.config.members import MemberRegistry, MemberState
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Refusal
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal, RunState
from corotui.errors import CorotuiError
from corotui.monitor.changes.outside import CHANGED_ON_NODES, Baseline, Nodelist, OutsideChanges


def read_baseline(directory: Directory) -> Baseline:
    """Return the baseline of a cluster directory. Changes nothing."""
    records = MemberRegistry(directory).records()
    members = frozenset(record.node.name for record in records if record.state is MemberState.MEMBER)
    with Journal(directory) as journal:
        synced = _synced_conf(directory, journal)
        moving = _moving_nodes(journal)
    known = None if synced is None else Nodelist.of(synced)
    return Baseline(Nodelist.of(directory.read_conf()), known, members, moving)


def _moving_nodes(journal: Journal) -> tuple[str, ...]:
    with suppress(CorotuiError):
        run = journal.last_rollout()
        if run is not None and run.is_unfinished:
            return tuple(run.plan.get("nodes_out", ()))
    return ()


def synced_conf(directory: Directory) -> bytes | None:
    """Return the corosync.conf that the nodes had after the last rollout, adoption or pull, or None if it is unknown.

    It is unknown after an incomplete rollout, and in a directory that an earlier release adopted.
    """
    with Journal(directory) as journal:
        return _synced_conf(directory, journal)


def _synced_conf(directory: Directory, journal: Journal) -> bytes | None:
    with suppress(CorotuiError):
        store = GenerationStore(directory, journal)
        for generation in store.all()[-1:]:
            run = journal.last_rollout()
            complete = (RunState.DONE, RunState.UNDONE)
            if run is None or run.state in complete or run.plan["generation"] != generation.number:
                return store.read_conf(generation.number)
    return None


def refuse_revert(changes: OutsideChanges) -> Refusal:
    """Return the refusal of a plan that would revert these changes."""
    return Refusal(
        CHANGED_ON_NODES,
        f"{changes.sentence} Rolling out the cluster directory would revert that change.",
        next_step="Run `corotui pull` to import it (in the console, press g).",
    )
