"""Limits on logs and archives, which may come from anywhere. The manual lists them in guide/log-files.md."""

import time

MAX_MEMBERS = 1_000_000
"""Files in all archives and directories together."""
MAX_UNPACKED = 16 << 30
"""Bytes after decompression, for all files together."""
MAX_RATIO = 2000
"""How much larger than the input its content may be. Logs shrink 10 to 200 times."""
RATIO_ALLOWANCE = 512 << 20
"""Bytes of content to which MAX_RATIO does not apply."""
MAX_NESTING = 5
"""Archives and compressions inside each other. A rotated log in an archive from `sos collect` is at level 5."""
MAX_WITHOUT_LINE_END = 256 << 20
"""Bytes in one line. A log can hold megabytes of NUL bytes after a crash."""
MAX_KEPT_LINES = 300_000
"""Relevant lines that are kept of all logs together."""
MAX_KEPT_TEXT = 96 << 20
"""Characters in those lines."""
MAX_SAVED_ELEMENTS = 1_000_000
"""XML elements in all of Pacemaker's saved inputs that are read for one answer."""
MAX_PARTS = 100
"""Outputs of commands and configuration files in all texts together."""
MAX_CIBS = 4
"""Texts with a CIB. Archives and directories are searched separately."""
MAX_LOGS = 5000
MAX_CPU_SECONDS = 600


class InputLimitError(Exception):
    """A log or archive exceeds a limit."""

    def __init__(self, limit: str) -> None:
        super().__init__(limit)
        self.limit = limit


class ReadBudget:
    """Counts the work on one set of inputs, and raises InputLimitError when it exceeds a limit."""

    def __init__(self) -> None:
        self._members = 0
        self._input = 0
        self._unpacked = 0
        self._began = time.thread_time()

    def add_member(self) -> None:
        """Count a file in an archive or directory."""
        self._members += 1
        if self._members > MAX_MEMBERS:
            raise InputLimitError(f"{MAX_MEMBERS:,} files")
        self._check_time()

    def add_input(self, size: int) -> None:
        """Count bytes that were read from a file or pipe."""
        self._input += size
        self._check_size(self._input)

    def add_unpacked(self, size: int) -> None:
        """Count bytes that came out of a decompressor."""
        self._unpacked += size
        self._check_size(self._unpacked)
        if self._unpacked > RATIO_ALLOWANCE + MAX_RATIO * self._input:
            raise InputLimitError(f"{MAX_RATIO:,} to 1 for compression")

    def _check_size(self, size: int) -> None:
        if size > MAX_UNPACKED:
            raise InputLimitError(f"{MAX_UNPACKED >> 20:,} MiB after decompression")
        self._check_time()

    def _check_time(self) -> None:
        if time.thread_time() - self._began > MAX_CPU_SECONDS:
            raise InputLimitError(f"{MAX_CPU_SECONDS} seconds of CPU time")
