"""Fixtures for the tests of fence agents."""

from pathlib import Path

import pytest

from tests.support.fence_agents import MockNodes


@pytest.fixture
def nodes(tmp_path: Path) -> MockNodes:
    return MockNodes(tmp_path)
