"""Shell quoting, and the commands that start and stop corosync."""

import shlex
from enum import StrEnum
from typing import Literal

ServiceCommand = Literal["start", "stop", "restart"]

_MAX_OPERATOR_COMMAND = 10_000  # characters


def quote(word: str) -> str:
    """Quote one shell word. Raises ValueError for a NUL character, which a program argument cannot contain."""
    if "\0" in word:
        raise ValueError("a shell word cannot contain a NUL")
    return shlex.quote(word)


def command(*words: str) -> str:
    """Quote and join words into a command line: `command("rm", "-f", "a b")` returns `rm -f 'a b'`."""
    return " ".join(quote(word) for word in words)


def restore_labels(words: str) -> str:
    """Return a command that gives files the SELinux labels of their paths, and always succeeds.

    `words` are shell words. Without this, a new file has the label of its directory.
    """
    return f"{{ ! command -v restorecon >/dev/null || restorecon -i {words} || :; }}"


def operator_command_fault(text: str) -> str:
    """Return why an operator's shell command is not accepted, as a clause such as "must be …", or "" if it is."""
    is_printable = text.replace("\n", "").replace("\t", "").isprintable()
    if not text.strip() or len(text) > _MAX_OPERATOR_COMMAND or not is_printable:
        return f"must be a command of 1 to {_MAX_OPERATOR_COMMAND} printable characters"
    return ""


class ServiceManager(StrEnum):
    """The service manager of a node. UNKNOWN uses the SysV commands, which most systems accept."""

    SYSTEMD = "systemd"
    SYSV = "sysv"
    UNKNOWN = ""

    @classmethod
    def from_text(cls, text: str) -> ServiceManager:
        """Return the service manager with this name, or UNKNOWN."""
        return next((manager for manager in cls if manager.value == text), cls.UNKNOWN)

    def command(self, action: ServiceCommand, service: str = "corosync") -> str:
        """Return the command that an administrator would type to start, stop or restart a service."""
        return f"systemctl {action} {service}" if self is self.SYSTEMD else f"service {service} {action}"

    @property
    def enable_command(self) -> str:
        """The command that enables corosync at boot."""
        if self is self.SYSTEMD:
            return "systemctl enable corosync"
        return (
            "if command -v chkconfig >/dev/null; then chkconfig corosync on; "
            "else update-rc.d corosync defaults && update-rc.d corosync enable; fi"
        )

    @property
    def disable_command(self) -> str:
        """The command that disables corosync at boot."""
        if self is self.SYSTEMD:
            return "systemctl disable corosync"
        return (
            "if command -v chkconfig >/dev/null; then chkconfig corosync off; "
            "else update-rc.d corosync disable; ! ls /etc/rc3.d/S*corosync >/dev/null 2>&1; fi"
        )

    @property
    def reset_failed_command(self) -> str:
        """The command that clears the service's failed state, or "" if none is needed.

        After five consecutive failures, systemd refuses to start a unit until its failed state is reset.
        """
        return "systemctl reset-failed corosync" if self is self.SYSTEMD else ""
