"""Following the doctor after nodes have moved for good. `tests.bench.moved_nodes` runs all situations."""

import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.nodes.cli_runner import disturb, step
from tests.support.nodes.moves import BREAK_QUERIES, REPAIR_QUERIES, open_site, recover
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside, wait_for_members

pytestmark = pytest.mark.nodes


def test_doctor_leads_to_a_healthy_cluster_at_the_new_addresses(
    practice_factory: PracticeFactory, tmp_path: Path
) -> None:
    practice = practice_factory(links=2, bare=False)
    for situation, with_link_down in (("one-readdressed", True), ("all-readdressed", False)):
        with open_site(practice, tmp_path / "db", print) as site:
            result = recover(site, situation, with_link_down=with_link_down)
        assert (result["healthy"], result["kept_quorum"]) == (True, True), result


_DISTURBANCES = {
    "corotui is killed": None,
    "a member's queries fail": ("node2", BREAK_QUERIES, REPAIR_QUERIES),
    "a member's corosync crashes": ("node2", "pkill -KILL -x corosync", "true"),
    "the moved node cannot start": ("node3", "systemctl mask corosync", "true"),
}


def _second_rollout() -> Callable[[dict[str, Any]], bool]:
    """Return a predicate for the first event after the members have removed the node."""
    seen = []

    def matches(event: dict[str, Any]) -> bool:
        if step("commit", "done")(event):
            seen.append(event)
        return bool(seen) and step("stage", "running")(event)

    return matches


@pytest.mark.parametrize("name", _DISTURBANCES)
def test_doctor_completes_an_address_change_that_failed_in_the_middle(
    practice_factory: PracticeFactory, tmp_path: Path, name: str
) -> None:
    practice = practice_factory(links=2, bare=False)
    fault = _DISTURBANCES[name]
    with open_site(practice, tmp_path / "db", print) as site:
        site.readdress("node3")
        wait_for_members(practice, {"node1": 2, "node2": 2})
        assert site.run("set-login", "--moved", f"node3={site.moved['node3']}").returncode == 0

        def operation(process):
            if fault is None:
                process.kill()
                return
            process.send_signal(signal.SIGSTOP)
            inside(practice, *fault[:2])
            process.send_signal(signal.SIGCONT)

        conf = site.directory / "corosync.conf"
        text = conf.read_text()
        for old in practice.node("node3").addresses:
            text = text.replace(f"{old}\n", f"{old.removesuffix('3')}103\n")
        conf.write_text(text)
        code, events = disturb(site.directory, _second_rollout(), operation)
        assert code != 0, events[-1]
        if fault is not None:
            inside(practice, fault[0], fault[2])
        assert site.follow(), site.steps
        assert "changed-on-nodes" not in site.steps  # that step would import the removal of the node
