"""Tests that data from released versions can be read: directories, interrupted rollouts, reports, practice records."""

import asyncio
import hashlib
import json
import re
import shutil
import sqlite3
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cli.main import main
from corotui.console.editor.edited_conf import read_draft
from corotui.diagnosis.doctor.assess.incidents import incident_finding
from corotui.diagnosis.doctor.report import read_document
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal, describe_interrupted
from corotui.engine.status import RolloutStatus
from corotui.errors import RefusedError
from corotui.monitor import query as ring_query
from corotui.monitor.history.store import RingHistory, ring_of
from corotui.monitor.model import Ring
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.state import Step, StepState
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.open_workflow import recovered
from tests.support.released_recordings import RECORDINGS, document
from tests.support.rollout.approved import with_flags
from tests.support.rollout.machines import Machine
from tests.support.rollout.machines import ring_of as ring_of_machines
from tests.support.states import facts

pytestmark = pytest.mark.slow

Machines = dict[str, Machine]

NUMBERED = ("0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0")
"""These releases were recorded in the same states as 869c02f2."""
RECENT = ("869c02f2", *NUMBERED)
RELEASES = ("fba7141e", "fe718a0b", *RECENT)
"""The releases with reports, histories and practice records."""

# The settings that were changed in each corosync.conf. "-" means no change, and "none" means no file.
OPENED = {
    "16498472/applied": {"generations": ["-"], "file": "-", "undo": ["none"]},
    "16498472/edited": {"generations": ["-", "token: 5000"], "file": "token: 6000", "undo": ["none"]},
    "16498472/draft": {
        "generations": ["-", "token: 5000"],
        "file": "token: 7500",
        "draft": "token: 9999",
        "undo": ["token: 7000", "token: 6000", "none"],
    },
    "fba7141e/applied": {"generations": ["-"], "file": "-", "undo": ["none"]},
    "fba7141e/edited": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
    "fba7141e/draft": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "draft": "window_size: 60, max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
    "fe718a0b/applied": {"generations": ["-"], "file": "-", "undo": ["none"]},
    "fe718a0b/edited": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
    "fe718a0b/draft": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "draft": "window_size: 60, max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
    "869c02f2/applied": {"generations": ["-"], "file": "-", "undo": ["none"]},
    "869c02f2/edited": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
    "869c02f2/draft": {
        "generations": ["-"],
        "file": "max_messages: 20, token: 5000",
        "draft": "window_size: 60, max_messages: 20, token: 5000",
        "undo": ["token: 5000", "-", "none"],
    },
}
OPENED |= {
    f"{release}/{state}": OPENED[f"869c02f2/{state}"]
    for release in NUMBERED
    for state in ("applied", "edited", "draft")
}
KILLED = {
    "16498472/first-killed": ("start", "none", "-"),
    "16498472/killed-commit": ("commit", "token: 5000", "token: 7500"),
    "16498472/killed-start": ("start", "token: 7500", "token: 8000"),
    "fba7141e/first-killed": ("commit", "none", "-"),
    "fba7141e/killed-commit": ("commit", "-", "max_messages: 20, token: 5000"),
    "fba7141e/killed-start": (
        "start",
        "max_messages: 20, token: 5000",
        "join: 70, window_size: 60, max_messages: 20, token: 5000",
    ),
    "fe718a0b/first-killed": ("commit", "none", "-"),
    "fe718a0b/killed-commit": ("commit", "-", "max_messages: 20, token: 5000"),
    "fe718a0b/killed-start": (
        "start",
        "max_messages: 20, token: 5000",
        "join: 70, window_size: 60, max_messages: 20, token: 5000",
    ),
    "869c02f2/first-killed": ("commit", "none", "-"),
    "869c02f2/killed-commit": ("commit", "-", "max_messages: 20, token: 5000"),
    "869c02f2/killed-start": (
        "start",
        "max_messages: 20, token: 5000",
        "join: 70, window_size: 60, max_messages: 20, token: 5000",
    ),
}
"""For each directory: the step in which the rollout was killed, and corosync.conf before and after the rollout."""
KILLED |= {
    f"{release}/{state}": KILLED[f"869c02f2/{state}"]
    for release in NUMBERED
    for state in ("first-killed", "killed-commit", "killed-start")
}

MEMBERS_AFTER_EVENTS = {
    "fba7141e": [("node1", "node2"), ("node1", "node2", "node3")],
    "fe718a0b": [("node1", "node2", "node3")],  # monitoring began after node3 had left
    **{release: [("node1", "node2"), ("node1", "node2", "node3")] for release in RECENT},
}
DIAGNOSED = {"0.5.0": ["daemon-stopped"], "0.6.0": ["daemon-stopped"]}
"""What the automatic diagnosis found while node3 was stopped."""

ON_DEBIAN_13 = ("fe718a0b", *RECENT)

PACKAGE_CONF = b"the package's\n"
RELOAD = 'for node in "$ROOT"/../node?; do cp "$node/etc/corosync/corosync.conf" "$node/running"; done'


def changed(conf: bytes | None) -> str:
    if conf is None:
        return "none"
    return ", ".join(re.findall(r"(?:token|max_messages|window_size|join): \d+", conf.decode())) or "-"


@pytest.fixture
def copied(tmp_path: Path) -> Callable[[str], Directory]:
    """Return a function that copies a recorded directory and opens the copy."""

    def copy(name: str) -> Directory:
        shutil.copytree(RECORDINGS / name, tmp_path / "db")
        return Directory.open(tmp_path / "db")

    return copy


def opened(directory: Directory, machines: Machines | None = None) -> Workflow:
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))
    workflow = Workflow(directory, prompter=NonInteractive())
    workflow.load()
    return workflow


def generations(directory: Directory) -> list[str]:
    with Journal(directory) as journal:
        store = GenerationStore(directory, journal)
        return [changed(store.read_conf(item.number)) for item in store.all()]


@pytest.mark.parametrize("name", OPENED)
async def test_cluster_directory_written_by_earlier_release_opens_with_all_data(
    name: str, copied: Callable[[str], Directory]
) -> None:
    directory, expected = copied(name), OPENED[name]
    workflow = opened(directory)
    state = workflow.state
    versions = {node.name: node.facts.corosync.version for node in state.nodes if node.facts}
    assert versions == dict.fromkeys(("node1", "node2", "node3"), "3.1.9" if name.startswith(ON_DEBIAN_13) else "3.1.7")
    # These releases saved the facts of node3 just before they started that node.
    has_stopped_node = name.startswith(ON_DEBIAN_13) and name.endswith("/applied")
    is_applied = expected["generations"][-1] == expected["file"] and not has_stopped_node
    rollout = next(step for step in state.steps if step.step.value == "rollout")
    assert (rollout.state in (StepState.DONE, StepState.STALE)) == is_applied
    assert generations(directory) == expected["generations"]
    assert changed(directory.read_conf()) == expected["file"]
    assert changed(read_draft(directory.state_dir / "draft.conf")) == expected.get("draft", "none")
    undone = []
    while workflow.edit.undo_conf():
        undone.append(changed(directory.read_conf()))
    assert undone == expected["undo"]


async def restore_node_state(directory: Directory, machines: Machines, step: str) -> None:
    """Put the machines in the state that the nodes had when the rollout was killed.

    Keys and the package's default file were not recorded, so placeholder files report their checksums.
    """
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        assert record is not None
        plan, new = record.plan, GenerationStore(directory, journal).read_conf(int(record.plan["generation"]))
    before = {
        hashlib.sha256(path.read_bytes()).hexdigest(): path.read_bytes() for path in directory.generations_dir.iterdir()
    }
    for node in plan["nodes"]:
        machine = machines[node["name"]]
        old, key = before.get(node["conf_before"], PACKAGE_CONF), b"a key"
        sums = {old: node["conf_before"], key: node["key_before"] if node["key"] == "keep" else plan["key_after"]}
        replaced = " ".join(f"-e s/{hashlib.sha256(data).hexdigest()}/{recorded}/" for data, recorded in sums.items())
        programs = {"sha256sum": f'{shutil.which("sha256sum")} "$@" | sed {replaced}', "corosync-cfgtool": RELOAD}
        for name, text in programs.items():
            (machine.root / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (machine.root / "bin" / name).chmod(0o755)
        conf = machine.etc / "corosync.conf"
        (machine.etc / "authkey").write_bytes(key)
        conf.write_bytes(old)
        (await machine.run("systemctl start corosync")).expect()
        if step == "commit" and node["key"] == "keep" and node["name"] != "node2":
            staged = (
                f"corosync.conf.corotui-new-{plan['file_id']}" if "file_id" in plan else "corosync.conf.corotui-new"
            )
            (machine.etc / staged).write_bytes(new)
        else:
            conf.write_bytes(new)
            (machine.etc / "corosync.conf.corotui-previous").write_bytes(old)


@pytest.mark.parametrize("undo", [False, True], ids=["finish", "undo"])
@pytest.mark.parametrize("name", KILLED)
async def test_interrupted_rollout_is_finished_or_rolled_back(
    name: str, undo: bool, copied: Callable[[str], Directory], machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def query_ring(*_: object, **__: object) -> Ring:
        """Nodes that run the package's default file do not form a cluster."""
        ring = ring_of_machines(machines)
        loaded = [(machine.root / "running").read_bytes() for machine in machines.values() if machine.running]
        return replace(ring, healthy=False, quorate=False, members=()) if PACKAGE_CONF in loaded else ring

    # Earlier releases recorded that a first rollout may lose quorum.
    if name.startswith(RECENT) and name.endswith("/first-killed"):
        monkeypatch.setattr(ring_query, "query_ring", query_ring)
    directory, (step, before, after) = copied(name), KILLED[name]
    await restore_node_state(directory, machines, step)
    assert "corotui recover" in describe_interrupted(directory)
    with Journal(directory) as journal:
        (record,) = journal.runs(1)
        assert [entry.step for entry in journal.entries(record.id)][-1] == step
    assert changed(directory.read_conf()) == after
    earlier = generations(directory)[:-1]
    workflow = opened(directory, machines)
    used_up = (Override.QUORUM,) if step == "start" else ()
    await recovered(workflow, *used_up, undo=undo)
    assert workflow.state.outcome is not None, workflow.state.error
    assert workflow.state.outcome.status is (RolloutStatus.UNDONE if undo else RolloutStatus.DONE), (
        workflow.state.outcome.problems
    )
    on_nodes = {changed((machine.etc / "corosync.conf").read_bytes()) for machine in machines.values()}
    assert on_nodes == {after if not undo else "-" if before == "none" else before}
    assert generations(directory) == (earlier if undo else [*earlier, after])
    assert describe_interrupted(directory) == ""


def directory_contents(directory: Directory) -> dict[str, bytes]:
    """Return all files of the directory, except those that SQLite creates when it reads a database."""
    files = (path for path in directory.path.rglob("*") if path.is_file() and path.suffix != ".db-shm")
    return {str(path.relative_to(directory.path)): data for path in files if (data := path.read_bytes())}


async def test_read_only_commands_do_not_modify_directory(
    copied: Callable[[str], Directory], machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = copied("16498472/killed-commit")
    await restore_node_state(directory, machines, "commit")
    before = directory_contents(directory)
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))
    read_only_commands = (["status"], ["check"], ["plan"], ["history"], ["restore", "--list"], ["recover", "--forget"])
    for words in read_only_commands:
        assert await asyncio.to_thread(main, [*words, str(directory.path)]) in (0, 1, 4), words
    workflow = opened(directory, machines)
    workflow.go_to(Step.RING)
    await workflow.nodes.discover()
    await workflow.close()
    assert {name: data for name, data in directory_contents(directory).items() if "history.db" not in name} == before

    await recovered(opened(directory, machines))
    (copy,) = directory.state_dir.glob("state.db.earlier-*")
    with closing(sqlite3.connect(copy)) as old, closing(sqlite3.connect(directory.state_dir / "state.db")) as new:
        assert [item.execute("SELECT state FROM run ORDER BY id DESC").fetchone() for item in (old, new)] == [
            ("running",),
            ("done",),
        ]


async def test_rollout_with_plan_in_unknown_format_can_be_forgotten_but_not_recovered(
    copied: Callable[[str], Directory], machines: Machines
) -> None:
    directory = copied("fba7141e/killed-commit")
    await restore_node_state(directory, machines, "commit")
    on_nodes = {name: machine.files() for name, machine in machines.items()}
    with closing(sqlite3.connect(directory.state_dir / "state.db")) as database, database:
        database.execute("UPDATE run SET plan = '{\"format\": 2, \"members\": 7}' WHERE state = 'running'")
    workflow = opened(directory, machines)
    assert "corotui recover" in describe_interrupted(directory)
    with pytest.raises(RefusedError) as refused:
        await recovered(workflow)
    assert "corotui recover --forget" in refused.value.next_step
    preview = await workflow.recovery.plan_forget()
    assert preview is not None
    assert [node for node, _ in preview.left] == ["node1", "node2", "node3"]
    await workflow.recovery.forget(with_flags(preview), "the other version is gone")
    assert workflow.state.outcome is not None
    assert workflow.state.outcome.status is RolloutStatus.FORGOTTEN
    assert describe_interrupted(directory) == ""
    assert {name: machine.files() for name, machine in machines.items()} == on_nodes


@pytest.mark.parametrize("file", ["report.json", "report.html"])
@pytest.mark.parametrize("release", RELEASES)
def test_doctor_diagnoses_report_written_by_earlier_release(
    release: str, file: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["doctor", "--from", str(RECORDINGS / release / file), "--json"]) == 1
    finding, *others = json.loads(capsys.readouterr().out)["findings"]
    assert [other["code"] for other in others] == (["incident"] if release in RECENT else [])
    assert (finding["code"], finding["node"]) == ("host-firewall", "node3")
    from_statistics = {item["node"] for item in finding["evidence"] if "corosync-cmapctl" in item["source"]}
    assert from_statistics == {"node1", "node2", "node3"}


@pytest.mark.parametrize("release", [path.parent.name for path in RECORDINGS.glob("*/incidents.json.xz")])
def test_incidents_in_report_written_by_earlier_release_are_readable(release: str) -> None:
    stored = document(release, "incidents.json.xz")
    report = document(release, "report.json") | {"incidents": stored}
    incidents = read_document(json.dumps(report).encode(), "report.json").incidents
    for incident, old in zip(incidents, stored, strict=True):
        assert (incident.kind, incident.trigger.kind) == (old["kind"], old["trigger"]["kind"])
        assert [item.at_least for item in incident.downtimes] == [item["at_least"] for item in old["downtimes"]]
        assert incident_finding(incident).code == "incident"


@pytest.mark.parametrize("release", RELEASES)
def test_history_written_by_earlier_release_is_readable(
    release: str, copied: Callable[[str], Directory], capsys: pytest.CaptureFixture[str]
) -> None:
    directory = copied(f"{release}/applied")
    assert main(["history", str(directory.path), "--since", "2026-12-20", "--json"]) == 0
    printed = json.loads(capsys.readouterr().out)
    diagnosed = [event["fields"]["code"] for event in printed["events"] if event["kind"] == "diagnosed"]
    assert diagnosed == DIAGNOSED.get(release, [])
    events = [event for event in printed["events"] if event["kind"] != "diagnosed"]
    expected = MEMBERS_AFTER_EVENTS[release]
    assert [(event["node"], event["severity"]) for event in events] == [("node3", "info")] * len(expected)
    with RingHistory(directory) as history:
        samples = [history.sample_at(event["at"] + 5) for event in events]
    members = [ring_of(sample).members for sample in samples if sample is not None]
    assert members == expected


@pytest.mark.parametrize("release", RELEASES)
def test_practice_record_written_by_earlier_release_is_readable(
    release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path))
    record = json.loads((RECORDINGS / release / "practice.json").read_text())
    name = record["name"]
    (folder := tmp_path / "instances" / name).mkdir(parents=True)
    (folder / "record.json").write_text(json.dumps(record | {"boot": "an earlier boot"}))
    main(["practice", "status", "--name", name, "--json"])
    printed = json.loads(capsys.readouterr().out)
    assert (printed["state"], printed["directory"], [node["name"] for node in printed["nodes"]]) == (
        "stale",
        "/srv/db",
        ["node1", "node2", "node3"],
    )
