"""Parsers for what a node says of itself as a machine: system, clock, disks, names, ports, routes and firewalls.

No function here raises.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address, ip_network
from itertools import pairwise

from corotui.conf.version import FEATURES
from corotui.facts.model import Clock, Disk, File, Firewall, IpAddress, Os, PortUse, Route

_FAMILIES = dict.fromkeys(("debian", "ubuntu"), "debian") | dict.fromkeys(("suse", "opensuse", "sles"), "suse")
_FAMILIES |= dict.fromkeys(("rhel", "centos", "fedora", "rocky", "almalinux", "ol", "amzn", "scientific"), "rhel")
_OLD_NAMES = {"red": "rhel", "amazon": "amzn", "oracle": "ol", "suse": "sles"}
"""First words in release files that are not the id that os-release has for the same system."""
_PACKAGE_TOOLS = {"apt-get": "apt", "zypper": "zypper", "dnf": "dnf", "yum": "yum"}


def key_values(text: str) -> Iterator[tuple[str, str]]:
    """The first word and the rest of every line that has both."""
    for line in text.split("\n"):
        key, _, value = line.strip().partition(" ")
        if value.strip():
            yield key, value.strip()


def operating_system(release: str, *, machine: str = "", kernel: str = "", programs: Sequence[str] = ()) -> Os:
    """The operating system, from os-release or from the release file of older systems.

    Such a file holds a line like "CentOS release 6.10 (Final)"; Debian's has the version alone.
    """
    tool = next((name for program, name in _PACKAGE_TOOLS.items() if program in programs), "")
    words = {
        key: value.strip("\"' ") for key, value in re.findall(r"^os-release[: ](\w+)=(.*)$", release, re.MULTILINE)
    }
    if os_id := words.get("ID", "").lower():
        name, version = words.get("PRETTY_NAME", ""), words.get("VERSION_ID", "")
    elif old := re.search(r"^\w+-release[: ]((\w+)[^\d\n]*([\d.]*).*)$", release, re.MULTILINE):
        name, version, os_id = old[1], old[3], _OLD_NAMES.get(old[2].lower(), old[2].lower())
    elif debian := re.search(r"^debian_version[: ](.+)$", release, re.MULTILINE):
        name, version, os_id = f"Debian {debian[1]}", debian[1], "debian"
    else:
        return Os("", package_tool=tool, arch=machine, kernel=kernel)
    likes = (os_id, os_id.partition("-")[0], *words.get("ID_LIKE", "").lower().split())
    family = next((_FAMILIES[like] for like in likes if like in _FAMILIES), "")
    return Os(os_id, version, name, family, tool, machine, kernel)


def file(path: str, text: str) -> File | None:
    """The file, from `stat SIZE MODE OWNER GROUP` and a line with its SHA-256; None if there is no such file."""
    stat = re.search(r"^stat ([0-9]{1,18}) ([0-7]{1,5}) (\S+) (\S+)$", text, re.MULTILINE)
    if stat is None:
        return None
    sha256 = re.search(r"^([0-9a-f]{64})\b", text, re.MULTILINE)
    return File(path, int(stat[1]), int(stat[2], 8), stat[3], stat[4], sha256[1] if sha256 else "")


def resolver_answers(text: str) -> Mapping[int, tuple[IpAddress, ...]]:
    """Addresses by the number of the name, from lines such as `1 10.0.0.1 STREAM node1`."""
    answers: dict[int, dict[IpAddress, None]] = {}
    for number, answer in re.findall(r"^(\d{1,9}) ([0-9a-f:.]+)", text, re.MULTILINE):
        with suppress(ValueError):
            answers.setdefault(int(number), {})[ip_address(answer)] = None
    return {number: tuple(known) for number, known in answers.items()}


def clock(begin: str, end: str, *, sent: float, received: float, synchronised: str) -> Clock | None:
    """The node's clock, from four times in Unix seconds; None if the node printed none.

    `sent` and `received` are the operator's clock, `begin` and `end` the node's. The time that the node spends between
    `begin` and `end` does not count as uncertainty.
    """
    try:
        first, last = float(begin), float(end)
    except ValueError:
        return None
    offset = ((first - sent) + (last - received)) / 2
    uncertainty = max((received - sent) - (last - first), 0.0) / 2
    # timedatectl says "System clock synchronized: yes", chronyc "Leap status     : Normal".
    said = re.findall(r"(?:synchronized|Leap status)\s*: (\w+)", synchronised)
    is_synchronised = any(word in ("yes", "Normal") for word in said) if said else None
    return Clock(round(offset * 1000, 3), round(uncertainty * 1000, 3), is_synchronised)


def disks(text: str) -> tuple[tuple[Disk, ...], tuple[str, ...], str]:
    """Disks, the directories that exist, and the lines that were not understood.

    A disk is a line `PATH OPTIONS` followed by a row of df in blocks of 1024 bytes.
    """
    found_disks: list[Disk] = []
    directories: list[str] = []
    strange: list[str] = []
    for path, rest in key_values(text):
        if path == "directory":
            directories.append(rest)
            continue
        row = re.match(r"(?:(\S+) )?.*?\s([0-9]{1,15})\s+([0-9]{1,15})\s+(-?[0-9]{1,15})\s+\S+\s+/", rest)
        if row is None:
            strange.append(f"{path} {rest}")
            continue
        read_only = "ro" in (row[1] or "").split(",")
        found_disks.append(Disk(path, max(int(row[4]), 0) * 1024, int(row[2]) * 1024, read_only))
    return tuple(found_disks), tuple(directories), "\n".join(strange)


def crypto_models(text: str) -> tuple[str, ...] | None:
    """The models in `Available crypto models: nss openssl`; empty if the line names none, None without the line."""
    line = re.search(r"^Available crypto models:([^\n]*)$", text, re.MULTILINE)
    return tuple(line[1].split()) if line else None


def corosync_features(text: str) -> tuple[str, ...]:
    """Those of FEATURES in `Built-in features: dbus without_udpu pie`."""
    line = re.search(r"^Built-in features:([^\n]*)$", text, re.MULTILINE)
    return tuple(word for word in line[1].split() if word in FEATURES) if line else ()


def corosync_version(text: str) -> tuple[str, str]:
    """Version and path of corosync, both "" if it is not installed. A program that cannot run has a path only."""
    path = re.match(r"path (\S+)", text)
    version = re.search(r"version '([^']{1,60})'", text)
    return version[1] if version else "", path[1] if path else ""


# `UNCONN 0 0 10.0.0.1%eth0:5405 0.0.0.0:* users:(("corosync",pid=7,fd=8)) uid:5 ino:9 sk:a`. Older releases of ss print
# `:::5405`.
_SOCKET = re.compile(r"\bUNCONN\s+\d+\s+\d+\s+(\S+):(\d{1,5})\s(.*)")
# A name of at most 15 bytes, in which a user may put quotes and commas, cannot hold `corosync",pid=7,`.
_PROCESS = re.compile(r'\("([^"]*)",pid=([0-9]{1,10}),')
# The owner of the socket, behind its processes; ss leaves out the number of root. The first match is the real one: the
# name of a process is too short to hold one.
_OWNER = re.compile(r"\)\)(?: uid:([0-9]{1,10}))? ino:[0-9]{1,20} sk:")


def parse_ports(text: str, daemons: Collection[str]) -> tuple[PortUse, ...]:
    """The UDP sockets, each once, from `ss -ulnpe` and lines `user NAME:x:NUMBER:…` of their users.

    `daemons`: process ids of corosync's daemon. Another process with that name is named as one that is not the daemon.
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
    """Return `PortUse.process` and `PortUse.lookalike_pid` for a line of `ss`."""
    holders: list[tuple[str, str]] = _PROCESS.findall(line)
    if any(name == "corosync" and pid in daemons for name, pid in holders):
        return "corosync", None
    name, pid = holders[0] if holders else ("", "")
    if name == "corosync":
        return f"process {pid} (named corosync, not its daemon)", int(pid)
    return name, None


MAX_ROUTES = 1_000
"""Routes that are kept per node. script.sh prints as many, but the output of a node is not trusted."""


def parse_routes(text: str) -> tuple[Route, ...]:
    """The routes that `ip -o route` prints: default routes first, those of lower metric before others."""
    routes = [route for line in text.split("\n") if (route := _route(line.split())) is not None]
    routes.sort(key=lambda route: (not route.is_default, route.network.version, route.metric))
    return tuple(routes[:MAX_ROUTES])


def first_default(routes: tuple[Route, ...]) -> str:
    """Gateway and device of the first default route ("10.0.0.1 dev eth0"), or ""."""
    for route in routes:
        if route.is_default:
            return f"{route.gateway} dev {route.interface}" if route.gateway else f"dev {route.interface}"
    return ""


def _route(words: list[str]) -> Route | None:
    """A line such as "default via 10.0.0.1 dev eth0 metric 100". Of several next hops the first counts."""
    values = dict(reversed([*pairwise(words)]))
    gateway, where = values.get("via"), words[0] if words else ""
    if where == "default":
        where = "::/0" if "pref" in values or ":" in (gateway or "") else "0.0.0.0/0"
    try:
        network, router = ip_network(where, strict=False), ip_address(gateway) if gateway else None
        return Route(network, values["dev"], router, int(values.get("metric", "0")))
    except (KeyError, ValueError):
        return None


_RULES_LIMIT = 64 << 10  # bytes of rules that are kept of each firewall
_FIREWALLS = {
    "firewalld": (r"^(not )?running$", r"^running$"),
    "ufw": (r"^Status: ", r"^Status: active"),
    "nftables": ("^# rc 0", r"\b(drop|reject)\b"),
    "iptables": ("^# rc 0", r"^:\w+ DROP\b|-j (DROP|REJECT)\b"),
    "ip6tables": ("^# rc 0", r"^:\w+ DROP\b|-j (DROP|REJECT)\b"),
}
"""Tool -> what it prints if it answers, and if it filters packets."""


def parse_firewalls(texts: Mapping[str, str]) -> tuple[Firewall, ...]:
    """The firewalls in the sections of these names; an empty one means that there is none, or that it has no rules."""
    firewalls = []
    for tool, (answers, filters) in _FIREWALLS.items():
        if text := texts.get(tool, "").strip("\n")[:_RULES_LIMIT]:
            is_whole = len(text) < _RULES_LIMIT - 2  # a text that was cut may have lost a newline at either end
            is_known = not is_whole or re.search(answers, text, re.MULTILINE)
            active = bool(re.search(filters, text, re.MULTILINE)) if is_known else None
            firewalls.append(Firewall(tool, active, text, is_whole))
    return tuple(firewalls)
