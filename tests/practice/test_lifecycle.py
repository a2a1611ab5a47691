"""Tests for refusals and removals that depend only on the records. No node is booted."""

import os
import shutil
from dataclasses import replace

import pytest

from corotui.errors import RefusedError, WorkError
from corotui.practice import drill, image, injection, instances, lifecycle, network, nspawn
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.practice.instances import InstanceRecord
from corotui.practice.model import DEFAULT_NAME, Shape


def test_suggested_commands_include_cluster_name(
    sample_record: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without --name, `corotui practice down` would remove the default cluster instead."""
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: False)
    up = replace(sample_record, complete=True, faults=())
    firewall = FAULTS_BY_NAME["host-firewall"]
    power = FAULTS_BY_NAME["node-off"]
    steps = []
    for record, refused in (
        (None, lambda: lifecycle.load_running("db")),
        (sample_record, lambda: lifecycle.load_running("db")),
        (up, lambda: drill.current("db")),
        (up, lambda: lifecycle._check_same(up, Shape(nodes=1), None)),
        (up, lambda: lifecycle._check_same(up, up.shape, None)),
        (up, lambda: lifecycle.nsenter_command(up, "node1", ["true"])),
        (up, lambda: injection._check_injectable(sample_record, firewall, "node1")),
        (up, lambda: injection._check_injectable(up, power, "node1")),
    ):
        if record is not None:
            instances.save(record)
        with pytest.raises(RefusedError) as caught:
            refused()
        steps.append(caught.value.next_step)
    assert [step for step in steps if " --name db" not in step] == []
    with pytest.raises(RefusedError) as caught:
        lifecycle.load_running(DEFAULT_NAME)
    assert caught.value.next_step.endswith(" corotui practice up")


@pytest.fixture
def beside_damaged(sample_record: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> InstanceRecord:
    """Return a valid record on a host where another cluster's record is corrupt."""
    for module, name in (
        (nspawn, "stop"),
        (nspawn, "unmount"),
        (network, "remove_network"),
        (lifecycle, "remove_cluster_directory"),
    ):
        monkeypatch.setattr(module, name, lambda *_: None)
    instances.save(sample_record)
    damaged = instances.record_path("damaged")
    damaged.parent.mkdir()
    damaged.write_text('{"format": 1, "na')
    return sample_record


def test_corrupt_record_blocks_only_its_own_cluster(
    beside_damaged: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls: list[object] = []
    monkeypatch.setattr(network, "raise_limits", calls.append)
    monkeypatch.setattr(network, "restore_limits", lambda: calls.append("restored"))
    lifecycle._raise_limits(2)
    assert lifecycle.down("db")
    assert calls == [3], "the other cluster may be running and need the raised limits"
    with pytest.raises(WorkError) as failed:
        lifecycle.down("damaged")
    assert str(instances.instance("damaged")) in failed.value.next_step
    shutil.rmtree(instances.instance("damaged"))
    instances.save(beside_damaged)
    assert lifecycle.down("db")
    assert calls == [3, "restored"]


def test_unused_images_are_kept_while_any_practice_cluster_record_is_unreadable(beside_damaged: InstanceRecord) -> None:
    old = instances.images() / "base-old"
    old.mkdir()
    os.utime(old, (0, 0))
    image._remove_unused()
    assert old.exists()
    shutil.rmtree(instances.instance("damaged"))
    image._remove_unused()
    assert not old.exists()
