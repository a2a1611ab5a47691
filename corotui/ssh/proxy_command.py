"""Runs the ProxyCommand of an ssh configuration so that its error messages can be read."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from corotui.classes import dataclass
from corotui.cluster.phrasing import last_part
from corotui.cluster.redaction import redact
from corotui.cluster.text import bounded_text, one_line

# asyncssh treats the stderr of its process as part of the connection, and closes the connection when it ends. The
# messages therefore go to a file, which loses its name before the command starts.
_WRAPPER = 'log=$1; shift; { [ "$log" = /dev/null ] || rm -f -- "$log"; "$@"; } 2>>"$log"; exit $?'
_MAX_BYTES = 64 << 10


@dataclass(frozen=True, slots=True)
class ProxyCommand:
    """One run of a ProxyCommand."""

    words: list[str] | None = None
    """The value for asyncssh. None if the target has no ProxyCommand."""
    descriptor: int | None = None

    def messages(self) -> str:
        """Return the end of what the command has printed to stderr, as one line."""
        if self.descriptor is None:
            return ""
        text = redact(bounded_text(os.pread(self.descriptor, _MAX_BYTES, 0)))
        return one_line(last_part(" ".join(text.split()), 400), limit=400)


@contextmanager
def proxy_command(line: str) -> Iterator[ProxyCommand]:
    """Prepare a ProxyCommand for one handshake. `line` may be empty."""
    if not line:
        yield ProxyCommand()
        return
    with ExitStack() as stack:
        descriptor = None
        path = os.devnull
        with suppress(OSError):  # a full disk must not prevent the connection
            descriptor, path = tempfile.mkstemp(prefix="corotui-proxy-")
            stack.callback(os.close, descriptor)
            stack.callback(_remove, path)
        shell = os.environ.get("SHELL") or "/bin/sh"
        yield ProxyCommand(["/bin/sh", "-c", _WRAPPER, "sh", path, shell, "-c", f"exec {line}"], descriptor)


def _remove(path: str) -> None:
    with suppress(FileNotFoundError):
        os.unlink(path)  # noqa: PTH108 - the path is a string
