"""Every finding code and refusal code of 0.6.0 is still emitted for an input that triggered it then."""

import json
import lzma

import pytest

from tests.support.released_recordings import INTERFACE, RECORDINGS, document
from tests.support.released_replay import emitted_codes

pytestmark = pytest.mark.slow

MORE_INPUTS = json.loads(lzma.decompress((RECORDINGS.parent / "fixtures/code-inputs.json.xz").read_bytes()))
"""Inputs in the same format, for the checks and codes that the recording lacks."""
INPUTS = {
    (check, code): given
    for source in (document(INTERFACE, "codes.json.xz"), MORE_INPUTS)
    for check, inputs in source.items()
    for code, given in inputs.items()
}

# Refusals are not in the glossary, so interface.json lacks them. These are the codes in the releases' planners,
# as far as the tests of a release trigger them in a pure function.
REFUSALS = {
    *("absent-quorum", "absent-runs", "address-absent", "conf", "conf-differs", "config-version", "dead-runs"),
    *("key-file", "key-path", "key-source", "keys-differ", "leaving-half", "leaving-unknown", "leaving-unreached"),
    *("link-carries", "links-replaced", "no-key", "not-listed", "not-ready", "not-running", "pacemaker"),
    *("pacemaker-name", "proxmox", "quorum", "quorum-lost", "quorum-taken", "running-cluster", "series-apart"),
    *("slow-node", "unread-changes", "version-mix"),
    *("dlm-multiple-links", "fencing-unknown", "new-node-dlm", "new-node-sbd", "new-node-sbd-disk"),
    *("new-node-watchdog", "pmxcfs-unhealthy", "qdevice-cluster-name", "qdevice-left-running", "qdevice-not-set-up"),
    *("qdevice-settings-unread", "qdevice-tie-breaker", "reset", "sbd-even-votes", "sbd-quorum-device", "sbd-two-node"),
    *("pmxcfs-diverged", "qdevice-rolling-restart", "qdevice-vote-needed"),
}

WITHOUT_INPUT = {
    **dict.fromkeys(
        ("address-absent", "qdevice-left-running", "qdevice-not-set-up", "qdevice-tie-breaker"),
        "The glossary lists it, but it is only a refusal. As a refusal it has an input.",
    ),
    **dict.fromkeys(
        (
            *("address-not-loaded", "bond-degraded", "cpu-limited", "dlm-cluster-name"),
            *("pacemaker-configuration-invalid", "resource-action-slow", "resource-not-monitored"),
            "sbd-settings-differ",
        ),
        "The inputs come from the release's tests without nodes, and none of them triggers it.",
    ),
    **dict.fromkeys(
        (
            *("fence-address", "fence-agent-missing", "fence-agent-unsupported", "fence-credentials"),
            *("fence-devices-edited", "fence-level-split", "fence-node-absent", "fence-not-queried"),
            *("fence-not-testable", "fence-parameters", "fence-plug", "fence-plug-shared", "fence-query-failed"),
            *("fence-reports-off", "fence-single-node", "fence-timeout", "fence-tls", "fencing-no-quorum"),
        ),
        "It comes from a query or a plan of fence devices. See tests/stack/power/ and tests/simulation/.",
    ),
    **dict.fromkeys(
        (
            *("moves-back", "needs-registration", "needs-repair", "pacemaker-untested", "replication-address-stops"),
            *("service-not-found", "shutdown-blocked", "address-stays", "declared-dead"),
        ),
        "It comes from a plan that needs Pacemaker's tools. See tests/stack/pacemaker/ and tests/simulation/.",
    ),
    **dict.fromkeys(
        ("fence-attempt-failed", "link-failed", "logged-error", "problems-ended", "unit-down"),
        "It needs log files as its input. See tests/cli/test_doctor_any_input.py.",
    ),
    **dict.fromkeys(
        ("ha-daemon-silent", "ha-guest-down", "member-lost", "status-notice", "waiting-for-all"),
        "It needs a saved status as its input. See tests/diagnosis/doctor/.",
    ),
    **dict.fromkeys(
        ("hana-hook-missing", "sap-ers-beside-ascs"),
        "It comes from a review that needs Pacemaker's tools. See tests/stack/pacemaker/test_addresses.py.",
    ),
    **dict.fromkeys(
        (
            *("data-locked", "failed-stop-outdated", "fencing-loop", "resource-read-only"),
            *("conf-two-node-tie-breaker", "service-check-not-approved", "stop-fails-everywhere"),
        ),
        "The quick tests have no input for it that fits into a report. See tests/diagnosis/ and tests/stack/.",
    ),
    **dict.fromkeys(
        ("name-of-other-node", "other-cluster-conf", "running-cluster"),
        "It comes from the check of a whole setup. See tests/workflow/test_setup_steps.py.",
    ),
    **dict.fromkeys(
        ("package-unavailable", "repository-disabled", "signed-packages-only"),
        "It needs the dry run of a package manager. See tests/nodes/test_distributions.py.",
    ),
    **dict.fromkeys(
        ("change-interrupted", "change-record-damaged", "change-running"),
        "It needs a journal or the nodes' record of a change. See tests/engine/test_change_record.py.",
    ),
    "addresses-unread": "It needs a failed query of the addresses. See tests/setup/network/test_findings.py.",
    "changed-on-nodes": "It needs a cluster directory with the last rolled-out nodelist. See tests/diagnosis/doctor/.",
    "data-ahead": "It needs the files of two databases. See tests/simulation/test_emergencies.py.",
    "incident": "Its inputs are the reports and incidents in test_stored_data.py.",
    "logs-missing": "It needs the collection of logs from nodes. See tests/diagnosis/doctor/.",
    "link-unusable": "It needs links that were chosen in a session.",
    "not-answered-yet": "It needs a node that answers late, during a diagnosis. See tests/diagnosis/doctor/.",
    "not-up-to-date": "It needs a cluster directory with a node that missed a change. See tests/workflow/.",
    "ring-changed": "It needs a history or an archive of logs, which a report lacks. See tests/diagnosis/doctor/.",
}
"""Finding codes without a recorded input, with the reason."""


def recorded_codes(*, refusals: bool) -> set[str]:
    return {code for check, code in INPUTS if check.endswith(" plan") == refusals}


@pytest.mark.parametrize(("check", "code"), INPUTS)
def test_released_code_is_still_emitted_for_its_recorded_input(check: str, code: str) -> None:
    assert code in emitted_codes(check, INPUTS[check, code])


def test_every_released_finding_code_has_a_test_input_or_is_listed_as_exempt() -> None:
    released = set(document(INTERFACE, "interface.json")["findings"])
    assert released - recorded_codes(refusals=False) == WITHOUT_INPUT.keys()


def test_every_released_refusal_code_has_a_test_input() -> None:
    assert recorded_codes(refusals=True) == REFUSALS
