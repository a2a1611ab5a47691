"""Reads the versions of Pacemaker and corosync that a node runs, has installed, and could install."""

import re
from collections.abc import Mapping
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.gaps import Topic
from corotui.cluster.text import lines_of
from corotui.conf.version import FEATURES, Version, version_or_none
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.setup.prerequisites.rpm_repositories import disabled_repository
from corotui.setup.source.build_plan import upstream_version
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import PackageUse
from corotui.stack.pacemaker.values import version_numbers

Numbers = tuple[int, ...]
"""A release or a feature set of Pacemaker. Empty if it is unknown."""

_DISABLED_REPOSITORIES = "".join(
    f"disabled_{tool}() {{ {disabled_repository(tool, PackageUse.CLUSTER)}; }}\n" for tool in ("dnf", "yum")
)
# A daemon's own executable still has the running version after its package was upgraded. If its libraries are gone,
# Pacemaker 2.1.5 and later also have the feature set in a node attribute (daemons/controld/controld_join_client.c).
# `offers` prints "NAME VERSION" from the cached lists. Pinned, held, excluded and locked packages are left out.
# `check-update` exits with 100 if there are updates (dnf(8)). zypper's columns end in name, current, available, arch.
_VERSIONS = FramedScript(
    _DISABLED_REPOSITORIES
    + r"""
running() {
    set -- "$2" $(daemon_pids "$1")
    [ -n "$2" ] && program_version 5 "$PROC/$2/exe" "$1"
}
running_pacemaker() {
    running pacemakerd --features || accepting "any 127" limit 5 attrd_updater --query --name '#feature-set'
}
offers() {
    export LC_ALL=C
    case $1 in
    apt)
        [ -n "$(limit 5 apt-get indextargets 'Identifier: Packages')" ] || return 1
        held=$(limit 5 dpkg --get-selections pacemaker corosync | awk '$2 == "hold" { printf "%s: ", $1 }')
        found=$(answer_of 20 apt-cache policy pacemaker corosync) || return
        printf '%s\n' "$found" | awk -v held="$held" '/^[a-z]/ { name = $1 }
            $1 == "Candidate:" && !index(held, name) { sub(/:$/, "", name); print name, $2 }' ;;
    dnf | yum)
        # A disabled repository has no cache. The operator's command may enable it.
        repository=$("disabled_$1")
        source=-C
        [ -z "$repository" ] || source=--enablerepo=$repository
        found=$(accepting 100 limit 30 "$1" -q "$source" '--setopt=*.skip_if_unavailable=0' \
            check-update pacemaker corosync)
        case $? in 0 | 100) ;; *) return 1 ;; esac
        printf '%s\n' "$found" | awk '/^(pacemaker|corosync)[.]/ { sub(/[.].*/, "", $1); print $1, $2 }' ;;
    zypper)
        found=$(limit 20 zypper --non-interactive --quiet --no-refresh --table-style 0 list-updates) || return
        printf '%s\n' "$found" | tr -d ' ' | awk -F '|' 'NF > 4 { print $(NF - 3), $(NF - 1) }' ;;
    *) return 1 ;;
    esac
}
[ -n "$(daemon_pids pacemakerd)" ] && absent= || absent=127
section installed accepting "$absent" program_version 5 pacemakerd --features
section running running_pacemaker
section corosync running corosync -v
[ -z "$2" ] || section offers offers "$2"
""",
    name="stack-versions",
    topic=Topic.VERSION,
    seconds=55.0,
    reuse_shell=True,
)
"""Usage: `stack-versions [PACKAGE_TOOL]`."""

_RELEASE = regex(r"^Pacemaker (\d{1,4}\.\d{1,4}\.\d{1,4})", re.MULTILINE)
_FEATURE_SET = regex(r'(?:Supporting v|value=")(\d{1,4}\.\d{1,4}\.\d{1,4})')
_COROSYNC = regex(r"version '([^']{1,60})'")
_OFFER = regex(r"(pacemaker|corosync) (\d\S{0,200})")


@dataclass(frozen=True, slots=True)
class StackVersions:
    """The versions on one node."""

    pacemaker: Numbers = ()
    """The installed release of Pacemaker."""
    installed_features: Numbers = ()
    """The feature set of the installed Pacemaker."""
    running_features: Numbers = ()
    running_corosync: Version | None = None
    offers: Mapping[str, str] | None = frozendict()
    """The upstream release that an update would install, by package. None if the package lists could not be read."""


async def read_stack_versions(shell: Shell, package_tool: str | None) -> StackVersions:
    """Return the versions on a node, and with a tool also those in its cached package lists. Changes nothing.

    A version that cannot be read is unknown. Raises NodeUnreachableError.
    """
    arguments = () if package_tool is None else (package_tool or "unknown",)
    try:
        sections = await _VERSIONS.run(shell, *arguments)
    except WorkError:
        sections = {}
    installed = text_seen(sections, "installed")
    return StackVersions(
        _numbers(_RELEASE, installed),
        _numbers(_FEATURE_SET, installed),
        _numbers(_FEATURE_SET, text_seen(sections, "running")),
        _parse_corosync(text_seen(sections, "corosync")),
        {} if package_tool is None else _parse_offers(sections.get("offers", MISSING_SECTION)),
    )


def _numbers(pattern: re.Pattern[str], text: str) -> Numbers:
    found = pattern.search(text)
    return version_numbers(found[1]) if found else ()


def _parse_corosync(text: str) -> Version | None:
    found = _COROSYNC.search(text)
    release = version_or_none(found[1]) if found else None
    return release and replace(release, features=tuple(word for word in FEATURES if word in text.split()))


def _parse_offers(section: OutputSection) -> dict[str, str] | None:
    if not section.is_complete or section.exit_code != 0:
        return None
    offers = {}
    for line in lines_of(section.text):
        if found := _OFFER.fullmatch(line):
            offers[found[1]] = upstream_version(found[2])
    return offers
