"""The TCP ports on which a node with Pacemaker listens. Reports store the fields by name."""

import re

from corotui.classes import dataclass
from corotui.cluster.text import one_line
from corotui.patterns import regex
from corotui.stack.pacemaker.resource_config import ResourceConfig

LISTENERS_SECTION = r"""
# Of a process's environment, which holds its agent's passwords, only the name of the resource is printed.
listeners() {
    [ -d /var/lib/pacemaker ] || return 125
    sockets=$(answer_of 4 ss -tlnp | head -n 200)
    printf '%s\n' "$sockets"
    for pid in $(printf '%s\n' "$sockets" | sed -n 's/.*,pid=\([0-9]*\),.*/\1/p'); do
        set -- "$@" "/proc/$pid/cgroup" "/proc/$pid/environ"
    done
    accepting "1 2" limit 3 grep -sazoHE '^OCF_RESOURCE_INSTANCE=[[:alnum:]_.-]+|\.slice/[^/[:space:]]+\.service' \
        /dev/null "$@" | tr '\0' '\n'
}
section listeners listeners
"""
_SOCKET = regex(r'^LISTEN +\d+ +\d+ +(\S+):(\d{1,5}) .*\("([^"]{0,64})",pid=(\d{1,10}),', re.MULTILINE)
_UNIT = regex(r"^/proc/(\d+)/cgroup:\.slice/(\S+)", re.MULTILINE)
_RESOURCE = regex(r"^/proc/(\d+)/environ:OCF_RESOURCE_INSTANCE=(\S+)", re.MULTILINE)
PACEMAKER_UNIT = "pacemaker.service"


@dataclass(frozen=True, slots=True)
class TcpListener:
    """A listening socket and its process."""

    address: str
    port: int
    process: str
    pid: int
    unit: str = ""
    resource: str = ""
    """The resource whose agent has started the process, if its environment still shows that."""

    @property
    def is_local(self) -> bool:
        return self.address.removeprefix("::ffff:").startswith("127.") or self.address == "::1"

    def belongs_to(self, resource: str, config: ResourceConfig) -> bool:
        if config.unit:
            return self.unit == config.unit
        if self.resource:
            return self.resource == resource
        # nginx and Redis overwrite their environment with their process title.
        return self.unit == PACEMAKER_UNIT and self.process.partition("-")[0] == config.program


def parse_listeners(text: str) -> tuple[TcpListener, ...]:
    """Return the sockets whose processes are visible."""
    units = dict(_UNIT.findall(text))
    resources = dict(_RESOURCE.findall(text))
    listeners = []
    for address, port, process, pid in _SOCKET.findall(text):
        owners = (units.get(pid, ""), resources.get(pid, ""))
        listeners.append(TcpListener(address.strip("[]"), int(port), one_line(process), int(pid), *owners))
    return tuple(listeners)
