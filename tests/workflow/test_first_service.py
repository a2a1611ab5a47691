"""The way from a new cluster with Pacemaker to an address that has moved."""

from __future__ import annotations

import shlex
import subprocess
import xml.etree.ElementTree as ET
from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.console.render.first_service import next_command
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.health import HealthState, cluster_health
from corotui.monitor.model import RingEvent
from corotui.stack.pacemaker.cib import Cib
from corotui.workflow.first_service import creation_lines, example_address, unmoved_address
from tests.support.overviews import DB, VIP, with_services
from tests.support.states import NOW

FENCED = Cib(version=(0, 1, 1))
TRIAL = replace(FENCED, is_fencing_enabled=False)
ADDRESS = replace(VIP, service="", changes={"node2": NOW - 5})


def test_cluster_without_a_fence_device_is_at_risk_and_offers_the_trial_first():
    state = with_services(cib=FENCED)
    assert cluster_health(state.ring).state is HealthState.AT_RISK
    assert [finding.code for finding in state.ring.findings] == ["node-unfenceable"]
    assert next_command(state) == ["crm_attribute --name stonith-enabled --update false"]


def test_empty_cluster_gets_a_command_with_an_address_of_its_subnet():
    state = with_services(cib=TRIAL, fences=False)
    assert example_address(state) == ip_address("10.77.0.200")
    words = shlex.split("\n".join(next_command(state)))
    assert ET.fromstring(words[-1]).find("*/nvpair").get("value") == "10.77.0.200"
    assert next_command(with_services(DB, cib=TRIAL, fences=False)) == []


@pytest.mark.parametrize("tool", ["pcs", "crm", "cibadmin"])
def test_command_uses_an_installed_tool_and_fits_the_screen(tool):
    guard, *lines = creation_lines(ip_address("192.168.100.200"), ("ping", tool))
    assert (guard.split()[0], lines[0].split()[0]) == ("ping", tool)
    assert max(map(len, lines)) <= 72


@pytest.mark.parametrize("exit_code", [0, 1, 2, 127])
def test_address_is_created_only_after_a_ping_without_an_answer(exit_code):
    lines = creation_lines(ip_address("192.0.2.200"), ("ping", "pcs"))
    script = "\n".join((f"ping() {{ return {exit_code}; }}; pcs() {{ echo created; }}", *lines))
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    assert bool(done.stdout) == (exit_code == 1)


def test_move_is_offered_only_for_a_new_single_address_that_has_not_moved():
    state = with_services(ADDRESS, cib=TRIAL, fences=False)
    assert unmoved_address(state, NOW) == ADDRESS.name
    assert not unmoved_address(state, NOW + 7200)
    assert not unmoved_address(replace(state, ring_events=(RingEvent(NOW, EventKind.RESOURCE_MOVED),)), NOW)
    assert not unmoved_address(with_services(DB, ADDRESS, cib=TRIAL, fences=False), NOW)
