"""Keeps a simulation from starting an instance whose agent will refuse that, because its lock file exists."""

import asyncio
import time
from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.engine.predict.assumptions import Instance
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scenario import Scenario, with_scenario
from corotui.stack.replication.stored import DataState, StoredData, databases_of, query_stored, read_copies


@dataclass(frozen=True, slots=True)
class LockedInstances:
    """The stopped instances that have a lock file."""

    copies: tuple[StoredData, ...] = ()

    @property
    def instances(self) -> frozenset[Instance]:
        return frozenset((data.database.resource, data.node) for data in self.copies)

    @property
    def warnings(self) -> tuple[str, ...]:
        return tuple(
            f"{data.database.resource} cannot start on {data.node} while {data.database.lock_file} exists. "
            "Run `corotui doctor`, which prints the repair."
            for data in self.copies
        )


NOT_LOCKED = LockedInstances()


async def without_locked_starts(
    cib: CibCopy, shells: Shells, names: Mapping[str, str]
) -> tuple[LockedInstances, CibCopy]:
    """Return the locked instances, and the CIB with a ban for each. `names` has Pacemaker's name for each node.

    A cluster whose agents have no lock file needs no query. A running primary always has the file.
    """
    databases = [database for database in databases_of(cib.config) if database.lock_file]
    copies = read_copies(await query_stored(shells, databases, names))
    locked = [data for data in copies if data.is_locked and data.state is not DataState.RUNNING]
    if not locked:
        return NOT_LOCKED, cib
    scenario = Scenario(unstartable=tuple((data.database.clone, data.node) for data in locked))
    return LockedInstances(tuple(locked)), await asyncio.to_thread(with_scenario, cib, scenario, time.time())
