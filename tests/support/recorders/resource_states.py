"""Records what the real crm_mon prints for small CIBs, one for each state that corotui distinguishes.

Run `python -m tests.support.recorders.resource_states` as root. No daemon is needed.
"""

import json
import lzma
from collections.abc import Mapping
from itertools import count
from pathlib import Path

from tests.support.pacemaker_tools import RELEASES, run_tool

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "pacemaker"
NODES = ("node1", "node2", "node3")
_PENDING = 193
_RESULTS = {"ok": 0, "failed": 1, "absent": 7, "pending": _PENDING}
_EPOCH = 1_790_000_000
_IDS = count(1)


def _pairs(tag: str, values: Mapping[str, str]) -> str:
    pairs = "".join(f'<nvpair id="p{next(_IDS)}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="s{next(_IDS)}">{pairs}</{tag}>'


def _meta(values: Mapping[str, str]) -> str:
    return _pairs("meta_attributes", {name.replace("_", "-"): value for name, value in values.items()})


def _agent(name: str) -> str:
    if name == "power":
        return 'class="stonith" type="fence_ipmilan"'
    return f'class="ocf" provider="pacemaker" type="{"remote" if name == "edge" else "Stateful"}"'


def primitive(name: str, **meta: str) -> str:
    secret = _pairs("instance_attributes", {"password": "s3cret"})
    return f'<primitive id="{name}" {_agent(name)}>{secret}{_meta(meta)}</primitive>'


def parent(tag: str, name: str, *children: str, **meta: str) -> str:
    return f'<{tag} id="{name}">{_meta(meta)}{"".join(children)}</{tag}>'


def bans(name: str, role: str = "Started") -> str:
    return "".join(
        f'<rsc_location id="ban-{node}" rsc="{name}" node="{node}" role="{role}" score="-INFINITY"/>' for node in NODES
    )


def _operations(name: str, steps: str, second: int) -> str:
    """Return the history for steps such as "start promote:pending". The result of a step is "ok" by default."""
    entries = []
    for call, step in enumerate(steps.split(), 1):
        task, _, result = step.partition(":")
        code = _RESULTS[result or "ok"]
        interval = 10000 if task == "monitor" else 0
        expected = 7 if task == "probe" else 0
        task = task.replace("probe", "monitor")
        status = -1 if code == _PENDING else 0
        key = f"1:1:{expected}:00000000-0000-0000-0000-000000000000"
        migration = 'migrate_source="node1" migrate_target="node2"' if task.startswith("migrate") else ""
        entries.append(
            f'<lrm_rsc_op id="{name}_{task}_{interval}" operation_key="{name}_{task}_{interval}" operation="{task}" '
            f'call-id="{status or call}" rc-code="{code}" op-status="{status}" interval="{interval}" {migration} '
            f'transition-key="{key}" transition-magic="{status}:{code};{key}" last-rc-change="{_EPOCH + second}" '
            'exec-time="20" queue-time="0"/>'
        )
    return f'<lrm_resource id="{name}" {_agent(name)}>{"".join(entries)}</lrm_resource>'


def cib(
    resources: str,
    history: Mapping[str, str],
    *,
    constraints: str = "",
    properties: Mapping[str, str] | None = None,
    tickets: str = "",
    lost: str = "",
    stopped: str = "",
    seconds: Mapping[str, int] | None = None,
) -> str:
    """Return a CIB. `history` maps "RESOURCE NODE" to its steps; on other nodes, a probe found the resource stopped."""
    names = dict.fromkeys(key.split()[0] for key in history)
    states = []
    for number, node in enumerate(NODES, 1):
        steps = {name: history.get(f"{name} {node}", "probe:absent") for name in names}
        second = (seconds or {}).get(node, 0)
        entries = "".join(_operations(name, text, second) for name, text in steps.items() if text)
        membership = 'in_ccm="true" crmd="online" join="member" expected="member"'
        if node in (lost, stopped):
            membership = f'in_ccm="false" crmd="offline" join="down" expected="{"member" if node == lost else "down"}"'
        lrm = f'<lrm id="{number}"><lrm_resources>{entries}</lrm_resources></lrm>'
        states.append(f'<node_state id="{number}" uname="{node}" {membership}>{lrm}</node_state>')
    if "edge" in names:
        lrm = f'<lrm id="edge"><lrm_resources>{_operations("db", "start", 0)}</lrm_resources></lrm>'
        states.append(f'<node_state id="edge" uname="edge" remote_node="true">{lrm}</node_state>')
    nodes = "".join(f'<node id="{number}" uname="{node}"/>' for number, node in enumerate(NODES, 1))
    options = _pairs("cluster_property_set", properties or {"stonith-enabled": "false"})
    return (
        '<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" '
        f'have-quorum="1" dc-uuid="1"><configuration><crm_config>{options}</crm_config><nodes>{nodes}</nodes>'
        f"<resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
        f"<status>{''.join(states)}<tickets>{tickets}</tickets></status></cib>"
    )


def promotable(**meta: str) -> str:
    return parent("clone", "db-clone", primitive("db"), promotable="true", **meta)


DB = primitive("db")
WEB = primitive("web")
POWER = primitive("power")
RUNS = {"db node1": "start"}
IDLE = {"db node1": "probe:absent"}
BOTH_IDLE = IDLE | {"web node1": "probe:absent"}
REPLICAS = {f"db {node}": "start" for node in NODES}
PRIMARY = REPLICAS | {"db node1": "promote"}
FENCING = {"stonith-enabled": "true"}
WATCHDOG = FENCING | {"have-watchdog": "TRUE", "stonith-watchdog-timeout": "10s"}
MAINTENANCE = {"stonith-enabled": "false", "maintenance-mode": "true"}
TICKET = '<rsc_ticket id="needs-ticket" rsc="db" ticket="site-a"/>'
WEB_WITH_DB = '<rsc_colocation id="together" rsc="web" with-rsc="db" score="INFINITY"/>'
ORDER_SET = (
    '<rsc_order id="order"><resource_set id="set"><resource_ref id="db"/><resource_ref id="web"/></resource_set>'
    "</rsc_order>"
)
NO_DISCOVERY = '<rsc_location id="never" rsc="db" node="node3" score="0" resource-discovery="never"/>'

CIBS = {
    "running": cib(DB, RUNS),
    "moved": cib(DB, {"db node1": "stop", "db node2": "start"}, seconds={"node1": 10, "node2": 14}),
    "starting": cib(DB, {"db node2": "start:pending"}),
    "stopping": cib(DB, {"db node1": "start stop:pending"}),
    "migrating": cib(DB, {"db node1": "start migrate_to:pending"}),
    "half-migrated": cib(primitive("db", allow_migrate="true"), {"db node1": "start migrate_to"}),
    "migration-failed": cib(DB, {"db node1": "migrate_to:failed stop start", "db node2": "stop"}, seconds={"node2": 5}),
    "probing": cib(DB + WEB, {"db node1": "", "web node1": "probe:pending"}),
    "unprobed": cib(DB, {"db node1": ""}, properties=MAINTENANCE),
    "restarting": cib(DB, {"db node1": ""}, properties=MAINTENANCE, stopped="node1"),
    "never-probed": cib(DB, {"db node3": ""}, constraints=NO_DISCOVERY),
    "stopped": cib(DB, {"db node1": "stop"}),
    "primary": cib(promotable(), PRIMARY),
    "new-primary": cib(
        promotable(), REPLICAS | {"db node1": "start demote", "db node2": "promote"}, seconds={"node1": 10, "node2": 46}
    ),
    "promoting": cib(promotable(), REPLICAS | {"db node2": "start promote:pending"}),
    "demoting": cib(promotable(), REPLICAS | {"db node1": "promote demote:pending"}),
    "no-primary": cib(promotable(), REPLICAS),
    "no-primary-wanted": cib(promotable(target_role="unpromoted"), REPLICAS),
    "no-primary-allowed": cib(promotable(promoted_max="0"), REPLICAS),
    "promotion-banned": cib(promotable(), {"db node1": "stop"}, constraints=bans("db-clone", "Promoted")),
    "replica-failed": cib(promotable(), PRIMARY | {"db node3": "start monitor:failed"}),
    "replica-down": cib(promotable(), PRIMARY | {"db node3": "start:failed stop"}),
    "disabled": cib(primitive("db", target_role="STOPPED"), IDLE),
    "group-disabled": cib(parent("group", "service", DB, WEB, target_role="stopped"), BOTH_IDLE),
    "member-disabled": cib(parent("group", "service", primitive("db", target_role="Stopped"), WEB), BOTH_IDLE),
    "dependency-disabled": cib(primitive("db", target_role="Stopped") + WEB, BOTH_IDLE, constraints=ORDER_SET),
    "clone-banned": cib(
        parent("clone", "everywhere", parent("group", "service", DB)), IDLE, constraints=bans("everywhere")
    ),
    "unmanaged": cib(parent("group", "service", DB, is_managed="No"), RUNS),
    "ticket-revoked": cib(DB + WEB, BOTH_IDLE, constraints=TICKET + WEB_WITH_DB),
    "ticket-unrelated": cib(DB + WEB, BOTH_IDLE, constraints=TICKET),
    "ticket-standby": cib(
        promotable(),
        REPLICAS,
        constraints='<rsc_ticket id="needs-ticket" rsc="db-clone" rsc-role="Promoted" ticket="site-a"/>',
        tickets='<ticket_state id="site-a" granted="true" standby="true"/>',
    ),
    "fence-device-failed": cib(
        POWER + DB, RUNS | {f"power {node}": "start:failed stop" for node in NODES}, properties=FENCING
    ),
    "fence-device-disabled": cib(
        primitive("power", target_role="Stopped") + DB, RUNS | {"power node1": "stop"}, properties=FENCING
    ),
    "remote-unclean": cib(
        POWER + primitive("edge") + DB,
        IDLE | {"power node1": "start", "edge node1": "start monitor:failed"},
        properties=FENCING,
    ),
    "watchdog-unclean": cib(DB, {"db node3": "start"}, properties=WATCHDOG, lost="node3"),
    "unfenceable": cib(DB, {"db node3": "start"}, properties=FENCING | {"have-watchdog": "true"}, lost="node3"),
}


def main() -> None:
    for release in RELEASES:
        version = run_tool(release, "", "crm_mon", "--version").split()[1]
        outputs = {name: run_tool(release, text, "crm_mon", "--output-as=xml", "-r") for name, text in CIBS.items()}
        (RECORDINGS / f"states-{version}.json.xz").write_bytes(lzma.compress(json.dumps(outputs).encode()))
    (RECORDINGS / "no-resources.xml").write_text(run_tool("2.1", cib("", {}), "crm_mon", "--output-as=xml", "-r"))


if __name__ == "__main__":
    main()
