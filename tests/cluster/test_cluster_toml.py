"""Parsing of cluster.toml, and one-line errors with the file, line and key."""

from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.model import Cluster, Install, InstallMethod, Node, Ssh
from corotui.errors import FileError

COMPLETE = b"""\
# the database cluster
[cluster]
name = "db"

[ssh]                      # defaults
user = "ec2-user"
sudo = true
jump = "bastion"
key = "keys/id"

[[node]]
name = "a"
host = "10.0.0.11"

[[node]]
name = "b"
host = "b.example.com"
user = "root"
port = 2222
sudo = false
jump = ""
key = "/etc/keys/b"

[[node]]
name = "c"
local = true

[install]
method = "source"
version = "3.1.7"
build_node = "b"
"""


def error_line(data: bytes | str) -> str:
    """Parse an invalid file and return its error, which must be one line."""
    raw = data.encode() if isinstance(data, str) else data
    with pytest.raises(FileError) as caught:
        parse_cluster(raw, "db/cluster.toml")
    line = str(caught.value)
    assert "\n" not in line
    return line


def test_cluster_toml_with_all_settings_is_parsed() -> None:
    defaults = Ssh(user="ec2-user", sudo=True, jump="bastion", key="db/keys/id")
    assert parse_cluster(COMPLETE, "db/cluster.toml") == Cluster(
        "db",
        (
            Node("a", "10.0.0.11", defaults),
            Node("b", "b.example.com", Ssh(user="root", port=2222, sudo=False, jump=None, key="/etc/keys/b")),
            Node("c", "localhost", defaults, local=True),
        ),
        Install(InstallMethod.SOURCE, "3.1.7", "b"),
        defaults,
    )


def test_cluster_toml_without_nodes_is_valid() -> None:
    assert parse_cluster(b'cluster.name = "db"', "cluster.toml") == Cluster("db")


def test_tilde_in_the_ssh_key_path_is_expanded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/eva")
    data = b'cluster.name = "db"\n[ssh]\nkey = "~/.ssh/ring"'
    assert parse_cluster(data, "db/cluster.toml").ssh.key == "/home/eva/.ssh/ring"


def test_byte_order_mark_is_accepted() -> None:
    assert parse_cluster(b"\xef\xbb\xbf" + COMPLETE, "x").name == "db"


NODE = '[cluster]\nname = "db"\n\n[[node]]\nname = "a"\nhost = "h"\n'


@pytest.mark.parametrize(
    ("text", "start", "word"),
    [
        ("", "db/cluster.toml:1: cluster.name: ", "missing"),
        ("# x\n\n[cluster]\n", "db/cluster.toml:3: cluster.name: ", "missing"),
        (NODE + "[[node]]\nname = 'x'\n", "db/cluster.toml:7: node.host: ", "missing"),
        (NODE + "prot = 22\n", "db/cluster.toml:7: node.prot: ", "did you mean port?"),
        (NODE + "[shh]\n", "db/cluster.toml:7: shh: ", "did you mean ssh?"),
        (NODE + "[install]\nmethod = 'sorce'\n", "db/cluster.toml:8: install.method: ", "did you mean source?"),
        ("[cluster]\nname = 5", "db/cluster.toml:2: cluster.name: ", "string, not an integer"),
        (NODE + "port = true", "db/cluster.toml:7: node.port: ", "integer, not true or false"),
        (NODE + "port = 65536", "db/cluster.toml:7: node.port: ", "1 to 65535"),
        (NODE + "user = 2020-01-01", "db/cluster.toml:7: node.user: ", "not a date"),
        (NODE + '[[node]]\nname = "a"\nhost = "i"\n', "db/cluster.toml:8: node.name: ", "'a'"),
        (NODE + '[[node]]\nname = "b"\nhost = "H"\n', "db/cluster.toml:9: node.host: ", "node a"),
        (NODE + '[[node]]\nname = "b c"\nhost = "i"\n', "db/cluster.toml:8: node.name: ", "letters, digits"),
        (NODE + '[[node]]\nname = "b"\nhost = "-oProxyCommand=id"', "db/cluster.toml:9: node.host: ", "host name"),
        (NODE + '[[node]]\nname = "b"\nhost = "eva@i"', "db/cluster.toml:9: node.host: ", "user = "),
        (NODE + '[[node]]\nname = "b"\nhost = "i:22"', "db/cluster.toml:9: node.host: ", "port = "),
        (NODE + 'user = "-l"', "db/cluster.toml:7: node.user: ", "login name"),
        (NODE + 'key = "a\\u0000b"', "db/cluster.toml:7: node.key: ", "control characters"),
        (NODE + 'jump = "a,-b"', "db/cluster.toml:7: node.jump: ", "'-b'"),
        (NODE + 'jump = "a:0"', "db/cluster.toml:7: node.jump: ", "port"),
        (NODE + '[install]\nbuild_node = "aa"', "db/cluster.toml:8: install.build_node: ", "did you mean a?"),
        (NODE + '[install]\nversion = "newest"', "db/cluster.toml:8: install.version: ", "3.1.7"),
        ('cluster = "db"', "db/cluster.toml:1: cluster: ", "[cluster]"),
        ('[cluster]\nname = "db"\n[node]\nname = "a"', "db/cluster.toml:3: node: ", "[[node]]"),
        ('cluster.name = "db"\nnode = [\n  {name = "a", host = "h"},\n  "b",\n]', "db/cluster.toml:4: node: ", "table"),
        ("[cluster]\nname = ", "db/cluster.toml:2: ", "TOML"),
        ('[cluster]\nname = "a"\nname = "b"', "db/cluster.toml:3: ", "TOML"),
    ],
)
def test_error_for_an_invalid_cluster_toml_includes_the_path_line_and_setting(text: str, start: str, word: str) -> None:
    line = error_line(text)
    assert line.startswith(start)
    assert word in line


def test_invalid_utf8_reports_line_and_byte() -> None:
    line = error_line(b'[cluster]\n# caf\xe9\nname = "db"')
    assert line.startswith("db/cluster.toml:2: ")
    assert "0xe9" in line


def test_toml_key_with_control_characters_is_reported_unescaped_in_a_one_line_error() -> None:
    assert "\x1b]0;x" in error_line('[cluster]\nname = "db"\n"\\u001b]0;x\\u0007" = 1')


@pytest.mark.parametrize(
    ("host", "port"),
    [("10.0.0.1", 22), ("fe80::1%eth0", 22), ("::1", 2222), ("node-1.example.com", 1), ("my_alias", 65535)],
)
def test_valid_hosts_are_accepted(host: str, port: int) -> None:
    data = f'cluster.name = "db"\n[[node]]\nname = "a"\nhost = "{host}"\nport = {port}'
    node = parse_cluster(data.encode(), "x").node("a")
    assert (node.host, node.ssh.port) == (host, port)


def test_nodes_can_share_a_host_with_different_ports() -> None:
    ports = "".join(f'[[node]]\nname = "n{port}"\nhost = "nat"\nport = {port}\n' for port in (2201, 2202))
    assert len(parse_cluster(b'cluster.name = "db"\n' + ports.encode(), "x").nodes) == 2


def test_ssh_key_path_is_resolved_relative_to_cluster_toml(tmp_path: Path) -> None:
    data = b'cluster.name = "db"\nssh.key = "id"'
    assert parse_cluster(data, str(tmp_path / "cluster.toml")).ssh.key == str(tmp_path / "id")
    assert parse_cluster(data, "cluster.toml").ssh.key == "id"


_LINES = st.sampled_from(
    [*COMPLETE.decode().splitlines(), "[[node]]", "[ssh]", "name = {}", "x = [[[", "a.b.c = 1", '"""']
)


def outcome(data: bytes) -> Cluster | FileError:
    try:
        return parse_cluster(data, "cluster.toml")
    except FileError as error:
        return error


@given(st.one_of(st.binary(max_size=200), st.lists(_LINES, max_size=12).map(lambda lines: "\n".join(lines).encode())))
@example(b"[" * 3000)
@example(b'[cluster]\nname = "\\ud800"')
def test_arbitrary_bytes_parse_or_give_a_one_line_error(data: bytes) -> None:
    result = outcome(data)
    if isinstance(result, Cluster):
        assert result.name
        return
    assert str(result).startswith("cluster.toml:")
    assert "\n" not in str(result)
    assert result.line is not None
    assert 1 <= result.line <= data.count(b"\n") + 1


@given(st.integers(0, 200), st.binary(min_size=1, max_size=3))
def test_corrupted_cluster_toml_either_parses_or_gives_an_error_with_a_line_number(place: int, noise: bytes) -> None:
    place *= len(COMPLETE) // 200
    result = outcome(COMPLETE[:place] + noise + COMPLETE[place + 1 :])
    assert isinstance(result, Cluster) or result.line


def test_mirror_and_custom_archives_are_parsed() -> None:
    text = f"""
[cluster]
name = "db"
[install]
method = "source"
mirror = "http://10.0.0.1/archives"
[[install.archive]]
url = "corosync-1.4.2.tar.gz"
sha256 = "{"AB" * 32}"
"""
    install = parse_cluster(text.encode(), "cluster.toml").install
    assert install.mirror == "http://10.0.0.1/archives"
    assert [(a.url, a.sha256) for a in install.archives] == [("corosync-1.4.2.tar.gz", "ab" * 32)]


@pytest.mark.parametrize(
    ("lines", "key", "line"),
    [
        ('archive = "x"', "install.archive", 4),
        ('[[install.archive]]\nurl = "a"', "install.archive.sha256", 4),
        ('[[install.archive]]\nurl = "a"\nsha256 = "zz"', "install.archive.sha256", 6),
        ('[[install.archive]]\nurl = "a"\nsum = "zz"', "install.archive.sum", 6),
    ],
)
def test_error_for_an_invalid_archive_setting_includes_its_name_and_line(lines: str, key: str, line: int) -> None:
    with pytest.raises(FileError) as error:
        parse_cluster(f'[cluster]\nname = "db"\n[install]\n{lines}\n'.encode(), "cluster.toml")
    assert (error.value.key, error.value.line) == (key, line)


@pytest.mark.parametrize(
    ("settings", "key"),
    [
        ('probe = "db"', "probe"),
        ('ready = " "', "ready"),
        ('ready = "PGPASSWORD=hunter22 psql"', "ready"),
        ('probe = "db:1"\nprobe_command = "true"', "probe_command"),
        ('probe_health = "yes"', "probe_health"),
        ('[[service]]\nname = "db"', "name"),
    ],
)
def test_invalid_check_of_a_service_is_located_without_its_password(settings: str, key: str) -> None:
    with pytest.raises(FileError) as caught:
        parse_cluster(f'[cluster]\nname = "c"\n[[service]]\nname = "db"\n{settings}\n'.encode(), "cluster.toml")
    assert caught.value.key == f"service.{key}"
    assert "hunter22" not in str(caught.value)


@pytest.mark.parametrize(("value", "is_monitored"), [("always", True), ("confirmed", True), ("never", False)])
def test_only_probe_health_never_changes_a_service(value: str, is_monitored: bool) -> None:
    text = '[cluster]\nname = "c"\n[[service]]\nname = "db"\nprobe = "db:1"\n'
    (default,) = parse_cluster(text.encode(), "cluster.toml").services
    (service,) = parse_cluster(f'{text}probe_health = "{value}"\n'.encode(), "cluster.toml").services
    assert (service == default, service.is_probe_monitored) == (is_monitored, is_monitored)
