"""Checks, before a node is drained, that dnf could run the update that `reboot --run` was given."""

from collections.abc import Mapping
from dataclasses import replace

from corotui.changes.reboot.model import RebootPlan
from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.error_lines import error_summary
from corotui.errors import CommandStoppedError
from corotui.patterns import regex
from corotui.setup.prerequisites.rpm_repositories import REPOSITORY_ID, dry_run, enable_command, select_repository
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts

UPDATE_FAILS = "update-fails"
_FLAGS = r"(?: +(?:-y|-q|--assumeyes|--refresh))*"
_PLAIN_UPDATE = regex(rf" *(?:sudo +)?(?:dnf|yum){_FLAGS} +(?:upgrade|update){_FLAGS} *(?:$|&&|;)")
_DISABLED = regex(rf"corotui: disabled ({REPOSITORY_ID})\n")


@dataclass(frozen=True, slots=True)
class UpdateCheck:
    """What a node's dnf says about an update of the whole system."""

    disabled_repository: str = ""
    """The repository that has corosync, if it is disabled."""
    error: str = ""


def is_plain_update(command: str) -> bool:
    """True if a command begins with an update of everything. Other options or earlier commands could repair it."""
    return _PLAIN_UPDATE.match(command) is not None


async def check_update(shell: Shell, tool: str, *, refresh: bool = False) -> UpdateCheck:
    """Run the update as a dry run with the node's own repositories. Changes only the cache."""
    lines = (
        select_repository(tool),
        '[ -z "$repository_options" ] || echo "corotui: disabled $repository"',
        "repository_options=",
        dry_run(tool, "--setopt='*.metadata_expire=0' upgrade" if refresh else "upgrade"),
    )
    try:
        result = await RemoteScript("\n".join(lines), timeout=180.0, name="update").run(shell)
    except CommandStoppedError:
        return UpdateCheck()  # the command has a longer timeout of its own
    disabled = _DISABLED.match(result.text)
    return UpdateCheck(disabled[1] if disabled else "", "" if result.ok else error_summary(result.text))


async def with_update_checks(plan: RebootPlan, facts: Mapping[str, NodeFacts], shells: Shells) -> RebootPlan:
    """Return the plan with a refusal if the update would fail, and a warning if it would skip the cluster."""
    command = plan.request.command
    names = [name for name in plan.names if facts[name].os.package_tool in ("dnf", "yum")]
    if not is_plain_update(command) or not names:
        return plan

    async def check(shell: Shell) -> UpdateCheck:
        return await check_update(shell, facts[shell.node].os.package_tool, refresh="--refresh" in command)

    checks = await on_nodes(shells.for_nodes(names), check)
    checks.raise_all()
    return with_update_problems(plan, checks.ok)


def with_update_problems(plan: RebootPlan, checks: Mapping[str, UpdateCheck]) -> RebootPlan:
    """Return the plan with the refusal or the warning for these checks. Pure."""
    failed = [name for name, check in checks.items() if check.error]
    disabled = [name for name, check in checks.items() if check.disabled_repository]
    cause = ""
    fix = "Repair the repositories or the installed packages there."
    if disabled:
        repository = checks[disabled[0]].disabled_repository
        cause = f"The repository {repository}, which has corosync, is disabled on {_names(disabled)}."
        fix = f"Run `{enable_command(repository)}` there."
    if failed:
        what = f"The update would fail on {_names(failed)}. {cause} {checks[failed[0]].error}".replace("  ", " ")
        next_step = f"{fix} To run it anyway, use --allow-finding {UPDATE_FAILS}."
        refusal = Refusal(UPDATE_FAILS, what, next_step=next_step, override=Override.FINDING)
        return replace(plan, failed_checks=(*plan.failed_checks, refusal))
    if disabled:
        warning = f"{cause} The update will skip the cluster, and fails once its libraries are newer. {fix}"
        return replace(plan, warnings=(*plan.warnings, warning))
    return plan


def _names(names: list[str]) -> str:
    return format_list(names, most=MAX_NAMES)
