"""Causes and ends the faults of a scenario while a console is open, suspended or closed. Needs root."""

import base64
import os
import signal
import sqlite3
import subprocess
import sys
import time
import urllib.request
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from corotui import practice as practice_clusters
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster, lifecycle, nspawn
from tests.support.cases.replies import record
from tests.support.cases.scenarios import Stack
from tests.support.cases.staging import ERASE_JOURNAL, staged_cluster
from tests.support.cases.truth import observe, settled
from tests.support.nodes.cli_runner import corotui, on_all
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.ring_setup import inside
from tests.support.past.console import OpenConsole
from tests.support.past.observer import read_observers, start_observers
from tests.support.past.recordings import HISTORY, VIEWS, RecordedPast
from tests.support.past.scenarios import (
    PAUSE,
    POWER_CUT,
    SERVICE_CRASH,
    SWITCH_OUTAGE,
    Damage,
    Monitoring,
    PastFault,
    PastScenario,
)

_LIMIT_RATE = """
mkdir -p /etc/systemd/journald.conf.d
printf '[Journal]\\nRateLimitIntervalSec=20s\\nRateLimitBurst=2\\n' >/etc/systemd/journald.conf.d/zz-limit.conf
systemctl restart systemd-journald
"""
START_STACK = """
systemctl start corosync
for unit in corosync-qdevice pacemaker; do ! systemctl -q is-enabled $unit 2>&- || systemctl start $unit; done
"""
_OPENING = 5.0  # seconds until a console has read the logs
_CATCHING_UP = 14.0  # seconds until it has read the logs of a gap


def record_past(scenario: PastScenario) -> RecordedPast:
    with (
        staged_cluster(scenario.cluster) as (practice, address),
        closing(OpenConsole(str(practice.directory))) as console,
    ):
        assert corotui("facts", practice.directory).returncode == 0  # the console of a new directory waits for a key
        start_observers(practice)
        if scenario.damage is Damage.RATE_LIMITED:
            inside(practice, scenario.damaged_node, _LIMIT_RATE)
        time.sleep(2)
        faults = []
        for fault in scenario.faults:
            if fault.monitoring is Monitoring.NONE:
                console.close()
            else:
                console.open(_OPENING)
            if fault.monitoring is Monitoring.SUSPENDED:
                console.signal(signal.SIGSTOP)
            faults.append(replace(fault, began=time.time()))
            console.during(partial(_cause_and_end, practice, fault))
            console.during(partial(_recover, practice, address, scenario.cluster.stack))
        if scenario.damage is Damage.LOST:
            inside(practice, scenario.damaged_node, f"{ERASE_JOURNAL}; systemd-run -q --wait true")
        console.open(_CATCHING_UP)
        console.close()
        files = directory_files(practice)
        conversations = {}
        for view, (command, *words) in VIEWS.items():
            conversations[view] = record(command, practice.directory, *words, "--json")[1]
        recorded = replace(scenario, faults=tuple(faults))
        return RecordedPast(recorded, read_observers(practice), files, conversations, _scrape(practice))


def _cause_and_end(practice: PracticeCluster, fault: PastFault) -> None:
    record = lifecycle.load_running(practice.name)
    names = [node.name for node in practice.nodes]
    if fault.name == SERVICE_CRASH:
        on_all(practice, "rm -f /run/Dummy-db.state; pkill -KILL -x haproxy || true")
        time.sleep(fault.seconds)
    elif fault.name == PAUSE:
        inside(practice, fault.node, "pkill -STOP -x corosync")
        time.sleep(fault.seconds)
        with suppress(CorotuiError):  # the node may have been fenced
            practice_clusters.execute(practice.name, fault.node, ["pkill", "-CONT", "-x", "corosync"])
    elif fault.name == SWITCH_OUTAGE:
        ports = [port for name in names for port in record.resources_of(name).veths]
        for state, seconds in (("down", fault.seconds), ("up", 0.0)):
            lines = "".join(f"link set {port} {state}\n" for port in ports)
            subprocess.run(["ip", "-batch", "-"], input=lines, text=True, check=True)
            time.sleep(seconds)
    elif fault.name == POWER_CUT:
        nspawn.stop(record, names)
        time.sleep(fault.seconds)
    else:
        practice_clusters.inject(fault.name, fault.node, name=practice.name)
        time.sleep(fault.seconds)


def _recover(practice: PracticeCluster, address: str, stack: Stack) -> None:
    """A fenced node may stay off, or boot without corosync."""
    for _ in range(3):
        with suppress(CorotuiError, AssertionError):
            practice_clusters.heal(name=practice.name)
            if not all(node.runs_corosync for node in observe(practice).nodes) or stack is not Stack.PLAIN:
                on_all(practice, START_STACK)
            if stack in (Stack.FENCED, Stack.UNFENCED):
                running_resources(practice, "node1", [node.name for node in practice.nodes])
        truth = settled(practice, address, calm=8.0 if stack is Stack.PLAIN else 14.0)
        if truth.is_ring_complete and truth.is_served is not False:
            return
    raise AssertionError(truth)


def directory_files(practice: PracticeCluster) -> dict[str, str]:
    """Return the settings and the history in Base64. A console may be writing the history."""
    contents = {name: (practice.directory / name).read_bytes() for name in ("cluster.toml", "corosync.conf")}
    with closing(sqlite3.connect(practice.directory / HISTORY)) as database:
        contents[HISTORY] = database.serialize()
    return {name: base64.b64encode(content).decode() for name, content in contents.items()}


def _scrape(practice: PracticeCluster) -> str:
    port = 20000 + os.getpid() % 10000
    line = [sys.executable, "-m", "corotui", "serve-metrics", str(practice.directory), "--listen", str(port)]
    text = ""
    with subprocess.Popen([*line, "--no-review", "--for", "30"], stderr=subprocess.DEVNULL) as exporter:
        while "_disturbances{" not in text and exporter.poll() is None:
            time.sleep(1)
            with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as response:
                text = response.read().decode()
        exporter.terminate()
    return "\n".join(line for line in text.splitlines() if "_disturbances{" in line)
