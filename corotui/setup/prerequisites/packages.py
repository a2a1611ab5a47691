"""Idempotent commands that install distribution packages."""

from collections.abc import Sequence

from corotui.cluster.apt import apt_get, apt_get_to_type
from corotui.cluster.commands import ServiceManager, command, quote
from corotui.setup.prerequisites.distributions import advice_for, apt_alternatives, usual_repository
from corotui.setup.prerequisites.rpm_repositories import dnf, enable_repositories, with_repository
from corotui.stack.facts.model import NodeFacts, Os, PackageUse

_TRIES = 4
APT_FETCH_OPTIONS = ("-o", "Acquire::Retries=3", "-o", "Acquire::http::Timeout=30", "-o", "Acquire::https::Timeout=30")


def update_apt(package: str) -> str:
    """Return a command that updates apt's package lists until they include `package`.

    The command retries because another apt process may hold the lock or a mirror may fail. After the last attempt, the
    command still succeeds if the package is known, because an unrelated repository may be permanently broken.
    """
    update = command("apt-get", "-q", *APT_FETCH_OPTIONS, "update")
    known = f"{command('apt-cache', 'show', package)} >/dev/null 2>&1"
    retry = f'tries=$((tries+1)); [ "$tries" -lt {_TRIES} ] || {{ {known} && break; exit 100; }}; sleep 5'
    return f"tries=0; until {update} && {known}; do {retry}; done"


def zypper(*words: str, more: str = "") -> str:
    """Return a zypper command that fails only if the operation failed. `more` is appended as shell words.

    zypper also exits with 102 or 103 if a restart is needed, 106 if a repository was skipped, and 107 if a
    post-installation script failed (zypper(8)). ZYPP_LOCK_TIMEOUT makes zypper wait for PackageKit's lock.
    """
    line = f"ZYPP_LOCK_TIMEOUT=120 {command('zypper', '--non-interactive', *words)} {more}".rstrip()
    return f"{line} || {{ code=$?; case $code in 102|103|106|107) ;; *) (exit $code) ;; esac; }}"


_WITH_CANDIDATE = r"""/^[^ ]/ { name = $1; sub(/:$/, "", name) } $1 == "Candidate:" && $2 != "(none)" { print name }"""


def first_offered(groups: Sequence[Sequence[str]]) -> str:
    """Return a shell word that expands to the packages that apt offers, from the first group that has one.

    If apt offers none, the word expands to the last group, so that apt reports what is missing.
    """
    offered = [
        f"LC_ALL=C {command('apt-cache', 'policy', *group)} | awk {quote(_WITH_CANDIDATE)} | grep ." for group in groups
    ]
    return f"$({' || '.join(offered)} || {command('echo', *groups[-1])})"


def service_words(os: Os, name: str) -> str:
    """Return the shell words with which the package manager installs "corosync" or "pacemaker"."""
    if os.package_tool != "apt" or name != "pacemaker":
        return quote(name)
    # Pacemaker's recommended packages would add about 200 fence agents and libraries.
    own = command("--no-install-recommends", *apt_alternatives("pacemaker")[0])
    return f"{own} {first_offered(apt_alternatives('resource-agents'))}"


def install_packages(facts: NodeFacts, packages: Sequence[str], use: PackageUse | None = None) -> tuple[str, ...]:
    """Return the commands that install `packages`, or none if the node's package manager is unknown.

    With a `use`, the commands first enable the repositories that its check has found to be disabled.
    """
    match facts.os.package_tool:
        case "apt":
            return (update_apt(packages[0]), apt_install(packages))
        case "dnf" | "yum" as tool:
            line = with_repository(tool, dnf(tool, "-y", "install", *packages))
            if packages[0].startswith(("corosync", "pacemaker")):
                line += f" || {{ echo {quote(advice_for(facts.os, PackageUse.CLUSTER))} >&2; false; }}"
            return (*enable_repositories(tool, facts.disabled_repositories(use)), line)
        case "zypper":
            return (zypper("install", "--no-recommends", *packages),)
    return ()


_SERVICES = "corosync.service pacemaker.service"


def install_service(facts: NodeFacts, name: str = "corosync") -> tuple[str, ...]:
    """Return the commands that install the corosync or pacemaker package without starting the service.

    The result is empty if the node's package manager is unknown. Debian's packages start their services during
    installation. With systemd, a temporary mask prevents this and is always removed. With SysV, invoke-rc.d starts
    nothing in runlevel 1.
    """
    if facts.os.package_tool != "apt":
        return install_packages(facts, (name,), PackageUse.CLUSTER)
    apt = f"{apt_install(())} {service_words(facts.os, name)}"
    if facts.service_manager is ServiceManager.SYSTEMD:
        apt = (
            f"systemctl --runtime mask {_SERVICES} && {{ {apt}; code=$?; "
            f"systemctl --runtime unmask {_SERVICES}; (exit $code); }}"
        )
    else:
        apt = f"RUNLEVEL=1 {apt}"
    return (update_apt(name), apt)


def install_command_to_type(facts: NodeFacts, package: str) -> str:
    """Return one command that an operator can type to install a cluster package, or "" if none is known.

    It omits the options that only an unattended installation needs.
    For dnf and yum it names the distribution's usual repository, because the command that searches for the repository
    is too long to show in a sentence.
    """
    tool = facts.os.package_tool
    if tool == "apt":
        return apt_get_to_type("install", "--no-install-recommends", package)
    if tool == "zypper":
        return command("zypper", "install", "--no-recommends", package)
    if tool not in ("dnf", "yum"):
        return "".join(install_packages(facts, (package,))[-1:])
    repository = usual_repository(facts.os) if tool == "dnf" else ""
    options = (f"--enablerepo={repository}",) if repository else ()
    return command(tool, "-y", *options, "install", package)


def reinstall_corosync(facts: NodeFacts) -> tuple[str, ...]:
    """Return the commands that reinstall the corosync package, or () if corosync was not installed from a package."""
    if "corosync" not in facts.packages:
        return ()
    match facts.os.package_tool:
        case "apt":
            return (update_apt("corosync"), f"{apt_install(('corosync',))} --reinstall")
        case "dnf" | "yum" as tool:
            return (with_repository(tool, dnf(tool, "-y", "reinstall", "corosync")),)
        case "zypper":
            return (zypper("install", "--force", "corosync"),)
    return ()


def restore_library(facts: NodeFacts, library: str) -> tuple[str, ...]:
    """Return the commands that restore a shared library by running ldconfig and, if needed, reinstalling
    its package.
    """
    find = ""
    reinstall = ""
    match facts.os.package_tool if "corosync" in facts.packages and library else "":
        case "apt":
            find = f"dpkg -S {quote(f'*/{library}')} | sed 's/:.*//' | sort -u"
            reinstall = f"{update_apt('corosync')}; {apt_install(())} --reinstall $package"
        case "dnf" | "yum" as tool:
            find = f"rpm -q --whatprovides {quote(f'{library}()(64bit)')}"
            reinstall = with_repository(tool, f"{dnf(tool, '-y', 'reinstall')} $package")
        case "zypper":
            find = f"rpm -q --queryformat '%{{NAME}}' --whatprovides {quote(f'{library}()(64bit)')}"
            reinstall = "ZYPP_LOCK_TIMEOUT=120 zypper --non-interactive install --force $package"
    missing = f"! ldconfig -p | grep -qwF {quote(library)}"
    return ("ldconfig", f"if {missing} && package=$({find}); then {reinstall}; fi") if reinstall else ("ldconfig",)


def apt_install(packages: Sequence[str]) -> str:
    """Return the command that installs packages with apt, without prompts."""
    options = (*APT_FETCH_OPTIONS, "-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Options::=--force-confold")
    return apt_get("-q", *options, "install", "-y", *packages)
