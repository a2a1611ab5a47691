"""The prerequisites as a list of checks, so that the passed checks can be shown as well as the findings."""

from collections.abc import Callable, Iterable, Mapping

from corotui.classes import dataclass
from corotui.cluster.finding import (
    NOT_ROOT,
    OUTPUT_TOO_LARGE,
    PACKAGE_REMOVED,
    RUNNING_CLUSTER,
    SAMPLE_RUNNING,
    SERVICE_ALTERED,
    TOOL_HUNG,
    Finding,
)
from corotui.cluster.gaps import Topic
from corotui.stack.facts.model import NodeFacts


@dataclass(frozen=True, slots=True)
class Prerequisite:
    """A row of the table of prerequisites."""

    title: str
    observe: Callable[[NodeFacts], str | None]
    """Returns a word for what a node has, or None if its facts do not allow the check."""
    codes: Mapping[str, str]
    """The codes of the check's findings, each with the word for a node that fails. A note has no word."""
    about: str
    """What the check requires, and why."""

    def select(self, findings: Iterable[Finding]) -> list[Finding]:
        """Return the findings that belong to this check."""
        return [finding for finding in findings if finding.code in self.codes]


def _system(facts: NodeFacts) -> str | None:
    return facts.os.short_name or None


def _root(facts: NodeFacts) -> str | None:
    if not facts.has_read(Topic.SSH):
        return None
    return "root" if facts.uid == 0 else "sudo"


def _cluster(facts: NodeFacts) -> str | None:
    if not facts.has_read(Topic.PROCESSES, Topic.CONF):
        return None
    is_unread = facts.corosync.running and not facts.corosync.conf
    return None if is_unread else ""


def _service(facts: NodeFacts) -> str | None:
    return facts.service_manager.value if facts.has_read(Topic.SERVICE, Topic.PROGRAMS) else None


def _packages(facts: NodeFacts) -> str | None:
    if facts.package_checks is None:
        return "" if facts.corosync.version else None
    if not all(check.can_install for check in facts.package_checks):
        return None
    return "downloaded" if facts.package_checks else ""


def _disks(facts: NodeFacts) -> str | None:
    return "" if facts.disks else None


def _clock(facts: NodeFacts) -> str | None:
    if facts.clock is None:
        return None
    return "synced" if facts.clock.synchronised else ""


def _ports(facts: NodeFacts) -> str | None:
    return "" if "ss" in facts.commands and not facts.hung and facts.has_read(Topic.PORTS) else None


_SYSTEM_CODES = {TOOL_HUNG: "tool hung", OUTPUT_TOO_LARGE: "cut off", "selinux-enforcing": ""}
_CLUSTER_CODES = {
    RUNNING_CLUSTER: "member",
    "pacemaker-remote": "remote node",
    "other-cluster-conf": "stopped",
    SAMPLE_RUNNING: "",
    "corosync-running": "",
    "pacemaker-running": "",
    "managed-by-proxmox": "",
    "managed-by-pcsd": "",
    "managed-by-crmsh": "",
}
_SERVICE_CODES = {
    "service-manager-unknown": "unknown",
    "corosync-masked": "masked",
    "pacemaker-masked": "masked",
    SERVICE_ALTERED: "altered",
    "corosync-options": "options",
    "file-unusable": "bad file",
    "corosync-runs-twice": "runs twice",
    "log-directory-missing": "no log dir",
}
_PACKAGE_CODES = {
    "package-unavailable": "failed",
    PACKAGE_REMOVED: "conflict",
    "package-lock-held": "locked",
    "signed-packages-only": "only signed",
    "repository-disabled": "",
}
PACKAGES = "packages"
PREREQUISITES = (
    Prerequisite("system", _system, _SYSTEM_CODES, "corotui must be able to read the system, to choose its packages."),
    Prerequisite(
        "root access",
        _root,
        {NOT_ROOT: "none", "ssh-sessions": "ssh limit"},
        "corotui needs root to install packages and to write /etc/corosync.",
    ),
    Prerequisite(
        "no other cluster", _cluster, _CLUSTER_CODES, "A rollout would take a member away from its present cluster."
    ),
    Prerequisite("service", _service, _SERVICE_CODES, "The service manager must be able to start corosync."),
    Prerequisite(
        PACKAGES,
        _packages,
        _PACKAGE_CODES,
        "Each node must be able to download and install the packages that it lacks.",
    ),
    Prerequisite(
        "disk space",
        _disks,
        {"disk-room": "low", "disk-read-only": "read-only"},
        "corosync exits if it cannot write its state, and it needs shared memory.",
    ),
    Prerequisite(
        "clock",
        _clock,
        {"clock-offset": "wrong", "clock-not-synchronised": "", "operator-clock": ""},
        "The logs of the nodes can be compared only if their clocks agree.",
    ),
    Prerequisite("UDP ports", _ports, {"port-in-use": "in use"}, "No other program may use the ports of corosync."),
)
PREREQUISITE_CODES = frozenset(code for check in PREREQUISITES for code in check.codes)
