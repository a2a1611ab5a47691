"""Repair the PostgreSQL standbys of a practice cluster that cannot follow the primary."""

import time

from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.phrasing import last_part
from corotui.cluster.text import bounded_text
from corotui.errors import WorkError
from corotui.practice import lifecycle, postgresql, writes
from corotui.practice.instances import InstanceRecord

_RECONNECT_LIMIT = 5.0  # seconds for a healthy standby to connect to a primary that responds
_AS_POSTGRES = ("runuser", "-u", "postgres", "--")
_IS_DETACHED = "SELECT pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')"


def repair_standbys(cluster: InstanceRecord, report: EventSink = ignore_event) -> None:
    """Replace the data of each running standby that does not replicate with a copy of the primary.

    Such a standby has records that the primary lacks, or needs records that the primary has deleted. Pacemaker starts
    the standby again. Without a primary, nothing is changed.
    """
    for node in cluster.nodes:
        if not writes.has_primary(cluster) or not _stays_detached(cluster, node.name):
            continue
        report(Note(text="Copying the primary's data, because this standby does not replicate.", node=node.name))
        done = lifecycle.run_in_node(cluster, node.name, [*_AS_POSTGRES, postgresql.REJOIN, "--copy"])
        if done.returncode != 0:
            raise WorkError(
                f"Could not copy the primary's data: {last_part(bounded_text(done.stderr), 600)}",
                node=node.name,
                changed="",
                next_step="Run the command again.",
            )


def _stays_detached(cluster: InstanceRecord, node: str) -> bool:
    deadline = time.monotonic() + _RECONNECT_LIMIT
    query = [*_AS_POSTGRES, postgresql.PSQL, "-Atc", _IS_DETACHED]
    while lifecycle.run_in_node(cluster, node, query).stdout.strip() == b"t":
        if time.monotonic() > deadline:
            return True
        time.sleep(0.5)
    return False
