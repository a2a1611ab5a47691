"""Queries one node for the state of Pacemaker."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from corotui.cluster.commands import quote
from corotui.cluster.events import Purpose
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.pacemaker.status import Origin, Pacemaker, PacemakerStatus, QueryProblem
from corotui.pacemaker.status_xml import parse_status
from corotui.pacemaker.values import XPATH, is_true
from corotui.ssh.remote_script import FramedScript, OutputSection, text_of
from corotui.ssh.shell import Shell

STATUS = "pacemaker_status() { limit 10 crm_mon --output-as=xml || limit 10 crm_mon -X -r; }\n"
"""A shell function that prints the state as XML. Releases before 2.0.3 need the option -X for that."""

# Pacemaker's tools are run only while its daemon is running as root. Otherwise any local user could impersonate the
# daemon. A node keeps Pacemaker's last 100 configurations, each with its time and author.
SCRIPT = FramedScript(
    STATUS
    + f"excerpt() {{ limit 10 cibadmin --query --no-children --xpath {quote(XPATH)} 2>/dev/null; }}\n"
    + r"""
tools() {
    for tool in crm_mon pcs crm; do ! command -v "$tool" >/dev/null 2>&1 || echo "$tool"; done
    ! grep -qs '<primitive ' /var/lib/pacemaker/cib/cib.xml || echo resources
    [ -O / ] || id -nG | grep -qw haclient || echo unprivileged
    [ -z "$pacemaker_pids" ] || echo running
}
earlier() {
    cd /var/lib/pacemaker/cib || return
    set -- cib.xml $(ls -t | grep '^cib-[0-9]*\.raw$' | head -n 100)
    stat -c '%n:%Y' "$@"
    grep -HE '<(cib|node) |<nvpair .*name="(standby|maintenance|maintenance-mode)"' "$@"
}
pacemaker_pids=$(daemon_pids pacemakerd)
section tools tools
if [ -n "$pacemaker_pids" ]; then
    status=$(pacemaker_status 2>/dev/null)
    section status printf '%s\n' "$status"
    case $status in *"<current_dc present=\"true"*) section cib excerpt ;; esac
    case $status in *standby=\"true\"* | *maintenance*=\"true\"*) section earlier earlier ;; esac
fi
""",
    name="pacemaker",
)

_EARLIER_LINE = re.compile(r"(cib\.xml|cib-\d+\.raw):(.*)")
_ATTRIBUTE = re.compile(r'([\w-]+)="([^"]*)"')


async def fetch_pacemaker(shell: Shell, purpose: Purpose = Purpose.WORK) -> Pacemaker | None:
    """Return the Pacemaker state from this node; None if Pacemaker is not installed.

    Raises the errors of `FramedScript.run`.
    """
    found = parse_pacemaker(await SCRIPT.run(shell, purpose=purpose), time.time())
    return found and replace(found, asked=shell.node)


def parse_pacemaker(sections: Mapping[str, OutputSection], now: float) -> Pacemaker | None:
    """Parse the output of the Pacemaker query. Return None if Pacemaker is not installed. Never raises."""
    tools = lines_of(text_of(sections, "tools"))
    if "crm_mon" not in tools:
        return None
    tool = next((name for name in ("pcs", "crm") if name in tools), "")
    status = parse_status(text_of(sections, "status"), now, text_of(sections, "cib"))
    if status is None:
        problem = _query_problem(tools)
        if problem is not None:
            return Pacemaker(PacemakerStatus.UNKNOWN, taken_at=now, tool=tool, query_problem=problem)
        standing = PacemakerStatus.STOPPED if "resources" in tools else PacemakerStatus.UNUSED
        return Pacemaker(standing, taken_at=now, tool=tool)
    origins = dict(_origins(text_of(sections, "earlier")))
    return replace(status, tool=tool, origins=origins)


def _query_problem(tools: Collection[str]) -> QueryProblem | None:
    """Return the reason for a missing status; None if Pacemaker is known not to be running."""
    if "running" in tools:
        return QueryProblem.NO_ACCESS if "unprivileged" in tools else QueryProblem.NO_RESPONSE
    if "unprivileged" in tools and "resources" not in tools:
        return QueryProblem.CONFIGURATION_UNREADABLE
    return None


def _origins(text: str) -> Iterator[tuple[str, Origin]]:
    """Yield the origin (author and time) of each setting in the current Pacemaker configuration.

    The origin is the oldest configuration in the unbroken series of configurations that have the setting.
    """
    times: dict[str, float] = {}
    authors: dict[str, str] = {}
    settings: dict[str, set[str]] = {}
    node = ""
    for line in lines_of(text):
        if not (match := _EARLIER_LINE.fullmatch(line)):
            continue
        name, rest = match.groups()
        if re.fullmatch(r"\d{1,12}", rest, re.ASCII):
            times[name] = float(rest)
            settings[name] = set()
            continue
        values = dict(_ATTRIBUTE.findall(rest))
        if "<cib " in rest:
            user = values.get("update-user", "")
            tool = values.get("update-client", "")
            origin = values.get("update-origin", "")
            tool = f"with {tool}" if tool not in ("", user) else ""  # 3.0 records the user as the client
            authors[name] = " ".join(filter(None, (user, tool, origin and f"on {origin}")))
        elif "<node " in rest:
            node = values.get("uname", "")
        elif name in settings and is_true(values.get("value", "")):
            setting = values["name"]
            settings[name].add(setting if setting == "maintenance-mode" else f"{setting} {node}")
    for setting in settings.get("cib.xml", ()):
        oldest = "cib.xml"
        for name in times:  # the newest first
            if setting not in settings[name]:
                break
            oldest = name
        yield setting, Origin(times[oldest], one_line(authors.get(oldest, ""), limit=MAX_NAME))
