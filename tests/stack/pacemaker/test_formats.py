"""Option names, size limits, stored reports, JSON and metrics. No tool is needed."""

import json

import pytest

from corotui.cli.exporter.series import ring_metrics
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.report import Bundle, read_document, write_document
from corotui.monitor.model import NodeView, Ring
from corotui.ssh.remote_script import FramedScript
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.offline import local_shell
from corotui.stack.pacemaker.query import parse_pacemaker
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus, QueryProblem
from tests.support.cibs import cib, element, pairs, primitive
from tests.support.recorded_evidence import CLUSTER

STATE = Pacemaker(
    PacemakerStatus.KNOWN,
    quorate=True,
    resources=(
        Resource("db", nodes=("node1", "node2"), promoted=("node2",), is_clone=True, needs_promotion=True),
        Resource("vip", nodes=("node2",), service="db"),
        Resource("web", nodes=("node1",), lacks_successor=True),
        Resource("mail"),
        Resource("backup", is_off=True),
        Resource("cache", is_probed=False),
        Resource("power", "stonith:fence_ipmilan", nodes=("node1",)),
    ),
)
SERVICES = {"db": "up", "web": "degraded", "mail": "down", "backup": "disabled", "cache": "unknown"}


@pytest.mark.parametrize(
    ("version", "option", "is_enabled"),
    [
        ("2.1.5-a3f44794f94", "stonith-enabled", True),
        ("3.0.1", "stonith-enabled", True),
        ("3.0.2", "fencing-enabled", False),
        ("3.0.10-1.el10", "fencing-enabled", False),
    ],
)
def test_new_option_name_takes_precedence_since_3_0_2(version: str, option: str, is_enabled: bool) -> None:
    options = {"dc-version": version, "stonith-enabled": "true", "fencing-enabled": "false"}
    config = parse_cib(cib(primitive("db"), options=options)).config
    assert (config.option_name("enabled"), config.is_fencing_enabled) == (option, is_enabled)


def test_old_option_name_still_applies_in_3_0_2() -> None:
    config = parse_cib(cib("", options={"dc-version": "3.0.2", "stonith-enabled": "false"})).config
    assert not config.is_fencing_enabled


@pytest.mark.parametrize(("end", "is_enabled"), [("2020-01-01", True), ("2999-01-01", False)])
def test_property_set_applies_only_until_its_rule_expires(end: str, is_enabled: bool) -> None:
    rule = f'<rule id="until" score="INFINITY">{element("date_expression", operation="lt", end=end)}</rule>'
    text = cib("", option_sets=pairs("cluster_property_set", {"stonith-enabled": "false"}, rule))
    assert parse_cib(text).config.is_fencing_enabled is is_enabled


async def test_section_beyond_its_limit_is_marked_as_truncated() -> None:
    text = "section tools printf 'crm_mon\\nrunning\\n'\nsection fits printf %0100d 1\nsection status printf %0101d 1\n"
    sections = await FramedScript(text, name="sizes", section_limit=100).run(local_shell())
    assert (sections["fits"].is_complete, sections["fits"].text) == (True, f"{1:0100d}")
    assert (sections["status"].is_complete, sections["status"].limit) == (False, 100)
    state = parse_pacemaker(sections, 0.0)
    assert (state.standing, state.query_problem) == (PacemakerStatus.UNKNOWN, QueryProblem.TOO_LARGE)


def test_older_report_keeps_its_fencing_configuration_and_device_lists() -> None:
    evidence = NodeEvidence("node1", view=NodeView("node1", True, 1.0))
    document = json.loads(write_document(Bundle(CLUSTER, (evidence,)), ()))
    document["nodes"][0] |= {
        "scheduler_input": {
            "fencing": {"is_fencing_enabled": False, "devices": [{"name": "power", "hosts": ["node2"]}]},
            "fail_counts": {"db": {"node1": 2}},
        },
        "scheduler_output": {"errors": ["invalid"], "fence_devices": {"node2": ["power"], "node3": []}},
    }
    node = read_document(json.dumps(document).encode(), "report.json").nodes[0]
    config = node.scheduler_input
    assert (config.is_fencing_enabled, config.devices) == (False, (FenceDevice("power", hosts=("node2",)),))
    assert config.fail_counts == {"db": {"node1": 2}}
    assert node.scheduler_output.device_reports == {"node1": {"node2": ("power",), "node3": ()}}
    assert node.scheduler_output.errors == ("invalid",)


def test_json_lists_each_service_with_its_state() -> None:
    services = {service["name"]: service for service in STATE.to_json()["services"]}
    assert {name: service["state"] for name, service in services.items()} == SERVICES
    db = {"name": "db", "state": "up", "nodes": ["node1", "node2"], "promoted": ["node2"], "resources": ["db", "vip"]}
    assert services["db"] == db | {"replicas": {}}


def test_metric_is_one_for_the_current_state_of_each_service() -> None:
    metrics = ring_metrics("db", Ring(True, True, 0, (), (), pacemaker=STATE), now=0.0)
    (samples,) = [metric.samples for metric in metrics if metric.name == "ha_cluster_pacemaker_service_state"]
    values = {(sample.labels["service"], sample.labels["state"]): sample.value for sample in samples}
    assert values == {(name, state): int(SERVICES[name] == state) for name in SERVICES for state in SERVICES.values()}


@pytest.mark.parametrize("agent", ["brocade", "cisco_mds", "ifmib", "sanbox2", "scsi", "mpath", "ipmilan", "apc_snmp"])
def test_device_that_switches_a_port_or_storage_is_no_power_device_even_without_unfencing(agent: str) -> None:
    assert FenceDevice("fence", f"fence_{agent}").switches_power is (agent in ("ipmilan", "apc_snmp"))
