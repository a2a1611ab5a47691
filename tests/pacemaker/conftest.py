"""Pacemaker's real tools, in each supported version. They run from the images of the practice nodes."""

from __future__ import annotations

import os
from functools import cache
from pathlib import Path

import pytest

from corotui.practice import host_requirements
from tests.support.cibs import Tools
from tests.support.pacemaker_tools import RELEASES, path_with_tools

_unmet_requirements = cache(host_requirements.unmet_requirements)


@pytest.fixture(params=RELEASES)
def tools(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tools:
    """Skip the test if this host cannot build the images. In CI, fail instead."""
    reasons = _unmet_requirements()
    if reasons and os.environ.get("CI"):
        pytest.fail(" ".join(reasons))
    if reasons:
        pytest.skip(" ".join(reasons))
    monkeypatch.setenv("PATH", path_with_tools(request.param))
    return Tools(request.param, tmp_path)
