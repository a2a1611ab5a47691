"""Turns a diagnostic of corosync.conf into a finding."""

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding
from corotui.conf.diagnostic import Diagnostic


def as_finding(diagnostic: Diagnostic) -> Finding:
    """Return a finding with `conf-` before the code."""
    place = f"corosync.conf:{diagnostic.line}"
    return Finding(
        diagnostic.severity,
        f"conf-{diagnostic.code}",
        diagnostic.message,
        place=place,
        why=diagnostic.why,
        basis=SEEN,
    )
