"""Tests the stack query's script and parsers."""

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.resets.dlm import parse_dlm
from corotui.resets.query import SCRIPT, fetch_node_stack
from corotui.resets.sbd import parse_sbd
from corotui.stack.pacemaker.cib import TicketRule
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.fencing import fence_coverage
from corotui.stack.pacemaker.values import parse_seconds
from tests.support.rollout.machines import Machine

CIB = """\
<cib crm_feature_set="3.20.5" epoch="7" num_updates="2" admin_epoch="0">
  <configuration>
    <crm_config><cluster_property_set id="o">
      <nvpair id="a" name="no-quorum-policy" value="suicide"/>
      <nvpair id="b" name="fencing-timeout" value="2min"></nvpair>
      <nvpair value="-1" name="stonith-watchdog-timeout" id="c"/>
      <nvpair id="d" name="have-watchdog" value="TRUE"/>
    </cluster_property_set></crm_config>
    <nodes><node id="1" uname="node1"/><node id="2" uname="node2"><utilization id="u"/></node></nodes>
    <resources>
      <template id="ipmi" class="stonith" type="fence_ipmilan"/>
      <primitive id="power" template="ipmi"><instance_attributes id="i">
        <nvpair id="e" name="password" value="hunter2 &lt;nvpair name=&quot;pcmk_"/>
        <nvpair id="f" name="pcmk_host_map" value="Node1:1,2;node3:4"/>
      </instance_attributes></primitive>
      <primitive id="spare" class="stonith" type="fence_apc"><meta_attributes id="m">
        <nvpair id="g" name="target-role" value="stopped"/>
      </meta_attributes></primitive>
      <clone id="dlm-clone"><primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/></clone>
      <primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
    </resources>
    <constraints><rsc_ticket id="t" rsc="dlm-clone" ticket="site" loss-policy="fence"/></constraints>
  </configuration>
  <status><tickets><ticket_state id="site" granted="true"/></tickets></status>
</cib>
"""


@pytest.fixture
def machine(tmp_path):
    return Machine("node1", tmp_path)


def put(machine, path, text=""):
    (machine.root / path).parent.mkdir(parents=True, exist_ok=True)
    machine.write(path, text)


async def test_node_without_layers_prints_no_section_for_them(machine):
    assert set(await SCRIPT.run(machine)) == {"processes"}


@pytest.mark.parametrize("text", [CIB, CIB.replace("\n", "")])
async def test_stored_cib_gives_all_fencing_settings_and_no_password(machine, text):
    put(machine, "var/lib/pacemaker/cib/cib.xml", text)
    stack = await fetch_node_stack(machine)
    assert "hunter2" not in repr(stack)
    cib = stack.cib
    assert cib == parse_cib(CIB).config
    assert (cib.no_quorum_policy, cib.fencing_timeout, cib.relies_on_watchdog) == ("fence", 120, True)
    assert [fence_coverage(cib, name).device_names for name in ("node1", "node2")] == [("power",), ()]
    assert cib.tickets == (TicketRule("site", ("dlm-clone",), "fence", is_granted=True),)
    assert (cib.node_names, cib.remote_nodes) == ({1: "node1", 2: "node2"}, ("far",))


@pytest.mark.parametrize("path", ["etc/default/sbd", "etc/sysconfig/sbd"])
@pytest.mark.parametrize(
    ("state", "is_used"), [("ActiveState=active", True), ("UnitFileState=enabled", True), ("ActiveState=failed", False)]
)
async def test_sbd_is_in_use_if_its_service_is_active_or_enabled(machine, path, state, is_used):
    put(
        machine, path, f'#SBD_DEVICE=/dev/sdb\nSBD_WATCHDOG_TIMEOUT="15" # seconds\nSBD_X=$(touch {machine.root}/ran)\n'
    )
    machine.install("systemctl", f"echo {state}")
    stack = await fetch_node_stack(machine)
    sbd = stack.sbd if is_used else stack.unused_sbd
    assert (sbd.is_diskless, sbd.watchdog_timeout) == (True, 15)
    assert (stack.sbd is not None) is is_used
    assert not (machine.root / "ran").exists()


@pytest.mark.parametrize(("kernel", "started", "expected"), [("15", 1, 15), (None, 1, 5), ("15", 1 << 32, 35)])
async def test_longer_timeout_counts_only_after_sbd_has_restarted(machine, kernel, started, expected):
    put(machine, "etc/default/sbd", "SBD_WATCHDOG_TIMEOUT=35\n")
    put(machine, "run/sbd.pid")
    os.utime(machine.root / "run/sbd.pid", (started, started))
    if kernel:
        put(machine, "sys/class/watchdog/watchdog0/timeout", kernel)
    machine.install("systemctl", "echo ActiveState=active")
    assert (await fetch_node_stack(machine)).sbd.watchdog_timeout == expected


async def test_lockspaces_are_found_without_pacemaker(machine):
    put(machine, "sys/kernel/dlm/lvm_global/id")
    put(machine, "etc/dlm/dlm.conf", "log_debug=1\nprotocol=1\n")
    dlm = (await fetch_node_stack(machine)).dlm
    assert (dlm.lockspaces, dlm.protocol) == (("lvm_global",), "sctp")


@pytest.mark.parametrize(
    ("text", "disks", "timeout", "delay"),
    [
        ("", (), 5, 0),
        ("SBD_DEVICE=\nSBD_DELAY_START=yes\nSBD_WATCHDOG_TIMEOUT=20", (), 20, 40),
        ("SBD_DELAY_START=1", (), 5, 10),
        ("export SBD_DELAY_START='186'", (), 5, 186),
        ("SBD_DELAY_START=no\nSBD_WATCHDOG_TIMEOUT=soon", (), 5, 0),
        ('SBD_OPTS="-n node1 -d /dev/sdc -1 12"', ("/dev/sdc",), 12, 0),
        (
            'SBD_DEVICE="/dev/a;/dev/b"\nSBD_DELAY_START=yes\nTimeout (watchdog) : 60\nTimeout (msgwait)  : 130',
            ("/dev/a", "/dev/b"),
            60,
            130,
        ),
    ],
)
def test_sbd_settings(text, disks, timeout, delay):
    sbd = parse_sbd(text)
    assert (sbd.disks, sbd.watchdog_timeout, sbd.start_delay) == (disks, timeout, delay)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("30", 30), ("1min 30s", 90), ("500ms", 0.5), ("-1", -1), ("infinity", None), ("3 weeks", None), (None, None)],
)
def test_durations(text, seconds):
    assert parse_seconds(text) == seconds


@given(st.sampled_from(["SBD_OPTS", "SBD_WATCHDOG_TIMEOUT", "SBD_DELAY_START", "Lockspace"]), st.text())
def test_arbitrary_values_give_usable_settings(name, value):
    text = f"{name}={value}"
    sbd = parse_sbd(text)
    assert sbd.watchdog_timeout >= 1
    assert sbd.start_delay >= 0
    assert all("\n" not in lockspace for lockspace in parse_dlm(text).lockspaces)
    assert parse_cib(text) is None
