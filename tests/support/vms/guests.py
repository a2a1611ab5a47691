"""Start, reach and observe qemu guests.

The guests share one network, which consists of Unix sockets in a private directory. This machine reaches each guest
only through one loopback port for SSH, and `restrict=on` keeps the guests from reaching anything else.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from corotui.practice.subprocesses import run
from tests.support.vms import switch
from tests.support.vms.image import CACHE, GUESTS, GuestImage, ensure_guest_image

SHARED_DISK = "/dev/vdb"
OWN_DISK = "/dev/vdc"
LIMIT = 600.0
"""Seconds to wait for anything in a guest. Emulation on a busy machine is very slow."""
SLOWDOWN = int(os.environ.get("VMS_SLOWDOWN", "2"))
"""How much slower than real time the guests' clocks and watchdogs run. At full speed, an emulated CPU is too slow for
Pacemaker, which kills its own daemons if they take more than about 20 s to start."""
_SLOW_CLOCK = ("env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", f"FAKETIME=+0 x{1 / SLOWDOWN}")
_QEMU = (*_SLOW_CLOCK, "qemu-system-x86_64", "-nodefaults", "-display", "none")
_KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 quiet panic=1 net.ifnames=0 "
    # On a busy machine, the kernel's test of the timer panics, and its calibration of the TSC is far off.
    "no_timer_check tsc=unstable "
    # The other options save emulation time. At fixed addresses, qemu can reuse the code that it has translated.
    "nokaslr norandmaps mitigations=off audit=0 cryptomgr.notests init_on_alloc=0"
)


@dataclass(frozen=True, slots=True)
class Guest:
    """One virtual machine, whose sockets, logs and disk overlay are in `folder`."""

    folder: Path
    number: int
    port: int

    @property
    def name(self) -> str:
        return f"node{self.number}"

    @property
    def address(self) -> str:
        """The address on the cluster network."""
        return f"10.99.0.{self.number}"

    def path(self, suffix: str) -> Path:
        return self.folder / f"{self.name}.{suffix}"

    def attempt(self, script: str, *, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        """Run a script as root, whether or not it succeeds."""
        options = {
            "IdentityFile": self.folder / "login",
            "UserKnownHostsFile": self.folder / "known_hosts",
            "BatchMode": "yes",
            "ConnectTimeout": 40,
            "ServerAliveInterval": 20,
            # A key exchange is slow, so the connection is shared until the next reset.
            "ControlMaster": "auto",
            "ControlPersist": "yes",
            "ControlPath": self.path(f"ssh{len(self.resets())}"),
        }
        words = ["ssh", "-F", "none", "-p", str(self.port), *(f"-o{key}={value}" for key, value in options.items())]
        return run([*words, "root@127.0.0.1", f"set -e\n{script}"], stdin=stdin, timeout=LIMIT, check=False)

    def run(self, script: str, *, stdin: bytes = b"") -> str:
        """Run a script as root and return its output. Fail the test if the script fails."""
        done = self.attempt(script, stdin=stdin)
        assert done.returncode == 0, f"{self.name}: {script}: {(done.stdout + done.stderr).decode(errors='replace')}"
        return done.stdout.decode(errors="replace")

    def wait_for(self, script: str) -> None:
        """Wait until a script succeeds."""
        wait_until(lambda: self.attempt(script).returncode == 0, f"{self.name}: {script}")

    def boot_id(self) -> str:
        self.wait_for("true")
        return self.run("cat /proc/sys/kernel/random/boot_id").strip()

    def resets(self) -> list[float]:
        """Return the guest's clock time at each reset that qemu reported. An orderly reboot also ends in a reset."""
        # After a reset, the firmware immediately resets the machine again.
        return [at for previous, at in pairwise([0.0, *self._event_times("RESET")]) if at - previous > 3]

    def watchdog_resets(self) -> list[float]:
        """Return the guest's clock time at each expiry of its watchdog."""
        return self._event_times("WATCHDOG")

    def was_rebooted_in_order(self) -> bool:
        """True if systemd ended the previous boot. sbd can also reset a guest with SysRq, before the watchdog does."""
        return bool(self.run("journalctl -q -b -1 _PID=1 UNIT=reboot.target JOB_RESULT=done").strip())

    def _event_times(self, name: str) -> list[float]:
        lines = self.path("events").read_text().split("\n")[:-1]
        events = [event for event in map(json.loads, lines) if event.get("event") == name]
        return [event["timestamp"]["seconds"] + event["timestamp"]["microseconds"] / 1e6 for event in events]

    def control(self, command: str, **arguments: object) -> None:
        """Send a QMP command to qemu, such as `stop`, `cont` or `set_link`."""
        with _monitor(self.path("control")) as connection, connection.makefile("r") as replies:
            connection.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
            results = (reply for reply in map(json.loads, replies) if "return" in reply or "error" in reply)
            next(results)  # the reply to qmp_capabilities
            result = next(results)
        assert "error" not in result, result


class ResetWatch:
    """Reports the resets that happen after its creation."""

    def __init__(self, guests: Sequence[Guest]) -> None:
        self._earlier = {guest: len(guest.resets()) for guest in guests}

    def resets(self) -> dict[str, list[float]]:
        """Return the reset times of each guest that was reset."""
        return {guest.name: times for guest, count in self._earlier.items() if (times := guest.resets()[count:])}


def wait_until(condition: Callable[[], object], description: str) -> None:
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, f"Timed out waiting for {description}"
        time.sleep(4)  # each attempt takes CPU time from the guests


def run_on_all(guests: Sequence[Guest], script: str, *, stdin: bytes = b"") -> list[str]:
    """Run a script on several guests simultaneously and return their outputs."""
    with ThreadPoolExecutor(GUESTS) as pool:
        return list(pool.map(lambda guest: guest.run(script, stdin=stdin), guests))


@contextmanager
def booted_guests(count: int, *, selinux: bool = False) -> Iterator[list[Guest]]:
    """Boot new guests, and remove them afterwards. If this process is killed, the kernel kills qemu too."""
    image = ensure_guest_image()
    _remove_leftovers()
    folder = CACHE / f"run-{os.getpid()}"
    folder.mkdir()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)  # ssh removes its control sockets meanwhile
        guests = [Guest(folder, number, port) for number, port in enumerate(_free_ports(count), 1)]
        shutil.copy(image.login_key, folder / "login")
        (folder / "known_hosts").write_text("".join(_known_host(guest, image) for guest in guests))
        with (folder / "shared.img").open("wb") as shared:
            shared.truncate(16 * 2**20)
        _start(
            stack, [sys.executable, "-I", switch.__file__, folder / "switch", *(guest.path("nic") for guest in guests)]
        )
        for guest in guests:
            run(["qemu-img", "create", "-qf", "qcow2", "-F", "raw", "-b", str(image.disk), str(guest.path("qcow2"))])
            run(["truncate", "-s", "8M", str(guest.path("img"))])
            _start(stack, _guest_command(guest, image, "capability,selinux" if selinux else "capability"))
        for guest in guests:
            wait_until(guest.path("monitor").exists, f"qemu to start {guest.name}")
            stack.enter_context(_monitor(guest.path("monitor")))  # qemu logs events only while a client is connected
        for guest in guests:
            guest.wait_for("true")
        yield guests


def _remove_leftovers() -> None:
    for folder in CACHE.glob("run-*"):
        if not Path("/proc", folder.name.removeprefix("run-")).exists():
            shutil.rmtree(folder)


def _free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [server.getsockname()[1] for server in servers]


def _known_host(guest: Guest, image: GuestImage) -> str:
    return f"[127.0.0.1]:{guest.port} {image.host_key(guest.number).with_suffix('.pub').read_text().strip()}\n"


def _start(stack: ExitStack, arguments: Sequence[str | Path]) -> None:
    # Linux divides the CPU time among sessions, so guests in one session would have only one share together.
    words = ["setpriv", "--pdeathsig", "KILL", *arguments]
    process = stack.enter_context(subprocess.Popen(words, stdin=subprocess.DEVNULL, start_new_session=True))
    stack.callback(process.kill)


@contextmanager
def _monitor(path: Path) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(LIMIT)
        connection.connect(str(path))
        connection.sendall(b'{"execute": "qmp_capabilities"}\n')
        yield connection


def _guest_command(guest: Guest, image: GuestImage, security_modules: str) -> list[str]:
    identity = f"systemd.hostname={guest.name} systemd.machine_id={uuid.uuid4().hex}"
    login_network = f"net=10.98.{guest.number}.0/24,ipv6=off,hostfwd=tcp:127.0.0.1:{guest.port}-:22"
    cable = f"local.path={guest.path('nic')},remote.path={guest.folder / 'switch'}"
    options = [
        ("-accel", "tcg,tb-size=512"),
        ("-m", "768"),
        ("-kernel", image.kernel),
        ("-initrd", image.initrd),
        ("-append", f"{_KERNEL_OPTIONS} lsm={security_modules} {identity}"),
        ("-drive", f"file={guest.path('qcow2')},if=virtio,cache=unsafe"),
        ("-drive", f"file={guest.folder / 'shared.img'},if=virtio,format=raw,cache=unsafe,file.locking=off"),
        ("-drive", f"file={guest.path('img')},if=virtio,format=raw,cache=unsafe"),
        ("-netdev", f"dgram,id=cluster,local.type=unix,remote.type=unix,{cable}"),
        ("-device", f"virtio-net-pci,netdev=cluster,romfile=,mac=52:54:00:99:00:0{guest.number}"),
        ("-netdev", f"user,id=login,restrict=on,{login_network}"),
        ("-device", f"virtio-net-pci,netdev=login,romfile=,mac=52:54:00:98:00:0{guest.number}"),
        ("-device", "i6300esb"),
        ("-device", "virtio-rng-pci"),
        ("-action", "watchdog=reset"),
        ("-serial", f"file:{guest.path('console')}"),
        (
            "-chardev",
            f"socket,id=events,path={guest.path('monitor')},server=on,wait=off,logfile={guest.path('events')}",
        ),
        ("-mon", "chardev=events,mode=control"),
        ("-qmp", f"unix:{guest.path('control')},server=on,wait=off"),
    ]
    return [*_QEMU, *(str(word) for option in options for word in option)]
