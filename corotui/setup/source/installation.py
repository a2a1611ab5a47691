"""Upload, test, install and verify built packages on one node, and remove them again.

The node's package list is recorded first, so that removing the built packages restores the original ones.
"""

import json
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from corotui.cluster.commands import ServiceManager, quote, restore_labels
from corotui.cluster.events import EventSink, ProgressState, StepChanged
from corotui.cluster.text import lines_of, one_line
from corotui.conf.constants import CONF_DIR, STATE_DIR
from corotui.directory.directory import Directory
from corotui.directory.files import make_folder, read_optional, replace_file
from corotui.error_lines import error_summary
from corotui.errors import CommandError, CorotuiError, FileError, UntrustedFileError, WorkError
from corotui.setup.prerequisites.distributions import advice_for
from corotui.setup.prerequisites.rpm_repositories import enable_repositories
from corotui.setup.source.package_managers import (
    FOLDER,
    TRANSACTION_TIMEOUT,
    PackageManager,
    package_manager_for,
    run_detached,
)
from corotui.setup.source.package_store import NOTHING_INSTALLED, Package, PackageStore, checked_packages, send_packages
from corotui.ssh.fanout import on_each, run_to_safe_point
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, PackageUse


@dataclass(frozen=True, slots=True)
class PackageBaseline:
    """The packages that a node had before corotui installed its own, recorded so that they can be restored."""

    node: str
    form: str
    """Package format: "deb", "rpm" or "prefix"."""
    packages: Mapping[str, str]
    """The version of every package, by name, before corotui first ran the package manager."""
    ours: tuple[str, ...]
    """Names of the packages that corotui built and installed."""
    directories: tuple[str, ...] = ()
    """Directories that did not exist and were created."""
    after: Mapping[str, str] | None = None
    """The version of every package, by name, after corotui last ran the package manager, or None if not recorded."""
    complete: bool = False
    """True if the built packages have been installed, and not only the build dependencies."""

    def compute_restore(self, current: Mapping[str, str]) -> tuple[tuple[str, ...], dict[str, str]]:
        """Return the packages to remove and the versions to reinstall, given the currently installed packages.

        Only changes made by corotui's installation are reverted. Packages that others installed later are kept. If the
        result of the transaction was not recorded, only built packages are removed and missing ones reinstalled.
        """
        after = self._known_after(current)
        added = set(self.ours)
        if self.packages:  # without the original list, only the built packages are known to have been added
            added.update(after)
        to_remove = [name for name in current if name not in self.packages and name in added]
        to_reinstall = {
            name: version
            for name, version in self.packages.items()
            if after.get(name) != version and current.get(name) != version
        }
        return tuple(to_remove), to_reinstall

    def with_changes_of_others(self, current: Mapping[str, str]) -> PackageBaseline:
        """Return a copy of this baseline that includes the package changes made outside corotui.

        Call this before running the package manager again, so that a rollback does not revert those changes.
        """
        if not self.packages:
            return self
        after = self._known_after(current)
        changed = {name for name in {*after, *current} if after.get(name) != current.get(name)} - set(self.ours)
        packages = {name: version for name, version in self.packages.items() if name not in changed}
        packages |= {name: current[name] for name in current if name in changed}
        return replace(self, packages=packages, after=current)

    def _known_after(self, current: Mapping[str, str]) -> Mapping[str, str]:
        """Return the packages that are known to have been on the node after corotui last ran the package manager."""
        if self.after is not None:
            return self.after
        present = {name: version for name, version in self.packages.items() if name in current}
        return present | {name: version for name, version in current.items() if name in self.ours}


class BaselineStore:
    """Stores the PackageBaseline of each node as a JSON file in the cluster directory."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def load(self, node: str) -> PackageBaseline | None:
        """Return the baseline of a node, or None if corotui has installed nothing on it.

        Raises WorkError if the file cannot be read, because it is then unknown which packages may be removed.
        """
        path = self._path(node)
        try:
            data = read_optional(path)
            return None if data is None else _parse(data)
        except FileError, ValueError, TypeError:
            raise WorkError(
                f"Cannot read {path}, which lists the packages that {node} had before corotui installed software.",
                node=node,
                next_step=f"Restore the file from a backup, or delete it. If you delete it, `corotui build --remove` "
                f"will keep all packages that are now installed on {node}.",
            ) from None

    def save(self, baseline: PackageBaseline) -> None:
        """Write a baseline to disk. Call this before changing the node. Raises WorkError on failure."""
        path = self._path(baseline.node)
        try:
            make_folder(self._folder, mode=0o700)
            replace_file(path, json.dumps(asdict(baseline)).encode())
        except OSError as error:
            raise WorkError(
                f"Cannot save the package list of {baseline.node} in {self._folder}: {error.strerror}."
            ) from error

    def delete(self, node: str) -> None:
        """Delete the baseline of a node if it exists."""
        self._path(node).unlink(missing_ok=True)

    def _path(self, node: str) -> Path:
        return self._folder / f"{node}.json"


def _parse(data: bytes) -> PackageBaseline:
    """Decode a baseline. Raises ValueError or TypeError if the data is invalid."""
    before = PackageBaseline(**json.loads(data))
    return replace(
        before,
        packages=dict(before.packages),
        ours=tuple(before.ours),
        directories=tuple(before.directories),
        after=None if before.after is None else dict(before.after),
    )


def parse_installed_packages(text: str) -> dict[str, str]:
    """Parse "NAME VERSION" lines into versions by name. If a name occurs more than once, the last line wins."""
    versions: dict[str, str] = {}
    for line in lines_of(text):
        words = line.split()
        if len(words) == 2:
            versions[one_line(words[0], limit=200)] = one_line(words[1], limit=200)
    return versions


# Directories that a distribution package creates in addition to its files.
DIRECTORIES = ((CONF_DIR, "0755"), (STATE_DIR, "0700"), ("/var/log/cluster", "0755"))
COMPLETE_INSTALLATION = (
    "; ".join(f"[ -d {path} ] || install -d -m {mode} {path}" for path, mode in DIRECTORIES)
    # Removing Debian's package disables its init script, and dpkg gives that mode to the script that replaces it.
    + "; [ ! -f /etc/init.d/corosync ] || chmod 0755 /etc/init.d/corosync"
    + f"; {restore_labels(' '.join(path for path, _ in DIRECTORIES))}"
    + "; ldconfig; systemctl daemon-reload 2>/dev/null; :"
)
"""A shell command that completes the installation of the built packages.

It is also safe to run after installing the distribution's packages.
"""

TOOLS = "tools"
SEND = "send"
DRY_RUN = "rehearse"
INSTALL = "install"
VERIFY = "verify"
SENT = f"{FOLDER}/packages"
"""The directory on a node to which packages are uploaded."""
ROLLED_BACK = "The node was restored to its previous state."
NOTHING_BUILT = "Nothing was built."
# The daemon is queried, because it may have loaded another file than the one that was there before the build.
_RUNS_DEFAULT = (
    """[ "$(corosync-cmapctl nodelist.node. | sed -n 's/.*ring[0-7]_addr .* = //p')" = 127.0.0.1 ] """
    "&& ! pidof pacemakerd"
)


def stop_command(facts: NodeFacts) -> str:
    """Return the command that stops corosync on a node."""
    return (facts.service_manager or ServiceManager.SYSTEMD).command("stop")


@dataclass(slots=True)
class NodeInstallation:
    """The installation of packages on one node."""

    shell: Shell
    facts: NodeFacts
    package_format: str
    """One of "deb", "rpm" or "prefix"."""
    packages: tuple[Package, ...]
    """The packages to install."""
    version: str
    """The corosync version in the packages."""
    baselines: BaselineStore
    report: EventSink
    manager: PackageManager = field(init=False)
    baseline: PackageBaseline | None = None
    """The node's packages before the installation. None until they have been recorded."""
    installed: bool = False
    """True if the built packages were installed in this run."""
    is_first_install: bool = True
    """False if corotui has already completed an installation on this node in an earlier run.

    In that case, a failure does not trigger a rollback.
    """

    def __post_init__(self) -> None:
        self.manager = package_manager_for(self.facts.os, self.package_format)

    @property
    def node(self) -> str:
        return self.shell.node

    @property
    def files(self) -> tuple[str, ...]:
        """Paths of the package files on the node."""
        return tuple(f"{SENT}/{package.file}" for package in self.packages)

    @property
    def is_incomplete(self) -> bool:
        """True if corotui has installed dependencies or packages on the node but never completed an installation."""
        if self.baseline is not None:
            return self.is_first_install
        with suppress(WorkError, UntrustedFileError):  # never remove packages based on an unreadable baseline
            saved = self.baselines.load(self.node)
            return saved is not None and not saved.complete
        return False

    async def is_needed(self) -> bool:
        """False if the node already has the builds in `packages` and corosync reports the expected version."""
        needed = not await self.has_builds() or await self._installed_version() != self.version
        if not needed:
            for step in (SEND, DRY_RUN, INSTALL):
                self.report_step(step, ProgressState.SKIPPED, "already installed")
        return needed

    async def has_builds(self) -> bool:
        """True if every package in `packages` is installed on the node with the same build ID."""
        names = [package.name for package in self.packages]
        marks = await self.shell.run(self.manager.build_ids(names), privileged=True, timeout=60)
        installed = set(marks.text.split("\n"))
        return all(f"{package.name} {package.mark}" in installed for package in self.packages)

    async def send(self, store: PackageStore) -> None:
        """Upload all package files concurrently and verify their checksums on the node."""
        size = f"{sum(package.size for package in self.packages) / 1e6:.1f} MB"
        with self._step(SEND, f"{len(self.packages)} packages, {size}", done=size):
            await send_packages(self.shell, store, self.packages, SENT)

    async def dry_run(self) -> None:
        """Check that the node's package manager would accept the packages. Changes nothing."""
        line = checked_packages(self.packages, SENT, self.manager.dry_run(self.files))
        with self._step(DRY_RUN, "running a dry run", done="dry run passed"):
            result = await self.shell.run(line, privileged=True, timeout=TRANSACTION_TIMEOUT)
            if not result.ok:
                summary = error_summary(f"{result.text}\n{result.error_text}")
                raise self._error(f"The package manager rejected the packages: {summary}", NOTHING_INSTALLED)

    async def stop_default(self) -> None:
        """Stop a corosync that runs the package's default configuration. Raises WorkError for any other corosync."""
        if not (await self.shell.run(_RUNS_DEFAULT, privileged=True)).ok:
            what = "Did not stop corosync, because it is no longer running only the package's default configuration."
            raise self._error(what, NOTHING_INSTALLED)
        (await self.shell.run(stop_command(self.facts), privileged=True, timeout=120)).expect()

    async def save_baseline(self) -> None:
        """Record the node's packages before any change. An existing baseline is updated, not replaced."""
        packages = await self._snapshot()
        tests = "; ".join(f"[ -d {path} ] || echo {path}" for path, _ in DIRECTORIES)
        absent = (await self.shell.run(f"{tests}; :")).expect().text.split()
        ours = tuple(package.name for package in self.packages)
        saved = self.baselines.load(self.node)
        self.is_first_install = saved is None or not saved.complete
        if saved is not None and saved.form == self.package_format:
            saved = saved.with_changes_of_others(packages)
            self.baseline = replace(saved, ours=tuple(dict.fromkeys((*saved.ours, *ours))))
        else:
            self.baseline = PackageBaseline(self.node, self.package_format, packages, ours, tuple(absent))
        self.baselines.save(self.baseline)

    async def save_result(self, *, complete: bool = False) -> None:
        """Record the package list after a package manager run, so that later changes by others can be recognized.

        `complete` is True if the built packages are now installed. Once recorded as True, it stays True.
        """
        assert self.baseline is not None
        self.baseline = replace(
            self.baseline, after=await self._snapshot(), complete=complete or self.baseline.complete
        )
        self.baselines.save(self.baseline)

    async def install_tools(self, names: Sequence[str], repositories: Sequence[str] = ()) -> None:
        """Enable the repositories, and install the build dependencies on the build node."""
        if not names:
            self.report_step(TOOLS, ProgressState.SKIPPED, "already installed")
            return
        count = f"{len(names)} packages"
        listed = " ".join(names)
        with self._step(TOOLS, f"{count}: {listed}", done=count, limit=TRANSACTION_TIMEOUT):
            await self.save_baseline()
            lines = (*enable_repositories(self.facts.os.package_tool, repositories), self.manager.install_tools(names))
            try:
                await self._run_transaction(" && ".join(f"{{ {line}; }}" for line in lines))
            except CommandError as failed:
                advice = advice_for(self.facts.os, PackageUse.BUILD)
                next_step = f"Install these packages on the node, then try again: {listed}. {advice}"
                raise WorkError(
                    f"Could not install the build dependencies: {error_summary(failed.output)}",
                    node=self.node,
                    changed=NOTHING_BUILT,
                    next_step=next_step,
                ) from failed

    async def install(self) -> None:
        """Install the packages. If a first installation fails, roll the node back."""
        line = checked_packages(self.packages, SENT, self.manager.install(self.files))
        with self._step(INSTALL, "installing packages", done="installed", limit=TRANSACTION_TIMEOUT):
            try:
                await self._run_transaction(f"{{ {line}\n}} && {{ {COMPLETE_INSTALLATION}; }}")
            except CommandError as failed:
                changed = "The previous installation on this node may have been partly replaced."
                if self.is_first_install:
                    await self.roll_back()
                    changed = ROLLED_BACK
                raise self._error(
                    f"Could not install the packages: {error_summary(failed.output)}", changed
                ) from failed
            self.installed = True
            await self.save_result(complete=True)

    async def verify(self) -> None:
        """Check the version of the installed corosync. Raises WorkError if it is not the planned version."""
        with self._step(VERIFY, "checking the corosync version", done=f"corosync {self.version}"):
            found = await self._installed_version()
            if found != self.version:
                what = f"Expected corosync {self.version}, but `corosync -v` reported {found or 'nothing'}."
                raise WorkError(what, node=self.node, changed="")

    async def _installed_version(self) -> str:
        """Return the version of the installed corosync, or the error output if corosync cannot run."""
        output = (await self.shell.run("corosync -v 2>&1", privileged=True)).text
        version = re.search(r"version '?([\w.~+-]+)'?", output)
        return version[1] if version else one_line(output.strip(), limit=300)

    async def roll_back(self) -> None:
        """Remove the built packages and reinstall the previous ones. Raises WorkError on failure."""
        before = self.baseline or self.baselines.load(self.node)
        if before is None:
            return
        await run_to_safe_point(self._undo(before))
        self.baselines.delete(self.node)
        self.baseline = None
        self.installed = False

    async def clean_up(self) -> None:
        """Remove the uploaded files and the package manager logs from the node."""
        await self.shell.run(f"rm -rf {SENT} {FOLDER}/run && rmdir {FOLDER} 2>/dev/null; :", privileged=True)

    async def _snapshot(self) -> dict[str, str]:
        """Return the version of every package installed on the node, by name.

        An empty list is an error, because a rollback would then treat every package as installed by corotui.
        """
        result = await self.shell.run(self.manager.list_installed(), privileged=True, timeout=120, limit=8 << 20)
        packages = parse_installed_packages(result.expect().text)
        if result.truncated or not (packages or self.package_format == "prefix"):
            raise WorkError("Could not get the list of installed packages from the package manager.", node=self.node)
        return packages

    async def _run_transaction(self, text: str) -> None:
        """Run the package manager to completion, even if this task is cancelled or the connection is lost.

        The resulting package list is always recorded. Raises CommandError on failure.
        """
        try:
            await run_detached(self.shell, text)
        finally:
            await self.save_result()

    async def _undo(self, before: PackageBaseline) -> None:
        to_remove, to_reinstall = before.compute_restore(await self._snapshot())
        try:
            await run_detached(self.shell, self.manager.restore(to_remove, to_reinstall))
        except CommandError as failed:
            raise WorkError(
                f"Could not roll back the installation: {error_summary(failed.output)}",
                node=self.node,
                changed="Some of the packages are still installed.",
                next_step="Fix the package manager on the node, then run `corotui build --remove`. "
                f"Packages to remove: {' '.join(to_remove) or 'none'}. "
                f"Packages to reinstall: {' '.join(to_reinstall) or 'none'}.",
            ) from failed
        await self.shell.run(_cleanup_command(before.directories), privileged=True, timeout=120)

    def _error(self, what: str, changed: str) -> WorkError:
        next_step = "Fix the problem on the node, then try again."
        return WorkError(what, node=self.node, changed=changed, next_step=next_step)

    @contextmanager
    def _step(self, step: str, detail: str, *, done: str, limit: float | None = None) -> Iterator[None]:
        """Report the progress of a step, showing `detail` while it runs and `done` or the error when it ends."""
        self.report_step(step, ProgressState.RUNNING, detail, limit)
        try:
            yield
        except CorotuiError as error:
            self.report_step(step, ProgressState.FAILED, error.what)
            raise
        self.report_step(step, ProgressState.DONE, done)

    def report_step(self, step: str, state: ProgressState, detail: str, limit: float | None = None) -> None:
        """Report the state of a step on this node."""
        self.report(StepChanged(step=step, state=state, node=self.node, detail=detail, limit=limit))


# If corosync is no longer installed, remove the links that start it at boot, as a distribution package would.
_REMOVE_BOOT_LINKS = (
    "PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin; if ! command -v corosync >/dev/null 2>&1; then "
    "for name in corosync corosync-notifyd; do rm -f /etc/systemd/system/*.wants/$name.service "
    "/etc/rc?.d/[SK]??$name /etc/rc.d/rc?.d/[SK]??$name; done; fi"
)


def _cleanup_command(created: Sequence[str]) -> str:
    """Return a command that removes the `created` directories if they are empty apart from corosync's ring ID files."""
    lines = [_REMOVE_BOOT_LINKS]
    if STATE_DIR in created:
        lines.append(f"rm -f {STATE_DIR}/ringid_*")
    if created:
        lines.append(f"rmdir {' '.join(quote(path) for path in created)} 2>/dev/null")
    return "; ".join([*lines, "systemctl daemon-reload 2>/dev/null", ":"])


async def on_all_nodes(
    installations: Sequence[NodeInstallation], action: Callable[[NodeInstallation], Awaitable[object]]
) -> dict[str, CorotuiError]:
    """Run the action on all nodes concurrently, wait for all of them, and return the errors by node."""
    by_node = {installation.node: installation for installation in installations}
    return (await on_each(by_node, lambda node: action(by_node[node]))).errors


def baseline_store_of(directory: Directory) -> BaselineStore:
    return BaselineStore(directory.make_state_dir() / "source" / "before")
