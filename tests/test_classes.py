"""corotui's `dataclass` and `regex` behave like those of the standard library."""

import copy
import dataclasses
import inspect
import pickle
import pkgutil
import re
from importlib import import_module

import pytest

import corotui
from corotui.classes import dataclass
from corotui.cluster.model import Node
from corotui.patterns import DeferredPattern, regex


def module_values():
    for module in pkgutil.walk_packages(corotui.__path__, "corotui."):
        yield from vars(import_module(module.name)).values()


def observe(decorate, options):
    """Return the result or the exception of each operation on a class with every kind of field."""

    @decorate(kw_only=True, **options)
    class Base:
        node: str = "node1"

    @decorate(**options)
    class Sample(Base):
        number: int
        secret: str = dataclasses.field(default="x", repr=False, compare=False)
        items: list = dataclasses.field(default_factory=list, hash=False)
        fixed: int = dataclasses.field(default=7, init=False)

        def __post_init__(self):
            if self.number < 0:
                raise ValueError

    operations = (
        Sample,
        lambda: Sample(-1),
        lambda: Sample(1, "y", [], "node2"),
        lambda: Sample(1, fixed=1),
        lambda: repr(Sample(1, "y", [2], node="node2")),
        lambda: [Sample(1) == other for other in (Sample(1, "y"), Sample(2), Sample(1, items=[1]), Base(), 1)],
        lambda: len({Sample(1), Sample(1), Base(), Base()}),
        lambda: Sample(1).items is Sample(1).items,
        lambda: setattr(Sample(1), "number", 2),
        lambda: delattr(Sample(1), "number"),
        lambda: hasattr(Sample(1), "__dict__"),
        lambda: dataclasses.asdict(dataclasses.replace(copy.deepcopy(Sample(1)), secret="z")),
        lambda: (Sample.__match_args__, list(inspect.signature(Sample).parameters)),
    )
    results = []
    for operation in operations:
        try:
            results.append(operation())
        except (TypeError, ValueError, AttributeError) as error:
            results.append(type(error))
    return results


@pytest.mark.parametrize("frozen", [False, True])
@pytest.mark.parametrize("slots", [False, True])
@pytest.mark.parametrize("eq", [False, True])
def test_class_behaves_like_a_standard_dataclass(frozen, slots, eq):
    options = {"frozen": frozen, "slots": slots, "eq": eq}
    assert observe(dataclass, options) == observe(dataclasses.dataclass, options)


def test_frozen_value_survives_pickling():
    assert pickle.loads(pickle.dumps(Node("a", "b"))) == Node("a", "b")


def test_pattern_keeps_its_flags():
    assert regex("a", re.IGNORECASE).findall("aA") == ["a", "A"]


def test_all_deferred_code_compiles():
    """An import no longer shows such an error."""
    values = list(module_values())
    patterns = [value.search for value in values if isinstance(value, DeferredPattern)]
    constructors = [value.__init__ for value in values if dataclasses.is_dataclass(value)]
    assert patterns
    assert constructors
