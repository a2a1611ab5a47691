"""Record the data that later versions must be able to read: cluster directories, a report and JSON output.

    corotui practice up --installed --yes --directory /srv/db
    unshare --uts sh -c 'hostname bastion; python -m tests.support.nodes.released_states practice FOLDER'

FOLDER is tests/released/VERSION, which must not exist yet.
The nodes must have corosync installed but not configured. The recordings contain the directory path, the host name and
the kernel version, so all three get neutral values. No key of the practice cluster is copied.
"""

import json
import platform
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

from corotui.practice.instances import instance
from tests.support.nodes.cli_runner import corotui, interrupt, step, wait_until_healthy
from tests.support.terminal import terminal

EXCLUDED = ("practice_key*", "*.db*", "*lock")
READ_ONLY_COMMANDS = (
    "check",
    "facts",
    "network",
    "plan",
    "status",
    "status --check",
    "doctor",
    "history",
    "restore --list",
)
READ_ONLY_COMMANDS += ("member list", "qdevice status")
END, SAVE = "\x1b[F", "\x13"


def copy_directory(directory: Path, to: Path) -> None:
    """Copy a cluster directory, including data that a killed process left in the SQLite write-ahead logs."""
    shutil.copytree(directory, to, ignore=shutil.ignore_patterns(*EXCLUDED))
    for path in (directory / ".corotui").glob("*.db"):
        with closing(sqlite3.connect(path)) as old, closing(sqlite3.connect(to / ".corotui" / path.name)) as new:
            old.backup(new)


def make_neutral(out: Path) -> None:
    """Replace the host's kernel version, which the nodes report, and the path of the recording with neutral values."""
    here, debian = platform.release(), "6.1.0-18-amd64"
    for path in out.rglob("state.db"):
        with closing(sqlite3.connect(path)) as database, database:
            database.execute("UPDATE facts SET facts = replace(facts, ?, ?)", (here, debian))
    for path in (*out.glob("report.*"), *out.glob("printed/*")):
        path.write_text(path.read_text().replace(here, debian).replace(str(out), "/srv"))


def edit(directory: Path, line: str, *, save: bool = True) -> None:
    """Add an option to the totem section by using the console."""
    with terminal(str(directory), size=(120, 40)) as console:
        console.wait_for("Overview")
        console.press(":configuration", "Enter")
        console.wait_for("cluster_name")
        console.press("e", "Down", END, "Enter", line)
        console.wait_for(line)
        written = directory / ("corosync.conf" if save else ".corotui/draft.conf")
        for _ in range(20):  # under load, a single Ctrl+S may not save the file
            console.press(SAVE if save else "")
            if console.read(lambda: written.exists() and line in written.read_text(), 3.0):
                break
        else:
            raise TimeoutError(console.screen.text)
        console.hang_up()


def documents(*words: str | Path) -> list[str]:
    """Return the JSON that a command prints, one line per kind of event, whether or not it matches the schema."""
    command = [sys.executable, "-m", "corotui", *map(str, words), "--json"]
    done = subprocess.run(command, input="", capture_output=True, text=True, check=False)
    kinds = {}
    for line in done.stdout.splitlines():
        kinds[json.loads(line).get("event")] = line
    return list(kinds.values())


def main(name: str, out: Path) -> None:
    """Take the practice cluster through typical states, and record the cluster directory in each of them."""
    out.mkdir()
    shutil.copy(instance(name) / "record.json", out / "practice.json")
    directory = Path(json.loads((out / "practice.json").read_text())["directory"])
    printed = {"plan-bare": documents("plan", directory)}

    interrupt(directory, step("commit", "done", "node2"), signal.SIGKILL)
    copy_directory(directory, out / "first-killed")
    printed["recover"] = documents("recover", "--yes", directory, "--undo")

    printed["apply"] = documents("apply", directory, "--yes")
    wait_until_healthy(directory)
    with subprocess.Popen([sys.executable, "-m", "corotui", "watch", str(directory), "--record"]) as watch:
        time.sleep(10)
        printed["stop"] = documents("stop", "-C", directory, "node3", "--yes")
        time.sleep(5)
        printed["start"] = documents("start", "-C", directory, "node3", "--yes")
        time.sleep(10)
        watch.terminate()
    copy_directory(directory, out / "applied")
    (directory / ".corotui" / "history.db").unlink()  # one recording of the history is enough
    printed |= {words: documents(*words.split(), directory) for words in READ_ONLY_COMMANDS}
    corotui("practice", "fault", "host-firewall", "node3", "--name", name)
    time.sleep(10)
    for file in ("report.json", "report.html"):
        printed["report"] = documents("report", directory, "-o", out / file)
    printed["doctor"] = documents("doctor", directory)
    corotui("practice", "heal", "--name", name)
    wait_until_healthy(directory)

    edit(directory, "token: 5000")
    edit(directory, "max_messages: 20")
    copy_directory(directory, out / "edited")
    edit(directory, "window_size: 60", save=False)
    copy_directory(directory, out / "draft")

    interrupt(directory, step("commit", "running", "node3"), signal.SIGKILL)
    copy_directory(directory, out / "killed-commit")
    corotui("recover", "--yes", directory)
    edit(directory, "join: 70")
    interrupt(directory, step("start", "running", "node3"), signal.SIGKILL)
    copy_directory(directory, out / "killed-start")
    corotui("recover", "--yes", directory)

    (out / "printed").mkdir()
    for words, lines in printed.items():
        (out / "printed" / f"{words.replace(' --', '-').replace(' ', '-')}.json").write_text(
            "".join(f"{line}\n" for line in lines)
        )
    make_neutral(out)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
