"""Uses a service once from this machine, as a client would."""

import asyncio
import os
import re
import signal
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.model import HOST_AND_PORT_FORM, ClientProbe, ServiceChecks, split_host_and_port
from corotui.cluster.operator_commands import in_sentence
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.suggestions import verbatim
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import UsageError
from corotui.monitor.services.port_check import check_port
from corotui.patterns import regex

_CONNECT_LIMIT = 2.0
_COMMAND_LIMIT = 3.0
_CANCEL_LIMIT = 1.0
_MAX_TEXT = 200  # characters
_MAX_COMMAND = 500  # characters
_SHELL_TOKEN = regex(r"""(?P<word>(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\;&|()<>`#])+)|[^ \t]""", re.DOTALL)
_PROGRAM = regex(r"[\w./~+-]+")
_KNOWN_CLIENT = regex(r"(?:[\w./-]*/)?(?:psql|pg_isready|mysql|mysqladmin|mariadb|(?:redis|valkey)-cli|nc|ping)")
"""The programs whose ways to take a password `redact` knows."""


def probe_of(address: str | None, command: str | None) -> ClientProbe | None:
    """Return the probe that the operator has given, if any. Raises UsageError."""
    if address is not None:
        return parse_address(address)
    return ClientProbe(command=command) if command else None


def parse_address(text: str) -> ClientProbe:
    """Parse HOST:PORT, with an IPv6 address in brackets. Raises UsageError."""
    address = split_host_and_port(text)
    if address is None:
        raise UsageError(f"The probe {HOST_AND_PORT_FORM}, but is {excerpt(text, 80)!r}.", changed="")
    return ClientProbe(*address)


def configured_probe(services: Iterable[ServiceChecks]) -> ClientProbe | None:
    """Return one probe for all of these services, or None if cluster.toml gives them none."""
    found = {item.name: probe_of(item.probe or None, item.probe_command) for item in services}
    probes = [replace(probe, service=name) for name, probe in found.items() if probe is not None]
    return replace(probes[0], others=tuple(probes[1:])) if probes else None


def describe_probe(probe: ClientProbe | None, *, in_plan: bool = False) -> str:
    """Return the probe for a message, the journal and the report, without secrets. Return "" for no probe.

    A plan shows a command of cluster.toml whole, as its approval does.
    """
    if probe is None:
        return ""
    if probe.others:
        parts = (replace(probe, others=()), *probe.others)
        return format_list([describe_probe(item, in_plan=in_plan) for item in parts])
    if probe.command and probe.service and in_plan:
        return in_sentence(probe.command)
    if probe.command:
        return verbatim(excerpt(public_command(probe.command), _MAX_COMMAND))
    return f"TCP port {probe.port} of {probe.host}"


def public_command(command: str) -> str:
    """Return the first program, and each known client with its arguments. Any other word may be a password."""
    shown: list[str] = []
    is_start = True
    is_known = False
    for token in _SHELL_TOKEN.finditer(command.replace("\\\n", "").strip()):
        word = token[0]
        if not token["word"] or word.lower() == "auth":  # a command of Redis
            is_known = False
        elif _KNOWN_CLIENT.fullmatch(word):
            is_known = True
        if is_known or (is_start and _PROGRAM.fullmatch(word)):
            shown.append(word)
        elif shown[-1:] != ["…"]:
            shown.append("…")
        is_start = is_start and "=" in word
    return " ".join(shown)


async def use_service(probe: ClientProbe) -> str:
    """Make one attempt without the other probes, and return its error or ""."""
    limit = _COMMAND_LIMIT if probe.command else _CONNECT_LIMIT
    try:
        async with asyncio.timeout(limit):
            error = await (_run_command(probe.command) if probe.command else _connect(probe))
    except TimeoutError:
        error = f"timed out after {limit:.0f} s"
    except (OSError, UnicodeError) as failure:
        error = _describe_failure(failure)
    return error


async def _connect(probe: ClientProbe) -> str:
    await check_port(probe.host, probe.port, _CONNECT_LIMIT)
    return ""


async def _run_command(command: str) -> str:
    # The command is passed on stdin, so that `ps` does not show it. Its own session keeps Ctrl+C away from it.
    process = await asyncio.create_subprocess_exec(
        "sh",
        "-c",
        'eval "$(cat)"',
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
        start_new_session=True,
        preexec_fn=_restore_interrupt if signal.getsignal(signal.SIGINT) is signal.SIG_IGN else None,
    )
    assert process.stdin is not None
    assert process.stderr is not None
    try:
        process.stdin.write(command.encode())
        process.stdin.close()
        output = await process.stderr.read(_MAX_TEXT)
        await _discard(process.stderr)
        code = await process.wait()
    except BaseException:
        await _end(process)
        raise
    reason = one_line(excerpt(bounded_text(output).strip(), _MAX_TEXT))
    return f"exit status {code}: {reason}".rstrip(": ") if code else ""


def _restore_interrupt() -> None:
    """Let a command receive SIGINT. A script's background jobs ignore it, and their children inherit that."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)


async def _discard(stream: asyncio.StreamReader) -> None:
    """Read a stream to its end, which comes when the command and all of its children have exited."""
    while await stream.read(1 << 16):
        pass


async def _end(process: asyncio.subprocess.Process) -> None:
    """Interrupt a command, and then kill it.

    On SIGINT, psql and mysql cancel their statement. If they are only killed, a commit that waits for a synchronous
    standby keeps its connection, and the attempts soon take all connections of the server.
    """
    assert process.stderr is not None
    try:
        with suppress(ProcessLookupError, TimeoutError):
            os.killpg(process.pid, signal.SIGINT)
            async with asyncio.timeout(_CANCEL_LIMIT):
                await _discard(process.stderr)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()


def _describe_failure(failure: OSError | UnicodeError) -> str:
    if isinstance(failure, OSError) and failure.errno is not None and failure.errno > 0:
        return os.strerror(failure.errno)
    return one_line(str(failure), limit=_MAX_TEXT) or type(failure).__name__
