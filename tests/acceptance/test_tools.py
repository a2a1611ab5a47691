"""corotui with real patch commands and fence agents. The tests share a cluster, which the last one leaves broken."""

import subprocess
import sys
from contextlib import ExitStack, contextmanager

import bcrypt
import pytest

from tests.support.inherited.clusters import INSTALL, Setup, inherited_cluster, run_long
from tests.support.inherited.day import Day, plan_in
from tests.support.nodes.cli_runner import corotui, document, on_all
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.reboots import boot_ids, run_until
from tests.support.nodes.workloads import PASSWORD

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(3600)]

SETUP = Setup("trixie", "crmsh")
EMULATOR = "sushy-tools==2.0.0"
PORT = 8443
SYSTEM = "11111111-2222-3333-4444-555555555555"
PATCH = "zypper -n patch --with-interactive"

# The patch of "manager" makes zypper exit with 103, and that of "core" with 102.
REPOSITORY = r"""
mkdir -p /srv/rpm/updates && cd /srv/rpm
for name in manager core; do
    for version in 1 2; do
        printf 'Name: %s\nVersion: %s\nRelease: 1\n' $name $version >test.spec
        printf 'Summary: Test\nLicense: none\nBuildArch: noarch\n%%description\n%%files\n' >>test.spec
        rpmbuild --quiet -bb --define '_rpmdir /srv/rpm/updates' test.spec
    done
done
patch() {
    echo "<update from='test' status='stable' type='security' version='1'><id>fix-$1</id><title>$1</title>"
    echo "<pkglist><collection><package name='$1' epoch='0' version='2' release='1' arch='noarch'>"
    echo "<$2_suggested>True</$2_suggested></package></collection></pkglist></update>"
}
echo "<updates>$(patch manager restart)$(patch core reboot)</updates>" >updateinfo.xml
createrepo_c -q --general-compress-type gz updates
modifyrepo_c --no-compress updateinfo.xml updates/repodata
zypper -n addrepo --no-gpgcheck /srv/rpm/updates updates
zypper -n install manager=1 core=1
"""


@pytest.fixture(scope="module")
def practice():
    with inherited_cluster(SETUP) as built:
        yield built


@pytest.fixture
def day(practice, tmp_path):
    day = Day(practice, SETUP, tmp_path)
    day.wait_until_settled()
    day.adopt()
    return day


@contextmanager
def redfish_emulators(practice, folder):
    """Serve Redfish at each node's BMC address. The emulated machines are not wired to the nodes."""

    def run(*words):
        subprocess.run(words, cwd=folder, check=True, capture_output=True)

    run(sys.executable, "-m", "venv", "venv")
    run("venv/bin/pip", "install", EMULATOR)
    run("openssl", "req", "-x509", "-nodes", "-subj", "/CN=bmc", "-keyout", "key", "-out", "certificate")
    (folder / "users").write_bytes(b"admin:" + bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)) + b"\n")
    with ExitStack() as emulators:
        for node in practice.nodes:
            settings = {
                "LISTEN_IP": node.bmc,
                "LISTEN_PORT": PORT,
                "SSL_CERT": "certificate",
                "SSL_KEY": "key",
                "AUTH_FILE": "users",
                "STATE_DIR": str(folder / node.name),
                "FAKE_SYSTEMS": [{"uuid": SYSTEM, "name": node.name, "power_state": "On", "nics": []}],
            }
            path = folder / f"{node.name}.conf"
            path.write_text("".join(f"SUSHY_EMULATOR_{name} = {value!r}\n" for name, value in settings.items()))
            process = subprocess.Popen(["venv/bin/sushy-emulator", "--fake", "--config", path], cwd=folder)
            emulators.enter_context(process)
            emulators.callback(process.terminate)
            script = f"bash -c ': </dev/tcp/{node.bmc}/{PORT}' && echo open"
            wait_until(lambda script=script: output_of(practice, "node1", script) == "open", "the emulator", limit=60)
        yield


def test_zypper_patches_that_need_a_second_run_and_a_reboot_succeed(day):
    run_long(day.practice, day.members, f"{INSTALL} zypper rpm createrepo-c\n{REPOSITORY}")
    day.reboot("--if-needed", "--run", f"{PATCH} && touch /root/patched")
    on_all(day.practice, "zypper -n patch-check; test -e /root/patched")

    before = boot_ids(day.practice)
    day.change("reboot", day.directory, "--if-needed", "--run", PATCH, "--yes", "--allow-pacemaker")
    assert boot_ids(day.practice) == before


def test_fence_redfish_is_added_and_its_faults_are_named(day, tmp_path):
    def add(password, *parameters):
        (tmp_path / "password").write_text(password)
        addresses = [f"{node.name}:ip={node.bmc}" for node in day.practice.nodes]
        login = ("username=admin", f"ipport={PORT}", "--password-file", tmp_path / "password")
        result = run_until("fencing", "add", day.directory, "fence_redfish", *addresses, *parameters, *login, "--yes")
        return result.exit_code, {refusal["code"] for refusal in plan_in(result)["refusals"]}

    def states():
        return {cell["state"] for cell in document(corotui("fencing", "status", day.directory, "--json"))["cells"]}

    with redfish_emulators(day.practice, tmp_path):
        assert add(PASSWORD) == (4, {"fence-tls"})
        assert add("wrong", "ssl_insecure=1") == (4, {"fence-credentials"})
        assert add(PASSWORD, "ssl_insecure=1") == (0, set())
        assert states() == {"on"}
        day.review()
    assert states() == {"failed"}
    devices = [f"fence-redfish-{name}" for name in day.members]
    assert corotui("fencing", "remove", day.directory, *devices, "--disable-fencing", "--yes").returncode == 0


def test_patch_that_breaks_the_fence_agent_reaches_only_one_node(day):
    day.add_fencing()
    before = boot_ids(day.practice)
    options = ("--run", "chmod -x /usr/bin/ipmitool", "--check-timeout", "90s", "--yes", "--allow-pacemaker")
    assert run_until("reboot", day.directory, *options).exit_code == 1
    assert sum(boot != before[name] for name, boot in boot_ids(day.practice).items()) == 1
