"""Parsers for general host facts: operating system, clock, disks, name resolution, ports, routes and firewalls.

These functions never raise.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address, ip_network
from itertools import pairwise

from corotui.cluster.reading import Unread
from corotui.conf.version import FEATURES
from corotui.patterns import regex
from corotui.stack.facts.model import Clock, Disk, File, Firewall, IpAddress, Os, PortUse, Route

_FAMILIES = dict.fromkeys(("debian", "ubuntu"), "debian") | dict.fromkeys(("suse", "opensuse", "sles"), "suse")
_FAMILIES |= dict.fromkeys(("rhel", "centos", "fedora", "rocky", "almalinux", "ol", "amzn", "scientific"), "rhel")
_OLD_NAMES = {"red": "rhel", "amazon": "amzn", "oracle": "ol", "suse": "sles"}
"""Maps the first word of a legacy release file to the os-release ID, for systems on which the two differ."""
_PACKAGE_TOOLS = {"apt-get": "apt", "zypper": "zypper", "dnf": "dnf", "yum": "yum"}
_TOOLS_OF_FAMILY = {"debian": ("apt",), "rhel": ("dnf", "yum"), "suse": ("zypper",)}


def key_values(text: str) -> Iterator[tuple[str, str]]:
    """Yield (first word, rest of the line) for each line with at least two words."""
    for line in text.split("\n"):
        key, _, value = line.strip().partition(" ")
        if value.strip():
            yield key, value.strip()


def operating_system(release: str, *, machine: str = "", kernel: str = "", programs: Sequence[str] = ()) -> Os:
    """Parse the operating system from os-release or a legacy release file.

    A legacy file contains a line such as "CentOS release 6.10 (Final)". Debian's contains only the version.
    """
    words = {
        key: value.strip("\"' ") for key, value in re.findall(r"^os-release[: ](\w+)=(.*)$", release, re.MULTILINE)
    }
    if os_id := words.get("ID", "").lower():
        name = words.get("PRETTY_NAME", "")
        version = words.get("VERSION_ID", "")
    elif old := re.search(r"^\w+-release[: ]((\w+)[^\d\n]*([\d.]*).*)$", release, re.MULTILINE):
        name = old[1]
        version = old[3]
        os_id = _OLD_NAMES.get(old[2].lower(), old[2].lower())
    elif debian := re.search(r"^debian_version[: ](.+)$", release, re.MULTILINE):
        version = debian[1]
        name = f"Debian {version}"
        os_id = "debian"
    else:
        return Os("", package_tool=_package_tool("", programs), arch=machine, kernel=kernel)
    likes = (os_id, os_id.partition("-")[0], *words.get("ID_LIKE", "").lower().split())
    family = next((_FAMILIES[like] for like in likes if like in _FAMILIES), "")
    return Os(os_id, version, name, family, _package_tool(family, programs), machine, kernel)


def _package_tool(family: str, programs: Sequence[str]) -> str:
    """Return the family's own package manager, or else any. The others can be installed too, to build images."""
    installed = [name for program, name in _PACKAGE_TOOLS.items() if program in programs]
    own = [name for name in installed if name in _TOOLS_OF_FAMILY.get(family, ())]
    return next(iter(own + installed), "")


def file(path: str, text: str) -> File | None:
    """Parse a `stat SIZE MODE OWNER GROUP` line and a SHA-256 line. Return None if the file does not exist."""
    stat = re.search(r"^stat ([0-9]{1,18}) ([0-7]{1,5}) (\S+) (\S+)$", text, re.MULTILINE)
    if stat is None:
        return None
    sha256 = re.search(r"^([0-9a-f]{64})\b", text, re.MULTILINE)
    return File(path, int(stat[1]), int(stat[2], 8), stat[3], stat[4], sha256[1] if sha256 else "")


def resolver_answers(text: str) -> Mapping[int, tuple[IpAddress, ...]]:
    """Parse lines such as `1 10.0.0.1 STREAM node1` into addresses, keyed by the index of the name."""
    answers: dict[int, dict[IpAddress, None]] = {}
    for number, answer in re.findall(r"^(\d{1,9}) ([0-9a-f:.]+)", text, re.MULTILINE):
        with suppress(ValueError):
            answers.setdefault(int(number), {})[ip_address(answer)] = None
    return {number: tuple(known) for number, known in answers.items()}


def clock(begin: str, end: str, *, sent: float, received: float, synchronised: str) -> Clock | None:
    """Estimate the node's clock offset from four Unix times, or return None if the node printed no time.

    `sent` and `received` come from the local clock, `begin` and `end` from the node's. The time between `begin` and
    `end` does not add to the uncertainty.
    """
    try:
        first, last = float(begin), float(end)
    except ValueError:
        return None
    offset = ((first - sent) + (last - received)) / 2
    uncertainty = max((received - sent) - (last - first), 0.0) / 2
    # timedatectl prints "System clock synchronized: yes", chronyc "Leap status     : Normal".
    states = re.findall(r"(?:synchronized|Leap status)\s*: (\w+)", synchronised)
    is_synchronised = any(word in ("yes", "Normal") for word in states) if states else None
    return Clock(round(offset * 1000, 3), round(uncertainty * 1000, 3), is_synchronised)


def disks(text: str) -> tuple[tuple[Disk, ...], tuple[str, ...], str]:
    """Return the disks, the existing directories and the unrecognized lines.

    Each disk line is `PATH OPTIONS` followed by a row of `df` output in 1024-byte blocks.
    """
    found_disks: list[Disk] = []
    directories: list[str] = []
    unparsed: list[str] = []
    for path, rest in key_values(text):
        if path == "directory":
            directories.append(rest)
            continue
        row = re.match(r"(?:(\S+) )?.*?\s([0-9]{1,15})\s+([0-9]{1,15})\s+(-?[0-9]{1,15})\s+\S+\s+/", rest)
        if row is None:
            unparsed.append(f"{path} {rest}")
            continue
        read_only = "ro" in (row[1] or "").split(",")
        found_disks.append(Disk(path, max(int(row[4]), 0) * 1024, int(row[2]) * 1024, read_only))
    return tuple(found_disks), tuple(directories), "\n".join(unparsed)


def crypto_models(text: str) -> tuple[str, ...] | None:
    """Parse the line `Available crypto models: nss openssl`. Return None if there is no such line."""
    line = re.search(r"^Available crypto models:([^\n]*)$", text, re.MULTILINE)
    return tuple(line[1].split()) if line else None


def corosync_features(text: str) -> tuple[str, ...]:
    """Return the features listed in a line such as `Built-in features: dbus without_udpu pie` that are in FEATURES."""
    line = re.search(r"^Built-in features:([^\n]*)$", text, re.MULTILINE)
    return tuple(word for word in line[1].split() if word in FEATURES) if line else ()


def corosync_version(text: str) -> tuple[str, str]:
    """Return corosync's version and path.

    Both are "" if corosync is not installed. The version is "" if corosync is installed but cannot run.
    """
    path = re.match(r"path (\S+)", text)
    version = re.search(r"version '([^']{1,60})'", text)
    return version[1] if version else "", path[1] if path else ""


# `UNCONN 0 0 10.0.0.1%eth0:5405 0.0.0.0:* users:(("corosync",pid=7,fd=8)) uid:5 ino:9 sk:a`. Older releases of ss print
# `:::5405`.
_SOCKET = regex(r"\bUNCONN\s+\d+\s+\d+\s+(\S+):(\d{1,5})\s(.*)")
# A user can put quotes and commas in a process name, but its 15 bytes are too few for `corosync",pid=7,`.
_PROCESS = regex(r'\("([^"]*)",pid=([0-9]{1,10}),')
# The socket's owner follows its processes; ss omits the UID for root. The first match is genuine because a process name
# is too short to contain this pattern.
_OWNER = regex(r"\)\)(?: uid:([0-9]{1,10}))? ino:[0-9]{1,20} sk:")


def parse_ports(text: str, daemons: Collection[str]) -> tuple[PortUse, ...]:
    """Return the distinct UDP sockets from `ss -ulnpe` output and `user NAME:x:UID:…` lines.

    `daemons` are the PIDs of the corosync daemon. Any other process named corosync is marked as not being the daemon.
    """
    users = {number: name for name, number in re.findall(r"^user ([^:]+):[^:]*:(\d+):", text, re.MULTILINE)[::-1]}
    uses: dict[PortUse, None] = {}
    for address, port, rest in _SOCKET.findall(text):
        owner = _OWNER.search(rest)
        user = "" if owner is None else str(owner[1] or "root")
        holder, lookalike_pid = _holder(rest, daemons)
        use = PortUse("udp", address.strip("[]") or "::", int(port), holder, users.get(user, user), lookalike_pid)
        uses[use] = None
    return tuple(uses)


def _holder(line: str, daemons: Collection[str]) -> tuple[str, int | None]:
    """Return the process that owns the socket in a line of `ss` output, as (`PortUse.process`, `lookalike_pid`)."""
    holders: list[tuple[str, str]] = _PROCESS.findall(line)
    if any(name == "corosync" and pid in daemons for name, pid in holders):
        return "corosync", None
    name, pid = holders[0] if holders else ("", "")
    if name == "corosync":
        return f"process {pid} (named corosync, not its daemon)", int(pid)
    return name, None


MAX_ROUTES = 1_000
"""The maximum number of routes kept per node.

script.sh applies the same limit, but the parser enforces it again because a node's output is not trusted.
"""


def parse_routes(text: str) -> tuple[Route, ...]:
    """Parse `ip -o route` output. Default routes come first, then routes are ordered by IP version and metric."""
    routes = [route for line in text.split("\n") if (route := _route(line.split())) is not None]
    routes.sort(key=lambda route: (not route.is_default, route.network.version, route.metric))
    return tuple(routes[:MAX_ROUTES])


def first_default(routes: tuple[Route, ...]) -> str:
    """Return the gateway and device of the first default route ("10.0.0.1 dev eth0"), or ""."""
    for route in routes:
        if route.is_default:
            return f"{route.gateway} dev {route.interface}" if route.gateway else f"dev {route.interface}"
    return ""


def _route(words: list[str]) -> Route | None:
    """Parse a line such as "default via 10.0.0.1 dev eth0 metric 100". Only the first next hop is used."""
    values = dict(reversed([*pairwise(words)]))
    gateway = values.get("via")
    destination = words[0] if words else ""
    if destination == "default":
        destination = "::/0" if "pref" in values or ":" in (gateway or "") else "0.0.0.0/0"
    try:
        network = ip_network(destination, strict=False)
        router = ip_address(gateway) if gateway else None
        return Route(network, values["dev"], router, int(values.get("metric", "0")))
    except KeyError, ValueError:
        return None


_RULES_LIMIT = 64 << 10  # maximum bytes of rules kept per firewall
_FIREWALLS = {
    "firewalld": (r"^(not )?running$", r"^running$"),
    "ufw": (r"^Status: ", r"^Status: active"),
    "nftables": ("^# rc 0", r"\b(drop|reject)\b"),
    "iptables": ("^# rc 0", r"^:\w+ DROP\b|-j (DROP|REJECT)\b"),
    "ip6tables": ("^# rc 0", r"^:\w+ DROP\b|-j (DROP|REJECT)\b"),
}
"""Two patterns for each firewall tool's output: one matches if the tool ran, the other if packets are filtered."""


def parse_firewalls(readings: Mapping[str, str | Unread]) -> tuple[Firewall, ...]:
    """Parse the firewall sections. An empty section means that the firewall is not installed or has no rules."""
    firewalls = []
    for tool, (success_pattern, filter_pattern) in _FIREWALLS.items():
        reading = readings.get(tool, "")
        if isinstance(reading, Unread):
            firewalls.append(Firewall(tool, None))
        elif text := reading.strip("\n")[:_RULES_LIMIT]:
            is_complete = len(text) < _RULES_LIMIT - 2  # truncated text may have lost a newline at either end
            is_known = not is_complete or re.search(success_pattern, text, re.MULTILINE)
            active = bool(re.search(filter_pattern, text, re.MULTILINE)) if is_known else None
            firewalls.append(Firewall(tool, active, text, is_complete))
    return tuple(firewalls)
