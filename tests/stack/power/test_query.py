"""Tests for the power matrix, with the real scripts and a scripted agent."""

import hashlib
from unittest.mock import Mock

import pytest

from corotui.changes.fence_devices.addition import power_refusals, query_devices
from corotui.cluster.finding import Severity
from corotui.errors import NodeUnreachableError, UsageError
from corotui.logs.messages.glossary import load_finding_codes
from corotui.ssh.fanout import Shells
from corotui.stack.power.devices import draft_device
from corotui.stack.power.findings import power_findings
from corotui.stack.power.matrix import PowerMatrix, PowerProblem, PowerReason, PowerState
from corotui.stack.power.query import query_power
from tests.support import pings
from tests.support.cibs import ban, cib, device, pairs, primitive
from tests.support.fence_agents import AGENT, METADATA, MockNodes

MAP = "node1:1;NODE2:2 node3=3"
LIST = '[ "$action" != list ] || { printf "1,a\\n2,b\\n"; echo "3,noise" >&2; exit 0; }\n'


def switch(name: str = "pdu", **parameters: str) -> str:
    return device(name, AGENT, {"ip": "pdu.invalid", "pcmk_host_map": MAP, **parameters})


def with_switch(**parameters: str) -> str:
    return cib("", devices=switch(**parameters))


def reasons(matrix: PowerMatrix) -> list[PowerReason]:
    return [problem.reason for problem in matrix.problems]


async def test_agent_gets_the_input_of_the_fencer(nodes: MockNodes) -> None:
    xml = with_switch(
        password="it's $(x)", action="off", option="off", debug_file="log", runonfail="x", pcmk_delay_max="5"
    )
    matrix = await nodes.matrix(xml)
    assert matrix.passed
    assert [cell.state for cell in matrix.cells] == [PowerState.ON] * 6
    common = {"ip": "pdu.invalid", "password": "it's $(x)", "verbose": "1", "action": "status"}
    calls = sorted(nodes.calls("node1"), key=lambda call: call["plug"])
    assert calls == [{**common, "nodename": "node2", "plug": "2"}, {**common, "nodename": "node3", "plug": "3"}]
    assert "$(x)" not in " ".join(nodes.commands)


@pytest.mark.parametrize(
    ("parameters", "passed"),
    [
        ({"pcmk_host_argument": "none"}, {}),
        ({"pcmk_host_argument": "uuid"}, {"uuid": "2"}),
        ({"pcmk_host_argument": "action"}, {}),
        ({"plug": "7"}, {"plug": "7"}),
        ({"plug": "dynamic"}, {"plug": "2"}),
    ],
)
async def test_host_argument_selects_the_parameter(
    parameters: dict[str, str], passed: dict[str, str], nodes: MockNodes
) -> None:
    await nodes.matrix(with_switch(pcmk_host_map="node2:2", **parameters))
    common = {"ip": "pdu.invalid", "nodename": "node2", "verbose": "1", "action": "status"}
    assert nodes.calls("node1") == [common | passed]


@pytest.mark.parametrize(
    "parameters",
    [
        {"pcmk_status_action": "off"},
        {"pcmk_status_action": "custom"},
        {"pcmk_list_action": "reboot", "pcmk_host_check": "dynamic-list"},
    ],
)
async def test_replaced_action_is_not_sent(parameters: dict[str, str], nodes: MockNodes) -> None:
    assert reasons(await nodes.matrix(with_switch(**parameters))) == [PowerReason.ACTION_REPLACED]
    assert not nodes.calls("node1")


async def test_agent_without_status_is_not_testable(nodes: MockNodes) -> None:
    nodes.install_everywhere("exit 1", METADATA.replace('<action name="status"/>', ""))
    matrix = await nodes.matrix(with_switch())
    assert reasons(matrix) == [PowerReason.NO_STATUS]
    assert matrix.passed
    assert not matrix.is_confirmed("node1")


async def test_unused_devices_are_not_called(nodes: MockNodes) -> None:
    disabled = device("old", AGENT, {"pcmk_host_list": "node1"}, target_role="Stopped")
    level = '<fencing-topology><fencing-level id="l" index="1" target="node2" devices="old"/></fencing-topology>'
    matrix = await nodes.matrix(cib("", ban("pdu", "node1"), devices=switch() + disabled, sections=level))
    unused = {(cell.node, cell.target, cell.reason) for cell in matrix.cells if cell.state is PowerState.UNUSED}
    assert ("node1", "node3", PowerReason.BANNED) in unused
    assert ("node3", "node2", PowerReason.NOT_IN_LEVEL) in unused
    assert ("node2", "node1", PowerReason.DISABLED) in unused
    assert not nodes.calls("node1")
    assert [(problem.reason, problem.targets) for problem in matrix.problems] == [(PowerReason.NO_DEVICE, ("node2",))]


@pytest.mark.parametrize(("attribute", "address"), [("#uname", "near.invalid"), ("rack", None)])
async def test_rule_selects_parameters_by_node(attribute: str, address: str | None, nodes: MockNodes) -> None:
    rule = f'<rule id="r" score="1"><expression id="e" attribute="{attribute}" operation="eq" value="node1"/></rule>'
    near = pairs("instance_attributes", {"ip": "near.invalid"}, rule).replace(" id=", ' score="9" id=', 1)
    xml = primitive("pdu", f"stonith:{AGENT}", {"ip": "far.invalid", "pcmk_host_map": MAP}, near)
    matrix = await nodes.matrix(cib("", devices=xml))
    if address is None:
        assert reasons(matrix) == [PowerReason.RULE]
        assert not matrix.passed
    else:
        assert {call["ip"] for call in nodes.calls("node1")} == {address}
        assert {call["ip"] for call in nodes.calls("node2")} == {"far.invalid"}


async def test_node_missing_from_dynamic_list_has_no_device(nodes: MockNodes) -> None:
    nodes.install_everywhere(LIST)
    matrix = await nodes.matrix(with_switch(pcmk_host_check="dynamic-list"))
    assert [(problem.reason, problem.targets) for problem in matrix.problems] == [(PowerReason.NO_DEVICE, ("node3",))]
    assert [call["action"] for call in nodes.calls("node1")] == ["list", "status"]


@pytest.mark.parametrize("output", ["1   uuid-a on\\n2   uuid-b on\\n3   uuid-c off", "a,1\\nb,2\\nc,3", "1;2\\t3"])
async def test_every_word_of_a_list_is_a_target(output: str, nodes: MockNodes) -> None:
    nodes.install_everywhere(f'[ "$action" != list ] || printf "{output}\\n"\n')
    assert (await nodes.matrix(with_switch(pcmk_host_check="dynamic-list"))).passed


async def test_list_reveals_a_wrong_plug(nodes: MockNodes) -> None:
    nodes.install_everywhere(LIST + '[ "$(value plug)" != 3 ]')
    matrix = await nodes.matrix(with_switch())
    assert [(problem.reason, problem.targets) for problem in matrix.problems] == [(PowerReason.PLUG, ("node3",))]


async def test_power_off_is_a_problem_only_for_a_running_node(nodes: MockNodes) -> None:
    nodes.install_everywhere('[ "$action" = list ] || [ "$(value plug)" != 3 ] || exit 2')
    assert reasons(await nodes.matrix(with_switch())) == [PowerReason.REPORTS_OFF]
    lost = NodeUnreachableError("no route", node="node3", stage="connect")
    matrix = await nodes.matrix(with_switch(), Shells({**nodes.shells.by_node, "node3": lost}))
    assert reasons(matrix) == [PowerReason.NOT_QUERIED]
    assert not matrix.passed


async def test_nodes_with_one_plug_are_reported_across_devices(nodes: MockNodes) -> None:
    old_names = device("b", AGENT, {"ipaddr": "pdu.invalid", "ipport": "623", "pcmk_host_map": "node3:4,2"})
    matrix = await nodes.matrix(cib("", devices=switch("a", pcmk_host_map="node1:1;node2:2") + old_names))
    (problem,) = matrix.problems
    assert (problem.reason, problem.targets) == (PowerReason.SHARED_PLUG, ("node2", "node3"))


async def test_agent_for_one_machine_ignores_the_plug(nodes: MockNodes) -> None:
    nodes.install_everywhere(metadata=METADATA.replace("<parameters>", '<parameters><parameter name="port_as_ip"/>'))
    assert reasons(await nodes.matrix(with_switch())) == [PowerReason.SHARED_PLUG]
    assert reasons(await nodes.matrix(with_switch(port_as_ip="1"))) == []


@pytest.mark.parametrize(
    ("stubs", "reason"),
    [
        ({"getent": "exit 2"}, PowerReason.UNRESOLVED),
        (
            {"ping": f"echo '{pings.SILENT}'; exit 1", "python3": "echo ETIMEDOUT"},
            PowerReason.UNREACHABLE,
        ),
        ({"ping": "exit 2", "python3": "echo ETIMEDOUT"}, PowerReason.TIMEOUT),
        ({}, PowerReason.TIMEOUT),
    ],
)
async def test_path_explains_a_silent_device(stubs: dict[str, str], reason: PowerReason, nodes: MockNodes) -> None:
    nodes.install("node2", "echo Connection timed out >&2; exit 1")
    for program, body in stubs.items():
        nodes.stub("node2", program, body)
    matrix = await nodes.matrix(with_switch())
    (problem,) = matrix.problems
    assert (problem.reason, problem.nodes, set(problem.working_nodes)) == (reason, ("node2",), {"node1", "node3"})
    is_about_node = "routes of node2" in power_findings(matrix)[0].remedies[0].manual
    assert is_about_node == (reason is not PowerReason.UNRESOLVED)


async def test_hung_agent_is_stopped(nodes: MockNodes) -> None:
    nodes.install("node1", '[ "$(value plug)" != 2 ] || sleep 30')
    matrix = await nodes.matrix(with_switch(pcmk_status_timeout="1", pcmk_action_limit="-1"))
    assert reasons(matrix) == [PowerReason.TIMEOUT]
    assert max(cell.seconds for cell in matrix.cells) < 20


async def test_hung_agent_is_run_again_with_its_own_timeouts(nodes: MockNodes) -> None:
    hang = '[ "$PCMK_service" != pacemaker-fenced ] || sleep 30'
    nodes.install("node1", f"{hang}; echo 'Permission denied, please try again.' >&2; exit 1")
    matrix = await nodes.matrix(with_switch(pcmk_status_timeout="1", pcmk_host_map="node2:2"))
    assert [cell.reason for cell in matrix.cells if cell.node == "node1"] == [PowerReason.CREDENTIALS]


async def test_missing_agent_is_reported_for_its_node(nodes: MockNodes) -> None:
    (nodes.root / "node3" / AGENT).unlink()
    (problem,) = (await nodes.matrix(with_switch())).problems
    assert (problem.reason, problem.nodes) == (PowerReason.AGENT_MISSING, ("node3",))


async def test_rejected_logins_stop_further_attempts(nodes: MockNodes) -> None:
    nodes.install_everywhere("echo RAKP 2 HMAC is invalid >&2; exit 1")
    assert reasons(await nodes.matrix(with_switch())) == [PowerReason.CREDENTIALS, PowerReason.SKIPPED]
    assert sum(len(nodes.calls(node)) for node in nodes.names) == 2


async def test_queries_to_one_address_do_not_overlap(nodes: MockNodes) -> None:
    nodes.install_everywhere(f"mkdir {nodes.root}/session && sleep 0.1 && rmdir {nodes.root}/session")
    assert (await nodes.matrix(with_switch())).passed


@pytest.mark.parametrize("source", ["cib", "script", "cibsecret"])
async def test_short_secret_in_the_output_is_removed(source: str, nodes: MockNodes) -> None:
    nodes.install_everywhere('echo "odd reply to $(value password)$($(value password_script))" >&2; exit 1')
    for node in nodes.names:
        nodes.stub(node, "print-password", "echo zq7")
        folder = nodes.root / node / "secrets" / "pdu"
        folder.mkdir(parents=True)
        (folder / "password").write_text("zq7\n")
        (folder / "password.sign").write_text(hashlib.md5(b"zq7", usedforsecurity=False).hexdigest())
    parameters = {
        "cib": {"password": "zq7"},
        "script": {"password_script": "print-password"},
        "cibsecret": {"password": "lrm://"},
    }
    matrix = await nodes.matrix(with_switch(**parameters[source]))
    assert reasons(matrix) == [PowerReason.UNEXPLAINED]
    assert {cell.message for cell in matrix.cells} == {"odd reply to (left out)"}
    assert "zq7" not in repr((matrix, power_findings(matrix), nodes.commands))


@pytest.mark.parametrize("parameters", [{"password": "lrm://"}, {"password_script": "false"}])
async def test_unreadable_secret_is_reported(parameters: dict[str, str], nodes: MockNodes) -> None:
    nodes.install_everywhere("exit 1")
    assert reasons(await nodes.matrix(with_switch(**parameters))) == [PowerReason.SECRET_MISSING]


async def test_agent_is_not_verbose_if_syslog_cannot_be_hidden(nodes: MockNodes) -> None:
    nodes.stub("node1", "unshare", "exit 1")
    assert (await nodes.matrix(with_switch(verbose="1"))).passed
    assert ["verbose" in call for call in nodes.calls("node1")] == [False, False]


async def test_draft_is_queried_under_pacemaker_names(nodes: MockNodes) -> None:
    draft = draft_device("vm", AGENT, {"ip": "pdu.invalid"}, {"db2": "my vm;2"}, {"password": "zq7"})
    matrix = await query_power(nodes.shells, {"node1": "db1", "node2": "db2"}, [draft])
    assert matrix.passed
    assert matrix.is_confirmed("node2")
    (call,) = nodes.calls("node1")
    assert (call["nodename"], call["plug"], call["password"]) == ("db2", "my vm;2", "zq7")
    assert "zq7" not in repr(draft)


def test_draft_refuses_a_line_break() -> None:
    with pytest.raises(UsageError):
        draft_device("vm", AGENT, {}, {"node1": ""}, {"password": "a\naction=off"})


def test_each_problem_has_a_described_code() -> None:
    unused = {PowerReason.DISABLED, PowerReason.BANNED, PowerReason.NOT_IN_LEVEL, PowerReason.NOT_LISTED}
    problems = tuple(PowerProblem(reason, Severity.ERROR, ("node1",)) for reason in set(PowerReason) - unused)
    codes = {finding.code for finding in power_findings(PowerMatrix((), (), (), problems))}
    assert codes <= set(load_finding_codes())


@pytest.mark.parametrize(
    "parameters",
    [{"pcmk_status_action": "monitor"}, {"pcmk_host_check": "dynamic-list"}, {"pcmk_host_check": "status"}],
)
async def test_new_device_without_a_power_state_is_refused(parameters: dict[str, str], nodes: MockNodes) -> None:
    nodes.install_everywhere(f'{LIST}[ "$(value plug)" != 3 ] || [ "$action" = monitor ]')
    draft = draft_device("pdu", AGENT, {"ip": "pdu.invalid", "pcmk_host_map": MAP, **parameters}, {})
    matrix = await query_devices(nodes.shells, nodes.names, [draft], None)
    assert [refusal.code for refusal in power_refusals(matrix)] == ["fence-not-testable"]


@pytest.mark.parametrize("is_online", [True, False])
async def test_new_device_must_not_report_an_unreachable_member_as_off(is_online: bool, nodes: MockNodes) -> None:
    nodes.install_everywhere('[ "$(value plug)" != 3 ] || exit 2')
    draft = draft_device("pdu", AGENT, {"ip": "pdu.invalid", "pcmk_host_map": MAP}, {})
    status = Mock(online_names={"node3"} if is_online else set())
    matrix = await query_devices(nodes.shells.for_nodes(["node1", "node2"]), nodes.names, [draft], status)
    assert [refusal.code for refusal in power_refusals(matrix)] == (["fence-reports-off"] if is_online else [])


async def test_listed_plug_with_a_space_is_not_called_wrong(nodes: MockNodes) -> None:
    nodes.install_everywhere('[ "$action" != list ] || { echo "db one,uuid"; exit 0; }\nexit 2')
    matrix = await nodes.matrix(with_switch(pcmk_host_map="node2:2", plug="db one"))
    assert PowerReason.REPORTS_OFF in reasons(matrix)
    assert PowerReason.PLUG not in reasons(matrix)
