"""Deletes the cluster's secrets on the nodes that a rollout has removed, and reports those that remain."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.members import REMOVED_SUFFIX, LeavingNode
from corotui.changes.config.node_secrets import NODE_SECRETS
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import CONF_PATH
from corotui.directory.files import LocalWriteError
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import KEY_HOLDERS, LEAVE, RunState
from corotui.errors import WorkError
from corotui.ssh import file_scripts
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_EXIT_CONFIGURED = 3
_PATTERNS = " ".join(pattern for secret in NODE_SECRETS for pattern in secret.patterns)
_DELETE = RemoteScript(
    f"""\
conf=$2 key=$3
[ ! -e "$conf" ] || exit {_EXIT_CONFIGURED}
delete() {{
  [ -e "$1" ] || [ -L "$1" ] || return 0
  rm -rf -- "$1" 2>/dev/null || echo "$1"
}}
for path in "$key".corotui-* {_PATTERNS}; do delete "$path"; done
for path in "$conf"{REMOVED_SUFFIX}-* "$conf"{file_scripts.PREVIOUS_SUFFIX}; do
  # Only a file that is known to have no `totem.key` stays.
  grep -Eq '^[[:space:]#]*key[[:space:]]*:' "$path" 2>/dev/null
  [ $? -eq 1 ] || delete "$path"
done
exit 0
""",
    timeout=file_scripts.TIMEOUT,
    name="delete-secrets",
)
"""`delete-secrets CONF KEY` deletes the secrets of a node that has no CONF, and prints the paths that remain."""

_ALL_SECRETS = "the authkeys, and any passwords in the CIB and in the scripts of fence devices"
_SEE_MANUAL = 'see "Secrets on a removed node" in `corotui man members`'


async def with_secrets_deleted(run: RolloutRun, outcome: Outcome) -> Outcome:
    """Delete the secrets on the removed nodes if their removal is final. Return the outcome with the result.

    Call this after the end of the run is recorded. Until then, a rollback needs the secrets.
    """
    members = run.plan.members
    record = run.journal.run(run.run_id)
    if record.is_unfinished or record.state is RunState.UNDONE:
        return outcome
    stopped = run.finished_nodes(LEAVE)
    leaving = [node for node in members.leaving if node.name in stopped]
    if not outcome.is_applied:
        sentences = [_kept(node.name, "the removal was not verified") for node in leaving]
        return replace(outcome, what=" ".join((outcome.what, *sentences)))
    results = await run.run_on_nodes_quietly(leaving, _delete)
    sentences = []
    if clean := [name for name, left in results.ok.items() if not left]:
        holders = {name: key for name, key in record.plan.get(KEY_HOLDERS, {}).items() if name not in clean}
        with suppress(LocalWriteError):  # the removal is done, and the doctor then only warns too often
            run.journal.update_plan(run.run_id, {KEY_HOLDERS: holders})
        sentences.append(f"Deleted the cluster's secrets on {format_list(clean)}. Logs and applications' data stay.")
    sentences += [_not_deleted(name, left) for name, left in results.ok.items() if left]
    sentences += [_kept(name, f"their deletion failed ({error.what})") for name, error in results.errors.items()]
    sentences += [_kept(name, "it was removed as dead") for name in members.dead]
    return replace(outcome, what=" ".join((outcome.what, *sentences)))


async def _delete(node: LeavingNode, shell: Shell) -> list[str]:
    """Return the paths that could not be deleted."""
    result = await _DELETE.run(shell, CONF_PATH, node.key_path)
    if result.exit_code == _EXIT_CONFIGURED:
        raise WorkError("the node has a corosync.conf again", node=node.name, changed="")
    return result.expect().text.splitlines()


def _kept(node: str, reason: str) -> str:
    return f"{node} still has the cluster's secrets, because {reason}. They are {_ALL_SECRETS}; {_SEE_MANUAL}."


def _not_deleted(node: str, paths: Sequence[str]) -> str:
    return f"These secrets could not be deleted on {node}: {format_list(paths, most=8)}. Delete them yourself."
