"""Tests for the start of corotui.pyz. The archive has the real entry point, and stubs for corotui and its libraries."""

import ast
import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[1] / ".ci/single_file"
PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
BUILD = {"machine": os.uname().machine, "glibc": "2.17", "pythons": [PYTHON]}
PROGRAM = "import data, sys\ndef main():\n    print(data.__file__, data.TEXT, *sys.argv[1:])\n    sys.stdin.read()\n"

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the single file runs only on Linux")


class SingleFile:
    """Builds and starts an archive. `tmp_path` has its cache, and stands in for /var/tmp and /tmp."""

    def __init__(self, tmp_path: Path) -> None:
        self.root = tmp_path
        self.path = tmp_path / "corotui.pyz"
        self.cache = tmp_path / "cache"
        self.fallback = tmp_path / f"var/corotui-unpacked-{os.geteuid()}"
        (tmp_path / "var").mkdir()

    def build(self, *, text: str = "hello", before: str = "", backend: str = "", **build: object) -> None:
        """`before` is code that runs first, to imitate another system. `backend` is the code of the native library."""
        unpacking = (SOURCE / "unpacking.py").read_text()
        shared = '("/var/tmp", "/tmp")'
        assert shared in unpacking
        with zipfile.ZipFile(self.path, "w") as archive:
            archive.writestr("__main__.py", f"import os, sys\n{before}\n{(SOURCE / '__main__.py').read_text()}")
            archive.writestr("unpacking.py", unpacking.replace(shared, repr([str(self.fallback.parent)])))
            archive.writestr("build.json", json.dumps(BUILD | build))
            archive.writestr("_cffi_backend.py", backend)
            archive.writestr("corotui/__init__.py", "")
            archive.writestr("corotui/__main__.py", PROGRAM)
            archive.writestr("data.py", f"TEXT = {text!r}")

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        environment = {"XDG_CACHE_HOME": str(self.cache), "PATH": str(self.root / "bin")}
        words = [sys.executable, "-B", "-S", "-u", "./corotui.pyz", *arguments]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(words, cwd=self.root, env=environment, text=True, **pipes)

    def run(self, *arguments: str, code: int = 0) -> str:
        process = self.start(*arguments)
        output = "".join(process.communicate(timeout=60))
        assert process.returncode == code, output
        assert "Traceback" not in output
        return output


@pytest.fixture
def file(tmp_path: Path) -> SingleFile:
    return SingleFile(tmp_path)


def test_entry_point_has_no_syntax_that_old_interpreters_reject() -> None:
    tree = ast.parse((SOURCE / "__main__.py").read_text(), feature_version=(3, 7))
    assert not any(isinstance(node, ast.JoinedStr | ast.AnnAssign | ast.Starred) for node in ast.walk(tree))


@pytest.mark.parametrize(
    ("system", "expected"),
    [
        ({"machine": "s390"}, f"ARCH={os.uname().machine}"),
        ({"glibc": "2.100"}, "glibc 2.100 or newer"),
        ({"before": "os.confstr = lambda name: int('musl raises ValueError')"}, "another C library"),
        ({"before": "os.uname = lambda: ('Darwin', '', '', '', 'arm64')"}, "Darwin"),
        ({"pythons": ["3.100"]}, "Python 3.100 or newer"),
        ({"pythons": ["3.9", "3.10"]}, f"(Python {PYTHON})"),
        ({"before": "sys.modules['_sqlite3'] = None"}, "sqlite3"),
    ],
)
def test_unsupported_system_is_refused_before_unpacking(file: SingleFile, system: dict, expected: str) -> None:
    file.build(**system)
    assert expected in file.run(code=4)
    assert not file.cache.exists()


@pytest.mark.parametrize(("command", "code"), [("echo switched", 0), (f"exec {sys.executable}", 4)])
def test_unsupported_python_switches_once_to_a_supported_one(file: SingleFile, command: str, code: int) -> None:
    file.build(pythons=["3.100", "3.101"])
    other = file.root / "bin/python3.100"
    other.parent.mkdir()
    other.write_text(f'#!/bin/sh\n{command} "$@"\n')
    other.chmod(0o755)
    output = file.run("status", code=code)
    assert (output == "switched ./corotui.pyz status\n") is (code == 0)


def test_simultaneous_first_starts_share_one_copy(file: SingleFile) -> None:
    file.build()
    processes = [file.start() for _ in range(4)]
    (output,) = {process.communicate(timeout=60) for process in processes}
    assert output[0].startswith(str(file.cache))


@pytest.mark.parametrize("damage", [Path.unlink, lambda path: path.write_text("")])
def test_missing_or_truncated_file_is_unpacked_again(file: SingleFile, damage) -> None:
    file.build()
    first = file.run()
    damage(Path(first.split()[0]))
    assert file.run() == first


def test_other_build_is_removed_unless_it_is_running(file: SingleFile) -> None:
    file.build(text="one")
    with file.start() as running:
        first = Path(running.stdout.readline().split()[0])
        file.build(text="two")
        second = Path(file.run().split()[0])
        file.build(text="six")
        assert file.run().split()[1] == "six"
        assert (first.exists(), second.exists()) == (True, False)


@pytest.mark.parametrize(
    "obstacle",
    [
        "open(os.environ['XDG_CACHE_HOME'], 'w')",
        (
            "real = os.statvfs\n"
            "os.statvfs = lambda path: real(path) if path.name != 'cache' else os.statvfs_result([os.ST_NOEXEC] * 10)\n"
            "os.mkdir(os.environ['XDG_CACHE_HOME'])"
        ),
        (
            "import shutil, types\n"
            "shutil.disk_usage = lambda path: types.SimpleNamespace(free=0 if path.name == 'unpacked' else 1e9)"
        ),
    ],
    ids=["not-writable", "noexec", "full"],
)
def test_unusable_cache_falls_back_to_a_private_temporary_directory(file: SingleFile, obstacle: str) -> None:
    file.build(before=obstacle)
    assert file.run().startswith(str(file.fallback))
    assert file.fallback.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("is_link", [True, False])
def test_directory_that_another_user_could_control_is_not_used(file: SingleFile, is_link: bool) -> None:
    file.build()
    file.cache.touch()
    planted = file.root / "planted" if is_link else file.fallback
    planted.mkdir()
    planted.chmod(0o700 if is_link else 0o777)
    if is_link:
        file.fallback.symlink_to(planted)
    assert "XDG_CACHE_HOME" in file.run(code=1)
    assert not list(planted.iterdir())


def test_library_that_cannot_be_loaded_is_reported_for_each_directory(file: SingleFile) -> None:
    file.build(backend="raise ImportError('failed to map segment')")
    assert file.run(code=1).count("failed to map segment") == 2


def test_damaged_archive_is_reported(file: SingleFile) -> None:
    file.build(text="intact")
    file.path.write_bytes(file.path.read_bytes().replace(b"intact", b"broken"))
    assert "is damaged" in file.run(code=1)
