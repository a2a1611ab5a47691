"""Tests for the forwarding rules in the host's firewall, using real nft in a private network namespace."""

import subprocess
import sys

import pytest

pytestmark = [
    pytest.mark.root,
]

FIREWALL = """\
table ip filter {
  chain FORWARD { type filter hook forward priority 0; policy drop; counter accept comment "theirs"; };
  chain INPUT { type filter hook input priority 0; policy drop; };
}
table inet open { chain forward { type filter hook forward priority 0; policy accept; }; }
table ip6 filter { chain FORWARD { type filter hook forward priority 0; policy drop; }; }
"""
SCRIPT = """\
from corotui.practice import network as forwarding
from corotui.practice.subprocesses import run
def show(): print(run(["nft", "list", "ruleset"]).stdout.decode(), "====", sep="")
run(["nft", "-f", "-"], stdin=FIREWALL)
show()
forwarding.allow_forwarding("cptb0l*", "corotui practice 0")
forwarding.allow_forwarding("cptb1l*", "corotui practice 1")
show()
forwarding.remove_accept_rules("corotui practice 0")
show()
forwarding.remove_accept_rules("corotui practice 1")
forwarding.remove_accept_rules("corotui practice 1")
show()
"""


def test_forwarding_rules_are_added_to_and_removed_from_chains_that_drop_packets() -> None:
    script = f"FIREWALL = {FIREWALL!r}\n{SCRIPT}"
    words = ["unshare", "--net", sys.executable, "-c", script]
    output = subprocess.run(words, capture_output=True, text=True, check=True).stdout
    before, opened, one_left, after, _ = output.split("====\n")
    assert opened.count("corotui practice") == 4
    forward = opened.split("chain FORWARD")[1]
    assert forward.index('iifname "cptb0l*" accept') < forward.index("theirs")
    assert one_left.count("corotui practice 0") == 0
    assert one_left.count("corotui practice 1") == 2
    assert after == before


CONCURRENT_REMOVAL = """\
from corotui.practice import network as forwarding
from corotui.practice.subprocesses import run
run(["nft", "-f", "-"], stdin=FIREWALL)
forwarding.allow_forwarding("cptb0l*", "corotui practice 0")
chains = [*forwarding._chains("forward")]
forwarding._chains = lambda *hooks: chains
run(["nft", "delete", "table", "inet", "open"])
forwarding.remove_accept_rules("corotui practice 0")
print(run(["nft", "list", "ruleset"]).stdout.decode())
"""


def test_remove_accept_rules_tolerates_concurrently_deleted_table() -> None:
    """This happens if another practice cluster is removed at the same time."""
    words = ["unshare", "--net", sys.executable, "-c", f"FIREWALL = {FIREWALL!r}\n{CONCURRENT_REMOVAL}"]
    output = subprocess.run(words, capture_output=True, text=True, check=False)
    assert output.returncode == 0, output.stderr
    assert "theirs" in output.stdout
    assert "corotui practice" not in output.stdout


DEFAULT_ROUTE = """\
import socket
from types import SimpleNamespace
from corotui.practice import network
from corotui.practice.subprocesses import run
run(["ip", "-batch", "-"], stdin="link add uplink type veth peer name switch\\nlink set uplink up\\n")
run(["ip", "-batch", "-"], stdin="address add 10.1.0.1/24 dev uplink\\nroute add default dev uplink\\n")
run(["nft", "-f", "-"], stdin=network._rules(SimpleNamespace(slot=0, bridges=["cptb0l0"], table="practice")))
for address in (network.address(0, 1, 2), "10.1.0.2"):
    try:
        socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", (address, 9))
        print("sent")
    except PermissionError:
        print("dropped")
"""


def test_packets_for_a_private_link_do_not_leave_through_the_default_route() -> None:
    words = ["unshare", "--net", sys.executable, "-c", DEFAULT_ROUTE]
    assert subprocess.run(words, capture_output=True, text=True, check=True).stdout.split() == ["dropped", "sent"]
