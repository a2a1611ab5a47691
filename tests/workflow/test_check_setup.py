"""Saving and approving the check of a service."""

import shutil

import pytest

from corotui.cluster.cluster_toml import parse_cluster
from corotui.directory.approvals import approve, is_approved
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import user_state_folder
from corotui.errors import FileError, UsageError
from corotui.workflow.service_checks import require_readable

HEAD = '# Our shop\n[cluster]\nname   = "db"  # aligned\n'
TABLE = '\n[[service]]\nname = "web"  # the front\nprobe = "h:80"\n\n# Versions\n[install]\nmethod = "present"\n'


def directory_with(text: str, tmp_path) -> Directory:
    (tmp_path / "cluster.toml").write_text(text)
    return Directory.open(tmp_path)


@pytest.mark.parametrize("text", [HEAD, HEAD + TABLE, 'service = [{ name = "web" }]\n' + HEAD])
@pytest.mark.parametrize("service", ["web", "db"])
def test_saved_check_is_read_back_and_the_other_lines_survive(text: str, service: str, tmp_path) -> None:
    directory = directory_with(text, tmp_path)
    for check in ("first", "psql -c \"SELECT 'a\\b'\""):
        directory.write_check(service, check)
        assert {item.name: item.check for item in directory.read_cluster().services}[service] == check
    lines = iter(directory.cluster_toml.read_text().splitlines())
    assert all(line in lines for line in text.splitlines() if "{" not in line)


def test_removal_restores_an_existing_table(tmp_path) -> None:
    directory = directory_with(HEAD + TABLE, tmp_path)
    directory.write_check("web", "true")
    directory.write_check("web", "")
    assert directory.cluster_toml.read_text() == HEAD + TABLE


@pytest.mark.parametrize(
    "check",
    ["", "a\\nb", "x" * 801, "mysql -pHunter2", "http://u:Hunter2@h/", "http://", "http://h:x/", "http://h/ Hunter2"],
)
def test_invalid_check_is_rejected_without_being_quoted(check: str) -> None:
    with pytest.raises(FileError) as raised:
        parse_cluster(f'{HEAD}[[service]]\nname = "web"\ncheck = "{check}"\n'.encode(), "cluster.toml")
    assert raised.value.key == "service.check"
    assert "Hunter2" not in str(raised.value)


def test_approval_holds_for_one_directory_service_and_text(tmp_path) -> None:
    own = tmp_path / "own"
    own.mkdir()
    assert not is_approved(own, "web", "true")
    approve(own, "web", "true")
    assert is_approved(own, "web", "true")
    assert not list(own.iterdir())
    assert not is_approved(shutil.copytree(own, tmp_path / "copy"), "web", "true")
    assert not is_approved(own, "db", "true")
    assert not is_approved(own, "web", "true ")
    approve(own, "web", "false")
    assert not is_approved(own, "web", "true")


def test_approval_that_other_users_can_write_does_not_count(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    approve(tmp_path, "web", "true")
    (record,) = (user_state_folder() / "approved-checks").iterdir()
    record.chmod(0o666)
    assert not is_approved(tmp_path, "web", "true")


def test_check_with_a_part_that_redaction_would_hide_cannot_be_approved() -> None:
    require_readable("cache", "set -a; . /root/check.env; redis-cli -e SET corotui:check 1")
    with pytest.raises(UsageError):
        require_readable("web", f"echo {'0123456789abcdef' * 16}")
