"""The command that gives the operator a root shell on a node. It is OpenSSH's client, with the settings of corotui."""

from collections.abc import Sequence
from pathlib import Path

from corotui.cluster.commands import command
from corotui.cluster.model import Node
from corotui.ssh.openssh import SshTarget, accepted_files, resolve_target, target_options

# Only bash can put text on a command line without running it. Ctrl+C there must lead to the shell too.
_SHELL = (
    'printf "%s\\n" "$1"; trap : INT; '
    'if [ -z "$2" ]; then :; elif command -v bash >/dev/null; then '
    """bash -c 'IFS= read -e -r -i "$1" -p "# " line && eval "$line"' bash "$2"; """
    'else printf "%s\\n" "$2"; fi; cd; exec "${SHELL:-sh}" -l'
)
_NO_FORWARDING = ("ClearAllForwardings=yes", "ForwardAgent=no", "ForwardX11=no", "Tunnel=no", "PermitLocalCommand=no")


def shell_words(node: Node, typed: str, *, is_root: bool) -> list[str]:
    """Return the command that runs on the node. `typed` waits on its command line until the operator presses Enter."""
    greeting = f"This is a shell on {node.name}. Type exit to return to corotui."
    if not typed.isprintable():  # a newline would run it
        typed = ""
    if typed:
        greeting += " Enter runs the command below, and Ctrl+C discards it."
    sudo = ["sudo", "-H"] if node.ssh.sudo and not is_root else []
    return [*sudo, "sh", "-c", _SHELL, "sh", greeting, typed]


async def ssh_words(node: Node, typed: str, known_hosts: Path, config: str | None, log: Path) -> list[str]:
    """Return the command for this machine. ssh writes its errors to `log`. Raises the errors of `resolve_target`."""
    target = await resolve_target(node.host, node.ssh, config)
    # ssh adds a key to the first file, which must be the operator's own.
    files = " ".join(map(_quoted, (*target.known_hosts, *accepted_files(known_hosts))))
    settings = [*_NO_FORWARDING, "UpdateHostKeys=no", f"UserKnownHostsFile={files}"]
    if not target.refuses_unknown_keys:  # with "no", ssh would give the sudo password to a host with another key
        settings.append("StrictHostKeyChecking=ask")
    if node.ssh.key:
        settings += [f"IdentityFile={_quoted(target.identity_files[0])}", "IdentitiesOnly=yes"]
    if node.ssh.jump:
        settings.append(f"ProxyJump={','.join(map(_hop, target.jumps)) or 'none'}")
    if target.setting("remotecommand"):
        settings.append("RemoteCommand=none")
    words = ["ssh", "-t", "-E", str(log), *target_options(node.ssh, config)]
    for setting in settings:
        words += ["-o", setting]
    return [*words, "--", node.host, command(*shell_words(node, typed, is_root=target.user == "root"))]


def _quoted(path: Path) -> str:
    """ssh splits such an option at spaces, and expands % in it (ssh_config(5))."""
    escaped = str(path).replace("%", "%%").replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


def _hop(jump: SshTarget) -> str:
    host = f"[{jump.name}]" if ":" in jump.name else jump.name
    return f"{jump.user}@{host}:{jump.port}"


def ssh_failure(logged: Sequence[str]) -> str:
    """Return why ssh has failed, from the lines of its log, or "" if they do not say that."""
    # OpenSSH 10 warns with "**" about a key exchange that is not post-quantum, also in a session that works.
    errors = [line for line in logged if not line.startswith("**")]
    if not errors:
        return ""
    # The ssh for a jump host does not write to that log, and its connection has no address.
    if "UNKNOWN port 65535" in errors[-1]:
        return "the connection through the jump host or the proxy command was closed. Run ssh yourself to see why."
    return errors[-1]
