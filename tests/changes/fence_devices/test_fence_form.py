"""The form of a fence agent, the devices that a request results in, and the password scripts."""

import subprocess
from dataclasses import replace

import pytest

from corotui.changes.fence_devices.addition import with_cloud_timeout
from corotui.changes.fence_devices.advice import level_advice
from corotui.changes.fence_devices.delay import default_survivor, with_delay
from corotui.changes.fence_devices.form import FenceForm, FormProblemKind
from corotui.changes.fence_devices.layout import DeviceFamily, PasswordScripts, family_name, node_values
from corotui.changes.fence_devices.requests import AddDevicesRequest, FieldKey
from corotui.cli.fence_form import parse_values
from corotui.cluster.model import Cluster, Node
from corotui.conf.platforms import platform_for
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY, is_secret_path, password_in, secret_script
from corotui.engine.predict.prediction import leftover_fencing
from corotui.errors import RefusedError, UsageError
from corotui.ssh.prompts import Secret
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import DeviceDefinition, FenceEdit, with_fence_edit
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.power.metadata import AgentParameter
from tests.support.cibs import NODES, cib, device, primitive
from tests.support.fence_metadata import BMC, PDU
from tests.support.reviews import DB

EMPTY = CibCopy(cib("", devices="").encode())
ADDRESSES = "node1:ip=a node2:ip=b node3:ip=c"


def request(words: str, **secrets: str) -> AddDevicesRequest:
    keys = {FieldKey(name): Secret.from_text(text) for name, text in secrets.items()}
    return AddDevicesRequest("", parse_values(words.split()), keys)


def devices_of(metadata, wanted: AddDevicesRequest, copy: CibCopy = EMPTY, nodes=NODES) -> list[DeviceDefinition]:
    family = DeviceFamily.of(metadata, "", {name: name for name in nodes}, copy)
    assert family.form.problems(wanted) == ()
    return family.devices(node_values(family.form, wanted, PasswordScripts({}, copy)))


@pytest.mark.parametrize(
    ("words", "kind", "advice"),
    [
        ("ip=a lanpls=1", FormProblemKind.UNKNOWN_PARAMETER, "lanplus"),
        ("ip=a verbose=1", FormProblemKind.UNKNOWN_PARAMETER, ""),
        ("ip=a action=off", FormProblemKind.UNKNOWN_PARAMETER, ""),
        ("ip=a plug=1", FormProblemKind.UNKNOWN_PARAMETER, "NODE:ip"),
        ("ip=a pcmk_host_list=x", FormProblemKind.UNKNOWN_PARAMETER, ""),
        ("ip=a node9:ip=b", FormProblemKind.UNKNOWN_NODE, "node1"),
        ("ip=a method=onof", FormProblemKind.INVALID, "onoff"),
        ("ip=a lanplus=maybe", FormProblemKind.INVALID, ""),
        ("ip=a ipport=x", FormProblemKind.INVALID, ""),
        ("ip=a pcmk_reboot_timeout=soon", FormProblemKind.INVALID, ""),
        ("ip=a password_script=echo", FormProblemKind.INVALID, ""),
        ("node1:ip=a", FormProblemKind.MISSING, "node2:ip"),
    ],
)
def test_wrong_value_is_reported_with_advice(words: str, kind: FormProblemKind, advice: str) -> None:
    (problem,) = FenceForm(BMC, NODES).problems(request(words))
    assert problem.kind is kind
    assert advice in problem.next_step


@pytest.mark.parametrize(
    "word", ["password=hunter22", "node1:passwd=hunter22", "ip=https://me:hunter22@bmc", "hunter22"]
)
def test_secret_in_arguments_is_refused_and_not_quoted(word: str) -> None:
    with pytest.raises(UsageError) as raised:
        parse_values([word])
    assert "hunter22" not in str(raised.value)


@pytest.mark.parametrize("text", ["", "two\nlines", "space ", "x" * 2000])
def test_password_that_an_agent_would_alter_is_refused(text: str) -> None:
    (problem,) = FenceForm(BMC, NODES).problems(request("ip=a", password=text))
    assert problem.kind is FormProblemKind.INVALID


def test_secret_without_script_parameter_is_refused() -> None:
    metadata = replace(PDU, parameters=(*PDU.parameters, AgentParameter("secret_key", is_required=True)))
    for wanted in (request("ip=a"), request("ip=a", secret_key="hunter22")):
        assert {item.kind for item in FenceForm(metadata, NODES).problems(wanted)} == {FormProblemKind.NO_SCRIPT}


def test_bmcs_get_one_device_each_and_share_a_script() -> None:
    devices = devices_of(BMC, request(f"{ADDRESSES} node2:lanplus=0 lanplus=1", password="hunter22"))
    assert [(item.name, item.banned_from) for item in devices] == [(f"fence-bmc-{name}", name) for name in NODES]
    script = f"{SECRET_DIRECTORY}/password.1.sh"
    assert devices[1].parameters == {"ip": "b", "lanplus": "0", "password_script": script, "pcmk_host_list": "node2"}
    assert {item.parameters["password_script"] for item in devices} == {script}


def test_plugs_become_a_host_map_that_a_later_request_keeps() -> None:
    devices = devices_of(PDU, request("ipaddr=a node1:port=1 node2:plug=2"))
    assert [item.parameters for item in devices] == [{"ip": "a", "pcmk_host_map": "node1:1;node2:2;node3:node3"}]
    (changed,) = devices_of(PDU, request("ip=b node3:plug=3"), with_fence_edit(EMPTY, FenceEdit(tuple(devices))))
    assert changed.parameters == {"ip": "b", "pcmk_host_map": "node1:1;node2:2;node3:3"}


def test_new_node_inherits_only_what_the_other_devices_share() -> None:
    two = devices_of(BMC, request("node1:ip=a node2:ip=b node1:pcmk_delay_base=5 lanplus=1"), nodes=NODES[:2])
    *old, new = devices_of(BMC, request("node3:ip=c"), with_fence_edit(EMPTY, FenceEdit(tuple(two))))
    assert (old, new.parameters) == (two, {"lanplus": "1", "ip": "c", "pcmk_host_list": "node3"})


@pytest.mark.parametrize("existing", [primitive("fence-pdu"), device("fence-pdu", "fence_pdu", {"password": "x"})])
def test_name_of_another_resource_or_of_a_device_with_a_password_is_refused(existing: str) -> None:
    with pytest.raises(RefusedError):
        devices_of(PDU, request("ip=a"), CibCopy(cib(existing).encode()))


@pytest.mark.parametrize(
    ("release", "delay"),
    [("2.1.5", {"pcmk_delay_base": "node2:10s;node1:0s"}), ("2.0.5", {"pcmk_delay_max": "30s"})],
)
def test_shared_device_gets_a_delay_that_its_pacemaker_knows(release: str, delay: dict[str, str]) -> None:
    copy = CibCopy(cib("", options={"dc-version": release}).encode())
    (delayed,), _ = with_delay([DeviceDefinition("pdu", "fence_pdu")], "node2", "node1", copy)
    assert delayed.parameters == delay


def test_only_the_survivors_own_device_gets_the_delay() -> None:
    devices = devices_of(BMC, request("node1:ip=a node2:ip=b node1:pcmk_delay_base=5"), nodes=NODES[:2])
    delayed, _ = with_delay(devices, "node2", "node1", EMPTY)
    assert [item.parameters.get("pcmk_delay_base") for item in delayed] == [None, "10s"]


@pytest.mark.parametrize(
    ("nodes", "parameters", "has_quorum_device", "survivor"),
    [(2, {}, False, "node2"), (2, {}, True, ""), (2, {"pcmk_delay_max": "5"}, False, ""), (3, {}, False, "")],
)
def test_node_with_the_service_survives_a_race_that_nothing_else_decides(
    nodes: int, parameters: dict[str, str], has_quorum_device: bool, survivor: str
) -> None:
    state = Pacemaker(PacemakerStatus.KNOWN, quorate=True, resources=(replace(DB, nodes=("node2",)),))
    devices = [DeviceDefinition("pdu", "fence_pdu", parameters)]
    assert default_survivor(devices, NODES[:nodes], state, has_quorum_device=has_quorum_device) == survivor


def test_script_prints_the_password_and_has_no_fixed_checksum() -> None:
    password = "a'b\"c $HOME `id` \\n %s ü"
    script = secret_script(password)
    assert subprocess.run(["/bin/sh"], input=script, capture_output=True, check=True).stdout.decode() == f"{password}\n"
    assert (password_in(script), password_in(b"#!/bin/sh\ncat /root/password\n")) == (password, None)
    assert script != secret_script(password)


def test_removed_node_leaves_only_the_devices_that_list_it() -> None:
    config = with_fence_edit(EMPTY, FenceEdit(tuple(devices_of(BMC, request(ADDRESSES))))).config
    (device_warning,) = leftover_fencing(config, ["node3"])
    assert "corotui fencing remove fence-bmc-node3" in device_warning
    assert leftover_fencing(config, []) == []


@pytest.mark.parametrize("plug", ["vm:101", "my vm", "a=b", "a;b", "DOMAIN\\vm"])
def test_plug_with_a_separator_is_a_parameter_of_its_own_device(plug: str) -> None:
    values = {FieldKey("ip"): "a", FieldKey("plug", "node1"): plug, FieldKey("plug", "node2"): "2"}
    devices = devices_of(PDU, AddDevicesRequest("", values))
    assert [item.parameters for item in devices] == [
        {"ip": "a", "plug": plug, "pcmk_host_list": "node1"},
        {"ip": "a", "pcmk_host_map": "node2:2"},
        {"ip": "a", "pcmk_host_list": "node3"},
    ]
    assert devices_of(PDU, request(""), with_fence_edit(EMPTY, FenceEdit(tuple(devices)))) == devices

    shared = with_fence_edit(EMPTY, FenceEdit(tuple(devices_of(PDU, request("ip=a")))))
    with pytest.raises(RefusedError):
        devices_of(PDU, AddDevicesRequest("", values), shared)


@pytest.mark.parametrize("script", ["echo hunter22", "/bin/echo hunter22"])
def test_device_with_a_password_inside_its_script_is_not_copied_into_a_plan(script: str) -> None:
    parameters = {"ip": "a", "password_script": script, "pcmk_host_list": "node1 node2 node3"}
    existing = CibCopy(cib("", devices=device("fence-pdu", "fence_pdu", parameters)).encode())
    with pytest.raises(RefusedError) as caught:
        devices_of(PDU, request("ip=b"), existing)
    assert "hunter22" not in str(caught.value.to_json())


@pytest.mark.parametrize("name", ["api.password", "../password", f"{'x' * 100}_password"])
def test_script_of_a_secret_with_an_odd_name_is_managed(name: str) -> None:
    parameters = (AgentParameter(name, script=f"{name}_script"), AgentParameter(f"{name}_script"))
    metadata = replace(PDU, parameters=(*PDU.parameters, *parameters))
    (created,) = devices_of(metadata, request("ip=a", **{name: "hunter22"}))
    assert is_secret_path(created.parameters[f"{name}_script"])


@pytest.mark.parametrize(
    ("survivor", "other", "delay"), [("db", "db2", "db2:0s;db:10s"), ("db2", "db", "db2:10s;db:0s")]
)
def test_name_that_begins_another_comes_last_in_the_delay(survivor: str, other: str, delay: str) -> None:
    copy = CibCopy(cib("", options={"dc-version": "2.1.5"}).encode())
    (delayed,), _ = with_delay([DeviceDefinition("pdu", "fence_pdu")], survivor, other, copy)
    assert delayed.parameters == {"pcmk_delay_base": delay}


@pytest.mark.parametrize(
    ("cloud", "options", "own", "added"),
    [
        ("azure", {}, {}, {"pcmk_reboot_timeout": "900s"}),
        ("ec2", {"stonith-action": "off"}, {}, {"pcmk_off_timeout": "600s"}),
        ("ec2", {"stonith-timeout": "10min"}, {}, {}),
        ("ec2", {}, {"pcmk_reboot_timeout": "200"}, {}),
        ("openstack", {}, {}, {}),
        ("", {}, {}, {}),
    ],
)
def test_device_in_a_cloud_gets_the_vendors_timeout(cloud, options, own, added) -> None:
    config = CibCopy(cib("", options=options).encode()).config
    (changed,) = with_cloud_timeout([DeviceDefinition("vm", "fence_vm", own)], platform_for(cloud), config)
    assert changed.parameters == own | added


def test_one_crmsh_command_has_the_levels_of_all_nodes() -> None:
    own = {"node1": "bmc1", "node2": "bmc2"}
    bmcs = "".join(device(name, parameters={"pcmk_host_list": node}) for node, name in own.items())
    config = CibCopy(cib("", nodes=2, devices=bmcs + device("pdu")).encode()).config
    (advice,) = level_advice(config, own, is_bmc=True)
    assert advice.crmsh == ("crm configure fencing_topology node1: bmc1 pdu node2: bmc2 pdu",)


def test_request_takes_short_names_but_not_two_names_of_one_node() -> None:
    cluster = Cluster("shop", (Node("db1.example", "10.0.0.1"), Node("db2.example", "10.0.0.2")))
    short = replace(request("db1:ip=a lanplus=1"), survivor="db2")
    assert short.with_full_names(cluster.name_of) == replace(
        request("db1.example:ip=a lanplus=1"), survivor="db2.example"
    )
    with pytest.raises(UsageError):
        request("db1:ip=a db1.example:ip=b").with_full_names(cluster.name_of)


WITH_REMOTE = CibCopy(cib('<primitive id="app1" class="ocf" provider="pacemaker" type="remote"/>', devices="").encode())


def test_remote_node_gets_a_device_only_with_an_address_and_keeps_it() -> None:
    nodes = (*NODES, "app1")
    assert len(devices_of(BMC, request(f"{ADDRESSES} app1:ip="), WITH_REMOTE, nodes)) == 3
    devices = devices_of(BMC, request(f"{ADDRESSES} app1:ip=d app1:pcmk_delay_base=3"), WITH_REMOTE, nodes)
    assert (devices[3].name, devices[3].parameters["pcmk_host_list"]) == ("fence-bmc-app1", "app1")
    assert with_delay(devices, "node1", "node2", WITH_REMOTE)[0][3] == devices[3]
    changed = devices_of(BMC, request("lanplus=1"), with_fence_edit(WITH_REMOTE, FenceEdit(tuple(devices))), nodes)
    assert changed[3].parameters == {**devices[3].parameters, "lanplus": "1"}


def test_shared_device_lists_a_remote_node_only_with_a_plug_and_keeps_it() -> None:
    copy = WITH_REMOTE
    for words, is_listed in (("ip=a node1:plug=1", False), ("ip=b", False), ("app1:plug=7", True), ("ip=c", True)):
        (shared,) = devices_of(PDU, request(words), copy, (*NODES, "app1"))
        assert shared.parameters["pcmk_host_map"] == "node1:1;node2:node2;node3:node3" + ";app1:7" * is_listed
        copy = with_fence_edit(copy, FenceEdit((shared,)))


@pytest.mark.parametrize(
    ("nodes", "existing", "suffixes"),
    [
        ("a.east b.east", "", "a b"),
        ("a.east a.west", "", "a.east a.west"),
        ("a.east b.east", "a.east", "a.east b"),
        ("a.east a.west", "a", "a a.west"),
    ],
)
def test_new_device_omits_the_domain_and_an_existing_one_keeps_its_name(nodes, existing, suffixes) -> None:
    old = device(f"fence-bmc-{existing}", "fence_bmc", {"pcmk_host_list": "a.east"}) if existing else ""
    devices = devices_of(BMC, request("ip=a"), CibCopy(cib(old, devices="").encode()), nodes.split())
    assert [item.name for item in devices] == [f"fence-bmc-{suffix}" for suffix in suffixes.split()]
    assert {family_name(item.name, nodes.split()) for item in devices} == {"fence-bmc"}
