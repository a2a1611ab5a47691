import json
import re
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from corotui.errors import UsageError, WorkError
from corotui.practice import instances
from corotui.practice.instances import InstanceRecord, NodeProcess
from corotui.practice.model import PracticeCluster, PracticeNode, Shape, validate_name


@pytest.mark.parametrize("name", ["", "Db", "1db", "a b", "a/b", "../x", "a" * 21, "-a"])
def test_validate_name_rejects_invalid_names(name: str) -> None:
    with pytest.raises(UsageError, match=re.escape(repr(name))):
        validate_name(name)


@pytest.mark.parametrize(
    ("shape", "pattern"),
    [
        (Shape(nodes=0), r"--nodes .* 1 .* 48, .* 0"),
        (Shape(nodes=49), r"--nodes .* 1 .* 48, .* 49"),
        (Shape(links=9), r"--links .* 1 .* 8, .* 9"),
        (Shape(user="a b"), "'a b'"),
        (Shape(user="x:y"), "'x:y'"),
        (Shape(user="root", password_sudo=True), "--password-sudo"),
        (Shape(nodes=1, postgresql=True), "--postgresql .* 2 nodes"),
        (Shape(release="bookworm,trixie", postgresql=True), "--postgresql .* --release"),
    ],
)
def test_shape_validation_rejects_invalid_values(shape: Shape, pattern: str) -> None:
    with pytest.raises(UsageError, match=pattern):
        shape.validated()


def test_postgresql_implies_pacemaker() -> None:
    assert Shape(postgresql=True).validated() == Shape(pacemaker=True, postgresql=True)


def test_shape_description_includes_all_settings() -> None:
    shape = Shape(nodes=1, links=2, installed=True, user="root").validated()
    assert re.fullmatch(r"1 .*corosync, 2 links, .*root", shape.describe())
    assert Shape(**asdict(shape)) == shape
    with_qnetd = Shape(nodes=2, qnetd=True)
    assert re.fullmatch(r"2 bare .*, 1 link, .*ec2-user, .*qnetd.*", with_qnetd.describe())
    assert with_qnetd.machines == 3


def test_password_is_in_json_but_not_in_repr() -> None:
    node = PracticeNode("node1", ("10.77.0.1",), "ec2-user")
    practice = PracticeCluster("db", Path("/x"), (node,), Shape(password_sudo=True), Path("/x/key"), password="s3cret")
    assert "s3cret" not in repr(practice)
    assert practice.to_json()["password"] == "s3cret"
    assert "password" not in PracticeCluster("db", Path("/x"), (node,), Shape(), Path("/x/key")).to_json()


def test_record_round_trips_through_file(sample_record: InstanceRecord) -> None:
    instances.save(sample_record)
    assert instances.load("db") == sample_record
    assert instances.readable_records() == [sample_record]
    assert instances.record_path("db").stat().st_mode & 0o777 == 0o600
    assert "s3cret" not in repr(sample_record)


def test_record_stores_qnetd_host(sample_record: InstanceRecord) -> None:
    qnetd = PracticeNode("qnetd", ("10.77.3.2",), "ec2-user")
    record = replace(sample_record, qnetd=qnetd)
    instances.save(record)
    assert instances.load("db") == record
    assert record.machines == (*sample_record.nodes, qnetd)
    practice = record.to_practice()
    assert practice.nodes == sample_record.nodes
    assert practice.node("qnetd") == qnetd
    assert practice.to_json()["qnetd"] == qnetd.to_json()


@pytest.mark.parametrize("text", [b'{"format": 1, "name": "db"}', b'{"format": 2}', b'{"form', b"null", b"\0\xff\0"])
def test_load_raises_on_corrupt_record_and_keeps_file(sample_record: InstanceRecord, text: bytes) -> None:
    instances.save(sample_record)
    instances.record_path("db").write_bytes(text)
    with pytest.raises(WorkError, match=r"db/record\.json"):
        instances.load("db")
    assert instances.record_path("db").exists()


def test_load_ignores_fields_of_newer_version(sample_record: InstanceRecord) -> None:
    instances.save(sample_record)
    path = instances.record_path("db")
    data = json.loads(path.read_text())
    path.write_text(json.dumps({**data, "newer": [1], "shape": {**data["shape"], "newer": True}}))
    assert instances.load("db") == sample_record


def test_load_copies_cluster_wide_image_of_older_record_to_each_node(sample_record: InstanceRecord) -> None:
    instances.save(sample_record)
    path = instances.record_path("db")
    data = json.loads(path.read_text())
    data["image"] = data["things"][0].pop("image")
    path.write_text(json.dumps(data))
    assert instances.load("db") == sample_record


def test_recording_a_node_process_replaces_the_previous_process_of_that_node(sample_record: InstanceRecord) -> None:
    newer = sample_record.with_process(NodeProcess("node1", 18, 4712))
    assert newer.processes == (NodeProcess("node1", 18, 4712),)
