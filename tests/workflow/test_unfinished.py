"""A running or interrupted change in the cluster state, and in the fixes that findings offer."""

from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder
from corotui.engine.record.journal import COMMIT, RESOURCES, STAGE, Journal, RunState, RunSubject
from corotui.engine.record.unfinished import with_unfinished
from corotui.monitor.changes.record import KnownChanges
from corotui.monitor.health import HealthState
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.stack.pacemaker.status_xml import parse_status

NAMES = ("node1", "node2", "node3")
FIXTURES = Path(__file__).parent.parent / "fixtures" / "pacemaker"


def recorded(name: str, holder: LockHolder | None = None) -> Ring:
    views = tuple(
        NodeView(node, True, 0.0, running=True, members=NAMES, has_pacemaker=True, changes=KnownChanges(holder=holder))
        for node in NAMES
    )
    state = parse_status((FIXTURES / f"{name}.xml").read_text(), 0.0)
    return with_pacemaker(Ring(True, True, 3, NAMES, views), state)


def has_automatic_fix(ring: Ring) -> bool:
    return any(finding.chosen_remedies for finding in ring.findings)


@pytest.mark.parametrize("subject", RunSubject)
def test_cluster_is_not_healthy_until_its_change_has_ended(directory: Directory, subject: RunSubject) -> None:
    with Journal(directory, subject) as journal:
        with directory.lock():
            run = journal.begin("Restart", {})
            running = with_unfinished(recorded("healthy"), directory)
        interrupted = with_unfinished(recorded("healthy"), directory)
        journal.end(run, RunState.DONE)
    for ring, code in ((running, "change-running"), (interrupted, "change-interrupted")):
        assert [finding.code for finding in ring.findings] == [code]
        assert (ring_document(ring)["healthy"], cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (
            False,
            1,
            CheckState.WARNING,
        )
        assert (ring.change.title, ring.change.is_running) == ("Restart", ring is running)
    assert cluster_verdict(with_unfinished(recorded("healthy"), directory)).state is HealthState.HEALTHY


@pytest.mark.parametrize("has_set_mode", [True, False])
def test_only_the_change_ends_its_maintenance_mode(directory: Directory, has_set_mode: bool) -> None:
    ring = recorded("cluster-maintenance")
    with Journal(directory) as journal, directory.lock():
        run = journal.begin("Restart", {})
        if has_set_mode:
            journal.add_entries(run, RESOURCES, ProgressState.RUNNING, [""])
        assert not has_automatic_fix(with_unfinished(ring, directory))
    assert has_automatic_fix(with_unfinished(ring, directory)) != has_set_mode


@pytest.mark.parametrize("name", ["cluster-maintenance", "stopped-on-one-3.0"])
def test_lock_on_the_node_shows_the_change_of_another_directory(directory: Directory, name: str) -> None:
    other = with_unfinished(recorded(name, LockHolder("kim@bastion", "/srv/db", 7, 100.0)), directory)
    assert (other.change.operator, other.change.is_running, has_automatic_fix(other)) == ("kim@bastion", True, False)
    outdated = with_unfinished(recorded(name, LockHolder.this_process(directory.path)), directory)
    assert (outdated.change, has_automatic_fix(outdated)) == (None, True)


@pytest.mark.parametrize(
    ("step", "codes"), [(STAGE, {"change-interrupted", "conf-differs"}), (COMMIT, {"change-interrupted"})]
)
def test_files_that_an_interrupted_change_has_replaced_are_its_effect(directory: Directory, step: str, codes) -> None:
    with Journal(directory) as journal:
        journal.add_entries(journal.begin("Addition of node3", {}), step, ProgressState.DONE, NAMES, "")
    differs = Finding(Severity.ERROR, "conf-differs", "The files differ.", "node2", basis=SEEN)
    findings = assess_findings((*with_unfinished(recorded("healthy"), directory).findings, differs))
    assert {finding.code for finding in findings} == codes
