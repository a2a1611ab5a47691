"""Cloud detection from the firmware, and parsing of metadata responses in their documented formats."""

import shutil
from ipaddress import ip_network
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.ssh.remote_script import split_sections
from corotui.stack.facts import gather
from corotui.stack.facts.cloud import parse_cloud
from corotui.stack.facts.model import Cloud, CloudInterface
from tests.support.assertions import assert_never_raises
from tests.support.facts_builder import ips
from tests.support.fake_shell import FakeShell, local_processes

CLOUDS = Path(__file__).parents[2] / "fixtures" / "clouds"
RECORDED = {path.stem: path.read_text() for path in CLOUDS.iterdir()}
URL = "http://169.254.169.254/"

EXPECTED = {
    "ec2": Cloud(
        "ec2",
        "i-1234567890abcdef0",
        "t3.small",
        "us-west-2",
        ("ring", "ssh"),
        (
            CloudInterface(
                "02:29:96:8f:6a:2d",
                "subnet-9d4a7b6c",
                (ip_network("172.31.16.0/20"),),
                ips("172.31.16.139"),
                ips("172.31.16.200"),
                ("sg-03a1b2", "sg-0c4d5e"),
            ),
        ),
    ),
    "azure": Cloud(
        "azure",
        "02aab8a4-74ef-476e-8182-f6d2ba4166a6",
        "Standard_A1_v2",
        "westeurope",
        interfaces=(
            CloudInterface(
                "00:11:aa:ff:bb:22",
                "",
                (ip_network("10.144.133.128/26"),),
                ips("10.144.133.132"),
                ips("10.144.133.140"),
            ),
        ),
    ),
    "google": Cloud(
        "google",
        "8000000000000000001",
        "e2-small",
        "europe-west3",
        interfaces=(
            CloudInterface(
                "42:01:0a:80:00:05",
                "default",
                (ip_network("10.128.0.0/20"),),
                ips("10.128.0.5"),
                ips("10.128.0.99", "10.128.0.77"),
                mtu=1460,
            ),
        ),
    ),
    "openstack": Cloud(
        "openstack",
        "i-0000000a",
        "m1.small",
        "nova",
        ("default",),
        (
            CloudInterface(
                "fa:16:3e:ed:9a:59",
                "dacd568d-5be6-4786-91fe-750c374b78b4",
                (ip_network("172.19.0.0/22"),),
                ips("172.19.1.34"),
                mtu=1450,
            ),
        ),
    ),
    "hetzner": Cloud(
        "hetzner",
        "42",
        region="eu-central",
        interfaces=(
            CloudInterface(
                "86:00:00:2a:7d:e0", "nw-ring", (ip_network("10.0.0.0/24"),), ips("10.0.0.2"), ips("10.0.0.9")
            ),
            CloudInterface("86:00:00:2a:7d:e1", "nw-data", (ip_network("10.128.0.0/16"),), ips("10.128.0.2")),
        ),
    ),
    "digitalocean": Cloud(
        "digitalocean",
        "2756294",
        region="sfo2",
        interfaces=(
            CloudInterface("04:01:2a:0f:2a:02", "private", (ip_network("10.132.0.0/16"),), ips("10.132.255.114")),
            CloudInterface(
                "04:01:2a:0f:2a:01",
                "public",
                (ip_network("104.131.0.0/18"),),
                ips("104.131.20.105"),
                ips("10.17.0.5"),
            ),
        ),
    ),
}

FIRMWARE = {
    "ec2": {"sys_vendor": "Amazon EC2", "product_name": "t3.small"},
    "azure": {
        "sys_vendor": "Microsoft Corporation",
        "product_name": "Virtual Machine",
        "chassis_asset_tag": "7783-7084-3265-9085-8269-3286-77",
    },
    "google": {"sys_vendor": "Google", "product_name": "Google Compute Engine"},
    "openstack": {"sys_vendor": "OpenStack Foundation", "product_name": "OpenStack Nova"},
    "hetzner": {"sys_vendor": "Hetzner", "product_name": "vServer"},
    "digitalocean": {"sys_vendor": "DigitalOcean", "product_name": "Droplet"},
}

EC2_UUID = "ec2a41f0-7b3c-4d19-8e55-0123456789ab"

CURL = """
echo "$@" >>{calls}
case "$*" in *api/token*) echo s3cret; exit ;; esac
while read -r key _ value; do
    value=${{value#\\"}}; value=${{value%\\"}}
    case $key in
    header) echo "$value" >>{headers} ;;
    url)
        echo "$value" >>{urls}
        found=$(sed -n "s|^$value ||p" {responses})
        if [ -n "$found" ]; then cat "$found"; code=200; else code=404; fi
        printf '\\n@@ %s %s\\n' "$value" "$code"
        ;;
    esac
done
"""


@pytest.mark.parametrize("provider", EXPECTED)
def test_recorded_responses_are_parsed(provider: str) -> None:
    assert parse_cloud(RECORDED[provider]) == EXPECTED[provider]


def test_provider_is_known_without_metadata() -> None:
    assert parse_cloud("dmi Amazon EC2\nprovider ec2\n") == Cloud("ec2")
    assert parse_cloud("dmi QEMU\n") is None
    assert parse_cloud("provider nonsense\n") is None


@given(st.sampled_from(sorted(RECORDED)), st.data())
def test_corrupted_response_never_raises(provider: str, data: st.DataObject) -> None:
    text = RECORDED[provider]
    start = data.draw(st.integers(0, len(text)))
    end = data.draw(st.integers(start, len(text)))
    assert_never_raises(
        parse_cloud, f"provider {provider}\n" + text[:start] + data.draw(st.text(max_size=9)) + text[end:]
    )


def blocks(text: str) -> dict[str, str]:
    """Return the recorded responses by URL."""
    found: dict[str, str] = {}
    lines: list[str] = []
    for line in text.partition("provider")[2].split("\n")[1:]:
        if line.startswith("@@ "):
            _, url, code = line.split(" ")
            if code == "200":
                found[url] = "\n".join(lines)
            lines = []
        else:
            lines.append(line)
    return found


async def run_cloud_section(tmp_path: Path, firmware: dict[str, str], responses: dict[str, str]) -> tuple[str, Path]:
    """Run the `cloud` section on a simulated host with this firmware and these metadata responses."""
    for program in ("sh", "head", "date", "id", "uname", "sed", "cat", "readlink", "stat", "df", "tail", "sleep", "tr"):
        found = shutil.which(program)
        assert found
        (tmp_path / program).symlink_to(found)
    dmi = tmp_path / "sys" / "class" / "dmi" / "id"
    nic = tmp_path / "sys" / "class" / "net" / "eth0"
    dmi.mkdir(parents=True)
    (nic / "device").mkdir(parents=True)
    (nic / "address").write_text("02:29:96:8f:6a:2d\n")
    for name, value in firmware.items():
        (dmi / name).write_text(f"{value}\n")
    listed = []
    for at, (url, body) in enumerate(responses.items()):
        (tmp_path / f"response{at}").write_text(body)
        listed.append(f"{url} {tmp_path}/response{at}")
    (tmp_path / "responses").write_text("\n".join(listed) + "\n")
    files = {name: tmp_path / name for name in ("calls", "headers", "urls", "responses")}
    (tmp_path / "curl").write_text("#!/bin/sh\n" + CURL.format(**files))
    (tmp_path / "curl").chmod(0o755)
    text = gather.facts_script().script.text.replace("SYS=/sys", f"SYS={tmp_path}/sys")
    shell = FakeShell(local_processes(environ={"PATH": str(tmp_path)}))
    result = await shell.run("sh -s facts", stdin=f"mark=MARK\n{text}".encode())
    return split_sections(result.stdout, "MARK")["cloud"].text, tmp_path


@pytest.mark.parametrize("provider", FIRMWARE)
async def test_script_detects_cloud_and_fetches_metadata(provider: str, tmp_path: Path) -> None:
    section, _ = await run_cloud_section(tmp_path, FIRMWARE[provider], blocks(RECORDED[provider]))
    assert parse_cloud(section) == EXPECTED[provider]
    assert "s3cret" not in (tmp_path / "calls").read_text()
    urls = (tmp_path / "urls").read_text().split()
    assert all(url.startswith(URL) for url in urls)
    assert not any(word in url for url in urls for word in ("user-data", "userdata", "vendor", "password", "v1.json"))
    runs = (tmp_path / "calls").read_text().splitlines()
    assert len(runs) <= 3
    assert all("--noproxy *" in run and run.startswith("-q ") for run in runs)


async def test_ec2_token_is_sent_as_header(tmp_path: Path) -> None:
    await run_cloud_section(tmp_path, FIRMWARE["ec2"], blocks(RECORDED["ec2"]))
    assert set((tmp_path / "headers").read_text().splitlines()) == {"X-aws-ec2-metadata-token: s3cret"}


@pytest.mark.parametrize(
    "firmware",
    [
        {},
        {"sys_vendor": "QEMU", "product_name": "Standard PC"},
        {"sys_vendor": "Microsoft Corporation", "product_name": "Virtual Machine", "chassis_asset_tag": "none"},
        {"sys_vendor": "Dell Inc.", "product_name": "PowerEdge"},
        {"sys_vendor": "Oracle Corporation", "product_name": "ORACLE SERVER X8-2"},
        {"sys_vendor": "QEMU", "product_uuid": EC2_UUID},
        {"sys_vendor": "QEMU", "product_uuid": EC2_UUID, "product_serial": "Not Specified"},
    ],
)
async def test_metadata_is_not_requested_outside_clouds(firmware: dict[str, str], tmp_path: Path) -> None:
    section, _ = await run_cloud_section(tmp_path, firmware, {})
    assert "provider" not in section
    assert not (tmp_path / "calls").exists()


@pytest.mark.parametrize(
    ("provider", "firmware"),
    [
        ("oracle", {"sys_vendor": "QEMU", "product_name": "Standard PC", "chassis_asset_tag": "OracleCloud.com"}),
        ("alibaba", {"sys_vendor": "Alibaba Cloud", "product_name": "Alibaba Cloud ECS"}),
        ("vultr", {"sys_vendor": "Vultr", "product_name": "VC2"}),
        ("scaleway", {"sys_vendor": "Scaleway", "product_name": "SCW-DEV1-S"}),
    ],
)
async def test_cloud_is_detected_from_the_firmware_without_any_request(provider, firmware, tmp_path):
    section, _ = await run_cloud_section(tmp_path, firmware, {})
    assert parse_cloud(section) == Cloud(provider)
    assert not (tmp_path / "calls").exists()


async def test_uuid_means_ec2_if_it_is_also_the_serial_number(tmp_path):
    firmware = {"sys_vendor": "Xen", "product_uuid": EC2_UUID, "product_serial": EC2_UUID.upper()}
    section, _ = await run_cloud_section(tmp_path, firmware, {})
    assert parse_cloud(section).provider == "ec2"


async def test_xen_instance_is_detected_as_ec2(tmp_path: Path) -> None:
    section, _ = await run_cloud_section(tmp_path, {"sys_vendor": "Xen", "bios_version": "4.11.amazon"}, {})
    assert "provider ec2" in section
