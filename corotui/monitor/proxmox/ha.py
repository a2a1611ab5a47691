"""The guests that Proxmox VE's HA manager runs, read from its status file."""

import time
from collections.abc import Mapping
from dataclasses import field
from itertools import islice

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line, parse_int
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts.pmxcfs import as_object, load_json

MASTER_IDLE_AFTER = 30
"""Seconds without an update of manager_status after which `ha-manager status` no longer calls the master active."""
_MAX_GUESTS = 10_000
_LIMIT = 4 << 20  # bytes

_SCRIPT = FramedScript(
    """\
section now answer_of 2 date +%s
section manager pve_file 2 /etc/pve/ha/manager_status
""",
    name="proxmox-ha",
    topic=Topic.PROXMOX,
    checks_basics=False,
    limit=_LIMIT,
    section_limit=_LIMIT,
    reuse_shell=True,
)


@dataclass(frozen=True, slots=True)
class HaGuest:
    """A virtual machine or container that HA manages."""

    name: str
    """The service ID, such as "vm:101"."""
    node: str
    state: str
    """The manager's own word, such as started, migrate, fence or error."""
    is_running: bool = False
    """True if the state is started, and the node has confirmed the start."""
    request: str = field(default="", compare=False)
    """The ID of the manager's last request to the node. Each attempt of a migration has a new one."""


@dataclass(frozen=True, slots=True)
class HaStatus:
    """The HA manager's view of its guests."""

    taken_at: float
    """The time of the query, in Unix seconds by this machine's clock."""
    guests: tuple[HaGuest, ...] = ()
    master: str = ""
    is_current: bool = True
    """False if the status could not be read, or if no manager keeps the states of the guests up to date."""


async def fetch_ha(shell: Shell, purpose: Purpose = Purpose.WORK) -> HaStatus:
    """Return the HA status from a node. Raises the errors of `FramedScript.run`."""
    return parse_ha(await _SCRIPT.run(shell, purpose=purpose), time.time())


def parse_ha(sections: Mapping[str, OutputSection], now: float) -> HaStatus:
    """Parse the output of the query. A cluster that has never used HA has no status file. Never raises."""
    output = sections.get("manager", MISSING_SECTION)
    document = load_json(output.text.strip() or "{}")
    if output.exit_code != 0 or not output.is_complete or not isinstance(document, dict):
        return HaStatus(now, is_current=False)
    guests = []
    for name, value in islice(as_object(document.get("service_status")).items(), _MAX_GUESTS):
        fields = as_object(value)
        state = _word(fields.get("state"))
        is_running = state == "started" and bool(fields.get("running"))
        guests.append(HaGuest(_word(name), _word(fields.get("node")), state, is_running, _word(fields.get("uid"))))
    node_time = parse_int(text_seen(sections, "now").strip())
    written = document.get("timestamp")
    is_recent = node_time is not None and isinstance(written, int) and node_time - written <= MASTER_IDLE_AFTER
    guests.sort(key=lambda guest: guest.name)
    return HaStatus(now, tuple(guests), _word(document.get("master_node")), is_current=is_recent or not guests)


def _word(value: object) -> str:
    return one_line(value, limit=MAX_NAME) if isinstance(value, str) else ""
