"""Configuration shared by all tests."""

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
from tests.support.isolation import quick_path
from tests.support.run_record import file_of, read_durations
from tests.support.selection import group_of, selected_groups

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
# Textual creates seven caches per rendered line. By default, garbage collection takes a third of a console test.
gc.set_threshold(100_000)


@pytest.fixture(autouse=True)
def _real_nodes() -> Iterator[None]:
    """Restore the real dependencies after a test that replaced them with fakes, and forget the test's passwords."""
    yield
    restore_dependencies()
    KNOWN_SECRETS.clear()


@pytest.fixture(autouse=True)
def survived_bugs() -> Iterator[list[BaseException]]:
    """Fail a test in which the monitor has survived an internal error. A test that expects one must pop it."""
    errors: list[BaseException] = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("corotui.monitor.bug_log.save_traceback", errors.append)
        yield errors
    if errors:
        raise errors[0]


@pytest.fixture(autouse=True)
def _declared_programs(request: pytest.FixtureRequest) -> Iterator[None]:
    """Hide this machine's other programs from a quick test, so that its result is the same on every machine."""
    with pytest.MonkeyPatch.context() as patch:
        if group_of(request.node) == "quick":
            patch.setenv("PATH", quick_path())
        yield


FAST_LIMIT = 180  # timeout in seconds for tests without nodes; the slowest takes 30 s under load


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Run long files first, because the other workers would sit idle at the end. Limit tests without nodes."""
    durations = read_durations()
    selected = selected_groups(config)

    def seconds(item: pytest.Item) -> float:
        by_group = durations.get(file_of(item.nodeid), {})
        return sum(by_group.get(group, 0) for group in selected)

    if config.option.selection is not None or not config.option.file_or_dir:
        items.sort(key=seconds, reverse=True)
    for item in items:
        if not any(item.get_closest_marker(name) for name in ("nodes", "root", "slow", "timeout")):
            item.add_marker(pytest.mark.timeout(FAST_LIMIT))
    gc.freeze()  # otherwise every garbage collection scans all test items, also in forked commands
