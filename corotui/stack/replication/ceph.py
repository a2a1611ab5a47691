"""Asks Ceph whether it keeps serving I/O without the daemons of one Proxmox VE node.

Unlike `ceph health`, `ok-to-stop` ignores flags such as noout, and knows the min_size of each pool.
"""

from collections.abc import Collection, Mapping

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection
from corotui.ssh.shell import Shell

_KINDS = ("mon", "osd", "mds")
# Ceph's configuration and key are in /etc/pve. All OSDs are in one query, because they stop together.
_QUERY = FramedScript(
    r"""
list_units() {
    units=
    [ -d /var/lib/ceph ] || return 0
    units=$(limit 10 systemctl list-units --plain --full --no-legend --state=active,activating,reloading \
        'ceph-*@*.service') && printf '%s\n' "$units"
}
section units list_units
shift
for kind in "$@"; do
    names=$(printf '%s\n' "$units" | sed -n "s/^ *ceph-$kind@\([^ ]*\)\.service .*/\1/p")
    [ -z "$names" ] || section "$kind" pve_limit 20 ceph --connect-timeout 10 "$kind" ok-to-stop $names
done
""",
    name="ceph",
    topic=Topic.DATA,
    seconds=80.0,
)
_REFUSAL = regex(r"Error E(?:BUSY|AGAIN): (.+)")
_MAX_REASON = 200  # characters


@dataclass(frozen=True, slots=True)
class CephAnswer:
    """Whether Ceph can do without a node."""

    has_daemons: bool
    obstacles: Mapping[str, str]
    """A clause for each kind of daemon, such as "osd", that may not stop or whose query has failed."""

    def describe(self, ignored: Collection[str] = ()) -> str:
        """Return the obstacles except those of the ignored kinds, or ""."""
        return "; ".join(dict.fromkeys(text for kind, text in self.obstacles.items() if kind not in ignored))


async def query_ceph(shell: Shell) -> CephAnswer:
    """Return the answer for the daemons that run on a node. Raises the errors of `FramedScript.run`."""
    return parse_ceph(await _QUERY.run(shell, *_KINDS, purpose=Purpose.POLL))


def parse_ceph(sections: Mapping[str, OutputSection]) -> CephAnswer:
    units = sections.get("units", MISSING_SECTION)
    if not units.is_complete or units.exit_code != 0:
        return CephAnswer(False, dict.fromkeys(_KINDS, "systemd did not list the Ceph daemons"))
    running = [kind for kind in _KINDS if f"ceph-{kind}@" in units.text]
    obstacles = {}
    for kind in running:
        output = sections.get(kind, MISSING_SECTION)
        if output.exit_code != 0:
            obstacles[kind] = f"`ceph {kind} ok-to-stop` {_describe_failure(output)}"
    return CephAnswer(bool(running), obstacles)


def _describe_failure(output: OutputSection) -> str:
    if not output.is_complete:
        return "did not finish"
    if refusal := _REFUSAL.search(output.text):
        return f'reports "{excerpt(refusal[1], _MAX_REASON)}"'
    reason = output.text.strip().rpartition("\n")[2] or f"exit status {output.exit_code}"
    return f"failed ({excerpt(reason, _MAX_REASON)})"
