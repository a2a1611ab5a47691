"""Fixtures of the acceptance series."""

import pytest


@pytest.fixture(autouse=True)
def _own_host_keys(tmp_path, monkeypatch):
    """Successive practice clusters have the same addresses, but other host keys."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
