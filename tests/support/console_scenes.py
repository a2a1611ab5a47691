"""Every pane and dialog in its typical states, for snapshots and benchmarks."""

from collections.abc import Callable, Coroutine
from dataclasses import dataclass, replace
from typing import Any

from corotui.cluster.events import CommandEnded, CommandOutput, CommandStarted, Connection, Event, Note, ProgressState
from corotui.cluster.finding import Severity
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.navigation import ExtraPane
from corotui.engine.approve.refusal import Override, Refusal
from corotui.errors import WorkError
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import Ring
from corotui.workflow.state import InstallFailure, NodeStatus, Progress, ProgressCell, ProgressKind, Step, WorkflowState
from tests.support import console_states as states
from tests.support import failover_states, fencing_states, overviews, reboot_states, reviews
from tests.support import incident_samples as samples
from tests.support.ring_shapes import cut_off, make_ring, names, state_of
from tests.support.states import NAMES, NOW, facts

FINGERPRINT = "SHA256:1hCwNQV9mXDvGZL5sRP3hHcu2zFQk2Q0eZqzT1pLbCE"
REFUSED = "10.77.0.3 port 22 refuses the connection. Start sshd there."
SILENT = "10.77.0.3 did not answer within 5 s."

Question = Callable[[ConsolePrompter], Coroutine[Any, Any, object]]


@dataclass(frozen=True, slots=True)
class Scene:
    """A workflow state and the operator's actions in it."""

    name: str
    """The name of the scene and its snapshot file: "PANE-CONDITION" or "dialog-NAME"."""
    state: WorkflowState
    """The state before any key is pressed."""
    keys: tuple[str, ...] = ()
    """Keys pressed in that state, named as Textual names them."""
    events: tuple[Event, ...] = ()
    """Events that the workflow reports before the keys are pressed."""
    question: Question | None = None
    """An ssh prompt that opens before the keys are pressed, or None."""
    pane: ExtraPane | None = None
    """The pane that is shown in place of the state's step."""

    @property
    def is_passive(self) -> bool:
        """True if the scene has no input or events, so that the next scene can reuse the console."""
        return not self.keys and not self.events and self.question is None


def _empty(step: Step) -> WorkflowState:
    return states.at(step, states.empty())


def _loading(step: Step) -> WorkflowState:
    return states.at(step, states.connecting())


def _lost(base: WorkflowState) -> WorkflowState:
    """Return the state with the connection to node3 lost and its facts 42 s old."""
    failure = WorkError(SILENT, next_step="Check that the node is running.")
    gone = NodeStatus("node3", Connection.LOST, SILENT, facts("node3", age=42.0), failure=failure)
    return replace(base, nodes=(*base.nodes[:2], gone))


_REVIEW = ("colon", *"review", "enter")


def with_incidents() -> WorkflowState:
    """Return a state with two incidents: a lost token on 16 nodes, and then a fencing."""
    return replace(states.ring(), incidents=samples.report(samples.lost_token(16), samples.failed_stop()))


def _installing(*, error: str = "") -> WorkflowState:
    running = not error
    last = ProgressCell(ProgressState.FAILED, error) if error else ProgressCell(ProgressState.RUNNING, "", NOW - 7)
    cells = {
        "refresh package lists": dict.fromkeys(NAMES, ProgressCell(ProgressState.DONE, seconds=3.2)),
        "install corosync": {
            **dict.fromkeys(NAMES, ProgressCell(ProgressState.DONE, seconds=8.0)),
            "node3": last,
        },
    }
    title = "installing on 3 nodes"
    progress = Progress(
        ProgressKind.INSTALL, title, tuple(cells), NAMES, cells, {"install corosync": 600.0}, running, error
    )
    busy = title if running else ""
    since = NOW - 9 if running else None
    base = states.at(Step.SOFTWARE, states.discovered())
    failure = InstallFailure(WorkError(error, changed=""), base.cluster.install, NOW, progress) if error else None
    return replace(base, progress=progress, busy=busy, busy_since=since, install_failure=failure)


def _refused_plan() -> WorkflowState:
    planned = states.planned()
    assert planned.plan is not None
    refusals = (
        Refusal("pacemaker", "Pacemaker is running.", "node2", override=Override.PACEMAKER),
        Refusal("release", "corosync 1.4.2 cannot read this file.", "node3", next_step="Upgrade it."),
    )
    return replace(planned, plan=replace(planned.plan, failed_checks=refusals))


def _without_ring(*, busy: bool) -> WorkflowState:
    state = replace(states.planned(), step=Step.RING)
    return replace(state, busy="querying 3 nodes", busy_since=NOW - 2) if busy else state


def _ring_without_quorum() -> WorkflowState:
    views = (
        states.view("node1", lost=("node2", "node3")),
        states.view("node2", up=False),
        states.view("node3", up=False),
    )
    events = (
        legacy_event(NOW - 90, "the cluster is healthy", detail="3 members, quorum"),
        legacy_event(NOW - 42, "node3 left", Severity.WARNING, "node3", "2 members, quorum kept"),
        legacy_event(NOW - 41, "node2 left", Severity.ERROR, "node2", "1 member, quorum lost"),
    )
    ring = Ring(False, False, 3, ("node1",), views)
    return replace(states.planned(), step=Step.RING, ring=ring, ring_events=events)


def _interrupted() -> WorkflowState:
    return replace(_lost(states.planned()), interrupted="A rollout to 3 nodes")


BROKEN_CONF = states.CONF.replace(b"cluster_name:", b"cluster_nam:").replace(b"nodeid: 2", b"nodeid: 1")

PANES: tuple[Scene, ...] = (
    Scene("nodes-empty", states.empty()),
    Scene("nodes-loading", states.connecting()),
    Scene("nodes-normal", states.discovered("3.1.7", running=40)),
    Scene("nodes-error", replace(states.connecting(), busy="", busy_since=None, error=f"node3: {REFUSED}")),
    Scene("nodes-lost", _lost(states.discovered("3.1.7"))),
    Scene("software-empty", _empty(Step.SOFTWARE)),
    Scene("software-loading", _loading(Step.SOFTWARE)),
    Scene("software-normal", states.at(Step.SOFTWARE, states.discovered())),
    Scene("software-lost", _lost(states.at(Step.SOFTWARE))),
    Scene("prerequisites-empty", _empty(Step.PREREQUISITES)),
    Scene("prerequisites-loading", replace(_loading(Step.PREREQUISITES), checking=frozenset({"node2"}))),
    Scene("prerequisites-normal", states.lacking()),
    Scene("prerequisites-error", replace(states.lacking(), error="node3: nft returned 1. Nothing was changed there.")),
    Scene("prerequisites-lost", _lost(states.lacking())),
    Scene("software-installed", states.at(Step.SOFTWARE)),
    Scene("software-source", states.to_build()),
    Scene("software-building", states.building()),
    Scene("software-build-failed", states.building("links.c:12: fatal error: zstd.h: No such file or directory.")),
    Scene("dialog-releases", states.to_build(), ("c",)),
    Scene("dialog-archive", states.to_build(), ("e",)),
    Scene("software-installing", _installing()),
    Scene("software-error", _installing(error="apt-get returned 100: no network.")),
    Scene("network-empty", _empty(Step.NETWORK)),
    Scene("network-loading", _loading(Step.NETWORK)),
    Scene("network-normal", states.at(Step.NETWORK)),
    Scene("network-error", states.network()),
    Scene("network-lost", _lost(states.network())),
    Scene("network-probing", states.probing()),
    Scene("network-probed", states.probed()),
    Scene("configuration-empty", _empty(Step.CONFIGURATION)),
    Scene("configuration-loading", _loading(Step.CONFIGURATION)),
    Scene("configuration-normal", states.configured()),
    Scene("configuration-error", replace(states.configured(), proposed_conf=BROKEN_CONF)),
    Scene("configuration-lost", _lost(states.configured())),
    Scene("rollout-empty", _empty(Step.ROLLOUT)),
    Scene("rollout-planning", replace(states.planned(), plan=None, busy="planning", busy_since=NOW - 1)),
    Scene("rollout-normal", states.planned()),
    Scene("rollout-refused", _refused_plan()),
    Scene("rollout-loading", states.rolling()),
    Scene("rollout-error", states.rolling(running=False, error="corosync -t refuses the file.")),
    Scene("rollout-lost", replace(_lost(states.planned()), interrupted="A rollout to 3 nodes")),
    Scene("rollout-succeeded", states.rolled_out()),
    Scene("done-empty", _empty(Step.RING), pane="done"),
    Scene("done-normal", states.ring(), pane="done"),
    Scene("done-error", states.ring(healthy=False), pane="done"),
    Scene("fencing-empty", _empty(Step.FENCING)),
    Scene("fencing-no-devices", fencing_states.without_devices()),
    Scene("fencing-unchecked", fencing_states.unchecked()),
    Scene("fencing-normal", fencing_states.checked()),
    Scene("fencing-error", fencing_states.checked(fencing_states.unreachable())),
    Scene("fencing-outdated", fencing_states.outdated()),
    Scene("fencing-lost", _lost(fencing_states.interrupted())),
    Scene("overview-empty", _without_ring(busy=False)),
    Scene("overview-ring", states.ring()),
    Scene("overview-ring-lost", states.ring(healthy=False)),
    Scene("overview-ring-stale", states.ring(age=42)),
    Scene("overview-ring-split", state_of(make_ring(names(1, 2), names(3, 3), links=2))),
    Scene("overview-ring-large-split", state_of(make_ring(names(1, 9), names(10, 16), links=2))),
    Scene("overview-ring-link", state_of(make_ring(names(1, 16), links=2, down=cut_off(1, "node12", names(1, 16))))),
    Scene("overview-ring-one-way", state_of(make_ring(names(1, 4), links=2, down={(0, "node1", "node3")}))),
    Scene("overview-ring-device", state_of(make_ring(names(1, 1), names(2, 2), device_side=1))),
    Scene("overview-ring-eight-links", state_of(make_ring(names(1, 31), dead=names(32, 32), links=8))),
    Scene("overview-normal", overviews.database()),
    Scene("overview-failover", overviews.failover()),
    Scene("overview-fencing", overviews.fencing()),
    Scene("overview-unstable", overviews.unstable()),
    Scene("overview-error", overviews.failed_group()),
    Scene("overview-stale", overviews.database(age=42)),
    Scene("overview-large", overviews.large()),
    Scene("overview-proxmox", overviews.proxmox()),
    Scene("reboot-running", reboot_states.rebooting()),
    Scene("reboot-followed", reboot_states.followed()),
    Scene("reboot-failed", reboot_states.failed()),
    Scene("reboot-failed-in-setup", replace(reboot_states.failed(), step=Step.ROLLOUT)),
    Scene("details-service", overviews.failed_group(), ("down", "down", "down", "enter")),
    Scene("details-node", overviews.failed_group(), ("enter",)),
    Scene("ring-empty", _without_ring(busy=False), pane="ring"),
    Scene("ring-loading", _without_ring(busy=True), pane="ring"),
    Scene("ring-normal", states.ring(), pane="ring"),
    Scene("ring-unstable", overviews.unstable(), pane="ring"),
    Scene("ring-error", _ring_without_quorum(), pane="ring"),
    Scene("ring-lost", states.ring(healthy=False), pane="ring"),
    Scene("ring-stale", states.ring(age=42), pane="ring"),
    Scene("ring-qdevice", states.ring_with_device(), pane="ring"),
    Scene("ring-qdevice-silent", states.ring_with_device(votes=0), pane="ring"),
    Scene("review-normal", replace(states.ring(), review=reviews.review(reviews.cluster())), _REVIEW),
    Scene("review-weak", replace(states.ring(), review=reviews.review(reviews.weak_cluster())), _REVIEW),
    Scene("failover-running", failover_states.running(), pane="failover"),
    Scene("failover-error", failover_states.failed(), pane="failover"),
    Scene("incidents-empty", replace(states.ring(), incidents=samples.report()), ("i",)),
    Scene("incidents-loading", replace(states.ring(), busy="reading the nodes' logs", busy_since=NOW - 2), ("i",)),
    Scene("incidents-normal", with_incidents(), ("i",)),
    Scene("incidents-many-nodes", with_incidents(), ("i", "less_than_sign")),
    Scene("incidents-lines", with_incidents(), ("i", "enter")),
    Scene("incidents-error", replace(states.ring(), error="No node has a readable journal or log file."), ("i",)),
    Scene(
        "incidents-lost", _lost(replace(states.ring(), incidents=samples.without_last_node(samples.report()))), ("i",)
    ),
    Scene("doctor-empty", states.ring(), ("d",)),
    Scene("doctor-loading", replace(states.ring(), busy="examining 3 nodes", busy_since=NOW - 2), ("d",)),
    Scene("doctor-normal", replace(states.ring(), doctor=states.FINE), ("d",)),
    Scene("doctor-error", replace(states.ring(healthy=False), doctor=(states.FIREWALL, states.LOOPBACK)), ("d",)),
    Scene("doctor-lost", _lost(replace(states.ring(healthy=False), doctor=(states.FIREWALL,))), ("d",)),
)

_EVENTS: tuple[Event, ...] = (
    CommandStarted(node="node1", command="corosync -t", run=1, at=NOW - 9),
    CommandStarted(node="node2", command="corosync -t", run=2, at=NOW - 9),
    CommandEnded(node="node1", command="corosync -t", run=1, exit_code=0, seconds=0.2, at=NOW - 8),
    CommandEnded(node="node2", command="corosync -t", run=2, exit_code=8, seconds=0.3, at=NOW - 8),
    CommandStarted(node="node1", command="systemctl start corosync", run=3, at=NOW - 2),
    CommandOutput(node="node1", run=3, text="Starting Corosync Cluster Engine", at=NOW - 1),
    Note(text="Nothing on the nodes was changed.", at=NOW),
)

DIALOGS: tuple[Scene, ...] = (
    Scene("dialog-help", states.lacking(), ("question_mark",)),
    Scene("dialog-help-doctor", replace(states.ring(), doctor=states.FINE), ("d", "question_mark")),
    Scene("dialog-confirm-fix", states.lacking(), ("enter",)),
    Scene("dialog-confirm-install", states.at(Step.SOFTWARE, states.discovered()), ("enter",)),
    Scene("dialog-confirm-rollout", states.planned(), ("enter",)),
    Scene("dialog-confirm-remove", states.fresh(), ("down", "x")),
    Scene("dialog-find-setting", states.configured(), ("ctrl+p", *"token", "enter", *"5000")),
    Scene("dialog-completion", states.configured(), ("e", "down", "down", "end", "enter", *"tok")),
    Scene("dialog-add-node", states.empty(), ("a",)),
    Scene("dialog-edit-node", states.fresh(), ("down", "e")),
    Scene("dialog-add-node-error", states.fresh(), ("a", *"bad!", "enter")),
    Scene("dialog-type-network", states.network(), ("a", *"10.99.0.0/16")),
    Scene("dialog-add-qdevice", states.ring(), ("v",)),
    Scene("dialog-actions", overviews.database(), ("full_stop",)),
    Scene("dialog-move", overviews.database(), ("down", "down", "down", "m")),
    Scene("dialog-maintenance", overviews.database(), ("M",)),
    Scene("dialog-reboot", overviews.database(), ("O",)),
    Scene("dialog-recover-reboot", reboot_states.failed(), ("O",)),
    Scene("dialog-fence-agents", fencing_states.without_devices(), ("a",)),
    Scene("dialog-fence-advice", fencing_states.without_devices(), ("a", *"SBD", "enter")),
    Scene("dialog-fence-form", fencing_states.without_devices(), ("a", "enter", "tab", "tab", "tab", *"secret")),
    Scene("dialog-recover-fencing", fencing_states.interrupted(), ("enter",)),
    Scene(
        "dialog-recover-failover",
        replace(fencing_states.interrupted(), interrupted="Failover test", is_test_interrupted=True),
        ("enter",),
    ),
    Scene("dialog-failover", fencing_states.checked(), ("T",)),
    Scene("dialog-quit", states.rolling(), ("q",)),
    Scene("dialog-difference", states.configured(), ("D",)),
    Scene(
        "dialog-host-key",
        states.fresh(),
        question=lambda prompter: prompter.host_key("node1", "10.77.0.1", 22, "ssh-ed25519", FINGERPRINT),
    ),
    Scene(
        "dialog-sudo-password",
        states.fresh(),
        ("s", "e", "c"),
        question=lambda prompter: prompter.sudo_password("node1", "ec2-user", ("node2", "node3")),
    ),
    Scene(
        "dialog-sudo-password-many",
        states.fresh(),
        question=lambda prompter: prompter.sudo_password("node1", "ec2-user", [f"node{n}" for n in range(2, 17)]),
    ),
    Scene(
        "dialog-passphrase",
        states.fresh(),
        question=lambda prompter: prompter.passphrase("/home/me/.ssh/id_ed25519"),
    ),
    Scene("command-line", states.fresh(), ("colon", "n", "e")),
    Scene("filter", states.lacking(), ("slash", *"127.0", "enter")),
    Scene("filter-nothing", states.lacking(), ("slash", *"zzz", "enter")),
    Scene("editing", states.configured(), ("e", "down", "down")),
    Scene("log-small", states.rolling(), events=_EVENTS),
    Scene("log-large", states.rolling(), ("l", "tab"), events=_EVENTS),
)

SCENES: tuple[Scene, ...] = PANES + DIALOGS
