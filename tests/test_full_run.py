"""The two tiers of tests, and the resumption of --all. Each test runs pytest on a small project."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.bootstrap import CHECKOUT
from tests.support.run_record import DURATIONS, read_durations, update_durations

pytestmark = pytest.mark.slow

MARKERS = ("slow", "core", "nodes", "unpinned", "repetition", "acceptance")
HEADER = """
import os, pathlib, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open("ran", "a") as file:
        print(request.node.name, file=file)
    yield
    assert not os.path.exists(f"fail-after-{request.node.name}")

def work(name):
    assert not os.path.exists(f"fail-{name}")
    if os.path.exists(f"kill-{name}"):
        os.kill(os.getpid(), 9)
"""


class Project:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.output = ""
        (root / "tests").mkdir()
        (root / "corotui").mkdir()
        (root / "pytest.ini").write_text("[pytest]\nmarkers =\n" + "".join(f"  {name}\n" for name in MARKERS))

    def add(self, file: str, **tests: str) -> None:
        """Write a test file. Each keyword is a test, with its markers."""
        text = HEADER
        for name, markers in tests.items():
            text += "".join(f"@pytest.mark.{marker}\n" for marker in markers.split())
            text += f"def test_{name}(): work('{name}')\n"
        (self.root / "tests" / f"test_{file}.py").write_text(text)

    def run(self, *arguments: str) -> tuple[int, list[str]]:
        """Return the exit code and the tests that ran."""
        (self.root / "ran").write_text("")
        plugins = ("xdist", "tests.support.selection", "tests.support.full_run")
        words = [sys.executable, "-P", "-m", "pytest", "-q", *(f"-p{name}" for name in plugins), *arguments]
        environment = {**os.environ, "PYTHONPATH": str(CHECKOUT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        done = subprocess.run(words, cwd=self.root, env=environment, capture_output=True, text=True, check=False)
        self.output = done.stdout + done.stderr
        return done.returncode, sorted((self.root / "ran").read_text().replace("test_", "").split())

    def listed(self) -> list[str]:
        return [line for line in self.output.splitlines() if line.startswith("tests/") and line.endswith(".py")]


@pytest.fixture
def project(tmp_path: Path) -> Project:
    made = Project(tmp_path)
    made.add("one", a="", b="slow")
    made.add("two", c="nodes core", d="nodes")
    return made


@pytest.mark.parametrize(("arguments", "ran"), [((), "a"), (("--ci",), "bc"), (("--all",), "abcdef")])
def test_each_tier_runs_its_groups(project, arguments, ran):
    project.add("three", e="slow unpinned", f="slow repetition", g="nodes acceptance")
    assert project.run(*arguments) == (0, list(ran))


@pytest.mark.parametrize("workers", ["-n0", "-n2"])
@pytest.mark.parametrize("fault", ["fail-d", "fail-after-test_d"])
def test_full_run_repeats_only_the_file_that_failed(project, workers, fault):
    (project.root / fault).touch()
    assert project.run("--all", workers) == (1, list("abcd"))
    assert project.listed() == ["tests/test_two.py"]
    (project.root / fault).unlink()
    assert project.run("--all", workers) == (0, list("cd"))
    assert project.run("--all", workers) == (0, [])
    assert project.listed() == []


@pytest.mark.parametrize("arguments", [("--all", "-n0"), ("--all", "-n2"), ("--pending",)])
def test_selection_that_has_already_passed_succeeds_but_an_empty_one_does_not(project, arguments):
    project.run("--all", "tests/test_one.py")
    assert project.run(*arguments, "tests/test_one.py") == (0, [])
    assert project.run(*arguments, "-k", "nothing") == (pytest.ExitCode.NO_TESTS_COLLECTED, [])


def test_killed_run_keeps_its_results_despite_a_cut_line(project):
    (project.root / "kill-d").touch()
    assert project.run("--all")[0] == -9
    with next(project.root.rglob("results.jsonl")).open("a") as record:
        record.write('\n{"test": "tests/test_two.py::te')
    (project.root / "kill-d").unlink()
    assert project.run("--pending") == (1, [])
    assert project.listed() == ["tests/test_two.py"]
    assert project.run("--all") == (0, list("cd"))
    assert project.run("--pending") == (0, [])


@pytest.mark.parametrize(("edited", "ran"), [("tests/test_one.py", "ab"), ("corotui/new.sh", "abcd")])
def test_edit_makes_the_files_pending_that_depend_on_it(project, edited, ran):
    project.run("--all")
    with (project.root / edited).open("a") as file:
        file.write("# edited\n")
    assert project.run("--all") == (0, list(ran))


def test_other_runs_count_but_never_omit_a_test(project):
    project.run("-m", "nodes")
    project.run("--all", "-k", "test_a")
    assert project.run("--all") == (0, list("ab"))
    (project.root / "fail-c").touch()
    assert project.run("--ci") == (1, list("bc"))
    assert project.run("--pending") == (1, [])
    assert project.listed() == ["tests/test_two.py"]


def test_skipped_test_has_not_passed_and_a_quick_test_may_not_be_skipped(project):
    project.add("three", e="slow skip")
    assert project.run("--all")[0] == 0
    assert project.listed() == ["tests/test_three.py"]
    project.add("three", e="skip")
    assert project.run()[0] == int(sys.platform == "linux")


def test_file_that_cannot_be_imported_is_not_reported_as_passed(project):
    project.run("--all")
    (project.root / "tests/test_one.py").write_text("import missing\n")
    assert project.run("--pending")[0] != 0


def test_full_run_stores_the_duration_of_each_finished_file(project):
    with (project.root / "tests/test_two.py").open("a") as file:
        file.write("@pytest.mark.core\ndef test_long(): __import__('time').sleep(1)\n")
    project.run("--all")
    assert read_durations(project.root)["tests/test_two.py"]["core"] >= 1


def test_durations_of_other_files_are_kept_and_those_of_deleted_files_dropped(project):
    (project.root / DURATIONS).write_text("#\ntests/test_one.py\tslow\t7\ntests/test_gone.py\tslow\t9\n")
    update_durations(project.root, {"tests/test_two.py": {"core": 2.4, "nodes": 0.1}})
    assert read_durations(project.root) == {"tests/test_one.py": {"slow": 7}, "tests/test_two.py": {"core": 2}}
