"""Tells a running monitor which nodes a change is adding, so that they raise no alarm and get their names."""

from contextlib import suppress

from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.monitor.expected import ExpectedRing, with_joining_nodes


class AdditionWatch:
    """Compares the cluster directory with what a monitor has expected since its start.

    A change writes the directory before it touches a node, whichever process runs it. The monitor starts again with the
    new files only when the change has ended.
    """

    def __init__(self, directory: Directory, expected: ExpectedRing, conf: bytes | None) -> None:
        self._directory = directory
        self._initial = expected
        self._initial_conf = conf
        self._files: object = None
        self._current = expected

    def expected(self) -> ExpectedRing:
        """Return the expected state, with the nodes that the directory has gained as joining nodes."""
        with suppress(CorotuiError):  # the console reports files that cannot be read
            conf = self._directory.read_conf()
            files = (self._directory.read_cluster_toml(), conf)
            if files != self._files:
                self._files = files
                nodes = self._directory.read_cluster().nodes
                self._current = with_joining_nodes(self._initial, self._initial_conf, nodes, conf)
        return self._current
