"""The options of corosync.conf in all releases, loaded from the TOML files in this package.

Each table is named after the option's path, and its keys are the fields of `Option`. `doc`, `kind` and `change` are
required. `also` lists other sections that have the same option.
"""

import difflib
import tomllib
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Final, Literal

from corotui.classes import dataclass
from corotui.conf.version import Version, parse_version
from corotui.patterns import regex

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
"""The minimum and maximum value of each numeric type."""

APPLY_METHODS: dict[ApplyMethod, str] = {
    "reload": "a reload",
    "rolling": "a rolling restart",
    "stop": "a full cluster stop",
    "none": "no reload or restart",
}


_FIRST = Version(1)


@dataclass(frozen=True, slots=True)
class Option:
    """An option of corosync.conf."""

    key: str
    """The dotted path of the option. X stands for a number ("ringX_addr"), and NAME for any name."""
    kind: Literal["number", "choice", "text", "address", "path", "words"]
    """The kind of value that the option takes, such as a number or a choice."""
    doc: str
    """A one-line description of the option."""
    change: ApplyMethod
    """How a change of the option takes effect."""
    since: Version = _FIRST
    """The first corosync release that reads the option."""
    until: Version | None = None
    """The first corosync release that no longer reads the option, or None if the option is still supported."""
    gap: tuple[Version, Version] | None = None
    """A range of releases (end excluded) that ignore the option, although earlier and later releases read it.

    Such gaps exist because 2.4 was maintained in parallel with 3.0.
    """
    default: str = ""
    """The option's default value as text, or "" if there is no default."""
    defaults: tuple[tuple[Version, str], ...] = ()
    """The option's default values in later releases, as (first release, default) pairs, oldest first."""
    unit: str = ""
    """The unit of a numeric option, such as "ms", or "" if there is no unit."""
    type: NumberType = "u32"
    """The type in which corosync stores a number. The parser rejects a value that does not fit."""
    low: int | None = None
    """The smallest sensible value of a numeric option. Defaults to the minimum of the option's type."""
    high: int | None = None
    """The largest sensible value of a numeric option. Defaults to the maximum of the option's type."""
    zero_means: str = ""
    """What the value 0 means for this option, or "" if 0 has no special meaning."""
    values: tuple[str, ...] = ()
    """The allowed values if the option is a choice, or the symbolic names that a numeric option accepts."""
    earlier: tuple[tuple[Version, tuple[str, ...]], ...] = ()
    """The allowed values in older releases, oldest first.

    Each pair holds the release that changed the values, and the values that were allowed before it.
    """
    transports: tuple[str, ...] = ()
    """The transports that use the option. Empty if all transports use it."""
    strict: bool = True
    """True if corosync rejects invalid values of the option."""
    required: bool = False
    """True if the option is mandatory in its section."""
    moves_since: Version | None = None
    """The first release in which this link option can be changed by two reloads, or None.

    The first reload removes the link, and the second reload adds it again.
    """

    @property
    def section(self) -> str:
        """The path of the option's section, or "" at the top level."""
        return self.key.rpartition(".")[0]

    @property
    def name(self) -> str:
        """The option's name, which is the last component of its dotted path."""
        return self.key.rpartition(".")[2]

    def is_known(self, release: Version) -> bool:
        """True if the given corosync release reads the option."""
        if self.gap is not None and self.gap[0] <= release < self.gap[1]:
            return False
        return self.since <= release and (self.until is None or release < self.until)

    def default_in(self, release: Version) -> str:
        """Return the option's default in the given corosync release as text, or "" if there is no default."""
        return next((later for first, later in reversed(self.defaults) if release >= first), self.default)

    def values_in(self, release: Version) -> tuple[str, ...]:
        """Return the values that the given corosync release allows for the option."""
        values = next((values for end, values in self.earlier if release < end), self.values)
        if self.key == "totem.transport" and release.has_only_knet:
            return ("knet",)
        is_refused = self.key in ("totem.crypto_cipher", "totem.crypto_hash") and release.enforces_encryption
        return values[1:] if is_refused else values  # "none" comes first

    def describe_values(self) -> str:
        """Return a human-readable description of the option's valid values."""
        if self.kind == "choice":
            return ", ".join(self.values)
        if self.kind == "number":
            return f"{self.low} to {self.high}"
        descriptions = {"address": "an IP address or host name", "path": "a path", "words": "a list of words"}
        return descriptions.get(self.kind, "text")

    def to_json(self) -> dict[str, object]:
        """Return the option as a JSON object, with corosync releases as strings."""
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
            "defaults": {str(first): default for first, default in self.defaults},
            "since": None if self.since <= _FIRST else str(self.since),
            "until": None if self.until is None else str(self.until),
            "gap": None if self.gap is None else [str(end) for end in self.gap],
            "transports": list(self.transports),
            "change": self.change,
            "strict": self.strict,
            "required": self.required,
            "moves_with_link": None if self.moves_since is None else str(self.moves_since),
        }


@cache
def all_options() -> tuple[Option, ...]:
    """Load the definitions of all corosync.conf options from the TOML files, in file order."""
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
    """Convert a TOML value to the type of the `Option` field."""
    if name in ("since", "until", "moves_since"):
        return parse_version(value)
    if name == "gap":
        return tuple(map(parse_version, value))
    if name in ("defaults", "earlier"):
        return tuple((parse_version(release), _field("", item)) for release, item in value)
    return tuple(value) if isinstance(value, list) else value


_RING = regex(r"ring([0-9]+)_addr")
_EXEC = regex(r"exec_[A-Za-z0-9_-]+")
_INTERFACE = regex(r"totem\.interface\.[0-9]+\.(.+)")
_NODE = regex(r"nodelist\.node\.[0-9]+\.(.+)")
_SUBSYS = regex(r"logging\.(logger_subsys|logging_daemon)\.[^.]+\.(.+)")


@cache
def all_sections() -> frozenset[str]:
    """Return the paths of the sections that any release knows."""
    sections = {option.section for option in all_options()}
    parents = {path.rpartition(".")[0] for path in sections}
    return frozenset(filter(None, sections | parents))


@cache
def _by_key() -> dict[str, Option]:
    return {option.key: option for option in all_options()}


@cache
def find(key: str) -> Option | None:
    """Return the option at a path such as "nodelist.node.ring1_addr", or None if no release has it."""
    section, _, name = key.rpartition(".")
    if section == "nodelist.node" and _RING.fullmatch(name):
        name = "ringX_addr"
    elif section == "quorum.device.heuristics" and _EXEC.fullmatch(name):
        name = "exec_NAME"
    return _by_key().get(f"{section}.{name}" if section else name)


def find_by_map_key(key: str) -> Option | None:
    """Return the option for a cmap key, which may include a link number or a subsystem name."""
    if match := _INTERFACE.fullmatch(key):
        return find(f"totem.interface.{'member.memberaddr' if match[1].startswith('member.') else match[1]}")
    if match := _SUBSYS.fullmatch(key):
        return find(f"logging.{match[1]}.{match[2]}")
    if match := _NODE.fullmatch(key):
        return find(f"nodelist.node.{match[1]}")
    if key.startswith("uidgid."):  # "uidgid.config.uid.1000" -> "uidgid.uid"
        key = ".".join(key.split(".")[::2][:2])
    return find(key)


@lru_cache(maxsize=256)
def options_in_section(section: str, release: Version) -> tuple[Option, ...]:
    """Return the options that the given corosync release reads in a section."""
    return tuple(option for option in all_options() if option.section == section and option.is_known(release))


@lru_cache(maxsize=4096)
def find_by_name(name: str) -> tuple[Option, ...]:
    """Find options by path, by name ("token") or by section ("quorum"), ignoring case."""
    exact = find(name) or find(name.lower()) or find(f"nodelist.node.{name.lower()}")
    if exact is not None:
        return (exact,)
    lowered = name.lower().rstrip(".")
    return tuple(option for option in all_options() if option.name == lowered) or tuple(
        option for option in all_options() if f".{lowered}." in f".{option.section}."
    )


def similar_names(name: str) -> tuple[str, ...]:
    """Return similar option names, best match first."""
    names = list(dict.fromkeys(option.name for option in all_options()))
    return tuple(difflib.get_close_matches(name.lower().rpartition(".")[2], names, 3, 0.7))


@lru_cache(maxsize=4096)
def is_section_known(path: str, release: Version) -> bool:
    """True if the given corosync release reads any option in the section or its subsections."""
    return not path or any(
        f"{option.section}.".startswith(f"{path}.") and option.is_known(release) for option in all_options()
    )


def explain(option: Option, release: Version) -> tuple[str, ...]:
    """Return the lines that describe an option."""
    lines = [option.key, f"  {option.doc}"]
    lines.append(f"  values    {option.describe_values()}{' ' + option.unit if option.unit else ''}")
    if option.zero_means:
        lines.append(f"  0 means   {option.zero_means}")
    default = option.default_in(release)
    if option.required:
        lines.append("  required")
    elif default:
        lines.append(f"  default   {default}{f' {option.unit}' if option.unit and default.isdecimal() else ''}")
    if option.transports:
        lines.append(f"  transport {', '.join(option.transports)}")
    lines.append(f"  change    needs {APPLY_METHODS[option.change]}")
    lines.append(f"  releases  {_releases(option)}")
    if not option.is_known(release):
        lines.append(f"  corosync {release} ignores this option")
    if not option.strict:
        lines.append("  corosync does not validate this option, so an invalid value is accepted and has no effect")
    return tuple(lines)


def _releases(option: Option) -> str:
    if option.gap is not None:
        start = "" if option.since <= _FIRST else f"from {option.since} "
        return f"{start}until {option.gap[0]} (exclusive), and from {option.gap[1]}"
    if option.since <= _FIRST:
        return "all" if option.until is None else f"before {option.until}"
    return f"from {option.since}" if option.until is None else f"from {option.since} until {option.until} (exclusive)"
