"""Typed locations, and archives in cluster.toml."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.errors import UsageError
from corotui.setup.source.releases import own_release
from corotui.setup.source.settings import parse_location, with_archive

OLD = f'url = "/a/corosync-1.4.2.tar.gz"\nsha256 = "{"a" * 64}"\n'


@pytest.mark.parametrize(
    "text",
    [
        "/dev/null",
        "/",
        "~no-such-user/x",
        "a\0b",
        "x" * 300,
        "http://[",
        "http:///x",
        "ssh://a/x",
        "http://me:hush@a/x",
    ],
    ids=range(9),
)
def test_unusable_location_is_rejected(text: str) -> None:
    with pytest.raises(UsageError) as error:
        parse_location(text, is_directory=False)
    assert "hush" not in str(error.value)


@pytest.mark.parametrize(
    "table",
    [
        "",
        "[install]\n",
        "[install]\narchive = []\n",
        f"[install]\n[[install.archive]]\n{OLD}",
        f"[[install.archive]]\n{OLD}",
    ],
    ids=range(5),
)
@pytest.mark.parametrize("is_last", [False, True])
def test_archives_and_mirror_are_written_and_removed(tmp_path: Path, table: str, is_last: bool) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    node = '[[node]]\nname = "a"  # mine\nhost = "a"\n'
    directory.cluster_toml.write_text('[cluster]\nname = "db"\n' + (node + table if is_last else table + node))
    cluster = directory.read_cluster()
    first = with_archive(replace(cluster.install, mirror="/m"), own_release("/b/corosync-1.4.2.tar.gz", "b" * 64))
    second = with_archive(first, own_release("/b/corosync-2.4.6.tar.gz", "c" * 64))
    assert (len(first.archives), len(second.archives), second.version) == (1, 2, "2.4.6")
    for install in (first, second, first, replace(first, archives=(), mirror="")):
        directory.write_cluster(replace(cluster, install=install))
        assert directory.read_cluster() == replace(cluster, install=install)
    assert node in directory.cluster_toml.read_text()
