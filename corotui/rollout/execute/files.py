"""The files of a rollout on all nodes: staged, tested by corosync itself, committed, compared, put back."""

from __future__ import annotations

import base64
import re
from dataclasses import replace

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_PATH
from corotui.errors import CommandTimeoutError, RefusedError, WorkError
from corotui.messages.start_reasons import causal_lines, is_taken_over
from corotui.rollout.execute.proxmox import publish, publish_earlier
from corotui.rollout.execute.run import RolloutRun, read_sums
from corotui.rollout.history.journal import COMMIT, STAGE, TEST
from corotui.rollout.model import ABSENT, STARTS, KeyAction, NodePlan, ServiceAction
from corotui.rollout.node import service
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_AGAIN = "corotui tests again"
"""The line on stderr between the output of the first test and that of the second."""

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
"""`prepare ID CONF KEY in DIR …`: removes what other rollouts left beside the two files ("left PATH" for each), and
creates the missing directories, upper ones first. A directory that has only the key is open to root alone.

Run this only while holding the node's lock: then no other rollout runs that still needs these files."""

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
  code=0
  case $how in
  option) limit "$seconds" "$program" -t -c "$1" ;;
  variable) COROSYNC_MAIN_CONFIG_FILE=$1 && export COROSYNC_MAIN_CONFIG_FILE && limit "$seconds" "$program" -t ;;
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
"""`stage ID CONF OWNER MODE NEW-KEY HOW PROGRAM SECONDS [CONF KEY in DIR …]`: writes its stdin, in base64, as the
staged file of CONF, and has corosync test the staged file. With the optional arguments it first does what PREPARE does.

OWNER "" writes nothing: CONF itself is tested. NEW-KEY is the staged key if there is one. HOW: "option" for `-c FILE`,
"variable" for releases that take the file from the environment, "" for no test. The result is "test EXIT-CODE"; what
corosync prints is on stderr. A test that fails runs again with logging to stderr: a configuration that logs elsewhere
hides the reason."""


def _prepare_arguments(run: RolloutRun, node: NodePlan) -> tuple[str, ...]:
    directories = () if node.is_noop else node.missing_directories
    return (CONF_PATH, run.plan.key_path, "in", *directories)


def _report_leftovers(run: RolloutRun, node: NodePlan, output: str) -> None:
    """Reports the files of earlier rollouts that a script removed."""
    if left := ", ".join(re.findall(r"(?m)^left (.*)", output)):
        run.note(f"Removed what an interrupted rollout left there: {left}.", node.name)


async def _stage_conf(run: RolloutRun, node: NodePlan, shell: Shell, *, prepare: bool) -> str | RefusedError:
    """Stages the configuration on a node if its plan says so, and has corosync test it, with the staged key if any.

    `prepare`: whether the same command first does what PREPARE does.
    Returns a remark on the test, or the refusal with corosync's own messages. Raises what `Shell.run` raises, and
    CommandError if the file could not be written.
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
        return f"corosync {node.version} has no test"
    if code[1] == "0":
        return ""
    with_real_name = re.sub(rf"\.corotui-(new|test)-{run.file_id}", "", result.error_text)
    said, _, logged = with_real_name.partition(f"{_AGAIN}\n")
    lines = causal_lines(lines_of(said)) or causal_lines(lines_of(logged))
    why = "; ".join(excerpt(line.strip(), 400) for line in lines) or "it gave no reason"
    return RefusedError(
        f"corosync refuses the configuration there (`corosync -t` returned {code[1]}): {why}", node=node.name
    )


_TEST_LIMIT = 60
"""Seconds. A test takes 0.02 s, but a dead resolver adds 10 s for each name in the nodelist (resolv.conf(5))."""


async def stage(run: RolloutRun) -> NodeResults[str]:
    """Stages the files on all nodes that get any, the key first. Whatever fails here, no file in use has changed.

    A node tests its configuration in the same command: `run_config_test` judges the answer.
    """
    plan = run.plan
    secret = b""
    tested = _tested_nodes(run)
    stages_key = any(node.gets_key for node in plan.nodes)
    # A key needs its directory before it is staged. Without a key, one command prepares and stages: a round trip less.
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
        return "the key"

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
    """The nodes that get a file or start corosync."""
    changed = run.changed_nodes
    return [node for node in run.plan.nodes if node in changed or node.service_action in STARTS]


async def unstage(run: RolloutRun) -> None:
    """Removes the staged files from every node that answers; the next rollout removes them from the others.

    Before the commit, this also removes the directories that were made. After it, a daemon may need them.
    """

    async def unstage_node(node: NodePlan, shell: Shell) -> None:
        made = () if run.commit_began else run.plan.made_paths(node)
        await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, run.plan.key_path, "in", *made, timeout=15)

    await run.run_on_nodes_quietly(run.plan.nodes, unstage_node)


async def run_config_test(run: RolloutRun) -> NodeResults[str]:
    """Judges what `corosync -t` said of the configuration on all nodes that get a file or start corosync.

    A node that refuses the configuration has a RefusedError with corosync's own messages.
    """

    async def judge(node: NodePlan, _: Shell) -> str:
        test = run.tests[node.name]
        if isinstance(test, RefusedError):
            raise test
        return test

    return await run.run_on_nodes(TEST, _tested_nodes(run), judge)


async def check_unchanged(run: RolloutRun) -> NodeResults[str]:
    """Returns a RefusedError for each node where a file has changed since the plan was made."""

    async def check(node: NodePlan, shell: Shell) -> str:
        now = await read_sums(shell, CONF_PATH, run.plan.key_path)
        for file in run.plan.files(node):
            if now.get(file.path, ABSENT) != file.before:
                raise RefusedError(
                    f"{file.path} was changed by somebody else since the plan was made",
                    node=node.name,
                    next_step="Look again with `corotui plan`, then apply again.",
                )
        return ""

    return await run.run_on_nodes_quietly(run.plan.nodes, check)


async def commit(run: RolloutRun) -> NodeResults[str]:
    """Renames the staged files into place on all nodes that have any, then compares their checksums."""
    run.commit_began = True
    if run.plan.publisher:
        return await publish(run)

    async def commit_node(node: NodePlan, shell: Shell) -> str:
        result = file_scripts.expect_done(await file_scripts.COMMIT.run(shell, *_arguments(run, node)))
        sums = file_scripts.parse_sums(result.text)
        for file in run.plan.changed_files(node):
            if sums.get(file.path) != file.after:
                raise WorkError(f"{file.path} is not what was written there", node=node.name, changed="")
        return "the files are there"

    return await run.run_on_nodes(COMMIT, run.changed_nodes, commit_node, limit=file_scripts.TIMEOUT)


def _arguments(run: RolloutRun, node: NodePlan) -> tuple[str, ...]:
    """Returns the arguments of COMMIT and ROLL_BACK for a node."""
    targets = (part for file in run.plan.changed_files(node) for part in (file.path, file.before, file.after))
    return (run.file_id, run.lock.token, *targets)


async def restore_files(run: RolloutRun) -> NodeResults[str]:
    """Puts the earlier files back on all changed nodes, and removes staged files."""
    if run.plan.publisher:
        return await publish_earlier(run)

    async def restore_node(node: NodePlan, shell: Shell) -> str:
        file_scripts.expect_done(await file_scripts.ROLL_BACK.run(shell, *_arguments(run, node)))
        if node.missing_directories:
            made = run.plan.made_paths(node)
            await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, "in", *made, timeout=15)
        return ""

    return await run.run_on_nodes_quietly(run.changed_nodes, restore_node)


async def remove_previous_keys(run: RolloutRun) -> None:
    """Removes the old keys that the commit kept. A node where that fails keeps its old key."""
    await run.run_on_nodes_quietly(
        [node for node in run.plan.nodes if node.gets_key],
        lambda _, shell: file_scripts.DROP_PREVIOUS.run(shell, run.file_id, run.plan.key_path, timeout=15),
    )


async def untaken_reloads(run: RolloutRun) -> NodeResults[str]:
    """Returns the errors of nodes whose daemon holds the new values of a reload and does not use all of them.

    corosync's transport and quorum services say that only in the log. Call this once the ring is confirmed: the last
    messages of a change of encryption come after the daemon's map is written.
    """
    reloaded = [node for node in run.plan.nodes if node.service_action is ServiceAction.RELOAD]
    logs = (await run.run_on_nodes_quietly(reloaded, lambda _, shell: recent_log(run, shell))).ok
    what = "corosync holds the new values and does not use all of them"
    untaken = (name for name, log in logs.items() if not is_taken_over(log))
    return NodeResults({name: WorkError(what, node=name, changed="") for name in untaken})


async def recent_log(run: RolloutRun, shell: Shell) -> tuple[str, ...]:
    """Returns what a node's daemon logged since the first daemon was told to start or reload."""
    return await service.recent_log(shell, run.seconds_since_start, next(iter(run.plan.logfiles), ""))
