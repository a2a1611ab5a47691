"""The saved progress of a change on the nodes, from which another directory can take it over."""

import base64
import json
import zlib

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode, load_untrusted, raise_if_unbounded
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.record.journal import JournalEntry
from corotui.monitor.changes.record import RecordedChange
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.lock import RECORD_FOLDER
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_MAX_PACKED = 1 << 20  # bytes
_MAX_UNPACKED = 16 << 20
_READ = RemoteScript(f'head -c {_MAX_PACKED} {RECORD_FOLDER}/"$2.progress"\n', name="change-progress", reuse_shell=True)


@dataclass(frozen=True, slots=True)
class SavedProgress:
    """A copy of a run's rows in the journal."""

    revision: int
    nodes: tuple[str, ...]
    """The names in the cluster.toml of the directory that has saved the progress."""
    plan: str
    """The run's record as JSON."""
    entries: tuple[JournalEntry, ...]

    def pack(self) -> str:
        """Return the progress as one word. It is compressed, because a shell reads it byte by byte."""
        return base64.b64encode(zlib.compress(json.dumps(encode(self)).encode())).decode()

    @classmethod
    def unpack(cls, word: str) -> SavedProgress | None:
        """Reverse `pack`. None if the word is damaged."""
        try:
            reader = zlib.decompressobj()
            text = reader.decompress(base64.b64decode(word), _MAX_UNPACKED).decode()
            progress = decode(cls, load_untrusted(text))
            raise_if_unbounded(encode(progress))
        except ValueError, zlib.error:
            return None
        return progress if reader.eof else None


async def read_progress(shells: Shells, change: RecordedChange) -> list[SavedProgress]:
    """Return each node's copy, the current one first. Raises ValueError, with a clause, if they cannot be used here."""
    if not change.data_revision:
        raise ValueError("its recovery needs data that only that directory has")

    async def read(shell: Shell) -> str:
        return (await _READ.run(shell, change.id, purpose=Purpose.POLL)).expect().text.strip()

    copies = []
    for node, line in (await on_nodes(shells, read)).ok.items():
        name, _, word = line.rpartition(" ")
        progress = SavedProgress.unpack(word)
        if progress is None:
            continue
        if name != node or set(progress.nodes) != set(shells.by_node):
            names = format_list(progress.nodes, most=MAX_NAMES)
            raise ValueError(f"the cluster.toml of that directory names the nodes differently ({names})")
        copies.append(progress)
    copies.sort(key=lambda progress: -progress.revision)
    if not copies or copies[0].revision < change.data_revision:
        raise ValueError("no reachable node has its current progress")
    return copies
