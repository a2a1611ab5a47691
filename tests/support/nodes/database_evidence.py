"""Collect evidence about the database of a practice cluster without corotui and without SSH."""

import json
import re
import subprocess
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread
from typing import Self

from corotui.practice import PracticeCluster, nspawn
from corotui.practice.lifecycle import load_running
from corotui.practice.postgresql import virtual_address
from corotui.practice.write_client import DatabaseSession

_PAUSE = 0.5  # seconds between two samples
_UNIT_STOPPING = "de5b426a63be47a7b6ac3eaac82e2f6f"  # SD_MESSAGE_UNIT_STOPPING in systemd's sd-messages.h
_RESULT = re.compile(r"Result of (?:monitor|probe) operation for pgsqld on \S+: (.*)")
_ROLE_RESULT = re.compile(r"Result of (promote|demote) operation for pgsqld on \S+: (.*)")
_NODE_LOST = "Failed to receive the leave message"


@dataclass(frozen=True, slots=True)
class DatabaseSample:
    """The nodes that accept writes, and the nodes that have the virtual IP, at one time."""

    at: float
    primaries: tuple[str, ...]
    holders: tuple[str, ...]

    @property
    def is_up(self) -> bool:
        return bool(set(self.primaries) & set(self.holders))

    @property
    def is_active_twice(self) -> bool:
        return len(self.primaries) > 1 or len(self.holders) > 1


class DatabaseSampler:
    """Takes samples in a thread while the context is open."""

    def __init__(self, practice: PracticeCluster) -> None:
        self._practice = practice
        self._record = load_running(practice.name)
        self._stop = Event()
        self._thread = Thread(target=self._run)
        self.samples = [self._sample()]

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        was_sampling = self._thread.is_alive()
        self._stop.set()
        self._thread.join()
        assert was_sampling, "the sampler has crashed"

    def _run(self) -> None:
        while not self._stop.wait(_PAUSE):
            self.samples.append(self._sample())

    def _sample(self) -> DatabaseSample:
        running = [node.name for node in self._practice.nodes if nspawn.is_running(self._record, node.name)]
        primaries = [node for node in running if self._is_primary(node)]
        holders = [node for node in running if self._has_address(node)]
        # The nodes are queried in turn. A second pass distinguishes a handover from an overlap.
        if len(primaries) > 1:
            primaries = [node for node in primaries if self._is_primary(node)]
        if len(holders) > 1:
            holders = [node for node in holders if self._has_address(node)]
        return DatabaseSample(time.time(), tuple(primaries), tuple(holders))

    def _is_primary(self, node: str) -> bool:
        try:
            with closing(DatabaseSession(self._practice.node(node).host)) as session:
                return session.query("SELECT pg_is_in_recovery()") == [b"f"]
        except OSError:
            return False

    def _has_address(self, node: str) -> bool:
        namespace = self._record.resources_of(node).namespace
        return bool(_output(["ip", "-netns", namespace, "address", "show", "to", virtual_address(self._record)]))


def _output(words: Sequence[str]) -> str:
    return subprocess.run(words, capture_output=True, text=True, check=True, timeout=60).stdout


def _journal(practice: PracticeCluster, node: str, since: float, *matches: str) -> list[tuple[float, str]]:
    """Return the times and messages of a node's journal. It is read on the host, so the node may be powered off."""
    folder = Path(load_running(practice.name).resources_of(node).root, "var/log/journal")
    text = _output(["journalctl", f"--directory={folder}", "--output=json", "--all", *matches])
    entries = [json.loads(line) for line in text.splitlines()]
    messages = [(int(entry["__REALTIME_TIMESTAMP"]) / 1e6, str(entry["MESSAGE"])) for entry in entries]
    return [(at, message) for at, message in messages if at >= since]


def takedowns(practice: PracticeCluster, since: float) -> list[tuple[float, str]]:
    """Return when and where systemd began to stop Pacemaker, oldest first. A stop of corosync begins with that too."""
    found = []
    for node in practice.nodes:
        for at, _ in _journal(practice, node.name, since, f"MESSAGE_ID={_UNIT_STOPPING}", "UNIT=pacemaker.service"):
            found.append((at, node.name))
    return sorted(found)


def role_changes(practice: PracticeCluster, since: float) -> list[tuple[float, str, str]]:
    """Return the time, node and task of each successful promotion and of each demotion, oldest first."""
    found = []
    for node in practice.nodes:
        for at, message in _journal(practice, node.name, since, "SYSLOG_IDENTIFIER=pacemaker-controld"):
            result = _ROLE_RESULT.search(message)
            if result and (result[1] == "demote" or result[2].lower().startswith("ok")):
                found.append((at, node.name, result[1]))
    return sorted(found)


def first_failed_check(practice: PracticeCluster, node: str, since: float) -> float | None:
    """Return when a probe or monitor first found PostgreSQL broken on a node, or None."""
    for at, message in _journal(practice, node, since, "SYSLOG_IDENTIFIER=pacemaker-controld"):
        result = _RESULT.search(message)
        if result and re.search("not running|error|failed", result[1], re.IGNORECASE):
            return at
    return None


def first_lost_member(practice: PracticeCluster, since: float) -> float | None:
    """Return when corosync first reported a member that left without notice, or None."""
    times = []
    for node in practice.nodes:
        messages = _journal(practice, node.name, since, "SYSLOG_IDENTIFIER=corosync")
        times += [at for at, message in messages if _NODE_LOST in message]
    return min(times, default=None)
