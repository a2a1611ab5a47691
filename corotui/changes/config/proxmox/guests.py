"""Reads what is needed to empty a Proxmox VE node: the state of HA, and the guests that run there."""

import re
from collections.abc import Callable, Mapping

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.text import lines_of, one_line
from corotui.errors import WorkError
from corotui.monitor.proxmox.ha import HaGuest, HaStatus, fetch_ha
from corotui.patterns import regex
from corotui.resets.proxmox import ProxmoxHa, fetch_proxmox
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, RemoteScript
from corotui.ssh.shell import Shell

_FAILED = ("error", "fence", "recovery")
_MOVING = ("migrate", "relocate", "request_start_balance")
_PASSING = (*_MOVING, "request_start", "request_stop", "freeze")
_KNOWN = ("started", "stopped", *_PASSING, *_FAILED)
_GUEST_LINE = regex(r"\s*\d+\s", re.ASCII)
# The name of a virtual machine can be "VM 100", so its status is counted from the end of the line.
_VM = regex(r"\s*(\d{1,9}) .* ([a-z-]+) +[\d.]+ +[\d.]+ +\d+ *", re.ASCII)
_CONTAINER = regex(r"(\d{1,9}) +([a-z]+)(?: .*)?", re.ASCII)

_GUESTS = FramedScript(
    "section qm pve_limit 60 qm list\nsection pct pve_limit 60 pct list\n", name="guests", seconds=130.0
)
_QUEUE = RemoteScript("pve_file 2 /etc/pve/ha/crm_commands\n", name="ha-queue", reuse_shell=True)


@dataclass(frozen=True, slots=True)
class HaView:
    """Proxmox HA as one node sees it. Guests have their service IDs, such as "vm:101"."""

    node: ProxmoxHa
    status: HaStatus

    @property
    def has_guests(self) -> bool:
        """True if HA manages any guest in the cluster."""
        return bool(self.status.guests)

    @property
    def local(self) -> tuple[str, ...]:
        """The guests that maintenance mode has to move off this node. Stopped guests stay."""
        own = [guest for guest in self.status.guests if guest.node == self.node.name]
        return tuple(guest.name for guest in own if guest.state != "stopped")

    @property
    def moving(self) -> tuple[HaGuest, ...]:
        """The guests that are migrating anywhere in the cluster."""
        return tuple(guest for guest in self.status.guests if guest.state in _MOVING)

    def describe_failed(self) -> str:
        """Return a clause about the guests that HA has given up or is recovering, or ""."""
        return _describe_states([guest for guest in self.status.guests if guest.state in _FAILED])

    def describe_unknown(self) -> str:
        """Return a clause about the guests whose state or node corotui cannot interpret, or ""."""
        return _describe_states([guest for guest in self.status.guests if guest.state not in _KNOWN or not guest.node])

    def describe_unsettled(self, expected: tuple[str, ...] = ()) -> str:
        """Return a clause about the guests that neither run nor are stopped, or "". The `expected` guests must run."""
        if not self.status.is_current:
            return "HA has no active master"
        unsettled = []
        for guest in self.status.guests:
            is_at_rest = guest.state == "stopped" and guest.name not in expected
            if not is_at_rest and not guest.is_running:
                unsettled.append(guest)
        return _describe_states(unsettled)


def _describe_states(guests: list[HaGuest]) -> str:
    if not guests:
        return ""
    items = []
    for guest in guests:
        state = "starting" if guest.state == "started" else guest.state  # as in `ha-manager status`
        items.append(f"{guest.name} in the state {state or 'unknown'}")
    return f"HA has {format_list(items, most=MAX_NAMES)}"


def list_guests(names: tuple[str, ...] | list[str]) -> str:
    """Return the first guests for a message."""
    return format_list(names, most=MAX_NAMES)


def containers_of(guests: tuple[str, ...]) -> tuple[str, ...]:
    """Return the guests that cannot migrate live. HA stops them, and starts them on the other node."""
    return tuple(name for name in guests if not name.startswith("vm:"))


async def read_ha(shell: Shell) -> HaView:
    """Return the state of HA. Raises WorkError if it is unknown, and the errors of `Shell.run`."""
    status = await fetch_ha(shell, Purpose.POLL)
    node = await fetch_proxmox(shell, Purpose.POLL)
    is_unread = not status.is_current and not status.guests
    if node is None or not node.is_readable or is_unread:
        raise WorkError("The status files of HA in /etc/pve cannot be read", node=shell.node, changed="")
    return HaView(node, status)


async def has_queued_request(shell: Shell, name: str) -> bool:
    """True unless the HA master has taken all requests for this node's maintenance. Raises errors of `Shell.run`."""
    result = (await _QUEUE.query(shell, Topic.PROXMOX, purpose=Purpose.POLL)).output
    return not result.ok or any(line.endswith(f"node-maintenance {name}") for line in lines_of(result.text))


async def read_running_guests(shell: Shell) -> tuple[str, ...]:
    """Return the guests that run on a node. Raises WorkError if they are unknown, and the errors of `Shell.run`."""
    return parse_running_guests(await _GUESTS.run(shell, purpose=Purpose.POLL), shell.node)


def parse_running_guests(sections: Mapping[str, OutputSection], node: str) -> tuple[str, ...]:
    """Parse `qm list` and `pct list`, which print nothing on a node without guests. Raises WorkError."""
    machines = _running("qm", sections, _VM.fullmatch, node)
    containers = _running("pct", sections, _CONTAINER.fullmatch, node)
    return (*(f"vm:{number}" for number in machines), *(f"ct:{number}" for number in containers))


def _running(
    tool: str, sections: Mapping[str, OutputSection], parse: Callable[[str], re.Match[str] | None], node: str
) -> list[str]:
    output = sections.get(tool, MISSING_SECTION)
    if not output.is_complete:
        raise WorkError(f"`{tool} list` did not finish", node=node, changed="")
    if output.exit_code != 0:
        raise WorkError(f"`{tool} list` failed ({one_line(output.text.strip(), limit=200)})", node=node, changed="")
    numbers = []
    for line in lines_of(output.text):
        if not _GUEST_LINE.match(line):
            continue  # the heading, or a warning about a guest's configuration
        match = parse(line)
        if match is None:
            raise WorkError(
                f"`{tool} list` printed an unknown line ({one_line(line, limit=200)})", node=node, changed=""
            )
        if match[2] != "stopped":
            numbers.append(match[1])
    return numbers
