"""Tests for the set-up of simulated BMCs. No node is booted."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.errors import RefusedError
from corotui.practice import bmc, host_requirements, inject, instances, lifecycle, pacemaker
from corotui.practice.instances import ActiveFault, InstanceRecord
from corotui.practice.model import MAX_NODES, QNETD, PracticeNode, Shape


def test_only_cluster_nodes_get_bmcs_and_their_addresses_are_unused(sample_record: InstanceRecord) -> None:
    names = [QNETD, *(f"node{number}" for number in range(1, MAX_NODES + 1))]
    machines, _ = lifecycle.allocate_machines("db", 3, Shape(bmc=True), names, [("", Path())] * len(names))
    qnetd, *nodes = machines
    assert qnetd.bmc == ""
    octets = {int(node.bmc.removeprefix("10.77.3.")) for node in nodes}
    assert len(octets) == MAX_NODES
    assert min(octets) > 100 + len(machines)  # the virtual IP and the spare addresses of faults
    assert max(octets) < 254  # the gateway


def test_swapped_bmcs_control_each_others_node(sample_record: InstanceRecord) -> None:
    record = replace(sample_record, nodes=tuple(PracticeNode(name, ("10.77.3.1",), "root") for name in "abc"))
    faults = [ActiveFault("bmc-silent", "a"), ActiveFault("bmc-swapped", "c")]
    assert bmc.wiring(record, faults) == {"a": "c", "b": "b", "c": "a"}


def test_bmc_fault_is_refused_for_node_without_bmc(sample_record: InstanceRecord) -> None:
    instances.save(replace(sample_record, complete=True))
    with pytest.raises(RefusedError) as refusal:
        inject("bmc-silent", "node1", name="db")
    assert "--bmc" in refusal.value.next_step


def test_record_from_before_bmcs_is_read_as_cluster_without_bmcs(sample_record: InstanceRecord) -> None:
    instances.save(sample_record)
    stored = json.loads(instances.record_path("db").read_text())
    del stored["bmc_password_file"], stored["shape"]["bmc"], stored["nodes"][0]["bmc"]
    instances.record_path("db").write_text(json.dumps(stored))
    assert instances.load("db") == sample_record


def test_openipmi_is_required_only_for_bmcs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_requirements, "find_program", lambda program: program != "ipmi_sim")
    assert host_requirements.missing_packages() == []
    assert host_requirements.missing_packages(bmc=True) == ["openipmi"]


@pytest.mark.parametrize("has_bmc", [True, False])
def test_first_configuration_has_either_fence_device_or_disabled_fencing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_bmc: bool
) -> None:
    files: dict[str, bytes] = {}
    monkeypatch.setattr(pacemaker, "place_file", lambda root, path, data, *mode: files.update({path: data}))
    (tmp_path / "etc/systemd/system/multi-user.target.wants").mkdir(parents=True)
    pacemaker.set_up_pacemaker(tmp_path, pacemaker.EXAMPLE_RESOURCES, has_bmc=has_bmc)
    assert ("/usr/sbin/fence_practice" in files) != has_bmc
    assert (b"fence_practice" in files["/usr/share/practice-resources.xml"]) != has_bmc
    assert (b"stonith-enabled -v false" in files["/etc/systemd/system/practice-pacemaker.service"]) == has_bmc
