"""Fake machines with Pacemaker, SBD, DLM and a quorum device. No daemon is real, and no watchdog is ever opened."""

from pathlib import Path

from tests.support.fake_shell import Reply, Request
from tests.support.rollout.machines import CRM_MON, Machine

# The files units/NAME.enabled and units/NAME.active hold the state of every unit but corosync.
_SYSTEMCTL = """
[ "$1" != -q ] || shift
state=$ROOT/units/$2
case $2 in
pacemaker | sbd | dlm | corosync-qdevice | lvmlockd | lvmlocks | hawk)
  boot=disabled now=inactive
  [ ! -e "$state.enabled" ] || boot=enabled
  [ ! -e "$state.active" ] || now=active
  case $1 in
  is-enabled) echo $boot; [ $boot = enabled ]; exit ;;
  is-active) echo $now; exit ;;
  show) printf 'ActiveState=%s\\nUnitFileState=%s\\n' $now $boot; exit ;;
  esac
  [ ! -e "$state.fails-to-$1" ] || exit 1
  case $1 in
  enable) touch "$state.enabled" ;;
  disable) rm -f "$state.enabled" ;;
  start) touch "$state.active" ;;
  stop) rm -f "$state.active" ;;
  esac
  if [ "$2" != pacemaker ]; then echo "$*" >>"$ROOT/systemctl.log"; exit; fi
  [ "$1" != start ] || [ -e "$ROOT/var/lib/pacemaker/cib/cib.xml" ] ||
    echo received >"$ROOT/var/lib/pacemaker/cib/cib.xml"
  ;;
corosync) [ "$1" != stop ] || rm -f "$ROOT"/units/*.active ;;
esac
exec systemctl-corosync "$@"
"""


class StackMachine(Machine):
    """A fake machine on which the Pacemaker package is installed, and units can be enabled and started."""

    def __init__(self, node: str, root: Path) -> None:
        super().__init__(node, root)
        (root / "bin/systemctl").rename(root / "bin/systemctl-corosync")
        self.install("systemctl", _SYSTEMCTL)
        self.install("pacemakerd", "")
        self.install("crm_node", f"echo {node}")
        self.install("crm_mon", CRM_MON.format(name=node))
        for folder in ("units", "etc/pacemaker", "etc/default", "etc/systemd/system", "var/lib/pacemaker/cib"):
            (root / folder).mkdir(parents=True, exist_ok=True)

    def _write(self, request: Request) -> Reply:
        """Replace the file as `Shell.put` does, which leaves other hard links to it unchanged."""
        Path(self._local(request.path)).unlink(missing_ok=True)
        return super()._write(request)

    def path(self, path: str) -> Path:
        """Return the local path of a file on the machine."""
        return self.root / path.lstrip("/")

    def create(self, path: str, text: str = "", mode: int = 0o644) -> None:
        """Write a file on the machine, and create its directory."""
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)
        self.path(path).chmod(mode)

    def set_unit(self, unit: str, *states: str) -> None:
        """Mark a unit as "enabled", "active", or "fails-to-start"."""
        for state in states:
            self.write(f"units/{unit}.{state}")

    @property
    def units(self) -> set[str]:
        """The states of the units, such as "sbd.enabled"."""
        return {path.name for path in (self.root / "units").iterdir() if "fails" not in path.name}
