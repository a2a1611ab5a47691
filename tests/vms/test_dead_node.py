"""Tests that following the doctor restores the service after a node's death, with disk-based SBD."""

import json
import time
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.vms.actions import Lab, run_corotui
from tests.support.vms.clusters import DISK
from tests.support.vms.guests import LIMIT, Guest, booted_guests

pytestmark = [pytest.mark.vms, pytest.mark.timeout(3600)]

SETUP = replace(DISK, nodes=2, quorum_option="two_node: 1")
FLAGS = ("--yes", "--allow-pacemaker", "--allow-finding", "declared-dead")


def follow_doctor(lab: Lab, survivor: Guest) -> list[str]:
    """Take each step that needs no physical work, until the service runs. Return the codes of the fixes."""
    fixes = []
    deadline = time.monotonic() + LIMIT
    while survivor.attempt("crm_resource --locate -r db | grep -w $(hostname)").returncode:
        report = json.loads(run_corotui([survivor], "doctor", lab.directory, "--json").stdout.splitlines()[-1])
        assert time.monotonic() < deadline, report
        step = report["next_step"] or {}
        print(report["outage"], step)
        if step.get("automatic") or step.get("has_alternative"):
            fix = run_corotui([survivor], "doctor", lab.directory, "--fix", step["code"], *FLAGS)
            print(fix.stdout, fix.stderr)
            assert fix.returncode != 4, fix.stderr
            fixes.append(step["code"])
    return fixes


def test_doctor_restores_the_service_after_the_death_of_a_node(tmp_path: Path) -> None:
    with booted_guests(SETUP.nodes) as guests:
        lab = Lab.form(guests, SETUP, tmp_path / "cluster")
        dead, survivor = guests
        assert dead.name in survivor.run("crm_resource --locate -r db")

        # The poison pill fences a dead node too, so the doctor has only to wait.
        dead.control("stop")
        assert follow_doctor(lab, survivor) == []

        # Alone after a boot, the survivor has no quorum. The slot of the dead node is clear, which is no sign of life.
        survivor.run(f"sbd -d /dev/vdb message {dead.name} clear; sync")
        survivor.control("system_reset")
        time.sleep(10)
        survivor.wait_for("pidof pacemaker-controld")
        assert follow_doctor(lab, survivor) == ["waits-for-all"]
        assert survivor.watchdog_resets() == []
