"""A fake node that answers commands by rules, to simulate failures that are hard to produce on real nodes."""

import asyncio
from collections.abc import Callable, Iterable

from corotui.cluster.commands import ServiceManager
from corotui.errors import CorotuiError
from corotui.stack.facts.model import Corosync, NodeFacts, Os
from tests.support.fake_shell import FakeShell, Reply, Request

DEBIAN = Os(id="debian", version="12", family="debian", package_tool="apt", arch="x86_64")
Answer = tuple[int, str] | CorotuiError
Rule = tuple[str, Answer | Callable[[], Answer]]


def facts(name: str, os: Os = DEBIAN, *, running: int = 0) -> NodeFacts:
    return NodeFacts(
        node=name,
        taken_at=0.0,
        os=os,
        service_manager=ServiceManager.SYSTEMD,
        corosync=Corosync(running=running),
        user="me",
    )


class RuleShell(FakeShell):
    """Answers a command with the first rule whose text it contains. Other commands succeed without output.

    `files` maps paths to the data written to them. `gates` maps a text to an event that matching commands wait for.
    `reached` maps a text to an event that a matching command sets. Both are checked before the rules.
    """

    def __init__(self, node: str, rules: Iterable[Rule] = ()) -> None:
        super().__init__(self._answer, node)
        self.rules = list(rules)
        self.gates: dict[str, asyncio.Event] = {}
        self.reached: dict[str, asyncio.Event] = {}
        self.files: dict[str, bytes] = {}

    def commands_with(self, text: str) -> list[str]:
        """Return the commands received so far that contain `text`."""
        return [line for line in self.commands if text in line]

    async def _answer(self, request: Request) -> Reply:
        for text, event in self.reached.items():
            if text in request.command:
                event.set()
        for text, event in self.gates.items():
            if text in request.command:
                await event.wait()
        code, output = self._rule(request.command)
        if request.path and code == 0:
            self.files[request.path] = request.stdin or b""
        return Reply(output.encode(), code)

    def _rule(self, command: str) -> tuple[int, str]:
        for text, answer in self.rules:
            if text in command:
                given = answer() if callable(answer) else answer
                if isinstance(given, CorotuiError):
                    raise given
                return given
        return 0, ""
