"""Findings from the output of `systemctl status` and `systemctl show`. No I/O."""

from collections.abc import Iterator
from typing import NamedTuple

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.subject import Part, Role
from corotui.diagnosis.doctor.saved.subjects import NEED_COROSYNC, on_host, unit_subject
from corotui.logs.messages.scope import names_stack_unit
from corotui.logs.pasted.parts import PartKind, TextPart
from corotui.patterns import regex

_STATUS = regex(r"(?s)([\w@.-]+\.service).*?Loaded: (\S+)([^\n]*).*?Active: (\w+)(?: \(([\w-]+))?")
_UNIT_NAME = regex(r"[\w@.-]+\.service")


class UnitState(NamedTuple):
    """What systemd shows of a unit."""

    name: str
    load_state: str
    active_state: str
    is_restarting: bool
    is_disabled: bool


def read_unit(part: TextPart) -> UnitState | None:
    """Return the state in an output, or None if it lacks the name or the state of the unit."""
    if part.kind is PartKind.UNIT:
        match = _STATUS.search(part.text)
        if match is None:
            return None
        return UnitState(match[1], match[2], match[4], match[5] == "auto-restart", "service; disabled" in match[3])
    values = dict(line.strip().partition("=")[::2] for line in part.lines)
    if not _UNIT_NAME.fullmatch(values.get("Id", "")) or "ActiveState" not in values:
        return None
    return UnitState(
        values["Id"],
        values.get("LoadState", "loaded"),
        values["ActiveState"],
        values.get("SubState") == "auto-restart",
        values.get("UnitFileState") == "disabled",
    )


def unit_findings(unit: UnitState, host: str) -> Iterator[Finding]:
    """Yield `unit-down` for a unit that has failed, or that the cluster needs and that is not running."""
    if unit.is_restarting:
        what = f"{unit.name} has ended, and systemd is restarting it"
    elif unit.active_state == "failed":
        what = f"{unit.name} has failed"
    elif unit.active_state == "inactive" and (unit.load_state != "loaded" or names_stack_unit(unit.name)):
        what = f"{unit.name} is not running"
    else:
        return  # the unit of a resource is rightly inactive on all other nodes
    manual = f"Run `{command('journalctl', '-b', '-u', unit.name)}` to see why, and then start the unit."
    if unit.load_state != "loaded":
        what += f", and its unit file is {unit.load_state}"
    elif unit.active_state == "inactive" and unit.is_disabled:
        what += ", and is disabled"
        manual += f" If it should start at each boot, run `{command('systemctl', 'enable', '--now', unit.name)}`."
    subject = unit_subject(unit.name.removesuffix(".service"), host)
    yield Finding(
        Severity.WARNING,
        "unit-down",
        f"{what}.",
        node=host or None,
        remedies=(Remedy("check the unit", manual=manual),),
        about=(subject,),
        breaks=on_host(host, *NEED_COROSYNC) if subject.part is Part.COROSYNC else (),
        role=Role.PROBLEM,
        basis=REPORTED,
    )
