"""Diagnose a practice cluster with corotui.pyz from an old system, and from a node without SSH access to its peers.

    python -m tests.bench.old_system [--work DIR]

The old system is a Debian 11 root file system (glibc 2.31) with Python 3.11 and SQLite 3.26 from conda-forge. RHEL 8
has that version of SQLite. Needs root, debootstrap, micromamba, a C compiler and the package registries. Prints one
JSON document for each trial, and exits with 1 if any trial failed.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape, execute
from corotui.practice.image import distribution_archives
from corotui.practice.instances import readable_records
from tests.support.code_structure import CHECKOUT
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import form_ring

PYTHON = "/opt/python"
PATH = f"/usr/bin:/bin:{PYTHON}/bin"  # python3 is Debian's Python 3.9
# The sqlite3 module was compiled for a newer SQLite. corotui does not call these two functions.
MISSING_FUNCTIONS = "int sqlite3_deserialize() { return 1; } void *sqlite3_serialize() { return 0; }"
IN_ROOT = 'mount --bind /dev "$0/dev" && mount --bind /proc "$0/proc" && exec chroot "$0" "$@"'
VERSIONS = (
    "import os, platform, sqlite3; "
    "print(os.confstr('CS_GNU_LIBC_VERSION'), 'Python', platform.python_version(), 'SQLite', sqlite3.sqlite_version)"
)
Result = dict[str, Any]


def run(*words: str | Path, stdin: str = "") -> None:
    subprocess.run(words, input=stdin, text=True, stdout=sys.stderr, check=True)


def make_root(work: Path) -> Path:
    """Return the root file system of the old system. The parts that `work` has already are reused."""
    root = work / "bullseye"
    if not root.exists():
        mirror = next(archive.uri for archive in distribution_archives() if not archive.pocket)
        run("debootstrap", "--variant=minbase", "--include=openssh-client,python3", "bullseye", root, mirror)
    if not (root / "opt/sqlite").exists():
        create = ("micromamba", "create", "-qy", "--always-copy", "-c", "conda-forge", "-p")
        run(*create, root / PYTHON.lstrip("/"), "python=3.11")
        run(*create, root / "opt/sqlite", "--no-deps", "sqlite=3.26")
        run("cc", "-shared", "-nostdlib", "-o", root / "opt/sqlite/missing.so", "-xc", "-", stdin=MISSING_FUNCTIONS)
    run(CHECKOUT / ".ci/package", root / "opt/dist")
    return root


def in_root(root: Path, *words: str, path: str = PATH) -> subprocess.CompletedProcess[str]:
    libraries = "LD_PRELOAD=/opt/sqlite/lib/libsqlite3.so.0:/opt/sqlite/missing.so"
    environment = ("/usr/bin/env", "-i", "HOME=/root", "LANG=C.UTF-8", f"PATH={path}", libraries)
    line = ["unshare", "-m", "sh", "-c", IN_ROOT, str(root), *environment, *words]
    return subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600, check=False)


def result(trial: str, done: subprocess.CompletedProcess[Any], code: int, codes: list[str] | None = None) -> Result:
    """Compare a command's exit code with `code`, and its first finding with `codes`, which is empty for no finding."""
    found = None
    if codes is not None and done.stdout.strip():
        found = [finding["code"] for finding in json.loads(done.stdout.splitlines()[-1]).get("findings", ())]
    passed = done.returncode == code and (codes is None or (found is not None and found[:1] == codes))
    error = "" if passed else str(done.stderr[-2000:])
    return {"trial": trial, "passed": passed, "exit_code": done.returncode, "findings": found, "error": error}


def from_old_system(root: Path, practice: PracticeCluster) -> Iterator[Result]:
    shutil.rmtree(root / "root")
    (root / "root").mkdir(0o700)
    shutil.copy(next(practice.directory.glob("*_key")), root / "root/key")
    program = "/opt/dist/corotui.pyz"
    node = practice.nodes[0]
    login = (f"{node.user}@{node.host}", "--key", "/root/key", "--accept-new-host-keys")
    yield result("only Python 3.9", in_root(root, program, "doctor", *login, path="/usr/bin:/bin"), 4)
    yield result("healthy", in_root(root, program, "doctor", *login, "--json"), 0, [])
    yield result("adopt", in_root(root, program, "adopt", "/root/db", *login), 0)
    yield result("restart", in_root(root, program, "restart", "/root/db", "node3", "--yes", *login[-1:]), 0)
    yield result("record", in_root(root, program, "watch", "/root/db", "--record", "--for", "10"), 0)
    yield result("history", in_root(root, program, "history", "/root/db"), 0)
    practice_clusters.inject("host-firewall", "node2", name=practice.name)
    yield result("fault", in_root(root, program, "doctor", *login, "--json"), 1, ["host-firewall"])
    practice_clusters.heal(name=practice.name)


def from_node(root: Path, practice: PracticeCluster) -> Iterator[Result]:
    (record,) = (record for record in readable_records() if record.name == practice.name)
    run("cp", "-a", root / PYTHON.lstrip("/"), root / "opt/dist", Path(record.resources_of("node1").root, "opt"))

    def on_node(*words: str, user: str = "root") -> subprocess.CompletedProcess[bytes]:
        line = ["runuser", "-u", user, "--", f"{PYTHON}/bin/python3.11", "/opt/dist/corotui.pyz", *words, "--json"]
        return execute(practice.name, "node1", line, timeout=600)

    for command in ("status", "status --check", "doctor"):
        yield result(f"on a node, healthy: {command}", on_node(*command.split()), 0, ["peers-not-checked"])
    as_user = on_node("status", "--check", user=practice.nodes[0].user)
    yield result("on a node, healthy: status --check with sudo", as_user, 0, ["peers-not-checked"])
    yield result("on a node, healthy: review", on_node("review"), 0)
    practice_clusters.inject("daemon-stopped", "node3", name=practice.name)
    yield result("on a node, fault: status --check", on_node("status", "--check"), 1, ["member-missing"])
    yield result("on a node, fault: doctor", on_node("doctor"), 3, ["node-unreachable"])
    practice_clusters.heal(name=practice.name)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", type=Path, help="keep the old system in this directory for later runs")
    kept = parser.parse_args().work
    failed = False
    with tempfile.TemporaryDirectory() as temporary:
        root = make_root(kept.absolute() if kept else Path(temporary))
        print(json.dumps({"system": in_root(root, "python3.11", "-c", VERSIONS).stdout.strip()}), flush=True)
        with shared_cluster("old", Shape(installed=True)) as practice:
            form_ring(practice)
            for trials in (from_node, from_old_system):
                for trial in trials(root, practice):
                    print(json.dumps(trial), flush=True)
                    failed |= not trial["passed"]
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
