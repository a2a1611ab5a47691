"""The manual's checks notice faults of real servers that Pacemaker does not notice."""

from collections.abc import Iterator

import pytest

from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, document
from tests.support.nodes.postgresql import Database, wait_until
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.served_workloads import CHECKS, FAULTS, PACKAGES, STOP_SERVERS, set_up_script
from tests.support.terminal import terminal

pytestmark = pytest.mark.nodes

Site = tuple[PracticeCluster, str]
"""The cluster, and the node with all services."""


def outcomes(practice: PracticeCluster) -> dict[str, str]:
    status = document(corotui("status", practice.directory, "--json"))
    return {result["service"]: result["outcome"] for result in status["checks"]}


@pytest.fixture(scope="module")
def site(possible: None) -> Iterator[Site]:
    with shared_cluster("checks", Shape(nodes=2, postgresql=True), PACKAGES) as practice:
        assert corotui("apply", practice.directory, "--yes").returncode == 0
        database = Database(practice)
        wait_until(lambda: sorted(database.roles().values()) == ["primary", "standby"], "the primary")
        node = database.primary()
        inside(practice, database.standbys()[0], STOP_SERVERS)
        inside(practice, node, set_up_script(node))
        for service, check in CHECKS.items():
            Directory.open(practice.directory).write_check(service, check)
        wait_until(lambda: outcomes(practice) == dict.fromkeys(CHECKS, "not-approved"), "the services")
        assert corotui("status", practice.directory, "--approve-checks").returncode == 4
        assert inside(practice, node, "redis-cli exists corotui:check").strip() == "0"
        corotui("status", practice.directory, "--approve-checks", "--yes")
        wait_until(lambda: outcomes(practice) == dict.fromkeys(CHECKS, "passed"), "the checks")
        yield practice, node


@pytest.mark.parametrize("name", FAULTS)
def test_fault_reaches_the_header_within_30_seconds_and_all_commands_agree(site: Site, name: str) -> None:
    practice, node = site
    fault = FAULTS[name]
    with terminal(str(practice.directory)) as ui:

        def header_has(words: str, limit: float) -> bool:
            return ui.read(lambda: words in ui.screen.text.partition("\n")[0], limit)

        assert header_has("healthy", 120), ui.screen.text
        inside(practice, node, fault.cause)
        try:
            assert header_has(f"the check of {fault.service} fails", 30), ui.screen.text
            for command in ("status", "doctor"):
                done = corotui(command, practice.directory, "--json")
                first = document(done)["findings"][0]
                assert (done.returncode, first["code"], first["place"]) == (1, "service-check-failed", fault.service)
                assert fault.error in first["what"]
            clients = inside(practice, node, "ps -eo args | grep -cE '^(mariadb --def|postgres: .*waiting)' || :")
            assert int(clients) <= 1, "only the console's check may be waiting"
        finally:
            inside(practice, node, fault.repair)
        assert header_has("healthy", 30), ui.screen.text
