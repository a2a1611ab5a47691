"""The checks of instances while corotui's own maintenance mode is on."""

import time

import pytest

from corotui.engine.observe.instance_checks import InstanceChecks, WatchedInstance
from corotui.engine.predict.assumptions import Assumptions
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import CommandResult

NOT_RUNNING = 7


class Node:
    """A shell on which the monitor action returns `code`, and a probe can be requested."""

    def __init__(self, code: int) -> None:
        self.code = code

    async def run(self, line: str, **_options: object) -> CommandResult:
        return CommandResult("a", line, self.code if "check-resource" in line else 0, b"", b"", 0.0)


async def test_instance_stays_suspect_until_its_probe_can_have_run(monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node(0)
    checks = InstanceChecks(Shells({"a": node}), Assumptions(pacemaker_names={"a": "a"}), lambda _: True)
    checks.start([WatchedInstance("db", "a", 0)])
    began = time.time()
    suspects = []
    for code, seconds in ((0, 0), (NOT_RUNNING, 1), (NOT_RUNNING, 10), (NOT_RUNNING, 20)):
        node.code = code
        monkeypatch.setattr(time, "time", lambda seconds=seconds: began + seconds)
        await checks.check_now()
        suspects.append(checks.has_suspects)
    await checks.stop()
    assert suspects == [False, True, True, False]
