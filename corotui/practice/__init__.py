"""Real clusters in containers on the local machine, for training and tests, with faults to inject and heal."""

from corotui.practice.injection import heal, inject
from corotui.practice.lifecycle import (
    NodeActivity,
    PracticeState,
    PracticeStatus,
    down,
    execute,
    run_attached,
    status,
    up,
)
from corotui.practice.model import DEFAULT_NAME, DEFAULT_USER, PracticeCluster, PracticeNode, Shape

__all__ = [
    "DEFAULT_NAME",
    "DEFAULT_USER",
    "NodeActivity",
    "PracticeCluster",
    "PracticeNode",
    "PracticeState",
    "PracticeStatus",
    "Shape",
    "down",
    "execute",
    "heal",
    "inject",
    "run_attached",
    "status",
    "up",
]
