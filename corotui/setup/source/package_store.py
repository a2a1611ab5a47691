"""Store built packages on the local machine and upload them to nodes."""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from corotui.cluster.commands import quote
from corotui.cluster.phrasing import last_part
from corotui.directory.directory import Directory
from corotui.directory.files import make_folder, read_file, replace_file
from corotui.errors import FileError, WorkError
from corotui.setup.source.package_managers import FOLDER
from corotui.ssh.fanout import gather_or_raise
from corotui.ssh.shell import Shell

_SUM_SECONDS = 60  # timeout for checksumming all packages, which total a few MB
NOTHING_INSTALLED = "No built package was installed."


@dataclass(frozen=True, slots=True)
class Package:
    """A built package."""

    component: str
    """The component that the package contains, such as "libqb"."""
    name: str
    version: str
    key: str
    """The hash that identifies the build job that produced the package (see `Job.key`)."""
    file: str
    """The name of the package file in the local PackageStore."""
    sha256: str
    """SHA-256 of the file in hex digits."""
    size: int
    """Size of the file in bytes."""
    mark: str
    """A build ID that distinguishes builds of the same version. It can be queried on a node."""


@dataclass(frozen=True, slots=True)
class PackageStore:
    """A local cache of built packages, indexed by job key, so that each job is built only once."""

    folder: Path

    def path(self, package: Package) -> Path:
        return self.folder / package.key / package.file

    def load(self, key: str) -> tuple[Package, ...]:
        """Return the packages of a job, or () if any of them is missing or has a wrong checksum."""
        try:
            listed = json.loads(read_file(self.folder / key / "packages.json"))
            packages = tuple(Package(**entry) for entry in listed)
            for package in packages:
                if hashlib.sha256(read_file(self.path(package))).hexdigest() != package.sha256:
                    return ()
        except FileError, ValueError, TypeError:
            return ()
        return packages

    def load_all(self, keys: Sequence[str]) -> tuple[Package, ...]:
        """Return the packages of several jobs, or () if those of any job are missing."""
        stored = [self.load(key) for key in keys]
        return tuple(package for packages in stored for package in packages) if all(stored) else ()

    def save(self, key: str, packages: Sequence[tuple[Package, bytes]]) -> None:
        """Store the packages of a job. Raises WorkError if they cannot be written."""
        folder = self.folder / key
        try:
            make_folder(folder, mode=0o700)
            for package, data in packages:
                replace_file(folder / package.file, data)
            replace_file(folder / "packages.json", json.dumps([asdict(package) for package, _ in packages]).encode())
        except OSError as error:
            raise WorkError(
                f"Cannot save the packages in {folder}: {error.strerror}.",
                changed="The packages remain on the build node.",
            ) from error


def package_store_of(directory: Directory) -> PackageStore:
    return PackageStore(directory.make_state_dir() / "source" / "packages")


async def send_packages(shell: Shell, store: PackageStore, packages: Sequence[Package], folder: str) -> None:
    """Upload packages concurrently into an emptied directory on a node, and verify their checksums.

    Raises WorkError if a checksum does not match. Shell errors are propagated.
    """
    fresh = f"rm -rf {quote(folder)} && mkdir -p -m 0755 {FOLDER} {quote(folder)}"
    (await shell.run(fresh, privileged=True)).expect()
    await gather_or_raise(
        [shell.put(f"{folder}/{package.file}", read_file(store.path(package))) for package in packages]
    )
    sums = "".join(f"{package.sha256}  {package.file}\n" for package in packages)
    check = f"cd {quote(folder)} && sha256sum -c -"
    result = await shell.run(check, stdin=sums.encode(), privileged=True, timeout=_SUM_SECONDS)
    if not result.ok:
        raise WorkError(
            f"The uploaded packages failed checksum verification. {last_part(result.text, 300)}".strip(),
            node=shell.node,
            changed=NOTHING_INSTALLED,
            next_step="Fix the problem on the node, then try again.",
        )


def checked_packages(packages: Sequence[Package], folder: str, text: str) -> str:
    """Return a command line that runs `text` only if the package files in `folder` still match their checksums."""
    sums = "".join(f"{package.sha256}  {folder}/{package.file}\n" for package in packages)
    check = f"printf %s {quote(sums)} | timeout -s KILL {_SUM_SECONDS} sha256sum -c --quiet -"
    failed = f"echo 'sha256sum failed or timed out after {_SUM_SECONDS} s' >&2; false"
    return f"if {check}; then {{ {text}\n}}; else {failed}; fi"
