"""Determines how a new corosync.conf affects an existing quorum device, and refuses changes that break it. Pure.

On a reload, corosync-qdevice reads only the nodelist, the logging options and the heuristics. It reads all other
settings at startup. corosync applies a new `timeout` immediately, so a daemon that keeps polling at the old interval
loses its vote between polls.
"""

from collections.abc import Iterator, Mapping

from corotui.changes.config.model import Plan, PlanStep
from corotui.cluster.commands import command
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.summary import summarize
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.votes import running_votes

MODEL = "quorum.device.model"
_HOST = "quorum.device.net.host"
_TIE_BREAKER = "quorum.device.net.tie_breaker"
_CLUSTER_NAME = "totem.cluster_name"
_SHARED = ("quorum.device.net.algorithm", _TIE_BREAKER)
"""The settings that qnetd requires to be equal on all connected nodes of a cluster."""
_STARTUP_PREFIXES = ("quorum.device.net.", "quorum.device.timeout", "quorum.device.sync_timeout", _CLUSTER_NAME)


def _settings(conf: bytes | None) -> Mapping[str, str]:
    return summarize(conf or b"", DEFAULT_RELEASE).cmap


def has_device(conf: bytes | None) -> bool:
    """True if the corosync.conf has a quorum device."""
    return conf is not None and b"device" in conf and bool(_settings(conf).get(MODEL))


def needs_device_restart(plan: Plan) -> bool:
    """True if the plan changes a setting that corosync-qdevice reads only at startup."""
    if not has_device(plan.conf) or not has_device(plan.current_conf):
        return False
    return bool(_changed_keys(_settings(plan.current_conf), _settings(plan.conf)))


def _changed_keys(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    keys = sorted(key for key in {*old, *new} if key.startswith(_STARTUP_PREFIXES))
    return [key for key in keys if old.get(key) != new.get(key)]


def device_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the step that restarts corosync-qdevice, if the plan needs it."""
    if needs_device_restart(plan):
        yield PlanStep(
            "Restart corosync-qdevice and verify its vote",
            plan.names,
            "systemctl stop corosync-qdevice on all nodes, then systemctl start corosync-qdevice",
            "the device does not vote for a few seconds; the nodes have enough votes without it",
            "restore the previous file and restart corosync-qdevice again",
        )


def find_device_refusals(inputs: PlanInputs, plan: Plan) -> Iterator[Refusal]:
    """Yield the refusals for changes that would leave the quorum device without a vote.

    `qdevice add` and `qdevice remove` do the missing work, so they override the refusals that are findings.
    """
    if inputs.current_conf is None or not inputs.main_ring:
        return
    if not has_device(inputs.current_conf) and not has_device(inputs.conf):
        return
    old = _settings(inputs.current_conf)
    new = _settings(inputs.conf)
    add = command("corotui", "qdevice", "add", new.get(_HOST) or "HOST")
    if not new.get(MODEL):
        yield _finding(
            "qdevice-left-running",
            "The new corosync.conf has no quorum device, but corosync-qdevice would not be stopped and disabled.",
            "Run `corotui qdevice remove`, which stops the service before it reloads corosync.",
        )
        return
    if not old.get(MODEL):
        yield _finding(
            "qdevice-not-set-up",
            "The new corosync.conf adds a quorum device. The device does not vote until the nodes have certificates "
            "and run corosync-qdevice.",
            f"Run `{add}`, which sets up the device and verifies its vote.",
        )
        return
    if old.get(_CLUSTER_NAME) != new.get(_CLUSTER_NAME):
        yield _finding(
            "qdevice-cluster-name",
            "qnetd identifies the cluster by its name. With a new cluster_name, the quorum device needs new "
            "certificates, and no other cluster on the qnetd host may have that name.",
            f"With the new name in the directory's corosync.conf, run `{add}`. It checks the name, creates the "
            "certificates and renames the cluster.",
        )
    if old.get(_HOST) != new.get(_HOST):
        yield _finding(
            "qdevice-settings-unread",
            f"The qnetd host changes ({_HOST} {old.get(_HOST)} -> {new.get(_HOST)}), but the nodes' certificates "
            "were signed by the current host.",
            f"Run `{add}`, which creates new certificates and rolls the change back if the device does not vote.",
        )
    if _lacks_tie_breaker(inputs.conf) and not _lacks_tie_breaker(inputs.current_conf):
        yield _finding(
            "qdevice-tie-breaker",
            f"The quorum device's tie_breaker is node ID {new[_TIE_BREAKER]}, which is not in the new nodelist.",
            f"Set {_TIE_BREAKER} to `lowest`, `highest` or the ID of a node that stays, and apply that first.",
        )
    yield from _refuse_unsafe_restart(inputs, plan, _changed_keys(old, new))


def _finding(code: str, what: str, procedure: str) -> Refusal:
    next_step = f"{procedure} To proceed anyway, use --allow-finding {code}."
    return Refusal(code, what, next_step=next_step, override=Override.FINDING)


def _lacks_tie_breaker(conf: bytes) -> bool:
    value = _settings(conf).get(_TIE_BREAKER, "")
    ids = {str(node.nodeid) for node in conf_nodes(parse(conf))}
    return value.isdecimal() and value.lstrip("0") not in ids


def _refuse_unsafe_restart(inputs: PlanInputs, plan: Plan, changed: list[str]) -> Iterator[Refusal]:
    if not changed:
        return
    if plan.rolling_nodes and (shared := [key for key in changed if key in _SHARED]):
        yield Refusal(
            "qdevice-rolling-restart",
            f"qnetd rejects a node whose {shared[0]} differs from that of the other nodes, so this setting cannot "
            "change during a rolling restart.",
            next_step="Apply the change of the quorum device separately from the other changes.",
        )
    votes = running_votes(inputs)
    if votes is not None and votes.depends_on_device:
        yield Refusal(
            "qdevice-vote-needed",
            f"Changing {changed[0]} restarts corosync-qdevice, but the cluster has no quorum without the device's "
            "vote.",
            next_step="Bring all nodes into the cluster first.",
        )


def device_host(conf: bytes) -> str:
    """Return the quorum device host from a corosync.conf, or "" if no quorum device is configured."""
    document = parse(conf)
    if not option_value(document, "quorum.device.model"):
        return ""
    return option_value(document, "quorum.device.net.host") or "?"
