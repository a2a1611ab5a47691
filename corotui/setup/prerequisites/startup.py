"""Finds what would keep the corosync service of a new node from starting with corotui's files. Pure.

A machine that was used before can keep a unit file, options or a second corosync after its packages were removed. The
later steps assume that the service starts the program that corotui has tested, with the files that corotui writes.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import LIBRARY_SHADOWED, SERVICE_ALTERED, Finding, Remedy, Severity
from corotui.cluster.model import Install
from corotui.cluster.phrasing import format_count, format_list
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.patterns import regex
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.startup import CONSOLE_SESSIONS, StartSetting, Startup

_HARMLESS = regex(
    "Description|Documentation|After|Before|Wants|WantedBy|Also|Alias|Type|PIDFile|NotifyAccess|Kill.*|Restart.*"
    "|StartLimit.*|Timeout.*|Standard.*|Syslog.*|Log.*|StateDirectory|RuntimeDirectory|PrivateTmp|Nice|OOM.*"
    "|CPUScheduling.*|CPUWeight|IOScheduling.*|LimitNOFILE|LimitCORE|Limit.*=infinity|ExecStart|ExecStop.*|ExecReload"
    "|ConditionKernelCommandLine=!nocluster|Requires=network-online.target"
)
"""The unit settings that cannot prevent a start or cut the daemon off. ExecStart has checks of its own."""
_PACKAGED_DIRECTORIES = ("/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/")
_CHANGE_SESSIONS = 2
_FILE_VARIABLES = {"COROSYNC_MAIN_CONFIG_FILE": CONF_PATH, "COROSYNC_TOTEM_AUTHKEY_FILE": AUTHKEY_PATH}
_TUNING_OPTIONS = {1: r"-[fp]+", 2: r"-[fprR]+|-P ?\S+", 3: r"-f|-l ?\S+"}
"""By major release, the options with which the daemon still starts and reads the usual files (exec/main.c)."""


def findings(facts: Mapping[str, NodeFacts], new: Collection[str], install: Install) -> Iterator[Finding]:
    """Yield the findings about the nodes in `new`, which have not run this cluster yet."""
    for node, own in facts.items():
        if node not in new:
            continue
        yield from _ssh_sessions(node, own)
        yield from _altered_service(node, facts)
        yield from _options(node, own)
        yield from _programs(node, own.startup)
        yield from _libraries(node, facts)
        yield from _files(node, own.startup)
        if own.startup.is_remote_node:
            yield _remote_node(node)
        if install.pacemaker and own.startup.is_pacemaker_masked:
            what = f"The Pacemaker service is masked on {node} and cannot be started."
            unmask = Remedy(f"unmask Pacemaker on {node}", node, ("systemctl unmask pacemaker.service",))
            yield Finding(Severity.ERROR, "pacemaker-masked", what, node=node, remedies=(unmask,), basis=SEEN)


def _ssh_sessions(node: str, facts: NodeFacts) -> Iterator[Finding]:
    if not facts.startup.lacks_ssh_sessions:
        return
    allowed = facts.startup.ssh_sessions or 0
    why = f"A change needs one session for its lock and one for its commands. The console needs {CONSOLE_SESSIONS}."
    manual = (
        f"Find the setting on {node} with `grep -ri MaxSessions /etc/ssh`, and change it to 10, the default. Or end "
        "sshd_config with `Match User NAME` and `MaxSessions 10`, for one user. Reload sshd, and check again."
    )
    yield Finding(
        Severity.ERROR if allowed < _CHANGE_SESSIONS else Severity.WARNING,
        "ssh-sessions",
        f"sshd on {node} allows only {format_count(allowed, 'session')} on each connection (MaxSessions).",
        node=node,
        why=why,
        remedies=(Remedy(f"raise MaxSessions on {node}", node, manual=manual),),
        basis=SEEN,
    )


def _label(setting: StartSetting) -> str:
    return f"{setting.name}={setting.value}" if setting.value else setting.name


def _risky_settings(facts: NodeFacts) -> list[StartSetting]:
    risky = []
    for setting in facts.startup.unit_settings:
        # A complete unit, as a source build installs it, names the usual file with the options.
        is_usual = setting.name == "EnvironmentFile" and setting.source.endswith(".service")
        if not (is_usual or _HARMLESS.fullmatch(setting.name) or _HARMLESS.fullmatch(_label(setting))):
            risky.append(setting)
    return risky


def _altered_service(node: str, facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Only a start would show the effect of such settings. Those that all nodes have are probably intended."""
    risky = _risky_settings(facts[node])
    if not risky:
        return
    everywhere = set(map(_label, risky))
    for other in facts.values():
        everywhere &= set(map(_label, _risky_settings(other)))
    unusual = [setting for setting in risky if _label(setting) not in everywhere]
    shown = unusual or risky
    files = list(dict.fromkeys(setting.source for setting in shown))
    settings = format_list(list(dict.fromkeys(map(_label, shown))), most=3)
    why = "That can keep corosync from starting or from reaching the other nodes, and corotui cannot test it."
    if unusual:
        why += " Other nodes do not have it."
    manual = "If it is left from an earlier use of the machine, remove it there. Then run `systemctl daemon-reload`."
    yield Finding(
        Severity.ERROR if unusual else Severity.WARNING,
        SERVICE_ALTERED,
        f"On {node}, {format_list(files, most=2)} sets {settings} for the corosync service.",
        node=node,
        why=why,
        remedies=(Remedy(f"check the corosync service on {node}", node, manual=manual),),
        basis=SEEN,
    )


def _options(node: str, facts: NodeFacts) -> Iterator[Finding]:
    last_assignments = {variable.name: variable for variable in facts.startup.variables}
    for setting in last_assignments.values():
        usual = _FILE_VARIABLES.get(setting.name)
        if usual is None:
            yield from _wrong_options(node, facts, setting.value, setting.source)
        elif setting.value not in ("", usual):
            what = f"On {node}, {setting.source} sets {setting.name} to {setting.value}."
            yield _other_start(node, what, f"corosync would not read {usual}, which corotui writes.", setting.source)
    fixed = re.sub(r"\$\S+", "", facts.startup.arguments)
    yield from _wrong_options(node, facts, fixed, "the unit (`systemctl cat corosync`)")


def _wrong_options(node: str, facts: NodeFacts, options: str, source: str) -> Iterator[Finding]:
    release = facts.corosync.release
    allowed = list(_TUNING_OPTIONS.values()) if release is None else [_TUNING_OPTIONS[release.grammar]]
    known = "|".join((*allowed, f"-f?c ?{re.escape(CONF_PATH)}"))
    wrong = " ".join(re.sub(rf"(?<!\S)(?:{known})(?!\S)", "", options).split())
    if not wrong:
        return
    why = "With that option, corosync would exit immediately."
    if re.search(r"(?<!\S)-f?c", wrong):
        why = f"corosync would not read {CONF_PATH}, which corotui writes."
    yield _other_start(node, f"On {node}, {source} starts corosync with `{wrong}`.", why, source)


def _other_start(node: str, what: str, why: str, source: str) -> Finding:
    remedy = Remedy(f"correct the options of corosync on {node}", node, manual=f"Remove that setting from {source}.")
    return Finding(Severity.ERROR, "corosync-options", what, node=node, why=why, remedies=(remedy,), basis=SEEN)


def _programs(node: str, startup: Startup) -> Iterator[Finding]:
    if startup.missing_program:
        manual = "`systemctl cat corosync` shows the file that names it. Remove that file if it is left from a build."
        yield Finding(
            Severity.ERROR,
            "corosync-shadowed",
            f"The corosync service on {node} starts {startup.missing_program}, which does not exist or cannot be run.",
            node=node,
            remedies=(Remedy(f"correct the corosync service on {node}", node, manual=manual),),
            basis=SEEN,
        )
    if startup.shadowed:
        yield _two_installations(node, [item.in_path for item in startup.shadowed], startup.shadowed[0].of_service)


def _two_installations(node: str, in_path: Sequence[str], of_service: str) -> Finding:
    manual = (
        f"To use {of_service}, move {format_list(in_path)} out of the PATH on {node}. "
        "To use the other installation, correct the file that `systemctl cat corosync` shows."
    )
    return Finding(
        Severity.ERROR,
        "corosync-shadowed",
        f"{node} has two installations of corosync. Commands find {in_path[0]}, but the service uses {of_service}.",
        node=node,
        why="corotui would test and query another program than the one that runs.",
        remedies=(Remedy(f"keep one corosync on {node}", node, manual=manual),),
        basis=SEEN,
    )


def _libraries(node: str, facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Libraries that all nodes have are probably intended, and a corosync that was built by hand needs its own."""
    paths = facts[node].startup.local_libraries
    program = facts[node].corosync.path
    if not paths or (program and not program.startswith(_PACKAGED_DIRECTORIES)):
        return
    is_intended = all(own.startup.local_libraries == paths for own in facts.values())
    patterns = format_list([f"{path}*" for path in paths])
    manual = f"If an earlier build has left them, remove the files {patterns} on {node}. Then run `ldconfig`."
    yield Finding(
        Severity.WARNING if is_intended else Severity.ERROR,
        LIBRARY_SHADOWED,
        f"On {node}, corosync would load {format_list(paths, most=2)} instead of the files of its packages.",
        node=node,
        why="A library of another release can keep corosync from starting, or from encrypting.",
        remedies=(Remedy(f"remove the old libraries on {node}", node, manual=manual),),
        basis=SEEN,
    )


def _remote_node(node: str) -> Finding:
    manual = (
        f"Remove {node} from the list of nodes. Or remove it from that cluster, and then run "
        f"`systemctl disable --now pacemaker_remote` on {node} and uninstall Pacemaker Remote."
    )
    return Finding(
        Severity.ERROR,
        "pacemaker-remote",
        f"Pacemaker Remote is running or enabled on {node}, so another cluster may run its services there.",
        node=node,
        why="A machine cannot be a remote node and a member. If the daemon stops, that cluster may fence the machine.",
        remedies=(Remedy(f"leave {node} out", manual=manual),),
        basis=SEEN,
    )


def _files(node: str, startup: Startup) -> Iterator[Finding]:
    for path in startup.wrong_types:
        kind = "a regular file" if path in _FILE_VARIABLES.values() else "a directory"
        manual = f"Run `{command('ls', '-ld', path)}` on {node}. Mount the file system that it refers to, or remove it."
        yield _unusable(node, path, f"{path} on {node} exists, but is not {kind}.", manual)
    for path in startup.locked_files:
        manual = (
            f"Run `{command('lsattr', '-d', path)}` and `{command('findmnt', path)}` on {node}. Remove an attribute "
            f"with `{command('chattr', '-ia', path)}`, or unmount the file."
        )
        yield _unusable(node, path, f"Not even root can replace {path} on {node}.", manual)


def _unusable(node: str, path: str, what: str, manual: str) -> Finding:
    remedy = Remedy(f"make {path} writable on {node}", node, manual=manual)
    return Finding(Severity.ERROR, "file-unusable", what, node=node, place=path, remedies=(remedy,), basis=SEEN)
