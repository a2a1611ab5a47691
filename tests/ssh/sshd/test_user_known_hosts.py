"""corotui's own connections read the user's known_hosts file, and never write it."""

import pytest

from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.scripted_operator import Operator
from tests.support.ssh.sshd import Sshd

pytestmark = pytest.mark.slow


async def test_accepted_host_key_leaves_the_users_file_unchanged(factory: ConnectionFactory, sshd: Sshd) -> None:
    factory.user_known_hosts.write_text("# my hosts\n")
    await factory.assert_connects(sshd.node(), Operator(host_keys=True))
    assert factory.known_hosts.read_text()
    assert factory.user_known_hosts.read_text() == "# my hosts\n"
