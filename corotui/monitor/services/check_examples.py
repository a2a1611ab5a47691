"""Proposes a check for a service. The manual's page "checks" has the same examples. Pure."""

from corotui.classes import dataclass
from corotui.conf.host import parse_address
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.services import PacemakerService


@dataclass(frozen=True, slots=True)
class CheckExample:
    check: str
    note: str
    """What the example does, and what it needs."""


# The databases get a write, because a read also succeeds under a read lock, and in a read-only database.
POSTGRESQL = CheckExample(
    # Unlike runuser, setpriv does not log a session each time.
    "setpriv --reuid postgres --regid postgres --clear-groups psql -Xq -c 'SET client_min_messages = error; "
    "CREATE TABLE IF NOT EXISTS corotui_check AS SELECT now() AS at; UPDATE corotui_check SET at = now()'",
    "The example creates a table with one row in the database postgres, and updates that row.",
)
MARIADB = CheckExample(
    "mariadb --defaults-file=/root/check.cnf -e 'REPLACE corotui.t VALUES (1, NOW())'",
    "The example writes one row. First create its user, table and password file; see `corotui man checks`.",
)
REDIS = CheckExample("redis-cli -e SET corotui:check 1", "The example writes one key.")
_DATABASES = {
    POSTGRESQL: ("pgsql", "postgres"),
    MARIADB: ("mysql", "mariadb", "galera"),
    REDIS: ("redis",),
}


def example_for(service: PacemakerService, cib: Cib | None) -> CheckExample:
    """Return the example for the service's database, or else an HTTP request to its address."""
    agents = " ".join(resource.agent for resource in service.resources).lower()
    for example, words in _DATABASES.items():
        if any(word in agents for word in words):
            return example
    note = "The example is an HTTP request. For another protocol, enter a command that uses the service."
    return CheckExample(f"http://{_host(service, cib or Cib())}/", note)


def _host(service: PacemakerService, cib: Cib) -> str:
    for resource in service.resources:
        address = parse_address(cib.config(resource.name).parameters.get("ip", ""))
        if address is not None and traits_of(resource.agent).is_address:
            return f"[{address}]" if address.version == 6 else str(address)
    return "localhost"
