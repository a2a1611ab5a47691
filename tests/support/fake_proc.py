"""A fake /proc directory for scripts that read it through the PROC variable."""

import os
from pathlib import Path


def fake_process(
    proc: Path,
    pid: int,
    name: str,
    *,
    program: str | None = None,
    owner: int | None = None,
    root: str = "/",
    command_line: bytes | None = None,
) -> None:
    """Add a process. `program` is the target of its `exe` link: "" if unreadable, None for /usr/sbin/NAME."""
    folder = proc / str(pid)
    (folder / "ns").mkdir(parents=True)
    (folder / "ns" / "mnt").symlink_to("/proc/self/ns/mnt")
    (folder / "comm").write_text(f"{name}\n")
    (folder / "stat").write_text(f"{pid} ({name}) S 1 " + " ".join(["0"] * 48) + "\n")
    (folder / "cmdline").write_bytes(f"/usr/sbin/{name}\0-f\0".encode() if command_line is None else command_line)
    (folder / "root").symlink_to(root)
    if program != "":
        (folder / "exe").symlink_to(f"/usr/sbin/{name}" if program is None else program)
    if owner is not None:
        os.chown(folder, owner, owner)


def fake_proc(folder: Path) -> Path:
    """Create a fake /proc with no daemon processes and an uptime of 1000 seconds."""
    proc = folder / "proc"
    (proc / "1" / "ns").mkdir(parents=True)
    (proc / "1" / "ns" / "mnt").symlink_to("/proc/self/ns/mnt")
    (proc / "uptime").write_text("1000.00 2000.00\n")
    return proc
