"""Query which versions of the corosync packages are installed on a node, and which its repositories offer."""

from collections.abc import Mapping
from dataclasses import dataclass

from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.text import lines_of, one_line
from corotui.conf.version import Version, version_or_none
from corotui.error_lines import error_summary
from corotui.errors import RefusedError, WorkError
from corotui.setup.prerequisites.packages import update_apt
from corotui.setup.source.build_plan import upstream_version
from corotui.setup.source.package_managers import TRANSACTION_TIMEOUT, rpm_manager
from corotui.setup.source.trial import check_new_corosync
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell
from corotui.ssh.tool_reports import error_line
from corotui.stack.facts.model import NodeFacts

TOOLS = ("apt", "dnf", "yum", "zypper")
"""The package managers that support an upgrade."""

# ${source:Package} selects corosync's own libraries, which have its version and are upgraded with it.
# [^nc] also matches a package that is unpacked but not configured.
# apt-cache is called once for all packages, because every call reads the lists of all repositories.
QUERY_APT = RemoteScript(
    with_basics_check(r"""
format='${db:Status-Abbrev} ${source:Package} ${Package} ${Version}\n'
found=$(answer_of 10 dpkg-query -W -f "$format") || [ $? -ne 124 ] || exit 124
found=$(printf '%s\n' "$found" | sed -n 's/^.[^nc]. *corosync \([^ ]*\) \([^ ]*\)$/installed \1 \2/p')
[ -n "$found" ] || exit 0
printf '%s\n' "$found"
# `update_apt` tolerates a failed update, so a broken apt-get would leave old lists without any sign.
answer_of 5 apt-get -v >/dev/null
# shellcheck disable=SC2046
offered=$(output_of -v 30 apt-cache madison $(printf '%s\n' "$found" | cut -d ' ' -f 2)) || [ $? -ne 124 ] || exit 124
offered=$(printf '%s\n' "$offered" | sed -n 's/^ *\([^ |]*\) *| *\([^ |]*\) *|.*/available \1 \2/p')
printf '%s\n' "$offered"
now=$(printf '%s\n' "$found" | sed -n 's/^installed corosync //p')
for version in $(printf '%s\n' "$offered" | sed -n 's/^available corosync //p'); do
    if accepting 1 limit 10 dpkg --compare-versions "$version" lt "$now"; then echo "older corosync $version"; fi
done
"""),
    timeout=60.0,
    limit=1 << 20,
)
# `list` prints the oldest version first, and exits with 1 if it finds none. yum wraps its lines after a long name.
_QUERY_RPM = r"""
found=$(answer_of 60 rpm -qa --qf '%{SOURCERPM} %{NAME} %{VERSION}-%{RELEASE}\n' |
    sed -n 's/^corosync-[0-9][^ ]* \([^ ]*\) \([^ ]*\)$/installed \1 \2/p')
[ -n "$found" ] || exit 0
printf '%s\n' "$found"
names=$(printf '%s\n' "$found" | cut -d ' ' -f 2)
# shellcheck disable=SC2086
offered=$(list_rpms $names 2>&1 </dev/null) || case $offered in
    *"No matching "[Pp]ackages*) ;;
    *) printf '%s\n' "$offered" >&2; exit 1 ;;
esac
offered=$(printf '%s\n' "$offered" | tr -s ' ' '\n' | names=$names awk '
    BEGIN { split(ENVIRON["names"], list); for (i in list) wanted[list[i]] = 1 }
    name != "" { sub(/^[0-9]+:/, ""); print "available", name, $0; name = ""; next }
    sub(/[.][^.]+$/, "") && $0 in wanted { name = $0 }' | tac)
printf '%s\n' "$offered"
now=$(printf '%s\n' "$found" | sed -n 's/^installed corosync //p')
compare='%{lua:print(rpm.vercmp(os.getenv("version"), os.getenv("now")))}'
for version in $(printf '%s\n' "$offered" | sed -n 's/^available corosync //p'); do
    order=$(export version now; accepting 1 limit 10 rpm --eval "$compare") # rpm 4.11 has no rpm.vercmp
    if [ "$order" = -1 ]; then echo "older corosync $version"; fi
done
"""


@dataclass(frozen=True, slots=True)
class PackageVersions:
    """The packages of corosync on a node."""

    installed: Mapping[str, str] = frozendict()
    """The installed versions of corosync and its own libraries, by package name."""
    available: Mapping[str, tuple[str, ...]] = frozendict()
    """The versions available in the repositories, newest first, by package name."""
    older: frozenset[str] = frozenset()
    """The available versions of corosync that the package manager considers older than the installed version."""

    @property
    def version(self) -> str:
        """The installed version of the corosync package, or ""."""
        return self.installed.get("corosync", "")

    @property
    def can_download_installed(self) -> bool:
        """True if the repositories still have every installed package in its installed version."""
        return all(version in self.available.get(name, ()) for name, version in self.installed.items())

    def installable_versions(self) -> tuple[str, ...]:
        """Return the versions that are available for every installed package, newest first."""
        offered = self.available.get("corosync", ())
        return tuple(
            version for version in offered if all(version in self.available.get(name, ()) for name in self.installed)
        )


def parse_versions(text: str) -> PackageVersions:
    """Parse the output of QUERY_APT or _QUERY_RPM, skipping malformed lines."""
    installed: dict[str, str] = {}
    available: dict[str, list[str]] = {}
    older = set()
    for line in lines_of(text):
        words = [one_line(word, limit=200) for word in line.split()]
        if len(words) != 3:
            continue
        if words[0] == "installed":
            installed[words[1]] = words[2]
        elif words[0] == "older":
            older.add(words[2])
        elif words[0] == "available" and words[2] not in available.setdefault(words[1], []):
            available[words[1]].append(words[2])
    return PackageVersions(installed, {name: tuple(versions) for name, versions in available.items()}, frozenset(older))


async def query_versions(facts: NodeFacts, shell: Shell) -> PackageVersions:
    """Refresh the node's package lists and return the installed and available versions.

    Raises RefusedError if the node's package manager is not in TOOLS, and WorkError if the query fails.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        raise RefusedError(
            f"corotui cannot upgrade packages with {tool or 'the package manager of this system'}.",
            node=shell.node,
            next_step="Upgrade the nodes manually, one at a time, and run `corotui restart NODE` after each.",
        )
    if tool == "apt":
        update = await shell.run(update_apt("corosync"), privileged=True, timeout=TRANSACTION_TIMEOUT)
        failure = ToolFailure("apt-get", FailureKind.FAILED, update.exit_code, error_line(update.error_text, "apt-get"))
        note_gaps(shell.node, "apt-get update", [] if update.ok else [QueryGap(shell.node, Topic.PACKAGES, failure)])
        return await _query_apt(shell)
    return await _query_rpm(shell, tool, refresh=True)


async def _query_apt(shell: Shell) -> PackageVersions:
    """Return the versions on a node with apt. Raises WorkError if a tool fails, which would look like no upgrade."""
    result = await QUERY_APT.query(shell, Topic.PACKAGES)
    return parse_versions(result.required().expect().text)


async def _query_rpm(shell: Shell, tool: str, *, refresh: bool) -> PackageVersions:
    """Return the versions on a node with RPM packages. Raises WorkError if a repository cannot be read."""
    body = with_basics_check(rpm_manager(tool).list_function(refresh=refresh) + _QUERY_RPM)
    result = (await RemoteScript(body, timeout=180.0, name="versions").query(shell, Topic.PACKAGES)).required()
    if not result.ok:
        raise WorkError(
            f"Could not query the package repositories: {error_summary(result.error_text)}",
            node=shell.node,
            next_step="Fix the repository configuration on the node, then try again.",
        )
    return parse_versions(result.text)


_COROSYNC_3_2 = Version(3, 2)


@dataclass(frozen=True, slots=True)
class UpgradeOffer:
    """A version of corosync that a node's repositories offer, and that the node's test did not reject."""

    version: str
    not_tested_because: str = ""
    """The reason why the version could not be tested with the node's configuration, or "" if it passed the test."""


async def query_upgrade_offer(facts: NodeFacts, shell: Shell) -> UpgradeOffer | None:
    """Return the newest corosync in the node's cached package lists if it is an upgrade to 3.2 or later.

    Raises RefusedError if the node could not rejoin the cluster with that version, and WorkError if the query fails.
    """
    tool = facts.os.package_tool
    if tool not in TOOLS:
        return None
    if tool == "apt":
        versions = await _query_apt(shell)
    else:
        versions = await _query_rpm(shell, tool, refresh=False)
    offered = next(iter(versions.installable_versions()), "")
    release = version_or_none(upstream_version(offered))
    if release is None or release < _COROSYNC_3_2 or offered in (versions.version, *versions.older):
        return None
    sign = "=" if tool == "apt" else "-"
    packages = [f"{name}{sign}{offered}" for name in versions.installed]
    return UpgradeOffer(offered, await check_new_corosync(shell, tool, offered, packages))
