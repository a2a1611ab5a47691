"""The exception hierarchy. Every layer raises these errors; the console and the CLI print them.

    CorotuiError                      1   what failed, where, what was changed and what to do next
    ├── WorkError                     1   an operation started and failed
    │   ├── CommandError              1   a command exited with a nonzero status
    │   └── CommandStoppedError       1   corotui terminated a command
    │       ├── CommandTimeoutError   1   the command timed out
    │       └── OutputLimitError      1   the command exceeded the output limit
    ├── UsageError                    2   invalid arguments
    │   └── FileError                 2   an input file cannot be used; has the file, line and key
    ├── NodeUnreachableError          3   no usable connection; has the stage that failed
    │   └── AuthenticationError       3   the node or sudo rejected the credentials
    └── RefusedError                  4   corotui refused the operation; nothing was changed
        ├── HostKeyError              4   the host key has changed, or is unknown and was not accepted
        ├── PlanChangedError          4   files or nodes changed after the plan was approved
        ├── LockedError               4   another corotui process holds the cluster's lock
        └── UntrustedFileError        4   another user could control the content of a file

The number is the exit code of the CLI: 0 success, 1 failure, 2 usage error, 3 node unreachable, 4 refused.
"""

from collections.abc import Iterable, Iterator
from typing import ClassVar, Self

from corotui.error_lines import error_summary
from corotui.strings import with_period

NOTHING_CHANGED = "Nothing was changed."
UNRESPONSIVE_ADVICE = (
    "Try again. If the node still does not respond, check its power and network, and that sshd is running."
)
"""The advice shown when a node stops responding because the connection broke or the node failed."""


class CorotuiError(Exception):
    """An error that is shown to the operator as a message, without a traceback.

    `what` is one sentence that describes the failure. `node` is the node name, or None for the local machine. `changed`
    states what was changed, usually nothing. `next_step` is advice, and may be empty. No field may contain a secret.
    """

    exit_code: ClassVar[int] = 1

    def __init__(
        self, what: str, *, node: str | None = None, changed: str = NOTHING_CHANGED, next_step: str = ""
    ) -> None:
        super().__init__(what)
        self.what = what
        self.node = node
        self.changed = changed
        self.next_step = next_step

    def __str__(self) -> str:
        return self._sentences(self.changed)

    def among_changes(self) -> str:
        """Return the message for an operation whose other parts have changed something."""
        return self._sentences("") if self.changed == NOTHING_CHANGED else str(self)

    def _sentences(self, changed: str) -> str:
        where = f"{self.node}: " if self.node else ""
        return " ".join(with_period(part) for part in (where + self.what, changed, self.next_step) if part)

    def for_node(self, node: str) -> Self:
        """Return a copy of this error for another node that is affected by the same cause."""
        error = type(self).__new__(type(self), *self.args)
        vars(error).update(vars(self), node=node)
        return error

    def to_json(self) -> dict[str, object]:
        """Return the error as a JSON object."""
        return {
            "error": type(self).__name__,
            "what": self.what,
            "node": self.node,
            "changed": self.changed,
            "next": self.next_step,
            "exit_code": self.exit_code,
        }


class WorkError(CorotuiError):
    """An operation started and failed. `changed` describes what was changed before the failure."""


class CommandError(WorkError):
    """A command failed on a node.

    `returncode` is None if the command was killed by a signal. `output` is the last part of its output. `purpose`
    replaces the command in the message.
    """

    def __init__(
        self, *, node: str, command: str, returncode: int | None, output: str, next_step: str = "", purpose: str = ""
    ) -> None:
        ended = "was killed by a signal" if returncode is None else f"exited with status {returncode}"
        detail = f": {error_summary(output)}" if output.strip() else ""
        subject = f"The command to {purpose}" if purpose else f"`{command}`"
        super().__init__(f"{subject} {ended}{detail}", node=node, changed="", next_step=next_step)
        self.command = command
        self.returncode = returncode
        self.output = output


class CommandStoppedError(WorkError):
    """corotui terminated a command.

    `stdout` and `stderr` are the output so far, or empty if the output is secret. They are never included in a message.
    """

    stderr = b""

    def __init__(self, what: str, *, node: str, command: str, stdout: bytes = b"") -> None:
        super().__init__(f"`{command}` {what}", node=node, changed="")
        self.command = command
        self.stdout = stdout


class CommandTimeoutError(CommandStoppedError):
    """A command did not finish within `seconds`."""

    def __init__(self, *, node: str, command: str, seconds: float, stdout: bytes = b"") -> None:
        super().__init__(f"timed out after {seconds:g} s", node=node, command=command, stdout=stdout)
        self.seconds = seconds


class OutputLimitError(CommandStoppedError):
    """A command printed more than `limit` bytes, which is far more than any query should return."""

    def __init__(self, *, node: str, command: str, limit: int, stdout: bytes = b"") -> None:
        what = f"printed more than {limit / (1 << 20):.1f} MiB and was terminated"
        super().__init__(what, node=node, command=command, stdout=stdout)
        self.limit = limit


class UsageError(CorotuiError):
    """The command-line arguments are invalid."""

    exit_code = 2


class FileError(UsageError):
    """An input file cannot be used. The error is printed on one line as `file:line: key: what`."""

    def __init__(self, path: str, what: str, *, line: int | None = None, key: str | None = None) -> None:
        super().__init__(what, changed="")
        self.path = path
        self.line = line
        self.key = key

    def __str__(self) -> str:
        place = self.path if self.line is None else f"{self.path}:{self.line}"
        return f"{place}: {self.key}: {self.what}" if self.key else f"{place}: {self.what}"

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "file": self.path, "line": self.line, "key": self.key}


class NodeUnreachableError(CorotuiError):
    """There is no usable connection to a node.

    `stage` is the stage that failed: resolve, connect, host key, authenticate, sudo or run. `form_step` replaces a
    `next_step` that refers to flags or files, if the operator has a form for the SSH settings. `needs_password` is True
    if a prompt for a password or passphrase was declined or could not be shown. `is_refused` is True if the node's own
    address has refused the connection. `address` is that IP address, if this machine tried its port 22 directly.
    """

    exit_code = 3

    def __init__(
        self,
        what: str,
        *,
        node: str,
        stage: str,
        next_step: str = "",
        changed: str = NOTHING_CHANGED,
        form_step: str = "",
        needs_password: bool = False,
        is_refused: bool = False,
        address: str = "",
    ) -> None:
        super().__init__(what, node=node, changed=changed, next_step=next_step)
        self.is_refused = is_refused
        self.address = address
        self.stage = stage
        self.form_step = form_step
        self.needs_password = needs_password

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "stage": self.stage}


class AuthenticationError(NodeUnreachableError):
    """The node is reachable, but sshd or sudo rejected the credentials."""


class RefusedError(CorotuiError):
    """corotui refused the operation, and nothing was changed. For a refused plan, `codes` lists the reasons."""

    exit_code = 4

    def __init__(
        self,
        what: str,
        *,
        node: str | None = None,
        changed: str = NOTHING_CHANGED,
        next_step: str = "",
        codes: tuple[str, ...] = (),
    ) -> None:
        super().__init__(what, node=node, changed=changed, next_step=next_step)
        self.codes = codes

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "codes": list(self.codes)}


class PlanChangedError(RefusedError):
    """Files or nodes changed after a plan was approved. `parts` lists what changed."""

    def __init__(self, what: str, *, parts: tuple[str, ...], changed: str, next_step: str) -> None:
        super().__init__(what, changed=changed, next_step=next_step)
        self.parts = parts


class HostKeyError(RefusedError):
    """The node's host key is unknown and was not accepted, or it differs from the known key.

    See NodeUnreachableError for `form_step`.
    """

    def __init__(
        self,
        what: str,
        *,
        node: str,
        fingerprint: str,
        known_fingerprints: str | None,
        next_step: str = "",
        form_step: str = "",
    ) -> None:
        super().__init__(what, node=node, changed="Nothing was sent.", next_step=next_step)
        self.form_step = form_step
        self.fingerprint = fingerprint
        self.known_fingerprints = known_fingerprints


class LockedError(RefusedError):
    """Another corotui process holds the lock of this cluster."""


class UntrustedFileError(RefusedError):
    """Another user could modify or replace a file, so corotui does not read or write it."""


def leaves[E: BaseException](group: BaseExceptionGroup[E]) -> Iterator[E]:
    """Yield the exceptions in an exception group and its nested groups, in order."""
    for error in group.exceptions:
        if isinstance(error, BaseExceptionGroup):
            yield from leaves(error)
        else:
            yield error


def is_known_error(error: BaseException) -> bool:
    """Return True for a CorotuiError or a group that contains only CorotuiErrors.

    Any other exception is a bug in corotui.
    """
    found = leaves(error) if isinstance(error, BaseExceptionGroup) else [error]
    return all(isinstance(leaf, CorotuiError) for leaf in found)


def known_errors(error: BaseException) -> list[CorotuiError]:
    """Return the CorotuiErrors in an exception or exception group."""
    found = leaves(error) if isinstance(error, BaseExceptionGroup) else [error]
    return [leaf for leaf in found if isinstance(leaf, CorotuiError)]


def raise_all(errors: Iterable[CorotuiError]) -> None:
    """Raise the given errors: a single error directly, or several as an ExceptionGroup.

    Do nothing if there are no errors.
    """
    raised = list(errors)
    if len(raised) == 1:
        raise raised[0]
    if raised:
        raise ExceptionGroup("several nodes failed", raised)
