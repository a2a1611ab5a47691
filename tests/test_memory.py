"""The release of memory in a process that keeps running."""

import weakref

from corotui.memory import line_cache, release_memory


class Parsed:
    pass


def test_line_cache_keeps_a_result_until_memory_is_released():
    parse = line_cache(lambda line: Parsed())
    result = weakref.ref(parse("a line"))
    assert parse("a line") is result()

    release_memory()

    assert result() is None
