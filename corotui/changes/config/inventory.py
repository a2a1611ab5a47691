"""Queries the services, files and devices that a new node needs besides corosync. Changes nothing.

The same queries run on the members and on the new node, so that the planner can compare them.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from corotui.changes.config.node_secrets import DEVICE_DATABASE, NODE_SECRETS
from corotui.classes import dataclass
from corotui.cluster.text import lines_of
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORIES
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh import file_scripts
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, describe_limits, text_seen
from corotui.ssh.shell import Shell

SBD_SETTINGS = ("/etc/sysconfig/sbd", "/etc/default/sbd")
SBD_DROP_INS = "/etc/systemd/system/sbd.service.d"
DLM_SETTINGS = "/etc/dlm/dlm.conf"
OTHER_UNITS = ("lvmlockd", "lvmlocks", "hawk")
"""Cluster services that corotui does not set up."""
_UNITS = ("pacemaker", "sbd", "dlm", "corosync-qdevice", *OTHER_UNITS)
_FILES = (
    *SBD_SETTINGS,
    f"{SBD_DROP_INS}/*.conf",
    DLM_SETTINGS,
    *(pattern for secret in NODE_SECRETS for pattern in secret.shared),
)
_DIRECTORIES = (
    "/etc/pacemaker",
    "/etc/dlm",
    SBD_DROP_INS,
    "/etc/corosync/qdevice",
    "/etc/corosync/qdevice/net",
    DEVICE_DATABASE,
    *SECRET_DIRECTORIES,
)

_INVENTORY = FramedScript(
    f"""\
units() {{
  [ -d /run/systemd/system ] || return 0
  for unit in {" ".join(_UNITS)}; do
    boot=$(accepting any limit 5 systemctl is-enabled $unit)
    echo "$unit $boot/$(accepting "3 4" answer_of 5 systemctl is-active $unit)"
  done
}}
programs() {{
  for program in pacemakerd sbd dlm_controld corosync-qdevice pcs; do
    ! command -v $program >/dev/null || echo $program
  done
}}
files() {{
  for path in {" ".join(_FILES)}; do
    [ ! -f "$path" ] || {{ stat -L -c 'file %n %a %U %G' "$path" && print_sums "$path"; }}
  done
}}
missing() {{ for path in {" ".join(_DIRECTORIES)}; do [ -d $path ] || echo $path; done; }}
options() {{ cat /etc/sysconfig/pacemaker /etc/default/pacemaker | grep '^PCMK_' | sort; }}
section units units
section programs programs
section files files
section missing missing
section options options
""",
    name="inventory",
    seconds=45.0,
)

# The watchdog device is never opened, because that would arm it (Linux, Documentation/watchdog/watchdog-api.rst).
_CHECKS = FramedScript(
    """\
watchdog=$2 disks=$3 agents=$4
set -f
watchdog() {
  [ -n "$watchdog" ] && [ -c "$watchdog" ] || return 0
  echo present
  name=$(readlink -f "$watchdog")
  name=${name##*/}
  [ "$name" != watchdog ] || name=watchdog0
  [ "$(cat "/sys/class/watchdog/$name/state")" != active ] || echo busy
  [ "$(cat "/sys/class/watchdog/$name/identity")" = "Software Watchdog" ] || return 0
  grep -rqs '^softdog' /etc/modules /etc/modules-load.d /usr/lib/modules-load.d || echo temporary
}
disks() {
  for disk in $disks; do
    if header=$(accepting "any 127" limit 10 sbd -d "$disk" dump); then
      echo "$disk $(echo "$header" | sed -n 's/^UUID *: *//p')"
    fi
  done
}
has_unit() { [ "$(answer_of 5 systemctl show -p LoadState -- "$1")" = LoadState=loaded ]; }
has_agent() {
  name=${1##*:}
  case $1 in
  ocf:*) provider=${1#ocf:} && [ -x "/usr/lib/ocf/resource.d/${provider%:*}/$name" ] ;;
  stonith:*/*) [ -e "/usr/lib64/stonith/plugins/$name" ] || [ -e "/usr/lib/stonith/plugins/$name" ] ;;
  stonith:*) command -v "$name" >/dev/null ;;
  systemd:*) has_unit "$name" ;;
  *) [ -x "/etc/init.d/$name" ] || has_unit "$name" ;;
  esac
}
agents() { for agent in $agents; do ! has_agent "$agent" || echo "$agent"; done; }
section watchdog watchdog
section disks disks
section agents agents
""",
    name="new-node",
    seconds=60.0,
)

_UNIT = regex(r"(?m)^(\S+) ([a-z-]*)/([a-z-]*)$")
_FILE = regex(r"(?m)^file (/\S+) ([0-7]{3,4}) (\S+) (\S+)$")


@dataclass(frozen=True, slots=True)
class FileInfo:
    """The checksum, mode and owner of a file."""

    sha256: str
    mode: int = 0o644
    owner: str = "root"
    group: str = "root"


@dataclass(frozen=True, slots=True)
class Inventory:
    """The cluster software on one node, other than corosync."""

    enabled: frozenset[str] = frozenset()
    """The systemd units that start at boot."""
    active: frozenset[str] = frozenset()
    masked: frozenset[str] = frozenset()
    programs: frozenset[str] = frozenset()
    files: Mapping[str, FileInfo] = frozendict()
    missing_directories: tuple[str, ...] = ()
    pacemaker_options: frozenset[str] = frozenset()
    """The PCMK_ assignments in Pacemaker's environment file."""

    def uses(self, unit: str) -> bool:
        """True if a systemd unit is running or starts at boot."""
        return unit in self.enabled or unit in self.active


@dataclass(frozen=True, slots=True)
class Equipment:
    """The devices and agents that were found on a node, out of those that the cluster uses."""

    has_watchdog: bool = False
    watchdog_is_busy: bool = False
    """True if a process has the watchdog device open."""
    watchdog_is_temporary: bool = False
    """True if the watchdog is the softdog module and nothing loads the module at boot."""
    disks: Mapping[str, str] = frozendict()
    """The UUID in the header of each readable SBD disk. It is "" for a header that has no UUID."""
    agents: frozenset[str] = frozenset()


async def query_inventory(shell: Shell) -> Inventory:
    """Return the inventory of a node. Raises the errors of `Shell.run`, and WorkError if the output is incomplete."""
    sections = await _INVENTORY.run(shell)
    _require_complete(shell.node, sections, "options")
    return parse_inventory(sections)


async def query_equipment(shell: Shell, watchdog: str, disks: Sequence[str], agents: Sequence[str]) -> Equipment:
    """Check a watchdog device ("" for none), SBD disks and agents on a node. Raises like `query_inventory`."""
    sections = await _CHECKS.run(shell, watchdog, " ".join(disks), " ".join(agents))
    _require_complete(shell.node, sections, "agents")
    return parse_equipment(sections)


def _require_complete(node: str, sections: Mapping[str, OutputSection], last: str) -> None:
    hung, cut = describe_limits(sections)
    failed = dict.fromkeys(failure.full_clause for section in sections.values() for failure in section.failures)
    if hung or cut or failed or not sections.get(last, MISSING_SECTION).is_complete:
        reason = "; ".join((*hung, *cut) or failed) or "the output is incomplete"
        raise WorkError(
            f"Could not check the cluster services for a new node ({reason}).",
            node=node,
            next_step="Log in to the node and check why the command does not complete.",
        )


def parse_inventory(sections: Mapping[str, OutputSection]) -> Inventory:
    """Parse the output of the inventory script. Never raises: invalid output is treated as missing."""
    text = partial(text_seen, sections)
    units = _UNIT.findall(text("units"))
    sums = file_scripts.parse_sums(text("files"))
    return Inventory(
        enabled=frozenset(unit for unit, boot, _ in units if boot == "enabled"),
        active=frozenset(unit for unit, _, state in units if state in ("active", "activating")),
        masked=frozenset(unit for unit, boot, _ in units if boot == "masked"),
        programs=frozenset(text("programs").split()),
        files={
            path: FileInfo(sums[path], int(mode, 8), owner, group)
            for path, mode, owner, group in _FILE.findall(text("files"))
            if path in sums
        },
        missing_directories=tuple(path for path in _DIRECTORIES if path in text("missing").split()),
        pacemaker_options=frozenset(filter(None, lines_of(text("options")))),
    )


def parse_equipment(sections: Mapping[str, OutputSection]) -> Equipment:
    """Parse the output of the script that checks devices and agents. Never raises."""
    watchdog = text_seen(sections, "watchdog").split()
    headers = (line.partition(" ") for line in lines_of(text_seen(sections, "disks")) if line)
    return Equipment(
        has_watchdog="present" in watchdog,
        watchdog_is_busy="busy" in watchdog,
        watchdog_is_temporary="temporary" in watchdog,
        disks={disk: uuid.strip() for disk, _, uuid in headers},
        agents=frozenset(text_seen(sections, "agents").split()),
    )
