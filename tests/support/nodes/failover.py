"""Set up fencing on practice nodes with BMCs, run `corotui failover-test`, and look for what it leaves behind."""

import json
from typing import Any

from corotui.changes.failover_test.faults import TABLE, UNIT
from corotui.practice import PracticeCluster
from tests.support.described_documents import assert_described
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.postgresql import output_of
from tests.support.nodes.reboots import RebootResult, run_until

ALLOWED = ("--yes", "--allow-pacemaker", "--allow-reset", "--allow-finding", "data-loss")

_OTHER_FAULTS = f"""\
systemctl list-units --all --plain --no-legend '{UNIT}*'
ls /run/systemd/system/corosync.service.d | grep {UNIT}
cibadmin --query | grep 'name="standby"'
"""


def bmc_arguments(practice: PracticeCluster) -> tuple[str, ...]:
    """Return the arguments of `fencing add` that fence each node through its BMC."""
    addresses = [f"{node.name}:ip={node.bmc}" for node in practice.nodes]
    login = ("username=admin", "lanplus=1", "--password-file", str(practice.bmc_password_file))
    return ("fence_ipmilan", *addresses, *login, "--yes")


def add_bmcs(practice: PracticeCluster) -> None:
    done = corotui("fencing", "add", practice.directory, *bmc_arguments(practice))
    assert done.returncode == 0, done.stderr


def doctor_codes(practice: PracticeCluster) -> set[str]:
    """Return the codes of the doctor's findings, with the fence devices queried."""
    done = corotui("doctor", practice.directory, "--fence-devices", "--json")
    return {finding["code"] for finding in json.loads(done.stdout)["findings"]}


def failover_test(practice: PracticeCluster, *options: str, **trigger: Any) -> RebootResult:
    """Run the command with all overrides. `trigger` is passed to `run_until`."""
    return run_until("failover-test", practice.directory, *ALLOWED, *options, **trigger)


def cases_of(result: RebootResult) -> list[dict[str, Any]]:
    """Return the result of each case."""
    cases = [event for event in result.events if event.get("event") == "case"]
    for case in cases:
        assert_described("failover-test", case)
    return cases


def final_refusals(result: RebootResult) -> list[str]:
    """Return the codes of the plan's refusals that no flag overrides."""
    plan = next(event for event in result.events if event.get("event") == "plan")
    return [refusal["code"] for refusal in plan["refusals"] if not refusal["consent"]]


def active_faults(practice: PracticeCluster) -> dict[str, str]:
    """Like `leftovers`, but without tables whose ports have expired. A practice node keeps its tables in a reset."""
    return _outputs(practice, f"nft list table inet {TABLE} 2>/dev/null | grep expires\n{_OTHER_FAULTS}")


def leftovers(practice: PracticeCluster) -> dict[str, str]:
    """Return the firewall tables, timers, drop-ins and standby attributes, by node. Nodes without any are omitted."""
    return _outputs(practice, f"nft list tables | grep {TABLE}\n{_OTHER_FAULTS}")


def _outputs(practice: PracticeCluster, script: str) -> dict[str, str]:
    found = {node.name: output_of(practice, node.name, script) for node in practice.nodes}
    return {node: text for node, text in found.items() if text}
