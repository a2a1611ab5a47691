"""The tolerances with which lines are taken to be about the same thing. All are in seconds.

What depends on the cluster's token timeout is a function of it. A constant that only one rule uses stays beside that
rule, with its reason.
"""

from typing import Final

USUAL_TIMEOUT: Final = 3.0
"""The default token timeout since corosync 3.1. It is assumed if neither the log nor the daemon states one."""
SLACK: Final = 1.0
"""By which the timers of two nodes differ, and their clocks if they are synchronized."""
CLOCK_SKEW: Final = 2.0
"""By which the clocks of two nodes may differ without being measured and corrected."""
SAME_TIME: Final = 1.5
"""By which two reads date one event differently, if a clock is wrong."""
SAME_CHANGE: Final = 10.0
"""Within which all nodes and daemons have logged their first reaction, and all sides of a split have formed."""
LONGEST_LEAVE: Final = 30.0
"""From the first line of a stop or a start of corosync until the other nodes log the new membership."""
LOOKBACK: Final = 45.0
"""Before a node is lost in which its cause is logged. The longest usual token timeout is 30 s."""
SYNCHRONIZATION: Final = 60.0
"""From a membership to its list of members, which waits for a quorum device."""
UNTIL_NOTICED: Final = 120.0
"""An upper bound for the token and consensus timeouts together, if a log does not state them."""
LONGEST_FENCING: Final = 300.0
"""From a request until its result, with a delay and a slow device."""
LONGEST_BOOT: Final = 600.0
"""From a reset, or from the first sign of a boot, until its last sign."""


def noticed_within(timeout: float) -> float:
    """Return how long after a fault corosync has formed a new membership. The token and the consensus time out."""
    return 3 * timeout
