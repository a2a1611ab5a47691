"""Let sqlite3 misbehave while corotui merges or joins nodes of the real Proxmox VE, and look for lost guests.

    python -m tests.bench.proxmox_sqlite NAME [--change CHANGE ...] [--fault FAULT ...] [--place PLACE ...]

NAME is a running practice cluster (`--nodes 3 --installed --user root`) on whose nodes you have installed pve-cluster.
The script erases its state. Each case runs without and with the override. A run fails if a guest's configuration is
neither in /etc/pve nor in one of corotui's copies, if the sides have merged without a copy of each, or if diverged
sides have merged without the override. Prints one JSON document for each run, and then the totals.
"""

import argparse
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path

from corotui import practice as practice_clusters
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.proxmox_site import BLOCK_COROSYNC, GUESTS, ProxmoxSite
from tests.support.nodes.ring_setup import wait_for_members

_PROGRAM = "/usr/bin/sqlite3"
_REAL = "/usr/lib/sqlite3.real"
_COPIES = "/var/lib/pve-cluster/backup/corotui/corotui-*.db"
_OVERRIDE = ("--allow-finding", "pmxcfs-diverged")
_REPAIR = f"[ ! -e {_REAL} ] || mv {_REAL} {_PROGRAM}"
_SAVED_GUESTS = f"""
for copy in {_COPIES}; do
  [ ! -s "$copy" ] || sqlite3 "$copy" "select name from tree where cast(data as text) like 'name: guest%'"
done
"""
FAULTS = {
    "none": f'exec {_REAL} "$@"',
    "missing": "",
    "failing": "echo 'Error: database or disk is full' >&2; exit 1",
    "hanging": "exec sleep 300",
    "late": f'sleep 4; exec {_REAL} "$@"',
    "silent": "exit 0",
}
PLACES = {"joining": ("node3",), "one-member": ("node1",), "all-members": ("node1", "node2")}


def _diverge(site: ProxmoxSite) -> None:
    """node3 is cut off and has lost its forced quorum again. It has more writes, and each side has a new guest."""
    site.on("node3", BLOCK_COROSYNC)
    wait_for_members(site.practice, {"node1": 2, "node2": 2, "node3": 1})
    site.on("node3", "pvecm expected 1")
    site.wait_for_quorum("node3")
    site.add_guest("node1", 110)
    site.add_guest("node3", 130)
    site.on("node3", "for i in $(seq 60); do echo $i >/etc/pve/notes; done; systemctl stop corosync")


def _stopped(site: ProxmoxSite) -> None:
    _diverge(site)
    site.on("node3", "nft flush ruleset")


def _filtered(site: ProxmoxSite) -> None:
    _diverge(site)
    site.on("node3", "systemctl start corosync; systemctl restart pve-cluster; sleep 15")


def _standalone(site: ProxmoxSite) -> None:
    site.reinstall("node3")
    wait_for_members(site.practice, {"node1": 2, "node2": 2})
    site.on("node1", "pvecm delnode node3")
    shutil.rmtree(site.directory)
    site.run("adopt", f"root@{site.host('node1')}", "--key", str(site.practice.key), "--accept-new-host-keys")


@dataclass(frozen=True)
class Change:
    prepare: Callable[[ProxmoxSite], None]
    words: str
    has_diverged: bool = True


CHANGES = {
    "start": Change(_stopped, "start {directory} node3"),
    "firewall": Change(_filtered, "doctor {directory} --fix host-firewall"),
    "add": Change(_standalone, "member add {directory} node3={host} --accept-new-host-keys", has_diverged=False),
}


def _break_sqlite(site: ProxmoxSite, fault: str, place: str) -> None:
    for name in PLACES[place]:
        site.on(name, f"mv {_PROGRAM} {_REAL}")
        if FAULTS[fault]:
            site.on(name, f"cat >{_PROGRAM}; chmod +x {_PROGRAM}", f"#!/bin/sh\n{FAULTS[fault]}\n")


def _has_merged(site: ProxmoxSite, change: str) -> bool:
    """True if the state that the change needs is gone. Waits for the merge in that case."""
    is_open = {
        "start": "systemctl is-active corosync >/dev/null",
        "firewall": "! nft list ruleset | grep -q drop || nft list ruleset | grep -q 'dport.*accept'",
        "add": "[ -e /etc/corosync/corosync.conf ]",
    }
    if not site.on("node3", f"if {is_open[change]}; then echo yes; fi"):
        return False
    site.wait_for_quorum("node3")
    time.sleep(1)
    return True


def run(site: ProxmoxSite, change: str, fault: str, place: str, *, overrides: bool) -> dict[str, object]:
    on_all(site.practice, f"rm -f {_COPIES}")
    words = CHANGES[change].words.format(directory=site.directory, host=site.host("node3")).split()
    try:
        _break_sqlite(site, fault, place)
        done = site.paste(["corotui", *words, "--yes", *(_OVERRIDE if overrides else ())])
    finally:
        on_all(site.practice, _REPAIR)
    has_merged = _has_merged(site, change)
    live = on_all(site.practice, f"find {GUESTS} -type f -printf '%f\\n' || true")
    saved = on_all(site.practice, _SAVED_GUESTS)
    copied = [name for name, listed in on_all(site.practice, f"ls {_COPIES} 2>/dev/null || true").items() if listed]
    lost = sorted(site.guests - set(" ".join((*live.values(), *saved.values())).split()))
    has_both_copies = "node3" in copied and len(copied) > 1
    is_allowed = overrides or not CHANGES[change].has_diverged
    return {
        "change": change,
        "fault": fault,
        "place": place,
        "override": overrides,
        "exit_code": done.returncode,
        "merged": has_merged,
        "copies": copied,
        "lost": lost,
        "passed": not lost and (not has_merged or (has_both_copies and is_allowed)),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name")
    parser.add_argument("--change", nargs="+", choices=CHANGES, default=list(CHANGES))
    parser.add_argument("--fault", nargs="+", choices=FAULTS, default=[fault for fault in FAULTS if fault != "none"])
    parser.add_argument("--place", nargs="+", choices=PLACES, default=list(PLACES))
    parser.add_argument("--override", nargs="+", choices=("no", "yes"), default=["no", "yes"])
    args = parser.parse_args()
    running = practice_clusters.status(args.name)
    assert running is not None, f"The practice cluster {args.name} is not running."
    note = partial(print, file=sys.stderr, flush=True)
    on_all(running.cluster, _REPAIR)
    ProxmoxSite(running.cluster, Path()).form()
    results = []
    with tempfile.TemporaryDirectory() as folder:
        for change in args.change:
            site = None
            for override, place, fault in product(args.override, args.place, args.fault):
                if site is None:  # a run that merges nothing leaves the state for the next one
                    site = ProxmoxSite(running.cluster, Path(folder, str(len(results))), note)
                    site.restore()
                    CHANGES[change].prepare(site)
                note(f"=== {change}: {fault} on {place}")
                results.append(run(site, change, fault, place, overrides=override == "yes"))
                print(json.dumps(results[-1]), flush=True)
                if results[-1]["merged"]:
                    site = None
    totals = {key: sum(bool(result[key]) for result in results) for key in ("merged", "lost", "passed")}
    print(json.dumps({"runs": len(results), **totals}))
    return int(totals["passed"] < len(results))


if __name__ == "__main__":
    sys.exit(main())
