"""A partly installed Pacemaker gets no tick."""

import pytest

from corotui.cluster.model import Install
from corotui.setup.prerequisites import corosync
from corotui.stack.facts import gather
from tests.support.facts_builder import facts


@pytest.mark.parametrize(("programs", "is_missing"), [(("pacemakerd",), True), (("pacemakerd", "crm_mon"), False)])
def test_pacemaker_without_its_tools_is_installed_again(programs: tuple[str, ...], is_missing: bool) -> None:
    node = facts(commands=("apt-get", "systemctl", *programs))
    found = corosync.findings({"node1": node}, Install(pacemaker=True))
    commands = [line for item in found if item.code == "pacemaker-missing" for line in item.remedies[0].commands]
    assert any("pacemaker-cli-utils" in line for line in commands) is is_missing


@pytest.mark.parametrize("status", ["unpacked", "half-configured", "installed"])
def test_pacemaker_that_dpkg_has_not_configured_is_installed_again(status: str) -> None:
    unconfigured = gather._unconfigured_packages(f"pacemaker 3.0.0-2 install ok {status}\n")
    node = facts(commands=("apt-get", "pacemakerd", "crm_mon"), unconfigured_packages=unconfigured)
    codes = [item.code for item in corosync.findings({"node1": node}, Install(pacemaker=True))]
    assert ("pacemaker-missing" in codes) is (status != "installed")
