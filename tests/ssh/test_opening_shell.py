"""The shell that connects on its first use."""

from unittest.mock import AsyncMock

import pytest

from corotui.errors import AuthenticationError
from corotui.ssh.connections import OpeningShell


async def test_sudo_is_not_tried_again_after_a_refusal():
    connected = AsyncMock()
    connected.run.side_effect = AuthenticationError("wrong password", node="node1", stage="sudo")
    shell = OpeningShell("node1", AsyncMock(return_value=connected))
    for _ in range(2):
        with pytest.raises(AuthenticationError):
            await shell.run("true", privileged=True)
    assert connected.run.await_count == 1
