"""Cause each failure that `corotui review` lists, and compare what happens with the prediction.

    python -m tests.bench.review_table [CLUSTER...]

Prints one JSON document per failure. A node fails by losing all cluster traffic, a link by losing its traffic on all
nodes, and the quorum device by stopping corosync-qnetd. The review runs again before each failure.
"""

import argparse
import json
import os
import tempfile
import time
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, device_algorithm, directory, document, wait_until_healthy
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import lighten
from tests.support.nodes.ring_setup import inside

SHAPES = {
    "healthy": Shape(3, links=2, pacemaker=True),
    "unfenceable": Shape(3, links=1, pacemaker=True),
    "quorum-device": Shape(2, links=2, pacemaker=True, qnetd=True),
}
BREAK = """
crm_resource -r power -p pcmk_host_list -v 'node1 node2'
crm_resource -r power -p pcmk_host_check -v static-list
crm_resource -r db --ban --node node2
crm_resource -r db --ban --node node3
crm_resource -r vip --move --node node3 || true
"""
CUT = """
nft -f - <<'RULES'
table inet cut {{
    chain in {{ type filter hook input priority -10; {0} udp dport 5405-5412 drop; {0} tcp sport 5403 drop; }}
    chain out {{ type filter hook output priority -10; {1} udp dport 5405-5412 drop; {1} tcp dport 5403 drop; }}
}}
RULES
"""
HEAL = "nft delete table inet cut 2>/dev/null || true"
WATCH_SECONDS = 45


def link_interface(cluster: PracticeCluster, node: str, link: str) -> str:
    address = f"corosync-cfgtool -s | grep -A1 'LINK ID {link}' | sed -n 's/.*addr.*= //p'"
    return inside(cluster, node, f"ip -o addr show to $({address})").split()[1]


def cause(cluster: PracticeCluster, failure: dict) -> None:
    subject = failure["subject"]
    if failure["component"] == "node":
        inside(cluster, subject, CUT.format("", ""))
    elif failure["component"] == "link":
        for node in cluster.nodes:
            interface = link_interface(cluster, node.name, subject)
            inside(cluster, node.name, CUT.format(f"iifname {interface}", f"oifname {interface}"))
    else:
        inside(cluster, cluster.qnetd.name, "systemctl stop corosync-qnetd")


def observe(cluster: PracticeCluster, witness: str, lost: list[str]) -> dict:
    """Return the quorum, the fencings and the resources outside the lost nodes, as one node sees them."""
    root = ET.fromstring(inside(cluster, witness, "crm_mon --output-as=xml --fence-history=3"))
    places = {}
    for resource in root.iterfind("resources/resource"):
        node = resource.find("node")
        if resource.get("id") != "power":
            places[resource.get("id")] = "" if node is None or node.get("name") in lost else node.get("name")
    fenced = [event for event in root.iterfind("fence_history/fence_event") if event.get("status") == "success"]
    return {
        "quorum": "Quorate:Yes" in inside(cluster, witness, "corosync-quorumtool -s | tr -d ' ' || true"),
        "fenced": {event.get("target"): event.get("delegate") for event in fenced},
        "places": places,
    }


def observe_partitions(cluster: PracticeCluster, names: list[str]) -> dict:
    """Like `observe`, for nodes that cannot reach each other. Each node knows only its own resources."""
    views = [observe(cluster, name, [other for other in names if other != name]) for name in names]
    return {
        "quorum": any(view["quorum"] for view in views),
        "fenced": {node: by for view in views for node, by in view["fenced"].items()},
        "places": {resource: max(view["places"][resource] for view in views) for resource in views[0]["places"]},
    }


def expectation(outcome: dict, places: dict[str, str]) -> dict:
    """Return the prediction in the form of `observe`, with the possible executors for each fenced node."""
    return {
        "quorum": outcome["failure"]["keeps_quorum"],
        "fenced": {lost["node"]: lost["executors"] for lost in outcome["fencing"] if lost["method"] == "device"},
        "places": places | {service["service"]: service["node"] for service in outcome["services"]},
    }


def agrees(expected: dict, seen: dict) -> bool:
    same_nodes = expected["fenced"].keys() == seen["fenced"].keys()
    same_fencing = same_nodes and all(by in expected["fenced"][node] for node, by in seen["fenced"].items())
    return same_fencing and all(expected[key] == seen[key] for key in ("quorum", "places"))


def run_row(cluster: PracticeCluster, path: Path, number: int) -> dict:
    names = [node.name for node in cluster.nodes]
    outcome = document(corotui("review", path, "--json"))["outcomes"][number]
    failure = outcome["failure"]
    witness = failure["survivors"][0]
    expected = expectation(outcome, observe(cluster, witness, [])["places"])
    began = time.monotonic()
    cause(cluster, failure)
    seconds = None
    while time.monotonic() - began < WATCH_SECONDS:
        time.sleep(2)
        seen = observe(cluster, witness, [node for node in failure["lost"] if node not in expected["fenced"]])
        if seconds is None and outcome["recovery_seconds"] and agrees(expected, seen):
            seconds = round(time.monotonic() - began)
    if not failure["keeps_quorum"]:
        seen = observe_partitions(cluster, failure["survivors"])
    for name in names:
        inside(cluster, name, f"{HEAL}; systemctl start pacemaker")
    if cluster.qnetd is not None:
        inside(cluster, cluster.qnetd.name, "systemctl start corosync-qnetd")
    return {
        "failure": f"{failure['component']} {failure['subject']}",
        "agrees": agrees(expected, seen),
        "predicted": {**expected, "seconds": outcome["recovery_seconds"]},
        "observed": {**seen, "seconds": seconds},
    }


def reset(cluster: PracticeCluster, path: Path) -> None:
    """Restart the whole cluster, which also clears the fencing history."""
    for node in cluster.nodes:
        inside(cluster, node.name, "systemctl kill -s KILL corosync pacemaker || true; systemctl stop corosync")
    corotui("start", path, "--yes")
    running_resources(cluster, "node1", [node.name for node in cluster.nodes])
    wait_until_healthy(path)


def measure(kind: str) -> None:
    name = f"rv{os.getpid()}"
    try:
        cluster = lighten(practice_clusters.up(name, SHAPES[kind]))
        with tempfile.TemporaryDirectory() as folder:
            path = directory(cluster, Path(folder) / "db")
            corotui("apply", path, "--yes", timeout=900).check_returncode()
            running_resources(cluster, "node1", [node.name for node in cluster.nodes])
            inside(cluster, "node1", "crm_attribute -n dc-deadtime -v 5s")
            if kind == "unfenceable":
                inside(cluster, "node1", BREAK + "crm_resource --wait")
            if cluster.qnetd is not None:
                corotui(
                    "qdevice",
                    "add",
                    cluster.qnetd.host,
                    path,
                    *device_algorithm(len(cluster.nodes)),
                    "--yes",
                    timeout=900,
                ).check_returncode()
            first = corotui("review", path, "--json")
            review = document(first)
            codes = [finding["code"] for finding in review["findings"]]
            print(json.dumps({"cluster": kind, "exit_code": first.returncode, "findings": codes}), flush=True)
            for number in range(len(review["outcomes"])):
                row = run_row(cluster, path, number)
                print(json.dumps({"cluster": kind, **row}), flush=True)
                reset(cluster, path)
    finally:
        practice_clusters.down(name)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("clusters", nargs="*", metavar="CLUSTER", help=f"default: all of {', '.join(SHAPES)}")
    kinds = parser.parse_args().clusters or list(SHAPES)
    if unknown := [kind for kind in kinds if kind not in SHAPES]:
        parser.error(f"unknown cluster: {unknown[0]}")
    for kind in kinds:
        measure(kind)


if __name__ == "__main__":
    main()
