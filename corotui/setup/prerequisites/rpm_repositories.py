"""Shell commands that give dnf and yum the repositories that contain corosync and its build dependencies.

RHEL and its rebuilds ship these packages in repositories that are disabled by default. A query adds such a repository
only to its own command. An installation enables it permanently: its packages require the exact version of packages in
AppStream, so `dnf upgrade` would fail as soon as AppStream has a newer one.
"""

from collections.abc import Sequence

from corotui.cluster.commands import command, quote
from corotui.setup.prerequisites.distributions import repository_pattern
from corotui.stack.facts.model import PackageUse

# Reads the output of `repolist`. The IDs of RHEL end in a flavor: an update stream (eus, e4s, tus, aus) and "rhui" in
# the clouds. A stream works only on a node with a pinned release, so the flavor must match that of the enabled BaseOS.
# The order of preference is: enabled, the stream of BaseOS, no stream.
# yum prints "ha/7/x86_64", with a marker in front if the cache is stale, and a package count after "enabled".
_CHOOSE = r"""
{
    id = $1; gsub(/^[!*]|\/.*/, "", id); name = tolower(id); on = $0 ~ / enabled(:.*| *)$/;
    stream = match(name, /-(eus|e4s|tus|aus|els|eeus|beta|htb)-/) ? substr(name, RSTART, RLENGTH) : "";
    flavor = stream (name ~ /rhui/)
};
name ~ /debug|source/ { next };
on && name ~ /baseos|^(rhui-)?rhel-[0-9]-server/ { base[flavor] = 1 };
name ~ wanted { ids[++n] = id; enabled[n] = on; plain[n] = (stream == ""); flavors[n] = flavor };
END {
    for (i = 1; i <= n; i++) {
        rank = plain[i];
        if (flavors[i] in base) rank = 3 - plain[i];
        if (enabled[i]) rank = 4;
        if (rank > best) { best = rank; chosen = ids[i] }
    };
    if (best < 4) print chosen
}
"""

REPOSITORY_ID = r"[A-Za-z0-9][\w.:-]{0,200}"
"""The pattern of a valid ID (dnf.conf(5))."""
OPTIONS = "$repository_options"
"""The words to put in a dnf or yum command that follows `select_repository`."""


def list_available(tool: str) -> str:
    """Return the arguments that list all versions of a package in the repositories, also the installed version."""
    return f"list {'available' if tool == 'yum' else '--available'} --showduplicates"


def disabled_repository(tool: str, use: PackageUse) -> str:
    """Return a command that prints the ID of the repository for this use, unless it is enabled or unknown."""
    listing = command(tool, "-q", "repolist", "all" if tool == "yum" else "--all")
    choose = command("awk", "-v", f"wanted={repository_pattern(use)}", " ".join(_CHOOSE.split()))
    return f"LC_ALL=C {listing} </dev/null | {choose}"


def select_repository(tool: str, *, required: bool = False, use: PackageUse = PackageUse.CLUSTER) -> str:
    """Return a command that sets the shell variable in OPTIONS. `tool` is "dnf" or "yum".

    The cluster's repository is not added if an enabled one already offers corosync, such as a local mirror or the core
    repository of Amazon Linux. If `required` is True, commands with OPTIONS fail if that repository cannot be read.
    Otherwise they skip it, because they may not need it. A build also gets the repository of its dependencies.
    """
    offered = f"{quote(tool)} -q {list_available(tool)} corosync 2>/dev/null </dev/null | grep -q '^corosync[.]'"
    options = "--enablerepo=$repository --setopt=$repository.skip_if_unavailable="
    line = (
        f"repository=$({disabled_repository(tool, PackageUse.CLUSTER)}); repository_options=; "
        f'[ -z "$repository" ] || {offered} || repository_options="{options}{int(not required)}"'
    )
    if use is PackageUse.BUILD:
        line += f'; for repository in $({disabled_repository(tool, use)}); do repository_options="{OPTIONS} {options}1"'
        line += "; done"
    return line


def with_repository(tool: str, line: str, use: PackageUse = PackageUse.CLUSTER) -> str:
    """Return one shell command that selects the repositories and then runs `line`, which uses OPTIONS."""
    return f"{{ {select_repository(tool, use=use)}; {line}; }}"


def dnf(tool: str, *words: str) -> str:
    """Return a dnf or yum command that uses the selected repository. It must follow `select_repository`."""
    return f"{quote(tool)} {OPTIONS} {command(*words)}"


def dry_run(tool: str, words: str) -> str:
    """Return a command that prints the transaction for these shell words, and succeeds if dnf would accept it."""
    # With --assumeno, the exit code is 1 whether or not the transaction is possible, so check the output.
    accepted = quote("Operation aborted\\|Exiting on user command\\|Nothing to do")
    line = f"LC_ALL=C {dnf(tool, '--assumeno')} {words}"
    return f'out=$({line} 2>&1 </dev/null); code=$?; echo "$out"; [ $code = 0 ] || echo "$out" | grep -q {accepted}'


def enable_command(repository: str) -> str:
    """Return the command with which an operator enables a repository permanently."""
    if "rhel-" in repository and "rhui" not in repository:
        return command("subscription-manager", "repos", f"--enable={repository}")
    return command("dnf", "config-manager", "--enable", repository)


def enable_repositories(tool: str, repositories: Sequence[str]) -> tuple[str, ...]:
    """Return a command for each repository, which enables it permanently and fails if it stays disabled.

    subscription-manager generates redhat.repo. Other files are edited, because minimal images have no config-manager.
    """
    commands = []
    for repository in repositories:
        section = f"^\\[{repository.replace('.', '[.]')}\\]"
        is_subscribed = f"grep -qs {quote(section)} /etc/yum.repos.d/redhat.repo"
        subscribe = command("subscription-manager", "repos", f"--enable={repository}")
        edit = command("sed", "-i", "--follow-symlinks", f"/{section}/,/^\\[/s/^enabled *=.*/enabled=1/")
        files = f"grep -ls {quote(section)} /etc/yum.repos.d/*.repo"
        is_enabled = f"{quote(tool)} -q repolist </dev/null | grep -q {quote(f'^[!*]*{repository}[ /]')}"
        failure = f"echo {quote(f'The repository {repository} is still disabled.')} >&2; false"
        commands.append(
            f"if {is_subscribed} && command -v subscription-manager >/dev/null; then {subscribe}; "
            f'else {files} | while read -r file; do {edit} "$file"; done; fi; {is_enabled} || {{ {failure}; }}'
        )
    return tuple(commands)
