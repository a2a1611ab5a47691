"""The simulated cluster needs Pacemaker's tools from the images of the practice nodes."""

from functools import partial
from pathlib import Path

import pytest

from tests.support.pacemaker_tools import require_images
from tests.support.simulation.driver import Driver, Start


@pytest.fixture(autouse=True, scope="session")
def _images() -> None:
    require_images()


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Start:
    """Starts the test's cluster from a layout or its name."""
    return partial(Driver, tmp_path, monkeypatch)
