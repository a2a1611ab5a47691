"""The cluster's secrets on a node that is removed."""

from hashlib import sha256

import pytest

from corotui.changes.config.node_secrets import NODE_SECRETS
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.workflow.diagnosis.missed_changes import old_key_findings
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CLUSTER
from tests.support.rollout.removal import leaving_plan

pytestmark = pytest.mark.slow

SECRET = b"a secret of the cluster"
SECRET_FILES = (
    "etc/corosync/authkey.corotui-left-older",
    "etc/pacemaker/authkey",
    "var/lib/pacemaker/cib/cib-3.raw",
    "var/lib/pacemaker/cib.corotui-previous-1/cib.xml",
    "var/lib/pacemaker/pengine/pe-input-7.bz2",
    "var/lib/pacemaker/lrm/secrets/db/password",
    "etc/corotui/fencing/password.1.sh",
    "etc/corosync/qdevice/net/nssdb/qdevice-net-node.p12",
    "var/lib/pcsd/known-hosts",
    "etc/csync2/key_hagroup",
)
OTHER_FILES = ("etc/corosync/qnetd/nssdb/key4.db", "var/lib/postgresql/data", "var/log/pacemaker/pacemaker.log")


def plant(machine: Machine, paths: tuple[str, ...], content: bytes = SECRET) -> None:
    for path in paths:
        (machine.root / path).parent.mkdir(parents=True, exist_ok=True)
        (machine.root / path).write_bytes(content)


def with_content(machine: Machine, content: bytes) -> list[str]:
    return sorted(path for path, data in machine.files().items() if content in data)


def test_each_kind_of_secret_is_planted() -> None:
    paths = [f"/{path}".removesuffix("/qdevice-net-node.p12") for path in SECRET_FILES]
    assert all(secret.select(paths) for secret in NODE_SECRETS)


async def test_removal_deletes_the_secrets_of_the_removed_node_and_nothing_else(formed: Machines) -> None:
    key = (formed["node3"].etc / "authkey").read_bytes()
    plan = await leaving_plan(formed)
    for machine in formed.values():
        plant(machine, SECRET_FILES + OTHER_FILES)
    plant(formed["node3"], ("etc/corosync/corosync.conf.corotui-left-older",), b"totem {\n\tkey: " + SECRET + b"\n}\n")
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.DONE
    assert "delete the cluster's secrets on node3" in str(plan.to_json())
    assert "Deleted the cluster's secrets on node3" in outcome.what
    assert with_content(formed["node3"], SECRET) == sorted(OTHER_FILES)
    assert with_content(formed["node3"], key) == []
    assert with_content(formed["node1"], SECRET) == sorted(SECRET_FILES + OTHER_FILES)


async def test_removal_that_is_rolled_back_deletes_nothing(formed: Machines) -> None:
    plan = await leaving_plan(formed)
    gone = formed["node3"]
    plant(gone, SECRET_FILES)
    before = gone.files()
    gone.install("systemctl", "[ $1 = disable ] && exit 1\n" + (gone.root / "bin/systemctl").read_text())
    with pytest.raises(WorkError):
        await formed.apply(plan)
    assert gone.files() == before


async def test_result_reports_the_secrets_of_a_node_that_became_unreachable(formed: Machines) -> None:
    plan = await leaving_plan(formed)
    formed["node3"].lost_at = "delete-secrets"
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.DONE
    assert "node3 still has the cluster's secrets" in outcome.what
    assert "Deleted" not in outcome.what


async def test_result_lists_the_files_that_could_not_be_deleted(formed: Machines) -> None:
    plan = await leaving_plan(formed)
    plant(formed["node3"], SECRET_FILES)
    formed["node3"].install("rm", 'case $* in *csync2*) exit 1 ;; esac; exec /bin/rm "$@"')
    outcome = await formed.apply(plan)
    assert "could not be deleted on node3: /etc/csync2/key_hagroup." in outcome.what
    assert with_content(formed["node3"], SECRET) == ["etc/csync2/key_hagroup"]


@pytest.mark.parametrize("lost_at", ["delete-secrets", ""])
async def test_doctor_warns_of_a_key_that_was_not_deleted_until_it_is_rotated(formed: Machines, lost_at: str) -> None:
    key = sha256((formed["node1"].etc / "authkey").read_bytes()).hexdigest()
    plan = await leaving_plan(formed)
    formed["node3"].lost_at = lost_at
    await formed.apply(plan)
    assert list(old_key_findings(formed.directory, {key})) == []  # as if the node had been added again
    formed.directory.write_cluster(CLUSTER.with_replaced("node3"))
    warned = [finding.what.split()[0] for finding in old_key_findings(formed.directory, {key})]
    assert warned == (["node3"] if lost_at else [])
    assert list(old_key_findings(formed.directory, {sha256(b"a new key").hexdigest()})) == []
