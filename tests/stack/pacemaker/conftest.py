"""Pacemaker's real tools, in each supported version. They run from the images of the practice nodes."""

from pathlib import Path

import pytest

from tests.support.cibs import Tools
from tests.support.pacemaker_tools import EACH_RELEASE, path_with_tools, require_images


@pytest.fixture(params=EACH_RELEASE)
def tools(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tools:
    require_images()
    monkeypatch.setenv("PATH", path_with_tools(request.param))
    return Tools(request.param, tmp_path)
