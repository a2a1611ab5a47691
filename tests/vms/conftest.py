"""The guests that all tests in virtual machines share."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.vms.guests import Guest, booted_guests


@pytest.fixture(scope="session")
def guests() -> Iterator[list[Guest]]:
    with booted_guests() as booted:
        yield booted
