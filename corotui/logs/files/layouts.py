"""Tell from its path what a file in a report or directory holds.

The layouts are those of Pacemaker's crm_report, crmsh's `crm report` and hb_report, `sos report`, and supportconfig.
"""

import re
from enum import Enum, auto
from pathlib import PurePosixPath

from corotui.logs.files.unpack import COMPRESSION_SUFFIX
from corotui.patterns import regex


class FileRole(Enum):
    """What a file is used for."""

    IGNORED = auto()
    SECRET = auto()
    LOG = auto()
    CONF = auto()
    DATE = auto()
    """The file tells when or in which time zone a report was made."""
    UNKNOWN = auto()
    """The file is read if its content looks like a log or an archive."""


_SECRET = regex(r"(?i).*authkey.*|id_(?:rsa|ecdsa|ed25519).*|.*\.(?:key|pem|p12)|g?shadow-?|pwdfile.*")
_ROTATED = r"(?:[.-][0-9]{1,10}(?:-[0-9]+)*)?(?:\.extract\.txt|\.tailed|\.txt)?"
_LOG = regex(
    r"(?:var\.log\.(?:\w+\.)?)?"
    r"(?:messages|syslog|secure|warn|ha-log|cluster-log|journal"
    r"|(?:journal(?:_\w+)?|pacemaker|corosync|daemon|kern|auth)\.log)"
    rf"{_ROTATED}|.*journalctl_--no-pager(?!.*(?:_verbose|_json|--list-boots)).*"
)
_SUPPORTCONFIG = regex(r"(?:scc|nts)_.*")
_SUPPORTCONFIG_LOGS = ("ha.txt", "boot.txt")
_DATE_FILES = (
    ".env",
    "description.txt",
    "time.txt",
    "basic-environment.txt",
    "etc/timezone",
    "sos_commands/date/date",
    "sos_commands/date/date_--utc",
    "sos_commands/general/date",
    "sos_commands/systemd/timedatectl",
)
_HOST_NAME = regex(r"[A-Za-z][\w.-]*|[0-9]+(?:\.[0-9]+){3}")
_NO_NODE = regex(
    r"(?i)(?:logs?|cluster|corosync|pacemaker|tmp|downloads|desktop|out|output|export|paste|mail|attachment|untitled)"
    r"(?:[-_][0-9]+)*"
)
_SOS = regex(r"sosreport-.*|sos_\w+")
# Summaries that quote the logs, and large files that have timestamps but no log.
_NOT_LOGS = regex(
    r"(?:events|analysis|sysstats|sysinfo|crm_mon|ocfs2|dlm_dump|quorum_qdevice_qnetd)\.txt|collector|report\.out"
    r"|.*blackbox.*|fdata-.*|.*\.(?:info|xml|journal~?)|pe-\w+-[0-9]+"
)


def role_of(path: PurePosixPath) -> FileRole:
    """Return the role of a file in an archive or directory."""
    name = COMPRESSION_SUFFIX.sub("", path.name)
    folders = path.parts[:-1]
    if _SECRET.fullmatch(name):
        return FileRole.SECRET
    if name == "corosync.conf":
        return FileRole.CONF
    if date_file_length(path) is not None:
        return FileRole.DATE
    if _NOT_LOGS.fullmatch(name):
        return FileRole.IGNORED
    if _LOG.fullmatch(name) or name in _SUPPORTCONFIG_LOGS:
        return FileRole.LOG
    if any(_SOS.fullmatch(folder) or _SUPPORTCONFIG.fullmatch(folder) for folder in folders):
        return FileRole.IGNORED
    return FileRole.UNKNOWN


def is_wanted(path: PurePosixPath) -> bool:
    """True if a file in an archive or directory is worth opening."""
    return role_of(path) not in (FileRole.IGNORED, FileRole.SECRET)


def date_file_length(path: PurePosixPath) -> int | None:
    """For a file with a report's date, return the length of its path within the report. Otherwise return None."""
    return next((len(name) for name in _DATE_FILES if f"/{path}".endswith(f"/{name}")), None)


def node_of(path: PurePosixPath) -> str:
    """Guess the node of a log that names no host: from an sos report's name, the file's name or its directory."""
    for folder in path.parts[:-1]:
        if match := re.fullmatch(r"sosreport-(.+?)(?:-[0-9]{5,})?-[0-9]{4}-[0-9]{2}-[0-9]{2}-\w+", folder):
            return match[1]
    name = COMPRESSION_SUFFIX.sub("", path.name)
    if address := re.match(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}\b", name):
        return address[0]
    stem = re.sub(r"[-_]?(?:corosync|pacemaker|journal|dmesg|syslog|messages)[-_]?", "", name.partition(".")[0])
    if _may_be_node(stem) and not _LOG.fullmatch(name):
        return stem
    # The directory of a file such as "1.txt" is wherever the user saved it.
    is_named_like_log = not stem or _LOG.fullmatch(name) is not None
    return path.parent.name if is_named_like_log and _may_be_node(path.parent.name) else ""


def _may_be_node(name: str) -> bool:
    return _HOST_NAME.fullmatch(name) is not None and _NO_NODE.fullmatch(name) is None
