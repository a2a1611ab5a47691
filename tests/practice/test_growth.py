"""Tests for adding nodes to a practice cluster. No node is booted."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from corotui.errors import WorkError
from corotui.practice import host_requirements, image, instances, lifecycle, network, nspawn, processes
from corotui.practice.instances import InstanceRecord, NodeProcess
from corotui.practice.model import Shape


def nothing(*_: object, **__: object) -> None:
    return None


@pytest.fixture
def small(sample_record: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> InstanceRecord:
    """Return a one-node cluster for which everything except directory creation is stubbed."""
    home = instances.record_path("db").parent
    record = replace(
        sample_record, shape=Shape(nodes=1), tmpfs=str(home / "memory"), directory=str(home), complete=True
    )
    instances.save(record)
    Path(record.tmpfs).mkdir()
    (home / ".corotui").mkdir()

    def gated(node: str, *_: object) -> SimpleNamespace:
        return SimpleNamespace(process=NodeProcess(node, 1, 1), release=nothing)

    for module, name in (
        (host_requirements, "ensure_requirements"),
        (network, "refuse_existing"),
        (network, "connect"),
        (network, "disconnect"),
        (network, "switch_links"),
        (nspawn, "run"),
        (nspawn, "stop"),
        (image, "set_up_node"),
        (nspawn, "join_cgroups"),
        (network, "raise_limits"),
    ):
        monkeypatch.setattr(module, name, nothing)
    monkeypatch.setattr(nspawn, "GatedProcess", gated)
    monkeypatch.setattr(processes, "cgroup_pids", lambda cgroups: set())
    monkeypatch.setattr(image, "key_pairs", lambda names, folder: [image.KeyPair(b"", b"")] * len(names))
    monkeypatch.setattr(nspawn, "has_supervisor", lambda record, node: True)
    monkeypatch.setattr(nspawn, "wait_for_ssh", nothing)
    return record


def test_record_is_marked_incomplete_until_added_nodes_accept_ssh(
    small: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The flag lets the next `up` clean up after a kill. The kernel limits must also cover the new nodes."""
    limits: list[int] = []
    complete: list[bool] = []

    def wait_for_ssh(*_: object) -> None:
        record = instances.load("db")
        assert record is not None
        complete.append(record.complete)

    monkeypatch.setattr(nspawn, "wait_for_ssh", wait_for_ssh)
    monkeypatch.setattr(network, "raise_limits", limits.append)
    assert len(lifecycle.up("db", replace(small.shape, nodes=3)).nodes) == 3
    assert complete == [False]
    assert lifecycle.load_running("db").shape.nodes == 3
    assert limits == [3]


def test_nodes_can_be_added_after_failed_boot(small: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> None:
    def wait_for_ssh(*_: object) -> None:
        monkeypatch.setattr(nspawn, "wait_for_ssh", nothing)
        raise WorkError("simulated boot failure")

    monkeypatch.setattr(nspawn, "wait_for_ssh", wait_for_ssh)
    with pytest.raises(WorkError, match="simulated boot failure"):
        lifecycle.up("db", replace(small.shape, nodes=2))
    assert list(Path(small.tmpfs).iterdir()) == []
    assert len(lifecycle.up("db", replace(small.shape, nodes=2)).nodes) == 2
