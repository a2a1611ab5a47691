"""Assertions shared by the tests of several packages."""

from collections.abc import Callable, Iterator


def assert_never_raises(
    function: Callable[..., object],
    *arguments: object,
    allowed: type[Exception] | tuple[type[Exception], ...] = (),
    **options: object,
) -> None:
    """Fail if the call raises an exception other than `allowed`. If the call returns an iterator, exhaust it."""
    try:
        result = function(*arguments, **options)
        if isinstance(result, Iterator):
            list(result)
    except allowed:
        return
    except Exception as error:  # any other error fails the test, with its arguments
        name = getattr(function, "__qualname__", repr(function))
        raise AssertionError(f"{name} raised {error!r} for {arguments!r}") from error
