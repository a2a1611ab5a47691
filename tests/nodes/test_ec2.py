"""Fencing with the real fence_aws, through an emulator of EC2 that verifies keys and IAM policies."""

import os
from collections.abc import Iterator

import pytest

from corotui import practice as practice_clusters
from corotui.practice import Shape
from tests.support.nodes.cli_runner import corotui, documents, on_all
from tests.support.nodes.ec2 import DOWNLOAD_AGENT, Ec2, as_instances
from tests.support.nodes.ec2_emulator import REGION
from tests.support.nodes.failover import cases_of, failover_test
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.practice_factory import lighten
from tests.support.nodes.reboots import boot_ids
from tests.support.nodes.ring_setup import conf_text

pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1200)]


@pytest.fixture
def ec2(tmp_path) -> Iterator[Ec2]:
    name = f"t{os.getpid()}-ec2"
    try:
        practice = practice_clusters.up(name, Shape(nodes=2, pacemaker=True, bmc=True))
        on_all(practice, f"{DOWNLOAD_AGENT} || {{ apt-get -q update && {DOWNLOAD_AGENT}; }}")
        with as_instances(lighten(practice), tmp_path) as account:
            yield account
    finally:
        practice_clusters.down(name)


def refusals(ec2: Ec2, *parameters: str) -> list[dict]:
    done = corotui("fencing", "add", ec2.practice.directory, "fence_aws", *parameters, "--yes", "--json")
    assert done.returncode == 4, done.stderr
    return [plan for plan in documents(done) if "refusals" in plan][-1]["refusals"]


def refusal_codes(ec2: Ec2, *parameters: str) -> set[str]:
    return {refusal["code"] for refusal in refusals(ec2, *parameters)}


def test_fence_aws_is_set_up_from_metadata_and_resets_a_node(ec2: Ec2) -> None:
    practice = ec2.practice
    conf = conf_text(practice).replace("corosync_votequorum", "corosync_votequorum\n\ttwo_node: 1")
    (practice.directory / "corosync.conf").write_text(conf)
    assert corotui("apply", practice.directory, "--yes").returncode == 0
    wait_until(lambda: output_of(practice, "node1", "crm_mon -1 | grep -c Started") == "2", "the resources")

    for user in ("nobody", "without keys"):
        ec2.use_keys(user)
        (refusal,) = refusals(ec2)
        assert refusal["code"] == "fence-credentials"
        assert "ec2:StopInstances" in refusal["next"]
    ec2.use_keys("fencing")
    assert refusal_codes(ec2, "region=") == {"fence-parameters"}
    assert refusal_codes(ec2, "region=us-east-2") == {"fence-plug"}
    assert refusal_codes(ec2, f"node1:plug={ec2.instances['node2']}") == {"fence-plug"}

    # Without the metadata service, the agent cannot check that its own instance is running.
    done = corotui("fencing", "add", practice.directory, "fence_aws", "skip_race_check=1", "--yes")
    assert done.returncode == 0, done.stderr
    cib = output_of(practice, "node1", "cibadmin --query --scope resources")
    assert all(f"{node}:{instance}" in cib for node, instance in ec2.instances.items())
    assert REGION in cib

    before = boot_ids(practice)
    result = failover_test(practice, "--case", "fence", "--node", "node2")
    assert result.exit_code == 0, result.last
    assert [case["verdict"] for case in cases_of(result)] == ["as-predicted"]
    assert [node for node, boot in boot_ids(practice).items() if boot != before[node]] == ["node2"]
    assert ec2.packets_out() == 0
