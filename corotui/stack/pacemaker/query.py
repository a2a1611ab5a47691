"""Queries one node for the state of Pacemaker and for its CIB."""

import asyncio
import re
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import FailureKind, Topic
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.error_lines import error_summary
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, RemoteScript, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.status import Origin, Pacemaker, PacemakerStatus, QueryProblem
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import is_true

STATUS = """\
pacemaker_status() {
    local xml
    xml=$(accepting any limit 15 crm_mon --output-as=xml --inactive)
    case $?/$xml in
    0/?*) printf '%s\\n' "$xml" ;;
    124/*) return 124 ;;
    *) answer_of 15 crm_mon -X -r ;;
    esac
}
"""
"""A shell function that prints the state as XML. Releases before 2.0.3 need -X, and 2.0.3 needs --inactive."""
OUTPUT_LIMIT = 64 << 20
"""The most bytes that are read from one query. The CIB of 500 resources on 32 nodes has about 13 MiB."""

# Pacemaker's tools are run only while its daemon is running as root. Otherwise any local user could impersonate the
# daemon. A node keeps Pacemaker's last 100 configurations, each with its time and author.
SCRIPT = FramedScript(
    STATUS
    + r"""
tools() {
    for tool in crm_mon pcs crm; do ! command -v "$tool" >/dev/null 2>&1 || echo "$tool"; done
    [ -O / ] || case " $(answer_of 3 id -nG) " in *" haclient "*) ;; *) echo unprivileged ;; esac
    if [ -n "$pacemaker_pids" ]; then
        echo running
    elif [ -r /var/lib/pacemaker/cib/cib.xml ]; then
        count=$(accepting 1 answer_of 5 grep -c -m 1 '<primitive ' /var/lib/pacemaker/cib/cib.xml)
        [ "$count" != 1 ] || echo resources
    fi
}
earlier() {
    cd /var/lib/pacemaker/cib && [ -r cib.xml ] || return
    set -- cib.xml
    for file in $(answer_of 3 ls -t); do
        case $file in cib-*.raw) [ $# -gt 100 ] || set -- "$@" "$file" ;; esac
    done
    answer_of 3 stat -c '%n:%Y' "$@"
    answer_of 5 grep -HE '<(cib|node) |<nvpair .*name="(standby|maintenance|maintenance-mode)"' "$@"
}
read_status() {
    status=$(pacemaker_status) && printf '%s\n' "$status" && return
    failure=$?
    return "$failure"
}
status_error() { { accepting "any 124 127" limit 2 crm_mon -1 >/dev/null; } 2>&1; }
failure=
pacemaker_pids=$(daemon_pids pacemakerd)
section tools tools
if [ -n "$pacemaker_pids" ]; then
    section status read_status
    case $failure in "" | 124) ;; *) section error status_error ;; esac
    case $status in *"<current_dc present=\"true"*) section cib answer_of 15 cibadmin -Q ;; esac
    case $status in
    *'standby="true"'* | *'maintenance="true"'* | *'maintenance-mode="true"'*) section earlier earlier ;;
    esac
fi
""",
    name="pacemaker",
    topic=Topic.PACEMAKER,
    topics={"cib": Topic.CIB, "earlier": Topic.CIB, "error": None},
    checks_basics=False,
    reuse_shell=True,
    seconds=45.0,
    limit=OUTPUT_LIMIT,
    section_limit=OUTPUT_LIMIT,
)

_EARLIER_LINE = regex(r"(cib\.xml|cib-\d+\.raw):(.*)")
_ATTRIBUTE = regex(r'([\w-]+)="([^"]*)"')


_FETCH_CIB = RemoteScript(
    """\
if [ -n "$(daemon_pids pacemakerd)" ]; then
    answer_of 15 cibadmin -Q
else
    [ "$2" != live ] && [ -s "$2" ] && answer_of 15 cat "$2"
fi
""",
    limit=OUTPUT_LIMIT,
    name="fetch-cib",
    reuse_shell=True,
)
_STORED_CIB = "/var/lib/pacemaker/cib/cib.xml"


async def fetch_cib(shell: Shell, *, live_only: bool = False) -> CibCopy:
    """Return the live CIB, or the node's stored CIB if Pacemaker is stopped there and `live_only` is not set.

    Raises WorkError if the CIB cannot be read, and the errors of `Shell.run`.
    """
    result = await _FETCH_CIB.query(shell, Topic.CIB, "live" if live_only else _STORED_CIB, purpose=Purpose.SECRET)
    cib = await asyncio.to_thread(parse_cib, result.output.stdout) if result.output.ok else None
    if cib is None:
        raise WorkError(
            "Cannot read Pacemaker's configuration.",
            node=shell.node,
            next_step="Run `cibadmin --query` on the node to see the reason.",
        )
    return cib


async def query_remote_machines(shells: Shells) -> list[str]:
    """Return the remote nodes that any reachable node knows."""
    copies = await on_nodes(shells, fetch_cib)
    return sorted({name for copy in copies.ok.values() for name in copy.config.remote_machines})


async def fetch_pacemaker(shell: Shell, purpose: Purpose = Purpose.WORK) -> Pacemaker | None:
    """Return the Pacemaker state from this node; None if Pacemaker is not installed.

    Raises the errors of `FramedScript.run`.
    """
    state, _ = await fetch_state_and_cib(shell, purpose)
    return state


async def fetch_state_and_cib(shell: Shell, purpose: Purpose = Purpose.WORK) -> tuple[Pacemaker | None, CibCopy | None]:
    """Return what `fetch_pacemaker` returns, and the CIB if Pacemaker has a DC. Takes one round trip."""
    sections = await SCRIPT.run(shell, purpose=purpose)
    now = time.time()
    cib = await asyncio.to_thread(parse_cib, text_seen(sections, "cib"))
    state = await asyncio.to_thread(parse_pacemaker, sections, now, cib)
    return state and replace(state, asked=shell.node), cib


def parse_pacemaker(sections: Mapping[str, OutputSection], now: float, cib: CibCopy | None = None) -> Pacemaker | None:
    """Parse the output of the Pacemaker query. Return None if Pacemaker is not installed. Never raises.

    `cib` is the parsed section of that name.
    """
    if not sections.get("tools", MISSING_SECTION).is_complete:
        return Pacemaker(PacemakerStatus.UNKNOWN, taken_at=now, query_problem=QueryProblem.NO_RESPONSE)
    tools = lines_of(text_seen(sections, "tools"))
    if "crm_mon" not in tools and "running" not in tools:
        return None
    tool = next((name for name in ("pcs", "crm") if name in tools), "")
    status = parse_status(text_seen(sections, "status"), now, cib)
    if status is None:
        problem = _query_problem(tools, sections.get("status", MISSING_SECTION))
        if problem is not None:
            error = _error_of(sections) if problem is QueryProblem.NO_RESPONSE else ""
            return Pacemaker(PacemakerStatus.UNKNOWN, taken_at=now, tool=tool, query_problem=problem, query_error=error)
        standing = PacemakerStatus.STOPPED if "resources" in tools else PacemakerStatus.UNUSED
        return Pacemaker(standing, taken_at=now, tool=tool)
    cib_problem = None
    if cib is None and status.standing is PacemakerStatus.KNOWN:
        cib_problem = _query_problem(tools, sections.get("cib", MISSING_SECTION))
    origins = dict(_origins(text_seen(sections, "earlier")))
    return replace(status, tool=tool, origins=origins, cib_problem=cib_problem)


def _query_problem(tools: Collection[str], output: OutputSection) -> QueryProblem | None:
    """Return why a tool's output is unusable; None if Pacemaker is known not to be running."""
    if output.limit is not None:
        return QueryProblem.TOO_LARGE
    if "running" in tools:
        return QueryProblem.NO_ACCESS if "unprivileged" in tools else QueryProblem.NO_RESPONSE
    if "unprivileged" in tools and "resources" not in tools:
        return QueryProblem.CONFIGURATION_UNREADABLE
    return None


def _error_of(sections: Mapping[str, OutputSection]) -> str:
    """Return why crm_mon has failed, or "" if it may only be waiting for Pacemaker."""
    for failure in sections.get("status", MISSING_SECTION).failures:
        if failure.kind in (FailureKind.SILENT, FailureKind.MISSING):
            return failure.clause
    output = sections.get("error", MISSING_SECTION)
    if not output.is_complete or output.exit_code == 0:
        return ""
    return one_line(error_summary(output.text))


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
