"""Builds the practice cluster of a scenario, causes its faults, and records the result. Needs root."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.cases.faults import ODDITIES, Reach
from tests.support.cases.recordings import COMMANDS, RecordedCase
from tests.support.cases.replies import record
from tests.support.cases.scenarios import Course, Injection, Scenario, Stack
from tests.support.cases.truth import observe, settled
from tests.support.nodes.cli_runner import corotui, device_algorithm, on_all
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import QUICK_COMMANDS
from tests.support.nodes.ring_setup import CONF, conf_text, form_ring, inside

_INSTALL_PROXY = """
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
apt-get install -qq --no-install-recommends haproxy || { apt-get update -qq; apt-get install -qq haproxy; }
rm /usr/sbin/policy-rc.d
systemctl -q disable haproxy
printf 'frontend site\\n  bind :80\\n  http-request return status 200\\n' >>/etc/haproxy/haproxy.cfg
"""
_WEB = """
<resources><group id="web">
  <primitive id="web-ip" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="web-ip-options"><nvpair id="web-ip-address" name="ip" value="{address}"/>
    </instance_attributes>
    <operations><op id="web-ip-monitor" name="monitor" interval="5s"/></operations>
  </primitive>
  <primitive id="haproxy" class="systemd" type="haproxy">
    <operations><op id="haproxy-monitor" name="monitor" interval="5s"/></operations>
  </primitive>
</group></resources>
"""
_WITHOUT_FENCING = """
crm_attribute --name stonith-enabled --update false
crm_resource --resource power --set-parameter target-role --meta --parameter-value Stopped; crm_resource --wait
cibadmin --delete --xml-text '<primitive id="power"/>'
"""
_REPLACE_RESOURCES = """
crm_attribute --name no-quorum-policy --update ignore
cibadmin --replace --scope resources --xml-pipe; crm_resource --wait; crm_resource --cleanup; crm_resource --wait
"""
ERASE_JOURNAL = "journalctl --quiet --rotate; rm -f /var/log/journal/*/*@*.journal*"
# The doctor would otherwise report the restarts of the set-up.
_FORGET = f"{ERASE_JOURNAL}; corosync-cmapctl -C all"


@contextmanager
def staged_cluster(scenario: Scenario) -> Iterator[tuple[PracticeCluster, str]]:
    """Yield the cluster with its oddities, and the address of its web service, if there is one."""
    has_pacemaker = scenario.stack is not Stack.PLAIN
    shape = Shape(scenario.size, scenario.links, True, qnetd=scenario.has_device, pacemaker=has_pacemaker)
    name = f"t{os.getpid()}-case"
    try:
        practice = practice_clusters.up(name, shape)
        address = _build(practice, scenario)
        for oddity, node in scenario.oddities:
            peer = next(other for other in reversed(scenario.names) if other != node)
            inside(practice, node, f"PEER={peer}\n{ODDITIES[oddity].script}")
        yield practice, address
    finally:
        practice_clusters.down(name)


def record_case(scenario: Scenario, released: Path) -> RecordedCase:
    """`released` is a folder with the package of 0.4.0."""
    with staged_cluster(scenario) as (practice, address):
        return _record_on(practice, address, scenario, released)


def _record_on(practice: PracticeCluster, address: str, scenario: Scenario, released: Path) -> RecordedCase:
    healthy = settled(practice, address, calm=2.0)
    assert healthy.is_ring_complete, healthy
    assert healthy.is_served is not False, healthy

    calm = 4.0 if scenario.stack is Stack.PLAIN else 14.0
    if ended := [item for item in scenario.injections if item.course is Course.OVER]:
        _inject(practice, ended)
        settled(practice, address, calm=calm)
        practice_clusters.heal(name=practice.name)
        healthy = settled(practice, address, calm=calm + 8)
        assert healthy.is_ring_complete, healthy
    active = [item for item in scenario.injections if item.course is not Course.OVER]
    _inject(practice, active)
    is_steady = all(item.course is Course.LASTING for item in active)
    before = settled(practice, address, calm=calm if active and is_steady else 0.0)

    conversations = {command: record(command, practice.directory, "--json")[1] for command in COMMANDS}
    outputs = {command: _run_release(released, command, practice.directory) for command in COMMANDS}
    files = {name: (practice.directory / name).read_text() for name in ("cluster.toml", "corosync.conf")}
    return RecordedCase(scenario, healthy, before, observe(practice, address), files, conversations, outputs)


def _build(practice: PracticeCluster, scenario: Scenario) -> str:
    """Return the address of the web service, if there is one."""
    on_all(practice, QUICK_COMMANDS)
    conf = conf_text(practice).replace("\ttoken: 1000\n", "")
    if scenario.size == 2 and not scenario.has_device:
        conf = conf.replace("corosync_votequorum\n", "corosync_votequorum\n\ttwo_node: 1\n")
    (practice.directory / "corosync.conf").write_text(conf)
    form_ring(practice, conf)
    if scenario.stack is Stack.WEB:
        on_all(practice, _INSTALL_PROXY)
    if scenario.stack is not Stack.PLAIN:
        on_all(practice, "until systemctl -q is-enabled pacemaker; do sleep 1; done; systemctl start pacemaker")
        running_resources(practice, "node1", scenario.names)
    if practice.qnetd is not None:
        done = corotui(
            "qdevice", "add", practice.directory, practice.qnetd.host, *device_algorithm(len(practice.nodes)), "--yes"
        )
        assert done.returncode == 0, done.stderr
    if scenario.stack in (Stack.UNFENCED, Stack.WEB):
        inside(practice, "node1", _WITHOUT_FENCING)
    address = ""
    if scenario.stack is Stack.WEB:
        address = f"{practice.nodes[0].host.rpartition('.')[0]}.180"
        inside(practice, "node1", _REPLACE_RESOURCES, stdin=_WEB.format(address=address))
        with (practice.directory / "cluster.toml").open("a") as file:
            file.write(f'\n[[service]]\nname = "web"\nprobe = "{address}:80"\n')
    on_all(practice, _FORGET)
    return address


def _inject(practice: PracticeCluster, injections: list[Injection]) -> None:
    """The faults of the nodes come last, because the others need a working cluster."""
    for item in sorted(injections, key=lambda item: item.fault.reach is Reach.NODE):
        if item.fault.script:
            on_all(practice, f"NODE={item.node}\n{item.fault.script}")
        else:
            practice_clusters.inject(item.name, item.node, name=practice.name)
        if item.fault.is_alone:  # it has put the names into every corosync.conf, as the operator would have
            other = next(node.name for node in practice.nodes if node.name != item.node)
            (practice.directory / "corosync.conf").write_text(inside(practice, other, f"cat {CONF}") + "\n")
            inside(practice, other, "corosync-cfgtool -R || true")
    time.sleep(max((item.fault.seconds for item in injections), default=0.0))


def _run_release(package: Path, command: str, directory: Path) -> str:
    line = [sys.executable, "-m", "corotui", command, str(directory), "--json"]
    done = subprocess.run(line, cwd=package, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return done.stdout.splitlines()[-1]
