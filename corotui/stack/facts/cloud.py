"""Parse the `cloud` section of the facts script: the cloud provider and the responses of its metadata service.

The provider is detected from the firmware.
"""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network

from corotui.patterns import regex
from corotui.stack.facts.addresses import mac_address
from corotui.stack.facts.model import Cloud, CloudInterface, IpAddress, IpNetwork

_RESPONSE = regex(r"(.*?)\n@@ http://169\.254\.169\.254/(\S*) (\d{3})(?:\n|\Z)", re.DOTALL)
_WITHOUT_METADATA = ("oracle", "alibaba", "vultr", "scaleway")
"""The providers whose metadata service is not queried."""


def parse_cloud(text: str) -> Cloud | None:
    """Return the node's cloud, or None if the firmware does not identify one.

    A missing response is treated as empty. If the metadata is malformed, only the provider is set.
    """
    _, _, rest = text.partition("provider ")
    provider, _, body = rest.partition("\n")
    if provider in _WITHOUT_METADATA:
        return Cloud(provider)
    if provider not in _PARSERS:
        return None
    responses = defaultdict(
        str, {path: text.strip() for text, path, status in _RESPONSE.findall(body) if status == "200"}
    )
    with suppress(ValueError, LookupError, TypeError, AttributeError):
        return _PARSERS[provider](responses)
    return Cloud(provider)


def _ec2(responses: Mapping[str, str]) -> Cloud:
    base = "latest/meta-data"
    macs = dict.fromkeys(
        path.split("/")[5] for path in responses if path.startswith(f"{base}/network/interfaces/macs/")
    )
    interfaces = []
    for mac in macs:
        item = f"{base}/network/interfaces/macs/{mac}"
        own = _addresses(responses[f"{item}/local-ipv4s"].split())  # the primary address comes first
        interfaces.append(
            CloudInterface(
                mac_address(mac),
                responses[f"{item}/subnet-id"],
                _networks([responses[f"{item}/subnet-ipv4-cidr-block"]]),
                own[:1],
                own[1:],
                tuple(responses[f"{item}/security-group-ids"].split()),
            )
        )
    return Cloud(
        "ec2",
        responses[f"{base}/instance-id"],
        responses[f"{base}/instance-type"],
        responses[f"{base}/placement/region"],
        tuple(filter(None, responses[f"{base}/security-groups"].split("\n"))),
        tuple(interfaces),
    )


def _azure(responses: Mapping[str, str]) -> Cloud:
    by_name = {path.partition("?")[0].rpartition("/")[2]: response for path, response in responses.items()}
    interfaces = []
    for entry in json.loads(by_name["network"])["interface"]:
        own = _addresses(item["privateIpAddress"] for family in ("ipv4", "ipv6") for item in entry[family]["ipAddress"])
        first = {ip.version: ip for ip in reversed(own)}  # the first address of a family is the primary one
        interfaces.append(
            CloudInterface(
                mac_address(":".join(re.findall("..", entry["macAddress"]))),
                networks=_networks(f"{item['address']}/{item['prefix']}" for item in entry["ipv4"]["subnet"]),
                addresses=tuple(ip for ip in own if ip in first.values()),
                secondary_addresses=tuple(ip for ip in own if ip not in first.values()),
            )
        )
    return Cloud("azure", by_name["vmId"], by_name["vmSize"], by_name["location"], interfaces=tuple(interfaces))


def _google(responses: Mapping[str, str]) -> Cloud:
    base = "computeMetadata/v1/instance"
    zone = responses[f"{base}/zone"].rpartition("/")[2]
    return Cloud(
        "google",
        responses[f"{base}/id"],
        responses[f"{base}/machine-type"].rpartition("/")[2],
        zone.rpartition("-")[0],
        interfaces=tuple(
            CloudInterface(
                mac_address(entry["mac"]),
                entry["network"].rpartition("/")[2],
                _networks([f"{entry['ip']}/{entry['subnetmask']}"]),
                _addresses([entry["ip"]]),
                _addresses(text.removesuffix("/32") for key in ("forwardedIps", "ipAliases") for text in entry[key]),
                mtu=int(entry["mtu"]),
            )
            for entry in json.loads(responses[f"{base}/network-interfaces/?recursive=true"])
        ),
    )


def _openstack(responses: Mapping[str, str]) -> Cloud:
    base = "latest/meta-data"
    document = json.loads(responses["openstack/latest/network_data.json"])
    interfaces = []
    for link in document["links"]:
        networks = [network for network in document["networks"] if network["link"] == link["id"]]
        with_address = [network for network in networks if "ip_address" in network]  # DHCP networks list no address
        interfaces.append(
            CloudInterface(
                mac_address(link["ethernet_mac_address"]),
                next((network["network_id"] for network in networks), ""),
                _networks(f"{network['ip_address']}/{network['netmask']}" for network in with_address),
                _addresses(network["ip_address"] for network in with_address),
                mtu=link["mtu"],
            )
        )
    return Cloud(
        "openstack",
        responses[f"{base}/instance-id"],
        responses[f"{base}/instance-type"],
        responses[f"{base}/placement/availability-zone"],
        tuple(filter(None, responses[f"{base}/security-groups"].split("\n"))),
        tuple(interfaces),
    )


def _hetzner(responses: Mapping[str, str]) -> Cloud:
    """Parse Hetzner's metadata. Private networks are a flat YAML list, with aliases as sub-items of each entry."""
    base = "hetzner/v1/metadata"
    interfaces = []
    for text in re.split(r"^- ", responses[f"{base}/private-networks"], flags=re.MULTILINE)[1:]:
        entry = dict(re.findall(r"^ *(\w+): (.*)$", text, re.MULTILINE))
        aliases = re.findall(r"^ *- (\S+)$", text, re.MULTILINE)
        interfaces.append(
            CloudInterface(
                mac_address(entry["mac_address"]),
                entry["network_name"],
                _networks([entry["subnet"]]),
                _addresses([entry["ip"]]),
                _addresses(aliases),
            )
        )
    return Cloud(
        "hetzner", responses[f"{base}/instance-id"], region=responses[f"{base}/region"], interfaces=(*interfaces,)
    )


def _digitalocean(responses: Mapping[str, str]) -> Cloud:
    base = "metadata/v1"
    interfaces = []
    for kind in ("private", "public"):
        item = f"{base}/interfaces/{kind}/0"
        if address := responses[f"{item}/ipv4/address"]:
            interfaces.append(
                CloudInterface(
                    mac_address(responses[f"{item}/mac"]),
                    kind,
                    _networks([f"{address}/{responses[f'{item}/ipv4/netmask']}"]),
                    _addresses([address]),
                    # The anchor address is the NAT target of a reserved IP, which can move to another host.
                    _addresses([responses[f"{item}/anchor_ipv4/address"]]),
                )
            )
    return Cloud("digitalocean", responses[f"{base}/id"], region=responses[f"{base}/region"], interfaces=(*interfaces,))


_PARSERS: Mapping[str, Callable[[Mapping[str, str]], Cloud]] = {
    "ec2": _ec2,
    "azure": _azure,
    "google": _google,
    "openstack": _openstack,
    "hetzner": _hetzner,
    "digitalocean": _digitalocean,
}


def _addresses(texts: Iterable[str]) -> tuple[IpAddress, ...]:
    """Parse strings as IP addresses, skipping invalid ones. For example, an alias may be an entire network."""
    found: list[IpAddress] = []
    for text in texts:
        with suppress(ValueError):
            found.append(ip_address(text))
    return tuple(found)


def _networks(texts: Iterable[str]) -> tuple[IpNetwork, ...]:
    return tuple(dict.fromkeys(ip_network(text, strict=False) for text in texts if text))
