"""A `dataclass` decorator that compiles no code when a class is defined.

The standard one compiles up to six methods for each class, which took more than half of corotui's import time. Here the
standard library only collects the fields, so `replace`, `fields` and `asdict` work as usual. `__init__` is compiled on
its first use, and the other methods are closures. Type checkers see the standard decorator.

A subclass of a frozen class needs this decorator too, because the standard one does not see that its base is frozen.
"""

import dataclasses
from collections.abc import Callable, Sequence
from dataclasses import MISSING, FrozenInstanceError, fields
from functools import partial
from operator import attrgetter
from reprlib import recursive_repr
from typing import TYPE_CHECKING, Any

__all__ = ["dataclass"]

_Methods = dict[str, object]


def _define(
    cls: Any = None, /, *, frozen: bool = False, slots: bool = False, eq: bool = True, kw_only: bool = False
) -> Any:
    if cls is None:
        return partial(_define, frozen=frozen, slots=slots, eq=eq, kw_only=kw_only)
    cls.__doc__ = cls.__doc__ or cls.__name__  # the default is derived from the signature of __init__
    # The standard library looks a quoted type up in the class's module, which would resolve a lazy import.
    origin = (cls.__module__, cls.__firstlineno__)  # setting the module deletes the line
    cls.__module__ = __name__
    cls = dataclasses.dataclass(init=False, repr=False, eq=False, slots=slots, kw_only=kw_only)(cls)
    cls.__module__, cls.__firstlineno__ = origin
    methods: _Methods = {"__init__": _DeferredInit(cls, is_frozen=frozen), "__repr__": _represent}
    if eq:
        methods |= _comparison_methods(cls, is_frozen=frozen)
    if frozen:
        methods |= {"__setattr__": _refuse_change, "__delattr__": _refuse_change, "__setstate__": _restore}
    for name, method in methods.items():
        if vars(cls).get(name) is None:
            setattr(cls, name, method)
    return cls


class _DeferredInit:
    """A descriptor that replaces itself with the compiled `__init__`."""

    def __init__(self, cls: Any, *, is_frozen: bool) -> None:
        self._cls = cls
        self._is_frozen = is_frozen

    def __get__(self, instance: object, owner: type) -> Any:
        init = _compile_init(self._cls, is_frozen=self._is_frozen)
        self._cls.__init__ = init
        return init.__get__(instance, owner)


def _compile_init(cls: Any, *, is_frozen: bool) -> Any:
    names: dict[str, Any] = {"__set": object.__setattr__, "__missing": MISSING}
    parameters = ["self"]
    keywords: list[str] = []
    body = []
    for item in fields(cls):
        default = f"__default_{item.name}"
        parameter = item.name
        value = item.name
        if item.default_factory is not MISSING:
            names[default] = item.default_factory
            parameter += "=__missing"
            value = f"{default}() if {value} is __missing else {value}" if item.init else f"{default}()"
        elif item.default is not MISSING:
            names[default] = item.default
            parameter += f"={default}"
            value = value if item.init else default
        elif not item.init:
            continue
        if item.init and item.kw_only:
            keywords.append(parameter)
        elif item.init:
            parameters.append(parameter)
        body.append(f"__set(self, {item.name!r}, {value})" if is_frozen else f"self.{item.name} = {value}")
    if keywords:
        parameters += ["*", *keywords]
    if hasattr(cls, "__post_init__"):
        body.append("self.__post_init__()")
    exec(f"def __init__({', '.join(parameters)}): {'; '.join(body) or 'pass'}", names)  # noqa: S102 - only field names
    names["__init__"].__qualname__ = f"{cls.__qualname__}.__init__"
    return names["__init__"]


def _comparison_methods(cls: Any, *, is_frozen: bool) -> _Methods:
    own = fields(cls)
    compared = _tuple_getter([item.name for item in own if item.compare])
    hashed = _tuple_getter([item.name for item in own if item.hash or (item.hash is None and item.compare)])

    def equals(self: object, other: object) -> object:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return compared(self) == compared(other)

    def hash_of(self: object) -> int:
        return hash(hashed(self))

    return {"__eq__": equals, "__hash__": hash_of if is_frozen else None}


def _tuple_getter(names: Sequence[str]) -> Callable[[object], object]:
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: tuple(getattr(value, name) for name in names)


@recursive_repr()
def _represent(self: Any) -> str:
    shown = [f"{item.name}={getattr(self, item.name)!r}" for item in fields(self) if item.repr]
    return f"{type(self).__qualname__}({', '.join(shown)})"


def _refuse_change(self: object, name: str, value: object = None) -> None:
    raise FrozenInstanceError(f"cannot change the field {name!r}")


def _restore(self: object, state: Any) -> None:
    """Let `copy` and `pickle` fill a frozen value. With slots, the state is a pair of dictionaries."""
    for values in state if isinstance(state, tuple) else (state,):
        for name, value in (values or {}).items():
            object.__setattr__(self, name, value)


if TYPE_CHECKING:
    from dataclasses import dataclass
else:
    dataclass = _define
