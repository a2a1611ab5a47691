"""A power cut of all nodes of a Galera cluster, after which an operator only follows the doctor."""

import time
from contextlib import ExitStack
from dataclasses import replace
from itertools import count
from pathlib import Path

from corotui.practice import lifecycle
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.disasters import Site, all_return, verdict
from tests.support.nodes.failover import add_bmcs
from tests.support.nodes.following import Operator
from tests.support.nodes.postgresql import wait_until
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.workloads import Galera

_WRITES = 50  # before the power cut, and again after it


def recover_galera(name: str, *, starts_at_boot: bool, limit: float, transcript: Path | None = None) -> dict:
    """Return the same verdict as `disasters.recover`. Every lost write counts as unannounced."""
    with ExitStack() as stack:
        stack.callback(lifecycle.down, name)
        site = Site(lifecycle.up(name, replace(Galera.shape, bmc=True)))
        assert corotui("apply", site.practice.directory, "--yes").returncode == 0
        add_bmcs(site.practice)
        galera = Galera(site.practice)
        galera.set_up()
        for node in () if starts_at_boot else site.nodes:
            inside(site.practice, node, "systemctl disable corosync pacemaker")
        operator = Operator(site.practice, site.work, transcript=transcript)
        acknowledged: list[int] = []
        with galera.writing(count(), acknowledged, []):
            assert operator.follow(limit), "the cluster did not become healthy before the power cut"
            wait_until(lambda: len(acknowledged) > _WRITES, "writes before the power cut")
            operator.steps.clear()
            began = time.time()
            all_return(site)
            before = len(acknowledged)
            is_healthy = operator.follow(limit)
            if is_healthy:
                wait_until(lambda: len(acknowledged) > before + _WRITES, "writes after the power cut")
        stored = inside(site.practice, site.nodes[0], galera.read_numbers).split() if is_healthy else acknowledged
        lost = len(set(acknowledged).difference(map(int, stored)))
        result = verdict(site, operator, began)
        return {"disaster": "galera", "healthy": is_healthy, **result, "lost_writes": lost, "unannounced_losses": lost}
