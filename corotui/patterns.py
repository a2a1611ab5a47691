"""Regular expressions that are compiled on their first use. A command uses few of those that it imports."""

import re
from typing import TYPE_CHECKING, Any

__all__ = ["regex"]


class DeferredPattern:
    """Has the methods of `re.Pattern`, but cannot be passed to the functions of `re`."""

    def __init__(self, pattern: Any, flags: int = 0) -> None:
        self.pattern = pattern
        self._flags = flags

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        value = getattr(re.compile(self.pattern, self._flags), name)
        setattr(self, name, value)  # later accesses do not come here
        return value


if TYPE_CHECKING:
    from re import compile as regex
else:
    regex = DeferredPattern
