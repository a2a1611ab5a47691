"""A recorded sequence: what was true, what the console has shown and stored, and what the nodes have replied."""

import json
import lzma
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from corotui.cluster.dataclass_json import decode, encode
from tests.support.cases.replies import Answer, Conversation
from tests.support.cases.scenarios import Scenario
from tests.support.cases.truth import Truth
from tests.support.past.observer import State
from tests.support.past.recordings import replay_in_directory
from tests.support.sequences.scenarios import Step

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "sequences"
ALONE = RECORDINGS / "alone.xz"
"""Each fault on a new cluster, as a sequence of one step."""
COMMANDS = ("status", "doctor", "why")
# Each step repeats the logs and the history of the previous one, so the dictionary must hold a whole step.
_COMPRESSION = ({"id": lzma.FILTER_LZMA2, "preset": 6, "dict_size": 32 << 20},)


@dataclass(frozen=True)
class Snapshot:
    """One moment of the cluster. Its commands ran simultaneously."""

    at: float
    before: Truth
    after: Truth
    headers: tuple[str, ...]
    """Each text that the console's header had while the commands ran."""
    screen: str
    files: Mapping[str, str]
    """The cluster directory before the commands, in Base64."""
    conversations: Mapping[str, Conversation]
    """By command."""

    def replay(self, command: str, *options: str) -> Answer:
        return replay_in_directory(self.files, self.conversations[command], command, *options)


@dataclass(frozen=True)
class RecordedStep:
    step: Step
    began: float
    """Directly before the fault was caused."""
    during: Snapshot
    repaired: Snapshot | None = None
    """Only `why`, when the cluster is complete again. None if the next fault overlaps this one."""


@dataclass(frozen=True)
class RecordedSequence:
    cluster: Scenario
    steps: tuple[RecordedStep, ...]
    observations: Mapping[str, tuple[State, ...]]


def save_sequences(path: Path, *sequences: RecordedSequence) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(lzma.compress(json.dumps(encode(sequences)).encode(), filters=_COMPRESSION))


def load_sequences(path: Path) -> list[RecordedSequence]:
    return [decode(RecordedSequence, item) for item in json.loads(lzma.decompress(path.read_bytes()))]
