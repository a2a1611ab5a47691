"""Builds a practice cluster for `cts-lab`, runs its tests, and records what the nodes reply after each. Needs root."""

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.logs.parser import KEY_PHRASES
from corotui.practice import PracticeCluster, Shape
from tests.support.cases.replies import Conversation, record
from tests.support.cases.staging import ERASE_JOURNAL
from tests.support.cts.recordings import BASELINE, Step, View, view_words
from tests.support.cts.shell import NodeShell
from tests.support.cts.suite import Suite, unpacked_suite
from tests.support.cts.truth import actions_of
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.practice_factory import QUICK_COMMANDS
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

_PREPARE = r"""
systemctl stop practice-pacemaker
rm /etc/systemd/system/multi-user.target.wants/practice-pacemaker.service
export DEBIAN_FRONTEND=noninteractive
cd /var/tmp
fetch() {
    apt-get install -qq --no-install-recommends iptables psmisc python3-systemd && apt-get download -qq pacemaker-remote
}
fetch || { apt-get update -qq; fetch; }
# pacemaker-remote conflicts with pacemaker.
dpkg-deb --extract pacemaker-remote_*.deb remote
cp remote/usr/sbin/pacemaker-remoted /usr/sbin/
cp $(find remote -name pacemaker_remote.service) /etc/systemd/system/
# The suite turns nodeN into remote-nodeN. Two devices in a level reboot with "off" and "on", and the agent lacks "on".
sed -i 's/node=$value/node=${value#remote-}/; s/echo "$action /echo "reboot /' /usr/sbin/fence_practice
# The host's load would otherwise limit Pacemaker to one action at a time.
echo PCMK_node_action_limit=10 >>/etc/default/pacemaker
"""
_SUPPORT_FILES = {
    "pacemaker-cts-dummyd": "/usr/lib/pacemaker",
    "pacemaker-cts-dummyd@.service": "/etc/systemd/system",
    "fence_dummy": "/usr/sbin",
    "LSBDummy": "/etc/init.d",
}
# The suite starts the daemons itself, also after a fencing.
_STOP = """
systemctl stop pacemaker corosync
systemctl -q disable pacemaker corosync
systemctl reset-failed
rm -f /var/log/pacemaker/pacemaker.log /var/lib/pacemaker/pengine/*
"""
_IGNORE_LOAD = "CIB_file=/var/lib/pacemaker/cib/cib.xml crm_attribute --name load-threshold --update 10000%"
_JOURNAL = """
journalctl -q --no-pager -o short-unix --cursor-file=/var/tmp/cts.cursor |
    grep -avE '^\\S+ \\S+ (sshd|sshd-session|sudo|\\(systemd\\)|systemd-logind|systemd\\[[0-9]{2,}\\])[:[]'
"""
_CALM = 2.0  # seconds for which the controller must be idle
_SETTLING = 45.0
# After a restart of its controller, a node's attributes can be missing from the CIB. Its standby then stays stopped.
_REFRESH = "attrd_updater --refresh"
_REPAIRS = (_REFRESH, _REFRESH, "service pacemaker stop; service corosync stop", _REFRESH, _REFRESH, "true")


@contextmanager
def _prepared_cluster(release: str) -> Iterator[PracticeCluster]:
    name = f"t{os.getpid()}-cts"
    try:
        practice = practice_clusters.up(name, Shape(pacemaker=True, release=release))
        on_all(practice, QUICK_COMMANDS + _PREPARE)
        for file, folder in _SUPPORT_FILES.items():
            content = (unpacked_suite() / "usr/share/pacemaker/tests/cts" / file).read_bytes()
            mode = "644" if file.endswith(".service") else "755"
            for node in practice.nodes:
                inside(practice, node.name, f"cat >{folder}/{file}; chmod {mode} {folder}/{file}", stdin=content)
        conf = conf_text(practice).replace("\ttoken: 1000\n", "")
        (practice.directory / "corosync.conf").write_text(conf)
        form_ring(practice, conf)
        on_all(practice, _STOP)
        yield practice
    finally:
        practice_clusters.down(name)


def run_tests(release: str, seed: int, count: int, chosen: Sequence[str] = ()) -> Iterator[Step]:
    """Yield the healthy cluster as step 0, and then `count` tests. A test that has done nothing does not count."""
    with _prepared_cluster(release) as practice:
        shell = NodeShell(practice.name)
        suite = Suite(practice, shell, seed)
        suite.install_configuration()
        inside(practice, "node1", f"{_IGNORE_LOAD}; chown hacluster /var/lib/pacemaker/cib/*")
        on_all(practice, ERASE_JOURNAL)
        shell.take_commands()
        recorder = _Recorder(practice, shell, suite)
        yield recorder.finish(0, BASELINE, time.time(), ())
        number = 0
        for name in suite.order(chosen):
            if number == count:
                return
            began = _next_second()
            complaints = suite.run(name)
            if recorder.has_acted():
                number += 1
                yield recorder.finish(number, name, began, complaints)


def _next_second() -> float:
    """`--since` takes whole seconds."""
    began = int(time.time()) + 1
    time.sleep(began - time.time())
    return float(began)


class _Recorder:
    def __init__(self, practice: PracticeCluster, shell: NodeShell, suite: Suite) -> None:
        self._practice = practice
        self._shell = shell
        self._suite = suite
        self._names = [node.name for node in practice.nodes]
        self._commands = ()

    def has_acted(self) -> bool:
        self._commands = self._shell.take_commands()
        return bool(actions_of(self._commands))

    def finish(self, number: int, name: str, began: float, complaints: tuple[str, ...]) -> Step:
        """Record `why` on the cluster as the test has left it. Then start all nodes, and record the settled cluster."""
        conversations = {}
        if number and self._suite.stopped_nodes():
            conversations[View.WHY_AS_LEFT] = self._record(View.WHY_AS_LEFT, began)
        status = self._settle()
        for view in (View.WHY, View.STATUS, View.DOCTOR):
            conversations[view] = self._record(view, began)
        directory = self._practice.directory
        return Step(
            number=number,
            test=name,
            began=began,
            commands=(*self._commands, *self._shell.take_commands()),
            complaints=complaints,
            journals=on_all(self._practice, _JOURNAL),
            crm_mon=status,
            files={name: (directory / name).read_text() for name in ("cluster.toml", "corosync.conf")},
            phrases="\n".join(KEY_PHRASES),
            conversations=conversations,
        )

    def _record(self, view: View, began: float) -> Conversation:
        """Each command starts without a history, as its replay does."""
        directory = self._practice.directory
        for path in Path(directory, ".corotui").glob("history.db*"):
            path.unlink()
        answer, conversation = record(*view_words(view, directory, began), "--json")
        assert "error" not in answer.document, answer.stdout + answer.stderr
        return conversation

    def _settle(self) -> str:
        """Start the stopped nodes, and wait until all resources run. Return the XML of `crm_mon`."""
        for repair in _REPAIRS:
            deadline = time.monotonic() + _SETTLING
            calm_since = time.monotonic()
            while time.monotonic() < deadline:
                status = self._query("crm_mon --output-as=xml --inactive")
                if not self._is_idle(status):
                    self._suite.start([node for node in self._names if not self._runs_pacemaker(node)])
                    calm_since = time.monotonic()
                elif time.monotonic() - calm_since >= _CALM:
                    return status
                time.sleep(1)
            for node in self._names:
                self._shell(node, repair, synchronous=False)
            self._shell.wait()
        raise AssertionError(f"The cluster did not settle:\n{self._query('crm_mon -1 --inactive')}")

    def _runs_pacemaker(self, node: str) -> bool:
        return self._shell(node, "test -L /run/systemd/units/invocation:pacemaker.service")[0] == 0

    def _query(self, command: str) -> str:
        return "".join(self._shell("node1", command)[1])

    def _is_idle(self, status: str) -> bool:
        if "<current_dc" not in status:
            return False
        found = ET.fromstring(status)
        online = found.findall("nodes/node[@online='true'][@pending='false'][@unclean='false']")
        if len(online) != len(self._names) or found.find("resources//resource[@role='Promoted']") is None:
            return False
        if found.find("resources//resource[@active='false']") is not None:
            return False
        return "S_IDLE" in self._query(f"crmadmin --status {found.find('summary/current_dc').get('name')} 2>&1")
