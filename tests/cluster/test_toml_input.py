"""Limits and error messages shared by all TOML files that an operator writes."""

import os
import tomllib
from pathlib import Path

import pytest

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.toml_input import MAX_TOML_SIZE, parse_toml
from corotui.directory.directory import Directory
from corotui.directory.files import read_toml
from corotui.errors import CorotuiError, FileError


def refusal(text: str) -> FileError:
    with pytest.raises(FileError) as caught:
        parse_toml(text.encode(), "settings.toml")
    assert caught.value.path == "settings.toml"
    return caught.value


def test_byte_order_mark_is_accepted() -> None:
    assert parse_toml(b"\xef\xbb\xbfa = 1\r\n", "x") == {"a": 1}


def test_no_break_space_is_reported_with_its_line() -> None:
    error = refusal("a = 1\nb\u00a0= 2\n")
    assert error.line == 2
    assert "no-break space" in error.what


@pytest.mark.parametrize(
    "statement",
    ["a = " + "[" * 5000 + "]" * 5000, "a = " + "{b = " * 5000, "a." * 5000 + "a = 1", "[" + '"a".' * 5000 + "a]"],
    ids=["arrays", "inline tables", "dotted key", "table header"],
)
def test_deep_nesting_is_refused_with_its_line(statement: str) -> None:
    error = refusal(f"first = 1\n{statement}\n")
    assert error.line == 2
    assert "nested" in error.what


@pytest.mark.parametrize("form", ['"\\"{}"', "'{}'", '"""\n"{}""""', "'''\n'{}''''", "1 # {}"])
def test_brackets_in_toml_strings_and_comments_do_not_count_toward_the_nesting_limit(form: str) -> None:
    text = "a = " + form.format("[{." * 100) + "\nb = [" + "[1.5], " * 100 + "]\n"
    assert parse_toml(text.encode(), "x") == tomllib.loads(text)


def test_toml_file_at_the_size_limit_is_accepted_and_a_larger_one_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "cluster.toml"
    path.write_bytes(b"#" * MAX_TOML_SIZE)
    assert read_toml(path) == {}
    path.write_bytes(b"#" * (MAX_TOML_SIZE + 1))
    with pytest.raises(FileError, match="1 MiB"):
        read_toml(path)
    with pytest.raises(FileError, match="1 MiB"):
        Directory.open(tmp_path)


@pytest.mark.parametrize("check_owner", [True, False])
def test_endless_file_and_named_pipe_are_refused(tmp_path: Path, check_owner: bool) -> None:
    (tmp_path / "endless").symlink_to("/dev/zero")
    os.mkfifo(tmp_path / "pipe")
    for name in ("endless", "pipe"):
        with pytest.raises(CorotuiError):
            read_toml(tmp_path / name, check_owner=check_owner)
    assert read_toml(tmp_path / "missing", check_owner=check_owner) is None


def test_cluster_toml_with_15000_nodes_is_refused() -> None:
    nodes = "".join(f'[[node]]\nname = "n{number}"\nhost = "h{number}"\n' for number in range(15_000))
    with pytest.raises(FileError, match="384") as caught:
        parse_cluster(f'cluster.name = "db"\n{nodes}'.encode(), "cluster.toml")
    assert caught.value.key == "node"
