"""Make practice nodes with BMCs act as EC2 instances, with an emulator as their API and no route out.

fence_aws always tries to read the metadata service before it switches the power. Without a route, the node's kernel
refuses that, and no packet is sent. corotui's own query gets its answers from a stand-in for curl.
"""

import hashlib
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from corotui.bootstrap import PINS, pinned_environment
from corotui.manual import GUIDE
from corotui.practice import PracticeCluster, instances, network, power
from tests.support.nodes import ec2_emulator
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ec2_emulator import REGION
from tests.support.nodes.ring_setup import inside
from tests.support.project import CACHE, PROJECT

_MOTO = CACHE / f"moto-{sys.implementation.cache_tag}-{hashlib.sha256(PINS.read_bytes()).hexdigest()[:12]}"
DOWNLOAD_AGENT = "apt-get -q -y --download-only --install-recommends install fence-agents-aws"
# The formats are those of tests/fixtures/clouds/ec2.
_INSTANCE = r"""
cat >/usr/local/bin/curl <<'SCRIPT'
#!/bin/sh
case $* in *latest/api/token) echo token; exit ;; esac
sed -n 's/^url = "\(.*\)"$/\1/p' | while read -r url; do
    case $url in
    */instance-id) printf '%s\n@@ %s 200\n' INSTANCE "$url" ;;
    */placement/region) printf '%s\n@@ %s 200\n' REGION "$url" ;;
    *) printf '\n@@ %s 404\n' "$url" ;;
    esac
done
SCRIPT
cat >/usr/local/sbin/firmware <<'SCRIPT'
mkdir -p /run/class/dmi/id
cp -a /sys/class/net /run/class 2>/dev/null || :
echo 'Amazon EC2' >/run/class/dmi/id/sys_vendor
mount --bind /run/class /sys/class
SCRIPT
chmod 755 /usr/local/bin/curl
printf '[Service]\nType=oneshot\nExecStart=/bin/sh -e /usr/local/sbin/firmware\n[Install]\nWantedBy=ssh.service\n' \
    >/etc/systemd/system/firmware.service
systemctl -q enable --now firmware
"""


@dataclass(frozen=True)
class Ec2:
    """The emulated account of a practice cluster."""

    practice: PracticeCluster
    endpoint: str
    instances: dict[str, str]
    keys: dict[str, list[str]]
    """The dummy keys of the users "fencing", "reader" and "nobody"."""

    def use_keys(self, user: str) -> None:
        """Give root on each node the keys of a user. An unknown user has none."""
        # boto3 would otherwise ask the metadata service for a role.
        text = f"[default]\nendpoint_url = {self.endpoint}\nec2_metadata_service_endpoint = http://127.0.0.1:9/\n"
        if user in self.keys:
            text += "aws_access_key_id = {}\naws_secret_access_key = {}\n".format(*self.keys[user])
        for node in self.practice.nodes:
            inside(self.practice, node.name, "mkdir -p /root/.aws; cat >/root/.aws/config", stdin=text)

    def packets_out(self) -> int:
        """Return how many packets the nodes have tried to send beyond their own network."""
        table = network.table(instances.load(self.practice.name).slot)
        listing = subprocess.run(["nft", "list", "chain", "ip", table, "closed"], capture_output=True, check=True)
        return int(re.findall(rb"packets (\d+)", listing.stdout)[0])


def manual_policy() -> dict:
    """Return the IAM policy of the manual. moto knows no resources in the policies for EC2."""
    (text,) = re.findall(r"```json\n(.*?)```", (GUIDE / "ec2.md").read_text(), re.DOTALL)
    policy = json.loads(text)
    return {**policy, "Statement": [{**statement, "Resource": "*"} for statement in policy["Statement"]]}


def _policy(action: str) -> dict:
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": "*"}]}


def _install_moto() -> None:
    _MOTO.parent.mkdir(exist_ok=True)
    with instances.lock("test-moto"), tempfile.TemporaryDirectory(dir=_MOTO.parent) as folder:
        if not _MOTO.exists():
            pip = [sys.executable, "-m", "pip", "install", "-q", "--no-compile", "--target", f"{folder}/moto"]
            subprocess.run([*pip, *PROJECT["optional-dependencies"]["ec2"]], env=pinned_environment(), check=True)
            Path(folder, "moto").rename(_MOTO)


def _close_network(practice: PracticeCluster, slot: int) -> None:
    table = network.table(slot)
    bridge = network.bridge(slot, 0)
    on_all(practice, "ip route delete default; ip route add unreachable 169.254.0.0/16; : >/etc/resolv.conf")
    rules = (
        f"add chain ip {table} closed {{ type filter hook forward priority filter - 10; }}\n"
        f'add rule ip {table} closed iifname "{bridge}" oifname != "{bridge}" counter drop\n'
    )
    subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)


@contextmanager
def as_instances(practice: PracticeCluster, folder: Path) -> Iterator[Ec2]:
    """Close the cluster's network, and yield its account. The nodes have the keys of the user "fencing"."""
    _install_moto()
    record = instances.load(practice.name)
    _close_network(practice, record.slot)
    settings = {
        "switches": {node.name: str(power.folder(record, node.name) / power.SWITCH) for node in practice.nodes},
        "policies": {"fencing": manual_policy(), "reader": _policy("ec2:Describe*"), "nobody": _policy("s3:Get*")},
    }
    (folder / "ec2.json").write_text(json.dumps(settings))
    words = [sys.executable, "-P", ec2_emulator.__file__, network.gateway(record.slot), folder / "ec2.json"]
    environment = {"PYTHONPATH": str(_MOTO), "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(folder)}
    with (
        (folder / "ec2.log").open("w") as log,
        subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=environment) as emulator,
    ):
        assert emulator.stdout is not None
        line = emulator.stdout.readline()
        assert line, (folder / "ec2.log").read_text()
        account = Ec2(practice, **json.loads(line))
        for node, instance in account.instances.items():
            inside(practice, node, _INSTANCE.replace("INSTANCE", instance).replace("REGION", REGION))
        account.use_keys("fencing")
        yield account
