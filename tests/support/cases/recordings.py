"""A recorded case: its scenario, its truth, and what the nodes have replied."""

import json
import lzma
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.cluster.dataclass_json import decode, encode
from tests.support.cases.replies import Answer, Conversation, replay
from tests.support.cases.scenarios import Course, Injection, Scenario
from tests.support.cases.truth import Truth

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "cases"
COMMANDS = ("status", "doctor")


@dataclass(frozen=True)
class RecordedCase:
    scenario: Scenario
    healthy: Truth
    """Before the faults."""
    before: Truth
    """Directly before the commands."""
    after: Truth
    files: Mapping[str, str]
    """The cluster directory."""
    conversations: Mapping[str, Conversation]
    """By command."""
    released: Mapping[str, str]
    """The JSON output of the same commands in 0.4.0, on the same nodes."""

    @property
    def injections(self) -> tuple[Injection, ...]:
        """The faults as they really are. Fencing can end one, and so can a unit that starts corosync again."""
        injections = []
        for item in self.scenario.injections:
            has_ended = False
            if item.node in self.scenario.names:
                node = self.before.node(item.node)
                has_ended = node.boot != self.healthy.node(item.node).boot and not item.fault.survives_boot
                has_ended |= item.fault.codes == ("daemon-stopped",) and node.runs_corosync
            injections.append(replace(item, course=Course.OVER) if has_ended else item)
        return tuple(injections)

    def write_directory(self, folder: Path) -> None:
        for name, content in self.files.items():
            (folder / name).write_text(content)

    def replay(self, command: str, *options: str | Path, conversation: Conversation | None = None) -> Answer:
        with TemporaryDirectory(prefix="corotui-tests-case-") as folder:
            self.write_directory(Path(folder))
            return replay(conversation or self.conversations[command], command, folder, *options)

    def save(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{self.scenario.seed}.json.xz").write_bytes(lzma.compress(json.dumps(encode(self)).encode()))


def load_case(path: Path) -> RecordedCase:
    return decode(RecordedCase, json.loads(lzma.decompress(path.read_bytes())))


def case_paths(folder: Path = RECORDINGS) -> list[Path]:
    return sorted(folder.glob("*.json.xz"), key=lambda path: int(path.name.partition(".")[0]))
