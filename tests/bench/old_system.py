"""Diagnose a practice cluster with corotui.pyz from an old system, and from a node without SSH access to its peers.

    python -m tests.bench.old_system [--work DIR]

The old system is a Debian 11 root file system (glibc 2.31) without Python. Needs root, debootstrap, the package
registries and a relocatable Python, which `.ci/package` bundles. Prints one JSON document for each trial, and exits
with 1 if any trial failed.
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

PROGRAM = "/opt/dist/corotui.pyz"
IN_ROOT = 'mount --bind /dev "$0/dev" && mount --bind /proc "$0/proc" && exec chroot "$0" "$@"'
Result = dict[str, Any]


def run(*words: str | Path) -> None:
    subprocess.run(words, stdin=subprocess.DEVNULL, stdout=sys.stderr, check=True)


def make_root(work: Path) -> Path:
    """Return the root file system of the old system. The parts that `work` has already are reused."""
    root = work / "bullseye"
    if not root.exists():
        mirror = next(archive.uri for archive in distribution_archives() if not archive.pocket)
        run("debootstrap", "--variant=minbase", "--include=openssh-client", "bullseye", root, mirror)
    run(CHECKOUT / ".ci/package", root / "opt/dist")
    return root


def in_root(root: Path, *words: str) -> subprocess.CompletedProcess[str]:
    environment = ("/usr/bin/env", "-i", "HOME=/root", "LANG=C.UTF-8", "PATH=/usr/bin:/bin")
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
    node = practice.nodes[0]
    login = (f"{node.user}@{node.host}", "--key", "/root/key", "--accept-new-host-keys")
    yield result("healthy", in_root(root, PROGRAM, "doctor", *login, "--json"), 0, [])
    yield result("adopt", in_root(root, PROGRAM, "adopt", "/root/db", *login), 0)
    yield result("restart", in_root(root, PROGRAM, "restart", "/root/db", "node3", "--yes", *login[-1:]), 0)
    yield result("record", in_root(root, PROGRAM, "watch", "/root/db", "--record", "--for", "10"), 0)
    yield result("history", in_root(root, PROGRAM, "history", "/root/db"), 0)
    practice_clusters.inject("host-firewall", "node2", name=practice.name)
    yield result("fault", in_root(root, PROGRAM, "doctor", *login, "--json"), 1, ["host-firewall"])
    practice_clusters.heal(name=practice.name)


def from_node(root: Path, practice: PracticeCluster) -> Iterator[Result]:
    (record,) = (record for record in readable_records() if record.name == practice.name)
    run("cp", "-a", root / "opt/dist", Path(record.resources_of("node1").root, "opt"))

    def on_node(*words: str, user: str = "root") -> subprocess.CompletedProcess[bytes]:
        line = ["runuser", "-u", user, "--", PROGRAM, *words, "--json"]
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
        print(json.dumps({"system": in_root(root, "getconf", "GNU_LIBC_VERSION").stdout.strip()}), flush=True)
        with shared_cluster("old", Shape(installed=True)) as practice:
            form_ring(practice)
            for trials in (from_node, from_old_system):
                for trial in trials(root, practice):
                    print(json.dumps(trial), flush=True)
                    failed |= not trial["passed"]
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
