"""Tests that no command runs a plan that became outdated while the confirmation prompt was open."""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui.cli import gate
from corotui.errors import RefusedError
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, directory, interrupt, on_all, step
from tests.support.nodes.package_repository import offer_packages, withdraw_packages
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import conf_text, inside, wait_for_members

pytestmark = pytest.mark.nodes

CONF = "/etc/corosync/corosync.conf"
STATE = f"pidof corosync || true; sha256sum {CONF} /etc/corosync/authkey; ls /etc/corosync; dpkg -l | sha256sum"
EDIT = "# edited during the prompt\n"


@pytest.fixture(scope="module")
def nodes() -> Iterator[PracticeCluster]:
    with shared_cluster("approval", Shape(links=2, installed=True, qnetd=True)) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def db(nodes: PracticeCluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory of a running cluster with two generations."""
    path = directory(nodes, tmp_path_factory.mktemp("approval") / "db")
    for join in (50, 60):
        (path / "corosync.conf").write_text(conf_text(nodes).replace("totem {", f"totem {{\n    join: {join}", 1))
        done = corotui("apply", path, "--yes")
        assert done.returncode == 0, done.stderr
    return path


@contextmanager
def unchanged(nodes: PracticeCluster, db: Path) -> Iterator[None]:
    yield


@contextmanager
def edited(nodes: PracticeCluster, db: Path) -> Iterator[None]:
    conf = db / "corosync.conf"
    before = conf.read_text()
    conf.write_text(before.replace("join: 60", "join: 70"))
    yield
    conf.write_text(before)


@contextmanager
def node3_stopped(nodes: PracticeCluster, db: Path) -> Iterator[None]:
    inside(nodes, "node3", "systemctl stop corosync")
    yield
    inside(nodes, "node3", "systemctl start corosync")
    wait_for_members(nodes, {node.name: 3 for node in nodes.nodes})


@contextmanager
def newer_packages(nodes: PracticeCluster, db: Path) -> Iterator[None]:
    offer_packages(nodes, "3.1.9-9")
    yield
    withdraw_packages(nodes)


@contextmanager
def interrupted(nodes: PracticeCluster, db: Path) -> Iterator[None]:
    interrupt(db, step("start", "done", "node1"), signal.SIGKILL, ("restart", "-C", str(db)))
    yield
    assert corotui("recover", db, "--forget", "--yes").returncode == 0


COMMANDS = {
    "apply DIR": edited,
    "restore DIR": unchanged,
    "member remove DIR node1": unchanged,
    "member add DIR extra=QNETD --accept-new-host-keys": unchanged,
    "member rename DIR node1 first": unchanged,
    "link remove DIR 1": unchanged,
    "restart DIR": unchanged,
    "stop DIR node1": unchanged,
    "key rotate DIR --allow-quorum-loss": unchanged,
    "ready DIR --apply": edited,
    "qdevice add DIR QNETD --algorithm lms --accept-new-host-keys": unchanged,
    "upgrade DIR": newer_packages,
    "start DIR": node3_stopped,
    "doctor DIR --fix daemon-stopped": node3_stopped,
    "recover DIR": interrupted,
}
REFUSED_AFTER_EDIT = {("key", "node"), ("qdevice", "file")}
"""These commands refuse to plan while files differ, so there is no second prompt."""


def answer_once(monkeypatch: pytest.MonkeyPatch, disturb: Callable[[], object], prompts: Path, name: str) -> None:
    """Disturb the cluster during the first prompt, and agree with yes or the cluster's name. Decline later prompts."""

    async def confirm(*_: object, **__: object) -> None:
        if count_prompt() > 1:
            raise RefusedError("Declined.")
        disturb()

    async def type_name(*_: object) -> str:
        await confirm()
        return name

    def count_prompt() -> int:
        return prompts.write_text(prompts.read_text() + "?")  # a file, because the command runs in a child process

    prompts.write_text("")
    monkeypatch.setattr(gate, "has_terminal", lambda: True)
    monkeypatch.setattr(gate, "confirm", confirm)
    monkeypatch.setattr(gate, "prompt_text", type_name)


@pytest.mark.parametrize("command", COMMANDS)
def test_command_runs_nothing_if_conf_changes_during_confirmation_prompt(
    nodes: PracticeCluster, db: Path, tmp_path: Path, command: str
) -> None:
    conf = db / "corosync.conf"
    words = [word.replace("QNETD", nodes.qnetd.host).replace("DIR", str(db)) for word in command.split()]
    disturbances = {
        "file": lambda: conf.write_text(conf.read_text() + EDIT),
        "node": lambda: inside(nodes, "node3", f"cat >>{CONF}", stdin=EDIT),
    }
    with COMMANDS[command](nodes, db):
        before = on_all(nodes, STATE)
        files = (conf.read_text(), (db / "cluster.toml").read_text())
        for kind, disturb in disturbances.items():
            with pytest.MonkeyPatch.context() as monkeypatch:
                answer_once(monkeypatch, disturb, tmp_path / "prompts", nodes.name)
                done = corotui(*words)
            assert conf.read_text().endswith(EDIT) is (kind == "file")
            conf.write_text(conf.read_text().removesuffix(EDIT))
            inside(nodes, "node3", f"sed -i '/^# edited during the prompt$/d' {CONF}")
            assert done.returncode == 4, done.stdout + done.stderr
            prompts = "?" if (words[0], kind) in REFUSED_AFTER_EDIT else "??"
            assert (tmp_path / "prompts").read_text() == prompts, done.stdout + done.stderr
            assert on_all(nodes, STATE) == before
            assert (conf.read_text(), (db / "cluster.toml").read_text()) == files
