"""The flat map of typed values that corosync builds from its configuration (exec/coroparse.c, exec/icmap.c).

The daemon stops at the first line that it rejects. This loader continues, and recovers so that one problem causes as
few errors as possible.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from corotui.conf import options
from corotui.conf.constants import MAX_CMAP_KEY
from corotui.conf.options import NUMBER_RANGES, NumberType, Option
from corotui.conf.syntax import PROBLEM_CODES, ConfLine, child_path, to_display
from corotui.conf.version import Version
from corotui.patterns import regex

_KEY = regex(r"[A-Za-z0-9._/:-]{3,255}")
_NUMBER = regex(r"[ \t\n\v\f\r]*([+-]?[0-9]{1,400})")
_LEADING = regex(r"[ \t\n\v\f\r]*([+-]?[0-9]{1,18})")

# Exit codes that a shell reports for a process killed by a signal: 128 plus the signal number.
SIGABRT_EXIT: Final = 134
SIGFPE_EXIT: Final = 136
SIGSEGV_EXIT: Final = 139

_INVALID_ID: Final = 0xFFFFFFFF
"""A uid or gid of -1, which the parser treats as a failed lookup."""


class CmapEntry(NamedTuple):
    """A value in the cmap, with the line of corosync.conf that set the value."""

    value: str | int
    """The value, as an int if corosync stores it as a number."""
    line: int


class DaemonError(NamedTuple):
    """An error that makes the daemon exit."""

    code: str
    """The diagnostic code."""
    text: str
    """The error message that corosync prints."""
    line: int
    """The line of corosync.conf that causes the error, or 0 if no single line does."""
    exit_code: int = 8

    @property
    def is_crash(self) -> bool:
        """True if the daemon is killed by a signal."""
        return self.exit_code > 128


class Cmap:
    """The cmap that corosync builds from one corosync.conf, and the errors that occurred while loading the file."""

    __slots__ = ("duplicates", "entries", "errors", "node_count")

    def __init__(self, running: Mapping[str, str] = frozendict()) -> None:
        """Create a cmap. `running` holds initial values, as text, from the cmap of a running daemon."""
        self.entries = {key: CmapEntry(value, 0) for key, value in running.items()}
        """The values by full cmap key. If a key is set more than once, the last value is kept."""
        self.errors: list[DaemonError] = []
        """The errors, in the order in which corosync finds them. corosync itself reports only the first error."""
        self.duplicates: list[tuple[str, int, int]] = []
        """The cmap keys that were set twice, as (key, line of the overwritten value, line of the effective value)."""
        self.node_count = 0
        """Number of nodes in the nodelist."""

    def text(self, key: str) -> str | None:
        """Return the string value of a cmap key, or None if the key is missing or holds a number."""
        entry = self.entries.get(key)
        return entry.value if entry is not None and isinstance(entry.value, str) else None

    def number(self, key: str, default: int = 0) -> int:
        """Return the numeric value of a cmap key.

        Like corosync, use `default` if the key is missing or holds a string.
        """
        entry = self.entries.get(key)
        return entry.value if entry is not None and isinstance(entry.value, int) else default

    def line(self, *keys: str) -> int:
        """Return the line number of the first cmap key in `keys` that is set, or 0 if none of them is set."""
        return next((self.entries[key].line for key in keys if key in self.entries), 0)


def parse_integer(text: str, type_: NumberType = "u32") -> int | None:
    """Parse a number like strtoll with a range check, or return None. u64 follows strtoull, so -1 is 2^64-1."""
    match = _NUMBER.fullmatch(text)
    if match is None:
        return None
    value = int(match[1])
    low, high = NUMBER_RANGES[type_]
    if type_ == "u64" and -high <= value < 0:
        return value + high + 1
    return value if low <= value <= high else None


def is_ignored_cipher(name: str, release: Version) -> bool:
    """True for a cipher name that corosync accepts, but does not use.

    Since 3.2, the parser takes the valid names from kronosnet 1.34 or later (exec/util.c). `totem_get_crypto` in
    exec/totemconfig.c still knows only the short names, and keeps its default for any other.
    """
    return release >= Version(3, 2) and name in ("aes-128-cbc", "aes-192-cbc", "aes-256-cbc")


def leading_integer(text: str) -> int:
    """Parse the leading digits like C's atoi, or return 0 if there are none. Never raises."""
    match = _LEADING.match(text)
    return int(match[1]) if match else 0


# Sections with special storage rules.
_NODE: Final = "nodelist.node"
_INTERFACE: Final = "totem.interface"
_MEMBER: Final = "totem.interface.member"
_SUBSYS: Final = "logging.logger_subsys"
_DAEMON: Final = "logging.logging_daemon"
_UIDGID: Final = "uidgid"
_DEFERRED_SECTIONS = (_INTERFACE, _SUBSYS, _DAEMON)
"""Sections whose options corosync stores only at the closing brace.

Their cmap keys include the link number or name, which is itself an option of the section.
"""
_SINGLE_POINTERS = frozenset({"knet_transport", "subsys", "name"})
"""Options that corosync's parser keeps in individual variables until their section closes.

It keeps members and logging options in a list instead.
"""
REPEATABLE_SECTIONS_V1: Final = ("service", "uidgid")
"""Sections that may be repeated in 1.x. For all other sections, 1.x reads only the first occurrence."""

# Choices that the parser validates, with their names in its messages. `verdict` covers the other choices.
_CHOICES = {
    "totem.ip_version": "ip_version type",
    "totem.crypto_type": "crypto type",
    "totem.crypto_cipher": "cipher type",
    "totem.crypto_hash": "hash type",
    "totem.crypto_model": "crypto model",
    "totem.knet_compression_model": "compression model",
    "qb.ipc_type": "qb ipc_type",
    "system.qb_ipc_type": "system.qb_ipc_type",
    "system.sched_rr": "system.sched_rr value",
    "system.move_to_root_cgroup": "system.move_to_root_cgroup",
    "system.allow_knet_handle_fallback": "system.allow_knet_handle_fallback",
}
FULL_PATH_SINCE = Version(3, 1, 10)
"""The first release whose parser identifies a section by its full path.

Earlier releases apply a section's rules to an unknown nested section too, including its closing brace.
"""


def load_map(lines: Iterable[ConfLine], release: Version) -> Cmap:
    """Return the cmap that the given corosync release builds from the lines of corosync.conf."""
    loader = _Loader(release)
    number = 0
    for line in lines:
        number = line.number
        if line.problem:
            loader.refuse(PROBLEM_CODES[line.problem], line.problem, number)
        if line.kind == "item":
            loader.add_option(line)
        elif line.kind == "open" and not (line.problem and line.value.endswith("}")):
            loader.open_section(line)
        elif line.kind == "close":
            loader.close_section(line)
    if loader.stack:
        loader.refuse("brace-missing", "Missing closing brace", number)
    return loader.cmap


class _Loader:
    """Builds a cmap line by line.

    `path` is the path of the current section. `rules` is the path of the section whose storage rules apply, or "".
    """

    def __init__(self, release: Version) -> None:
        self.release = release
        self.cmap = Cmap()
        self.path = ""
        self.rules = ""
        self.stack: list[tuple[str, str]] = []
        self.deferred: list[tuple[str, str | int, int]] = []  # name, value and line of each deferred option
        self.node_has_address = False
        self.members = 0
        self.opened: set[str] = set()
        self.has_interface = False
        self.freed: set[str] = set()  # deferred options that the daemon has freed and will free again

    def refuse(self, code: str, text: str, line: int) -> None:
        """Record an error that makes the daemon exit."""
        self.cmap.errors.append(DaemonError(code, text, line))

    def crash(self, line: int, *, is_double_free: bool = False) -> None:
        """Record an error that crashes corosync's parser."""
        if is_double_free:
            self.cmap.errors.append(DaemonError("crash", "free(): double free detected", line, SIGABRT_EXIT))
        else:
            self.cmap.errors.append(DaemonError("crash", "Segmentation fault", line, SIGSEGV_EXIT))

    def open_section(self, line: ConfLine) -> None:
        """Start a section when the parser reads its opening brace."""
        name = line.key
        if self.release.grammar > 1:
            if len(self.path) + len(name) + 1 >= MAX_CMAP_KEY:
                self.refuse("path-too-long", "Start of section makes total cmap path too long", line.number)
        elif not self.stack:
            is_repeated = name in self.opened and name not in REPEATABLE_SECTIONS_V1
            self.opened.add(name)
            name += "+" if is_repeated else ""  # rename the section so that it is ignored
        self.stack.append((self.path, self.rules))
        self.path = child_path(self.path, name)
        if self.path == "nodelist":
            self.cmap.node_count = 0
        if self.path in (_MEMBER, *_DEFERRED_SECTIONS, *((_NODE, _UIDGID) if self.release.grammar > 1 else ())):
            self.rules = self.path
            if self.path != _MEMBER:
                self.deferred = []
                self.freed = set()
            self.has_interface |= self.path == _INTERFACE
            self.node_has_address = False
        elif self.release >= FULL_PATH_SINCE:
            if self.rules in (_UIDGID, _MEMBER):
                message = f"Subsections are not allowed within {self.rules} section"
                self.refuse("nested-refused", message, line.number)
            self.rules = ""

    def close_section(self, line: ConfLine) -> None:
        """Handle a closing brace, and store the deferred options of the section."""
        if not self.stack:
            self.refuse("brace-extra", "Unexpected closing brace", line.number)
            return
        if self.rules == _NODE:
            if self.release.grammar < 3 and not self.node_has_address:
                self.refuse("node-address-missing", "No ring0_addr specified for node", line.number)
            self.cmap.node_count += 1
        elif self.rules in _DEFERRED_SECTIONS:
            self._store_deferred(line.number)
        self.path, self.rules = self.stack.pop()

    def _store_deferred(self, number: int) -> None:
        """Store the options that corosync's parser holds back until their section closes.

        Before 3.1.10, the closing brace of a nested section also frees these options, and the next closing brace uses
        the freed memory.
        """
        if self.freed:
            self.crash(number, is_double_free=self.freed <= _SINGLE_POINTERS)
            return
        if self.path != self.rules and self.release.grammar > 1:
            self.freed = {name for name, _, _ in self.deferred if self._stays_referenced(name)}
        if self.rules == _INTERFACE:
            self._store_interface()
        else:
            self._store_logger(number)

    def _stays_referenced(self, name: str) -> bool:
        """True if corosync's parser keeps a dangling pointer to this option's value after freeing it."""
        return self.rules != _INTERFACE or name == "knet_transport" or name.startswith("member.")

    def add_option(self, line: ConfLine) -> None:
        """Store an option immediately, or defer it until its section closes."""
        name = line.key
        number = line.number
        if len(self.path) + len(name) + 1 >= MAX_CMAP_KEY and self.release.grammar > 1:
            self.refuse("path-too-long", "New key makes total cmap path too long", number)
            return
        if not name and self.release >= FULL_PATH_SINCE:
            self.refuse("name-refused", "Key name can't be empty", number)
            return
        section = self.rules or self.path
        key = f"{section}.{name}" if section else name
        value = self._typed(key, line)
        if value is None:
            return
        if self.rules == _UIDGID:
            self._add_identity(name, line)
        elif self.rules == _MEMBER:
            if name == "memberaddr" and not self.has_interface and Version(2) <= self.release < FULL_PATH_SINCE:
                self.crash(number)  # only an interface section initializes the list of members
            elif name == "memberaddr":
                self.deferred.append((f"member.{self.members}", value, number))
                self.members += 1
            elif self.release.grammar > 1:
                self.refuse("member-option", "Only memberaddr is allowed in member section", number)
        elif self.rules in (_SUBSYS, _DAEMON) or (self.rules == _INTERFACE and self._is_known(key)):
            self.deferred.append((name, value, number))
            self.freed -= {name} & _SINGLE_POINTERS
        elif self.rules == _NODE:
            self.node_has_address |= name == "ring0_addr"
            self._put(f"{_NODE}.{self.cmap.node_count}.{name}", value, number)
        else:
            self._put(key, value, number)

    def _is_known(self, key: str) -> bool:
        option = options.find(key)
        return option is not None and option.is_known(self.release)

    def _is_parsed(self, option: Option) -> bool:
        """True if corosync's parser validates the option.

        corosync 3 still validates some numeric options that it no longer uses.
        """
        if option.is_known(self.release):
            return True
        if self.release.grammar < 3 or option.kind != "number":
            return False
        if option.key.startswith("totem.rrp_"):
            return self.release < FULL_PATH_SINCE
        return option.key in ("totem.nodeid", "totem.threads")

    def _typed(self, key: str, line: ConfLine) -> str | int | None:
        """Convert a value to the type in which corosync stores it.

        An invalid value is recorded as an error. Return None for an invalid number.
        """
        text = line.value
        option = options.find(key)
        if option is None or not option.strict or (option.kind != "number" and key not in _CHOICES):
            return text
        if "." in line.key or not self._is_parsed(option):
            return text  # a dotted name sets a key in another section and bypasses validation
        if key == "totem.crypto_cipher" and is_ignored_cipher(text, self.release):
            return text
        if key in _CHOICES and text not in (values := option.values_in(self.release)):
            message = f"Invalid {_CHOICES[key]}"
            if key.startswith(("totem.crypto", "totem.knet")) and self.release >= Version(3, 0, 2):
                message += f". Should be {', '.join(values[:-1])} or {values[-1]}"
            self.refuse("choice", message, line.number)
        if option.kind != "number" or text in option.values:
            return text
        low, high = NUMBER_RANGES[option.type]
        if self.release.grammar == 1:
            return leading_integer(text) & high
        value = parse_integer(text, option.type)
        if value is None:
            shown = key if self.release.grammar >= 3 else line.key
            wanted = "unsigned integer" if option.type == "u64" else f"integer in range ({low}..{high})"
            message = f'Value of key "{shown}" is expected to be {wanted}, but "{to_display(text)}" was given'
            self.refuse("number", message, line.number)
        return value

    def _add_identity(self, kind: str, line: ConfLine) -> None:
        number = parse_integer(line.value)
        if kind not in ("uid", "gid"):
            self.refuse("uidgid-option", "uidgid: Only uid and gid are allowed items", line.number)
        elif number == _INVALID_ID and self.release.grammar > 1:
            self.refuse("identity", f"{number} is not a valid {kind}", line.number)
        elif number is not None:
            self._put(f"uidgid.config.{kind}.{number}", 1, line.number)

    def _store_interface(self) -> None:
        key = "linknumber" if self.release.grammar >= 3 else "ringnumber"
        link = next((value for name, value, _ in reversed(self.deferred) if name == key), 0)
        for name, value, line in self.deferred:
            if name != key:
                self._put(f"{_INTERFACE}.{link}.{name}", value, line)
        self.deferred = []
        self.members = 0

    def _store_logger(self, number: int) -> None:
        """Store a logger section. If an option is repeated, the first line wins, except for `subsys` and `name`."""
        names = {name: str(value) for name, value, _ in self.deferred}
        subsys = names.get("subsys")
        daemon = "corosync" if self.rules == _SUBSYS else names.get("name")
        if self.rules == _SUBSYS and subsys is None:
            self.refuse("subsys-missing", "No subsys key in logger_subsys directive", number)
        elif daemon is None:
            self.refuse("daemon-name-missing", "No name key in logging_daemon directive", number)
        else:
            if daemon != "corosync":
                base = f"{_DAEMON}.{daemon}"
            elif subsys is None:
                base = "logging"
            else:
                base = _SUBSYS
            base += "" if subsys is None else f".{subsys}"
            for name, value, line in reversed(self.deferred):
                if name in ("subsys", "name"):
                    value = names[name]
                    line = number
                if (name, daemon) != ("name", "corosync"):
                    self._put(f"{base}.{name}", value, line)
        self.deferred = []

    def _put(self, key: str, value: str | int, line: int) -> None:
        """Store a value in the cmap. An invalid cmap key is an error in corosync 3.x and is ignored in 2.x."""
        entries = self.cmap.entries
        if self.release.grammar > 1 and not _KEY.fullmatch(key):
            if self.release.grammar >= 3:
                message = f'Can\'t store key "{to_display(key)}" into icmap, returned error is CS_ERR_NAME_TOO_LONG'
                self.refuse("name-refused", message, line)
            return
        if key in entries:
            self.cmap.duplicates.append((key, entries[key].line, line))
        entries[key] = CmapEntry(value, line)
