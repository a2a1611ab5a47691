"""Every option of corosync.conf, of every release, as data: the TOML files beside this one.

Each table is named by the option's path. `doc`, `kind` and `change` are required, the other keys are those of
`Option`; `also` lists further sections that have the same option.
"""

from __future__ import annotations

import difflib
import re
import tomllib
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Final, Literal

from corotui.conf.version import Version, parse_version

NumberType = Literal["u6", "u8", "u16", "u32", "i32", "u64"]
ApplyMethod = Literal["reload", "rolling", "stop", "none"]

NUMBER_RANGES: Final[dict[NumberType, tuple[int, int]]] = {
    "u6": (0, 63),
    "u8": (0, 0xFF),
    "u16": (0, 0xFFFF),
    "u32": (0, 0xFFFFFFFF),
    "i32": (-0x80000000, 0x7FFFFFFF),
    "u64": (0, 0xFFFFFFFFFFFFFFFF),
}
"""The smallest and the largest number of each type."""

APPLY_METHODS: dict[ApplyMethod, str] = {
    "reload": "a reload",
    "rolling": "a restart of one node after the other",
    "stop": "a stop of all nodes at once",
    "none": "nothing",
}


_FIRST = Version(1)


@dataclass(frozen=True, slots=True)
class Option:
    """An option of corosync.conf."""

    key: str
    """Path in the file: sections and name joined by dots. X stands for a number ("ringX_addr"), NAME for a word."""
    kind: Literal["number", "choice", "text", "address", "path", "words"]
    """What kind of value it takes."""
    doc: str
    """What the option does, in one line."""
    change: ApplyMethod
    """What it takes until a change of the option holds."""
    since: Version = _FIRST
    """First release that reads the option."""
    until: Version | None = None
    """First release that does not read it any more, None if all later ones do."""
    gap: tuple[Version, Version] | None = None
    """Releases from the first version to before the second do not read the option, although earlier ones do: 2.4 was
    continued beside 3.0."""
    default: str = ""
    """Default as text, "" if there is none."""
    defaults: tuple[tuple[Version, str], ...] = ()
    """Later defaults: (first release, default), in rising order."""
    unit: str = ""
    """Unit of a number, such as "ms", or ""."""
    type: NumberType = "u32"
    """How corosync keeps a number; its parser refuses one that does not fit."""
    low: int | None = None
    """Smallest number that makes sense; that of the type if the table has none."""
    high: int | None = None
    """Largest number that makes sense; that of the type if the table has none."""
    zero_means: str = ""
    """What 0 means, where that is special."""
    values: tuple[str, ...] = ()
    """Values of a choice; for a number the words that may stand for one."""
    earlier: tuple[tuple[Version, tuple[str, ...]], ...] = ()
    """Other values of a choice in releases before one, the oldest first."""
    transports: tuple[str, ...] = ()
    """Transports with which the option has an effect, empty for all."""
    strict: bool = True
    """Whether corosync refuses other values."""
    required: bool = False
    """Whether its section needs it."""
    moves_since: Version | None = None
    """First release in which a change of this option of a link holds after two reloads, of which the first takes the
    link out and the second adds it again; None if that does not work."""

    @property
    def section(self) -> str:
        """The path of its section, "" at the top."""
        return self.key.rpartition(".")[0]

    @property
    def name(self) -> str:
        """The last part of the path."""
        return self.key.rpartition(".")[2]

    def is_known(self, release: Version) -> bool:
        """Whether that release reads the option."""
        if self.gap is not None and self.gap[0] <= release < self.gap[1]:
            return False
        return self.since <= release and (self.until is None or release < self.until)

    def default_in(self, release: Version) -> str:
        """The default of that release as text; "" if there is none."""
        return next((later for first, later in reversed(self.defaults) if release >= first), self.default)

    def values_in(self, release: Version) -> tuple[str, ...]:
        """The values of a choice in that release."""
        values = next((values for end, values in self.earlier if release < end), self.values)
        if self.key == "totem.transport" and release.has_only_knet:
            return ("knet",)
        is_refused = self.key in ("totem.crypto_cipher", "totem.crypto_hash") and release.enforces_encryption
        return values[1:] if is_refused else values  # "none" comes first

    def describe_values(self) -> str:
        """Which values may be written, as text for people."""
        if self.kind == "choice":
            return ", ".join(self.values)
        if self.kind == "number":
            return f"{self.low} to {self.high}"
        return {"address": "an address or a name", "path": "a path", "words": "words"}.get(self.kind, "text")

    def _defaults_json(self) -> dict[str, str]:
        defaults = {str(first): default for first, default in self.defaults}
        # Scripts know the defaults of 3.2 by the name of the development branch that became that release.
        if "3.2.0" in defaults:
            defaults["main"] = defaults["3.2.0"]
        return defaults

    def to_json(self) -> dict[str, object]:
        """All fields, releases as text."""
        return {
            "key": self.key,
            "doc": self.doc,
            "kind": self.kind,
            "values": list(self.values),
            "low": self.low,
            "high": self.high,
            "unit": self.unit,
            "zero": self.zero_means,
            "default": self.default,
            "defaults": self._defaults_json(),
            "since": None if self.since <= _FIRST else str(self.since),
            "until": None if self.until is None else str(self.until),
            "gap": None if self.gap is None else [str(end) for end in self.gap],
            "transports": list(self.transports),
            "change": self.change,
            "strict": self.strict,
            "required": self.required,
            "moves_with_link": None if self.moves_since is None else str(self.moves_since),
        }


def _load() -> tuple[Option, ...]:
    """All options, in the order of the files."""
    options = []
    for table in ("totem", "interface", "nodelist", "quorum", "logging", "system", "older"):
        for key, entry in tomllib.loads(Path(__file__).with_name(f"{table}.toml").read_text("utf-8")).items():
            sections = (*entry.pop("also", ()), key.rpartition(".")[0])
            fields = {name: _field(name, value) for name, value in entry.items()}
            if entry["kind"] == "number":
                low, high = NUMBER_RANGES[entry.get("type", "u32")]
                fields = {"low": low, "high": high, **fields}
            options += [Option(f"{section}.{key.rpartition('.')[2]}".strip("."), **fields) for section in sections]
    return tuple(options)


def _field(name: str, value: Any) -> Any:
    """A value of a table as `Option` has it."""
    if name in ("since", "until", "moves_since"):
        return parse_version(value)
    if name == "gap":
        return tuple(map(parse_version, value))
    if name in ("defaults", "earlier"):
        return tuple((parse_version(release), _field("", each)) for release, each in value)
    return tuple(value) if isinstance(value, list) else value


ALL: tuple[Option, ...] = _load()

_BY_KEY = {option.key: option for option in ALL}
_RING = re.compile(r"ring([0-9]+)_addr").fullmatch
_EXEC = re.compile(r"exec_[A-Za-z0-9_-]+").fullmatch
_INTERFACE = re.compile(r"totem\.interface\.[0-9]+\.(.+)").fullmatch
_NODE = re.compile(r"nodelist\.node\.[0-9]+\.(.+)").fullmatch
_SUBSYS = re.compile(r"logging\.(logger_subsys|logging_daemon)\.[^.]+\.(.+)").fullmatch

SECTIONS: frozenset[str] = frozenset(
    path for option in ALL for path in (option.section, option.section.rpartition(".")[0]) if path
)


@cache
def find(key: str) -> Option | None:
    """The option at a path of the file ("nodelist.node.ring1_addr"); None for what no release reads."""
    section, _, name = key.rpartition(".")
    if section == "nodelist.node" and _RING(name):
        name = "ringX_addr"
    elif section == "quorum.device.heuristics" and _EXEC(name):
        name = "exec_NAME"
    return _BY_KEY.get(f"{section}.{name}" if section else name)


def find_by_map_key(key: str) -> Option | None:
    """The option for a key of the daemon's map, which has the number of a link or the name of a subsystem in it."""
    if match := _INTERFACE(key):
        return find(f"totem.interface.{'member.memberaddr' if match[1].startswith('member.') else match[1]}")
    if match := _SUBSYS(key):
        return find(f"logging.{match[1]}.{match[2]}")
    if match := _NODE(key):
        return find(f"nodelist.node.{match[1]}")
    if key.startswith("uidgid."):  # "uidgid.config.uid.1000" -> "uidgid.uid"
        key = ".".join(key.split(".")[::2][:2])
    return find(key)


def options_in_section(section: str, release: Version) -> tuple[Option, ...]:
    """The options of a section that a release reads."""
    return tuple(option for option in ALL if option.section == section and option.is_known(release))


@lru_cache(maxsize=4096)
def find_by_name(name: str) -> tuple[Option, ...]:
    """Options by their path, by name ("token"), or all of a section ("quorum"); upper and lower case are equal."""
    exact = find(name) or find(name.lower()) or find(f"nodelist.node.{name.lower()}")
    if exact is not None:
        return (exact,)
    lowered = name.lower().rstrip(".")
    return tuple(option for option in ALL if option.name == lowered) or tuple(
        option for option in ALL if f".{lowered}." in f".{option.section}."
    )


def similar_names(name: str) -> tuple[str, ...]:
    """Names of options that are similar, the most similar first."""
    names = list(dict.fromkeys(option.name for option in ALL))
    return tuple(difflib.get_close_matches(name.lower().rpartition(".")[2], names, 3, 0.7))


@lru_cache(maxsize=4096)
def is_section_known(path: str, release: Version) -> bool:
    """Whether that release reads anything in a section of that path or below it."""
    return not path or any(f"{option.section}.".startswith(f"{path}.") and option.is_known(release) for option in ALL)


def explain(option: Option, release: Version) -> tuple[str, ...]:
    """Describes an option in a few lines."""
    lines = [option.key, f"  {option.doc}"]
    lines.append(f"  takes     {option.describe_values()}{' ' + option.unit if option.unit else ''}")
    if option.zero_means:
        lines.append(f"  0 means   {option.zero_means}")
    default = option.default_in(release)
    if option.required:
        lines.append("  required")
    elif default:
        lines.append(f"  default   {default}{f' {option.unit}' if option.unit and default.isdecimal() else ''}")
    if option.transports:
        lines.append(f"  only with {', '.join(option.transports)}")
    lines.append(f"  a change needs {APPLY_METHODS[option.change]}")
    lines.append(f"  releases  {_releases(option)}")
    if not option.is_known(release):
        lines.append(f"  corosync {release} does not read it")
    if not option.strict:
        lines.append("  corosync does not check it: another value is accepted and has no effect")
    return tuple(lines)


def _releases(option: Option) -> str:
    first = "all" if option.since <= _FIRST else f"from {option.since}"
    if option.gap is not None:
        return f"{first} to before {option.gap[0]}, and from {option.gap[1]}"
    if option.until is None:
        return first
    return f"before {option.until}" if first == "all" else f"{first}, before {option.until}"
