"""The results that the simulation keeps between runs."""

import sqlite3
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.simulation import memory


@pytest.mark.parametrize(("code", "is_rebuilt", "runs"), [(0, False, 1), (0, True, 2), (1, False, 2), (-9, False, 2)])
def test_only_a_success_with_the_same_image_is_kept(monkeypatch, code: int, is_rebuilt: bool, runs: int) -> None:
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE results (key BLOB PRIMARY KEY, value BLOB)")
    monkeypatch.setattr(memory, "_database", lambda _: database)
    usr = Mock()
    image = Mock(__truediv__=lambda *_: usr)
    program = Mock(return_value=SimpleNamespace(code=code), __name__="program")
    for build in (1, 2 if is_rebuilt else 1):
        usr.stat.return_value.st_ctime_ns = build
        assert memory.remembered(lambda _: image)(program)("word").code == code
    database.close()
    assert program.call_count == runs
