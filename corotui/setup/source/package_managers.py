"""Build the command lines that install and remove packages.

A package manager must not be interrupted, so its commands run to completion even if the connection is lost.
"""

import secrets
from collections.abc import Mapping, Sequence
from typing import Protocol

from corotui.cluster.apt import apt_get
from corotui.cluster.commands import command, quote, restore_labels
from corotui.setup.prerequisites.packages import update_apt, zypper
from corotui.setup.prerequisites.rpm_repositories import (
    dnf,
    dry_run,
    list_available,
    select_repository,
    with_repository,
)
from corotui.ssh.fanout import run_to_safe_point
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import Os, PackageUse

PREFIX_STATE_FOLDER = "/var/lib/corotui/prefix"  # holds COMPONENT.files and COMPONENT.mark for prefix installations


class PackageManager(Protocol):
    """The command lines of a package manager. `files` are absolute paths of package files on the node.

    Only these files may be unsigned: corotui built them and verifies their checksums first. apt never checks signatures
    of local files, and dnf and yum check them only if localpkg_gpgcheck is set (dnf.conf(5)). Dependencies come from
    the node's repositories and are verified as usual.
    """

    def list_installed(self) -> str:
        """Return a command that prints every installed package as "NAME VERSION"."""

    def build_ids(self, names: Sequence[str]) -> str:
        """Return a command that prints "NAME BUILD_ID" for each of the named packages that is installed."""

    def install_tools(self, packages: Sequence[str]) -> str:
        """Return a command that installs distribution packages."""

    def dry_run(self, files: Sequence[str]) -> str:
        """Return a command that changes nothing and exits with 0 only if `install` would be accepted."""

    def install(self, files: Sequence[str]) -> str:
        """Return a command that installs the files and their dependencies."""

    def restore(self, remove: Sequence[str], reinstall: Mapping[str, str]) -> str:
        """Return a command that removes `remove` and installs the distribution's versions given in `reinstall`."""


class Apt:
    """apt and dpkg, for Debian and Ubuntu."""

    _GET = apt_get(
        "-q", "-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Use-Pty=0", "-o", "Dpkg::Options::=--force-confold"
    )

    def list_installed(self) -> str:
        # Include packages that a failed transaction left unpacked. Omit those with only configuration files left.
        return "dpkg-query -W -f '${db:Status-Abbrev} ${Package} ${Version}\\n' | sed -n 's/^.[^nc]. *//p' | sort"

    def build_ids(self, names: Sequence[str]) -> str:
        fmt = "${db:Status-Abbrev} ${Package} ${Corotui-Build}\\n"
        return f"{command('dpkg-query', '-W', '-f', fmt, *names)} 2>/dev/null | sed -n 's/^[hi]i  *//p'"

    def install_tools(self, packages: Sequence[str]) -> str:
        install = f"{self._GET} install -y --no-install-recommends {command(*packages)}"
        return f"{install} || {{ {update_apt(packages[0])} && {install}; }}"

    def dry_run(self, files: Sequence[str]) -> str:
        # Retry after an update, because missing or outdated package lists cannot resolve the dependencies.
        line = f"{self._GET} -s install -y --no-install-recommends --allow-downgrades {command(*files)}"
        return f"{line} || {{ {update_apt('libc6')} && {line}; }}"

    def install(self, files: Sequence[str]) -> str:
        words = "install -y --no-install-recommends --allow-downgrades --reinstall"
        return f"{self._GET} {words} {command(*files)}"

    def restore(self, remove: Sequence[str], reinstall: Mapping[str, str]) -> str:
        if not remove and not reinstall:
            return ":"
        # If the repository no longer has the old version, keep or install a newer one.
        old = command(*(f"{name}={version}" for name, version in reinstall.items()))
        select_version = (
            'if apt-cache show "$p" >/dev/null 2>&1; then words="$words $p"; '
            'elif ! dpkg-query -W -f "\\${db:Status-Abbrev}" "${p%%=*}" 2>/dev/null | grep -q "^ii"; '
            'then words="$words ${p%%=*}"; fi'
        )
        options = "install -y --no-install-recommends --allow-downgrades --allow-change-held-packages --purge"
        removed = command(*(f"{name}-" for name in remove))
        return f"words=; for p in {old}; do {select_version}; done; {self._GET} {options} $words {removed}"


class Dnf:
    """dnf or yum, for RHEL, its rebuilds and Amazon Linux. `tool` is the program name."""

    def __init__(self, tool: str) -> None:
        self._tool = tool

    def list_installed(self) -> str:
        return "rpm -qa --qf '%{NAME} %{VERSION}-%{RELEASE}\\n' | sort"

    def build_ids(self, names: Sequence[str]) -> str:
        query = command("rpm", "-q", "--qf", "%{NAME} %{SIGMD5}\\n", *names)
        return f"{query} 2>/dev/null | grep -v ' is not installed'; :"

    def install_tools(self, packages: Sequence[str]) -> str:
        return with_repository(self._tool, self._run("install", *packages), PackageUse.BUILD)

    def dry_run(self, files: Sequence[str]) -> str:
        return with_repository(self._tool, dry_run(self._tool, command("install", *files)))

    def install(self, files: Sequence[str]) -> str:
        # `install` skips a different build of the same version, and an older version.
        again = (
            f"again=; for f in {command(*files)}; do n=$(rpm -qp --qf '%{{NAME}}' \"$f\" 2>/dev/null); "
            '[ "$(rpm -q --qf \'%{SIGMD5}\' "$n")" = "$(rpm -qp --qf \'%{SIGMD5}\' "$f" 2>/dev/null)" ] || '
            'again="$again $f"; done'
        )
        other_builds = f'[ -z "$again" ] || {self._run("reinstall")} $again || {self._run("downgrade")} $again'
        return with_repository(self._tool, f"{self._run('install', *files)} && {{ {again}; {other_builds}; }}")

    def restore(self, remove: Sequence[str], reinstall: Mapping[str, str]) -> str:
        lines = [command(self._tool, "-y", "remove", *remove)] if remove else []
        for name, version in reinstall.items():
            old = f"{name}-{version}"
            # If the repositories no longer have the old version, keep or install a newer one.
            lines.append(
                f"{self._run('install', old)} || {self._run('downgrade', old)} || {self._run('install', name)}"
            )
        line = " && ".join(f"{{ {line}; }}" for line in lines) or ":"
        return with_repository(self._tool, line) if reinstall else line

    def install_exactly(self, packages: Sequence[str]) -> str:
        """Return a command that upgrades or downgrades to `packages` (NAME-VERSION) in one transaction."""
        # `dnf install` also downgrades. `yum install` does nothing for an older version.
        downgrade = f" || {self._run('downgrade', *packages)}" if self._tool == "yum" else ""
        installed = f"{command('rpm', '-q', *packages)} >/dev/null"
        return with_repository(self._tool, f"{self._run('install', *packages)} && {installed}{downgrade}")

    def download(self, packages: Sequence[str]) -> str:
        """Return a command that downloads `packages` and their dependencies into the package manager's cache."""
        return with_repository(self._tool, self._run("install", "--downloadonly", *packages))

    def download_function(self) -> str:
        """Return shell lines that define `download_rpms FOLDER install|reinstall PACKAGE...`."""
        # `dnf5 install` has no --destdir, but it obeys the setting of that name, as dnf 4 does.
        folder = "--downloaddir" if self._tool == "yum" else "--setopt=destdir"
        download = f'{self._run("-q")} "$action" --downloadonly "{folder}=$folder" "$@"'
        return f"{select_repository(self._tool)}\ndownload_rpms() {{ folder=$1 action=$2; shift 2; {download}; }}\n"

    def list_function(self, *, refresh: bool) -> str:
        """Return shell lines that define `list_rpms NAME...`, which prints "NAME.ARCH VERSION", the oldest first.

        The function fails if a repository cannot be read.
        """
        options = ("--setopt=*.metadata_expire=0",) if refresh else ()
        listing = f"LC_ALL=C {dnf(self._tool, '-q', *options)} {list_available(self._tool)}"
        return f'{select_repository(self._tool, required=True)}\nlist_rpms() {{ {listing} "$@"; }}\n'

    def _run(self, *words: str) -> str:
        return dnf(self._tool, "-y", *words)


# `search` prints the newest version first, and exits with 104 if it finds none. It also lists an installed version that
# no repository has.
_LIST_WITH_ZYPPER = r"""list_rpms() (
    export LC_ALL=C ZYPP_LOCK_TIMEOUT=120
    REFRESH || exit
    listed=$(zypper --non-interactive --quiet --table-style 0 search --details --match-exact --type package "$@") ||
        [ $? = 104 ] || exit
    printf '%s\n' "$listed" | tr -d ' ' | awk -F '|' '$3 == "package" && $6 !~ /^[(]/ { print $2 "." $5, $4 }' | tac
)
"""


class Zypper:
    """zypper, for SLE and openSUSE."""

    # zypper(8), install: --allow-unsigned-rpm (zypper 1.14.4 and later) applies only to files on the command line.
    # Repository packages are still verified. --force is needed to downgrade a package or change its vendor, because
    # the built packages have the same names as the distribution's.
    _INSTALL = ("install", "--force", "--no-recommends", "--allow-unsigned-rpm")
    _EXACTLY = ("install", "--oldpackage", "--no-recommends")

    def list_installed(self) -> str:
        return Dnf("").list_installed()

    def build_ids(self, names: Sequence[str]) -> str:
        return Dnf("").build_ids(names)

    def install_tools(self, packages: Sequence[str]) -> str:
        return zypper("install", "--no-recommends", *packages)

    def dry_run(self, files: Sequence[str]) -> str:
        return zypper(*self._INSTALL, "--dry-run", *files)

    def install(self, files: Sequence[str]) -> str:
        return zypper(*self._INSTALL, *files)

    def restore(self, remove: Sequence[str], reinstall: Mapping[str, str]) -> str:
        lines = [zypper("remove", *remove)] if remove else []
        words = [f"{name}={version}" for name, version in reinstall.items()]
        if words:
            lines.append(zypper("install", "--oldpackage", *words))
        return " && ".join(f"{{ {line}; }}" for line in lines) or ":"

    def install_exactly(self, packages: Sequence[str]) -> str:
        """See `Dnf.install_exactly`."""
        return zypper(*self._EXACTLY, *packages)

    def download(self, packages: Sequence[str]) -> str:
        """See `Dnf.download`."""
        return zypper(*self._EXACTLY, "--download-only", *packages)

    def download_function(self) -> str:
        """See `Dnf.download_function`. --force also selects an installed version."""
        words = command("install", "--force", "--no-recommends", "--download-only")
        download = zypper("--quiet", more=f'--pkg-cache-dir "$folder/cache" {words} "$@"')
        collect = """find "$folder/cache" -name '*.rpm' -exec mv -t "$folder" {} + && rm -r "$folder/cache" """
        return f"download_rpms() {{ folder=$1; shift 2; {{ {download}; }} && {collect}; }}\n"

    def list_function(self, *, refresh: bool) -> str:
        """See `Dnf.list_function`."""
        return _LIST_WITH_ZYPPER.replace("REFRESH", "zypper --non-interactive --quiet refresh" if refresh else ":")


class Prefix:
    """Installs under /usr/local and records the installed files, for systems without a supported package manager."""

    def list_installed(self) -> str:
        print_mark = '[ -e "$f" ] && echo "corotui-${f%.mark} $(cat "$f")"'
        return f"cd {PREFIX_STATE_FOLDER} 2>/dev/null && for f in *.mark; do {print_mark}; done; :"

    def build_ids(self, names: Sequence[str]) -> str:
        return self.list_installed()

    def install_tools(self, packages: Sequence[str]) -> str:
        return ":"

    def dry_run(self, files: Sequence[str]) -> str:
        """Return a command that fails if the installation would overwrite a file that corotui did not install."""
        check = (
            'tar -tzf "$f" | sed "s#^\\./#/#" | grep -v "/$" | while read -r p; do '
            f'if [ -e "$p" ] && ! cat {PREFIX_STATE_FOLDER}/*.files 2>/dev/null | grep -qxF "$p"; then '
            'echo "$p already exists"; exit 1; fi; done || exit 1'
        )
        return f"for f in {command(*files)}; do {check}; done"

    def install(self, files: Sequence[str]) -> str:
        lines = [f"mkdir -p {PREFIX_STATE_FOLDER}"]
        for file in files:
            component, mark = _prefix_names(file)
            listed = quote(f"{PREFIX_STATE_FOLDER}/{component}.files")
            new = quote(f"{PREFIX_STATE_FOLDER}/{component}.new")
            lines += [
                f"tar -tzf {quote(file)} | sed 's#^\\./#/#' > {new}",
                # Remove the previous version's files. After a downgrade, ldconfig would still link the newer library.
                f"touch {listed} && grep -v '/$' {listed} | grep -vxFf {new} | while read -r p; do rm -f \"$p\"; done",
                f"mv {new} {listed}",
                f"tar -xzf {quote(file)} -C / --no-same-owner --no-overwrite-dir",
                restore_labels(f"-f {listed}"),
                f"echo {quote(mark)} > {quote(f'{PREFIX_STATE_FOLDER}/{component}.mark')}",
            ]
        lines += ["echo /usr/local/lib > /etc/ld.so.conf.d/corotui.conf", "ldconfig"]
        return " && ".join(lines)

    def restore(self, remove: Sequence[str], reinstall: Mapping[str, str]) -> str:
        if not remove:
            return ":"
        lines = []
        for name in remove:
            component = name.removeprefix("corotui-")
            listed = quote(f"{PREFIX_STATE_FOLDER}/{component}.files")
            lines.append(
                f"if [ -e {listed} ]; then grep -v '/$' {listed} | while read -r p; do rm -f \"$p\"; done; "
                f"grep '/$' {listed} | sort -r | while read -r p; do rmdir \"$p\" 2>/dev/null; done; "
                f"rm -f {listed} {quote(f'{PREFIX_STATE_FOLDER}/{component}.mark')}; fi"
            )
        lines.append(f"rmdir {PREFIX_STATE_FOLDER} 2>/dev/null && rm -f /etc/ld.so.conf.d/corotui.conf; ldconfig")
        return "; ".join(lines)


def package_manager_for(os: Os, form: str) -> PackageManager:
    """Return the package manager that installs packages of this format on the system."""
    if form == "deb":
        return Apt()
    if form != "rpm":
        return Prefix()
    return rpm_manager(os.package_tool)


def rpm_manager(tool: str) -> Dnf | Zypper:
    """Return the package manager of an RPM-based system, by its `Os.package_tool`."""
    if tool == "zypper":
        return Zypper()
    return Dnf("yum" if tool == "yum" else "dnf")


def _prefix_names(file: str) -> tuple[str, str]:
    """Return the component name and the build key from a file name of the form COMPONENT-VERSION-KEY.tar.gz."""
    stem = file.rsplit("/", 1)[-1].removesuffix(".tar.gz")
    rest, _, key = stem.rpartition("-")
    return rest.rpartition("-")[0], key


FOLDER = "/var/lib/corotui"
"""The directory on a node that holds uploaded packages and package manager logs."""
TRANSACTION_TIMEOUT = 1800.0
"""Timeout in seconds for one package manager run, including downloads."""


async def run_detached(shell: Shell, text: str) -> None:
    """Run a package manager command to completion, even if this task is cancelled or the connection is lost.

    Raises CommandError if it fails.
    """
    await run_to_safe_point(_run(shell, text))


async def _run(shell: Shell, text: str) -> None:
    async with shell.stream(detached(text), privileged=True, timeout=TRANSACTION_TIMEOUT) as output:
        async for _ in output:
            pass


def detached(text: str) -> str:
    """Return `detached_command` with a new directory. An earlier run that lost its connection may still be active."""
    return detached_command(text, f"{FOLDER}/run/{secrets.token_hex(4)}")


def detached_command(text: str, folder: str) -> str:
    """Return a command line that runs `text` in a new session, streams its output and exits with its exit code.

    The output and the exit code are also saved as the files "log" and "code" in `folder`, which is created for root.
    """
    inner = f"trap '' HUP INT TERM PIPE; ( {text} ) >log 2>&1 </dev/null; echo $? >code.new; mv code.new code"
    return (
        f"mkdir -p -m 0700 {quote(folder)} && cd {quote(folder)} && rm -f code && : >log && "
        f"{{ setsid sh -c {quote(inner)} >/dev/null 2>&1 </dev/null & }} && "
        'tail --pid=$! -s 0.2 -n +1 -f log; exit "$(cat code)"'
    )
