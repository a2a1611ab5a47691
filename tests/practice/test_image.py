"""Tests that images are built once and atomically. A test script replaces debootstrap."""

import os
import signal
import stat
import subprocess
import sys
import threading
import time
from base64 import b64decode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from corotui.cluster.events import Event, Note
from corotui.errors import RefusedError, UsageError, WorkError
from corotui.practice import image, instances
from corotui.practice.image import AptArchive, ImageSpec

pytestmark = pytest.mark.root(reason="building images requires root")

BUILDS = """\
#!/bin/sh
for word in "$@"; do case $word in */building-base) target=$word;; esac; done
echo run >>"$COUNT"
mkdir -p "$target/etc/ssh" "$target/etc/apt" "$target/etc/systemd/system" "$target/usr/sbin" "$target/proc"
echo secret >"$target/etc/ssh/ssh_host_rsa_key"
"""
FAILS = BUILDS + "echo 'E: Failed getting release file' >&2\nexit 1\n"
HANGS = BUILDS + 'mount -t tmpfs tmpfs "$target/proc"\nsleep 987654 &\necho $! >"$COUNT.started"\nwait\n'


class ImageBuilder:
    """Provides a state directory, an image specification and a replaceable debootstrap script."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder = folder
        self.count = folder / "count"
        self.notes: list[str] = []
        (folder / "bin").mkdir()
        monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(folder / "state"))
        monkeypatch.setenv("COUNT", str(self.count))
        monkeypatch.setenv("PATH", f"{folder / 'bin'}:{os.environ['PATH']}")
        monkeypatch.setattr(image, "run_in_image", lambda root, words, **options: None)
        files = {"/etc/apt/auth.conf.d/a.conf": b"machine x login y", "/etc/apt/sources.list": b""}
        mirror = "http://archive.example/debian"
        monkeypatch.setattr(image, "spec_of_this_machine", lambda release: ImageSpec(release, mirror, files))
        self.debootstrap(BUILDS)

    def debootstrap(self, script: str) -> None:
        path = self.folder / "bin" / "debootstrap"
        path.write_text(script)
        path.chmod(0o755)

    def ensure(self, kind: image.Image = image.Image.BASE, release: str = "bookworm") -> Path:
        def report(event: Event) -> None:
            assert isinstance(event, Note)
            self.notes.append(event.text)

        return image.ensure_image(kind, release, report=report)

    def runs(self) -> int:
        return len(self.count.read_text().splitlines()) if self.count.exists() else 0

    def image_types(self) -> list[str]:
        return sorted(path.name.split("-")[0] for path in instances.images().iterdir())


@pytest.fixture
def images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ImageBuilder:
    return ImageBuilder(tmp_path, monkeypatch)


def test_image_is_built_once_and_progress_is_reported(images: ImageBuilder) -> None:
    instances.make_folders()
    base = images.ensure()
    assert images.ensure() == base
    assert images.runs() == 1
    assert len(images.notes) == 1
    assert "bookworm" in images.notes[0]
    installed = images.ensure(image.Image.INSTALLED)
    assert installed != base
    assert images.runs() == 1
    assert images.image_types() == ["base", "installed"]
    assert images.ensure(image.Image.QNETD) not in (base, installed)
    assert images.runs() == 1
    assert images.image_types() == ["base", "installed", "qnetd"]
    assert "corosync-qnetd" in images.notes[-1]
    assert images.ensure(release="trixie") != base
    assert images.ensure() == base
    assert images.runs() == 2


def test_image_has_no_host_keys_and_protects_credentials(images: ImageBuilder) -> None:
    instances.make_folders()
    base = images.ensure()
    assert not list((base / "etc/ssh").glob("ssh_host_*"))
    assert stat.S_IMODE((base / "etc/apt/auth.conf.d/a.conf").stat().st_mode) == 0o600
    assert (base / "etc/systemd/system/apt-daily.timer").readlink() == Path("/dev/null")


def test_mirror_credentials_are_not_passed_as_arguments(images: ImageBuilder, monkeypatch: pytest.MonkeyPatch) -> None:
    """The test script calls wget with the given URI, as debootstrap does."""
    logins: list[str] = []

    class Mirror(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            login = self.headers.get("Authorization", "")
            logins.append(b64decode(login.removeprefix("Basic ")).decode())
            self.send_response(200 if login else 401)
            self.send_header("WWW-Authenticate", 'Basic realm="mirror"')
            self.end_headers()

        def log_message(self, *words: object) -> None:
            pass

    instances.make_folders()
    images.debootstrap(BUILDS + 'echo "$@" >"$COUNT.words"\nfor uri in "$@"; do :; done\nwget -q -O /dev/null "$uri"\n')
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with ThreadingHTTPServer(("127.0.0.1", 0), Mirror) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"127.0.0.1:{server.server_port}/debian"
        mirror = f"http://eva:se%22cr%5Cet%20%40@{address}"
        monkeypatch.setattr(image, "spec_of_this_machine", lambda _: ImageSpec("bookworm", mirror, {}))
        images.ensure()
        server.shutdown()
    assert logins == ["", 'eva:se"cr\\et @']
    assert images.count.with_name("count.words").read_text().endswith(f" http://{address}\n")
    assert images.image_types() == ["base"]


def test_failed_build_raises_and_next_build_succeeds(images: ImageBuilder) -> None:
    instances.make_folders()
    images.debootstrap(FAILS)
    with pytest.raises(WorkError, match="Failed getting release file") as caught:
        images.ensure()
    assert "apt-get update" in caught.value.next_step
    assert images.image_types() == ["building"]
    images.debootstrap(BUILDS)
    assert images.ensure().is_dir()
    assert images.image_types() == ["base"]


def test_age_of_an_image_is_measured_with_the_clock_of_its_file_system(
    images: ImageBuilder, monkeypatch: pytest.MonkeyPatch
) -> None:
    instances.make_folders()
    first = images.ensure()
    began = time.time()
    monkeypatch.setattr(time, "time", lambda: began + 30 * 24 * 3600)
    images.ensure(image.Image.QNETD)
    assert first.is_dir()
    assert images.runs() == 1


def test_image_unused_for_a_week_is_removed(images: ImageBuilder) -> None:
    instances.make_folders()
    for name, days in (("base-old", 8), ("base-recent", 6)):
        (instances.images() / name).mkdir()
        then = time.time() - days * 24 * 3600
        os.utime(instances.images() / name, (then, then))
    (instances.images() / "building-home").mkdir()
    base = images.ensure()
    assert {path.name for path in instances.images().iterdir()} == {"base-recent", base.name}
    os.utime(base, (0, 0))
    images.ensure()
    assert base.stat().st_mtime > time.time() - 3600


def test_old_base_image_is_reused_for_derived_image(images: ImageBuilder) -> None:
    instances.make_folders()
    os.utime(images.ensure(), (0, 0))
    images.ensure(image.Image.QNETD)
    assert images.runs() == 1


def test_concurrent_requests_build_image_once(images: ImageBuilder) -> None:
    instances.make_folders()
    threads = [threading.Thread(target=images.ensure) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert images.runs() == 1


def test_killed_build_leaves_no_process_mount_or_image(images: ImageBuilder) -> None:
    instances.make_folders()
    images.debootstrap(HANGS)
    words = ["debootstrap", str(instances.images() / "building-base")]
    script = f"from corotui.practice.subprocesses import die_with_parent, run\nrun(die_with_parent({words!r}))"
    builder = subprocess.Popen([sys.executable, "-c", script])
    started = images.count.with_name("count.started")
    deadline = time.monotonic() + 120
    while not started.exists() and time.monotonic() < deadline:
        time.sleep(0.01)
    assert started.exists()
    builder.send_signal(signal.SIGKILL)
    builder.wait()
    while _sleepers() and time.monotonic() < deadline:
        time.sleep(0.01)
    assert _sleepers() == []
    assert str(instances.images()) not in Path("/proc/self/mountinfo").read_text()
    images.debootstrap(BUILDS)
    images.ensure()
    assert images.image_types() == ["base"]


def _sleepers() -> list[str]:
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                if b"sleep\x00987654" in (entry / "cmdline").read_bytes():
                    found.append(entry.name)
            except OSError:
                continue
    return found


def test_host_without_apt_archive_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(image, "run", lambda words, **options: subprocess.CompletedProcess(words, 0, b"", b""))
    with pytest.raises(RefusedError, match=r"/etc/apt/sources\.list\.d"):
        image.spec_of_this_machine(image.releases()[0])


@pytest.mark.parametrize(
    ("resolv", "systemd", "expected"),
    [
        ("nameserver 192.0.2.53\n", None, "nameserver 192.0.2.53\n"),
        ("nameserver 127.0.0.53\n", "nameserver 192.0.2.1\n", "nameserver 192.0.2.1\n"),
        ("nameserver 127.0.0.1\nnameserver ::1\n", None, ""),
    ],
)
def test_resolver_configuration_of_image_omits_loopback_name_servers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, resolv: str, systemd: str | None, expected: str
) -> None:
    files = [tmp_path / "resolv.conf", tmp_path / "systemd.conf"]
    files[0].write_text(resolv)
    if systemd is not None:
        files[1].write_text(systemd)
    monkeypatch.setattr(image, "RESOLVERS", tuple(files))
    assert image.resolver() == expected


LISTED = """\
http://archive.example/debian stable bookworm main
http://archive.example/debian stable bookworm contrib
http://archive.example/debian stable-updates bookworm-updates main
http://archive.example/debian bookworm-backports bookworm-backports main
http://security.example/debian-security bookworm-security bookworm-security main
https://other.example/apt bookworm bookworm extra
https://third.example/apt tools-bookworm tools-bookworm main
"""


def test_image_of_other_debian_release_uses_apt_archives_of_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        image, "run", lambda words, **options: subprocess.CompletedProcess(words, 0, LISTED.encode(), b"")
    )
    monkeypatch.setattr("platform.freedesktop_os_release", lambda: {"ID": "debian", "VERSION_CODENAME": "bookworm"})
    assert image.distribution_archives()[1] == AptArchive("http://archive.example/debian", "updates", "main")
    found = image.spec_of_this_machine("forky")
    assert (found.release, found.mirror) == ("forky", "http://archive.example/debian")
    assert found.files["/etc/apt/sources.list"].decode().splitlines() == [
        "deb http://archive.example/debian forky main contrib",
        "deb http://archive.example/debian forky-updates main",
        "deb http://security.example/debian-security forky-security main",
    ]


def test_unavailable_release_error_lists_choices(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.freedesktop_os_release", lambda: {"ID": "ubuntu", "VERSION_CODENAME": "noble"})
    assert image.releases() == ("noble",)
    with pytest.raises(UsageError, match=r"--release 'trixie'.* noble"):
        image.spec_of_this_machine("trixie")
