"""Shell commands that give dnf and yum the repository that contains corosync.

RHEL and its rebuilds ship the cluster packages in a High Availability repository that is disabled by default. corotui
enables it for each of its own commands, and does not change the node's repository configuration.
"""

from __future__ import annotations

from corotui.cluster.commands import command, quote

# Reads the output of `repolist`. The IDs of RHEL end in a flavor: an update stream (eus, e4s, tus, aus) and "rhui" in
# the clouds. A stream works only on a node with a pinned release, so the flavor must match that of the enabled BaseOS.
# The order of preference is: enabled, the stream of BaseOS, no stream.
# yum prints "ha/7/x86_64", with a marker in front if the cache is stale, and a package count after "enabled".
_CHOOSE = r"""
{
    id = $1; gsub(/^[!*]|\/.*/, "", id); name = tolower(id); on = $0 ~ / enabled(:.*| *)$/;
    stream = name; sub(/.*(baseos|availability|server|addons|^ha)/, "", stream); gsub(/rhui|rpms|-/, "", stream);
    flavor = stream (name ~ /rhui/)
};
name ~ /debug|source/ { next };
on && name ~ /baseos|^(rhui-)?rhel-[0-9]-server/ { base[flavor] = 1 };
name ~ /^(ha|high-?availability|ol[0-9]+_addons|(rhui-)?rhel-(ha-for|.*-highavailability)-.*rpms)$/ {
    ids[++n] = id; enabled[n] = on; plain[n] = (stream == ""); flavors[n] = flavor
};
END {
    for (i = 1; i <= n; i++) {
        rank = plain[i];
        if (flavors[i] in base) rank = 3 - plain[i];
        if (enabled[i]) rank = 4;
        if (rank > best) { best = rank; chosen = ids[i] }
    };
    print chosen
}
"""

OPTIONS = "$repository_options"
"""The words to put in a dnf or yum command that follows `select_repository`."""


def list_available(tool: str) -> str:
    """Return the arguments that list all versions of a package in the repositories, also the installed version."""
    return f"list {'available' if tool == 'yum' else '--available'} --showduplicates"


def select_repository(tool: str, *, required: bool = False) -> str:
    """Return a command that sets the shell variable in OPTIONS. `tool` is "dnf" or "yum".

    No repository is added if an enabled one already offers corosync, such as a local mirror or the core repository of
    Amazon Linux. If `required` is True, commands with OPTIONS fail if the added repository cannot be read. Otherwise
    they skip it, because they may not need it.
    """
    listing = command(tool, "-q", "repolist", "all" if tool == "yum" else "--all")
    offered = f"{quote(tool)} -q {list_available(tool)} corosync >/dev/null 2>&1 </dev/null"
    options = f"--enablerepo=$repository --setopt=$repository.skip_if_unavailable={int(not required)}"
    return (
        f"repository=$(LC_ALL=C {listing} </dev/null | awk {quote(' '.join(_CHOOSE.split()))}); repository_options=; "
        f'[ -z "$repository" ] || {offered} || repository_options="{options}"'
    )


def with_repository(tool: str, line: str) -> str:
    """Return one shell command that selects the repository and then runs `line`, which uses OPTIONS."""
    return f"{{ {select_repository(tool)}; {line}; }}"


def dnf(tool: str, *words: str) -> str:
    """Return a dnf or yum command that uses the selected repository. It must follow `select_repository`."""
    return f"{quote(tool)} {OPTIONS} {command(*words)}"
