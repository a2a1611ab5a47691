"""Turns a diagnostic of corosync.conf into a finding."""

from __future__ import annotations

from corotui.cluster.finding import Finding
from corotui.conf.diagnostic import Diagnostic


def as_finding(diagnostic: Diagnostic, offset: int = 0) -> Finding:
    """Return a finding with `conf-` before the code. `offset` is the number of lines before the text in its file."""
    place = f"corosync.conf:{diagnostic.line + offset}"
    return Finding(diagnostic.severity, f"conf-{diagnostic.code}", diagnostic.message, place=place, why=diagnostic.why)
