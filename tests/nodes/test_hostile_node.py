"""Tests for a node whose tools print endless output, print escape sequences or hang. Other nodes are unaffected."""

import json
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster, execute
from tests.support.nodes.cli_runner import corotui, rolled_out

pytestmark = pytest.mark.nodes

EVIL = (
    r"\x1b]0;hostile\x07\x1b[31m\x1b]52;c;aG9zdGlsZQ==\x07\x1bP1;2|x\x1b\\\x9b7m\xc2\x9b7m\xe2\x80\xae\x08\x7f\x1b[2J"
)
"""Escape sequences, a C1 control as a byte and as UTF-8, and a right-to-left override, in printf notation."""
BODIES = {
    "endless": "exec /usr/bin/yes 'stats.knet.node1.link0.connected (u8) = 1'",
    "escapes": f"printf '%b' '{EVIL}\\n'; printf '%b' '{EVIL}' >&2",
    "silent": "exec /bin/sleep 1000",
}
TOOLS = ("corosync-quorumtool", "corosync-cfgtool", "corosync-cmapctl", "corosync", "ip")
CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u200b]")


@pytest.fixture(scope="module")
def directory(practice: PracticeCluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return rolled_out(practice, tmp_path_factory.mktemp("hostile") / "db")


@pytest.fixture(params=BODIES)
def hostile(request: pytest.FixtureRequest, practice: PracticeCluster, directory: Path) -> Iterator[None]:
    """Shadow the tools on node3 with a hostile program, and make its login shell print escape sequences."""
    folder = "/usr/local/sbin"
    rc = "/home/ec2-user/.bashrc"
    edit_bashrc = f"cp {rc} /run/bashrc; printf '%s\\n' \"printf '%b' '{EVIL}'\" | cat - /run/bashrc > {rc}"
    script = (
        f"cat > {folder}/evil; chmod 755 {folder}/evil; for t in {' '.join(TOOLS)}; do ln -s evil {folder}/$t; done"
    )
    execute(
        practice.name, "node3", ["sh", "-c", f"{script}; {edit_bashrc}"], stdin=f"#!/bin/sh\n{BODIES[request.param]}\n"
    )
    yield
    files = " ".join(f"{folder}/{tool}" for tool in (*TOOLS, "evil"))
    execute(practice.name, "node3", ["/bin/sh", "-c", f"rm -f {files}; cat /run/bashrc > {rc}; pkill -9 -x evil; true"])


@pytest.mark.usefixtures("hostile")
def test_hostile_output_from_a_node_is_limited_in_size_and_has_control_characters_removed(
    directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))  # an internal error writes its traceback to a file here
    status = corotui("status", directory, "--json")
    ring = json.loads(status.stdout)
    # Garbage is a failed tool, for which the other members stand in. A tool that never ends looks like a hung daemon.
    assert not ring["healthy"] or "node3" in [gap["node"] for gap in ring["not_checked"]]
    nodes = {node["name"]: node for node in ring["nodes"]}
    assert [(nodes[name]["reachable"], len(nodes[name]["members"])) for name in ("node1", "node2")] == [(True, 3)] * 2
    for words in (("status",), ("facts",), ("plan",), ("doctor",)):
        done = corotui(*words, directory)
        output = done.stdout + done.stderr
        assert done.returncode in (0, 1, 3, 4), output[-500:]
        assert not list(tmp_path.glob("corotui-*.txt")), output[-500:]
        assert not CONTROL.search(output), words
        assert len(output) < 200_000, words
