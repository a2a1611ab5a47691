"""What a finding rests on, and therefore whether it is certain. The doctor's README has the rules."""

from enum import StrEnum

from corotui.classes import dataclass


class BasisKind(StrEnum):
    SEEN = "seen"
    REPORTED = "reported"
    INFERRED = "inferred"


@dataclass(frozen=True, slots=True)
class Basis:
    """The basis of a finding's first sentence. Use the constants and functions of this module."""

    kind: BasisKind
    is_certain: bool
    test: str = ""
    """Whole sentences that say how the operator can confirm a finding that is not certain."""

    def without_test(self) -> Basis:
        """Return the basis for a view that has no room for the test, or that shows it elsewhere."""
        return Basis(self.kind, self.is_certain)


SEEN = Basis(BasisKind.SEEN, is_certain=True)
"""corotui has read the broken thing itself, and the sentence says no more than what was read."""
REPORTED = Basis(BasisKind.REPORTED, is_certain=True)
"""The program that decides the matter has said so, as crm_mon does for a failed start."""


def inferred(test: str) -> Basis:
    """Return the basis of a conclusion from elimination, timing, an exit code, or what is usual."""
    return _uncertain(BasisKind.INFERRED, test)


def second_hand(test: str) -> Basis:
    """Return the basis of a report by a program that does not decide the matter, such as an error in a log."""
    return _uncertain(BasisKind.REPORTED, test)


def _uncertain(kind: BasisKind, test: str) -> Basis:
    if not test:
        raise ValueError("a finding that is not certain needs a test")
    return Basis(kind, is_certain=False, test=test)
