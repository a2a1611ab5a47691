"""Evaluates the CIB's sets of name-value pairs, with their order, references and date rules. Pure."""

from collections.abc import Iterable
from datetime import UTC, datetime
from functools import cached_property
from xml.etree import ElementTree as ET

from corotui.cluster.text import one_line
from corotui.stack.pacemaker.values import attribute_of, parse_score

_FIRST_SET = "cib-bootstrap-options"
_MAX_VALUE = 1 << 16
_MAX_RULE_DEPTH = 8
_UNKNOWN_ZONE = 14 * 3600
"""The largest offset of a time zone in seconds. A date without a zone is in the node's local time."""


class PairSets:
    """Reads the sets of one CIB at one point in time (Pacemaker Explained, "Rules" and "Reusing Rules").

    With `node`, rules that compare the node's name are evaluated too.
    """

    def __init__(self, root: ET.Element, now: float, node: str = "") -> None:
        self._root = root
        self._node = node
        self._now = now
        self._results: dict[tuple[ET.Element, int], bool | None] = {}  # references can repeat a rule exponentially

    @cached_property
    def _by_id(self) -> dict[tuple[str, str], ET.Element]:
        return {(element.tag, element.get("id", "")): element for element in self._root.iterfind("configuration//*")}

    def resolve(self, element: ET.Element) -> ET.Element:
        """Return the element that an `id-ref` points to, or else the element itself."""
        reference = element.get("id-ref")
        return element if reference is None else self._by_id.get((element.tag, reference), element)

    def values(self, sets: Iterable[ET.Element]) -> dict[str, str]:
        """Return the values of the sets that are known to apply. The first value of a name wins."""
        values: dict[str, str] = {}
        for element in self._in_order(sets):
            if self._applies(element):
                values = self._pairs(element) | values
        return values

    def undecided(self, sets: Iterable[ET.Element]) -> list[str]:
        """Return the names whose value depends on a rule that cannot be evaluated here."""
        decided: set[str] = set()
        names = []
        for element in self._in_order(sets):
            applies = self._applies(element)
            if applies is None:
                names += [name for name in self._pairs(element) if name not in decided]
            elif applies:
                decided.update(self._pairs(element))
        return names

    def _in_order(self, sets: Iterable[ET.Element]) -> list[ET.Element]:
        def precedence(element: ET.Element) -> tuple[bool, int]:
            return element.get("id") != _FIRST_SET, -parse_score(element.get("score", ""))

        return sorted(map(self.resolve, sets), key=precedence)

    def _pairs(self, element: ET.Element) -> dict[str, str]:
        pairs: dict[str, str] = {}
        for pair in element.findall("nvpair"):
            source = self.resolve(pair)
            name = attribute_of(pair, "name") or attribute_of(source, "name")
            pairs.setdefault(name, one_line(source.get("value", ""), limit=_MAX_VALUE))
        return pairs

    def _applies(self, element: ET.Element) -> bool | None:
        rules = element.findall("rule")
        return self._combine(rules, 0, needs_all=False) if rules else True

    def _combine(self, conditions: Iterable[ET.Element], depth: int, *, needs_all: bool) -> bool | None:
        results = {self._holds(condition, depth) for condition in conditions}
        deciding = not needs_all
        if deciding in results:
            return deciding
        return None if None in results else needs_all

    def _holds(self, condition: ET.Element, depth: int) -> bool | None:
        """Evaluate a rule or an expression. Return None if it depends on more than fixed dates and the node."""
        if condition.tag == "rule" and depth < _MAX_RULE_DEPTH:
            rule = self.resolve(condition)
            if (rule, depth) not in self._results:
                self._results[rule, depth] = self._combine(rule, depth + 1, needs_all=rule.get("boolean-op") != "or")
            return self._results[rule, depth]
        operation = condition.get("operation", "in_range")
        if self._node and condition.get("attribute") == "#uname" and operation in ("eq", "ne"):
            return (condition.get("value", "").lower() == self._node.lower()) == (operation == "eq")
        if condition.tag != "date_expression" or operation == "date_spec":
            return None
        results: set[bool | None] = set()
        if operation != "lt" and "start" in condition.attrib:
            results.add(self._has_passed(condition.attrib["start"]))
        if operation != "gt" and "end" in condition.attrib:
            has_ended = self._has_passed(condition.attrib["end"])
            results.add(None if has_ended is None else not has_ended)
        elif condition.find("duration") is not None:
            results.add(None)
        if False in results:
            return False
        return True if results == {True} else None

    def _has_passed(self, date: str) -> bool | None:
        try:
            moment = datetime.fromisoformat(date.replace(" +", "+").replace(" -", "-").replace(" Z", "Z"))
        except ValueError:
            return None
        elapsed = self._now - moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
        if moment.tzinfo is None and abs(elapsed) < _UNKNOWN_ZONE:
            return None
        return elapsed > 0
