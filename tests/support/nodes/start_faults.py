"""Make corosync fail to start on a practice node."""

from collections.abc import Iterator
from contextlib import contextmanager

from corotui.practice import PracticeCluster
from tests.support.nodes.ring_setup import inside

_UNIT = "/run/systemd/system/corosync.service.d"


@contextmanager
def start_fails(practice: PracticeCluster, node: str, condition: str = "false") -> Iterator[None]:
    """Make corosync fail to start on a node during the context, unless the sh command `condition` succeeds."""
    drop_in = f'[Service]\nExecStartPre=/bin/sh -c "{condition}"\n'
    inside(practice, node, f"mkdir -p {_UNIT}; cat >{_UNIT}/fails.conf; systemctl daemon-reload", stdin=drop_in)
    try:
        yield
    finally:
        inside(practice, node, f"rm -r {_UNIT}; systemctl daemon-reload")
