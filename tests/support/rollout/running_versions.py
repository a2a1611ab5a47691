"""Makes the daemons of fake machines report a config_version, which a reload updates on all of them."""

from collections.abc import Mapping

from corotui.conf.document import config_version, parse
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, on_node

_RELOAD = """\
[ "$1" = -R ] || exit 0
for root in "$ROOT"/../node?; do
  [ -e "$root/ignores-reload" ] || cp "$root/etc/corosync/corosync.conf" "$root/running"
done"""
_VERSION = "$(sed -n 's/.*config_version: //p' \"$ROOT/running\")"


class RunningVersions:
    """All other settings are those of `CONF`. A machine with the file `ignores-reload` keeps its version."""

    def __init__(self, machines: Mapping[str, Machine]) -> None:
        self._machines = machines
        for name, machine in machines.items():
            cmap = {**on_node(name, CONF, CONF).cmap, "totem.config_version": _VERSION}
            lines = "".join(f"{key} (str) = {value}\n" for key, value in cmap.items())
            machine.install("corosync-cmapctl", f'[ -e "$ROOT/running" ] || exit 1\ncat <<END\n{lines}END')
            machine.install("corosync-cfgtool", _RELOAD)

    def all(self) -> set[int | None]:
        """Return the distinct versions that the daemons run."""
        return {config_version(parse((machine.root / "running").read_bytes())) for machine in self._machines.values()}
