"""Checks of the logging section of corosync.conf."""

from collections.abc import Iterator

from corotui.conf.diagnostic import Diagnostic, write_key
from corotui.conf.lint.context import LintContext
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine, to_display

_SECTIONS = ("logging", "logging.logger_subsys", "logging.logging_daemon")
_RENAMED = {"to_file": "to_logfile", "syslog_level": "syslog_priority"}
_SUBSYSTEMS = frozenset(
    {"APIDEF", "CFG", "CMAP", "CPG", "KNET", "MAIN", "MON", "NOZZLE", "PLOAD", "QB", "QUORUM", "SERV", "STATS", "SYNC"}
    | {"TOTEM", "VOTEQ", "WD", "YKD"}
)
_SUBSYSTEMS_V1 = frozenset({"AMF", "CKPT", "CLM", "CONFDB", "EVT", "IPC", "IPCS", "LCK", "MSG", "TMR", "pcmk"})
"""The subsystems of corosync 1.x and its plugins."""


def lint_logging(context: LintContext) -> Iterator[Diagnostic]:
    """Report logging options that have no effect, are deprecated or flood the log."""
    yield from _logfile(context)
    for section, line, key in context.options:
        if section.path not in _SECTIONS:
            continue
        if line.key == "debug" and line.value in ("on", "trace"):
            why = "Debug messages fill the log. Set debug: off after troubleshooting; a reload applies the change."
            yield context.at(line).info("debug", f"debug is {line.value}.", why)
        elif current := _RENAMED.get(line.key):
            message = f"{line.key} was renamed to {current}."
            yield context.at(line, "key").info("old-name", message, fix=write_key(line, current))
        elif key == "logging.logger_subsys.subsys":
            yield from _subsystem(context, line)


def _logfile(context: LintContext) -> Iterator[Diagnostic]:
    to_logfile = context.option("logging.to_logfile")
    logfile = context.option("logging.logfile")
    if to_logfile is not None and to_logfile.value in ("yes", "on") and logfile is None:
        why = "No log file is written. Set logfile; its directory must exist."
        # Nothing is lost while syslog gets the messages.
        severity = Severity.WARNING if context.cmap.text("logging.to_syslog") in ("no", "off") else Severity.INFO
        message = "to_logfile is enabled, but logfile is not set."
        yield context.at(to_logfile).diagnostic(severity, "logfile-missing", message, why)
    switches = (to_logfile, context.option("logging.to_file"))
    is_off = all(line is None or line.value in ("no", "off") for line in switches)
    if logfile is not None and logfile.value and is_off:
        why = "corosync still opens the file, and does not start if it cannot. Set to_logfile: yes, or remove logfile."
        yield context.at(logfile, "key").info("logfile-unused", "logfile is set, but to_logfile is off.", why)


def _subsystem(context: LintContext, line: ConfLine) -> Iterator[Diagnostic]:
    name = to_display(line.value)
    place = context.at(line, "value")
    if not name or "." in name:
        why = "corosync ignores the section if the name is empty or contains a dot."
        yield place.info("subsys-unknown", f"{name!r} is not a valid subsystem name.", why)
    elif name not in _SUBSYSTEMS and name not in _SUBSYSTEMS_V1:
        why = "The section has no effect. Subsystems have names such as TOTEM, QUORUM, MAIN, CFG and KNET."
        yield place.info("subsys-unknown", f"corosync has no subsystem {name}.", why)
