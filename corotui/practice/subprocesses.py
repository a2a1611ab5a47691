"""Run local programs with a timeout, and convert failures to WorkError."""

import os
import subprocess
import time
from collections import deque
from collections.abc import Callable, Sequence

from corotui.cluster.commands import command
from corotui.cluster.phrasing import last_part
from corotui.cluster.redaction import redact
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import WorkError

_REPORT_EVERY = 10.0  # seconds


def run(
    arguments: Sequence[str],
    *,
    stdin: str | bytes = b"",
    timeout: float = 60.0,
    check: bool = True,
    environment: dict[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    """Run a program to completion and return the result. `timeout` is in seconds.

    Raises WorkError if the program is missing or times out, or if `check` is set and the exit code is not 0.
    """
    environ = {**(os.environ if environment is None else environment)}
    environ["PATH"] = search_path(environ.get("PATH", ""))
    data = stdin.encode() if isinstance(stdin, str) else stdin
    command_line = redact(command(*arguments))
    try:
        result = subprocess.run(arguments, input=data, capture_output=True, timeout=timeout, env=environ, check=False)
    except FileNotFoundError as error:
        raise WorkError(f"The program `{arguments[0]}` was not found on this machine.", changed="") from error
    except subprocess.TimeoutExpired as error:
        raise WorkError(f"`{command_line}` timed out after {timeout:g} s.", changed="") from error
    if check and result.returncode != 0:
        last = last_part(bounded_text(result.stderr or result.stdout), 600)
        raise WorkError(f"`{command_line}` failed with exit code {result.returncode}: {last}", changed="")
    return result


def run_streaming(
    arguments: Sequence[str], on_line: Callable[[str, float], None], *, environment: dict[str, str]
) -> None:
    """Run a slow program, calling `on_line` at most every 10 s with the latest output line and the elapsed seconds.

    Raises WorkError if the exit code is not 0.
    """
    environ = {**environment, "PATH": search_path(environment.get("PATH", ""))}
    started = time.monotonic()
    reported_at = 0.0
    last: deque[str] = deque(maxlen=5)
    with subprocess.Popen(
        arguments, env=environ, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as process:
        assert process.stdout is not None
        try:
            for raw in process.stdout:
                last.append(one_line(redact(bounded_text(raw.strip()))))
                seconds = time.monotonic() - started
                if seconds - reported_at >= _REPORT_EVERY:
                    reported_at = seconds
                    on_line(last[-1], seconds)
        except BaseException:
            process.kill()
            raise
    if process.returncode != 0:
        raise WorkError(
            f"`{redact(command(*arguments))}` failed with exit code {process.returncode}: {' / '.join(last)}",
            changed="",
        )


def search_path(path: str) -> str:
    """Return `path` extended with the system directories, such as /sbin, that an ordinary user's PATH may lack."""
    directories = [*path.split(":"), "/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/bin", "/bin"]
    return ":".join(dict.fromkeys(directory for directory in directories if directory))


def die_with_parent(arguments: Sequence[str]) -> list[str]:
    """Return a command that runs a program in private namespaces and kills the program when corotui exits.

    The program's mounts and child processes are also removed, even if corotui is killed with SIGKILL.
    """
    private = ["unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--mount-proc"]
    return ["setpriv", "--pdeathsig", "KILL", *private, "--", *arguments]
