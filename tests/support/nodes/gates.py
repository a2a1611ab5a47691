"""Block a program on a practice node until the test releases it, so that tests do not depend on timing."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum

from corotui.practice import PracticeCluster
from tests.support.nodes.ring_setup import inside

_GATE = "/run/corotui-gate"
_WAIT = f"while [ -e {_GATE} ]; do sleep 0.1; done"


class Gated(Enum):
    """A program that can be blocked. The value is a pair of scripts that install and remove the block."""

    COMPILE = (
        f"""cat >/usr/local/bin/make <<'END'
#!/bin/sh
case $1 in -j*) {_WAIT} ;; esac
exec /usr/bin/make "$@"
END
chmod 755 /usr/local/bin/make""",
        "rm -f /usr/local/bin/make",
    )
    """Blocks `make -j`, but not the calls of make by configure."""

    INSTALL = (
        f"""echo 'DPkg::Pre-Invoke {{ "{_WAIT}"; }};' >/etc/apt/apt.conf.d/zz-corotui-gate""",
        "rm -f /etc/apt/apt.conf.d/zz-corotui-gate",
    )
    """Blocks apt before it calls dpkg. A simulation is not blocked."""

    CONFIG_TEST = (
        f"""mv /usr/sbin/corosync /usr/sbin/corosync.real
cat >/usr/sbin/corosync <<'END'
#!/bin/sh
[ "$1" != -t ] || {_WAIT}
exec /usr/sbin/corosync.real "$@"
END
chmod 755 /usr/sbin/corosync""",
        "[ ! -e /usr/sbin/corosync.real ] || mv /usr/sbin/corosync.real /usr/sbin/corosync",
    )
    """Blocks `corosync -t`."""


@contextmanager
def gate(practice: PracticeCluster, node: str, gated: Gated) -> Iterator[Callable[[], None]]:
    """Block a program on a node for the duration of the context. Yield a function that releases it earlier."""
    install, remove = gated.value

    def open_gate() -> None:
        inside(practice, node, f"rm -f {_GATE}")

    inside(practice, node, f"touch {_GATE}\n{install}")
    try:
        yield open_gate
    finally:
        inside(practice, node, f"rm -f {_GATE}\n{remove}")
