"""Times and durations with the precision that a post-mortem needs."""

import time


def format_tenths(timestamp: float) -> str:
    """Format a Unix timestamp as "07:12:03.4", in the local time zone."""
    seconds, tenths = divmod(int(timestamp * 10), 10)
    return f"{time.strftime('%H:%M:%S', time.localtime(seconds))}.{tenths}"


def format_seconds(seconds: float) -> str:
    """Format a duration as "9.2 s", "4 min 10 s" or "2 h 5 min". Unlike `format_duration`, it suits a post-mortem."""
    if seconds < 60:
        return f"{seconds:.1f} s".replace(".0 s", " s")
    if seconds < 7200:
        return f"{int(seconds // 60)} min {int(seconds % 60)} s"
    return f"{int(seconds // 3600)} h {int(seconds % 3600 // 60)} min"
