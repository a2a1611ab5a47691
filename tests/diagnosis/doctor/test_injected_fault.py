"""The doctor recognizes the fault of a failover test."""

from corotui.cluster.finding import Severity
from tests.support.recorded_evidence import cut_off, findings

ELEMENTS = "\t\telements = { 5405 timeout 1m48s expires 1m30s120ms }\n"
TABLE = (
    "table inet corotui_failover_test {\n\tset cluster {\n\t\ttype inet_service\n\t\tflags timeout\n"
    f"{ELEMENTS}\t}}\n\n\tchain input {{\n\t\ttype filter hook input priority filter - 10; policy accept;\n"
    '\t\tiif != "lo" udp dport @cluster drop\n\t}\n}\n# rc 0'
)


async def test_isolation_by_test_is_the_only_error_and_gets_no_fix(nodes):
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = TABLE
    (error,) = [finding for finding in await findings(nodes) if finding.severity is Severity.ERROR]
    assert (error.code, error.node, error.chosen_remedies) == ("failover-test", "node3", ())


async def test_expired_table_is_a_note(nodes):
    nodes["node3"].facts["nftables"] = TABLE.replace(ELEMENTS, "")
    assert [(finding.code, finding.severity) for finding in await findings(nodes)] == [("failover-test", Severity.INFO)]


async def test_timer_alone_shows_standby(nodes):
    timer = 'Age=5\nOnActiveSec=2min\nExecStart="/bin/sh" "-c" "crm_attribute --name=standby --delete"'
    nodes["node3"].doctor["injected-fault"] = (0, timer)
    (finding,) = await findings(nodes)
    assert (finding.code, finding.node, finding.severity) == ("failover-test", "node3", Severity.WARNING)
