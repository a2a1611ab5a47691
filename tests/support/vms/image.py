"""Build the disk image of the guests: a copy of the Pacemaker practice image with Debian's kernel, SBD, DLM and DRBD.

The practice image itself is not changed. Nothing is started during the build, and no cluster service is enabled.
"""

import fcntl
import hashlib
import shutil
from dataclasses import dataclass
from pathlib import Path

from corotui.practice.image import Image, ensure_image, releases, run_in_image
from corotui.practice.instances import place_file
from corotui.practice.subprocesses import run
from tests.support import project

CACHE = project.CACHE / "vms"
GUESTS = 4
_FILES = Path(__file__).with_name("files")
_INSTALLED_FILES = {
    "fence-agent": "/usr/local/sbin/fence-agent",
    "guest-setup": "/usr/local/sbin/guest-setup",
    "guest-setup.service": "/etc/systemd/system/guest-setup.service",
    "lockspace": "/usr/lib/ocf/resource.d/tests/lockspace",
    "timeout": "/usr/local/bin/timeout",
}
_LIMIT = 3600.0


@dataclass(frozen=True, slots=True)
class GuestImage:
    """The files that all guests share."""

    folder: Path

    @property
    def disk(self) -> Path:
        return self.folder / "root.img"

    @property
    def kernel(self) -> Path:
        return self.folder / "vmlinuz"

    @property
    def initrd(self) -> Path:
        return self.folder / "initrd"

    @property
    def login_key(self) -> Path:
        return self.folder / "login"

    def host_key(self, number: int) -> Path:
        return self.folder / f"host{number}"


def ensure_guest_image() -> GuestImage:
    """Return the cached image. Build it first if it is missing, or if its inputs have changed."""
    practice_image = ensure_image(Image.PACEMAKER, releases()[0])
    digest = hashlib.sha256(practice_image.name.encode())
    for path in sorted(_FILES.iterdir()):
        digest.update(path.read_bytes())
    image = GuestImage(CACHE / f"image-{digest.hexdigest()[:12]}")
    CACHE.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.folder.is_dir():
            for outdated in CACHE.glob("image-*"):
                shutil.rmtree(outdated)
            building = GuestImage(CACHE / "image-building")
            building.folder.mkdir()
            _build(building, practice_image)
            building.folder.rename(image.folder)
    return image


def _build(image: GuestImage, practice_image: Path) -> None:
    root = image.folder / "root"
    run(["cp", "-a", "--reflink=auto", str(practice_image), str(root)], timeout=_LIMIT)
    for name, path in _INSTALLED_FILES.items():
        place_file(root, path, (_FILES / name).read_bytes(), 0o644 if name.endswith(".service") else 0o755)
    place_file(root, "/root/.ssh/authorized_keys", _new_key(image.login_key), 0o600)
    for number in range(1, GUESTS + 1):
        _new_key(image.host_key(number))
        place_file(root, f"/etc/ssh/host{number}", image.host_key(number).read_bytes(), 0o600)
    run_in_image(root, ["sh", "-ec", (_FILES / "install.sh").read_text()])
    _label_files(root)
    (kernel,) = root.glob("boot/vmlinuz-*")
    shutil.move(kernel, image.kernel)
    shutil.move(root / "boot/initrd", image.initrd)
    run(
        ["mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", str(root), str(image.disk), "3G"],
        timeout=_LIMIT,
    )
    shutil.rmtree(root)


def _label_files(root: Path) -> None:
    """Write SELinux labels as extended attributes. Nothing is loaded into this machine's kernel."""
    contexts = "/etc/selinux/default/contexts/files/file_contexts"
    run_in_image(root, ["setfiles", "-F", "-m", "-e", "/proc", "-e", "/dev", "-e", "/sys", contexts, "/"])


def _new_key(path: Path) -> bytes:
    """Create an SSH key pair and return the public key."""
    run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", str(path)])
    return path.with_suffix(".pub").read_bytes()
