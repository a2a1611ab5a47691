"""Proposes a longer token timeout if short interruptions have cost the token, or nearly so."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import ceil

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_datetime, format_duration
from corotui.cluster.text import parse_int
from corotui.diagnosis.review.checks.sbd import sbd_findings
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import detection_seconds
from corotui.monitor.stability.text import describe_disturbance, format_timer
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind

_LONGEST_TOKEN = 30.0
"""Seconds. No vendor's guide goes beyond Azure's value, so a longer interruption needs another cure."""
_LONGEST_INTERRUPTION = 20.0
_RESERVE = 1.1  # so that the same interruption does not cause the same advice again
_ROUNDING = 0.001
_PROXMOX_WATCHDOG = 60
_MAX_EVIDENCE = 5
_REMOVE_CAUSE = Remedy(
    "remove the cause of the interruptions",
    manual=f"No usual token timeout (at most {format_timer(_LONGEST_TOKEN)}) is certain to cover them. Look for a "
    "snapshot, a live migration, swapping or a network failure at those times.",
)


def margin_findings(evidence: ReviewEvidence) -> Iterator[Finding]:
    """`token-margin-thin`: the last week had interruptions that a longer timeout would have absorbed."""
    stability = evidence.ring.stability
    if stability is None or not stability.timers.timeout or not stability.timers.tolerated_pause:
        return
    timeout = stability.timers.timeout
    tolerated = stability.timers.tolerated_pause
    share = tolerated / timeout  # the same for any timeout
    lengths = {item: _interruption(item, share) for item in stability.past.disturbances}
    near = [item for item, seconds in lengths.items() if tolerated - _ROUNDING <= seconds <= _LONGEST_INTERRUPTION]
    if not near:
        return
    longest = max(lengths[item] for item in near)
    wanted = min(_LONGEST_TOKEN, max(1.5 * timeout, _RESERVE * longest / share))
    remedies = []
    if longest > share * max(wanted, timeout):
        remedies.append(_REMOVE_CAUSE)
    if wanted > timeout and evidence.views:  # the proposal needs the settings of a member
        remedies.append(_raise_token(evidence, timeout, wanted, tolerated))
    yield Finding(
        Severity.WARNING,
        "token-margin-thin",
        f"The ring was interrupted for up to about {format_duration(longest)} in the last week. With the token timeout "
        f"of {format_timer(timeout)}, as little as {format_duration(tolerated)} can cost the token.",
        why="The ring needs the rest of the timeout to recover. A lost token is the last warning before a node is "
        "removed. `corotui why` shows what the nodes were doing.",
        evidence=_evidence(near[-_MAX_EVIDENCE:]),
        remedies=tuple(remedies),
        basis=REPORTED,
    )


def _interruption(item: Disturbance, tolerated_share: float) -> float:
    """Return for how long a node or the network was probably interrupted, or 0 if no timeout would have helped."""
    if item.is_planned or item.seconds is None or item.cause in (DisturbanceCause.NO_RESPONSE, DisturbanceCause.PAUSE):
        return 0.0
    if item.kind is DisturbanceKind.PAUSE:
        return item.seconds
    # The wait of a node that has left ends with the consensus timeout, however long the interruption was.
    if item.timeout is not None and item.seconds < 2 * item.timeout:
        return max(tolerated_share * item.timeout, item.seconds - item.timeout / 2)
    return 0.0


def _evidence(items: Sequence[Disturbance]) -> tuple[Evidence, ...]:
    found = []
    for item in items:
        wording = describe_disturbance(item)
        text = ", ".join(filter(None, (wording.text, wording.detail)))
        found.append(Evidence(f"{format_datetime(item.at)} {text}", item.node, "journal"))
    return tuple(found)


def _raise_token(evidence: ReviewEvidence, timeout: float, wanted: float, tolerated: float) -> Remedy:
    settings = evidence.views[0].settings
    # corosync adds token_coefficient for each node beyond the second.
    coefficient = parse_int(settings.get("totem.token_coefficient", "650")) or 0
    added = coefficient * max(0, len(evidence.settings.node_ids) - 2)
    token = ceil((wanted * 1000 - added) / 1000) * 1000
    effective = token + added
    consensus = effective * 12 // 10  # the default
    after = replace(evidence, settings=replace(evidence.settings, failure_ms=effective + consensus))
    sentences = [
        f"Set `token: {token}` in the section totem of the cluster directory's corosync.conf, and run `corotui apply`.",
        f"The ring then tolerates at least {format_duration(tolerated * effective / 1000 / timeout)}.",
        f"A failover then begins after {detection_seconds(after)} s instead of {detection_seconds(evidence)} s.",
    ]
    if "totem.consensus" in settings:
        sentences.append(f"Also set totem.consensus to {consensus}.")
    if evidence.ring.is_proxmox and detection_seconds(after) >= _PROXMOX_WATCHDOG * 3 // 4:
        sentences.append(f"Do not do this with Proxmox HA, whose watchdog resets a node after {_PROXMOX_WATCHDOG} s.")
    sentences += _sbd_changes(evidence, after)
    return Remedy(f"raise totem.token to {token} ms", manual=" ".join(sentences))


def _sbd_changes(before: ReviewEvidence, after: ReviewEvidence) -> Iterator[str]:
    """Yield what the checks of SBD would report with the new timeout."""
    known = {finding.what for finding in sbd_findings(before)}
    for finding in sbd_findings(after):
        if finding.what not in known:
            yield f"With that timeout: {finding.what}"
            yield from (remedy.manual for remedy in finding.remedies if remedy.manual)
