"""Fixtures for practice cluster tests that start no nodes."""

from pathlib import Path

import pytest

from corotui.practice import instances
from corotui.practice.instances import ActiveFault, InstanceRecord, NodeProcess, NodeResources
from corotui.practice.model import PracticeNode, Shape
from tests.support.described_documents import _described_documents as _described_documents


@pytest.fixture
def sample_record(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> InstanceRecord:
    """Return an unsaved record of a practice cluster with one node."""
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path / "state"))
    instances.make_folders()
    return InstanceRecord(
        name="db",
        slot=3,
        shape=Shape(nodes=1, password_sudo=True),
        boot=instances.boot_id(),
        directory="/x",
        given=True,
        key="/x/key",
        bridges=("cptb3l0",),
        table="corotui_practice_3",
        tmpfs="/memory",
        nodes=(PracticeNode("node1", ("10.77.3.1",), "ec2-user"),),
        things=(
            NodeResources(
                "node1", "corotui-db-node1", ("cptv3n1l0",), "/r", ("/c",), "corotui-db-node1", "/log", "/image"
            ),
        ),
        processes=(NodeProcess("node1", 17, 4711),),
        faults=(ActiveFault("host-firewall", "node1"),),
        before={"node1": 3},
        password="s3cret",
    )
