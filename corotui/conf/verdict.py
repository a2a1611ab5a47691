"""Predict whether `corosync -t` and a real start accept a file on a given host, and the error if they do not.

The rules follow exec/logconfig.c, exec/totemconfig.c and exec/votequorum.c in 1.4, 2.4 and 3.x, as far as the daemon's
behavior is defined. The daemon stops at the first error. This module finds all errors, starting with that one.
"""

import itertools
from collections.abc import Container
from dataclasses import asdict, field
from functools import lru_cache
from posixpath import dirname
from typing import Final, Literal

from corotui.classes import dataclass
from corotui.conf import options
from corotui.conf.cmap import SIGABRT_EXIT, DaemonError, leading_integer, parse_integer
from corotui.conf.constants import AUTHKEY_PATH, CONF_DIR, DEFAULT_RELEASE, MAX_LINKS, MIN_KEY_SIZE
from corotui.conf.crashes import DEFAULT_MAX_MESSAGES, flow_control_crashes, nodelist_crashes
from corotui.conf.document import ConfNode, Document, nodes_in_map
from corotui.conf.effects import (
    default_port,
    effective_crypto,
    effective_ip_version,
    effective_timers,
    effective_transport,
    is_valid_tie_breaker,
)
from corotui.conf.host import Address, Host, Resolver, UnresolvedError, parse_address
from corotui.conf.syntax import ConfLine, to_display, to_latin1
from corotui.conf.version import Version
from corotui.patterns import regex

ERROR_PREFIX: Final = "parse error in config: "
"""The prefix of most errors that the daemon reports after parsing."""
NORMAL_EXIT_MESSAGE: Final = "Corosync Cluster Engine exiting normally"
_MAX_INLINE_KEY_SIZE = 4096  # bytes of totem.key in 3.x
_MAX_RINGS = 2  # in 1.x and 2.x
_MAX_SUBSYSTEMS = {1: 20, 2: 20, 3: 17}  # subsystems that a file can add, by grammar
_MAX_FRAME_V1 = 10_000  # bytes: FRAME_SIZE_MAX of 1.x
_SEND_QUEUE_V1 = 1 << 20  # bytes: MESSAGE_SIZE_MAX of 1.x
_MESSAGE_BUFFER = 512  # bytes for an error message of the parser
_SHORTER_HOLD_SINCE = Version(3, 0, 2)
_EVERY_NODEID_CHECKED_SINCE = Version(3, 1, 5)
_ZERO_PORT_IS_DEFAULT_SINCE = Version(3, 1)
_SUBSYS = regex(r"(logging\.logger_subsys\.[^.]+)\.subsys")
_INTERFACE = regex(r"totem\.interface\.([^.]+)\.(.+)")

# Choices that are validated after parsing, with the diagnostic code and the name in the daemon's message.
_LATE_CHOICES = {
    "totem.transport": ("transport", "transport type"),
    "totem.link_mode": ("link-mode", "Knet link mode"),
    "totem.rrp_mode": ("rrp-mode", "RRP mode"),
    "compatibility": ("compatibility", "compatibility option"),
}


@dataclass(frozen=True, slots=True)
class ConfVerdict:
    """The predicted result of running corosync with a file on a host."""

    test: int | None
    """The exit code of `corosync -t`, or None if the release has no -t option."""
    test_message: str
    """The output of `corosync -t`, or "" if the release has no -t option."""
    start: int | Literal["runs"]
    """The exit code with which the corosync daemon fails to start, or "runs" if the daemon starts."""
    start_message: str
    """The error message of a failed start, or "" if the start succeeds."""
    assumed: tuple[str, ...] = ()
    """The assumptions made about host facts that were not provided, each as a phrase without a final period."""

    def to_json(self) -> dict[str, object]:
        return asdict(self)


@dataclass(frozen=True, slots=True)
class PredictedErrors:
    """All errors that corosync would report for a configuration, in the order in which corosync finds them."""

    parse_errors: tuple[DaemonError, ...]
    """The errors that corosync reports while parsing the file."""
    test_errors: tuple[DaemonError, ...]
    """Errors after parsing that `corosync -t` also reports."""
    startup_errors: tuple[DaemonError, ...]
    """The errors that corosync reports only when the daemon starts, and that `corosync -t` does not detect."""
    assumed: tuple[str, ...]
    """The assumptions made about host facts that were not provided, as in `ConfVerdict.assumed`."""


def predict_verdict(
    document: Document, *, release: Version = DEFAULT_RELEASE, host: Host | None = None, path: str = "corosync.conf"
) -> ConfVerdict:
    """Predict whether corosync accepts the file on one host, and the first error if not. Never raises.

    `path` is the file name to use in the daemon's messages.
    """
    predicted = predict_errors(document, release, host)
    refused = next(iter((*predicted.parse_errors, *predicted.test_errors)), None)
    test: int | None = 0 if refused is None else refused.exit_code
    message = NORMAL_EXIT_MESSAGE if refused is None else refused.text
    if predicted.parse_errors and refused is not None and not refused.is_crash:
        place = f"{path}:{refused.line}: " if release.grammar >= 3 else ""
        message = f"parser error: {place}{message}"
    start: int | Literal["runs"] = "runs"
    start_message = ""
    if refused is not None:
        start = refused.exit_code
        start_message = message
    elif predicted.startup_errors:
        start = predicted.startup_errors[0].exit_code
        start_message = predicted.startup_errors[0].text
    if not release.has_config_test:
        return ConfVerdict(None, "", start, start_message, predicted.assumed)
    return ConfVerdict(test, message, start, start_message, predicted.assumed)


def predict_errors(document: Document, release: Version, host: Host | None = None) -> PredictedErrors:
    """Return all errors that the given corosync release would report, not only the first.

    If the host is unknown, the file is checked for the first node. If that finds no error, it is also checked for nodes
    that have a different set of links.
    """
    return _predict_for_any_host(document, release) if host is None else _predict(document, release, host)


@lru_cache(maxsize=8)  # one check needs the errors of a text several times
def _predict_for_any_host(document: Document, release: Version) -> PredictedErrors:
    return _predict(document, release, None)


def _predict(document: Document, release: Version, host: Host | None) -> PredictedErrors:
    daemon = _DaemonModel(document, release, host)
    # The position of the first node with each set of links.
    views = {tuple(node.addresses): node.position for node in reversed(daemon.nodes)} if host is None else {}
    daemon.test()
    for position in sorted(views.values())[1:]:
        if daemon.errors:
            break
        other = _DaemonModel(document, release, host, position)
        other.test()
        daemon = other if other.errors else daemon
    tested = daemon.errors
    daemon.errors = []
    daemon.start()
    assumed = tuple(dict.fromkeys(daemon.resolver.assumed))
    return PredictedErrors(tuple(daemon.cmap.errors), tuple(tested), tuple(daemon.errors), assumed)


@dataclass(slots=True)
class _Link:
    """A link (called a ring in 1.x and 2.x) as the daemon on the host sees it."""

    number: int
    line: int
    """The first line that configures the link."""
    bind: Address | None = None
    """The host's address on the link, or None if unknown."""
    mcast: Address | None = None
    """The configured multicast address, or None."""
    port: int = 0
    members: list[Address | None] = field(default_factory=list)
    """The addresses of the nodes on the link. An unknown address is None."""


class _DaemonModel:
    """Simulates one corosync release reading a file on one host, and records its errors."""

    def __init__(self, document: Document, release: Version, host: Host | None, position: int = 0) -> None:
        """Create the simulation. If the host is unknown, it is assumed to be the node at `position` in the nodelist."""
        self.position = position
        self.document = document
        self.release = release
        self.cmap = document.cmap(release)
        self.errors: list[DaemonError] = []
        self.resolver = Resolver(host)
        self.host = self.resolver.host
        self.transport = effective_transport(self.cmap, release)
        self.ip_version = effective_ip_version(self.cmap, release)
        self.nodes = nodes_in_map({key: to_display(str(entry.value)) for key, entry in self.cmap.entries.items()})
        self.links: dict[int, _Link] = {}

    def refuse(self, code: str, text: str, *keys: str, line: int = 0, exit_code: int = 8) -> None:
        """Record an error at the line of the first cmap key in `keys` that is set. If none is set, use `line`."""
        self.errors.append(DaemonError(code, text, self.cmap.line(*keys) or line, exit_code))

    def test(self) -> None:
        """Record the errors that `corosync -t` reports after parsing."""
        self._identities()
        self._logging()
        self._state_directory()
        self._choices()
        self._crypto()
        local = self._local_node()
        if local is None and self.release.grammar >= 3:
            code = "not-in-nodelist" if self.nodes else "nodelist-missing"
            self.refuse(code, "No valid name found for local host", "nodelist.node.0.ring0_addr")
            local = self.nodes[-1] if self.nodes else None  # the daemon continues with the last node it examined
        self._read_links(local)
        self._nodeids(local)
        if not self.links:
            self.refuse("no-links", "No interfaces defined", "nodelist.node.0.ring0_addr")
        for link in self.links.values():
            self._link(link)
        if self.cmap.number("totem.version") != 2:
            message = "This totem parser can only parse version 2 configurations."
            totem = self.document.sections("totem")
            self.refuse("version", message, "totem.version", line=totem[0].head.number if totem else 0)
        self._timers()
        self._link_set()
        if self.release.grammar == 1:
            self._frame_size_v1()

    def start(self) -> None:
        """Record the errors that occur only when the daemon starts, and that `corosync -t` does not detect."""
        self._priority()
        self.errors += flow_control_crashes(self.cmap, self.release)
        if self.release.grammar == 1:
            self._services_v1()
        else:
            self._quorum_provider()
        self.errors += nodelist_crashes(self.cmap, self.release)

    def _priority(self) -> None:
        priority = self.cmap.text("system.priority") or "max"
        if self.release.grammar >= 3 and priority not in ("max", "min") and parse_integer(priority, "i32") is None:
            self.refuse("priority", f"Priority value {to_display(priority)} is invalid", "system.priority")

    def _services_v1(self) -> None:
        for section in self.document.sections("service"):
            if section.option("name") is None:
                message = "Service section defined in config file without name key"
                self.refuse("service-name", message, line=section.head.number, exit_code=13)

    def _frame_size_v1(self) -> None:
        mtu = self.cmap.number("totem.netmtu") or 1500
        limit = _SEND_QUEUE_V1 // mtu
        wanted = self.cmap.number("totem.max_messages") or DEFAULT_MAX_MESSAGES
        if wanted > limit:
            message = f"The max_messages parameter ({wanted} messages) may not be greater than ({limit} messages)."
            self.refuse("max-messages", ERROR_PREFIX + message, "totem.max_messages", "totem.netmtu")
        if mtu > _MAX_FRAME_V1:
            message = "This net_mtu parameter is greater than the maximum frame size"
            self.refuse("netmtu", ERROR_PREFIX + message, "totem.netmtu")

    def _quorum_provider(self) -> None:
        provider = self.cmap.text("quorum.provider")
        if provider == "corosync_votequorum":
            self._votequorum()
        elif provider not in (None, "corosync_ykd"):
            self.refuse("quorum-provider", "Invalid quorum provider", "quorum.provider", exit_code=20)

    def _identities(self) -> None:
        if any(path.startswith(f"{CONF_DIR}/uidgid.d/") for path in self.host.files or ()):
            self.resolver.assume(f"the files in {CONF_DIR}/uidgid.d are valid")
        for section in self.document.sections("uidgid"):
            for line in section.options:
                if line.key == "uid":
                    self._identity(line, "user", self.host.users, "/etc/passwd")
                elif line.key == "gid":
                    self._identity(line, "group", self.host.groups, "/etc/group")

    def _identity(self, line: ConfLine, kind: str, known: Container[str] | None, file: str) -> None:
        name = to_display(line.value)
        if parse_integer(name) is not None:
            return
        if known is None:
            self.resolver.assume(f"the {kind} {name} exists")
            return
        if name in known:
            return
        message = f"The '{name}' {kind} is not found in {file}"
        if self.release.grammar == 1:
            self.refuse("identity", message, line=line.number, exit_code=1 if kind == "user" else 2)
        elif len(to_latin1(f"{message}, please read the documentation.")) >= _MESSAGE_BUFFER:
            self.refuse("crash", "*** buffer overflow detected ***", line=line.number, exit_code=SIGABRT_EXIT)
        else:
            self.refuse("identity", message, line=line.number)

    def _logging(self) -> None:
        """Validate the logging options as exec/logconfig.c does."""
        exit_code = 8 if self.release.grammar == 1 else 7
        subsystems = [match[1] for key in self.cmap.entries if (match := _SUBSYS.fullmatch(key))]
        for number, section in enumerate(subsystems, 1):
            if number > _MAX_SUBSYSTEMS[self.release.grammar] or len(section.rpartition(".")[2]) >= 64:
                message = "unable to create new logging subsystem"
                self.refuse("logging", message, f"{section}.subsys", exit_code=exit_code)
        for section in ("logging", *subsystems):
            for option in options.options_in_section(section.rpartition(".")[0] or section, self.release):
                key = f"{section}.{option.name}"
                given = self.cmap.text(key)
                if given is None:
                    continue
                if option.name == "logfile":
                    why = self._why_unwritable(to_display(given))
                    text = f"Can't open logfile '{to_display(given)}' for reason: {why}" if why else ""
                elif option.name.endswith(("_priority", "_level")):
                    is_known = given.lower() in option.values
                    text = "" if is_known else f"unknown {option.name.replace('_', ' ')} specified"
                else:
                    is_known = option.kind != "choice" or given in option.values_in(self.release)
                    text = "" if is_known else f"unknown value for {option.name}"
                if text:
                    self.refuse("logging", f"{ERROR_PREFIX}{text}.", key, exit_code=exit_code)

    def _is_assumed(self, path: str, known: object, assumption: str) -> bool:
        """True if the path is assumed to exist because the facts about the host do not cover it.

        A path that starts with ~ is never assumed to exist, because corosync does not expand ~.
        """
        if known is not None or path.startswith("~"):
            return False
        self.resolver.assume(assumption)
        return True

    def _why_unwritable(self, path: str) -> str:
        if path and self._is_assumed(path, self.host.directories, f"the directory of {path} exists"):
            return ""
        if path and self.host.has_directory(path):
            return "Is a directory (21)"
        if not path or not self.host.has_directory(dirname(path)):
            return "No such file or directory (2)"
        return ""

    def _state_directory(self) -> None:
        path = to_display(self.cmap.text("system.state_dir") or "")
        if self.release.grammar < 3 or not path:
            return
        is_assumed = self._is_assumed(path, self.host.directories, f"the directory {path} exists")
        if not is_assumed and not self.host.has_directory(path):
            message = f"Cannot chdir to state directory {path}. No such file or directory"
            self.refuse("state-dir", message, "system.state_dir", exit_code=16)

    def _choices(self) -> None:
        """Validate the enumerated options that the parser does not check, and the crypto and compression models.

        The host's kronosnet must support the models.
        """
        for key, (code, what) in _LATE_CHOICES.items():
            option = options.find(key)
            given = self.cmap.text(key)
            if option is None or given is None or not option.is_known(self.release):
                continue
            values = option.values_in(self.release)
            if key == "totem.transport" and self.release.grammar == 2:
                continue  # any other value means udp
            if given not in values:
                message = f'The {what} "{to_display(given)}" is invalid. Should be {" or ".join(values)}'
                if key == "totem.transport" and self.release.grammar == 3:
                    allowed = "knet" if values == ("knet",) else "udpu, udp or knet"
                    message = f"Invalid transport type. Should be {allowed}"
                self.refuse(code, message, key)
        for key, models in (
            ("totem.crypto_model", self.host.crypto_models),
            ("totem.knet_compression_model", self.host.compression_models),
        ):
            if self.release.grammar >= 3 and self.cmap.text(key) not in (None, *models):
                self.refuse("choice", f"Invalid {key.rpartition('.')[2]}. Should be {' or '.join(models)}", key)

    def _crypto(self) -> None:
        cipher, digest = effective_crypto(self.cmap, self.release)
        cause = ("totem.crypto_cipher", "totem.crypto_hash", "totem.secauth")
        if self.release.enforces_encryption and "none" in (cipher, digest):
            if "none" in map(self.cmap.text, cause):
                return  # the parser has already rejected it
            self.refuse("crypto-required", "corosync is compiled to require enabled encryption", *cause)
        elif cipher != "none" and digest == "none":
            self.refuse(
                "crypto-hash",
                "crypto_cipher requires crypto_hash with value other than none",
                "totem.crypto_hash",
                *cause,
            )
        elif (cipher, digest) != ("none", "none"):
            if self.release.grammar >= 3 and self.transport != "knet" and not self.release.has_only_knet:
                message = "crypto_cipher & crypto_hash are only valid for the Knet transport."
                self.refuse("crypto-transport", message, "totem.transport")
            self._key(cause)

    def _key(self, cause: tuple[str, ...]) -> None:
        key = self.cmap.text("totem.key")
        file = self.cmap.text("totem.keyfile")
        if key is not None and file is None:
            least, most = (MIN_KEY_SIZE, _MAX_INLINE_KEY_SIZE) if self.release.grammar >= 3 else (0, MIN_KEY_SIZE)
            if not least <= len(key) + 1 <= most:
                self.refuse("key-length", f"key is too {'short' if len(key) < least else 'long'}", "totem.key")
            return
        path = to_display(file or AUTHKEY_PATH)
        known = (self.host.authkey_known or None) if path == AUTHKEY_PATH else self.host.files
        if self._is_assumed(path, known, f"{path} exists and has at least {MIN_KEY_SIZE} bytes"):
            return
        size = self.host.file_size(path)
        if size is None:
            why = "Is a directory" if self.host.has_directory(path) else "No such file or directory"
            self.refuse("key-unreadable", f"Could not open {path}: {why}", "totem.keyfile", *cause)
        elif size < MIN_KEY_SIZE:
            message = f"Could only read {size * 8} bits of minimum {MIN_KEY_SIZE * 8} bits from {path}."
            self.refuse("key-short", message, "totem.keyfile", *cause)

    def _local_node(self) -> ConfNode | None:
        """Return the host's own entry in the nodelist, or None. 3.x matches by name first and then by address.

        An unknown host is assumed to be the first node at or after `self.position`.
        """
        host = self.host
        nodes = [node for node in self.nodes if node.name or 0 in node.addresses]
        if host.hostname is None and host.addresses is None:
            local = next((node for node in nodes if node.position >= self.position), None)
            if local is not None:
                which = local.label if self.position else "the first node in the nodelist"
                self.resolver.assume(f"this host is {which}")
            return local
        if host.hostname is not None and (self.release.grammar >= 3 or host.addresses is None):
            names = [host.hostname]
            while "." in names[-1]:
                names.append(names[-1].rpartition(".")[0])
            for name in (*names, *host.reverse_dns.values()):
                for node in nodes:
                    if name in (node.name, node.addresses.get(0)):
                        return node
            for node in nodes:
                if node.name.partition(".")[0] == names[-1]:
                    return node
        if host.addresses is None:
            nameless = next((node for node in nodes if not node.name), None)
            if nameless is not None:
                self.resolver.assume(f"{host.hostname} has the address {nameless.addresses[0]}")
            return nameless
        own = {parse_address(text.partition("/")[0]) for text in ("127.0.0.1", "::1", *host.addresses)}
        for node in nodes:
            for text in (node.addresses.get(0, ""), node.name if self.release.grammar >= 3 else ""):
                if text and not own.isdisjoint(self.resolver.lookup(text) or ()):
                    return node
        return None

    def _read_links(self, local: ConfNode | None) -> None:
        """Collect the links defined by interface options or the host's addresses, and in 3.x by any node's address."""
        cmap = self.cmap
        is_v3 = self.release.grammar >= 3
        lines: dict[int, int] = {}
        for key, entry in cmap.entries.items():
            match = _INTERFACE.fullmatch(key)
            if match and (match[2] == "bindnetaddr" or (is_v3 and self.transport != "udp")):
                lines.setdefault(leading_integer(match[1]), entry.line)
        given = set(lines)
        for node in [*([local] if local else []), *(self.nodes if is_v3 else [])]:
            for number in node.addresses:
                lines.setdefault(number, cmap.line(f"nodelist.node.{node.position}.ring{number}_addr"))
        own = local.addresses if local else {}
        limit = MAX_LINKS if is_v3 else _MAX_RINGS
        broadcast = False
        for number, line in sorted(lines.items()):
            if number >= limit:
                message = f"interface ring number {number} is bigger than allowed maximum {limit - 1}"
                self.refuse("link-number", ERROR_PREFIX + message, line=line)
                continue
            base = f"totem.interface.{number}."
            broadcast |= cmap.text(f"{base}broadcast") == "yes"
            default = default_port(number, self.release.grammar, broadcast=broadcast)
            port = cmap.number(f"{base}mcastport", default if number in own or number in given else 0)
            if number in own and self.release >= _ZERO_PORT_IS_DEFAULT_SINCE:
                port = port or default
            self.links[number] = _Link(
                number,
                line,
                bind=self._address(own.get(number, cmap.text(f"{base}bindnetaddr")), "bindnet", line),
                mcast=self._address(cmap.text(f"{base}mcastaddr"), "mcast", cmap.line(f"{base}mcastaddr")),
                port=port,
                members=self._members(number),
            )

    def _members(self, link: int) -> list[Address | None]:
        """Return a link's addresses from the nodelist or `member` sections. 1.x and 2.x do not resolve them here."""
        base = f"totem.interface.{link}.member."
        texts = {key: entry.value for key, entry in self.cmap.entries.items() if key.startswith(base)}
        if self.nodes:
            named = ((f"nodelist.node.{node.position}.ring{link}_addr", node) for node in self.nodes)
            texts = {key: node.addresses[link] for key, node in named if link in node.addresses}
        if self.release.grammar < 3:
            return [None] * len(texts)
        return [self._address(str(text), "node", self.cmap.line(key)) for key, text in texts.items()]

    def _address(self, text: str | None, what: str, line: int) -> Address | None:
        """Resolve an address and record an error on failure. Return None if the address is missing or unknown."""
        try:
            return None if text is None else self.resolver.resolve(text, self.ip_version)
        except UnresolvedError:
            self.refuse(f"{what}-address", f"failed to parse {what} address '{to_display(text or '')}'", line=line)
            return None

    def _nodeids(self, local: ConfNode | None) -> None:
        """Report node IDs that are missing, too large or duplicated. udp and udpu derive a missing ID from IPv4."""
        numbers: dict[int, int] = {}
        for node in sorted(self.nodes, key=lambda node: str(node.position)):
            base = f"nodelist.node.{node.position}."
            is_local = local is not None and node.position == local.position
            number = self.cmap.number(f"{base}nodeid")
            if is_local and self.release < _EVERY_NODEID_CHECKED_SINCE:
                number = number or self.cmap.number("totem.nodeid")
            is_checked = is_local or (node.addresses and self.release >= _EVERY_NODEID_CHECKED_SINCE)
            keys = (f"{base}nodeid", f"{base}name", f"{base}ring0_addr")
            if self.transport == "knet":
                if not number and is_checked:
                    self.refuse("nodeid-missing", "Knet requires an explicit nodeid", *keys)
                elif number > 65535 and is_checked:
                    self.refuse("nodeid-range", "Knet requires nodeid to be less than 65536", *keys)
            elif not number and (is_local or 0 in node.addresses):
                try:
                    address = self.resolver.resolve(node.addresses.get(0, ""), "ipv4")
                    number = 0 if address is None else int(address)
                except UnresolvedError:
                    self.refuse("nodeid-missing", "An IPV6 network requires that a node ID be specified", *keys)
            # The daemon sorts positions as strings, and stops comparing at the first position that is not lower.
            compared = itertools.takewhile(node.position.__gt__, numbers)
            if number and number in map(numbers.__getitem__, compared):
                self.refuse("nodeid-twice", f"Nodeid {number} appears twice in corosync.conf", *keys)
            numbers[node.position] = number

    def _link(self, link: _Link) -> None:
        """Validate the settings of one link as corosync does."""
        cmap = self.cmap
        base = f"totem.interface.{link.number}."
        if self.transport == "udp" and not self._broadcasts():
            named = self.release.grammar > 1 and cmap.text("totem.cluster_name") is not None
            if f"{base}mcastaddr" not in cmap.entries and not named:
                self.refuse("mcast-missing", "No multicast address specified", line=link.line)
            elif link.mcast is not None and link.bind is not None and link.mcast.version != link.bind.version:
                message = "Multicast address family does not match bind address family"
                self.refuse("mcast-family", message, f"{base}mcastaddr")
            elif link.mcast is not None and link.mcast.version == 4 and not link.mcast.is_multicast:
                self.refuse("mcast-address", "mcastaddr is not a correct multicast address", f"{base}mcastaddr")
        if link.port == 0:
            self.refuse("port-missing", "No multicast port specified", f"{base}mcastport", line=link.line)
        if self.transport != "udp" and cmap.number(f"{base}ttl", 1) != 1:
            self.refuse("ttl", "Can only set ttl on multicast transport types", f"{base}ttl")
        if self.release.grammar < 3:
            return
        if self.transport != "knet" and cmap.number(f"{base}knet_link_priority", 1) != 1:
            message = "Can only set link priority on knet transport type"
            self.refuse("link-priority", message, f"{base}knet_link_priority")
        if cmap.text(f"{base}knet_transport") not in (None, "udp", "sctp"):
            message = "Unrecognised knet_transport. expected 'udp' or 'sctp'"
            self.refuse("knet-transport", message, f"{base}knet_transport")
        if len({address.version for address in link.members if address is not None}) > 1:
            self.refuse("families", f"Nodes for link {link.number} have different IP families", line=link.line)

    def _link_set(self) -> None:
        """Check the rules that involve several links. For example, all nodes must have the same number of links."""
        links = list(self.links.values())
        if self.release.grammar < 3:
            self._ring_set(links)
        elif len(links) > 1 and self.transport != "knet":
            message = f"{len(links)} is too many configured interfaces for non-Knet transport."
            self.refuse("too-many-links", message, "totem.transport")
        elif len(links) > 1:
            positions = (node.position for node in self.nodes)
            nameless = next((at for at in positions if f"nodelist.node.{at}.name" not in self.cmap.entries), None)
            if nameless is not None:
                message = "for a multi-link configuration, all nodes must have a 'name' attribute"
                self.refuse("name-missing", message, f"nodelist.node.{nameless}.ring0_addr")
            short = next((link for link in links if len(link.members) != len(links[0].members)), None)
            if short is not None:
                self.refuse("link-count", "Not all nodes have the same number of links", line=short.line)

    def _ring_set(self, rings: list[_Link]) -> None:
        """Validate the rules of 1.x and 2.x that involve both rings: IP family, rrp_mode and distinct ports."""
        if len({ring.bind.version for ring in rings if ring.bind is not None}) > 1:
            self.refuse("families", "Not all bind address belong to the same IP family", line=rings[1].line)
        if len(rings) < 2:
            return
        if (self.cmap.text("totem.rrp_mode") or "none") == "none":
            message = f"{len(rings)} is too many configured interfaces for the rrp_mode setting none."
            self.refuse("too-many-links", message, "totem.rrp_mode", "nodelist.node.0.ring1_addr")
        first, second = rings
        shares_address = self._multicast_group(first) == self._multicast_group(second) is not None
        if self.transport == "udp" and shares_address and abs(first.port - second.port) <= 1:
            message = "Interfaces multicast address/port pair must differ"
            self.refuse("port-clash", ERROR_PREFIX + message, line=second.line)

    def _multicast_group(self, ring: _Link) -> Address | None:
        """Return the address that a ring of 1.x or 2.x sends to. Broadcast on one ring applies to both."""
        return parse_address("255.255.255.255") if self._broadcasts() else ring.mcast

    def _broadcasts(self) -> bool:
        return any(self.cmap.text(f"totem.interface.{number}.broadcast") == "yes" for number in self.links)

    def _timers(self) -> None:
        """Validate timers like totem_volatile_config_validate. Skip defaults derived from an invalid timer."""
        times = effective_timers(self.cmap, self.release, len(self.links[0].members) if 0 in self.links else 0)
        has_error = False
        for option in options.options_in_section("totem", self.release):
            given = self.cmap.number(option.key)
            value = given if option.name.startswith("rrp_") and given else getattr(times, option.name, None)
            if value is None or option.low is None or option.high is None or (has_error and not given):
                continue
            least = 30 if option.name == "hold" and self.release < _SHORTER_HOLD_SINCE else option.low
            if value < least or given > option.high:
                limit = f"less than ({least} ms)" if value < least else f"more than {option.high}"
                message = f"The {option.name.replace('_', ' ')} parameter ({value} {option.unit}) may not be {limit}."
                self.refuse("timer", message, option.key, "totem.token", "totem.token_retransmits_before_loss_const")
                has_error = True
        if times.consensus < times.join and not has_error:
            message = f"The consensus timeout parameter ({times.consensus} ms) may not be less than join timeout "
            self.refuse("timer", f"{message}({times.join} ms).", "totem.consensus", "totem.join")

    def _votequorum(self) -> None:
        """Validate the quorum options like votequorum_readconfig in exec/votequorum.c."""
        cmap = self.cmap

        def refuse(code: str, text: str, key: str) -> None:
            self.refuse(code, f"configuration error: {text}", f"quorum.{key}", exit_code=20)

        def is_on(name: str) -> bool:
            return cmap.number(f"quorum.{name}") != 0

        votes = sum(node.votes for node in self.nodes)
        expected = cmap.number("quorum.expected_votes")
        if not self.nodes and not expected:
            refuse("quorum-nodes", "nodelist or quorum.expected_votes must be configured!", "provider")
            return
        wait = is_on("wait_for_all") if "quorum.wait_for_all" in cmap.entries else is_on("two_node")
        tie = is_on("auto_tie_breaker") and is_valid_tie_breaker(cmap.text("quorum.auto_tie_breaker_node"))
        if tie and votes % 2 and not wait:
            if is_on("last_man_standing"):
                message = "auto_tie_breaker & last_man_standing not available in odd sized cluster"
                refuse("tie-breaker-odd", message, "auto_tie_breaker")
            tie = False
        if not cmap.text("quorum.device.model"):
            return
        if is_on("two_node"):
            refuse("two-node-device", "two_node and quorum device cannot be configured at the same time!", "two_node")
        for name, is_set in (
            ("last_man_standing", is_on("last_man_standing")),
            ("auto_tie_breaker", tie),
            ("allow_downscale", is_on("allow_downscale")),
        ):
            if is_set:
                refuse("device-conflict", f"quorum.device is not compatible with {name}", name)
        given = cmap.number("quorum.device.votes") if "quorum.device.votes" in cmap.entries else None
        if given is None and expected:
            message = "quorum.device.votes must be specified when quorum.expected_votes is set"
            refuse("device-votes", message, "device.model")
        elif given is None and self.nodes and len(self.nodes) != votes:
            message = "quorum.device.votes must be specified when not all nodes votes 1"
            refuse("device-votes", message, "device.model")
        elif given and expected and expected - given < 2:
            refuse("device-votes", "quorum.device.votes is too high or expected_votes is too low", "device.votes")
