"""What holds for all tests."""

from __future__ import annotations

import atexit
import gc
import os
import shutil
import tempfile
from collections.abc import Iterator

import pytest
from hypothesis import settings

from tests.support.compiled_code import keep_compiled_code
from tests.support.fake_dependencies import use_real_ones

# A time limit on each example would measure how busy the machine is. pyproject.toml has the seed, and
# `--hypothesis-seed=N` draws other examples: hypothesis would ignore both in CI, where it derandomizes.
settings.register_profile("corotui", deadline=None, max_examples=50, derandomize=False, database=None)
settings.load_profile("corotui")

# Tests open hundreds of clusters; those of the user who runs them keep their list.
os.environ["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="corotui-tests-state-")
atexit.register(shutil.rmtree, os.environ["XDG_STATE_HOME"], ignore_errors=True)

keep_compiled_code()
# Textual makes seven caches for each line that it draws: by default a third of a console's test is garbage collection.
gc.set_threshold(100_000)


@pytest.fixture(autouse=True)
def _real_nodes() -> Iterator[None]:
    """What a test puts in the place of nodes goes with it."""
    yield
    use_real_ones()


# Files that take minutes, the longest first: whoever starts them last keeps the other workers waiting at the end.
LONGEST = (
    "test_source.py",
    "test_source_rpm.py",
    "test_rollout.py",
    "test_lifecycle.py",
    "test_qdevice.py",
    "test_doctor.py",
    "test_releases.py",
    "test_members.py",
    "test_console.py",
    "test_undo.py",
    "test_pacemaker.py",
)
FAST_LIMIT = 180  # seconds after which a test without nodes hangs; on a busy machine the slowest takes 30


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Starts long files first, then the others that need nodes. A hanging test without nodes is given up early."""
    on_nodes = {item.path for item in items if item.get_closest_marker("nodes")}

    def rank(item: pytest.Item) -> int:
        if item.path not in on_nodes:
            return len(LONGEST) + 1
        return LONGEST.index(item.path.name) if item.path.name in LONGEST else len(LONGEST)

    items.sort(key=rank)
    for item in items:
        if not any(item.get_closest_marker(name) for name in ("nodes", "slow", "timeout")):
            item.add_marker(pytest.mark.timeout(FAST_LIMIT))
    gc.freeze()  # else each collection of garbage walks through all tests, in each forked verb, too
