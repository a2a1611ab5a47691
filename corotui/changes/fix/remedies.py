"""Run remedies on the nodes of a cluster.

Backups come first. Safe remedies then run on all nodes in parallel. Remedies that may disrupt a cluster member run on
one node at a time, and only as long as nothing has failed anywhere: any earlier step may be what makes them safe.
"""

from collections.abc import Sequence
from contextlib import suppress

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import EventSink, ProgressState, StepChanged, ignore_event
from corotui.cluster.finding import CopyAuthkey, CopyConf, Remedy, Risk, RollOut
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.text import lines_of
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.conf.summary import file_mode
from corotui.errors import CommandError, CommandTimeoutError, CorotuiError, WorkError
from corotui.logs.messages.start_reasons import AUTHKEY, causal_lines, match_reason
from corotui.monitor.tools import reload_error
from corotui.patterns import regex
from corotui.ssh import file_scripts
from corotui.ssh.fanout import Shells, StopRequest, on_each, run_to_safe_point
from corotui.ssh.lock import ClusterLock
from corotui.ssh.remote_script import WHILE_RUNNING, RemoteScript
from corotui.ssh.shell import CommandResult, Shell

LIMIT = 1800.0
"""The timeout for one command, in seconds. A package manager on a slow connection takes many minutes."""
BACKUP_LIMIT = 60.0
"""The timeout for a backup, in seconds."""
_REBUILD_LIMIT = 24 * 3600.0  # seconds; the copy of a large database takes hours
_VERIFY_LIMIT = 120.0  # seconds; the cluster forms in up to 40 s, then Pacemaker elects a coordinator in 20 s
_UNSTAGE_LIMIT = 15.0  # seconds
_TEST_CONF = RemoteScript(
    """
case $(program_version 5 corosync -v) in
*"'3."*) test_config 50 "$1" option corosync ;;
*"'2.4"*) test_config 50 "$1" variable corosync ;;
esac
""",
    timeout=60.0,
)
_LAST_LINES = 5  # lines of output to report when a command fails
_COROSYNC_TOOL = regex(r"\bcorosync-\w+tool\b|\bcorosync-(?:cmapctl|objctl)\b")


@dataclass(frozen=True, slots=True)
class FixResult:
    """The result of one remedy."""

    remedy: Remedy
    node: str
    error: CorotuiError | None = None
    """The error if the remedy failed, otherwise None."""
    skipped: bool = False
    """True if the remedy was not started, because an earlier remedy has failed or a stop was requested."""

    @property
    def ok(self) -> bool:
        """True if the remedy ran successfully."""
        return self.error is None and not self.skipped


async def run_remedies(
    remedies: Sequence[Remedy],
    shells: Shells,
    report: EventSink = ignore_event,
    *,
    stop: StopRequest | None = None,
    conf: bytes | None = None,
    lock: ClusterLock | None = None,
) -> tuple[FixResult, ...]:
    """Run remedies in the given order on each node. A repeated command runs only once per node.

    Backups go first, and nothing else runs unless all have succeeded. Nodes with only risk-free remedies go next, in
    parallel. The other nodes follow one at a time, because a remedy's `consequence` assumes that the other members stay
    up. After any failure, these nodes are skipped.

    A remedy without a node runs on the first node in `shells`. `conf` is the cluster directory's corosync.conf, which
    CopyConf uses. A node whose `lock` was lost is not changed any further. Events use the lock's step name. A RollOut
    remedy fails here: the caller has to run it as a rollout. The caller also starts the daemons of a remedy afterwards.
    Failures are returned, never raised.
    """
    run = _FixRun(shells, report, stop or StopRequest(), conf, lock)
    backups = [remedy for remedy in remedies if remedy.is_backup]
    others = [remedy for remedy in remedies if not remedy.is_backup]
    saved = await run.run_stage(backups)
    if all(result.ok for result in saved):
        return (*saved, *await run.run_stage(others))
    return (*saved, *(FixResult(remedy, run.node_of(remedy), skipped=True) for remedy in others))


class FixFailedError(WorkError):
    """A remedy has failed. `results` shows which remedies have run."""

    def __init__(self, results: Sequence[FixResult]) -> None:
        describe = CorotuiError.among_changes if any(result.ok for result in results) else str
        errors = [describe(result.error) for result in results if result.error is not None]
        super().__init__(" ".join(errors), changed=describe_results(results))
        self.results = tuple(results)

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "error": WorkError.__name__}  # the name that programs know


def describe_results(results: Sequence[FixResult]) -> str:
    """Return sentences with the remedies that have succeeded, and with those that were not started."""
    done = _list_remedies([result for result in results if result.ok])
    skipped = _list_remedies([result for result in results if result.skipped])
    sentences = []
    if done:
        sentences.append(f"Completed: {done}.")
    if skipped:
        sentences.append(f"Not started: {skipped}.")
    return " ".join(sentences)


def _list_remedies(results: Sequence[FixResult]) -> str:
    nodes: dict[str, list[str]] = {}
    for result in results:
        nodes.setdefault(result.remedy.title, []).append(result.node)
    return "; ".join(f"{title} ({format_list(names, most=4)})" for title, names in nodes.items())


@dataclass(frozen=True, slots=True)
class _FixRun:
    """The state shared by the remedies of one run."""

    shells: Shells
    report: EventSink
    stop: StopRequest
    """The operator's request to stop the run. The request is checked before each remedy is started."""
    conf: bytes | None
    """The cluster directory's corosync.conf, or None if it does not exist."""
    lock: ClusterLock | None
    """The locks held on the nodes, or None if locking is unnecessary because no other operator can change the nodes."""

    def node_of(self, remedy: Remedy) -> str:
        return remedy.node or next(iter(self.shells.by_node), "")

    async def run_stage(self, remedies: Sequence[Remedy]) -> list[FixResult]:
        by_node: dict[str, list[Remedy]] = {}
        for remedy in remedies:
            by_node.setdefault(self.node_of(remedy), []).append(remedy)
        risky = [node for node, todo in by_node.items() if any(remedy.risk is not Risk.NONE for remedy in todo)]
        harmless = [node for node in by_node if node not in risky]
        results = dict((await on_each(harmless, lambda node: self.run_on_node(node, by_node[node]))).ok)
        for node in risky:
            if all(result.ok for earlier in results.values() for result in earlier):
                results[node] = await self.run_on_node(node, by_node[node])
            else:
                results[node] = [FixResult(remedy, node, skipped=True) for remedy in by_node[node]]
        return [result for node in by_node for result in results[node]]

    async def run_on_node(self, node: str, remedies: Sequence[Remedy]) -> list[FixResult]:
        results: list[FixResult] = []
        commands_run: set[str] = set()
        for remedy in remedies:
            if self.stop.requested or not all(result.ok for result in results):
                results.append(FixResult(remedy, node, skipped=True))
                continue
            self._report_state(node, ProgressState.RUNNING, remedy.title)
            try:
                await self._run_remedy(remedy, self.shells.shell(node), commands_run)
            except CorotuiError as error:
                self._report_state(node, ProgressState.FAILED, error.what)
                results.append(FixResult(remedy, node, error))
            else:
                results.append(FixResult(remedy, node))
        if all(result.ok for result in results):
            self._report_state(node, ProgressState.DONE)
        return results

    async def _run_remedy(self, remedy: Remedy, shell: Shell, commands_run: set[str]) -> None:
        if self.lock is not None:
            self.lock.raise_if_lost(shell.node)  # another operator may have locked the node since
        token = file_scripts.NO_LOCK if self.lock is None else self.lock.token
        match remedy.action:
            case CopyAuthkey(source):
                secret = await file_scripts.fetch_key(self.shells.shell(source), AUTHKEY_PATH)
                await _replace_file(shell, AUTHKEY_PATH, secret, token)
            case CopyConf(source):
                conf = self.conf
                if source is not None:
                    read = self.shells.shell(source).run(command("cat", CONF_PATH), privileged=True)
                    conf = (await read).expect().stdout
                if conf is None:
                    raise WorkError("The cluster directory has no corosync.conf.", node=shell.node)
                await _replace_file(shell, CONF_PATH, conf, token)
            case RollOut():
                raise WorkError("This fix requires a rollout.", node=shell.node, next_step="Run `corotui apply`.")
            case None:
                pass
        for line in remedy.commands:
            if line not in commands_run:
                commands_run.add(line)
                await _run_command(shell, line, remedy)
        if remedy.verify and not remedy.starts_daemon:
            result = await _run_verify(shell, remedy)
            if not result.ok:
                output = [line for line in lines_of(result.text or result.error_text) if line.strip()]
                reason = f" ({excerpt(output[-1], 200)})" if output else ""
                what = f"The fix '{remedy.title}' ran, but the problem remains{reason}"
                raise WorkError(what, node=shell.node, changed="")

    def _report_state(self, node: str, state: ProgressState, detail: str = "") -> None:
        step = "fix" if self.lock is None else self.lock.holder.step
        self.report(StepChanged(step=step, state=state, node=node, detail=detail))


async def _run_verify(shell: Shell, remedy: Remedy) -> CommandResult:
    """Run the remedy's verification command. corosync's tools run only if a root-owned corosync is running."""
    if _COROSYNC_TOOL.search(remedy.verify):
        return await WHILE_RUNNING.run(shell, remedy.verify, timeout=_VERIFY_LIMIT)
    return await shell.run(remedy.verify, privileged=remedy.privileged, timeout=_VERIFY_LIMIT)


async def _run_command(shell: Shell, line: str, remedy: Remedy) -> None:
    last: list[str] = []
    limit = LIMIT
    if remedy.rebuilds:
        limit = _REBUILD_LIMIT
    elif remedy.is_backup:
        limit = BACKUP_LIMIT
    try:
        async with shell.stream(line, privileged=remedy.privileged, timeout=limit) as lines:
            async for text in lines:
                if text.strip():
                    last = [*last, text][-_LAST_LINES:]
    except CommandError as error:
        raise CommandError(
            node=shell.node,
            command=line,
            returncode=error.returncode,
            output=error.output,
            next_step=remedy.backup_advice or error.next_step,
            purpose=remedy.title,
        ) from None
    except CommandTimeoutError:
        if not remedy.is_backup:
            raise
        what = f"The command to {remedy.title} did not finish within {limit:.0f} s."
        raise WorkError(what, node=shell.node, changed="", next_step=remedy.backup_advice) from None
    if reason := reload_error("\n".join(last)):
        raise WorkError(
            f"corosync did not reload its configuration after `{line}` ({reason})", node=shell.node, changed=""
        )


async def _replace_file(target: Shell, path: str, data: bytes, token: str) -> None:
    """Replace the authkey or corosync.conf on a node, provided that `token` still holds the node's lock.

    A new corosync.conf keeps the owner of the old file and never gets a more permissive mode. The old configuration is
    kept as a backup; the old authkey is not. The staged file is always removed, even on cancellation. Raises WorkError
    if corosync on the node rejects the file.
    """
    file_id = file_scripts.new_file_id()
    staged = file_scripts.staged_path(path, file_id)
    try:
        if path == AUTHKEY_PATH:
            await target.put(staged, data, mode=0o400)
        else:
            present = file_scripts.parse_owner((await file_scripts.OWNER.run(target, file_id, path)).text)
            mode = file_mode(data, None if present is None else present.mode)
            owner = "0" if present is None else str(present.uid)
            group = "0" if present is None else str(present.gid)
            await target.put(staged, data, mode=mode, owner=owner, group=group)
            await _test_conf(target, staged)
        digest = file_scripts.sha256_of(data)
        file_scripts.expect_done(await file_scripts.COMMIT.run(target, file_id, token, path, "any", digest))
        if path == AUTHKEY_PATH:
            await file_scripts.DROP_PREVIOUS.run(target, file_id, path)
    finally:
        with suppress(CorotuiError):
            await run_to_safe_point(file_scripts.UNSTAGE.run(target, file_id, path, timeout=_UNSTAGE_LIMIT))


async def _test_conf(target: Shell, path: str) -> None:
    """Raise WorkError if corosync on the node rejects the configuration file at `path`.

    The test is skipped for corosync releases before 2.4. A missing authkey is ignored, because a separate remedy
    installs it.
    """
    result = await _TEST_CONF.run(target, path)
    output = list(lines_of(result.text))
    lacks_key = any((reason := match_reason(line)) is not None and reason.code == AUTHKEY for line in output)
    if not result.ok and not lacks_key:
        why = excerpt(" | ".join(causal_lines(output)), 400) or "no reason was given"
        raise WorkError(
            f"corosync rejected the file (`corosync -t` returned {result.exit_code}): {why}",
            node=target.node,
            changed="The node's corosync.conf was not changed.",
        )
