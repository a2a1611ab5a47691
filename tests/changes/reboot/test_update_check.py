"""Which commands of `reboot --run` are checked in advance, and what a failed check does to the plan."""

from dataclasses import replace

import pytest

from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.update_check import UpdateCheck, is_plain_update, with_update_problems
from corotui.engine.approve.refusal import Override

PLAN = RebootPlan(RebootRequest())


@pytest.mark.parametrize(
    ("command", "is_plain"),
    [
        ("dnf -y upgrade", True),
        ("yum update -y && sync", True),
        ("dnf --refresh -q -y upgrade; true", True),
        ("dnf -y --enablerepo=ha upgrade", False),
        ("dnf -y upgrade kernel", False),
        ("dnf config-manager --enable ha && dnf -y upgrade", False),
    ],
)
def test_only_a_plain_update_is_predicted(command, is_plain):
    assert is_plain_update(command) == is_plain


def test_failing_update_is_refused_and_disabled_repository_alone_is_a_warning():
    disabled = UpdateCheck("highavailability")
    assert with_update_problems(PLAN, {"node1": UpdateCheck()}) == PLAN
    warned = with_update_problems(PLAN, {"node1": disabled})
    assert (len(warned.warnings), warned.failed_checks) == (1, ())
    (refusal,) = with_update_problems(PLAN, {"node1": replace(disabled, error="Problem")}).failed_checks
    assert (refusal.code, refusal.override) == ("update-fails", Override.FINDING)
