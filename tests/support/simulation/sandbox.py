"""Runs corotui's real shell code on the files of a simulated node.

The code runs in its own namespaces, and sees only those files and the programs of a practice node's image. A program
that would change a daemon is a stub that records its call, and the simulation then carries the call out.
"""

import atexit
import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from corotui.practice.image import Image, ensure_image
from tests.support.simulation.memory import remembered

Files = dict[str, tuple[int, bytes | None]]
"""The mode and content of each path. A directory has no content."""

_TOPS = ("etc", "run", "var", "tmp")
_STUBS = Path(__file__).with_name("stubs.sh").read_text()
_ENTER = """\
mount -n -o bind,ro "$1/usr" usr && mount -n --bind /dev/null dev/null || exit 99
chroot=$(command -v chroot)
PATH=/stubs:/usr/sbin:/usr/bin exec "$chroot" . sh -c "$2"
"""


@dataclass(frozen=True)
class ShellResult:
    code: int
    stdout: bytes
    stderr: bytes
    files: Files
    calls: tuple[tuple[str, ...], ...]


@cache
def _root(_process: int) -> tuple[Path, Path]:
    """Return the root directory of the sandbox, and the image."""
    root = Path(tempfile.mkdtemp(prefix="corotui-tests-sandbox-"))
    atexit.register(shutil.rmtree, root, ignore_errors=True)
    for name in ("usr", "dev", "proc", "stubs"):
        (root / name).mkdir()
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    (root / "dev/null").touch()
    (root / "stubs/awk").symlink_to("/usr/bin/mawk")
    (root / "stubs.sh").write_text(_STUBS)
    (root / "stubs.sh").chmod(0o755)
    for line in _STUBS.splitlines():
        if line[:1].isalpha() and ")" in line and "(" not in line.partition(")")[0]:
            for program in line.partition(")")[0].split(" | "):
                (root / "stubs" / program).symlink_to("/stubs.sh")
    return root, ensure_image(Image.PACEMAKER, "bookworm")


def run_in_sandbox(files: Files, command: str, stdin: bytes) -> ShellResult:
    return _run_shell(tuple(sorted(files.items())), command, stdin)


@remembered(lambda *_: _root(os.getpid())[1])
def _run_shell(files: tuple, command: str, stdin: bytes) -> ShellResult:
    root, image = _root(os.getpid())
    for top in _TOPS:
        shutil.rmtree(root / top, ignore_errors=True)
        (root / top).mkdir()
    for name, (mode, content) in files:
        path = root / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        if content is None:
            path.mkdir(exist_ok=True)
        else:
            path.write_bytes(content)
        path.chmod(mode)
    (root / "calls").write_text("")
    words = ["unshare", "--mount", "--net", "--pid", "--ipc", "--fork", "sh", "-c", _ENTER, "sh", image, command]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
    done = subprocess.run(words, cwd=root, env=environment, input=stdin, capture_output=True, timeout=60, check=False)
    assert done.returncode != 99, done.stderr
    after: Files = {}
    for top in _TOPS:
        for path in (root / top).rglob("*"):
            content = None if path.is_dir() else path.read_bytes()
            after[f"/{path.relative_to(root)}"] = (path.stat().st_mode & 0o777, content)
    calls = tuple(tuple(call.split("\0")[:-1]) for call in (root / "calls").read_text().split("\1")[:-1])
    return ShellResult(done.returncode, done.stdout, done.stderr, after, calls)
