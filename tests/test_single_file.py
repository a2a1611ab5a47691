"""Tests for the start of corotui.pyz. The file has the real header, and stubs for Python, corotui and its libraries."""

import os
import runpy
import shlex
import shutil
import signal
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.code_structure import CHECKOUT

PACK = runpy.run_path(str(CHECKOUT / ".ci/single_file/pack.py"))
BUNDLE = runpy.run_path(str(CHECKOUT / ".ci/bundle_python.py"))
PYTHON = f"python3.{sys.version_info.minor}"
PROGRAM = f"""
import os, sys
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(__file__) + "/../lib/{PYTHON}/site-packages")
import data
print(os.path.realpath(data.__file__), data.TEXT, *sys.argv[1:], flush=True)
if sys.argv[1:] == ["environment"]:
    print(*(f"{{name}}={{value}}" for name, value in os.environ.items()), sep="\\n")
sys.stdin.read()
"""

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the single file runs only on Linux")


class SingleFile:
    """Builds and starts the file. `tmp_path` has its cache, and stands in for /var/tmp and /tmp."""

    def __init__(self, tmp_path: Path) -> None:
        self.root = tmp_path
        self.path = tmp_path / "corotui.pyz"
        self.cache = tmp_path / "my cache"
        self.fallback = tmp_path / f"var/corotui-unpacked-{os.geteuid()}"
        self.environment = {"XDG_CACHE_HOME": str(self.cache), "PATH": str(tmp_path / "bin")}
        (tmp_path / "var").mkdir(0o755)
        (tmp_path / "bin").mkdir()

    def build(self, *, text="hello", backend="", machine=None, glibc="2.17") -> None:
        """`backend` is the code of the native library."""
        site = f"lib/{PYTHON}/site-packages"
        files = {
            f"bin/{PYTHON}": f'#!/bin/sh\nexec {shlex.quote(os.path.realpath(sys.executable))} -S "$@"\n',
            "bin/corotui": PROGRAM,
            f"{site}/_cffi_backend.py": backend,
            f"{site}/corotui/__init__.py": "",
            f"{site}/data.py": f"TEXT = {text!r}",
        }
        for name, content in files.items():
            path = self.root / "tree" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(content)
        PACK["pack"](self.root / "tree", self.path, machine or os.uname().machine, glibc)
        content = self.path.read_bytes()
        shared = b" /var/tmp /tmp; do"
        assert shared in content
        self.path.write_bytes(content.replace(shared, b" var; do".ljust(len(shared))))

    def stub(self, program: str, script: str) -> None:
        """Run `script` before the real program."""
        path = self.root / "bin" / program
        path.write_text(f'#!/bin/sh\n{script}\nexec {shutil.which(program)} "$@"\n')
        path.chmod(0o755)

    def start(self, *arguments: str, through: tuple[str, ...] = ()) -> subprocess.Popen[str]:
        words = [*through, "./corotui.pyz", *arguments]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(words, cwd=self.root, env=self.environment, text=True, process_group=0, **pipes)

    def run(self, *arguments: str, code: int = 0, through: tuple[str, ...] = ()) -> str:
        process = self.start(*arguments, through=through)
        output = "".join(process.communicate(timeout=60))
        assert process.returncode == code, output
        assert "Traceback" not in output
        return output

    def data(self) -> Path:
        """Run the file, and return the unpacked module that it has loaded."""
        return data_path(self.run())


def data_path(output: str) -> Path:
    return Path(output.partition("/data.py")[0], "data.py")


@pytest.fixture
def file(tmp_path: Path) -> SingleFile:
    return SingleFile(tmp_path)


@pytest.mark.parametrize("through", [(), ("sh",), ("bash",), (sys.executable,)])
def test_file_starts_directly_and_through_an_interpreter(file: SingleFile, through: tuple[str, ...]) -> None:
    file.build()
    through = tuple(map(shutil.which, through))
    assert file.run("-c", "two  words", through=through).endswith("/data.py hello -c two  words\n")


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_environment_reaches_corotui_unchanged(file: SingleFile, shell: str) -> None:
    file.build()
    file.environment |= {"user": "mine", "build": "mine", "python": "mine", "LC_ALL": "C"}
    lines = file.run("environment", through=(shutil.which(shell),)).splitlines()[1:]
    seen = dict(line.split("=", 1) for line in lines)
    assert {name: seen[name] for name in seen.keys() - {"PWD", "SHLVL", "_"}} == file.environment


@pytest.mark.parametrize(
    ("build", "stub", "expected"),
    [
        ({"machine": "s390"}, (), f"a Python for {os.uname().machine}"),
        ({"glibc": "2.100"}, (), "glibc 2.100 or newer"),
        ({}, ("getconf", "exit 1"), "another C library"),
        ({}, ("uname", "echo Darwin arm64; exit"), "Darwin"),
    ],
)
def test_unsupported_system_is_refused_before_unpacking(file: SingleFile, build, stub, expected: str) -> None:
    file.build(**build)
    if stub:
        file.stub(*stub)
    assert expected in file.run(code=4)
    assert not file.cache.exists()


def test_simultaneous_first_starts_share_one_copy(file: SingleFile) -> None:
    file.build()
    processes = [file.start() for _ in range(4)]
    (output,) = {process.communicate(timeout=60) for process in processes}
    assert output[0].startswith(str(file.cache))


def test_later_start_does_not_unpack(file: SingleFile) -> None:
    file.build()
    first = file.run()
    file.stub("gzip", "exit 1")
    assert file.run() == first


def test_start_after_kill_during_unpacking_succeeds(file: SingleFile) -> None:
    file.build()
    file.stub("gzip", "echo half; kill -9 0")
    file.run(code=-signal.SIGKILL)
    (file.root / "bin/gzip").unlink()
    assert file.data().is_relative_to(file.cache)


@pytest.mark.parametrize("damage", [Path.unlink, lambda path: path.write_text("")])
@pytest.mark.parametrize("name", [f"lib/{PYTHON}/site-packages/data.py", f"bin/{PYTHON}", "files"])
def test_missing_or_truncated_file_is_unpacked_again(file: SingleFile, damage, name: str) -> None:
    file.build()
    first = file.run()
    damage(data_path(first).parents[3] / name)
    assert file.run() == first


def test_other_build_is_removed_unless_it_is_running(file: SingleFile) -> None:
    file.build(text="one")
    with file.start() as running:
        first = data_path(running.stdout.readline())
        file.build(text="two")
        second = file.data()
        file.build(text="six")
        assert file.run().split()[-1] == "six"
        assert (first.exists(), second.exists()) == (True, False)


@pytest.mark.parametrize(
    ("program", "script"),
    [
        ("mkdir", 'case $* in *"my cache"*) echo "Read-only file system" >&2; exit 1; esac'),
        ("chmod", 'case $* in *"my cache"*) exit 0; esac'),  # with noexec, no file is executable
        ("stat", 'case $* in -f*"my cache"*) echo 0; exit; esac'),
    ],
    ids=["not-writable", "noexec", "full"],
)
def test_unusable_cache_falls_back_to_a_private_temporary_directory(file: SingleFile, program, script) -> None:
    file.build()
    file.stub(program, script)
    assert file.data().is_relative_to(file.fallback)
    assert file.fallback.stat().st_mode & 0o777 == 0o700


def test_complete_copy_is_not_used_after_its_parent_became_writable_for_others(file: SingleFile) -> None:
    file.build()
    assert file.data().is_relative_to(file.cache)
    file.cache.chmod(0o777)
    assert file.data().is_relative_to(file.fallback)


def test_cache_of_another_user_is_left_alone(file: SingleFile) -> None:
    file.build()
    file.cache.mkdir()
    file.stub("stat", 'case $* in *"my cache"*) echo "54321 drwx------ /home/other"; exit; esac')
    assert file.data().is_relative_to(file.fallback)
    assert not list(file.cache.iterdir())


@pytest.mark.parametrize(("is_link", "mode"), [(True, 0o700), (False, 0o777), (False, 0o1777)])
def test_directory_that_another_user_could_control_is_not_used(file: SingleFile, is_link: bool, mode: int) -> None:
    file.build()
    file.cache.touch()
    planted = file.root / "planted" if is_link else file.fallback
    planted.mkdir()
    planted.chmod(mode)
    if is_link:
        file.fallback.symlink_to(planted)
    assert "XDG_CACHE_HOME" in file.run(code=1)
    assert not list(planted.iterdir())


def test_library_that_cannot_be_loaded_is_reported_for_each_directory(file: SingleFile) -> None:
    file.build(backend="raise ImportError('failed to map segment')")
    assert file.run(code=1).count("failed to map segment") == 2


def test_damaged_file_is_reported(file: SingleFile) -> None:
    file.build()
    file.path.write_bytes(file.path.read_bytes()[:-100])
    assert "is damaged" in file.run(code=1)


def test_bundled_binary_does_not_refer_to_the_directory_of_the_build() -> None:
    binary = b'\0/tmp/py/ssl\0DIR: "/tmp/py/lib"\0/tmp/py\0/tmp/python\0/var/tmp/py\0'
    expected = b'\0////usr/ssl\0DIR: "////usr/lib"\0////usr\0/tmp/python\0/var/tmp/py\0'
    assert BUNDLE["without_prefix"](binary, "/tmp/py") == expected


@pytest.mark.parametrize(("variables", "loaded"), [({}, ["second"]), ({"SSL_CERT_FILE": os.devnull}, [])])
def test_launcher_trusts_the_certificates_of_the_host(tmp_path: Path, monkeypatch, variables, loaded) -> None:
    found = []
    monkeypatch.setattr(ssl.SSLContext, "set_default_verify_paths", lambda _: None)
    monkeypatch.setattr(ssl.SSLContext, "load_verify_locations", lambda _, name: found.append(Path(name).name))
    monkeypatch.setattr(os, "environ", variables)
    launcher = runpy.run_path(str(CHECKOUT / ".ci/launcher.py"))["use_host_certificates"]
    launcher.__globals__["CA_FILES"] = [str(tmp_path / name) for name in ("first", "second")]
    (tmp_path / "second").touch()
    ssl.create_default_context()
    assert found == loaded
