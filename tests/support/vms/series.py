"""The changes that are observed in the guests. Each action of a series starts in the state that the one before left."""

from dataclasses import dataclass, replace

from tests.support.vms.actions import Action, add_device_manually, kill_apply, offer_upgrade, set_token
from tests.support.vms.clusters import DISKLESS, DLM_MANAGED, DLM_SERVICE, TOKEN, Setup

_PAIR = ("node1", "node2")


@dataclass(frozen=True, slots=True)
class Series:
    """Actions that run in order on one cluster."""

    name: str
    setup: Setup
    actions: tuple[Action, ...]


_TOKEN = Action("token", "apply {directory} --take-over", prepare=set_token(TOKEN + 1000))
_RESTORE = Action("restore", "restore {directory} 1")
_RECOVER = Action("recover", "recover {directory}", prepare=kill_apply)
_RESTART = Action("restart-rolling", "restart -C {directory} --rolling --allow-pacemaker")
_RESTART_ALL = Action("restart-all", "restart -C {directory} --together --allow-pacemaker --allow-quorum-loss")
_ROTATE = Action("key-rotate", "key rotate {directory} --allow-pacemaker --allow-quorum-loss")
_UPGRADE = Action("upgrade", "upgrade {directory} --allow-pacemaker", prepare=offer_upgrade)
_ADD_DEVICE = Action("qdevice-add", "qdevice add {directory} node3 --allow-slow")
_REMOVE_DEVICE = Action("qdevice-remove", "qdevice remove {directory} --allow-slow")
_STOP = Action("stop-one", "stop -C {directory} node2 --allow-pacemaker")
_FIX = Action("doctor-fix", "doctor {directory} --fix daemon-stopped --allow-pacemaker")
_TWO_NODE = "two_node: 1"


def _refused(name: str, line: str, *resets: str) -> Action:
    return Action(name, f"{line} --allow-pacemaker --allow-quorum-loss", resets, is_refused=True)


def _overridden(name: str, line: str, *resets: str) -> Action:
    return Action(name, f"{line} --allow-pacemaker --allow-quorum-loss --allow-reset", resets)


SERIES = (
    Series(
        "diskless",
        DISKLESS,
        (
            _TOKEN,
            _RESTORE,
            _RECOVER,
            _refused("stop-majority", "stop -C {directory} node2 node3", "node1"),
            _refused("member-remove-to-two", "member remove {directory} node3"),
            _RESTART,
            _RESTART_ALL,
            _ROTATE,
            _UPGRADE,
            _STOP,
            _FIX,
            _refused("member-add-to-even", "member add {directory} node4"),
            Action("member-add", "member add {directory} node4 --allow-slow --allow-finding sbd-even-votes"),
            Action("member-remove", "member remove {directory} node4 --allow-pacemaker --allow-slow"),
            _overridden("stop-majority-overridden", "stop -C {directory} node1 node2", "node3"),
        ),
    ),
    Series(
        "diskless-short-watchdog",
        replace(DISKLESS, nodes=2, quorum_option=_TWO_NODE),
        (replace(_refused("qdevice-add", _ADD_DEVICE.line, *_PAIR), force=add_device_manually),),
    ),
    Series(
        "diskless-pair",
        replace(DISKLESS, nodes=2, watchdog=35, quorum_option=_TWO_NODE),
        (
            _refused("restart-rolling", _RESTART.line, *_PAIR),
            _ADD_DEVICE,
            _refused("qdevice-remove", _REMOVE_DEVICE.line),
            Action("qdevice-remove-overridden", f"{_REMOVE_DEVICE.line} --allow-finding sbd-two-node"),
            _overridden("stop-one-overridden", "stop -C {directory} node2", "node1"),
        ),
    ),
    Series(
        "dlm-managed",
        replace(DLM_MANAGED, nodes=2, watchdog=35, quorum_option=_TWO_NODE),
        (
            _TOKEN,
            _RESTORE,
            _RECOVER,
            _RESTART,
            _RESTART_ALL,
            _ROTATE,
            _STOP,
            _FIX,
            _UPGRADE,
            _ADD_DEVICE,
            _REMOVE_DEVICE,
            Action("member-add", "member add {directory} node3 --allow-slow"),
            Action("member-remove", "member remove {directory} node3 --allow-pacemaker --allow-slow"),
        ),
    ),
    Series(
        "dlm-service",
        replace(DLM_SERVICE, nodes=2, quorum_option=_TWO_NODE),
        (
            _refused("restart-rolling", _RESTART.line, *_PAIR),
            _refused("restart-all", _RESTART_ALL.line, *_PAIR),
            _refused("key-rotate", _ROTATE.line, *_PAIR),
            replace(_refused("upgrade", _UPGRADE.line, *_PAIR), prepare=offer_upgrade),
            _refused("member-remove", "member remove {directory} node2", "node2"),
            _refused("stop-one", _STOP.line, "node2"),
            _TOKEN,
        ),
    ),
)
