"""The commands that messages suggest work when they are pasted."""

import ast
import os
import re
import shlex
import subprocess
import sys

import pytest

from corotui.changes.reboot.plan_text import quoted_command
from corotui.cli.definitions import COMMANDS
from corotui.cluster.suggestions import PROGRAM_VARIABLE, Target
from corotui.console.keys import NO_KEY
from corotui.console.navigation import screens_by_command
from corotui.directory.directory import Directory
from corotui.errors import UsageError
from tests.support.code_structure import CHECKOUT

PLACE = "my clusters/db"


def as_text(node):
    """Return a string of the source, with X in place of each computed part."""
    if isinstance(node, ast.JoinedStr):
        return "".join(map(as_text, node.values))
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else "X"


def texts(node):
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # a docstring
    if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "command":
        words = [as_text(word) for word in node.args if not isinstance(word, ast.Starred)]
        yield f"`{' '.join(words)}`".replace("--from`", "--from X`")  # the files are a starred argument
    yield as_text(node)
    for child in ast.iter_child_nodes(node):
        yield from texts(child)


def suggestions():
    """Yield those of the layers that do not know how the cluster was named."""
    for path in (CHECKOUT / "corotui").rglob("*.*"):
        layer = path.relative_to(CHECKOUT).parts[1]
        if path.suffix not in (".py", ".toml") or layer in ("cli", "practice") or path.stem == "suggestions":
            continue
        source = path.read_text()
        if not re.search('[`"]corotui[ "]', source):
            continue
        for text in texts(ast.parse(source)) if path.suffix == ".py" else [source]:
            for line in re.findall(r"`corotui (?!practice)[a-z][^`]*`", text):
                yield path.name, " ".join(line.split())


def test_each_suggested_command_parses_and_names_the_cluster():
    found = set(suggestions())
    assert len(found) > 200
    faults = []
    for file, line in sorted(found):
        _, name, *words = shlex.split(Target(PLACE).complete(line).strip("`"))
        try:
            COMMANDS[name].parser().parse_words(words)
        except UsageError as error:
            faults.append(f"{file}: {line}: {error.what}")
        has_own_input = name in ("adopt", "conf", "explain", "man", "new")
        if PLACE not in words and not has_own_input and {"--from", "--all", "DIR", "HOST", "/X"}.isdisjoint(words):
            faults.append(f"{file}: {line}")
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize(
    ("target", "line", "completed"),
    [
        (Target(), "recover --undo", "recover --undo"),
        (Target("db"), "cleanup db", "cleanup db db"),
        (Target("db"), "pull --from node1", "pull db --from node1"),
        (Target("db"), "why --from a.log", "why --from a.log"),
        (Target("a b"), "conf check corosync.conf --fix", "conf check 'a b/corosync.conf' --fix"),
        (Target("a b"), "member remove node1", "member remove 'a b' node1"),
        (Target("kim@db1", ("--sudo",)), "doctor --fix x", "doctor kim@db1 --sudo --fix x"),
        (Target("db1", ("--sudo",), "./db"), "fencing status", "fencing status db1 --sudo"),
        (Target("db1", ("--sudo",), "./db"), "fencing add", "adopt ./db db1 --sudo && corotui fencing add ./db"),
        (Target(".", (), "./db"), "recover --undo", "adopt ./db localhost && corotui recover ./db --undo"),
        (Target(".", (), "./db"), "doctor", "doctor"),
    ],
)
def test_cluster_follows_the_command(target, line, completed):
    assert target.complete(f"Run `corotui {line}`.") == f"Run `corotui {completed}`."


def test_general_option_may_precede_the_command(run):
    assert run("--json", "conf", "explain", "token").out == run("conf", "explain", "token", "--json").out


@pytest.mark.parametrize(("words", "code"), [(("history",), 1), (("fencing", "remove"), 2)])
def test_command_that_queries_no_node_names_the_cluster(words, code, run, tmp_path):
    directory = Directory.create(tmp_path / "db", "db").path
    messages = run(*words, str(directory), code=code).err
    assert re.search(rf"[Rr]un `corotui [a-z ]+ {directory}[ `]", messages), messages


@pytest.mark.parametrize("line", ["corotui status --check", "test `corotui status --json | wc -l` = 1"])
def test_operators_own_command_is_shown_as_it_runs(line: str) -> None:
    text = Target("db").complete(f"{quoted_command(line)} failed. Run `corotui doctor`.")
    assert line in text
    assert "`corotui doctor db`" in text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Run `corotui why --at '2027-01-01 15:02:57'` for the details.", "Press 4 (Incidents) for the details."),
        ("`corotui review` proposes a value.", "Review (key F5) proposes a value."),
        ("Repair it, then run `corotui doctor` again.", "Repair it, then press r."),
        ("See `corotui man no-quorum`.", "See `:man no-quorum`."),
        ("Run `corotui doctor --prove`.", "Run `corotui doctor db --prove`."),
        ("Run `corotui doctor --fix restarts`.", "Run `corotui doctor db --fix restarts`."),
        ("Run `corotui why --from FILE`.", "Run `corotui why --from FILE`."),
        ("Run `corotui review` on each node.", "Run `corotui review db` on each node."),
        ("Run `corotui status`.", "Run `corotui status db`."),
        ("The job runs ``corotui doctor``.", "The job runs ``corotui doctor``."),
    ],
)
def test_console_shows_a_key_for_a_command_that_one_of_its_screens_replaces(text: str, expected: str) -> None:
    screens = screens_by_command("doctor", {"5": "f5", "1": NO_KEY}, "r")
    assert Target("db", screens=screens).complete(text) == expected


@pytest.mark.parametrize(
    ("target", "text", "expected"),
    [
        (Target("db"), "Run `corotui doctor`.", "Run `python3 -m corotui doctor db`."),
        (Target(), "See `corotui man quorum`.", "See `python3 -m corotui man quorum`."),
        (Target(), "To open the console, run: corotui db", "To open the console, run: python3 -m corotui db"),
        (
            Target("node1", new_directory="db"),
            "`corotui recover`",
            "`python3 -m corotui adopt db node1 && python3 -m corotui recover db`",
        ),
        (Target("db"), "corotui runs ``corotui status`` there.", "corotui runs ``corotui status`` there."),
    ],
)
def test_suggestion_names_the_program_of_a_clone(monkeypatch, target: Target, text: str, expected: str) -> None:
    monkeypatch.setenv(PROGRAM_VARIABLE, "python3 -m corotui")
    assert target.complete(text) == expected
    assert target.complete(expected) == expected


@pytest.mark.parametrize(("is_installed", "program"), [(False, "python3 -m corotui"), (True, "corotui")])
def test_module_suggests_itself_unless_the_command_is_installed(tmp_path, is_installed: bool, program: str) -> None:
    if is_installed:
        (tmp_path / "corotui").touch(mode=0o755)
    environment = {name: value for name, value in os.environ.items() if name != PROGRAM_VARIABLE}
    line = [sys.executable, "-m", "corotui", "status", str(tmp_path / "missing")]
    environment["PATH"] = str(tmp_path)
    result = subprocess.run(line, env=environment, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert f"`{program} new " in result.stderr
