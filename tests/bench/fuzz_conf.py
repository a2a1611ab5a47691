"""Differential fuzzer: check generated files with corotui and with a real corosync in separate namespaces.

    python -m tests.bench.fuzz_conf --files 20000 [--seed N] [--starts N] [--root DIR] [--layer DIR]

Prints one JSON object with files, by_exit_code and disagreements. Each disagreement has the smallest file that
reproduces it. Requires root. The daemon sees only the simulated host `conf_samples.HOST`, not the real machine.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice
from pathlib import Path

from corotui.conf.document import parse
from corotui.conf.syntax import to_display
from corotui.conf.verdict import ConfVerdict, predict_verdict
from corotui.conf.version import Version, parse_version
from tests.bench.conf_grower import Grower
from tests.support.conf_samples import HOST

_HOSTS = "127.0.0.1 localhost\n10.77.0.1 node1 node1.example.com alias1\n10.77.0.2 node2\nfd99::2 six2\n"
_HOSTS += "10.77.0.3 both3\nfd99::3 both3\n"
_FILE = "/var/lib/corosync/corosync.conf"
_INSIDE = "COROTUI_FUZZ_INSIDE"
START_SECONDS = 6.0
END_SECONDS = 60.0  # for a daemon that is expected to exit, which can be slow on a busy machine
SETTLED = b"Completed service synchronization"


def main() -> int:
    """Enter new namespaces, then generate files, compare the results and print a summary."""
    options = _options()
    if _INSIDE not in os.environ:
        command = ["unshare", "--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--mount-proc"]
        with tempfile.TemporaryDirectory() as folder:
            environ = {**os.environ, _INSIDE: folder}
            program = [*command, sys.executable, "-m", "tests.bench.fuzz_conf", *sys.argv[1:]]
            return subprocess.run(program, env=environ, check=False).returncode
    daemon = Daemon(_machine(Path(os.environ[_INSIDE]), options), parse_version(options.corosync))
    result = fuzz(daemon, islice(_files(options), options.files), options)
    if options.starts:
        result |= start_all(daemon, _files(options), options)
    result["started"] = {path: daemon.start(Path(path).read_bytes(), END_SECONDS)[0] for path in options.start}
    print(json.dumps(result, indent=1))
    return 0


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=1000, help="number of files to generate (default: 1000)")
    parser.add_argument("--corosync", default="3.1.7", help="the corosync release installed under --root")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--starts", type=int, default=0, help="number of real starts of accepted files")
    parser.add_argument("--start", nargs="*", default=[], metavar="FILE", help="also start corosync with these files")
    parser.add_argument("--root", default="/", help="root directory with corosync installed; it is not modified")
    parser.add_argument("--layer", default="", help="directory to overlay on --root, such as unpacked packages")
    parser.add_argument("--corpus", default="", help="JSON Lines file whose conf values are also mutated")
    return parser.parse_args()


def _corpus(path: str) -> tuple[bytes, ...]:
    if not path:
        return ()
    rows = (json.loads(line) for line in Path(path).read_text().splitlines())
    return tuple(row["conf"].replace("@HOST@", "node1").encode("latin-1") for row in rows)


def _files(options: argparse.Namespace) -> Iterator[bytes]:
    """Yield generated files indefinitely."""
    grower = Grower(options.seed, _corpus(options.corpus))
    while True:
        yield grower.file()


def agrees(ours: int | str | None, real: int | str) -> bool:
    """True if the prediction is correct. A daemon killed by a signal has undefined behavior, so any result counts."""
    return ours == real or (isinstance(real, int) and real >= 128)


def _run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True)


def _machine(folder: Path, options: argparse.Namespace) -> Path:
    """Make the namespaces look like HOST, and return a temporary root directory for the daemon."""
    _run("mount", "--make-rprivate", "/")
    _run("hostname", "node1")
    _run("ip", "link", "set", "lo", "up")
    _run("ip", "addr", "add", "10.77.0.1/24", "dev", "lo")
    _run("ip", "-6", "addr", "add", "fd99::1/64", "dev", "lo", "nodad")
    _run("mount", "-t", "tmpfs", "tmpfs", str(folder))
    root, upper, work = (folder / name for name in ("root", "upper", "work"))
    for directory in (root, upper, work):
        directory.mkdir()
    lower = ":".join(filter(None, (options.layer, options.root)))
    _run("mount", "-t", "overlay", "-o", f"lowerdir={lower},upperdir={upper},workdir={work}", "overlay", str(root))
    for name in ("dev", "proc"):
        (root / name).mkdir(exist_ok=True)
        _run("mount", "--rbind", f"/{name}", str(root / name))
    for name in ("dev/shm", "run", "tmp", "k", "var/lib/corosync"):
        (root / name).mkdir(parents=True, exist_ok=True)
        _run("mount", "-t", "tmpfs", "tmpfs", str(root / name))
    (root / "etc/corosync").mkdir(parents=True, exist_ok=True)
    (root / "etc/hosts").write_text(_HOSTS)
    (root / "etc/nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
    for path, size in (HOST.files or {}).items():
        (root / path[1:]).write_bytes(b"k" * size)
    return root


class Daemon:
    """A real corosync in a chroot."""

    def __init__(self, root: Path, release: Version) -> None:
        self.root = root
        self.folder = root / "var/lib/corosync"
        self.command = ["chroot", str(root), "corosync"]
        self.environ = dict(os.environ)
        if release.grammar >= 3:
            self.command += ["-c", _FILE]
        else:
            self.environ["COROSYNC_MAIN_CONFIG_FILE"] = _FILE

    def test(self, data: bytes) -> tuple[int, str]:
        """Return the exit code of `corosync -t` as a shell reports it, and its error output."""
        (self.folder / "corosync.conf").write_bytes(data)
        command = [*self.command, "-t"]
        done = subprocess.run(command, env=self.environ, capture_output=True, timeout=30, check=False)
        for leftover in self.folder.glob("fdata*"):
            leftover.unlink()
        code = done.returncode if done.returncode >= 0 else 128 - done.returncode
        return code, to_display(done.stderr.decode("latin-1"))

    def start(self, data: bytes, seconds: float) -> tuple[int | str, str]:
        """Start corosync in the foreground, and return its exit code or "runs", and its output.

        The daemon counts as running if it forms a membership or does not exit within `seconds`.
        """
        (self.folder / "corosync.conf").write_bytes(data)
        log = self.folder / "output"
        with log.open("wb") as printed:
            running = subprocess.Popen([*self.command, "-f"], env=self.environ, stdout=printed, stderr=printed)
            began = time.monotonic()
            while running.poll() is None and time.monotonic() - began < seconds:
                if SETTLED in log.read_bytes():
                    time.sleep(0.3)
                    break
                time.sleep(0.05)
            code: int | str = "runs"
            if running.poll() is None:
                running.kill()
                running.wait()
            else:
                code = running.returncode if running.returncode >= 0 else 128 - running.returncode
        text = to_display(log.read_bytes().decode("latin-1"))
        for folder in ("dev/shm", "run", "var/lib/corosync"):
            for leftover in (self.root / folder).iterdir():
                if leftover.is_file():
                    leftover.unlink()
        return code, text


def start_all(daemon: Daemon, files: Iterator[bytes], options: argparse.Namespace) -> dict[str, object]:
    """Compare real starts of files that `corosync -t` accepts."""
    codes: Counter[str] = Counter()
    found: list[dict[str, object]] = []
    for data in files:
        ours = predict_verdict(parse(data), release=parse_version(options.corosync), host=HOST)
        if ours.test != 0:
            continue
        if sum(codes.values()) >= options.starts:
            break
        real, output = daemon.start(data, START_SECONDS if ours.start == "runs" else END_SECONDS)
        codes[str(real)] += 1
        if not agrees(ours.start, real):
            seen: dict[str, object] = {"file": data.decode("latin-1"), "real": real, "words": output[-600:]}
            found.append({**seen, "ours": ours.start, "predicted_message": ours.start_message})
    return {"starts": sum(codes.values()), "start_codes": dict(codes), "start_disagreements": found}


def fuzz(daemon: Daemon, files: Iterator[bytes], options: argparse.Namespace) -> dict[str, object]:
    """Compare predictions with `corosync -t` for each file, and return the summary."""

    def predict(data: bytes) -> ConfVerdict:
        return predict_verdict(parse(data), release=parse_version(options.corosync), host=HOST)

    codes: Counter[int] = Counter()
    found: list[dict[str, object]] = []
    seen: set[tuple[object, ...]] = set()
    other: list[dict[str, object]] = []
    began = time.monotonic()
    for data in files:
        real, output = daemon.test(data)
        codes[real] += 1
        ours = predict(data)
        if ours.test == real and real and output and not contains_message(ours.test_message, output):
            other.append({"file": data.decode("latin-1"), "words": output, "predicted_message": ours.test_message})
        if not agrees(ours.test, real):
            small = shrink(data, lambda candidate: not agrees(predict(candidate).test, daemon.test(candidate)[0]))
            real, output = daemon.test(small)
            ours = predict(small)
            kind = (real, ours.test, ours.test_message)
            if kind not in seen:
                seen.add(kind)
            found.append(
                {
                    "file": small.decode("latin-1"),
                    "real": real,
                    "words": output,
                    "ours": ours.test,
                    "predicted_message": ours.test_message,
                }
            )
            if len(found) >= 100:
                break
    return {
        "files": sum(codes.values()),
        "seed": options.seed,
        "seconds": round(time.monotonic() - began, 1),
        "by_exit_code": {str(code): count for code, count in sorted(codes.items())},
        "same_code_other_words": len(other),
        "other_words": other[:30],
        "disagreements": found,
    }


def contains_message(message: str, output: str) -> bool:
    """True if the daemon's output contains the message. The file's path is ignored, but its line number is not."""
    printed = re.sub(r"\S*/corosync\.conf", "corosync.conf", output)
    return re.sub(r"\S*/corosync\.conf", "corosync.conf", message) in printed


def shrink(data: bytes, differs: Callable[[bytes], bool]) -> bytes:
    """Return the smallest file that still shows the difference, found by removing lines."""
    lines = data.split(b"\n")
    size = max(len(lines) // 2, 1)
    while size:
        at = 0
        while at < len(lines):
            fewer = lines[:at] + lines[at + size :]
            if differs(b"\n".join(fewer)):
                lines = fewer
            else:
                at += size
        size //= 2
    return b"\n".join(lines)


if __name__ == "__main__":
    sys.exit(main())
