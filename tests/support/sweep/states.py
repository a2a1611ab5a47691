"""The clusters of the sweep, their states, and the commands that are tried in each."""

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from corotui.practice import PracticeCluster, Shape, inject
from tests.support.nodes.cli_runner import corotui, interrupt, step, wait_until_healthy
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.pmxcfs import proxmox_files
from tests.support.nodes.postgresql import Database
from tests.support.nodes.practice_factory import shared_cluster

READING = ("status DIR --json", "doctor DIR --json", "why DIR --json", "review DIR --json")
_SETTLING = 15.0  # seconds for the membership and Pacemaker after a fault
_DEVICE_MONITOR = 60.0  # seconds between the monitors of the practice cluster's fence device
_ALL = ("node1", "node2", "node3")

Staging = Callable[[PracticeCluster], AbstractContextManager[object]]


@dataclass(frozen=True)
class State:
    shape: Shape
    stage: Staging
    changes: tuple[str, ...] = ()
    """The commands whose plans are swept. The plan of each fix that the doctor offers is added."""
    node: str = "node3"
    """Where a program is broken, if not on all nodes."""
    reading: tuple[str, ...] = READING
    is_formed: bool = True
    """False if the nodes have had no rollout yet."""
    packages: str = ""

    @property
    def commands(self) -> tuple[str, ...]:
        return (*self.reading, *(f"{line} --dry-run --json" for line in self.changes))


@contextmanager
def cluster_in(name: str) -> Iterator[PracticeCluster]:
    """Yield a new practice cluster in one of STATES."""
    state = STATES[name]
    with shared_cluster(name, state.shape, state.packages) as practice:
        if state.is_formed:
            _change("apply", practice.directory)
            wait_until_healthy(practice.directory)
        with state.stage(practice):
            yield practice


def _change(*words: str | Path) -> None:
    done = corotui(*words, "--yes")
    assert done.returncode == 0, done.stderr


@contextmanager
def _healthy(practice: PracticeCluster) -> Iterator[None]:
    running_resources(practice, "node1", _ALL)
    yield


def _faults(*faults: str) -> Staging:
    """Each fault has the form NAME:NODE."""

    @contextmanager
    def stage(practice: PracticeCluster) -> Iterator[None]:
        if practice.shape.pacemaker and not practice.shape.postgresql:
            running_resources(practice, "node1", _ALL)  # a fault during the first probes would still be unfolding
        for fault in faults:
            inject(*fault.split(":"), name=practice.name)
        time.sleep(_SETTLING)
        yield

    return stage


@contextmanager
def _database(practice: PracticeCluster) -> Iterator[None]:
    Database(practice).wait_until_ready()
    yield


@contextmanager
def _standbys_lost(practice: PracticeCluster) -> Iterator[None]:
    Database(practice).wait_until_ready()
    with _faults("node-off:node1", "node-off:node2")(practice):
        time.sleep(_SETTLING)
        yield


@contextmanager
def _fencing_failed(practice: PracticeCluster) -> Iterator[None]:
    """The next monitor of the fence device fails too. That must not happen between two queries of the sweep."""
    with _faults("fencing-fails:node3")(practice):
        time.sleep(_DEVICE_MONITOR)
        yield


@contextmanager
def _quorum_device(practice: PracticeCluster) -> Iterator[None]:
    _change("qdevice", "add", practice.directory, f"root@{practice.qnetd.host}", "--allow-quorum-loss")
    with _faults("qdevice-stopped:node2")(practice):
        yield


@contextmanager
def _spare_node(practice: PracticeCluster) -> Iterator[None]:
    _change("member", "remove", practice.directory, "node3", "--allow-quorum-loss")
    yield


@contextmanager
def _interrupted(practice: PracticeCluster) -> Iterator[None]:
    words = ("key", "rotate", str(practice.directory), "--allow-quorum-loss")
    interrupt(practice.directory, step("commit", "done"), signal.SIGKILL, words)
    time.sleep(_SETTLING)
    yield


@contextmanager
def _without_devices(practice: PracticeCluster) -> Iterator[None]:
    running_resources(practice, "node1", _ALL[:2])
    yield


@contextmanager
def _proxmox(practice: PracticeCluster) -> Iterator[None]:
    with proxmox_files(practice), _faults("daemon-stopped:node3")(practice):
        yield


_PLAIN = Shape(installed=True, user="root")
_PACEMAKER = Shape(pacemaker=True, user="root")
_POSTGRESQL = Shape(postgresql=True, user="root")
_DOCTOR = READING[1:2]

MONITOR = "monitor"
STATES = {
    "healthy": State(
        Shape(links=2, pacemaker=True, qnetd=True, user="root"),
        _healthy,
        (
            "link remove DIR 1",
            "restart DIR --together",
            "stop DIR node1",
            "key rotate DIR",
            "member remove DIR node1",
            "upgrade DIR",
            "qdevice add DIR QNETD --algorithm lms",
            "standby DIR node1",
            "reboot DIR node1",
            "failover-test DIR --case isolate",
            "fencing remove DIR power --disable-fencing",
        ),
        node="node1",
    ),
    "database": State(_POSTGRESQL, _database, ("move DIR pgsqld node2", "stop DIR node1 node2"), node="node1"),
    "firewall": State(_PLAIN, _faults("host-firewall:node3"), ("stop DIR node1", "member remove DIR node3 --dead")),
    "network": State(_PLAIN, _faults("security-group:node3"), reading=_DOCTOR),
    "authkey": State(_PLAIN, _faults("authkey-differs:node3"), reading=_DOCTOR),
    "crashed": State(_PLAIN, _faults("daemon-crashed:node3"), ("start DIR node3",), reading=READING[:3]),
    "resource": State(_PACEMAKER, _faults("resource-fails:node1"), ("cleanup DIR",), node="node1", reading=READING[:2]),
    "unfenced": State(_PACEMAKER, _fencing_failed, node="node1", reading=READING[:3]),
    "no-quorum": State(_POSTGRESQL, _standbys_lost, ("member remove DIR node1 node2 --dead",), reading=READING[:2]),
    "qdevice": State(
        Shape(2, installed=True, qnetd=True, user="root"),
        _quorum_device,
        ("qdevice remove DIR", "stop DIR node1"),
        node="node2",
        reading=(*READING[:2], "qdevice status DIR --json"),
    ),
    "lone": State(
        Shape(2, installed=True, user="root"),
        _faults("daemon-stopped:node2"),
        ("stop DIR node1",),
        node="node1",
        reading=READING[:1],
    ),
    "proxmox": State(_PLAIN, _proxmox, ("start DIR node3", "stop DIR node1"), reading=READING[:2]),
    "new": State(Shape(user="root"), nullcontext, ("apply DIR",), reading=(), is_formed=False),
    "spare": State(_PLAIN, _spare_node, ("member add DIR LAST_NODE",), reading=()),
    "interrupted": State(_PLAIN, _interrupted, ("recover DIR", "recover DIR --undo"), reading=()),
    "devices": State(
        Shape(2, pacemaker=True, bmc=True, user="root"),
        _without_devices,
        ("fencing add DIR BMCS",),
        node="node1",
        reading=(),
        packages="fence-agents-ipmilan ipmitool",
    ),
    MONITOR: State(_PLAIN, nullcontext, reading=()),
}
