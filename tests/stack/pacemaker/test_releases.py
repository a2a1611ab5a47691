"""The releases that corotui calls tested are those that the tests run."""

import pytest

from corotui.engine.predict.prediction import release_risks
from corotui.stack.pacemaker.releases import TESTED_RELEASES
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import version_numbers
from tests.support.cibs import cib
from tests.support.pacemaker_tools import RELEASES, run_tool

pytestmark = pytest.mark.root


def test_tools_have_the_tested_release(tools):
    name, found, *_ = run_tool(tools.version, "", "crm_mon", "--version").split()
    tested = dict(zip(RELEASES, TESTED_RELEASES, strict=True))[tools.version]
    assert name == "Pacemaker"
    if tools.version == "newest":
        assert version_numbers(found) >= version_numbers(tested)
    else:
        assert found == tested


@pytest.mark.parametrize(
    ("version", "warnings"),
    [("1.1.23-1.el7", 1), ("2.0.3-4b1f869f0f", 1), ("2.0.5+20201202.ba59", 0), ("3.0.3", 0), ("3.0.10", 1), ("", 0)],
)
def test_plan_warns_only_outside_the_tested_releases(tools, version, warnings):
    output = run_tool(tools.version, cib("", options={"dc-version": version}), "crm_mon", "--output-as=xml")
    assert [risk.code for risk in release_risks(parse_status(output, 0))] == ["pacemaker-untested"] * warnings
