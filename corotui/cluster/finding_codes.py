"""What each finding code means, and how the doctor treats it. `findings.toml` has one row for each."""

import tomllib
from collections.abc import Iterable, Mapping
from enum import IntEnum, auto
from functools import cache
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.subject import Part
from corotui.manual import page_topic

_PAGES_BY_FIRST_WORD = {
    "conf": "corosync-conf",
    "dlm": "resets",
    "fence": "fence-devices",
    "pacemaker": "pacemaker",
    "pmxcfs": "proxmox",
    "qdevice": "quorum-device",
    "qnetd": "quorum-device",
    "sbd": "resets",
}
"""For the diagnostics of corosync.conf and the log messages, which are findings too, but have tables of their own."""


class Urgency(IntEnum):
    """The order in which the doctor offers steps, the most urgent first."""

    HARM = auto()
    """Further damage is being done."""
    SPACE = auto()
    """No other repair works on a full disk."""
    RECOVERY = auto()
    """The nodes should start together, so all of them are prepared first."""
    DEAD_NODE = auto()
    """A step that declares nodes dead has this urgency, whatever its code is."""
    SPLIT = auto()
    """The missing nodes may be running. Other errors, such as a failed fencing, are then only its effects."""
    ERROR = auto()
    """Also the steps that bring a standby back in seconds, which is better than to give up synchronous replication."""
    UNEXPLAINED_OUTAGE = auto()
    """Any other error may be its cause. It applies only to an error that is not certain."""
    SPARE_VOTE = auto()
    """The quorum device has failed, but the nodes have quorum without it."""
    MISSING_NODES = auto()
    """The cluster waits for nodes that only physical work can bring back."""
    PROTECTION = auto()
    """A node must be prepared before it comes back."""
    WRITES = auto()
    COPY = auto()
    POWER = auto()
    WARNING = auto()
    FENCE_DEVICE = auto()
    """After the power, because the BMC of a dead machine returns with it."""
    LEFTOVER = auto()
    QUORUM_DEVICE = auto()
    """Only while quorum is forced, because corosync-qdevice exits if it reaches qnetd while a node has extra votes."""


@dataclass(frozen=True, slots=True)
class CodeRow:
    """One row of `findings.toml`, which describes the fields."""

    part: Part
    urgency: Urgency | None
    page: str
    means: str


@cache
def code_rows() -> Mapping[str, CodeRow]:
    """Return the row of each finding code, in alphabetical order."""
    table = tomllib.loads(Path(__file__).with_name("findings.toml").read_text("utf-8"))
    rows = {}
    for code, row in table.items():
        urgency = Urgency[_member_name(row["urgency"])] if "urgency" in row else None
        rows[code] = CodeRow(Part[_member_name(row["part"])], urgency, row["page"], row["means"])
    return rows


def _member_name(word: str) -> str:
    return word.upper().replace("-", "_")


def row_of(code: str) -> CodeRow:
    """Return the row of a code. Nothing depends on a code without one, such as that of a log message."""
    row = code_rows().get(code)
    if row is not None:
        return row
    page = _PAGES_BY_FIRST_WORD.get(code.partition("-")[0], "troubleshooting")
    return CodeRow(Part.OTHER, None, page, "")


def part_of(code: str) -> Part:
    """Return the part that a finding with this code is about, unless its check names another one."""
    return row_of(code).part


def manual_hint(codes: Iterable[str]) -> str:
    """Return one line with the commands that show the first two pages for these finding codes."""
    pages = list(dict.fromkeys(row_of(code).page for code in codes))
    commands = [f"`corotui man {page_topic(page)}`" for page in pages[:2]]
    return f"See {' and '.join(commands)}."
