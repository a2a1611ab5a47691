"""The suite's only way to run a command. It reaches the practice nodes, and never this machine or another host."""

import re
import time
from collections.abc import Iterable
from pathlib import Path
from threading import Thread
from typing import Any

from corotui.errors import CorotuiError
from corotui.practice import lifecycle
from tests.support.cts.recordings import Command

_UNREACHABLE = 255  # as from ssh
_FORBIDDEN = re.compile(r"\b(nmap|dlm_tool|sbd|watchdog|sysrq|modprobe|opcontrol|PCMK_panic_action)\b|^ping ")
_QUERY = re.compile(
    r"journalctl |date |true$|crmadmin |crm_mon |crm_node -[pqe]|crm_resource -c|crm_failcount |crm_attribute .*-q"
    r"|which |test |\S*cts-exec-helper |systemctl is-enabled "
)
_SERVICE = re.compile(r"\bservice (\w+) (start|stop)")
"""Debian's `service` lists all units before it calls systemctl, which takes seconds on a busy host."""
_SHORTER = {
    'name="random_sleep_range" value="30"': 'name="random_sleep_range" value="1"',
    "pacemaker-cts-dummyd@10": "pacemaker-cts-dummyd@1",
    'name="reconnect_interval" value="60s"': 'name="reconnect_interval" value="10s"',
    'interval="20s" timeout="45s"': 'interval="5s" timeout="10s"',
    'interval="20s" name="monitor"': 'interval="5s" name="monitor"',
}
"""The delays in the suite's resources only make a test longer."""


class NodeShell:
    """Has the methods of the suite's `RemoteExec`, and notes each command that changes something."""

    def __init__(self, cluster: str) -> None:
        self._record = lifecycle.load_running(cluster)
        self._names = [node.name for node in self._record.to_practice().nodes]
        self._background: list[Thread] = []
        self._commands: list[Command] = []

    def __call__(self, node: str, command: str, synchronous: bool = True, verbose: int = 2) -> tuple[int, list[str]]:
        if synchronous:
            return self._run(node, command)
        self._background.append(Thread(target=self._run, args=(node, command)))
        self._background[-1].start()
        return 0, []

    def call_async(self, node: str, command: str, delegate: Any) -> Thread:
        def run() -> None:
            code, lines = self._run(node, command)
            # A node that is fenced during the query leaves a part of the output.
            delegate.async_complete(0, code, [] if code else lines, [])

        thread = Thread(target=run)
        thread.start()
        return thread

    def copy(self, source: str, target: str) -> int:
        node, _, path = target.removeprefix("root@").partition(":")
        return lifecycle.run_in_node(
            self._record, node, ["dd", f"of={path}"], stdin=Path(source).read_bytes()
        ).returncode

    def exists_on_all(self, path: str, nodes: Iterable[str]) -> bool:
        return all(self._run(node, f"test -r {path}")[0] == 0 for node in nodes)

    def wait(self) -> None:
        """Wait for the commands that run in the background."""
        while self._background:
            self._background.pop().join()

    def take_commands(self) -> tuple[Command, ...]:
        """Return the commands since the last call, oldest first."""
        self.wait()
        commands, self._commands = self._commands, []
        return tuple(sorted(commands, key=lambda command: command.began))

    def _run(self, node: str, command: str) -> tuple[int, list[str]]:
        if node not in self._names or _FORBIDDEN.search(command):
            return 127, []
        for slow, quick in _SHORTER.items():
            command = command.replace(slow, quick)
        script = _SERVICE.sub(r"systemctl \2 \1", command)
        began = time.time()
        try:
            done = lifecycle.run_in_node(self._record, node, ["bash", "-c", script], timeout=300)
        except CorotuiError:
            return _UNREACHABLE, []
        code = done.returncode if done.returncode >= 0 else _UNREACHABLE
        if not _QUERY.match(command):
            self._commands.append(Command(node, command, began, time.time(), code))
        return code, done.stdout.decode(errors="replace").splitlines(keepends=True)
