"""Imports Pacemaker's `cts-lab` from Debian's packages, and runs its tests one at a time.

Only Debian 13 has these packages, so its suite also drives the nodes of Debian 12. The packages are unpacked, not
installed. The suite's audits are left out, because they can restart journald.
"""

import random
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from datetime import datetime
from importlib import import_module
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

from corotui.practice import PracticeCluster, instances
from tests.support.cts.shell import NodeShell
from tests.support.pacemaker_tools import private_apt
from tests.support.project import CACHE

_PACKAGE = "pacemaker._cts"
_SCHEMAS = {"bookworm": "pacemaker-3.9", "trixie": "pacemaker-4.0"}
RELEASES = tuple(_SCHEMAS)
_TIMES = {"DeadTime": 60, "StartTime": 60, "StableTime": 5}
_NEWER_WORDING = {
    r": ok\b": ": OK",
    r"Connecting to (.*)cluster infrastructure": r"Connecting to the \1cluster layer",
    r"Respawning (\S+) subdaemon": r"Respawning subdaemon \1",
}
"""Turns the lines of Pacemaker 2.1 that the suite waits for into those of 3.0."""
_AFTER_FAULT = 12  # seconds; enough for the loss of the token and a fencing
_WAITS = {"ComponentFail": _AFTER_FAULT, "ShutdownActivity": 1, "StartupActivity": 1}
"""The seconds for which the suite's log watchers wait for lines that need not come, by the watcher's name."""


def unpacked_suite() -> Path:
    """Return the tree of the suite's packages. The first call downloads them."""
    root = CACHE / "pacemaker-cts"
    CACHE.mkdir(exist_ok=True)
    with instances.lock("test-tools"), tempfile.TemporaryDirectory(dir=CACHE) as temporary:
        if root.exists():
            return root
        folder = Path(temporary)
        download = ("-oAPT::Sandbox::User=root", "download", "pacemaker-cts", "python3-pacemaker")
        subprocess.run([*private_apt(folder, "trixie"), *download], cwd=folder, check=True)
        for package in folder.glob("*.deb"):
            subprocess.run(["dpkg-deb", "--extract", package, folder / "root"], check=True)
        return (folder / "root").rename(root)


def _module(name: str) -> ModuleType:
    return import_module(f"{_PACKAGE}.{name}")


def _import_suite(shell: NodeShell, practice: PracticeCluster) -> None:
    """Import the suite again, because it keeps its settings in global variables, and confine it to the nodes."""
    for name in [name for name in sys.modules if name.partition(".")[0] == "pacemaker"]:
        del sys.modules[name]
    # It needs libcrmcommon only for the texts of exit codes, and dateutil only for the journal's times.
    stand_ins = {
        "pacemaker._library": SimpleNamespace(_libcrmcommon=None),
        "dateutil.parser": SimpleNamespace(isoparser=lambda: SimpleNamespace(isoparse=datetime.fromisoformat)),
    }
    stand_ins = {name: module for name, module in stand_ins.items() if name not in sys.modules}
    sys.modules.update(stand_ins)
    sys.path.insert(0, str(unpacked_suite() / "usr/lib/python3/dist-packages"))
    try:
        _module("tests")
        _module("cmcorosync")
    finally:
        del sys.path[0]
        for name in stand_ins:
            del sys.modules[name]

    _module("remote").RemoteFactory.instance = shell
    # The suite would resolve names on this machine, ping the nodes from it, and let the nodes ping it.
    _module("environment").socket = SimpleNamespace(
        gethostname=lambda: practice.nodes[0].name,
        gethostbyname_ex=lambda name: (name, [], [practice.node(name).host]),
    )
    _module("CTS").NodeStatus._node_booted = lambda *_: True
    for name, longest in (("CTS", 1.0), ("watcher", 0.5), ("tests.splitbraintest", 2.0), ("tests.remotedriver", 1.0)):
        _module(name).time = SimpleNamespace(time=time.time, sleep=lambda s, most=longest: time.sleep(min(s, most)))
    _adapt_watcher(_module("watcher").LogWatcher)


def _adapt_watcher(watcher: Any) -> None:
    """Accept the wording of Pacemaker 2.1, and shorten the waits for lines that need not come."""
    look = watcher.look

    def shorter_look(self: Any, timeout: float | None = None) -> str | None:
        if self.name == "StartupFencing" and timeout:
            timeout = _AFTER_FAULT
        return look(self, _WAITS.get(self.name, timeout))

    def search(pattern: str, line: str) -> re.Match[str] | None:
        for older, newer in _NEWER_WORDING.items():
            line = re.sub(older, newer, line)
        return re.search(pattern, line)

    watcher.look = shorter_look
    _module("watcher").re = SimpleNamespace(search=search, compile=re.compile)


class Suite:
    """The suite with the configuration that it generates: addresses, clones, a group, and levels of fencing."""

    def __init__(self, practice: PracticeCluster, shell: NodeShell, seed: int) -> None:
        _import_suite(shell, practice)
        self._shell = shell
        self._seed = seed
        self._messages: list[str] = []
        self._listen()
        first = practice.nodes[0]
        arguments = [
            *("--nodes", " ".join(node.name for node in practice.nodes)),
            *("--test-ip-base", f"{first.host.rpartition('.')[0]}.180"),  # without it, the suite runs nmap
            *("--stonith-type", "fence_practice", "--stonith-args", "pcmk_host_list=all"),
            *("--schema", _SCHEMAS[first.release], "--logfile", "journal", "--at-boot", "0"),
            *("--experimental-tests", "--yes"),
        ]
        self._settings = _module("environment").EnvFactory().getInstance(arguments)
        self._settings.random_gen.seed(seed)
        self._settings["cts-exerciser"] = "127.0.0.1"  # each node's ping resource pings that node
        for name, seconds in _TIMES.items():
            self._settings[name] = seconds
        self._manager = _module("cmcorosync").Corosync2()

    def _listen(self) -> None:
        def note(text: str) -> None:
            self._messages.append(text)

        note.is_debug_target = False
        _module("logging").LogFactory.log_methods.append(note)

    def install_configuration(self) -> None:
        """Write the generated CIB to the first node. The daemons must be stopped."""
        self._manager.prepare()
        for node in self._settings["nodes"]:
            self._manager.install_config(node)

    def order(self, chosen: Sequence[str] = ()) -> Iterator[str]:
        """Yield the names of tests without end, in shuffled rounds. A round has a ComponentFail for each daemon."""
        names = [test.name for test in self._tests() if test.name != "ComponentFail"]
        names += [f"ComponentFail:{component.name}" for component in self._manager.components]
        if unknown := set(chosen) - set(names):
            raise ValueError(f"Unknown tests: {', '.join(unknown)}. Choose from {', '.join(names)}.")
        generator = random.Random(self._seed)
        while True:
            yield from chosen or generator.sample(names, len(names))

    def _tests(self) -> list[Any]:
        return _module("tests").test_list(self._manager, [])

    def run(self, name: str) -> tuple[str, ...]:
        """Run a test on a random node. Return the suite's complaints, which concern Pacemaker and not corotui."""
        self._messages.clear()
        kind, _, daemon = name.partition(":")
        test = next(test for test in self._tests() if test.name == kind)
        if daemon:
            test._complist = [component for component in self._manager.components if component.name == daemon]
        node = self._settings.random_node()
        if daemon == "pacemaker-schedulerd":  # it is idle on the other nodes
            node = next(filter(self._manager.is_node_dc, self._settings["nodes"]), node)
        if test.setup(node):
            test(node)
        test.teardown(node)
        self._shell.wait()
        return tuple(self._messages)

    def stopped_nodes(self) -> list[str]:
        return [node for node, state in self._manager.statall().items() if state != "up"]

    def start(self, nodes: Sequence[str]) -> None:
        for node in nodes:
            self._manager.start_cm_async(node)
        self._shell.wait()
