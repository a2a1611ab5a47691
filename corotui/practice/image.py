"""The images that nodes start from: a bare Debian, and the same with corosync, Pacemaker or corosync-qnetd.

An image is built once, from this machine's own apt sources, under another name, and renamed when the image is complete.
What is particular to a node is written into its root directory before the node boots.
"""

from __future__ import annotations

import hashlib
import json
import os
import platform
import shutil
import time
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import unquote, urlsplit

from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.redaction import without_login
from corotui.errors import CorotuiError, RefusedError, UsageError, WorkError
from corotui.practice import instances, pacemaker
from corotui.practice.instances import InstanceRecord, place_file
from corotui.practice.model import QNETD, PracticeNode, Shape
from corotui.practice.subprocesses import die_with_parent, run, run_streaming


@dataclass(frozen=True, slots=True)
class AptArchive:
    """One of the distribution's own package archives."""

    uri: str
    """URI of the archive."""
    pocket: str
    """What follows the codename in its suite, such as "security"; "" for the release itself."""
    components: str
    """Components, separated by blanks."""

    def line(self, release: str) -> str:
        """The line of sources.list that has packages for a release."""
        return f"deb {self.uri} {release}{self.pocket and '-'}{self.pocket} {self.components}\n"


def distribution_archives() -> list[AptArchive]:
    """The archives of this machine's distribution, as apt lists them. Those of third parties have other suites."""
    words = "$(SITE) $(RELEASE) $(CODENAME) $(COMPONENT)"
    listed = run(["apt-get", "indextargets", "--format", words, "Created-By: Packages"]).stdout.decode()
    components: dict[tuple[str, str], list[str]] = {}
    for uri, suite, codename, component in (line.split() for line in listed.splitlines()):
        pocket = suite.partition("-")[2]
        if codename.partition("-")[0] == _os_release("VERSION_CODENAME") and pocket in _POCKETS:
            components.setdefault((uri, pocket), []).append(component)
    return [AptArchive(*archive, " ".join(names)) for archive, names in components.items() if "main" in names]


VERSION = 4  # raise it when this module makes another image out of the same specification
PACKAGES = (
    "ca-certificates",
    "dbus",
    "iproute2",
    "iputils-ping",
    "less",
    "nftables",
    "openssh-server",
    "procps",
    "sudo",
    "systemd",
    "systemd-sysv",
)
_DEBIAN = ("trixie", "bookworm", "forky")  # today's stable first
_POCKETS = ("", "security", "updates")  # the archives that each release has
_SETTINGS = ("Acquire::http", "Acquire::Check", "Acquire::Languages", "APT::Get::AllowUnauthenticated")
"""Beginnings of the settings of apt that decide whether and how packages come."""
_KEYRINGS = ("/etc/apt/trusted.gpg.d", "/etc/apt/keyrings")


@dataclass(frozen=True, slots=True)
class ImageSpec:
    """All that decides how the base image is built."""

    release: str
    """Codename of the release."""
    mirror: str
    """URI of the archive that debootstrap reads."""
    files: dict[str, bytes]
    """Files to write into the image, by absolute path."""

    @property
    def digest(self) -> str:
        """Twelve hex digits that change whenever the image would be a different one."""
        parts = {
            "version": VERSION,
            "packages": PACKAGES,
            "machine": platform.machine(),
            "release": self.release,
            "mirror": self.mirror,
            "files": {path: hashlib.sha256(data).hexdigest() for path, data in sorted(self.files.items())},
        }
        return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()[:12]


def releases() -> tuple[str, ...]:
    """Releases that nodes can have on this machine, the default first: Debian's on Debian, elsewhere its own."""
    return _DEBIAN if _os_release("ID") == "debian" else (_os_release("VERSION_CODENAME"),)


def spec_of_this_machine(release: str) -> ImageSpec:
    """What a node of `release` gets from this machine: its archives with their keys and logins, and apt's settings.

    Raises UsageError for a release that nodes cannot have here, RefusedError if apt knows no archive.
    """
    if release not in releases():
        raise UsageError(f"--release takes {', '.join(releases())}, not {release!r}.", changed="")
    archives = distribution_archives()
    if not archives:  # a fresh machine may not have fetched the package lists yet
        run(["apt-get", "-q", "update"], timeout=900, check=False)
        archives = distribution_archives()
    mirror = next((archive.uri for archive in archives if not archive.pocket), "")
    if not mirror:
        raise RefusedError(
            "apt on this machine knows no Debian or Ubuntu archive to build practice nodes from.",
            next_step="Name one in /etc/apt/sources.list.d, run `apt-get update`, then call this again.",
        )
    keys = [
        pair for each in _KEYRINGS for kind in ("gpg", "asc") for pair in _read_files(Path(each), f"*.{kind}").items()
    ]
    files = {
        "/etc/apt/sources.list": "".join(archive.line(release) for archive in archives).encode(),
        "/etc/apt/apt.conf.d/90machine": _apt_settings().encode(),
        **{f"/etc/apt/trusted.gpg.d/{Path(path).name}": data for path, data in keys},
        **_read_files(Path("/etc/apt/auth.conf.d"), "*.conf"),
        **_read_files(Path("/usr/local/share/ca-certificates"), "**/*.crt"),
    }
    return ImageSpec(release, mirror, files)


def _os_release(field: str) -> str:
    try:
        return platform.freedesktop_os_release().get(field, "")
    except OSError:
        return ""


def _apt_settings() -> str:
    lines = [line for line in run(["apt-config", "dump"]).stdout.decode().splitlines() if line.startswith(_SETTINGS)]
    for scheme in ("http", "https"):
        proxy = os.environ.get(f"{scheme}_proxy") or os.environ.get(f"{scheme}_proxy".upper())
        if proxy and not any(line.startswith(f"Acquire::{scheme}::Proxy ") for line in lines):
            lines.append(f'Acquire::{scheme}::Proxy "{proxy}";')
    return "\n".join([*lines, 'Acquire::Retries "5";']) + "\n"


def _read_files(folder: Path, pattern: str) -> dict[str, bytes]:
    if not folder.is_dir():
        return {}
    return {str(path): path.read_bytes() for path in sorted(folder.glob(pattern)) if path.is_file()}


_BUILD_LIMIT = 3600.0
_KEPT_UNUSED = 7 * 24 * 3600.0  # seconds for which an image is kept that no cluster uses
_MASKED = (  # units that would hold dpkg's lock or the processor while somebody practises
    "apt-daily.timer",
    "apt-daily-upgrade.timer",
    "dpkg-db-backup.timer",
    "fstrim.timer",
    "e2scrub_all.timer",
    "console-getty.service",
    "systemd-networkd-wait-online.service",
    "systemd-modules-load.service",  # fails in a container from trixie on
)
# systemd runs all its generators at each reload, and `systemctl enable corosync` alone reloads three times. The others
# look for disks, consoles and kernel options, which a node has none of.
_USED_GENERATOR = "systemd-sysv-generator"
_SCRIPTS = Path("/usr/share/debootstrap/scripts")
RESOLVERS = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
_ENVIRONMENT = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "DEBIAN_FRONTEND": "noninteractive",
    "LANG": "C.UTF-8",
    "HOME": "/root",
}


class Image(StrEnum):
    """The images, by the name that their folders begin with."""

    BASE = "base"
    """Debian with systemd and sshd, and the packages of the others in apt's cache."""
    INSTALLED = "installed"
    """The base with corosync installed."""
    PACEMAKER = "pacemaker"
    """The base with corosync and Pacemaker installed."""
    QNETD = "qnetd"
    """The base with corosync-qnetd installed."""


_PACKAGES = {
    Image.INSTALLED: ("corosync",),
    Image.PACEMAKER: ("pacemaker", "pacemaker-cli-utils", "--no-install-recommends"),
    Image.QNETD: ("corosync-qnetd",),
}
_CACHED = ("corosync", "corosync-qdevice", "corosync-qnetd")


def ensure_image(image: Image, release: str, *, report: EventSink = ignore_event) -> Path:
    """Root directory of the image; builds it first if needed. Several processes may call this at once."""
    image_spec = spec_of_this_machine(release)
    base = instances.images() / f"{Image.BASE}-{image_spec.digest}"
    target = instances.images() / f"{image}-{image_spec.digest}"
    with suppress(FileNotFoundError):
        os.utime(target)  # it is in use: see _remove_unused
        return target
    with instances.lock("images"):
        with suppress(FileNotFoundError):
            os.utime(base)  # the image is made from it
        _remove_unused()
        if not base.is_dir():
            report(Note(text=f"Building the base image ({image_spec.release}), once: this takes about a minute."))
            _publish_image(_build_base(image_spec, report), base)
        if not target.is_dir():
            packages = _PACKAGES[image]
            report(Note(text=f"Building the image with {packages[0]} installed, once: this takes some seconds."))
            _publish_image(_build_installed(base, packages), target)
    return target


def ensure_images(shape: Shape, *, report: EventSink = ignore_event) -> list[tuple[str, Path]]:
    """Release and image of each machine of this shape, the qnetd host last; see `ensure_image`."""
    image = Image.PACEMAKER if shape.pacemaker else Image.INSTALLED if shape.installed else Image.BASE
    releases = shape.release.split(",")
    wanted = [(image, releases[index % len(releases)]) for index in range(shape.nodes)]
    wanted += [(Image.QNETD, releases[0])] * shape.qnetd
    images = {each: ensure_image(*each, report=report) for each in dict.fromkeys(wanted)}
    return [(each[1], images[each]) for each in wanted]


def _publish_image(built: Path, final: Path) -> None:
    os.sync()
    built.rename(final)


def _remove_unused() -> None:
    """Removes half-built images, and images that no cluster uses and nobody has asked for in a week."""
    records = instances.readable_records()
    used = {resources.image for record in records for resources in record.things}
    all_known = len(records) == len(instances.all_names())
    for path in instances.images().iterdir():
        if path.is_file():
            path.unlink()
            continue
        old = time.time() - path.stat().st_mtime > _KEPT_UNUSED
        if path.name.startswith("building-") or (old and all_known and str(path) not in used):
            shutil.rmtree(path)


def _build_base(image_spec: ImageSpec, report: EventSink) -> Path:
    def report_line(line: str, seconds: float) -> None:
        report(Note(text=f"  {seconds:3.0f} s  {line.removeprefix('I: ')}"))

    building = instances.images() / "building-base"
    options = ["--variant=minbase", f"--include={','.join(PACKAGES)}"]
    try:
        words = ["debootstrap", *options, image_spec.release, str(building), without_login(image_spec.mirror)]
        if not (_SCRIPTS / image_spec.release).exists():  # this debootstrap is older than the release
            words.append(str(_SCRIPTS / "sid"))
        with TemporaryDirectory(prefix="building-home-", dir=instances.images()) as home:
            environment = {**os.environ, "LANG": "C.UTF-8", **_login_environment(image_spec.mirror, Path(home))}
            run_streaming(die_with_parent(words), report_line, environment=environment)
    except CorotuiError as error:
        raise WorkError(
            f"The base image could not be built. {error.what}",
            changed="No image was kept.",
            next_step="See that this machine reaches its package archive (`apt-get update`), then call this again.",
        ) from error
    _configure_image(building, image_spec)
    run_in_image(building, ["apt-get", "clean"])
    run_in_image(building, ["apt-get", "-q", "update"], attempts=3)
    run_in_image(building, ["apt-get", "-q", "-y", "--download-only", "install", *_CACHED], attempts=3)
    return building


def _login_environment(mirror: str, home: Path) -> dict[str, str]:
    """Returns what gives debootstrap's wget the login in the URI of a mirror: all users of this machine see arguments.

    wget reads `.netrc` in the folder `home`, to which nobody else has access.
    """
    parts = urlsplit(mirror)
    if parts.username is None:
        return {}
    user, password = (
        unquote(word or "").replace("\\", r"\\").replace('"', r"\"") for word in (parts.username, parts.password)
    )
    (home / ".netrc").write_text(f'machine {parts.hostname} login "{user}" password "{password}"\n', "utf-8")
    return {"HOME": str(home)}


def _build_installed(base: Path, packages: Sequence[str]) -> Path:
    building = instances.images() / "building-installed"
    run(["cp", "-a", "--reflink=auto", str(base), str(building)], timeout=_BUILD_LIMIT)
    policy = building / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 101\n")  # packages start no service
    policy.chmod(0o755)
    run_in_image(building, ["apt-get", "-q", "-y", "install", *packages], attempts=2)
    policy.unlink()
    return building


def run_in_image(image: Path, words: list[str], *, attempts: int = 1) -> None:
    """Runs a program as root inside an image that no node uses yet, up to `attempts` times until it returns 0."""
    proc = f"--mount-proc={image / 'proc'}"
    arguments = [proc if word == "--mount-proc" else word for word in die_with_parent(["chroot", str(image), *words])]
    for left in range(attempts - 1, -1, -1):
        done = run(arguments, timeout=_BUILD_LIMIT, check=left == 0, environment=_ENVIRONMENT)
        if done.returncode == 0:
            return


def _configure_image(image: Path, image_spec: ImageSpec) -> None:
    """Writes what all nodes share besides packages: archives and keys. Removes what belongs to one machine only."""
    for path, data in image_spec.files.items():
        place_file(image, path, data, 0o600 if path.startswith("/etc/apt/auth.conf.d/") else 0o644)
    place_file(image, "/etc/apt/apt.conf.d/91practice", b'APT::Keep-Downloaded-Packages "true";\n')
    place_file(image, "/etc/dpkg/dpkg.cfg.d/practice", b"force-unsafe-io\n")
    place_file(image, "/etc/default/locale", b"LANG=C.UTF-8\n")
    place_file(image, "/etc/resolv.conf", resolver().encode())
    for key in (image / "etc/ssh").glob("ssh_host_*"):
        key.unlink()
    for unit in _MASKED:
        _mask(image / "etc/systemd/system" / unit)
    for generator in (image / "usr/lib/systemd/system-generators").glob("systemd-*-generator"):
        if generator.name != _USED_GENERATOR:
            _mask(image / "etc/systemd/system-generators" / generator.name)
    if any(path.startswith("/usr/local/share/ca-certificates/") for path in image_spec.files):
        run_in_image(image, ["update-ca-certificates"])


def _mask(link: Path) -> None:
    """Makes systemd take a unit or a generator of this name for absent."""
    link.parent.mkdir(parents=True, exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to("/dev/null")


def resolver() -> str:
    """A resolv.conf that works inside a node too. If this machine asks itself, the servers behind it are used."""
    for path in RESOLVERS:
        text = path.read_text(errors="replace") if path.is_file() else ""
        servers = [line.split()[1] for line in text.splitlines() if line.startswith("nameserver") and line.split()[1:]]
        if any(not server.startswith("127.") and server != "::1" for server in servers):
            return text
    return ""


_SSHD = """\
PermitRootLogin {root}
PasswordAuthentication {password}
KbdInteractiveAuthentication no
AuthorizedKeysFile .ssh/authorized_keys /etc/ssh/practice_key.pub
"""


@dataclass(frozen=True, slots=True)
class KeyPair:
    """An ed25519 key pair as OpenSSH writes it."""

    private: bytes = field(repr=False)
    """Content of the private key file."""
    public: bytes
    """Content of the public key file."""


def key_pairs(names: list[str], folder: Path) -> list[KeyPair]:
    """Creates key pairs with `names` as their comments. `folder` must be empty and root's own."""
    pairs = []
    for number, name in enumerate(names):
        path = folder / f"key{number}"
        run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", str(path)])
        pairs.append(KeyPair(path.read_bytes(), path.with_suffix(".pub").read_bytes()))
    return pairs


def set_up_node(cluster: InstanceRecord, node: PracticeNode, host_key: KeyPair) -> None:
    """Writes all files of one node into its root directory."""
    root, shape = Path(cluster.resources_of(node.name).root), cluster.shape
    place_file(root, "/etc/hostname", f"{node.name}\n".encode())
    place_file(root, "/etc/hosts", hosts(cluster.machines).encode())
    place_file(root, "/etc/machine-id", f"{uuid.uuid4().hex}\n".encode(), 0o444)
    place_file(root, "/etc/resolv.conf", resolver().encode())
    place_file(root, "/etc/ssh/ssh_host_ed25519_key", host_key.private, 0o600)
    place_file(root, "/etc/ssh/ssh_host_ed25519_key.pub", host_key.public)
    if shape.pacemaker and node.name != QNETD:
        pacemaker.set_up_pacemaker(root)
    place_file(root, "/etc/ssh/practice_key.pub", Path(f"{cluster.key}.pub").read_bytes())
    settings = _SSHD.format(
        root="prohibit-password" if shape.user == "root" else "no", password="yes" if shape.password_sudo else "no"
    )
    place_file(root, "/etc/ssh/sshd_config.d/practice.conf", settings.encode(), 0o600)
    if shape.user == "root":
        return
    words = ["useradd", "--create-home", "--shell", "/bin/bash", "--password", "*", shape.user]
    if run(["chroot", str(root), *words], check=False).returncode != 0:
        raise UsageError(f"{shape.user!r} is a user or group of the system itself; take another --user.", changed="")
    rule = "ALL" if shape.password_sudo else "NOPASSWD:ALL"
    # PAM's check of the account is a process for each command, and sshd has made that check.
    rules = f"Defaults !pam_acct_mgmt\n{shape.user} ALL=(ALL:ALL) {rule}\n"
    place_file(root, "/etc/sudoers.d/practice", rules.encode(), 0o440)
    if shape.password_sudo:
        run(["chroot", str(root), "/usr/sbin/chpasswd"], stdin=f"{shape.user}:{cluster.password}\n")


def hosts(all_nodes: tuple[PracticeNode, ...]) -> str:
    """An /etc/hosts in which each node's name resolves to its address on link 0."""
    lines = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    lines += [f"{node.host}\t{node.name}" for node in all_nodes]
    return "\n".join(lines) + "\n"
