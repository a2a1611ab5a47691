"""Gather facts from all nodes in parallel, in one round trip per node. Malformed output never raises."""

import asyncio
import base64
import hashlib
import re
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_conf
from corotui.cluster.reading import Unread
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.errors import WorkError
from corotui.ssh.fanout import NodeResults, Shells, on_nodes
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import FramedScript, OutputSection, describe_limits, read_script, read_text
from corotui.ssh.shell import Shell
from corotui.stack.facts import addresses, daemons, machine
from corotui.stack.facts.cloud import parse_cloud
from corotui.stack.facts.daemons import DaemonProcess
from corotui.stack.facts.model import Corosync, NodeFacts
from corotui.stack.facts.pmxcfs import parse_pmxcfs
from corotui.stack.facts.startup import parse_startup
lazy from corotui.stack.facts.local_interfaces import with_local_interfaces

_TOOLS = ("corosync-cmapctl", "corosync-cfgtool", "corosync-quorumtool", "corosync-keygen", "corosync-objctl")
_STARTUP_SECTIONS = ("startup", "libraries", "service-program", "sshd")
"""Each of them runs another tool, whose failure must not hide the answers of the others."""

PROXMOX = "proxmox"
PROXMOX_HA = "proxmox-ha"
"""The entry in `NodeFacts.managers` for a Proxmox VE node that has HA resources configured.

A node with HA resources resets itself if it loses quorum.
"""
MANAGERS = (PROXMOX, PROXMOX_HA, "pcsd", "crmsh")
"""The names of the other cluster management tools that the facts script can detect."""


_TOPICS = {
    "programs": Topic.PACKAGES,
    "packages": Topic.PACKAGES,
    "signature-rule": Topic.PACKAGES,
    "version": Topic.VERSION,
    "service": Topic.SERVICE,
    "drop-ins": Topic.SERVICE,
    "startup": Topic.SERVICE,
    "libraries": Topic.PROGRAMS,
    "service-program": Topic.PROGRAMS,
    "sshd": Topic.SSH,
    "processes": Topic.PROCESSES,
    "conf": Topic.CONF,
    "conf-file": Topic.CONF,
    "authkey": Topic.AUTHKEY,
    "addresses": Topic.ADDRESSES,
    "links": Topic.NETWORK,
    "routes": Topic.ROUTES,
    "names": Topic.NAMES,
    "ports": Topic.PORTS,
    **dict.fromkeys(("firewalld", "ufw", "nftables", "iptables-backend", "iptables", "ip6tables"), Topic.FIREWALL),
    **dict.fromkeys(("begin", "synchronised", "end"), Topic.CLOCK),
    "disks": Topic.DISKS,
    "stored-cib": Topic.FILES,
}


def parse_facts(
    node: str, readings: Mapping[str, str | Unread], *, names: Sequence[str] = (), sent: float, received: float
) -> NodeFacts:
    """Build NodeFacts from the text of each section. The fields of an unread section keep their defaults.

    `names` are the host names that the script resolved, in order. `sent` and `received` are the local Unix times before
    and after the round trip.
    """
    texts = {name: reading for name, reading in readings.items() if isinstance(reading, str)}
    if isinstance(readings.get("conf"), Unread):
        texts.pop("conf-file", None)  # otherwise the file would look empty

    def text(name: str) -> str:
        return texts.get(name, "")

    unparsed: dict[str, str] = {}
    identity = dict(machine.key_values(text("who")))
    uid = identity.get("uid", "")
    programs = tuple(name for name, _ in machine.key_values(text("programs")))
    interfaces, unparsed["addresses"] = addresses.parse_interfaces(text("addresses"))
    known_routes = machine.parse_routes(text("routes"))
    running = daemons.processes(text("processes"))
    disks, directories, unparsed["disks"] = machine.disks(text("disks"))
    resolved = machine.resolver_answers(text("names"))
    if machine.corosync_version(text("version"))[1] and not machine.corosync_version(text("version"))[0]:
        unparsed["version"] = text("version")
    managers = f"{text('proxmox')} {text('managers')}".split()
    conf, left_out = bounded_conf(texts.get("conf", "").encode("latin-1", "replace"))
    return NodeFacts(
        node=node,
        taken_at=received,
        hostname=identity.get("hostname", ""),
        boot_id=identity.get("boot", ""),
        fqdn=next(iter(re.findall(r"^fqdn (\S+)$", text("names"), re.MULTILINE)), ""),
        user=identity.get("user", ""),
        uid=int(uid) if re.fullmatch(r"[0-9]{1,10}", uid) else None,
        root=identity.get("euid") == "0",
        os=machine.operating_system(
            text("release"),
            machine=text("machine").strip() or identity.get("machine", ""),
            kernel=identity.get("kernel", ""),
            programs=programs,
        ),
        service_manager=daemons.service_manager(text("service")),
        corosync=_corosync(conf, texts, programs, running),
        startup=parse_startup(text("drop-ins"), "\n".join(map(text, _STARTUP_SECTIONS))),
        pacemaker_running=bool(daemons.processes(text("processes"), "pacemakerd")),
        pacemaker_enabled=daemons.pacemaker_enabled(text("service")),
        pacemaker_follows=daemons.pacemaker_follows(text("service")),
        stored_resources=tuple(re.findall(r'<primitive (?:.* )?id="([^"]{1,200})"', text("stored-cib"))),
        stored_nodes=tuple(re.findall(r'<node (?:.* )?uname="([^"]{1,200})"', text("stored-cib"))),
        interfaces=addresses.with_hardware(interfaces, text("links")),
        default_route=machine.first_default(known_routes),
        routes=known_routes,
        own_name=resolved.get(0, ()),
        resolves={name: resolved.get(at, ()) for at, name in enumerate(names, 1)} if text("names") else {},
        clock=machine.clock(
            text("begin"), text("end"), sent=sent, received=received, synchronised=text("synchronised")
        ),
        firewalls=machine.parse_firewalls(readings),
        iptables_backend=text("iptables-backend").strip(),
        ports=machine.parse_ports(text("ports"), {str(process.pid) for process in running}),
        disks=disks,
        cloud=parse_cloud(text("cloud")),
        commands=programs,
        packages=_packages(text("packages")),
        unconfigured_packages=_unconfigured_packages(text("packages")),
        managers=tuple(dict.fromkeys(name for name in managers if name in MANAGERS)),
        pmxcfs=parse_pmxcfs(text("pmxcfs")),
        proxmox_conf=_shared_conf(text("shared-conf")),
        signature_rule="localpkg_gpgcheck" if text("signature-rule").strip() else "",
        selinux=text("selinux").strip(),
        directories=directories,
        left_out=left_out,
        not_understood={name: rest for name, rest in unparsed.items() if rest.strip()},
    )


def _corosync(
    conf: bytes, texts: Mapping[str, str], programs: Sequence[str], processes: tuple[DaemonProcess, ...]
) -> Corosync:
    version, path = machine.corosync_version(texts.get("version", ""))
    conf_file = machine.file(CONF_PATH, texts.get("conf-file", ""))
    if conf_file is not None:
        conf_file = replace(conf_file, sha256=hashlib.sha256(conf).hexdigest() if len(conf) == conf_file.size else "")
    return Corosync(
        version=version,
        path=path,
        running=len(processes),
        processes=processes,
        service=daemons.service(texts.get("service", "")),
        conf=None if conf_file is None else conf.decode("latin-1"),
        conf_file=conf_file,
        authkey=machine.file(AUTHKEY_PATH, texts.get("authkey", "")),
        tools=tuple(tool for tool in _TOOLS if tool in programs),
        crypto=machine.crypto_models(texts.get("version", "")),
        features=machine.corosync_features(texts.get("version", "")),
        sample=_is_sample(conf, texts.get("sample", "")),
    )


def _shared_conf(encoded: str) -> str | None:
    """Decode /etc/pve/corosync.conf from Base64. Return None if the file was not read."""
    try:
        conf, _ = bounded_conf(base64.b64decode(encoded))
    except ValueError:
        return None
    return conf.decode("latin-1") or None


def _is_sample(conf: bytes, text: str) -> bool:
    """Return True if corosync.conf is the package's unmodified default file.

    The file is compared with dpkg's checksum, which `text` contains as a `packaged MD5` line.
    """
    packaged = dict(machine.key_values(text)).get("packaged", "")
    return packaged[:32] == hashlib.md5(conf, usedforsecurity=False).hexdigest()


def _packages(text: str) -> dict[str, str]:
    """Return the version of each installed package, from `NAME VERSION STATUS` (dpkg) or `NAME VERSION rpm` lines."""
    versions: dict[str, str] = {}
    for name, rest in machine.key_values(text):
        version, *status = rest.split()
        if status in (["install", "ok", "installed"], ["hold", "ok", "installed"], ["rpm"]):
            versions[name] = version
    return versions


def _unconfigured_packages(text: str) -> tuple[str, ...]:
    """Return the packages whose installation has not been completed. The states are those of dpkg(1)."""
    states = ("half-installed", "unpacked", "half-configured")
    return tuple(name for name, rest in machine.key_values(text) if rest.endswith(states))


def facts_script() -> FramedScript:
    """Return the facts script. Its arguments are the host names to resolve."""
    body = read_script("corotui.stack.facts", "script.sh")
    proxmox = dict.fromkeys(("pmxcfs", "shared-conf"), Topic.PROXMOX)
    return FramedScript(body, name="facts", topics=_TOPICS, optional_topics=proxmox, limit=4 << 20, reuse_shell=True)


async def gather_facts(shell: Shell, *, names: Sequence[str] = ()) -> NodeFacts:
    """Gather one node's facts as root. The node resolves `names` in addition to its own host name.

    If a tool fails or hangs, it is listed in `NodeFacts.gaps`, and the remaining facts are still returned. Raises the
    same errors as `Shell.run`, and WorkError if the node's output does not come from the script.
    """
    return await _gather(facts_script(), shell, names)


async def gather_identity(shell: Shell, names: Sequence[str]) -> NodeFacts:
    """Like `gather_facts`, but gather only the names, addresses and corosync.conf, which takes much less time."""
    return await _gather(replace(facts_script(), name="identity"), shell, names)


async def gather_basics(shell: Shell) -> NodeFacts:
    """Like `gather_facts`, but gather only the user, the version of corosync, and whether this is Proxmox VE."""
    return await _gather(replace(facts_script(), name="basics", checks_basics=False), shell, ())


async def _gather(script: FramedScript, shell: Shell, names: Sequence[str]) -> NodeFacts:
    # getent would treat a leading dash as an option, and no valid host name starts with one.
    to_resolve = tuple(dict.fromkeys(name for name in names if name and not name.startswith("-") and "\0" not in name))
    sent = time.time()
    sections = await script.run(shell, *to_resolve)
    received = time.time()

    def parse_output() -> NodeFacts:
        readings = {name: _reading(sections, name) for name in sections}
        facts = parse_facts(shell.node, readings, names=to_resolve, sent=sent, received=received)
        facts = replace(facts, gaps=script.gaps(shell.node, sections))
        hung, left_out = describe_limits(sections)
        hung_sections = tuple(name for name, section in sections.items() if section.timed_out)
        facts = replace(facts, hung=hung, hung_sections=hung_sections, left_out=(*left_out, *facts.left_out))
        if isinstance(shell, LocalShell) and sys.platform == "linux":  # netifaces is installed only on Linux
            return with_local_interfaces(facts)
        return facts

    # Always parse in a thread: even 64 KiB of output can list 1,300 interfaces, which take 0.1 s.
    return await asyncio.to_thread(parse_output)


def _reading(sections: Mapping[str, OutputSection], name: str) -> str | Unread:
    section = sections[name]
    if name == "names" and section.timed_out:  # corosync would get no answer from that resolver either
        return section.text
    if name in ("pmxcfs", "version"):  # their lines say what has failed
        return section.text
    return read_text(sections, name)


async def gather_all(shells: Shells, *, names: Sequence[str] = ()) -> NodeResults[NodeFacts]:
    """Run `gather_facts` on all nodes in parallel."""
    return await on_nodes(shells, lambda shell: gather_facts(shell, names=names))


def complete_conf(node: str, facts: NodeFacts) -> bytes | None:
    """Return a node's corosync.conf, or None if it has none. Raises WorkError if the file was truncated."""
    corosync = facts.corosync
    if corosync.conf is None or corosync.conf_file is None:
        return None
    text = corosync.conf_bytes
    if len(text) != corosync.conf_file.size:
        # The facts contain only the beginning of an oversized file.
        raise WorkError(
            f"{CONF_PATH} is too large: only {len(text):,} of its {corosync.conf_file.size:,} bytes were read.",
            node=node,
            next_step="Check the file on the node. Even the largest cluster does not need a file of this size.",
        )
    return text
