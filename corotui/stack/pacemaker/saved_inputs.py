"""Reads the inputs that Pacemaker's scheduler has saved. They hold passwords: never log or store them."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from io import BytesIO
from pathlib import PurePosixPath
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.text import parse_int
from corotui.logs.files.unpack import DAMAGE, ArchivePlace, FileWalk, OpenFile, SymbolicLink, WalkItem
from corotui.logs.limits import MAX_SAVED_ELEMENTS, InputLimitError
from corotui.patterns import regex
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.input_diff import date_of
from corotui.stack.pacemaker.query import OUTPUT_LIMIT
from corotui.stack.pacemaker.values import parse_xml

_NUMBERED = regex(r"(.*-)(\d{1,9})(\.bz2)")
_MAX_PRECEDING = 10
_MAX_UPDATES = 3  # changes of the configuration that follow each other too fast for a transition
_ARCHIVE_SUFFIXES = frozenset({".tar", ".tgz", ".tbz", ".tbz2", ".txz", ".tzst", ".zip"})


def input_name(path: str) -> str:
    """Return a name such as "pe-input-7"."""
    return PurePosixPath(path).name.removesuffix(".bz2")


def preceding_paths(path: str) -> list[str]:
    """Return the paths of the few inputs before one in its series, the latest first."""
    match = _NUMBERED.fullmatch(path)
    if match is None:
        return []
    numbers = range(int(match[2]))[::-1][:_MAX_PRECEDING]
    return [f"{match[1]}{number}{match[3]}" for number in numbers]


def directly_precedes(old: ET.Element, new: ET.Element) -> bool:
    """False for a file of another node, or from before a time in which another node or series had the inputs."""
    updates = (parse_int(new.get("epoch")) or 0) - (parse_int(old.get("epoch")) or 0)
    return old.get("dc-uuid") == new.get("dc-uuid") and date_of(old) <= date_of(new) and 0 <= updates <= _MAX_UPDATES


async def inputs_on_node(shell: Shell, path: str) -> list[ET.Element]:
    """Return the input at a path, or nothing if it cannot be read. Raises the errors of `Shell.run`."""
    line = command("cat", "--", path)
    result = await shell.run(line, privileged=True, timeout=15, limit=OUTPUT_LIMIT, purpose=Purpose.SECRET)
    items = FileWalk(lambda _: False).stream(BytesIO(result.stdout), ArchivePlace(path, PurePosixPath(path), 0.0))
    return [root for _, root in _parsed(items, {input_name(path)}, _Budget()) if root is not None]


def inputs_in_files(paths: Sequence[str], names: Collection[str]) -> dict[str, list[ET.Element | None]]:
    """Return the inputs with these names in files, directories and archives. Each node can have one of each name.

    None stands for a file that is damaged, or exceeds the limit for all inputs together.
    """
    walk = FileWalk(lambda path: input_name(path.name) in names or not _ARCHIVE_SUFFIXES.isdisjoint(path.suffixes))
    found: dict[str, list[ET.Element | None]] = {}
    budget = _Budget()
    for path in paths:
        for name, root in _parsed(walk.path(path), names, budget):
            found.setdefault(name, []).append(root)
    return found


@dataclass(slots=True)
class _Budget:
    """What may still be kept of all inputs together."""

    elements: int = MAX_SAVED_ELEMENTS
    attributes: int = 4 * MAX_SAVED_ELEMENTS
    size: int = 2 * OUTPUT_LIMIT

    def allows(self, data: bytes) -> bool:
        self.elements -= data.count(b"<") - data.count(b"</")
        self.attributes -= data.count(b"=")
        self.size -= len(data)
        return not self.is_spent

    @property
    def is_spent(self) -> bool:
        return min(self.elements, self.attributes, self.size) < 0


def _parsed(
    items: Iterable[WalkItem], names: Collection[str], budget: _Budget
) -> Iterator[tuple[str, ET.Element | None]]:
    with suppress(InputLimitError, *DAMAGE):
        for item in items:
            name = input_name(item.place.path.name)
            if name in names and not isinstance(item, SymbolicLink):
                yield name, _root(item, budget) if isinstance(item, OpenFile) and not budget.is_spent else None


def _root(file: OpenFile, budget: _Budget) -> ET.Element | None:
    try:
        data = file.read(OUTPUT_LIMIT)
    except DAMAGE:
        return None
    if not budget.allows(data):
        return None
    remember_secrets(data.decode(errors="replace"))
    return parse_xml(data)
