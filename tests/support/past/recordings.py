"""A recorded series of faults that are over: the observers' notes, the console's history, and the nodes' replies."""

import base64
import json
import lzma
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.cluster.dataclass_json import decode, encode
from tests.support.cases.replies import Answer, Conversation, replay
from tests.support.past.observer import State
from tests.support.past.scenarios import PastScenario

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "past"
HISTORY = ".corotui/history.db"
VIEWS = {
    "status": ("status",),
    "doctor": ("doctor",),
    "why": ("why", "--since", "30m", "--planned"),
    "history": ("history", "--since", "30m"),
    "logs": ("history", "--since", "30m", "--read-logs"),
}
_TIME = re.compile(r"\b(\d{10})\b|(\d{4}-\d\d-\d\d)([T ])(\d\d:\d\d:\d\d)")


@dataclass(frozen=True)
class RecordedPast:
    scenario: PastScenario
    observations: Mapping[str, tuple[State, ...]]
    files: Mapping[str, str]
    """The cluster directory, in Base64."""
    conversations: Mapping[str, Conversation]
    """By view."""
    metrics: str

    def replay(self, view: str, *options: str) -> Answer:
        conversation = self.conversations[view]
        if self.scenario.clock_ahead:
            conversation = _shifted(conversation, self.scenario.damaged_node, self.scenario.clock_ahead)
        command, *words = VIEWS[view]
        return replay_in_directory(self.files, conversation, command, *words, *options)

    def save(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        path = folder / f"{self.scenario.cluster.seed}.json.xz"
        path.write_bytes(lzma.compress(json.dumps(encode(self)).encode()))


def replay_in_directory(files: Mapping[str, str], conversation: Conversation, command: str, *words: str) -> Answer:
    """`files` are those of the cluster directory, in Base64."""
    with TemporaryDirectory(prefix="corotui-tests-case-") as folder:
        Path(folder, HISTORY).parent.mkdir(mode=0o700)
        for name, content in files.items():
            Path(folder, name).write_bytes(base64.b64decode(content))
        return replay(conversation, command, folder, *words)


def load_past(path: Path) -> RecordedPast:
    return decode(RecordedPast, json.loads(lzma.decompress(path.read_bytes())))


def _shifted(conversation: Conversation, node: str, seconds: float) -> Conversation:
    """Return the replies as they would be if a node's clock were ahead."""

    def shift(match: re.Match[str]) -> str:
        if match[1]:
            is_time = abs(int(match[1]) - conversation.began) < 86400
            return str(int(match[1]) + int(seconds)) if is_time else match[0]
        at = datetime.fromisoformat(f"{match[2]}T{match[4]}Z").timestamp() + seconds
        return datetime.fromtimestamp(at, UTC).strftime(f"%Y-%m-%d{match[3]}%H:%M:%S")

    replies = [
        replace(reply, stdout=_TIME.sub(shift, reply.stdout)) if reply.node == node else reply
        for reply in conversation.replies
    ]
    return replace(conversation, replies=tuple(replies))
