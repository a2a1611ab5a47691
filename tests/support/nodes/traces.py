"""Find the host resources of a practice cluster, to test that none are left behind."""

import os
from collections.abc import Iterable
from pathlib import Path

from corotui.practice import instances, processes
from corotui.practice.subprocesses import run


def of_instance(name: str, slots: Iterable[int]) -> list[str]:
    """Return one line for each remaining host resource of an instance.

    `slots` are the network slots that the instance used. Resources of other instances are ignored.
    """
    found: list[str] = []
    if instances.instance(name).exists():
        found.append(f"state {instances.instance(name)}")
    found += [f"namespace {path}" for path in Path("/run/netns").glob(f"corotui-{name}-node*")]
    found += [f"nspawn {path}" for path in Path("/run/systemd/nspawn").glob(f"*/corotui-{name}-node*")]
    for hierarchy in processes.cgroup_hierarchies():
        found += [f"cgroup {path}" for path in hierarchy.glob(f"corotui-{name}-node*")]
    mounts = Path("/proc/self/mountinfo").read_text().splitlines()
    found += [f"mount {line}" for line in mounts if f"{instances.instance(name)}/" in line]
    # The lock prevents another test worker from taking a slot that has just become free.
    with instances.lock("instances"):
        taken = {record.slot for record in instances.readable_records() if record.name != name}
        links = [path.name for path in Path("/sys/class/net").iterdir()]
        tables = run(["nft", "list", "tables"]).stdout.decode().splitlines()
    for slot in set(slots) - taken:
        found += [f"link {link}" for link in links if link.startswith((f"cptb{slot}l", f"cptv{slot}n"))]
        found += [table for table in tables if f"{table} ".find(f" corotui_practice_{slot} ") >= 0]
        found += [table for table in tables if f" corotui_practice_{slot}_" in table]
    found += [f"process {pid} {words}" for pid, words in _processes() if f"corotui-{name}-node" in words]
    return found


def slot_of(name: str) -> int | None:
    """Return the network slot of an instance, or None if the instance has no record."""
    found = instances.load(name)
    return None if found is None else found.slot


def _processes() -> list[tuple[int, str]]:
    seen = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            try:
                command = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
                if command:  # a zombie process has no command line
                    seen.append((int(entry.name), command + (entry / "cgroup").read_text()))
            except OSError:
                continue
    return seen
