"""Lets a node's package manager download the packages of an installation, and reports the result as findings."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import PACKAGE_REMOVED, Evidence, Finding, Remedy, Severity
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.text import lines_of
from corotui.error_lines import error_summary
from corotui.errors import CommandStoppedError
from corotui.patterns import regex
from corotui.setup.prerequisites.distributions import advice_for
from corotui.setup.prerequisites.packages import zypper
from corotui.setup.prerequisites.rpm_repositories import REPOSITORY_ID, disabled_repository, dnf, dry_run
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, Os, PackageCheck, PackageUse

PACKAGE_UNAVAILABLE = "package-unavailable"
_SECONDS = 300.0
"""The first query of dnf downloads the lists of all repositories."""
_NOT_DOWNLOADED = 69  # EX_UNAVAILABLE
_NOT_TESTED = 75  # EX_TEMPFAIL
_ENABLE = regex(f"corotui: enable ({REPOSITORY_ID})")
_LOCKED = "corotui: locked "
_OFFERED = regex(r"corotui: pacemaker (\S{1,100})")
_OFFERED_COROSYNC = regex(r"corotui: corosync (\S{1,100})")
_HELD = regex(r"corotui: held ([a-z0-9][a-z0-9.+:-]{0,100})")
_REMOVED = regex(r"corotui: removes ([a-z0-9][a-z0-9.+:-]{0,100})")
_MAX_REASON = 1500  # characters
_DOWNLOAD_ADVICE = (
    "If the error is about the network, check the node's route, DNS and repositories with `{update}` as root. A proxy "
    "must be set in {file}, because corotui does not use the variables of a login shell."
)
_TOOLS = {
    "apt": ("apt-get update", "/etc/apt/apt.conf.d/ (Acquire::http::Proxy)"),
    "dnf": ("dnf makecache", "/etc/dnf/dnf.conf"),
    "yum": ("yum makecache", "/etc/yum.conf"),
    "zypper": ("zypper refresh", "/etc/sysconfig/proxy"),
}
"""The command that reads the repositories, and the place of the proxy setting."""

# `apt-get check` takes the locks as an installation does, and also fails after an interrupted run of dpkg.
_APT_STATE = f"""\
export LC_ALL=C
if ! state=$(accepting 100 limit 120 apt-get -qq check 2>&1 </dev/null); then
    holder=$(printf '%s\\n' "$state" | sed -n 's/^E: \\(Could not get lock\\)/\\1/p')
    [ -n "$holder" ] || {{ printf '%s\\n' "$state"; exit 1; }}
    printf '{_LOCKED}%s\\n' "$holder"
fi
"""
# The download goes to a directory of its own inside apt's cache, so that it needs the same space but no lock. apt has
# verified each file that is moved up. The lists of a new machine are often empty or outdated. Newer ones are temporary,
# so they change no other run.
_APT = """\
{state}
setting=$(answer_of 10 apt-config shell cache Dir::Cache::archives/d) || exit {not_tested}
eval "$setting"
work=$(answer_of 10 mktemp -d /var/tmp/corotui.XXXXXX) || exit {not_tested}
archives=$cache/${{work##*/}}
keep() {{
    set --
    for file in "$archives"/*.deb; do [ -L "$file" ] || [ ! -f "$file" ] || set -- "$@" "$file"; done
    [ $# = 0 ] || trying limit 60 mv -t "$cache" "$@"
}}
trap 'keep; trying limit 60 rm -rf "$work" "$archives"' EXIT
no_answer() {{ [ "$1" != 124 ] || echo 'E: The download has not finished within 80 s.'; exit {not_tested}; }}
trap 'exit 1' HUP INT TERM PIPE
limit 10 chmod 755 "$work" && limit 10 mkdir -p "$work/lists" "$work/cache" && [ -d "$work/lists" ] || exit {not_tested}
mkdir -p "$archives/partial" 2>&1 && chmod 755 "$archives" || exit {not_downloaded}
set -- "$cache"/*.deb
[ ! -e "$1" ] || {{ limit 30 ln -st "$archives" "$@" && [ -L "$archives/${{1##*/}}" ]; }} || exit {not_tested}
get() {{ accepting 100 answer_of 80 apt-get -q {options} -o Dir::Cache::archives="$archives" "$@" 2>&1 </dev/null; }}
offered() {{
    result=$(get -s install {words}) || {{ printf '%s\\n' "$result"; exit {not_tested}; }}
    printf '%s\\n' "$result" | sed -n 's/^Remv \\([^ ]*\\).*/corotui: removes \\1/p'
    output_of -v 30 apt-cache policy corosync pacemaker |
        sed -n '/^[a-z]*:$/h; /^ *Candidate:/{{ H; g; s/:.*Candidate://; s/^/corotui: /p; }}'
    exit 0
}}
get -y --download-only install {words} >/dev/null && offered
code=$?
[ $code = 100 ] || no_answer $code
printf 'Dir::State::lists "%s/lists"; Dir::Cache "%s/cache";\\n' "$work" "$work" >"$work/apt.conf"
export APT_CONFIG="$work/apt.conf"
unread=$(get -o Acquire::Languages=none update | sed -n 's/^W: Failed/E: Failed/; /^E:/p')
if ! result=$(get -s install {words}); then
    printf '%s\\n' "${{unread:-$result}}"
    [ -z "$unread" ] || exit {not_downloaded}
    trying limit 30 apt-mark showhold | sed 's/^/corotui: held /'
    exit 1
fi
get -y --download-only install {words} && offered
code=$?
[ $code = 100 ] || no_answer $code
exit {not_downloaded}
"""
# Less patient than the installation, whose retries would outlast the 80 s and so hide the error of a silent mirror.
_APT_OPTIONS = "-o Acquire::Retries=1 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10 -o Debug::NoLocking=1"
# With the check of signatures, dnf would import keys. The installation checks them.
_DNF = """\
try() {{ {dry_run}; }}
download() {{ LC_ALL=C {download} 2>&1 </dev/null || exit {not_downloaded}; }}
repository_options= needed=
result=$(try) && download && exit
for repository in {repositories}; do
    repository_options="$repository_options --enablerepo=$repository --setopt=$repository.skip_if_unavailable=0"
    needed="$needed $repository"
    result=$(try) || continue
    printf 'corotui: enable %s\\n' $needed
    download
    exit
done
printf '%s\\n' "$result"
exit 1
"""
# zypper exits with 7 if another program holds its lock.
_ZYPPER = """\
export LC_ALL=C
{{ {download}; }} 2>&1 </dev/null && exit
[ $? != 7 ] || exit {not_tested}
exit 1
"""


def _script(tool: str, use: PackageUse, words: str) -> str:
    codes = {"not_tested": _NOT_TESTED, "not_downloaded": _NOT_DOWNLOADED}
    if tool == "apt":
        return _APT.format(state=_APT_STATE, words=words, options=_APT_OPTIONS, **codes)
    if tool == "zypper":
        return _ZYPPER.format(download=zypper("install", "--download-only", "--no-recommends", more=words), **codes)
    uses = (use, PackageUse.CLUSTER) if use is PackageUse.BUILD else (use,)
    repositories = " ".join(f"$({disabled_repository(tool, wanted)})" for wanted in uses)
    # dnf 5 accepts --downloadonly only after the command.
    download = f"{dnf(tool, '-y', '--nogpgcheck', 'install', '--downloadonly')} {words}"
    return _DNF.format(dry_run=dry_run(tool, f"install {words}"), download=download, repositories=repositories, **codes)


async def check_packages(shell: Shell, os: Os, use: PackageUse, subject: str, words: str) -> PackageCheck:
    """Download the packages of an installation. `words` are its shell words, and `subject` names them in a sentence.

    Changes only the package manager's cache. Raises NodeUnreachableError.
    """
    script = RemoteScript(with_basics_check(_script(os.package_tool, use, words)), timeout=_SECONDS, name="packages")
    try:
        answer = await script.query(shell, Topic.PACKAGES)
    except CommandStoppedError:
        return PackageCheck(use, subject, None, f"{os.package_tool} did not answer within {_SECONDS:.0f} s.")
    result = answer.output
    if result.ok and not answer.gaps:
        return _passed(use, subject, words, result.text)
    printed = [line for line in lines_of(result.text) if not line.startswith("corotui: ")]
    if answer.gaps and (result.ok or not any(printed)):
        return PackageCheck(use, subject, None, f"{answer.gaps[0].failure.full_clause}.")
    reason = error_summary("\n".join([*printed, result.error_text]), most=_MAX_REASON)
    if result.exit_code == _NOT_TESTED:
        return PackageCheck(use, subject, None, reason)
    named = set(re.split(r"[\s:=,]+", "\n".join(printed)))
    held = tuple(name for name in _noted(_HELD, result.text) if name in named)
    return PackageCheck(use, subject, False, reason, is_download_error=result.exit_code == _NOT_DOWNLOADED, held=held)


def _passed(use: PackageUse, subject: str, words: str, output: str) -> PackageCheck:
    """Return what the script has noted about an installation whose packages it has downloaded."""
    check = PackageCheck(use, subject, True, lock=_lock_in(output))
    check = replace(check, disabled_repositories=_noted(_ENABLE, output))
    # Only apt removes a conflicting package without being told to. dnf and zypper fail instead.
    check = replace(check, removed=_noted(_REMOVED, output))
    if use is not PackageUse.CLUSTER:
        return check
    check = replace(check, pacemaker_version="".join(_noted(_OFFERED, output)[:1]))
    if "corosync" not in words.split():  # it will be built, or is installed
        return check
    return replace(check, corosync_version="".join(_noted(_OFFERED_COROSYNC, output)[:1]))


def _noted(pattern: re.Pattern[str], output: str) -> tuple[str, ...]:
    """Return the values of the script's own lines of one kind."""
    matches = map(pattern.fullmatch, lines_of(output))
    return tuple(match[1] for match in matches if match)


async def read_package_lock(shell: Shell, os: Os) -> str:
    """Return apt's sentence about the holder of its lock, or "". dnf and zypper wait for their locks themselves."""
    if os.package_tool != "apt":
        return ""
    return _lock_in((await RemoteScript(_APT_STATE, timeout=_SECONDS, name="package lock").run(shell)).text)


def _lock_in(output: str) -> str:
    found = (line.removeprefix(_LOCKED) for line in lines_of(output) if line.startswith(_LOCKED))
    return excerpt(next(found, ""), 200)


def unavailable(facts: NodeFacts, check: PackageCheck) -> Finding:
    """Return the finding for a check that did not pass."""
    node = facts.node
    evidence = (Evidence(check.reason, node, facts.os.package_tool),)
    if check.can_install is None:
        what = f"Could not check whether {node} can install {check.subject}."
        return Finding(
            Severity.WARNING,
            PACKAGE_UNAVAILABLE,
            what,
            node=node,
            why=check.reason,
            evidence=evidence,
            basis=SEEN,
        )
    if check.is_download_error:
        update, file = _TOOLS[facts.os.package_tool]
        what = f"{node} cannot download {check.subject}."
        advice = _DOWNLOAD_ADVICE.format(update=update, file=file)
    elif check.held:
        what = (
            f"{node} cannot install {check.subject}. apt-mark holds {format_list(check.held)}, which the error names."
        )
        advice = (
            f"Find out why that hold was set. To end it, run `{command('apt-mark', 'unhold', *check.held)}` as root."
        )
    else:
        what = f"{node} cannot install {check.subject}."
        advice = f"Do what the error asks for. If it says that a package is missing: {advice_for(facts.os, check.use)}"
    remedy = Remedy(f"correct this error of {facts.os.package_tool} on {node}", node, manual=advice)
    return Finding(
        Severity.ERROR,
        PACKAGE_UNAVAILABLE,
        what,
        node=node,
        why=check.reason,
        evidence=evidence,
        remedies=(remedy,),
        basis=REPORTED,
    )


def removal(node: str, check: PackageCheck) -> Finding:
    """Return the error for a check whose installation would remove other packages."""
    manual = f"Find out whether {node} still needs that software. If not, uninstall it yourself."
    return Finding(
        Severity.ERROR,
        PACKAGE_REMOVED,
        f"To install {check.subject} on {node}, apt would remove {format_list(check.removed, most=5)}.",
        node=node,
        why="The packages conflict. A removal also stops the package's services.",
        remedies=(Remedy(f"resolve the conflict on {node}", node, manual=manual),),
        basis=REPORTED,
    )


def findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield a finding for each check that did not pass, and a note for each repository that will be enabled."""
    for node, node_facts in facts.items():
        for check in node_facts.package_checks or ():
            if not check.can_install:
                yield unavailable(node_facts, check)
            if check.removed:
                yield removal(node, check)
            if check.lock:
                what = f"Another program is changing packages on {node}. The installation will wait for it."
                yield Finding(Severity.WARNING, "package-lock-held", what, node=node, why=check.lock, basis=REPORTED)
            for repository in check.disabled_repositories:
                what = f"The repository {repository} is disabled on {node}. The installation will enable it."
                yield Finding(Severity.INFO, "repository-disabled", what, node=node, basis=REPORTED)


def describe_enabling(facts: Sequence[NodeFacts]) -> Iterator[str]:
    """Yield a sentence of a plan for each repository that the installation enables."""
    nodes: dict[str, dict[str, None]] = {}
    for node in facts:
        for check in node.package_checks or ():
            for repository in check.disabled_repositories:
                nodes.setdefault(repository, {})[node.node] = None
    for repository, names in nodes.items():
        yield f"Enable the repository {repository} on {format_list(list(names))}. Later updates need it too."
