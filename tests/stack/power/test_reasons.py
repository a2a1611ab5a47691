"""Tests for the reasons of failed fence agents. The lines are from real agents."""

import pytest

from corotui.stack.power.calls import AgentCall
from corotui.stack.power.matrix import PowerReason
from corotui.stack.power.metadata import AgentMetadata
from corotui.stack.power.reasons import explain_failure
from corotui.stack.power.runner import AgentReply

CALL = AgentCall("bmc", AgentMetadata("fence_mock"), "status", {}, 60)
GENERIC = "2026-12-28 03:40:01,120 ERROR: Failed: Unable to obtain correct plug status or plug is not available"


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("> RAKP 2 HMAC is invalid", PowerReason.CREDENTIALS),
        ("RAKP 2 message indicates an error : unauthorized name", PowerReason.CREDENTIALS),
        ('https://10.77.6.1:8443 "GET /redfish/v1/Systems/1 HTTP/1.1" 401 44', PowerReason.CREDENTIALS),
        ("Authentication type NONE not supported", PowerReason.PARAMETERS),
        ("Failed: Incorrect Access Key or Secret Key.", PowerReason.CREDENTIALS),
        ("Failed to get power status: Unable to locate credentials", PowerReason.CREDENTIALS),
        ("Failed: Incorrect Region.", PowerReason.REGION),
        ("Failed: Unable to connect to AWS: You must specify a region.", PowerReason.REGION),
        ("NameError: name 'boto3' is not defined", PowerReason.TOOL_MISSING),
        ("Failed: You have to enter fence address", PowerReason.PARAMETERS),
        ("Ipmitool not found or not accessible", PowerReason.TOOL_MISSING),
        ("(Caused by SSLError(SSLCertVerificationError(1, '[SSL: CERTIFICATE_VERIFY_FAILED]", PowerReason.TLS),
        ("Get Auth Capabilities error", PowerReason.TIMEOUT),
        ("Unable to get PowerState: https://10.77.6.1:8443/redfish/v1/Systems/9", PowerReason.UNEXPLAINED),
    ],
)
def test_specific_line_is_preferred_to_the_last_line(line: str, reason: PowerReason) -> None:
    cause = explain_failure(CALL, AgentReply(1, output=f"{line}\n\n{GENERIC}\n"))
    assert (cause.reason, cause.message) == (reason, line)


def test_nothing_is_quoted_if_a_secret_is_unknown() -> None:
    cause = explain_failure(CALL, AgentReply(1, output="zq7: Login incorrect", secrets=None))
    assert (cause.reason, cause.message) == (PowerReason.CREDENTIALS, "")
