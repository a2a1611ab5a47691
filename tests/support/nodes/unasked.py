"""Causes a fault under an open console, and waits for its cause without pressing a key."""

import time
from concurrent.futures import ThreadPoolExecutor

from corotui.practice import PracticeCluster, inject
from tests.support.nodes.console_driver import LONG
from tests.support.terminal import Terminal

CAUSES = {
    "host-firewall": "The firewall on node3 drops",
    "authkey-differs": "The authkey on node3 differs",
    "daemon-stopped": "Start corosync on node3",
}
"""For each fault, words that only the diagnosis has."""
_SYMPTOMS = ("node3 is lost", "node3 is cut off", "paths down", "stopped on node3")


def seconds_to_cause(ui: Terminal, practice: PracticeCluster, fault: str) -> float:
    """Return the time from the first symptom in the header until the overview shows the cause."""
    with ThreadPoolExecutor() as pool:
        injection = pool.submit(inject, fault, "node3", name=practice.name)  # it returns after the first symptom
        assert ui.read(lambda: any(words in ui.screen.text.splitlines()[0] for words in _SYMPTOMS), LONG)
        began = time.monotonic()
        ui.wait_for(CAUSES[fault], LONG)
        seconds = time.monotonic() - began
        injection.result()
    return seconds
