"""Status output with a known truth: the real crm_mon prints seeded CIBs, and the text is then damaged."""

import html
import json
import quopri
import random
import re
import textwrap
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.from_files import diagnose_files
from corotui.errors import FileError
from tests.support import cibs
from tests.support.cibs import NODES, Tools, ban, clone, edited, primitive, with_result
from tests.support.pacemaker_tools import run_tool

OPTIONS = (
    "-1",
    "-1 -r",  # pcs status, crm status and supportconfig
    "--one-shot --inactive --show-detail --show-node-attributes --failcounts",  # pcs status --full
    "-1 -A -n -r -t",  # sos
    "-r -n -1",  # supportconfig
    "-1 -ncrft",  # crm status full
    "-1 -r -o -A",
    "-1 -n",
    "-1 -r -b",
    "-1 -r -D",
    "--output-as=xml -r",
)
FAULTS = (
    *("none", "none", "none", "disabled", "standby", "offline", "maintenance", "banned", "monitor-failed"),
    *("stop-failed", "unclean", "no-quorum", "no-primary", "twice", "two-primaries", "device-failed"),
)
Damage = Callable[[str, random.Random], str]


def make_cib(tools: Tools, chance: random.Random, fault: str) -> str:
    """Return the CIB of a running cluster with a fault."""
    count = chance.choice((2, 3))
    role = {"target_role": "Stopped"} if fault == "disabled" else {}
    resources = f'<group id="shop">{primitive("shop_filesystem", **role)}{primitive("shop_virtual_ip")}</group>'
    resources += cibs.promotable()
    extras = (
        primitive("web"),
        clone("ping-clone", primitive("ping")),
        clone("locking-clone", f'<group id="locking">{primitive("dlm")}{primitive("lvmlockd")}</group>'),
    )
    resources += "".join(extra for extra in extras if chance.random() < 0.3)
    constraints = ban("shop", *NODES[:count]) if fault == "banned" else cibs.prefer("shop", "node1")
    text = cibs.cib(
        resources,
        constraints + cibs.prefer("power", "node1"),
        nodes=count,
        attributes=cibs.scores(*((-1,) * 3 if fault == "no-primary" else (1001, 1000, 990))),
        standby="node2" if fault == "standby" else "",
        offline="node2" if fault == "offline" else "",
    )
    text = _with_failure(tools.started(cibs.monitored(text), 2), fault)
    name = chance.choice((r"node\1", r"shop-db\1.prod.example.com", r"ip-10-20-30-4\1"))
    return re.sub(r"node([123])", name, text)


def _with_failure(text: str, fault: str) -> str:
    option = '<cluster_property_set id="more"><nvpair id="mode" name="maintenance-mode" value="true"/>'
    changes: dict[str, Callable[[], str]] = {
        "maintenance": lambda: text.replace("</crm_config>", f"{option}</cluster_property_set></crm_config>"),
        "monitor-failed": lambda: with_result(text, "shop_virtual_ip", "node1", "monitor", 1),
        "stop-failed": lambda: with_result(text, "shop_virtual_ip", "node1", "stop", 1),
        "unclean": lambda: edited(text, "status/node_state[@uname='node2']", in_ccm="false", crmd="offline"),
        "no-quorum": lambda: text.replace('have-quorum="1"', 'have-quorum="0"'),
        "twice": lambda: with_result(text, "shop_virtual_ip", "node2", "start", 0),
        "two-primaries": lambda: with_result(text, "db", "node2", "promote", 0),
        "device-failed": lambda: with_result(text, "power", "node1", "start", 1),
    }
    return changes.get(fault, lambda: text)()


def _each_line(change: Callable[[str, int, int], str]) -> Damage:
    """`change` gets a line, its number and a seeded width."""

    def damage(text: str, chance: random.Random) -> str:
        width = chance.randint(50, 100)
        return "".join(f"{change(line, number, width)}\n" for number, line in enumerate(text.splitlines(), 1))

    return damage


def _folded(line: str, _: int, width: int) -> str:
    line = line.expandtabs()
    return "\n".join(line[start : start + width] for start in range(0, len(line), width))


def _wrapped(line: str, _: int, width: int) -> str:
    return textwrap.fill(line, width, break_long_words=False, break_on_hyphens=False)


def _without_lines(text: str, chance: random.Random) -> str:
    lines = text.splitlines(keepends=True)
    start = chance.randrange(len(lines) or 1)
    return "".join((*lines[:start], chance.choice(("", "[...]\n")), *lines[start + chance.randint(1, 4) :]))


REVERSIBLE: dict[str, Damage] = {
    "wrapped": _each_line(_wrapped),
    "folded": _each_line(_folded),
    "quoted": _each_line(lambda line, *_: f"> {line}".rstrip()),
    "pdsh": _each_line(lambda line, *_: f"db1: {line}"),
    "timestamps": _each_line(lambda line, number, _: f"[2026-11-03 03:15:{number % 60:02}.123] {line}"),
    "syslog": _each_line(lambda line, number, _: f"Nov  3 03:15:{number % 60:02} db1 root: {line}"),
    "numbered": _each_line(lambda line, number, _: f"{number:6}\t{line}"),
    "bullets": _each_line(lambda line, *_: re.sub(r"^( *)\* ", r"\1• ", line)),
    "unindented": _each_line(lambda line, *_: line.strip()),
    "crlf": _each_line(lambda line, *_: f"{line}\r"),
    "quoted-printable": lambda text, _: quopri.encodestring(text.encode()).decode(),
    "json": lambda text, _: f"{json.dumps({'msg': text})}\n",
    "html": lambda text, _: f"<pre>{html.escape(text)}</pre>\n",
    "ticket": lambda text, _: f"Hello,\nwe see this:\n{{noformat}}{text.rstrip()}{{noformat}}\nAny ideas?\n",
}
LOSSY: dict[str, Damage] = {
    "narrow": _each_line(lambda line, _, width: line.expandtabs()[: width - 15]),
    "pager": _each_line(lambda line, _, width: f"{line[:width]}>" if len(line) > width else line),
    "head": lambda text, chance: text[: chance.randint(0, len(text))],
    "tail": lambda text, chance: text[chance.randint(0, len(text) // 2) :],
    "omission": _without_lines,
}
DAMAGES = REVERSIBLE | LOSSY


def _with_remarks(text: str, chance: random.Random) -> str:
    remark = chance.choice(("   <--- look", "  # why?", " (!)"))
    return "".join(f"{line}{remark * (chance.random() < 0.5)}\n" for line in text.splitlines())


ANNOTATING: dict[str, Damage] = {
    "remarks": _with_remarks,
    "second pane": _each_line(lambda line, number, width: f"{line.expandtabs():{width}} | load {number}"),
}
"""Text that people and terminals add after the values."""


@dataclass(frozen=True)
class Answer:
    is_healthy: bool
    errors: frozenset[str] = frozenset()
    certain_errors: frozenset[str] = frozenset()


async def answer(folder: Path, *texts: str) -> Answer:
    """Return the result of `doctor --from` for one file with these parts."""
    path = folder / "ticket.txt"
    path.write_text("\n".join(texts))
    try:
        diagnosis = await diagnose_files([str(path)])
    except FileError:
        return Answer(is_healthy=False)
    errors = [finding for finding in diagnosis.findings if finding.severity is Severity.ERROR]
    certain = frozenset(finding.code for finding in errors if finding.certain)
    return Answer(diagnosis.limits.is_complete and not errors, frozenset(finding.code for finding in errors), certain)


async def violations(tools: Tools, seed: int, count: int, counts: Counter[str]) -> list[str]:
    """Try `count` inputs about one seeded cluster. Return those with a false answer, and add to the `counts`."""
    chance = random.Random(f"{tools.version} {seed}")
    fault = FAULTS[seed % len(FAULTS)]
    cib = make_cib(tools, chance, fault)
    truth = await answer(tools.folder, cib)
    assert truth.is_healthy or truth.errors, fault
    listings = [run_tool(tools.version, cib, "crm_mon", *options.split()) for options in OPTIONS]
    intact = [await answer(tools.folder, listing) for listing in listings]
    found = []
    for number in range(count):
        choice = number % len(listings)
        names = chance.sample(sorted(DAMAGES), chance.choice((0, 1, 1, 1, 2, 2, 3)))
        parts = [_damaged(listings[choice], names, chance)]
        results = [await answer(tools.folder, *parts)]
        counts["cases"] += 1
        if set(names) <= set(REVERSIBLE) and names:
            counts["reversible"] += 1
            counts["restored"] += results[0] == intact[choice]
        if chance.random() < 0.3:
            other = cib if chance.random() < 0.05 else chance.choice(listings)
            names += chance.sample(sorted(DAMAGES), chance.choice((0, 1)))
            parts.insert(chance.randrange(2), _damaged(other, names[-1:], chance))
            results.append(await answer(tools.folder, *parts))
            counts["combined"] += 1
        problem = ""
        if not truth.is_healthy and any(result.is_healthy for result in results):
            problem = "false all-clear"
        elif truth.is_healthy and any(result.certain_errors for result in results):
            problem = f"false error {sorted(results[0].certain_errors | results[-1].certain_errors)}"
        elif results[0].certain_errors and not results[-1].errors:
            problem = "failure removed"
        if problem:
            found.append(f"{problem}: {tools.version}, seed {seed}, {fault}, {OPTIONS[choice]}, {names}")
            found[-1] += "".join(f"\n--- part\n{part[:4000]}" for part in parts)
    return found


def _damaged(text: str, names: list[str], chance: random.Random) -> str:
    for name in names:
        text = DAMAGES[name](text, chance)
    return text
