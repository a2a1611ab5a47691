"""The severity of a diagnostic in corosync.conf, or of a finding."""

from enum import StrEnum


class Severity(StrEnum):
    """The severity of a diagnostic or finding, most severe first."""

    ERROR = "error"
    """The cluster is not working, or will not work."""
    WARNING = "warning"
    """The cluster works, but problems are likely."""
    INFO = "info"
    """The diagnostic or finding is for information only."""
    OK = "ok"
    """The check passed. Diagnostics of a file never have this severity."""

    @property
    def rank(self) -> int:
        """The sort key, from 0 for ERROR to 3 for OK."""
        return _RANKS[self]


_RANKS = {severity: rank for rank, severity in enumerate(Severity)}
