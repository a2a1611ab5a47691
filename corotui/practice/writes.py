"""Start the client of a PostgreSQL practice cluster, and evaluate its log."""

import inspect
import re
import sys
import time
from collections.abc import Sequence
from contextlib import closing
from itertools import pairwise
from pathlib import Path

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.practice import instances, write_client
from corotui.practice.instances import InstanceRecord
from corotui.practice.postgresql import virtual_address
from corotui.practice.processes import GatedProcess, is_alive

_CLIENT = "database client"  # used in place of a node name in the recorded processes
_LINE = regex(r"^(\d+) ([\d.]+) ([\d.]+) (acknowledged|failed)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Write:
    """One attempt to insert a row. The times are Unix times."""

    number: int
    began: float
    ended: float
    is_acknowledged: bool


@dataclass(frozen=True, slots=True)
class ClientResult:
    """What the client has observed since its first successful write. The field names are JSON keys."""

    address: str
    running: bool
    acknowledged: int
    failed: int
    longest_outage_s: float
    failing_since: float | None
    """The Unix time of the last acknowledged write, if the writes after it have failed."""
    lost: int | None
    """The number of acknowledged writes that the primary does not have, or None if the primary did not respond."""


def start_client(cluster: InstanceRecord) -> InstanceRecord:
    """Start the client, which keeps running after corotui exits."""
    program = Path(cluster.tmpfs, "write_client.py")
    program.write_text(inspect.getsource(write_client), "utf-8")
    gated = GatedProcess(_CLIENT, [sys.executable, "-I", str(program), virtual_address(cluster)], _log(cluster))
    cluster = cluster.with_process(gated.process)
    instances.save(cluster)
    gated.release()
    return cluster


def _log(cluster: InstanceRecord) -> Path:
    return Path(cluster.tmpfs, "writes.log")


def read_writes(cluster: InstanceRecord) -> list[Write]:
    """Return the client's writes, oldest first."""
    return [
        Write(int(number), float(began), float(ended), result == "acknowledged")
        for number, began, ended, result in _LINE.findall(_log(cluster).read_text("utf-8"))
    ]


def longest_outage(writes: Sequence[Write], start: float, end: float) -> float:
    """Return the longest time between `start` and `end` in which no write was acknowledged, in seconds."""
    acknowledged = [write.ended for write in writes if write.is_acknowledged and start < write.ended < end]
    return max(later - earlier for earlier, later in pairwise([start, *acknowledged, end]))


def lost_writes(cluster: InstanceRecord, writes: Sequence[Write]) -> list[int] | None:
    """Return the numbers of the acknowledged writes that the primary lacks, or None if no primary responds."""
    rows = _query_primary(cluster, "SELECT number FROM writes")
    if rows is None:
        return None
    stored = {int(row) for row in rows}
    return [write.number for write in writes if write.is_acknowledged and write.number not in stored]


def has_primary(cluster: InstanceRecord) -> bool:
    """True if a primary responds at the virtual IP."""
    return _query_primary(cluster, "SELECT 1") is not None


def _query_primary(cluster: InstanceRecord, statement: str) -> list[bytes] | None:
    try:
        with closing(write_client.DatabaseSession(virtual_address(cluster))) as connection:
            # A demoted instance keeps the address for a moment, and may lag behind.
            if connection.query("SELECT pg_is_in_recovery()") != [b"f"]:
                return None
            return connection.query(statement)
    except OSError:
        return None


def client_result(cluster: InstanceRecord) -> ClientResult:
    """Summarize the client's log, and compare it with the rows on the primary."""
    writes = read_writes(cluster)
    acknowledged = [write for write in writes if write.is_acknowledged]
    is_running = any(process.node == _CLIENT and is_alive(process) for process in cluster.processes)
    outage = 0.0
    failing_since = None
    lost: list[int] | None = []
    if acknowledged:
        end = time.time() if is_running else writes[-1].ended
        outage = longest_outage(writes, writes[0].ended, end)
        lost = lost_writes(cluster, writes)
        if not writes[-1].is_acknowledged:
            failing_since = acknowledged[-1].ended
    return ClientResult(
        address=virtual_address(cluster),
        running=is_running,
        acknowledged=len(acknowledged),
        failed=len(writes) - len(acknowledged),
        longest_outage_s=round(outage, 1),
        failing_since=failing_since,
        lost=None if lost is None else len(lost),
    )
