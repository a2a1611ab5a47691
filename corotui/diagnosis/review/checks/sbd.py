"""Checks the relations between the timeouts of SBD, Pacemaker and corosync.

The rules are those of crmsh (sbd.py) and of Pacemaker (watchdog.c).
"""

from collections.abc import Iterator
from math import ceil

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.review.checks.pacemaker import set_property
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import detection_seconds
from corotui.resets.model import StackQuery
from corotui.resets.risks import find_risks
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib import Cib

_MARGIN = 1.2


def sbd_findings(evidence: ReviewEvidence) -> Iterator[Finding]:
    """Yield the findings about SBD and DLM."""
    for risk in find_risks(evidence.stack, evidence.settings):
        if evidence.is_from_file and risk.code == "dlm-multiple-links":
            continue  # only dlm.conf shows the protocol
        yield Finding(
            risk.severity,
            risk.code,
            risk.message,
            remedies=(Remedy("remove the risk", manual=risk.advice),),
            basis=SEEN,
        )
    by_node = evidence.stack.sbd
    if not by_node:
        return
    yield from _coverage(evidence)
    sbd = max(by_node.values(), key=lambda sbd: sbd.watchdog_timeout)
    yield from _own_settings(evidence, sbd)
    cib = evidence.stack.cib
    if cib is not None and cib.is_fencing_enabled:
        yield from _pacemaker_timeouts(evidence, sbd, cib)


def _coverage(evidence: ReviewEvidence) -> Iterator[Finding]:
    by_node = evidence.stack.sbd
    for name in evidence.ring.members:
        sbd = by_node.get(name)
        is_read = not {StackQuery.SBD, StackQuery.SCRIPT}.intersection(evidence.stack.of(name).unreadable)
        if name in evidence.stack.nodes and is_read and (sbd is None or not sbd.is_active or not sbd.is_enabled):
            state = "is not enabled" if sbd is not None and sbd.is_active else "is not running"
            yield Finding(
                Severity.ERROR,
                "sbd-inactive",
                f"sbd {state} on {name}, although the cluster uses SBD.",
                name,
                why="The other nodes may assume that the node was reset while it keeps running.",
                remedies=(
                    Remedy("start sbd", manual=f"Run `systemctl enable sbd` there, then `corotui restart {name}`."),
                ),
                basis=REPORTED,
            )
    if len({(sbd.watchdog_timeout, len(sbd.disks)) for sbd in by_node.values()}) > 1:
        what = f"The watchdog timeout or the number of SBD disks differs between {format_list(list(by_node), most=6)}."
        yield Finding(Severity.WARNING, "sbd-settings-differ", what, basis=SEEN)


def _own_settings(evidence: ReviewEvidence, sbd: Sbd) -> Iterator[Finding]:
    if sbd.msgwait is not None and sbd.msgwait < 2 * sbd.watchdog_timeout:
        yield Finding(
            Severity.ERROR,
            "sbd-msgwait-short",
            f"SBD's msgwait ({sbd.msgwait} s) is less than twice its watchdog timeout ({sbd.watchdog_timeout} s).",
            why="A node can count as fenced before its watchdog has reset it.",
            basis=SEEN,
        )
    if not sbd.watches_pacemaker:
        what = "SBD_PACEMAKER is off, so sbd ignores Pacemaker's state and quorum."
        why = "A node without quorum keeps running." if sbd.is_diskless else "Losing the SBD disks resets all nodes."
        yield Finding(
            Severity.ERROR if sbd.is_diskless else Severity.WARNING,
            "sbd-ignores-pacemaker",
            what,
            why=why,
            basis=SEEN,
        )
    if sbd.start_timeout is not None and sbd.start_delay >= sbd.start_timeout:
        needed = ceil(_MARGIN * sbd.start_delay)
        yield Finding(
            Severity.ERROR,
            "sbd-start-timeout-short",
            f"SBD_DELAY_START ({sbd.start_delay} s) reaches sbd.service's start timeout ({sbd.start_timeout:g} s).",
            why="sbd and Pacemaker cannot start after a reboot.",
            remedies=(Remedy("extend the timeout", manual=f"Set TimeoutStartSec={needed} with `systemctl edit sbd`."),),
            basis=SEEN,
        )
    platform = evidence.platform
    if platform is not None and sbd.watchdog_timeout < platform.watchdog_timeout:
        yield Finding(
            Severity.WARNING,
            "sbd-watchdog-short",
            f"SBD's watchdog timeout is only {sbd.watchdog_timeout} s.",
            why=f"Host maintenance can pause a node for longer. For {platform.name}, {platform.source} gives "
            f"{platform.watchdog_timeout} s.",
            basis=SEEN,
        )
    wanted = detection_seconds(evidence) + (sbd.msgwait or 2 * sbd.watchdog_timeout)
    if 0 < sbd.start_delay < wanted:
        yield Finding(
            Severity.WARNING,
            "sbd-start-delay-short",
            f"SBD_DELAY_START ({sbd.start_delay} s) is shorter than a fencing can take ({wanted} s).",
            why="A node that boots quickly rejoins before its own fencing is complete, and then stops Pacemaker.",
            basis=SEEN,
        )


def _pacemaker_timeouts(evidence: ReviewEvidence, sbd: Sbd, cib: Cib) -> Iterator[Finding]:
    timeout_option = cib.option_name("timeout")
    watchdog_option = cib.option_name("watchdog-timeout")
    reset_time = 2 * sbd.watchdog_timeout
    if 0 < cib.watchdog_timeout < reset_time:
        yield Finding(
            Severity.ERROR,
            "sbd-watchdog-wait-short",
            f"{watchdog_option} ({cib.watchdog_timeout:g} s) is less than twice SBD's watchdog timeout "
            f"({sbd.watchdog_timeout} s).",
            why="Pacemaker can start a lost node's resources elsewhere before that node has been reset.",
            remedies=(set_property(watchdog_option, reset_time),),
            basis=SEEN,
        )
    wait = max(cib.watchdog_timeout, reset_time) if sbd.is_diskless else sbd.msgwait or reset_time
    detection = detection_seconds(evidence)
    remedies = (set_property(timeout_option, ceil(max(60, _MARGIN * wait)) + detection),)
    if cib.fencing_timeout < _MARGIN * wait:
        yield Finding(
            Severity.ERROR,
            "sbd-fencing-timeout-short",
            f"{timeout_option} ({cib.fencing_timeout:g} s) is less than 1.2 times the {wait:g} s that SBD needs.",
            why="Fencing can time out before SBD has completed it.",
            remedies=remedies,
            basis=SEEN,
        )
    elif cib.fencing_timeout < _MARGIN * wait + detection:
        yield Finding(
            Severity.WARNING,
            "sbd-fencing-timeout-short",
            f"{timeout_option} ({cib.fencing_timeout:g} s) leaves no room for token + consensus ({detection} s).",
            why=f"crmsh (2026) adds that time to 1.2 times the {wait:g} s that SBD needs.",
            remedies=remedies,
            basis=SEEN,
        )
