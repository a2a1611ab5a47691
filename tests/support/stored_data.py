"""What stored.sh has printed for real instances. "promoted" is the standby of "crashed-primary" after its promotion."""

import json
from dataclasses import replace
from pathlib import Path

from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.replication.stored import Database, StoredData, parse_stored
from tests.support import cibs

OUTPUTS: dict[str, str] = json.loads((Path(__file__).parents[1] / "fixtures/replication/stored.json").read_text())
PLAIN_LAYOUT = "entry: PG_VERSION\nentry: base\nentry: pg_wal\nentry: postgresql.conf\nfree: 12313096\nsize: 22716"
PAF = Database("db", "db-clone", "postgres", "/usr/bin", "/srv/data", "/srv/data")
PGSQL = replace(PAF, lock_file="/var/lib/pgsql/tmp/PGSQL.lock")


def stored(name: str, node: str = "node1", database: Database = PAF, more: str = "") -> StoredData:
    return parse_stored(database, node, f"{OUTPUTS[name]}\n{more}")


def paf_cib(*scores: int):
    return CibCopy(cibs.cib(cibs.PAF, nodes=len(scores), attributes=cibs.scores(*scores)).encode()).config
