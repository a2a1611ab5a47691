"""A resource's parameters beside its agent's description, and its unit."""

import pytest

from corotui.cluster.reading import Unread
from corotui.cluster.redaction import REDACTED
from corotui.diagnosis.description.definition import Definition, Parameter, define, describe_unit_state

AGENT = Definition("shop", "ocf:local:shop", "node1")
UNIT = Definition("shop", "systemd:shop", "node1")
METADATA = """<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="shop"><shortdesc>Runs the shop</shortdesc><parameters>
<parameter name="port"><shortdesc>TCP port</shortdesc><content type="integer" default="80"/></parameter>
<parameter name="home" required="1"><shortdesc>Directory</shortdesc><content type="string"/></parameter>
<parameter name="user"><shortdesc>Account</shortdesc><content type="string" default="www"/></parameter>
</parameters></resource-agent>"""


def test_parameters_get_their_descriptions_and_a_misspelled_one_is_marked():
    found = define(AGENT, {"port": "81", "hmoe": "/srv", "trace_ra": "1"}, METADATA)
    assert found.parameters == (
        Parameter("port", "81", "TCP port"),
        Parameter("hmoe", "/srv", is_unknown=True),
        Parameter("trace_ra", "1"),
        Parameter("home", None, "Directory"),
    )
    assert (found.summary, found.defaults, found.problem) == ("Runs the shop", {"user": "www"}, "")


@pytest.mark.parametrize(
    "files", [Unread("crm_resource timed out"), "no such agent", '<!DOCTYPE a [<!ENTITY b "c">]><resource-agent/>']
)
def test_parameters_without_a_description_are_shown_and_not_called_unknown(files):
    found = define(AGENT, {"port": "81"}, files)
    assert found.parameters == (Parameter("port", "81"),)
    assert found.problem


def test_secrets_of_parameters_and_units_are_left_out():
    values = {"passwd": "k9Z", "url": "mysql://shop:k9Zk9Z@db/shop", "options": "--password=k9Zk9Z"}
    unit = """# /etc/systemd/system/shop.service
        # the key is k9Z
        [Service]
        Environment=PORT=80 "KEY=k9Z x"\\
          OTHER=k9Z
        Environment = LAST=k9Z
        SetCredential=db:k9Z
        ExecStart=/usr/bin/shop --password k9Z"""
    assert "k9Z" not in repr((define(AGENT, values, METADATA), define(UNIT, {}, unit)))
    assert define(UNIT, {}, unit).unit_lines == (
        "# /etc/systemd/system/shop.service",
        "[Service]",
        "Environment=PORT=… KEY=… OTHER=…",
        "Environment=LAST=…",
        f"SetCredential={REDACTED}",
        f"ExecStart=/usr/bin/shop --password {REDACTED}",
    )


@pytest.mark.parametrize(
    ("output", "state"),
    [
        ("LoadState=loaded\nActiveState=failed\nSubState=failed\nResult=timeout", "failed (timeout)"),
        ("LoadState=loaded\nActiveState=active\nSubState=exited\nResult=success", "active (exited)"),
        ("LoadState=masked\nActiveState=inactive\nSubState=dead\nResult=success", "masked"),
        (Unread("systemctl timed out"), "unknown (systemctl timed out)"),
    ],
)
def test_state_of_a_unit(output, state):
    assert describe_unit_state(output) == state
