"""Asks a node's package manager whether it could install packages, and reports the answer as findings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of
from corotui.errors import CommandStoppedError
from corotui.patterns import regex
from corotui.setup.prerequisites.distributions import advice_for
from corotui.setup.prerequisites.package_errors import error_summary
from corotui.setup.prerequisites.packages import APT_FETCH_OPTIONS, zypper
from corotui.setup.prerequisites.rpm_repositories import REPOSITORY_ID, disabled_repository, dry_run
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, Os, PackageCheck, PackageUse

PACKAGE_UNAVAILABLE = "package-unavailable"
_SECONDS = 180.0
"""The first query of dnf downloads the lists of all repositories."""
_NOT_TESTED = 75  # EX_TEMPFAIL
_ENABLE = regex(f"corotui: enable ({REPOSITORY_ID})")

# The lists of a new machine are often empty or outdated. Newer ones go to a temporary directory, so nothing changes.
_APT = """\
try() {{ LC_ALL=C apt-get -q -s install {words} 2>&1 </dev/null; }}
try >/dev/null && exit
lists=$(mktemp -d /var/tmp/corotui.XXXXXX) || exit {not_tested}
trap 'rm -rf "$lists"' EXIT
trap 'exit 1' HUP INT TERM PIPE
chmod 755 "$lists" && mkdir "$lists/lists" "$lists/cache" || exit {not_tested}
printf 'Dir::State::lists "%s/lists"; Dir::Cache "%s/cache";\\n' "$lists" "$lists" >"$lists/apt.conf"
export APT_CONFIG="$lists/apt.conf"
LC_ALL=C apt-get -qq {options} -o Acquire::Languages=none update 2>&1 </dev/null |
    sed -n 's/^W: Failed/E: Failed/; /^E:/p'
try
"""
_DNF = """\
try() {{ {dry_run}; }}
repository_options= needed=
result=$(try) && exit
for repository in {repositories}; do
    repository_options="$repository_options --enablerepo=$repository --setopt=$repository.skip_if_unavailable=0"
    needed="$needed $repository"
    result=$(try) || continue
    printf 'corotui: enable %s\\n' $needed
    exit
done
printf '%s\\n' "$result"
exit 1
"""
# zypper exits with 7 if another program holds its lock.
_ZYPPER = """\
export LC_ALL=C
{{ {dry_run}; }} 2>&1 </dev/null && exit
[ $? != 7 ] || exit {not_tested}
exit 1
"""


def _script(tool: str, use: PackageUse, words: str) -> str:
    if tool == "apt":
        return _APT.format(words=words, options=" ".join(APT_FETCH_OPTIONS), not_tested=_NOT_TESTED)
    if tool == "zypper":
        line = zypper("install", "--dry-run", "--no-recommends", more=words)
        return _ZYPPER.format(dry_run=line, not_tested=_NOT_TESTED)
    uses = (use, PackageUse.CLUSTER) if use is PackageUse.BUILD else (use,)
    repositories = " ".join(f"$({disabled_repository(tool, wanted)})" for wanted in uses)
    return _DNF.format(dry_run=dry_run(tool, f"install {words}"), repositories=repositories)


async def check_packages(shell: Shell, os: Os, use: PackageUse, subject: str, words: str) -> PackageCheck:
    """Run an installation as a dry run. `words` are its shell words, and `subject` names them in a sentence.

    Changes only the caches of dnf and zypper. Raises NodeUnreachableError.
    """
    script = RemoteScript(_script(os.package_tool, use, words), timeout=_SECONDS, name="packages")
    try:
        result = await script.run(shell)
    except CommandStoppedError:
        return PackageCheck(use, subject, None, f"{os.package_tool} did not answer within {_SECONDS:.0f} s.")
    if result.ok:
        found = (_ENABLE.fullmatch(line) for line in lines_of(result.text))
        return PackageCheck(use, subject, True, disabled_repositories=tuple(match[1] for match in found if match))
    reason = error_summary(f"{result.text}\n{result.error_text}")
    return PackageCheck(use, subject, None if result.exit_code == _NOT_TESTED else False, reason)


def unavailable(facts: NodeFacts, check: PackageCheck) -> Finding:
    """Return the finding for a check that did not pass."""
    node = facts.node
    evidence = (Evidence(check.reason, node, facts.os.package_tool),)
    if check.can_install is None:
        what = f"Could not check whether {node} can install {check.subject}."
        return Finding(Severity.WARNING, PACKAGE_UNAVAILABLE, what, node=node, evidence=evidence, certain=False)
    return Finding(
        Severity.ERROR,
        PACKAGE_UNAVAILABLE,
        f"{node} cannot install {check.subject} from its repositories.",
        node=node,
        evidence=evidence,
        remedies=(Remedy(f"add the repository on {node}", node, manual=advice_for(facts.os, check.use)),),
    )


def findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield a finding for each check that did not pass, and a note for each repository that will be enabled."""
    for node, node_facts in facts.items():
        for check in node_facts.package_checks or ():
            if not check.can_install:
                yield unavailable(node_facts, check)
            for repository in check.disabled_repositories:
                what = f"The repository {repository} is disabled on {node}. The installation will enable it."
                yield Finding(Severity.INFO, "repository-disabled", what, node=node)


def describe_enabling(facts: Sequence[NodeFacts]) -> Iterator[str]:
    """Yield a sentence of a plan for each repository that the installation enables."""
    nodes: dict[str, dict[str, None]] = {}
    for node in facts:
        for check in node.package_checks or ():
            for repository in check.disabled_repositories:
                nodes.setdefault(repository, {})[node.node] = None
    for repository, names in nodes.items():
        yield f"Enable the repository {repository} on {format_list(list(names))}. Later updates need it too."
