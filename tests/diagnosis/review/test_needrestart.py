"""Whether needrestart restarts the cluster's daemons. The hooks are those of Debian 13 and Ubuntu 24.04."""

import pytest

from corotui.cluster.reading import Unread
from corotui.diagnosis.review.needrestart import restarted_units
from corotui.ssh.remote_script import OutputSection

DEBIAN = """\
ActiveState=active
APT::Periodic "";
APT::Periodic::Update-Package-Lists "1";
APT::Periodic::Unattended-Upgrade "1";
DPkg::Post-Invoke "";
DPkg::Post-Invoke:: "test -x /usr/lib/needrestart/apt-pinvoke && /usr/lib/needrestart/apt-pinvoke || true";
mode=
unit=corosync
unit=pacemaker
"""
UBUNTU = DEBIAN.replace("apt-pinvoke ||", "apt-pinvoke -m u ||")
BOTH = ("corosync", "pacemaker")


@pytest.mark.parametrize(
    ("text", "units"),
    [
        ("", ()),
        (DEBIAN, ()),
        (DEBIAN.replace("mode=", "mode=a"), BOTH),
        (DEBIAN.replace("apt-pinvoke ||", "apt-pinvoke -r a ||"), BOTH),
        (UBUNTU, BOTH),
        (UBUNTU.replace("mode=", "mode=l"), ()),
        (UBUNTU.replace("unit=corosync\n", ""), ("pacemaker",)),
        (UBUNTU.replace('Upgrade "1"', 'Upgrade "0"'), ()),
        (UBUNTU.replace('Upgrade "1"', 'Upgrade "always"'), BOTH),
        (UBUNTU.replace("=active", "=inactive"), ()),
        (UBUNTU + 'APT::Periodic::Enable "0";\n', ()),
    ],
)
def test_units_are_restarted_only_in_automatic_mode_with_unattended_upgrades(text: str, units: tuple[str, ...]) -> None:
    assert restarted_units({"needrestart": OutputSection(text, 0)}) == units


@pytest.mark.parametrize("exit_code", [1, 124, 127, None])
def test_failed_query_is_unread(exit_code: int | None) -> None:
    assert isinstance(restarted_units({"needrestart": OutputSection("", exit_code)}), Unread)
