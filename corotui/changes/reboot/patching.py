"""The step that runs the operator's command on a node."""

import time
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.execute.run import read_sums
from corotui.changes.reboot import job
from corotui.changes.reboot.job import JobState
from corotui.changes.reboot.plan_text import quoted_command
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.events import Note
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.text import one_line
from corotui.conf.constants import CONF_PATH
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.system import read_packages
from corotui.errors import CommandError, CommandTimeoutError, CorotuiError, NodeUnreachableError, WorkError
from corotui.ssh.commands import CommandReporter
from corotui.ssh.fanout import Shells

_KEPT_LINES = 20
_SHOWN_LINES = 5
_MAX_LINE = 300  # characters
_PATIENCE = 1
"""Seconds for which one query waits for the end of the command."""


async def with_last_attempt(record: RebootRecord, shells: Shells) -> tuple[RebootRecord, list[str]]:
    """Return the record with what the command has done since corotui ended, and a plan's lines about a failure."""
    current = record.current
    if current is None or not current.files or current.has_run_command:
        return record, []
    has_ended = current.exit_code is not None
    with suppress(CorotuiError):
        state = await job.poll_job(shells.shell(current.node), record.job, current.log_offset)
        current = _with_state(current, state)
        has_ended = not state.is_running
    lines = []
    if has_ended and current.attempts and current.exit_code != 0:
        lines.append(f"{_describe_last(current)} Its output is in {job.log_path(record.job)}.")
        lines += [f"  {one_line(line)}" for line in current.attempts[-1].output[-_SHOWN_LINES:]]
    return record.with_progress(current), lines


def _describe_last(progress: NodeProgress) -> str:
    return f"Attempt {len(progress.attempts)} of the command on {progress.node} {progress.attempts[-1].ending}."


def _with_state(progress: NodeProgress, state: JobState) -> NodeProgress:
    """Return the progress with the node's state of the latest attempt. The log grows with each start."""
    if progress.exit_code is not None:
        return progress
    if state.is_running or state.exit_code == 0 or state.size != progress.log_offset:
        return replace(progress, exit_code=state.exit_code, output=tuple(_clean_lines(state)[-_KEPT_LINES:]))
    return replace(progress, command_began=None)  # the attempt was saved, but not started


def _clean_lines(state: JobState) -> list[str]:
    return [one_line(excerpt(line, _MAX_LINE)) for line in state.lines]


class Patching:
    """The operator's command on one node."""

    def __init__(self, run: RebootRun, cycle: NodeCycle) -> None:
        self._run = run
        self._cycle = cycle
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._job = run.record.job
        self._state = JobState()
        self._output: list[str] = []

    async def run(self) -> None:
        """Run the command until it has succeeded once. Raises WorkError, in which case the stack stays held.

        A command that an earlier process has started is awaited, and is started again only if it had already failed.
        """
        await self._prepare()
        state = await self._catch_up()
        if not state.is_running and state.exit_code != 0:
            await self._start(state.size)
        await self._follow()
        await self._raise_if_failed()
        self._run.update(self._node, has_run_command=True)

    async def wait_for_end(self) -> None:
        """Wait for a command that an earlier process has started, whatever its result is."""
        if (await self._catch_up()).is_running:
            await self._follow()

    async def _catch_up(self) -> JobState:
        """Record what has become of an attempt that an earlier process has started."""
        run = self._run
        progress = run.record.progress_of(self._node)
        state = await job.poll_job(self._shell, self._job, progress.log_offset)
        run.record = run.record.with_progress(_with_state(progress, state))
        run.save()
        return state

    async def _start(self, log_size: int) -> None:
        run = self._run
        await job.require_log_space(self._shell)
        progress = run.record.progress_of(self._node)
        if progress.attempts:
            run.steps.report(Note(text=f"{_describe_last(progress)} corotui runs it again.", is_warning=True))
        run.update(
            self._node,
            failed_attempts=progress.attempts,
            command_began=time.time(),
            log_offset=log_size,
            exit_code=None,
            output=(),
        )
        try:
            await job.start_job(self._shell, self._job, run.request.command)
        except CommandError:
            await self._catch_up()
            raise

    async def _prepare(self) -> None:
        """Record what the command may change, and hold the stack."""
        run = self._run
        if not run.record.progress_of(self._node).files:
            run.update(self._node, packages=await read_packages(self._shell), files=await self._read_files())
        if self._cycle.held_units:
            run.update(self._node, is_held=True)
            await job.hold_units(self._shell, self._cycle.held_units)

    async def _read_files(self) -> dict[str, str]:
        return await read_sums(self._shell, *filter(None, (CONF_PATH, self._cycle.key_path)))

    async def _follow(self) -> None:
        run = self._run
        self._state = JobState(is_running=True, size=run.record.progress_of(self._node).log_offset)
        reporter = CommandReporter(self._node, excerpt(run.request.command, _MAX_LINE), run.steps.report)
        try:
            await run.until(f"the command on {self._node}", run.request.command_timeout, partial(self._poll, reporter))
            reporter.exited(self._state.exit_code)
        finally:
            reporter.end()
            run.update(self._node, exit_code=self._state.exit_code, output=tuple(self._output))

    async def _poll(self, reporter: CommandReporter) -> str:
        try:
            self._state = await job.poll_job(self._shell, self._job, self._state.size, _PATIENCE)
        except NodeUnreachableError, CommandTimeoutError:  # the command may restart sshd or the network
            return "the node does not respond"
        lines = _clean_lines(self._state)
        for line in lines:
            reporter.line(line)
        self._output = [*self._output, *lines][-_KEPT_LINES:]
        return "the command is still running" if self._state.is_running else ""

    async def _raise_if_failed(self) -> None:
        code = self._state.exit_code
        if code == 0:
            return
        ended = "ended without an exit code, for example in a reboot" if code is None else f"exited with status {code}"
        what = f"{quoted_command(self._run.request.command)} {ended}. Its output is in {job.log_path(self._job)}"
        with suppress(CorotuiError):
            if await job.is_log_disk_full(self._shell):
                what += ", whose disk is full"
        raise WorkError(what, node=self._node, changed="")

    async def finish(self) -> None:
        """End the hold. Raises WorkError if the command has changed a file without which the node could not rejoin."""
        run = self._run
        before = run.record.progress_of(self._node).files
        changed = [path for path, digest in (await self._read_files()).items() if before.get(path, digest) != digest]
        if changed and not await self._matches_peers(changed):
            what = (
                f"The command has changed {format_list(changed)}, so the node may be unable to rejoin. Copy that from "
                "another node"
            )
            raise WorkError(what, node=self._node, changed="")
        await self.release()

    async def _matches_peers(self, paths: list[str]) -> bool:
        """True if another node has the same files, as it does after a change that the operator has made everywhere."""
        peer = next(name for name in self._run.expected_ring.nodes if name != self._node)
        return await read_sums(self._shell, *paths) == await read_sums(self._run.shell(peer), *paths)

    async def release(self) -> None:
        """End the hold, if there is one."""
        if self._run.record.progress_of(self._node).is_held:
            await job.release_units(self._shell)
            self._run.update(self._node, is_held=False)
