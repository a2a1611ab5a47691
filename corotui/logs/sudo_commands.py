"""Decide which of the commands that sudo logs are worth showing, and how much of each. Pure."""

import re

from corotui.patterns import regex

_READ_ONLY_PROGRAM = regex(
    r"cat|less|more|head|tail|[ez]?grep|ls\w*|stat|find|diff|df|du|ps|pgrep|h?top|ss|netstat|dmesg|journalctl|id|true"
    r"|test|which|ping|tcpdump|crm_(?:mon|verify|simulate|report)|ip6?tables-save|corosync-(?:cmapctl|qdevice-tool)"
)
_READ_ONLY_ARGUMENT = regex(
    r"status|show|list(?:-[\w-]+)?|is-[\w-]+|cat|--(?:query|list|locate|wait|help|version|history)|-[QGL]"
)
_STATUS_QUERY = regex(r"corosync-(?:quorumtool|cfgtool)(?: -[slnbi]+)*|ip(?: -\w+)* \w+|pcs(?: \w+)?(?: config)?")
_PLAIN_PROGRAM = regex(
    r"systemctl|service|ch(?:mod|own|grp|attr)|rm|rmdir|mkdir|mv|cp|ln|touch|truncate|fallocate|umount|ifup|ethtool|tc"
    r"|ip6?tables|nft|ufw|firewall-cmd|sysctl|modprobe|rmmod|setenforce|swapoff|(?:user|group)del|hostnamectl|dpkg"
    r"|apt(?:-get)?|rpm|dnf|yum|zypper|vim?|nano|sudoedit|corosync-\w+|pg_ctl\w*|[lv]g?v?change|drbdadm|timedatectl"
    r"|networkctl|netplan|logrotate|a2(?:en|dis)\w+|apache2?ctl"
)
"""The programs whose arguments hold no secret."""
_QUOTING = regex(r"['\"\\`(]")
_SHELL_WORD = regex(r"[^\s'\";|&<>]+")
_HARMLESS_WORD = regex(
    r"/(?:etc|usr|var|srv|opt|run|dev|mnt|home|root|lib|proc|sys|tmp|data)(?:/[\w.@+-]+)*/?|[0-9.]{7,15}(?:/\d+)?"
)
_CLUSTER_TOOL = regex(r"pcs|crm|crm_\w+|cibadmin|attrd_updater|stonith_admin|ip")
_BEFORE_VALUE = regex(r"-[vUX].*|--(?:parameter-value|update|xml-text).*|auth|xfrm|secret|param|.*=.*")


def shown_command(command: str) -> str:
    """Return a command without the words that could be secrets, or "" if the command changes nothing."""
    path, *arguments = command.split() or [""]
    program = path.rpartition("/")[2]
    is_query = any(map(_READ_ONLY_ARGUMENT.fullmatch, arguments[:4])) and program not in ("sh", "bash")
    if is_query or _READ_ONLY_PROGRAM.fullmatch(program) or _STATUS_QUERY.fullmatch(" ".join((program, *arguments))):
        return ""
    # sudo logs the arguments of one program. Only a shell line can have other programs after a harmless one.
    return without_secrets(command, is_shell_line=False)


def without_secrets(command: str, *, is_shell_line: bool = True) -> str:
    """Return a command line with "…" in place of the words that could be secrets."""
    path, *arguments = command.split() or [""]
    program = path.rpartition("/")[2]
    if "=" in path:  # a variable before the program
        if is_shell_line and _QUOTING.search(path):  # its value can continue after a space
            return f"{path.partition('=')[0]}=…"
        rest = without_secrets(" ".join(arguments[:50]), is_shell_line=is_shell_line)
        return f"{path.partition('=')[0]}=… {rest}".strip()
    if _PLAIN_PROGRAM.fullmatch(program) and not is_shell_line:
        words = arguments
    elif _CLUSTER_TOOL.fullmatch(program) and not is_shell_line:
        words = _without_values(arguments)
    else:
        inner = _SHELL_WORD.findall(" ".join(arguments))
        words = [word if _HARMLESS_WORD.fullmatch(word) else "…" for word in inner]
    return re.sub(r"…(?: …)+", "…", " ".join((path, *words)))


def _without_values(arguments: list[str]) -> list[str]:
    """Return the arguments of a tool up to the first value that it sets. Pacemaker's log has the harmless values."""
    for position, argument in enumerate(arguments):
        if _BEFORE_VALUE.fullmatch(argument):
            is_short_option = argument.startswith("-") and not argument.startswith("--")
            name = argument[:2] if is_short_option else argument.partition("=")[0]
            return [*arguments[:position], f"{name}=…" if "=" in argument else f"{name} …"]
    return arguments
