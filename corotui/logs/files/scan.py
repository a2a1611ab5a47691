"""Keep the relevant lines of a log of any size.

Besides the lines with a key phrase, these are the first and last line of each host and boot, whatever they say. They
show which period the log covers, and when a node went silent.
"""

from collections import deque
from collections.abc import Iterator
from functools import cache
from itertools import islice

from corotui.logs import limits
from corotui.logs.dating import CLUE_PHRASES
from corotui.logs.files.boots import BOOT_BURST, KERNEL_START, is_kernel_start
from corotui.logs.formats import MAX_LINE, ParsedLine, boot_marker, parse_journal_header, parse_line
from corotui.logs.messages.patterns import AGENT_ERROR_PHRASE
from corotui.logs.parser import PROGRAMS, can_log_events
from corotui.logs.phrase_search import PhraseSearch
from corotui.logs.text_input import TextBlock, decode_line
from corotui.logs.timestamps import Stamp
from corotui.patterns import regex

_SECTION = b"#==[ "  # begins each file and command output of a supportconfig
_STRUCTURE = ("-- Boot ", "-- Reboot --", "-- Logs begin at", "-- Journal begins at", KERNEL_START, _SECTION.decode())
_STACK_LINE = regex(
    r"\b(?:corosync|pacemaker[\w-]{0,20}|crmd|pengine|stonith-ng|sbd|pve-ha-[lc]rm):? {0,20}\[[0-9]{1,10}\]"
    r"|\[(?:TOTEM|QUORUM|KNET) {0,2}\]"
)
"""Text that only a line of the cluster stack contains."""
_MAX_PROBED = 300
"""The most lines that are tried when looking for the nearest log line."""
_MAX_BURST_LINES = 3000
_MAX_HOSTS = 64


@cache
def key_phrase_search(phrases: tuple[str, ...]) -> PhraseSearch:
    """Return the search that `LogScanner` needs to keep the lines with these phrases."""
    return PhraseSearch((*phrases, *_STRUCTURE, *CLUE_PHRASES))


class LogScanner:
    """Collects the relevant lines of one file."""

    def __init__(self, search: PhraseSearch) -> None:
        self.lines: deque[ParsedLine] = deque()
        self.characters = 0
        self.is_truncated = False
        """True if the oldest lines were dropped."""
        self.journal_end: Stamp | None = None
        """The date in the header that older versions of journalctl print."""
        self.first_unread: int | None = None
        """The number of the first line of the cluster stack that has a key phrase, but an unknown format."""
        self._search = search
        self._hosts: dict[str, None] = {}
        self._section = 0
        self._boot: str | None = None  # a marker whose next line is still to come

    @property
    def has_sections(self) -> bool:
        """True for a file of supportconfig, in which logs alternate with other text."""
        return self._section > 0

    def feed(self, block: TextBlock) -> bytes:
        """Scan the next block of the file, and return the distinct messages that were kept."""
        lines = _BlockLines(block.data)
        markers: dict[int, str] = {}
        for start in self._search.line_starts(block.data):
            if (line := lines.keep(start)) is None:
                markers[start] = lines.text(start)
            elif is_kernel_start(line):
                lines.keep_burst_before(start, line)
            elif AGENT_ERROR_PHRASE in line.text and not can_log_events(line.program):
                del lines.kept[start]  # the errors of a database could displace the cluster's lines
        for start, text in markers.items():
            if boot_marker(text) is not None:
                lines.keep_neighbors(start)
        lines.keep_neighbors(0)
        lines.keep_neighbors(len(block.data))
        self._keep_ends_of_hosts(lines)
        self._append(block, lines.kept, markers)
        return "\n".join({line.text for line in lines.kept.values()}).encode("utf-8", "replace")

    def drop_oldest(self) -> None:
        """Forget the first line, to make room for later ones."""
        self.characters -= len(self.lines.popleft().text)
        self.is_truncated = True

    def _keep_ends_of_hosts(self, lines: _BlockLines) -> None:
        self._hosts |= dict.fromkeys(line.host for line in lines.kept.values() if line.host)
        if len(self._hosts) > 1:
            self._hosts = dict.fromkeys(islice(self._hosts, _MAX_HOSTS))
            for host in self._hosts:
                lines.keep_last_of(host)

    def _append(self, block: TextBlock, kept: dict[int, ParsedLine], markers: dict[int, str]) -> None:
        number = block.number
        counted = 0
        for start in sorted((*kept, *markers)):
            number += block.step * block.data.count(b"\n", counted, start)
            counted = start
            if start in markers:
                self._note_marker(markers[start], number)
                continue
            line = kept[start]
            if line.program not in PROGRAMS and _STACK_LINE.match(line.text):  # the tag is that of a forwarder
                self._note_unread(line.text, number)
            line.number = number
            line.section = self._section
            line.boot = self._boot
            self._boot = None
            self.lines.append(line)
            self.characters += len(line.text)
        while len(self.lines) > limits.MAX_KEPT_LINES or self.characters > limits.MAX_KEPT_TEXT:
            self.drop_oldest()

    def _note_marker(self, text: str, number: int) -> None:
        if text.startswith(_SECTION.decode()):
            self._section += 1
            self._boot = None
        elif (boot := boot_marker(text)) is not None:
            self._boot = boot
        else:
            self.journal_end = parse_journal_header(text) or self.journal_end
            self._note_unread(text, number)

    def _note_unread(self, text: str, number: int) -> None:
        if self.first_unread is None and _STACK_LINE.search(text):
            self.first_unread = number


class _BlockLines:
    """The lines of a block, addressed by the position at which they start."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.kept: dict[int, ParsedLine] = {}

    def text(self, start: int) -> str:
        end = self._data.find(b"\n", start)
        return decode_line(self._data[start:end])[:MAX_LINE]

    def keep(self, start: int) -> ParsedLine | None:
        line = self._parse(start)
        if line is not None:
            self.kept[start] = line
        return line

    def keep_neighbors(self, position: int) -> None:
        """Keep the nearest log line before a position, and the nearest from that position on."""
        for starts in (self._starts_before(position), self._starts_from(position)):
            for start in islice(starts, _MAX_PROBED):
                if self.keep(start):
                    break

    def keep_burst_before(self, position: int, kernel_start: ParsedLine) -> None:
        """Keep the first line of a boot and the last of the boot before. syslog has other lines before the kernel's."""
        first = position
        for start in islice(self._starts_before(position), _MAX_BURST_LINES):
            line = self._parse(start)
            if line is None or line.host != kernel_start.host:
                continue
            if abs(kernel_start.stamp.wall(2000) - line.stamp.wall(2000)) > BOOT_BURST:
                self.kept[start] = line
                break
            first = start
        self.keep(first)

    def keep_last_of(self, host: str) -> None:
        name = f" {host} ".encode()
        end = len(self._data)
        for _ in range(_MAX_PROBED):
            if (found := self._data.rfind(name, 0, end)) < 0:
                return
            end = self._data.rfind(b"\n", 0, found) + 1
            if (line := self._parse(end)) and line.host == host:
                self.kept[end] = line
                return

    def _parse(self, start: int) -> ParsedLine | None:
        return self.kept.get(start) or parse_line(self.text(start))

    def _starts_before(self, position: int) -> Iterator[int]:
        while position > 0:
            position = self._data.rfind(b"\n", 0, position - 1) + 1
            yield position

    def _starts_from(self, position: int) -> Iterator[int]:
        while position < len(self._data):
            yield position
            position = self._data.find(b"\n", position) + 1
