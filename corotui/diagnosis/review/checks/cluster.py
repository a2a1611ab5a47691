"""Checks the cluster's current state, votes, links, token timeout and boot settings."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import ceil

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_datetime, format_duration, format_latency, format_list
from corotui.cluster.reading import Unread
from corotui.cluster.text import parse_int
from corotui.diagnosis.review.checks.sbd import sbd_findings
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import detection_seconds
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.membership import unchecked_findings
from corotui.monitor.stability.text import describe_disturbance, format_timer
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind
from corotui.setup.network.shared_interfaces import shared_interface_findings
from corotui.stack.pacemaker.services import ServiceState

_LAN_LATENCY_MS = 5.0
"""The highest latency that Proxmox VE's guide recommends (pve-docs, 2026). Other vendors give no general limit."""
_DLM_LATENCY_MS = 2.0
"""The highest latency at which Red Hat supports DLM and GFS2 (Red Hat article 3163171)."""
_MAX_TOKEN_MS = 300_000
_LATENCY_MEMORY = 3 * 3600.0  # seconds; knet averages over 2,048 pings
_EXCLUDE_FROM_NEEDRESTART = (
    "echo '$nrconf{override_rc}{qr(^(corosync|pacemaker|sbd|dlm))} = 0;' >/etc/needrestart/conf.d/zz-cluster.conf"
)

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


def cluster_findings(evidence: ReviewEvidence) -> Iterator[Finding]:
    """Yield the findings about corosync and the network."""
    yield from _current_state(evidence)
    yield from _unchecked_members(evidence)
    yield from _forced_quorum(evidence)
    yield from _quorum_device(evidence)
    yield from _token(evidence)
    yield from margin_findings(evidence)
    yield from shared_interface_findings(evidence.facts, evidence.addresses)
    yield from _latency(evidence)
    yield from _boot(evidence)
    yield from _unattended_restarts(evidence)


def _current_state(evidence: ReviewEvidence) -> Iterator[Finding]:
    doctor = (Remedy("find the cause", manual="Run `corotui doctor`."),)
    status = evidence.stack.status
    if not evidence.ring.quorate:
        what = "The cluster has no quorum, so further failures cannot be reviewed."
        yield Finding(Severity.ERROR, "review-incomplete", what, remedies=doctor, basis=REPORTED)
        return
    if not evidence.ring.is_operational:
        what = "The cluster is already degraded. The review assumes one more failure."
        yield Finding(Severity.WARNING, "already-degraded", what, remedies=doctor, basis=REPORTED)
    omitted = [] if status is None else [item.name for item in status.services if item.state is ServiceState.DOWN]
    if omitted:
        names = format_list(omitted, most=6)
        what = f"The review omits what is already down in these services: {names}."
        yield Finding(Severity.WARNING, "already-degraded", what, remedies=doctor, basis=SEEN)
    cib = evidence.stack.cib
    unclean = [] if status is None else [node.name for node in status.nodes if node.unclean]
    if unclean:
        what = f"Pacemaker is waiting for the fencing of {format_list(unclean, most=4)}."
        why = "Until then, the resources that ran there stay down. The review assumes that this fencing succeeds."
        yield Finding(Severity.ERROR, "review-incomplete", what, why=why, remedies=doctor, basis=REPORTED)
    elif unknown := [resource.name for resource in evidence.unknown_resources]:
        what = f"Pacemaker does not know the state of {format_list(unknown, most=6)}."
        why = "The effect of a failure on such a resource is unknown too."
        yield Finding(Severity.ERROR, "review-incomplete", what, why=why, remedies=doctor, basis=REPORTED)
    if status is None and cib is not None and cib.agents and not evidence.has_unread_resources:
        what = "Pacemaker is stopped or has no DC yet, so the effects on its resources are unknown."
        yield Finding(Severity.ERROR, "review-incomplete", what, remedies=doctor, basis=SEEN)
    for name in evidence.ring.members:
        failed = [f"`{query}`" for query in evidence.stack.of(name).unreadable]
        if failed or (evidence.is_unread(name) and name not in evidence.ring.unchecked):
            what = f"The fencing settings of {name} could not be read."
            why = f"{format_list(failed)} failed or timed out." if failed else "The review needs root on each node."
            yield Finding(Severity.ERROR, "review-incomplete", what, name, why=why, remedies=doctor, basis=SEEN)
    if cib is not None and cib.undecided_options:
        what = f"{format_list(cib.undecided_options)} depends on a rule that corotui cannot evaluate."
        yield Finding(
            Severity.WARNING,
            "review-incomplete",
            what,
            why="The review assumes that the rule does not apply.",
            basis=SEEN,
        )


def _unchecked_members(evidence: ReviewEvidence) -> Iterator[Finding]:
    yield from unchecked_findings(evidence.ring)
    stack = evidence.stack
    has_own_settings = bool(stack.sbd) or stack.uses_dlm or evidence.ring.is_proxmox
    if evidence.ring.unchecked and has_own_settings:
        yield Finding(
            Severity.WARNING,
            "review-incomplete",
            f"The fencing settings of {format_list(evidence.ring.unchecked, most=6)} were not read.",
            why="With SBD, DLM or Proxmox HA, a node's own settings decide whether it is reset.",
            remedies=(Remedy("review the other nodes", manual="Run `corotui review` on each node."),),
            basis=SEEN,
        )


def _forced_quorum(evidence: ReviewEvidence) -> Iterator[Finding]:
    """The cluster directory is the reference only if no member reported the configuration that it has loaded."""
    if any(view.settings for view in evidence.views):
        yield from (finding for finding in evidence.ring.findings if finding.code == QUORUM_FORCED)
        return
    configured = evidence.configured_votes
    running = min((view.expected_votes for view in evidence.views if view.expected_votes), default=None)
    if configured is not None and running is not None and running < configured:
        yield Finding(
            Severity.ERROR,
            QUORUM_FORCED,
            f"The cluster expects only {running} of the {configured} votes in corosync.conf.",
            why="If the expected votes were lowered, the absent nodes can form a second partition with quorum.",
            remedies=(
                Remedy("restore the votes", manual="Start the absent nodes, or run `corotui member remove NODE`."),
            ),
            basis=REPORTED,
        )


def _quorum_device(evidence: ReviewEvidence) -> Iterator[Finding]:
    device = evidence.views[0].device if evidence.views else None
    nodes = len(evidence.settings.node_ids)
    if device is not None and nodes % 2 == 1 and (device.votes or 0) > 1:
        yield Finding(
            Severity.WARNING,
            "quorum-device-critical",
            f"The quorum device has {device.votes} votes. While it is down, the loss of one node can end quorum.",
            why=f"{nodes} nodes tolerate a failure without a device. Proxmox VE's guide (2026) advises against a "
            "device for an odd number of nodes.",
            basis=SEEN,
        )


def _token(evidence: ReviewEvidence) -> Iterator[Finding]:
    token = max((parse_int(view.settings.get("totem.token")) or 0 for view in evidence.views), default=0)
    if token > _MAX_TOKEN_MS:
        yield Finding(
            Severity.WARNING,
            "token-long",
            f"The token timeout is {token} ms, so a failed node is noticed only after {detection_seconds(evidence)} s.",
            why=f"Red Hat supports up to {_MAX_TOKEN_MS} ms (article 3068821).",
            basis=SEEN,
        )


def _latency(evidence: ReviewEvidence) -> Iterator[Finding]:
    limit = _DLM_LATENCY_MS if evidence.stack.uses_dlm else _LAN_LATENCY_MS
    source = "Proxmox VE recommends less than" if evidence.ring.is_proxmox else "A local network needs less than"
    if evidence.stack.uses_dlm:
        source = "Red Hat supports DLM up to"
    has_stalled = _has_stalled(evidence)
    for link in evidence.ring.links:
        if link.latency is not None and link.latency / 1000 > limit:
            why = f"Every cluster message waits for the token to pass all nodes. {source} {limit:g} ms."
            if has_stalled:
                why = "That average includes a recent interruption of a node. Measure the link with ping."
            yield Finding(
                Severity.INFO if has_stalled else Severity.WARNING,
                "link-latency",
                f"knet's average round-trip time on link {link.link} is {format_latency(link.latency / 1000)}.",
                why=why,
                basis=REPORTED,
            )


def _has_stalled(evidence: ReviewEvidence) -> bool:
    """A pong that waited for a paused node counts as latency, and fades from the average only over hours."""
    stability = evidence.ring.stability
    if stability is None:
        return False
    recent = [item for item in stability.past.disturbances if item.at >= stability.until - _LATENCY_MEMORY]
    return any(item.kind is DisturbanceKind.PAUSE or item.cause is DisturbanceCause.PAUSE_OR_NETWORK for item in recent)


def _boot(evidence: ReviewEvidence) -> Iterator[Finding]:
    for unit, program in (("corosync", "corosync"), ("pacemaker", "Pacemaker")):
        names = [name for name, fencing in evidence.fencing.items() if unit in fencing.disabled_units]
        if unit == "pacemaker":
            names = [name for name in names if evidence.stack.of(name).runs_pacemaker]
        else:  # pacemaker.service starts corosync
            names = [name for name in names if "pacemaker" in evidence.fencing[name].disabled_units]
        if names:
            yield Finding(
                Severity.WARNING,
                "not-started-at-boot",
                f"{program} is not enabled to start at boot on {format_list(names, most=6)}.",
                why="A node that was fenced stays out until an operator starts it. Some sites want that.",
                remedies=(Remedy(f"enable {program}", manual=f"Run `systemctl enable {unit}` on these nodes."),),
                basis=REPORTED,
            )


def _unattended_restarts(evidence: ReviewEvidence) -> Iterator[Finding]:
    names = []
    units: set[str] = set()
    for name, node in evidence.fencing.items():
        if isinstance(node.restarted_units, Unread):
            what = f"Not checked: the settings of needrestart on {name} ({node.restarted_units.reason})."
            yield Finding(Severity.INFO, "review-incomplete", what, name, basis=SEEN)
            continue
        running = [unit for unit in node.restarted_units if unit == "corosync" or evidence.runs_pacemaker(name)]
        if running:
            names.append(name)
            units.update(running)
    if not names:
        return
    programs = format_list([unit.replace("pacemaker", "Pacemaker") for unit in sorted(units)])
    manual = f"Run `{_EXCLUDE_FROM_NEEDRESTART}` as root on these nodes. After updates, run `corotui restart`."
    yield Finding(
        Severity.WARNING,
        "unattended-restart",
        f"needrestart can restart {programs} on {format_list(names, most=6)} after an unattended upgrade.",
        why="It restarts each service that uses an updated library, without regard to quorum or to the other nodes.",
        remedies=(Remedy("exclude the cluster's daemons from needrestart", manual=manual),),
        basis=SEEN,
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
