"""The replies of the real Proxmox VE to `doctor`, in the situations of `tests.bench.proxmox_recovery`."""

import json
import lzma
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from corotui.cluster.dataclass_json import decode, encode
from tests.support.cases.replies import Answer, Conversation, NodeReply, record, replay

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "proxmox"


@dataclass(frozen=True)
class RecordedSituation:
    files: Mapping[str, str]
    """The cluster directory."""
    conversation: Conversation


def record_situation(directory: Path, path: Path) -> None:
    files = {name: (directory / name).read_text() for name in ("cluster.toml", "corosync.conf")}
    _, conversation = record("doctor", directory, "--json")
    path.parent.mkdir(parents=True, exist_ok=True)
    text = json.dumps(encode(RecordedSituation(files, conversation))).replace(str(directory), directory.name)
    path.write_bytes(lzma.compress(re.sub(r"/[\w./-]*/practice_key", "practice_key", text).encode()))


def replay_situation(
    name: str, directory: Path, *options: str, edit: Callable[[NodeReply], NodeReply] = replace
) -> Answer:
    """Run `doctor` on a recording, in an empty folder. `edit` can alter each reply."""
    situation = decode(RecordedSituation, json.loads(lzma.decompress((RECORDINGS / f"{name}.json.xz").read_bytes())))
    for file, content in situation.files.items():
        (directory / file).write_text(content)
    conversation = replace(situation.conversation, replies=tuple(map(edit, situation.conversation.replies)))
    return replay(conversation, "doctor", directory, *options)
