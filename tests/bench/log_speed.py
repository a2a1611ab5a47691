"""Measure how fast `corotui why --from` and `corotui explain` read large logs, relative to `grep -E`.

The script writes its own logs: a system log in which one line in a hundred matters, at the full size and at a tenth of
it, and a cluster log that has only lines of the cluster stack, at a tenth. grep gets the same key phrases as corotui.
Times are CPU seconds, which depend little on other load.
"""

import argparse
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from corotui.logs.messages.dictionary import load_messages
from corotui.logs.parser import KEY_PHRASES

NOISE = (
    "sshd[{pid}]: Accepted publickey for deploy from 10.1.{a}.{b} port {pid} ssh2: ED25519 SHA256:{word}{hex}",
    "sshd[{pid}]: pam_unix(sshd:session): session closed for user deploy",
    "CRON[{pid}]: (root) CMD (command -v debian-sa1 > /dev/null && debian-sa1 1 1)",
    "kernel: [{pid}.{a}00000] [UFW BLOCK] IN=eth0 OUT= SRC=10.2.{a}.{b} DST=10.1.0.1 LEN=60 TTL=64 ID={pid} PROTO=TCP",
    "postgres[{pid}]: [{a}-1] LOG:  duration: {b}.{a} ms  statement: SELECT * FROM orders WHERE id = {pid}",
    'nginx[{pid}]: 10.3.{a}.{b} - - "GET /api/items/{word} HTTP/1.1" 200 {pid} "-" "Mozilla/5.0 (X11; Linux x86_64)"',
    'dockerd[{pid}]: level=info msg="ignoring event" container={hex} module=libcontainerd namespace=moby',
    "postfix/smtpd[{pid}]: disconnect from unknown[10.4.{a}.{b}] ehlo=1 quit=1 commands=2",
)
"""Lines of other programs. Two of them have a random word, so that no two such lines are alike."""
ROUTINE = (
    "corosync[900]:   [TOTEM ] Retransmit List: {a:x} {b:x}",
    "corosync[900]:   [KNET  ] pmtud: Global data MTU changed to: 1397",
    "pacemaker-controld[931]:  notice: Result of monitor operation for db on {host}: ok",
    "pacemaker-controld[931]:  notice: State transition S_TRANSITION_ENGINE -> S_IDLE",
    "pacemaker-schedulerd[930]:  notice: Calculated transition {pid}, saving inputs in pe-input-{a}.bz2",
    "pacemaker-attrd[929]:  notice: Setting pingd[{host}] in instance_attributes: {a} -> {b}",
    "pacemaker-based[926]:  info: Completed cib_modify operation for section status: OK (rc=0, version=0.{a}.{b})",
    "systemd[1]: Starting sysstat-collect.service - system activity accounting tool...",
    "corosync[900]:   [KNET  ] link: host: 2 link: 1 is down",
    "corosync[900]:   [KNET  ] rx: host: 2 link: 1 is up",
)
RELEVANT = (ROUTINE[0], ROUTINE[2], *ROUTINE[-3:])
INCIDENT = (
    "corosync[900]:   [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms",
    "corosync[900]:   [TOTEM ] A new membership (1.{pid:x}) was formed. Members left: 2",
    "corosync[900]:   [TOTEM ] Failed to receive the leave message. failed: 2",
    "corosync[900]:   [MAIN  ] Completed service synchronization, ready to provide service.",
    "pacemaker-schedulerd[930]:  warning: Cluster node db2 will be fenced: peer is no longer part of the cluster",
    "pacemaker-fenced[927]:  notice: Operation 'reboot' targeting db2 by db1 for pacemaker-controld.931@db1: OK",
    "corosync[900]:   [TOTEM ] A new membership (1.{pid:x}f) was formed. Members joined: 2",
    "corosync[900]:   [MAIN  ] Completed service synchronization, ready to provide service.",
)
START = 1_750_000_000
LINES_PER_SECOND = 10
LINES_PER_INCIDENT = 100_000


def lines(*, is_system_log: bool) -> Iterator[str]:
    """Yield an endless log."""
    chance = random.Random(1)
    for number in range(sys.maxsize):
        if number % LINES_PER_SECOND == 0:
            second = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(START + number // LINES_PER_SECOND))
        if 1000 <= number % LINES_PER_INCIDENT < 1000 + len(INCIDENT):
            template = INCIDENT[number % LINES_PER_INCIDENT - 1000]
        elif is_system_log:
            template = chance.choice(NOISE if number % 100 else RELEVANT)
        else:
            template = chance.choice(ROUTINE)
        bits = chance.getrandbits(128)
        word = (
            "".join(chance.choices("ghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ", k=8))
            if "{word" in template
            else ""
        )
        text = template.format(pid=bits % 60_000, a=bits % 251, b=bits % 241, hex=f"{bits:x}", word=word, host="db1")
        yield f"{second}.{number % LINES_PER_SECOND}{bits % 100_000:05}+00:00 db1 {text}\n"


def write_log(path: Path, size: int, source: Iterable[str]) -> Path:
    """Write lines up to `size` bytes, unless an earlier run has."""
    if not path.exists():
        with path.open("w") as file:
            for line in source:
                size -= file.write(line)
                if size <= 0:
                    break
    return path


def repeat_log(path: Path, log: Path, times: int) -> Path:
    """Write a log several times, each a year later, unless an earlier run has."""
    if not path.exists():
        with path.open("wb") as file:
            for number in range(times):
                with log.open("rb") as source:
                    while part := b"".join(source.readlines(1 << 20)):
                        file.write(part.replace(b"2025-", b"%d-" % (2026 - times + number)))
    return path


def cost(command: Sequence[str], log: Path) -> tuple[float, int]:
    """Run a command with the log as its input. Return its CPU seconds and its peak memory in MB."""
    with log.open("rb") as stdin, tempfile.TemporaryFile() as output:  # grep stops early if it writes to /dev/null
        process = subprocess.Popen(command, stdin=stdin, stdout=output, env=os.environ | {"LC_ALL": "C"})
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, command
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 // 1_000_000


def compare(arguments: Sequence[str], phrases: Iterable[str], log: Path) -> dict[str, float]:
    """Measure a corotui command and `grep -E` on one log."""
    pattern = "|".join(re.sub(r"[][\\.^$*+?(){}|]", r"\\\g<0>", phrase) for phrase in phrases)
    grep_seconds, _ = cost(["grep", "-E", "-e", pattern], log)
    seconds, memory = cost([sys.executable, "-m", "corotui", *arguments, "--json", "--quiet"], log)
    return {
        "megabytes": log.stat().st_size // 1_000_000,
        "seconds": round(seconds, 2),
        "grep_seconds": round(grep_seconds, 2),
        "ratio": round(seconds / grep_seconds, 1),
        "memory_mb": memory,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=500, help="size of the large system log (default: 500)")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the logs in this directory for the next run")
    args = parser.parse_args()
    size = args.megabytes * 1_000_000
    dictionary = sorted({template.longest for message in load_messages() for template in message.templates})
    with tempfile.TemporaryDirectory() as temporary:
        folder = args.keep or Path(temporary)
        small = write_log(folder / f"system-{size // 10}", size // 10, lines(is_system_log=True))
        large = repeat_log(folder / f"system-{size}", small, 10)
        cluster = write_log(folder / f"cluster-{size // 10}", size // 10, lines(is_system_log=False))
        results = {
            "why": [compare(["why", "--from", "-"], KEY_PHRASES, log) for log in (small, large)],
            "explain": [compare(["explain", "-"], dictionary, log) for log in (small, large)],
            "explain_cluster_log": [compare(["explain", "-"], dictionary, cluster)],
        }
    print(json.dumps(results, indent=1))


if __name__ == "__main__":
    main()
