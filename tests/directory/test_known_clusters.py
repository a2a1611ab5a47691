"""Discovery of the user's cluster directories."""

from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.directory.known_clusters import describe_missing, known_clusters, remember_cluster
from corotui.errors import FileError


@pytest.fixture(autouse=True)
def state_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state"


def make(path: Path) -> Path:
    return Directory.create(path, path.name).path


def test_opened_cluster_is_listed_with_clusters_in_sibling_directories(tmp_path: Path) -> None:
    opened, sibling = make(tmp_path / "clusters/web"), make(tmp_path / "clusters/db")
    here = tmp_path / "elsewhere"
    here.mkdir()
    assert known_clusters(here) == ()
    remember_cluster(opened)
    remember_cluster(opened)
    assert known_clusters(here) == (sibling, opened)


def test_hint_for_a_missing_directory_lists_clusters_with_that_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert "`corotui new web`" in describe_missing("web")
    created = Directory.create(tmp_path / "clusters/prod", "web").path
    remember_cluster(created)
    assert f"`corotui {created}`" in describe_missing("web")
    with pytest.raises(FileError, match=r"`corotui .*prod`"):
        Directory.open("web")
    other = Directory.create(tmp_path / "others/the second", "web").path
    remember_cluster(other)
    assert f"`corotui {created}` and `corotui '{other}'`" in describe_missing("web")
    assert "`corotui new 'my web'`" in describe_missing("my web")


def test_clusters_are_listed_if_the_working_directory_was_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    created = make(tmp_path / "clusters/web")
    remember_cluster(created)
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    assert known_clusters(Path()) == (created,)
    with pytest.raises(FileError, match="`corotui new /missing`"):
        Directory.open("/missing")


def test_working_directory_and_its_subdirectories_are_searched(tmp_path: Path) -> None:
    created = make(tmp_path / "db")
    assert known_clusters(tmp_path) == known_clusters(created) == (created,)


def test_deleted_cluster_is_not_listed(tmp_path: Path) -> None:
    created = make(tmp_path / "a/db")
    remember_cluster(created)
    (created / "cluster.toml").unlink()
    assert known_clusters(tmp_path) == ()


def test_unwritable_state_directory_is_ignored(tmp_path: Path, state_home: Path) -> None:
    state_home.write_text("a file where the folder should be")
    remember_cluster(make(tmp_path / "db"))
    assert known_clusters(tmp_path / "db") == (tmp_path / "db",)
