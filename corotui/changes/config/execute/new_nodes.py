"""Gives new nodes the packages, files and units that the members have, and rolls these changes back."""

from collections.abc import Sequence

from corotui.changes.config.execute.daemons import nodes_to_restore
from corotui.changes.config.execute.phases import ask_to_stop, possibly_running_pacemaker
from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.inventory import SBD_SETTINGS
from corotui.changes.config.node_secrets import CIB_DIRECTORY
from corotui.cluster.commands import command
from corotui.cluster.events import ProgressState, Purpose
from corotui.engine.nodes import service
from corotui.engine.nodes.new_nodes import CopiedFile, NodeSetup
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.record.journal import SET_UP, STAGE
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_INSTALL_LIMIT = 1800.0  # seconds; allows for a slow connection
_MAX_FILE = 1 << 20  # bytes; the largest copied file is a certificate database of about 40 KiB

_FILES = RemoteScript(
    f"""\
shift
umask 022
action=$1 saved=.corotui-previous-$2 absent=.corotui-absent-$2 cib=$4 directories=$5
is_held "$3" || exit {file_scripts.EXIT_NOT_HELD}
shift 5
[ "$action" != save ] || for d in $directories; do [ -d "$d" ] || mkdir "$d" || exit 1; done
# A file is written through a symbolic link, so its target is backed up.
for t; do
  shift
  set -- "$@" "$(readlink -m "$t")"
done
case $action in
save)
  for t; do
    if [ -e "$t$saved" ] || [ -e "$t$absent" ]; then continue; fi
    if [ -e "$t" ]; then ln "$t" "$t$saved"; else : >"$t$absent"; fi || exit 1
    settle "$t"
  done
  if [ -d "$cib" ]; then
    if [ ! -d "$cib$saved" ]; then
      rm -rf "$cib$absent" && cp -pR "$cib" "$cib$absent" && sync && mv "$cib$absent" "$cib$saved" || exit 1
    fi
    rm -f "$cib"/cib*
  fi
  ;;
restore)
  for t; do
    if [ -e "$t$saved" ]; then mv -f "$t$saved" "$t" 2>/dev/null || [ "$t$saved" -ef "$t" ] || exit 1; fi
    if [ -e "$t$absent" ]; then rm -f "$t" || exit 1; fi
    rm -f "$t$saved" "$t$absent"
  done
  if [ -n "$cib" ] && [ -d "$cib$saved" ]; then
    rm -f "$cib"/cib* && cp -pR "$cib$saved/." "$cib" && mv "$cib$saved" "$cib$absent" || exit 1
    rm -rf "$cib$absent"
  fi
  for d in $(printf '%s\\n' $directories | sort -r); do rmdir "$d" 2>/dev/null; done
  ;;
discard)
  for t; do rm -f "$t$saved" "$t$absent"; done
  [ -z "$cib" ] || rmdir "$cib$saved" 2>/dev/null
  ;;
esac
exit 0
""",
    timeout=60.0,
    name="new-node-files",
)
"""Script that manages the backups of a new node's files: `new-node-files ACTION ID TOKEN CIB DIRECTORIES FILE …`.

"save" creates the DIRECTORIES, backs up each FILE and the directory CIB ("" for none), and empties CIB. "restore"
reverts that. "discard" deletes the backups, except a CIB that was not empty. Each action is idempotent. The backups
record what existed when they were made, which can be more than the plan saw, because packages create files.
"""


def _nodes(run: RolloutRun, setups: Sequence[NodeSetup]) -> list[NodePlan]:
    return [run.plan.node(setup.node) for setup in setups]


async def install_missing_packages(run: RolloutRun) -> NodeResults[str]:
    """Install the packages that the new nodes lack. A rollback does not remove them."""

    async def install(node: NodePlan, shell: Shell) -> str:
        installations = run.plan.additions.setup_of(node.name).installations
        for installation in installations:
            for line in installation.commands:
                (await shell.run(line, privileged=True, timeout=_INSTALL_LIMIT)).expect()
        return f"installed {', '.join(installation.package for installation in installations)}"

    nodes = _nodes(run, [setup for setup in run.plan.additions.setups if setup.installations])
    return await run.run_part_on_nodes(STAGE, nodes, install, limit=_INSTALL_LIMIT)


async def set_up_new_nodes(run: RolloutRun) -> NodeResults[str]:
    """Copy the members' files to the new nodes and enable their units. Idempotent.

    corosync is stopped on these nodes first, because SBD starts only as part of a corosync start. A node that an
    interrupted attempt has set up is skipped, because it may have joined the cluster since.
    """

    async def set_up(node: NodePlan, shell: Shell) -> str:
        setup = run.plan.additions.setup_of(node.name)
        contents = [await _read(run, file, node.name) for file in setup.files]
        await _stop_daemons(node, setup, shell)
        await _manage_backups(run, "save", setup, shell)
        for file, content in zip(setup.files, contents, strict=True):
            await shell.put(file.path, content, mode=file.mode, owner=file.owner, group=file.group)
        await _set_units({change.unit: change.enable for change in setup.units}, shell)
        return "set up like the members"

    if not run.plan.additions.setups:
        return NodeResults[str]()
    finished = run.finished_nodes(SET_UP)
    nodes = [node for node in _nodes(run, run.plan.additions.setups) if node.name not in finished]
    if others := [node.name for node in run.plan.nodes if node not in _nodes(run, run.plan.additions.setups)]:
        run.report_step(SET_UP, ProgressState.SKIPPED, others)
    results = await run.run_part_on_nodes(SET_UP, nodes, set_up, limit=service.LIMIT)
    run.report_step(SET_UP, ProgressState.FAILED if results.failed else ProgressState.DONE)
    return results


async def restore_new_nodes(run: RolloutRun) -> NodeResults[str]:
    """Stop the daemons on the new nodes and revert their set-up. `restore_daemons` must follow.

    The CIB that a node received from the cluster is deleted. With it, a node that starts alone would run the cluster's
    resources a second time.
    """

    async def restore(node: NodePlan, shell: Shell) -> str:
        setup = run.plan.additions.setup_of(node.name)
        await _stop_daemons(node, setup, shell)
        await _manage_backups(run, "restore", setup, shell)
        await _set_units({change.unit: change.was_enabled for change in setup.units}, shell)
        return ""

    touched = nodes_to_restore(run.journal.entries(run.run_id))
    setups = [setup for setup in run.plan.additions.setups if setup.node in touched]
    nodes = _nodes(run, setups)
    # Pacemaker may already have moved services to a new node.
    running = await possibly_running_pacemaker(run, nodes)
    if error := await ask_to_stop(run, [node for node in nodes if node.name in running]):
        return NodeResults({name: error.for_node(name) for name in running})
    run.supervisor.take_down(running)
    return await run.run_on_nodes_quietly(nodes, restore)


def unlisted_new_nodes(run: RolloutRun) -> list[str]:
    """Return the new nodes that Pacemaker must forget after a rollback, or it would fence them at its next start.

    A node that replaces one of the same name is not among them.
    """
    members = run.plan.members
    replaced = (*members.leaving_names, *members.dead)
    new = (setup for setup in run.plan.additions.setups if setup.clears_cib and not setup.was_listed)
    return [setup.node for setup in new if setup.node not in replaced]


async def discard_backups(run: RolloutRun) -> None:
    """Delete the backups of the new nodes' files. Failures are ignored."""

    async def discard(node: NodePlan, shell: Shell) -> None:
        await _manage_backups(run, "discard", run.plan.additions.setup_of(node.name), shell)

    await run.run_on_nodes_quietly(_nodes(run, run.plan.additions.setups), discard)


async def _stop_daemons(node: NodePlan, setup: NodeSetup, shell: Shell) -> None:
    has_pacemaker = node.pacemaker or setup.pacemaker_was_running
    stop = NodePlan(
        node.name, service_action=ServiceAction.STOP, service_manager=node.service_manager, pacemaker=has_pacemaker
    )
    await service.change(stop, shell)


async def _manage_backups(run: RolloutRun, action: str, setup: NodeSetup, shell: Shell) -> None:
    cib = CIB_DIRECTORY if setup.clears_cib else ""
    paths = (file.path for file in setup.files)
    result = await _FILES.run(shell, action, run.file_id, run.lock.token, cib, " ".join(setup.directories), *paths)
    file_scripts.expect_done(result)


async def _set_units(units: dict[str, bool], shell: Shell) -> None:
    """Enable or disable each unit at boot. systemctl then reloads the unit files, including copied drop-ins."""
    for unit, is_enabled in units.items():
        line = command("systemctl", "enable" if is_enabled else "disable", unit)
        (await shell.run(line, privileged=True, timeout=60)).expect()


async def _read(run: RolloutRun, file: CopiedFile, node: str) -> bytes:
    """Return the content that a new node gets for a member's file. The caller must keep it in memory only."""
    source = await run.shell(file.source)
    line = command("cat", file.source_path)
    result = await source.run(line, privileged=True, limit=_MAX_FILE, purpose=Purpose.SECRET)
    # Never include stdout in the error, because it may contain a key.
    if not result.ok or result.truncated:
        raise WorkError(f"Could not read {file.source_path}", node=file.source, changed="")
    if file_scripts.sha256_of(result.stdout) != file.sha256:
        raise WorkError(f"{file.source_path} was modified after the plan was made", node=file.source, changed="")
    return with_sbd_node_name(result.stdout, node) if file.path in SBD_SETTINGS else result.stdout


_SBD_NODE_OPTION = regex(rb"""(?m)^([ \t]*(?:export[ \t]+)?SBD_OPTS=(?:.*[ \t])??["']?-n[ \t]*)[^\s"']+""")


def with_sbd_node_name(settings: bytes, node: str) -> bytes:
    """Return SBD's settings with the node name in `SBD_OPTS="-n NAME"` replaced, if the option is there.

    pcs writes this option on every node (pcs/lib/sbd.py, create_sbd_config). With a member's name, the new node would
    read that member's slot on the SBD disk, and be reset together with it.
    """
    return _SBD_NODE_OPTION.sub(lambda match: match[1] + node.encode(), settings)
