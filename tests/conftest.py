"""Configuration shared by all tests."""

from __future__ import annotations

import atexit
import gc
import os
import shutil
import tempfile
from collections.abc import Iterator

import pytest
from hypothesis import settings

from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.directory import hosts
from tests.support.compiled_code import keep_compiled_code
from tests.support.fake_dependencies import restore_dependencies
from tests.support.safe_parsing import parse_without_garbage_collection

# A deadline per example would only measure the load of the machine. The seed is set in pyproject.toml, and
# `--hypothesis-seed=N` selects other examples. Hypothesis would ignore both in CI, where it derandomizes by default.
settings.register_profile("corotui", deadline=None, max_examples=50, derandomize=False, database=None)
settings.load_profile("corotui")

# Keep the hundreds of test clusters out of the user's list of known clusters.
os.environ["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="corotui-tests-state-")
atexit.register(shutil.rmtree, os.environ["XDG_STATE_HOME"], ignore_errors=True)

# On a cluster node, commands without an argument would use that node's cluster.
hosts.CONF_PATH = "/nonexistent/corosync.conf"

keep_compiled_code()
parse_without_garbage_collection()
# Textual creates seven caches per rendered line. By default, garbage collection takes a third of a console test.
gc.set_threshold(100_000)


@pytest.fixture(autouse=True)
def _real_nodes() -> Iterator[None]:
    """Restore the real dependencies after a test that replaced them with fakes, and forget the test's passwords."""
    yield
    restore_dependencies()
    KNOWN_SECRETS.clear()


# Files that take minutes, longest first. If they started last, the other workers would sit idle at the end.
LONGEST = (
    "test_source.py",
    "test_source_rpm.py",
    "test_doctor.py",
    "test_pacemaker.py",
    "test_qdevice.py",
    "test_rollout.py",
    "test_guided_recovery.py",
    "test_lifecycle.py",
    "test_distributions.py",
    "test_hardened.py",
    "test_console.py",
    "test_members.py",
    "test_disturbed.py",
)
FAST_LIMIT = 180  # timeout in seconds for tests without nodes; the slowest takes 30 s under load


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run long files first, then the other node tests. Give tests without nodes a short timeout."""
    on_nodes = {item.path for item in items if item.get_closest_marker("nodes")}

    def rank(item: pytest.Item) -> int:
        if item.path not in on_nodes:
            return len(LONGEST) + 1
        return LONGEST.index(item.path.name) if item.path.name in LONGEST else len(LONGEST)

    items.sort(key=rank)
    for item in items:
        if not any(item.get_closest_marker(name) for name in ("nodes", "root", "slow", "timeout")):
            item.add_marker(pytest.mark.timeout(FAST_LIMIT))
    gc.freeze()  # otherwise every garbage collection scans all test items, also in forked commands
