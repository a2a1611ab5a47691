"""Build the root file system images of practice nodes: plain Debian, or with cluster software installed.

Each image is built once from the host's apt sources. It is built under a temporary name and renamed when complete.
Node-specific files are written into the node's root directory before it boots.
"""

import hashlib
import json
import os
import platform
import shutil
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import field
from enum import StrEnum
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import unquote, urlsplit

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.redaction import without_login
from corotui.errors import CorotuiError, RefusedError, UsageError, WorkError
from corotui.practice import instances, pacemaker, postgresql
from corotui.practice.instances import InstanceRecord, place_file
from corotui.practice.model import QNETD, PracticeNode, Shape
from corotui.practice.subprocesses import die_with_parent, run, run_streaming


@dataclass(frozen=True, slots=True)
class AptArchive:
    """An official package archive of the distribution."""

    uri: str
    pocket: str
    """The suffix of the suite name, such as "security", or "" for the main suite."""
    components: str
    """Space-separated archive components."""

    def line(self, release: str) -> str:
        """Return this archive's sources.list line for an OS release."""
        return f"deb {self.uri} {release}{self.pocket and '-'}{self.pocket} {self.components}\n"


def distribution_archives() -> list[AptArchive]:
    """Return the distribution archives that the host's apt uses.

    Third-party archives, recognized by their suite name, are excluded.
    """
    words = "$(SITE) $(RELEASE) $(CODENAME) $(COMPONENT)"
    listed = run(["apt-get", "indextargets", "--format", words, "Created-By: Packages"]).stdout.decode()
    components: dict[tuple[str, str], list[str]] = {}
    for uri, suite, codename, component in (line.split() for line in listed.splitlines()):
        pocket = suite.partition("-")[2]
        if codename.partition("-")[0] == _os_release("VERSION_CODENAME") and pocket in _POCKETS:
            components.setdefault((uri, pocket), []).append(component)
    return [AptArchive(*archive, " ".join(names)) for archive, names in components.items() if "main" in names]


VERSION = 4  # increment this when the same specification would produce a different image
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
_DEBIAN = ("trixie", "bookworm", "bullseye", "forky", "unstable")  # the current stable release comes first
_POCKETS = ("", "security", "updates")  # the archives that exist for every supported release
_WITHOUT_POCKETS = ("bullseye", "unstable")  # Debian removes the security updates of a release after its end of life
_SETTINGS = ("Acquire::http", "Acquire::Check", "Acquire::Languages", "APT::Get::AllowUnauthenticated")
"""Prefixes of the apt settings that affect package downloads. They are copied from the host into the image."""
_KEYRINGS = ("/etc/apt/trusted.gpg.d", "/etc/apt/keyrings")


@dataclass(frozen=True, slots=True)
class ImageSpec:
    """All inputs that determine the base image."""

    release: str
    """The codename of the OS release that the image contains."""
    mirror: str
    """URI of the archive that debootstrap reads."""
    files: dict[str, bytes]
    """Files to write into the image, by absolute path."""

    @property
    def digest(self) -> str:
        """A 12-digit hexadecimal hash that changes whenever the image contents would change."""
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
    """Return the OS releases available for practice nodes, starting with the default.

    If the host does not run Debian, only the host's own release is available.
    """
    return _DEBIAN if _os_release("ID") == "debian" else (_os_release("VERSION_CODENAME"),)


def spec_of_this_machine(release: str) -> ImageSpec:
    """Return the image specification for `release`, using the host's apt archives, keys, credentials and settings.

    Raises UsageError for an unavailable release, and RefusedError if apt has no suitable archive.
    """
    if release not in releases():
        raise UsageError(f"Invalid --release {release!r}. Choose from {', '.join(releases())}.", changed="")
    archives = distribution_archives()
    if not archives:  # a fresh machine may not have fetched the package lists yet
        run(["apt-get", "-q", "update"], timeout=900, check=False)
        archives = distribution_archives()
    mirror = next((archive.uri for archive in archives if not archive.pocket), "")
    if not mirror:
        raise RefusedError(
            "Cannot build practice nodes, because apt on this machine has no Debian or Ubuntu archive.",
            next_step="Add an archive in /etc/apt/sources.list.d, run `apt-get update`, then run the command again.",
        )
    if release in _WITHOUT_POCKETS:
        archives = [archive for archive in archives if not archive.pocket]
    keys: dict[str, bytes] = {}
    for keyring in _KEYRINGS:
        for pattern in ("*.gpg", "*.asc"):
            keys |= _read_files(Path(keyring), pattern)
    files = {
        "/etc/apt/sources.list": "".join(archive.line(release) for archive in archives).encode(),
        "/etc/apt/apt.conf.d/90machine": _apt_settings().encode(),
        **{f"/etc/apt/trusted.gpg.d/{Path(path).name}": data for path, data in keys.items()},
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
_KEPT_UNUSED = 7 * 24 * 3600.0  # seconds to keep an image that no cluster uses
_MASKED = (  # units that would hold the dpkg lock or use CPU time during practice
    "apt-daily.timer",
    "apt-daily-upgrade.timer",
    "dpkg-db-backup.timer",
    "fstrim.timer",
    "e2scrub_all.timer",
    "console-getty.service",
    "systemd-networkd-wait-online.service",
    "systemd-modules-load.service",  # fails in a container on trixie and later
)
# systemd runs all generators on every reload, and `systemctl enable corosync` alone reloads three times. Only this
# generator is needed. The others look for disks, consoles and kernel options, which a container does not have.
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
    """The image types. Each value is the prefix of the image's directory name."""

    BASE = "base"
    """Debian with systemd and sshd. The corosync packages are in the apt cache but not installed."""
    INSTALLED = "installed"
    """The base image with corosync installed."""
    PACEMAKER = "pacemaker"
    """The base image with corosync and Pacemaker installed."""
    POSTGRESQL = "postgresql"
    """The base image with corosync, Pacemaker, PostgreSQL and PAF installed, and with a database."""
    QNETD = "qnetd"
    """The base image with corosync-qnetd installed."""


_PACKAGES = {
    Image.INSTALLED: ("corosync",),
    Image.PACEMAKER: ("pacemaker", "pacemaker-cli-utils", "--no-install-recommends"),
    Image.POSTGRESQL: (
        "postgresql",
        "resource-agents-paf",
        "pacemaker",
        "pacemaker-cli-utils",
        "--no-install-recommends",
    ),
    Image.QNETD: ("corosync-qnetd",),
}
_CACHED = ("corosync", "corosync-qdevice", "corosync-qnetd")


def ensure_image(image: Image, release: str, *, report: EventSink = ignore_event) -> Path:
    """Return the root directory of an image, building it if necessary. Safe to call from concurrent processes."""
    image_spec = spec_of_this_machine(release)
    base = instances.images() / f"{Image.BASE}-{image_spec.digest}"
    target = instances.images() / f"{image}-{image_spec.digest}"
    with suppress(FileNotFoundError):
        os.utime(target)  # mark the image as recently used for _remove_unused
        return target
    with instances.lock("images"):
        with suppress(FileNotFoundError):
            os.utime(base)  # the new image is derived from the base image, so keep that too
        _remove_unused()
        if not base.is_dir():
            report(
                Note(
                    text=f"Building the base image ({image_spec.release}). This is done once and takes about a minute."
                )
            )
            _publish_image(_build_base(image_spec, report), base)
        if not target.is_dir():
            package = _PACKAGES[image][0]
            report(Note(text=f"Building the {package} image. This is done once and takes less than a minute."))
            _publish_image(_build_installed(base, image), target)
    return target


def ensure_images(shape: Shape, *, report: EventSink = ignore_event) -> list[tuple[str, Path]]:
    """Build any missing images, and return the OS release and image path for each machine.

    The qnetd host, if there is one, comes last.
    """
    if shape.postgresql:
        node_image = Image.POSTGRESQL
    elif shape.pacemaker:
        node_image = Image.PACEMAKER
    elif shape.installed:
        node_image = Image.INSTALLED
    else:
        node_image = Image.BASE
    releases = shape.release.split(",")
    wanted = [(node_image, releases[index % len(releases)]) for index in range(shape.nodes)]
    if shape.qnetd:
        wanted.append((Image.QNETD, releases[0]))
    paths = {(image, release): ensure_image(image, release, report=report) for image, release in dict.fromkeys(wanted)}
    return [(release, paths[image, release]) for image, release in wanted]


def _publish_image(built: Path, final: Path) -> None:
    os.sync()
    built.rename(final)


def _remove_unused() -> None:
    """Remove incomplete images, and images that no cluster uses and that have not been requested for a week."""
    records = instances.readable_records()
    used = {resources.image for record in records for resources in record.things}
    all_known = len(records) == len(instances.all_names())
    os.utime(instances.images())
    now = instances.images().stat().st_mtime  # by the clock that stamps the images, which need not be this process's
    for path in instances.images().iterdir():
        if path.is_file():
            path.unlink()
            continue
        old = now - path.stat().st_mtime > _KEPT_UNUSED
        if path.name.startswith("building-") or (old and all_known and str(path) not in used):
            shutil.rmtree(path)


def _build_base(image_spec: ImageSpec, report: EventSink) -> Path:
    building = instances.images() / "building-base"
    install_system(building, image_spec, PACKAGES, report)
    _configure_image(building)
    run_in_image(building, ["apt-get", "clean"])
    run_in_image(building, ["apt-get", "-q", "update"], attempts=3)
    run_in_image(building, ["apt-get", "-q", "-y", "--download-only", "install", *_CACHED], attempts=3)
    return building


def install_system(building: Path, image_spec: ImageSpec, packages: Sequence[str], report: EventSink) -> None:
    """Install a minimal system with these packages and with the host's settings for apt. Needs the lock "images"."""

    def report_line(line: str, seconds: float) -> None:
        report(Note(text=f"  {seconds:3.0f} s  {line.removeprefix('I: ')}"))

    options = ["--variant=minbase", f"--include={','.join(packages)}"]
    try:
        words = ["debootstrap", *options, image_spec.release, str(building), without_login(image_spec.mirror)]
        if not (_SCRIPTS / image_spec.release).exists():  # this debootstrap is older than the release
            words.append(str(_SCRIPTS / "sid"))
        with TemporaryDirectory(prefix="building-home-", dir=instances.images()) as home:
            environment = {**os.environ, "LANG": "C.UTF-8", **_login_environment(image_spec.mirror, Path(home))}
            run_streaming(die_with_parent(words), report_line, environment=environment)
    except CorotuiError as error:
        raise WorkError(
            f"Could not build the base image. {error.what}",
            changed="No image was kept.",
            next_step="Check that `apt-get update` works on this machine, then run the command again.",
        ) from error
    for path, data in image_spec.files.items():
        place_file(building, path, data, 0o600 if path.startswith("/etc/apt/auth.conf.d/") else 0o644)
    if any(path.startswith("/usr/local/share/ca-certificates/") for path in image_spec.files):
        run_in_image(building, ["update-ca-certificates"])


def _login_environment(mirror: str, home: Path) -> dict[str, str]:
    """Return environment variables that pass the mirror's credentials to wget, which debootstrap uses for downloads.

    Command-line arguments are visible to all local users, so the credentials go into `.netrc` in the private directory
    `home`.
    """
    parts = urlsplit(mirror)
    if parts.username is None:
        return {}
    user = _netrc_escaped(parts.username)
    password = _netrc_escaped(parts.password or "")
    (home / ".netrc").write_text(f'machine {parts.hostname} login "{user}" password "{password}"\n', "utf-8")
    return {"HOME": str(home)}


def _netrc_escaped(url_part: str) -> str:
    return unquote(url_part).replace("\\", r"\\").replace('"', r"\"")


def _build_installed(base: Path, image: Image) -> Path:
    building = instances.images() / "building-installed"
    run(["cp", "-a", "--reflink=auto", str(base), str(building)], timeout=_BUILD_LIMIT)
    policy = building / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 101\n")  # prevent packages from starting services
    policy.chmod(0o755)
    if image is Image.POSTGRESQL:
        run_in_image(building, ["sh", "-euc", postgresql.BEFORE_INSTALLATION])
    run_in_image(building, ["apt-get", "-q", "-y", "install", *_PACKAGES[image]], attempts=2)
    if image is Image.POSTGRESQL:
        run_in_image(building, ["sh", "-euc", postgresql.AFTER_INSTALLATION])
    policy.unlink()
    return building


def run_in_image(image: Path, words: list[str], *, attempts: int = 1) -> None:
    """Run a program as root in an image that is not in use yet. The program is tried up to `attempts` times."""
    proc = f"--mount-proc={image / 'proc'}"
    arguments = [proc if word == "--mount-proc" else word for word in die_with_parent(["chroot", str(image), *words])]
    for attempt in range(1, attempts + 1):
        done = run(arguments, timeout=_BUILD_LIMIT, check=attempt == attempts, environment=_ENVIRONMENT)
        if done.returncode == 0:
            return


def _configure_image(image: Path) -> None:
    """Write the configuration that all nodes share. Remove machine-specific files."""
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


def _mask(link: Path) -> None:
    """Mask a systemd unit or generator."""
    link.parent.mkdir(parents=True, exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to("/dev/null")


def resolver() -> str:
    """Return a resolv.conf that works inside a node. If the host uses a local resolver, use its upstream servers."""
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
    """An ed25519 key pair in OpenSSH format."""

    private: bytes = field(repr=False)
    """Content of the private key file."""
    public: bytes
    """Content of the public key file."""


def key_pairs(names: list[str], folder: Path) -> list[KeyPair]:
    """Create one key pair per name, with the name as its comment. `folder` must be empty and private to root."""
    pairs = []
    for number, name in enumerate(names):
        path = folder / f"key{number}"
        run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", str(path)])
        pairs.append(KeyPair(path.read_bytes(), path.with_suffix(".pub").read_bytes()))
    return pairs


def set_up_node(cluster: InstanceRecord, node: PracticeNode, host_key: KeyPair) -> None:
    """Write the node-specific files into a node's root directory."""
    root = Path(cluster.resources_of(node.name).root)
    shape = cluster.shape
    place_file(root, "/etc/hostname", f"{node.name}\n".encode())
    place_file(root, "/etc/hosts", hosts(cluster.machines).encode())
    place_file(root, "/etc/machine-id", f"{uuid.uuid4().hex}\n".encode(), 0o444)
    place_file(root, "/etc/resolv.conf", resolver().encode())
    place_file(root, "/etc/ssh/ssh_host_ed25519_key", host_key.private, 0o600)
    place_file(root, "/etc/ssh/ssh_host_ed25519_key.pub", host_key.public)
    if shape.postgresql and node.name != QNETD:
        pacemaker.set_up_pacemaker(root, postgresql.configuration(cluster), has_bmc=shape.bmc)
        postgresql.set_up_postgresql(cluster, node)
    elif shape.pacemaker and node.name != QNETD:
        pacemaker.set_up_pacemaker(root, pacemaker.EXAMPLE_RESOURCES, has_bmc=shape.bmc)
    place_file(root, "/etc/ssh/practice_key.pub", Path(f"{cluster.key}.pub").read_bytes())
    settings = _SSHD.format(
        root="prohibit-password" if shape.user == "root" else "no", password="yes" if shape.password_sudo else "no"
    )
    place_file(root, "/etc/ssh/sshd_config.d/practice.conf", settings.encode(), 0o600)
    if shape.user == "root":
        return
    words = ["useradd", "--create-home", "--shell", "/bin/bash", "--password", "*", shape.user]
    if run(["chroot", str(root), *words], check=False).returncode != 0:
        raise UsageError(f"{shape.user!r} is an existing system user or group. Choose another --user.", changed="")
    rule = "ALL" if shape.password_sudo else "NOPASSWD:ALL"
    # Skip PAM account management. It starts a process for every command, and sshd has already done the check.
    rules = f"Defaults !pam_acct_mgmt\n{shape.user} ALL=(ALL:ALL) {rule}\n"
    place_file(root, "/etc/sudoers.d/practice", rules.encode(), 0o440)
    if shape.password_sudo:
        run(["chroot", str(root), "/usr/sbin/chpasswd"], stdin=f"{shape.user}:{cluster.password}\n")


def announce_nodes(cluster: InstanceRecord, new: Sequence[PracticeNode]) -> None:
    """Append new nodes to /etc/hosts of the other machines. The user may have edited that file."""
    for machine in cluster.machines:
        if machine in new:
            continue
        root = cluster.resources_of(machine.name).root
        run(["chroot", root, "sh", "-c", "cat >>/etc/hosts"], stdin=_host_lines(new), check=False)


def _host_lines(nodes: Sequence[PracticeNode]) -> str:
    return "".join(f"{node.host}\t{node.name}\n" for node in nodes)


def hosts(all_nodes: tuple[PracticeNode, ...]) -> str:
    """Return an /etc/hosts that resolves each node's name to its address on link 0."""
    return "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n" + _host_lines(all_nodes)
