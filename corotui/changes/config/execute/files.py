"""Stages, tests, commits, verifies and restores the files of a rollout on all nodes."""

import base64
import re
from dataclasses import replace

from corotui.changes.config.execute.run import RolloutRun, read_sums
from corotui.changes.config.proxmox.publishing import publish, publish_previous
from corotui.cluster.events import Note, ProgressState
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_PATH
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import ABSENT, STARTS, KeyAction, NodePlan, ServiceAction
from corotui.engine.record.journal import COMMIT, STAGE, TEST
from corotui.errors import CommandTimeoutError, RefusedError, WorkError
from corotui.logs.messages.start_reasons import causal_lines, is_reload_applied
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_AGAIN = "corotui tests again"
"""The marker on stderr that separates the output of a failed `corosync -t` from the output of its retry."""

_PREPARE_LINES = """\
of_conf=${1%/*} of_key=
while [ $# -gt 0 ] && [ "$1" != in ]; do
  for left in "$1".corotui-new* "$1".corotui-test*; do
    [ -e "$left" ] && rm -f "$left" && printf 'left %s\\n' "$left"
  done
  of_key=${1%/*}
  shift
done
[ $# -gt 0 ] && shift
for d; do
  [ -d "$d" ] && continue
  mode=0755
  case $d in /var/log/*) mode=0750 ;; esac
  if [ "$d" = "$of_key" ] && [ "$d" != "$of_conf" ]; then mode=0700; fi
  mkdir "$d" && chmod "$mode" "$d" || exit 1
done
"""

PREPARE = RemoteScript(
    f"{file_scripts.PREAMBLE}{_PREPARE_LINES}exit 0\n", timeout=file_scripts.TIMEOUT, name="prepare", reuse_shell=True
)
"""Script that prepares a node for staging files.

`prepare ID CONF KEY in DIR …` deletes files that other rollouts left next to CONF and KEY, and prints "left PATH" for
each. It also creates the missing directories, parents first. A directory that holds only the authkey is accessible only
to root.

Run this only while holding the node lock, which guarantees that no other rollout needs the deleted files.
"""

_STAGE = RemoteScript(
    f"""{file_scripts.PREAMBLE}\
conf=$1 owner=$2 conf_mode=$3 new_key=$4 how=$5 program=$6 seconds=$7
shift 7
{_PREPARE_LINES}\
tested=$conf
if [ -n "$owner" ]; then
  tested=$conf$new
  base64 -d >"$tested" || exit 1
  chmod "$conf_mode" "$tested" && chown "$owner" "$tested" || exit 1
  sync "$tested" 2>/dev/null || sync
fi
run_test() {{
  code=0 runner=without_syslog tool_name=$program
  can_hide_syslog || runner=limit
  file=$1
  if can_load "$program"; then set -- "$loader" "$loaded"; else set -- "$program"; fi
  case $how in
  option) $runner "$seconds" "$@" -t -c "$file" ;;
  variable) COROSYNC_MAIN_CONFIG_FILE=$file && export COROSYNC_MAIN_CONFIG_FILE && $runner "$seconds" "$@" -t ;;
  esac >&2 </dev/null || code=$?
  [ "$code" != 124 ] || exit 124
}}
[ -n "$how" ] || exit 0
if [ -n "$new_key" ]; then
  {{ cat "$tested" && printf '\\ntotem {{\\n    keyfile: %s\\n}}\\n' "$new_key"; }} >"$conf$test" || exit 1
  tested=$conf$test
fi
run_test "$tested"
echo "test $code"
if [ "$code" != 0 ]; then
  echo "{_AGAIN}" >&2
  [ "$tested" = "$conf$test" ] || cat "$tested" >"$conf$test"
  printf '\\nlogging {{\\n    to_stderr: yes\\n    to_logfile: no\\n}}\\n' >>"$conf$test"
  run_test "$conf$test"
fi
rm -f "$conf$test"
""",
    timeout=file_scripts.TIMEOUT,
    name="stage",
    reuse_shell=True,
)
"""`stage ID CONF OWNER MODE NEW-KEY HOW PROGRAM SECONDS [CONF KEY in DIR …]` decodes base64 from stdin into the staged
file for CONF, and tests that file with corosync. With the optional arguments, it first runs PREPARE.

If OWNER is "", nothing is written and CONF itself is tested. NEW-KEY is the staged key, if any. HOW is "option" for `-c
FILE`, "variable" for releases that read the path from the environment, or "" to skip the test. The script prints "test
EXIT-CODE", and corosync's output goes to stderr. A failed test is repeated with logging to stderr, because a
configuration that logs elsewhere would hide the reason. The test is kept out of the system log, where its "exiting
normally" would look like a stop of the daemon."""


def _prepare_arguments(run: RolloutRun, node: NodePlan) -> tuple[str, ...]:
    directories = () if node.is_noop else node.missing_directories
    return (CONF_PATH, run.plan.key_path, "in", *directories)


def _report_leftovers(run: RolloutRun, node: NodePlan, output: str) -> None:
    """Report the leftover files of earlier rollouts that were deleted from a node."""
    if left := ", ".join(re.findall(r"(?m)^left (.*)", output)):
        run.note(f"Deleted files left by an interrupted rollout: {left}.", node.name)


async def _stage_conf(run: RolloutRun, node: NodePlan, shell: Shell, *, prepare: bool) -> str | RefusedError:
    """Stage corosync.conf on a node if necessary, and test it with corosync, using the staged authkey if any.

    If `prepare` is set, the same command first runs PREPARE. Returns a remark about the test, or a RefusedError with
    corosync's messages. Raises CommandError if the file cannot be written, and the errors of `Shell.run`.
    """
    owner = node.conf_owner
    how = ""
    if node.release is not None and node.release.has_config_test:
        how = "variable" if node.release.major == 2 else "option"
    try:
        result = await _STAGE.run(
            shell,
            run.file_id,
            CONF_PATH,
            f"{owner.uid}:{owner.gid}" if node.gets_conf else "",
            f"{owner.mode:04o}",
            run.staged_path(run.plan.key_path) if node.gets_key else "",
            how,
            node.program,
            str(_TEST_LIMIT),
            *(_prepare_arguments(run, node) if prepare else ()),
            timeout=file_scripts.TIMEOUT + 2 * _TEST_LIMIT,
            data=base64.encodebytes(run.plan.conf) if node.gets_conf else b"",
        )
    except CommandTimeoutError as error:
        if error.command != node.program:
            raise
        raise CommandTimeoutError(node=shell.node, command=f"{node.program} -t", seconds=error.seconds) from None
    _report_leftovers(run, node, result.text)
    code = re.search(r"^test ([0-9]{1,3})$", result.expect().text, re.MULTILINE)
    if code is None:
        return f"corosync {node.version} cannot test a configuration"
    if code[1] == "0":
        return ""
    if int(code[1]) > _SIGNALLED:
        # The test has ended without a verdict, so the configuration is not to blame.
        return RefusedError(
            f"the test of the configuration (`corosync -t`) was ended by signal {int(code[1]) - _SIGNALLED}",
            node=node.name,
            next_step="Check the node's free memory and `journalctl -k`, and try again.",
        )
    with_real_name = re.sub(rf"\.corotui-(new|test)-{run.file_id}", "", result.error_text)
    first_output, _, second_output = with_real_name.partition(f"{_AGAIN}\n")
    lines = causal_lines(lines_of(first_output)) or causal_lines(lines_of(second_output))
    why = "; ".join(excerpt(line.strip(), 400) for line in lines) or "no reason was given"
    return RefusedError(
        f"corosync rejected the configuration (`corosync -t` returned {code[1]}): {why}", node=node.name
    )


_SIGNALLED = 128  # a shell reports a signal as this number plus that of the signal
_TEST_LIMIT = 60
"""The timeout for `corosync -t`, in seconds.

A test takes 0.02 s, but an unreachable DNS server adds 10 s per node name (resolv.conf(5)).
"""


async def stage(run: RolloutRun) -> NodeResults[str]:
    """Upload the authkey and corosync.conf as temporary files to the nodes that need them. No file in use changes.

    No file in use is changed. The same command tests the configuration. `run_config_test` reports the result.
    """
    plan = run.plan
    secret = b""
    tested = _tested_nodes(run)
    stages_key = any(node.gets_key for node in plan.nodes)
    # The key's directory must exist before the key is staged. Without a key, one command does both, saving a round
    # trip.
    prepared_first = [node for node in plan.nodes if stages_key or node not in tested]

    async def prepare(node: NodePlan, shell: Shell) -> str:
        result = await PREPARE.run(shell, run.file_id, *_prepare_arguments(run, node))
        _report_leftovers(run, node, result.expect().text)
        return ""

    async def obtain_key(node: NodePlan, shell: Shell) -> str:
        nonlocal secret
        path = plan.key_path
        if node.key_action is KeyAction.CREATE:
            await file_scripts.make_key(shell, path, run.file_id, node.release)
            path = run.staged_path(path)
        secret = await file_scripts.fetch_key(shell, path)
        run.plan = replace(plan, key_sha256_after=file_scripts.sha256_of(secret))
        run.journal.update_plan(run.run_id, run.to_json())
        return "read the authkey"

    async def stage_node(node: NodePlan, shell: Shell) -> str:
        if node.key_action is KeyAction.COPY:
            await shell.put(run.staged_path(plan.key_path), secret, mode=0o400)
        run.tests[node.name] = await _stage_conf(run, node, shell, prepare=not stages_key)
        return ""

    results = await run.run_part_on_nodes(STAGE, prepared_first, prepare)
    if stages_key and not results.failed:
        results = await run.run_part_on_nodes(STAGE, [plan.node(plan.key_source)], obtain_key)
    if results.failed:
        run.report_step(STAGE, ProgressState.FAILED)
        return results
    limit = file_scripts.TIMEOUT + _TEST_LIMIT
    return await run.run_on_nodes(STAGE, tested, stage_node, limit=limit)


def _tested_nodes(run: RolloutRun) -> list[NodePlan]:
    """Return the nodes that have to test the configuration, because they receive a file or start corosync."""
    changed = run.changed_nodes
    return [node for node in run.plan.nodes if node in changed or node.service_action in STARTS]


async def unstage(run: RolloutRun) -> str:
    """Delete the staged files. Return sentences about the nodes on which they may be left, or "".

    Before the commit, this also removes newly created directories. After the commit, a daemon may need them.
    """

    async def unstage_node(node: NodePlan, shell: Shell) -> None:
        created = () if run.commit_began else run.plan.created_paths(node)
        arguments = (run.file_id, CONF_PATH, run.plan.key_path, "in", *created)
        (await file_scripts.UNSTAGE.run(shell, *arguments, timeout=15)).expect()

    results = await run.run_on_nodes_quietly(run.plan.nodes, unstage_node)
    left = [node for node in run.changed_nodes if node.name in results.errors]
    if not left:
        return ""
    paths = sorted({run.staged_path(file.path) for node in left for file in run.plan.changed_files(node)})
    names = format_list([node.name for node in left])
    text = f"Staged files may be left on {names} ({', '.join(paths)}). The next rollout deletes them."
    run.report(Note(text=text, is_warning=True))  # the run is closed some time before its result is printed
    return text


async def delete_abandoned_files(shell: Shell) -> None:
    """Delete any corosync.conf that a closed rollout has left staged. The node must be locked."""
    (await PREPARE.run(shell, file_scripts.new_file_id(), CONF_PATH)).expect()


async def run_config_test(run: RolloutRun) -> NodeResults[str]:
    """Report the result of `corosync -t` for each node that gets a file or starts corosync.

    The result for a node that rejected the configuration is a RefusedError with corosync's messages.
    """

    async def report_result(node: NodePlan, _: Shell) -> str:
        test = run.tests[node.name]
        if isinstance(test, RefusedError):
            raise test
        return test

    return await run.run_on_nodes(TEST, _tested_nodes(run), report_result)


async def check_unchanged(run: RolloutRun) -> NodeResults[str]:
    """Return a RefusedError for each node whose corosync.conf or authkey has changed since the plan was made."""

    async def check(node: NodePlan, shell: Shell) -> str:
        now = await read_sums(shell, CONF_PATH, run.plan.key_path)
        for file in run.plan.files(node):
            if now.get(file.path, ABSENT) != file.before:
                raise RefusedError(
                    f"{file.path} was modified after the plan was made",
                    node=node.name,
                    next_step="Run `corotui plan` to review the difference, then run `corotui apply` again.",
                )
        return ""

    return await run.run_on_nodes_quietly(run.plan.nodes, check)


async def commit(run: RolloutRun) -> NodeResults[str]:
    """Rename the staged files into place on all nodes, then verify their checksums."""
    run.commit_began = True
    if run.plan.publisher:
        return await publish(run, _commit_locally)
    return await _commit_locally(run)


async def _commit_locally(run: RolloutRun) -> NodeResults[str]:
    async def commit_node(node: NodePlan, shell: Shell) -> str:
        result = file_scripts.expect_done(await file_scripts.COMMIT.run(shell, *_arguments(run, node)))
        sums = file_scripts.parse_sums(result.text)
        for file in run.plan.changed_files(node):
            if sums.get(file.path) != file.after:
                raise WorkError(f"{file.path} has an unexpected checksum after the commit", node=node.name, changed="")
        return "installed the files"

    return await run.run_on_nodes(COMMIT, run.changed_nodes, commit_node, limit=file_scripts.TIMEOUT)


def _arguments(run: RolloutRun, node: NodePlan) -> tuple[str, ...]:
    """Return the arguments of the COMMIT and ROLL_BACK scripts for a node."""
    targets = (part for file in run.plan.changed_files(node) for part in (file.path, file.before, file.after))
    return (run.file_id, run.lock.token, *targets)


async def restore_files(run: RolloutRun) -> NodeResults[str]:
    """Restore the previous files on all changed nodes, and delete the staged files."""
    if run.plan.publisher:
        return await publish_previous(run, _restore_locally)
    return await _restore_locally(run)


async def _restore_locally(run: RolloutRun) -> NodeResults[str]:
    async def restore_node(node: NodePlan, shell: Shell) -> str:
        file_scripts.expect_done(await file_scripts.ROLL_BACK.run(shell, *_arguments(run, node)))
        if node.missing_directories:
            created = run.plan.created_paths(node)
            await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, "in", *created, timeout=15)
        return ""

    return await run.run_on_nodes_quietly(run.changed_nodes, restore_node)


async def remove_previous_keys(run: RolloutRun) -> None:
    """Delete the authkey backups that the commit step created. Failures are ignored."""
    await run.run_on_nodes_quietly(
        [node for node in run.plan.nodes if node.gets_key],
        lambda _, shell: file_scripts.DROP_PREVIOUS.run(shell, run.file_id, run.plan.key_path, timeout=15),
    )


async def unapplied_reloads(run: RolloutRun) -> NodeResults[str]:
    """Return an error for each node whose daemon loaded the new values but failed to apply some of them.

    The transport and quorum services report this only in the log. Call this after the cluster is confirmed, because the
    last messages about an encryption change are logged after the cmap is updated.
    """
    reloaded = [node for node in run.plan.nodes if node.service_action is ServiceAction.RELOAD]
    logs = (await run.run_on_nodes_quietly(reloaded, lambda _, shell: recent_log(run, shell))).ok
    what = "corosync loaded the new configuration but did not apply all of it"
    unapplied = (name for name, log in logs.items() if not is_reload_applied(log))
    return NodeResults({name: WorkError(what, node=name, changed="") for name in unapplied})


async def recent_log(run: RolloutRun, shell: Shell) -> tuple[str, ...]:
    """Return a node's corosync log lines since the first start or reload of this run."""
    return await service.recent_log(shell, run.seconds_since_start, next(iter(run.plan.logfiles), ""))
