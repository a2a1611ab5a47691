"""Checks for a corosync.conf of Proxmox VE: its parser, the HA watchdog, two nodes and latency."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.conf.diagnostic import Diagnostic
from corotui.conf.lint.context import LintContext
from corotui.conf.proxmox import watchdog_risk
from corotui.conf.proxmox_grammar import proxmox_errors
from corotui.conf.severity import Severity

_MAX_LATENCY_MS = 5  # Proxmox VE is designed for the latency of a LAN


def lint_proxmox(context: LintContext) -> Iterator[Diagnostic]:
    """Report problems that exist only under Proxmox VE. If the file only looks like Proxmox's, they are warnings."""
    if not context.is_proxmox:
        return
    for error in proxmox_errors(context.document):
        yield error if context.environment.proxmox else replace(error, severity=Severity.WARNING)
    totem = context.sections_at("totem")
    head = totem[0].head if totem else None
    if risk := watchdog_risk(context.timers, len(context.nodes)):
        severity = risk.severity if context.environment.proxmox_ha else Severity.WARNING
        line = context.option("totem.token") or context.option("totem.consensus") or head
        yield context.at(line).diagnostic(severity, "proxmox-watchdog", risk.message, risk.advice)
    has_device = bool(context.cmap.text("quorum.device.model"))
    if len(context.nodes) == 2 and context.cmap.number("quorum.two_node") and not has_device:
        why = (
            "Proxmox VE fences a node only when it loses quorum. After a network split, both nodes could run the same "
            "guest. Remove two_node, and add a quorum device with `pvecm qdevice setup ADDRESS`."
        )
        message = "two_node is unsafe with Proxmox VE. Use a quorum device instead."
        yield context.at(context.option("quorum.two_node")).warning("proxmox-two-node", message, why)
    latency = context.environment.latency_ms
    if latency is not None and latency > _MAX_LATENCY_MS and len(context.nodes) > 1:
        why = (
            f"Proxmox VE expects less than {_MAX_LATENCY_MS} ms, because every write to /etc/pve passes through all "
            "nodes. Use a separate cluster for each site. Only a quorum device may be far away."
        )
        message = f"A latency of {latency:g} ms is too high for Proxmox VE."
        yield context.at(head, "key").warning("proxmox-latency", message, why)
