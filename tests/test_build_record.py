"""Which test runs may record that the source builds have passed."""

import pytest

from tests.support.build_record import runs_all_builds


@pytest.mark.parametrize(
    "more", ["--collect-only", "--co", "-k rpm", "-qkrpm", "--help", "--lf", "tests/x.py", "--all"]
)
def test_partial_run_is_not_recorded(more: str) -> None:
    assert not runs_all_builds(["--builds", *more.split()])
    assert not runs_all_builds(["--builds"], more)


def test_complete_run_of_builds_is_recorded() -> None:
    assert runs_all_builds(["--builds", "-q", "-n", "2"])
    assert not runs_all_builds([])
