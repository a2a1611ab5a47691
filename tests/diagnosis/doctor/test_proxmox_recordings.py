"""The doctor on the replies of the real pmxcfs and pvecm. A name ends with the number of steps taken before."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cases.proxmox_recordings import RECORDINGS, replay_situation

# The code and the node of the first finding, and whether corotui takes the next step itself.
EXPECTED = {
    "dead-0": ("node-unreachable", "node3", False),
    "one-readdressed-0": ("node-unreachable", "node3", False),
    "quorum-device-0": ("qdevice-certificate-untrusted", None, False),
    "reinstalled-0": ("node-unreachable", "node3", False),
    "renumbered-0": ("node-unreachable", "node1", False),
    "split-0": ("split-brain", None, False),
    "standalone-0": ("pmxcfs-standalone", "node3", False),
    "typo-0": ("conf-refused", None, False),
}


@pytest.mark.parametrize("name", sorted(path.name.partition(".")[0] for path in RECORDINGS.iterdir()))
def test_cause_is_the_next_step_and_pacemaker_is_not_mentioned(name: str, tmp_path: Path) -> None:
    answer = replay_situation(name, tmp_path, "--json")
    first = answer.document["findings"][0]
    step = answer.document["next_step"]
    assert answer.unrecorded == []
    assert (first["code"], first["node"], step["automatic"]) == EXPECTED[name]
    assert step["code"] == first["code"]
    assert "pacemaker" not in replay_situation(name, tmp_path).stdout.lower()
