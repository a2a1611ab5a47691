"""Evidence belongs to a fault only if both its time and its subject fit."""

import pytest

from corotui.cluster.extent import belongs_to, lasting, moment, owner_of

FAULT = lasting(100, 200, ["node2"])


@pytest.mark.parametrize(
    ("evidence", "expected"),
    [
        (moment(150, ["node2"]), True),
        (lasting(50, 100, ["node1", "node2"]), True),
        (moment(150, [""]), True),
        (moment(150, ["node3"]), False),
        (lasting(50, 99, ["node2"]), False),
        (lasting(201, subjects=["node2"]), False),
    ],
    ids=["during", "until its start", "whole cluster", "other node", "over before", "began afterwards"],
)
def test_time_and_subject_must_fit(evidence, expected):
    assert belongs_to(evidence, FAULT) is expected


def test_evidence_goes_to_the_latest_fault_that_fits():
    faults = {"later": lasting(140, 200, ["node2"]), "first": FAULT, "elsewhere": lasting(145, 200, ["node3"])}
    assert owner_of(moment(150, ["node2"]), faults, faults.__getitem__) == "later"
    assert owner_of(moment(120, ["node2"]), faults, faults.__getitem__) == "first"
    assert owner_of(moment(250, ["node2"]), faults, faults.__getitem__) is None
