"""A host in place of a cluster directory: what an argument means, and what a change then requires."""

import re
import shlex
from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Node, Ssh
from corotui.diagnosis.doctor.examine import Examination
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import remember_cluster, similar_directory
from corotui.errors import NodeUnreachableError
from corotui.ssh.prompts import NonInteractive
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.unsaved import UnsavedWorkflow
from tests.support.command_line import CommandLine
from tests.support.discovery import answering, fake_network, nodelist_conf
from tests.support.fake_dependencies import use
from tests.support.states import facts

CONF = nodelist_conf(("node1", "10.77.0.1"), ("node2", "10.77.0.2"))
STOPPED = Finding(
    Severity.ERROR, "daemon-stopped", "x", node="node2", remedies=(Remedy("start", "node2", ("x",)),), basis=SEEN
)
DOWN = ("down", "stauts", "dbb")
"""Names that resolve, as with a DNS wildcard, but refuse the connection."""


@pytest.fixture(autouse=True)
def seeds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[Node]:
    """The seeds that were queried. The working directory is empty, and the doctor finds one fault."""
    queried = []

    async def query(seed: Node, _: object) -> NodeFacts:
        queried.append(seed)
        if seed.host in DOWN:
            raise NodeUnreachableError("refused", node=seed.name, stage="connect")
        return facts("node1", conf=CONF)

    async def examine(*_: object, **__: object) -> Examination:
        return Examination((STOPPED,))

    async def no_connection(_: object, name: str) -> None:
        raise NodeUnreachableError("no login", node=name, stage="authenticate")

    fake_network(monkeypatch, query, names=dict.fromkeys(("node1", "web", "db", *DOWN), "192.0.2.1"))
    use(examine=examine)
    monkeypatch.setattr("corotui.ssh.connections.Connections.shell", no_connection)
    monkeypatch.setattr("corotui.directory.hosts.CONF_PATH", str(tmp_path / "corosync.conf"))
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")
    return queried


def written(tmp_path: Path) -> list[str]:
    return [str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()]


def suggested_adoption(text: str) -> list[str]:
    """Return the arguments of the `corotui adopt` command in a message."""
    (line,) = re.findall(r"`corotui (adopt [^`]*)`", text)
    return shlex.split(line)


@pytest.mark.parametrize("command", ["status", "doctor", "why", "review", "watch --for 0.1", "report -o ../out.json"])
def test_read_only_command_takes_a_host_and_writes_nothing(
    command: str, run: CommandLine, seeds: list[Node], tmp_path: Path
) -> None:
    code = {"doctor": 1, "report": 0}.get(command.split()[0], 3)
    run(*command.split(), "admin@node1:2222", "--sudo", "--key", "id", code=code)
    assert seeds == [Node("node1", "node1", Ssh("admin", 2222, sudo=True, key=str(tmp_path / "here/id")))]
    assert set(written(tmp_path)) <= {"out.json"}


@pytest.mark.parametrize("word", ["node1", "root@node1"])
def test_directory_takes_precedence_over_a_host(word: str, run: CommandLine, seeds: list[Node]) -> None:
    Path(word).mkdir()
    assert run.json("status", word, code=2)["error"] == "FileError"
    Directory.create(word, "db", [Node("a", "a")])
    assert [node["name"] for node in run.json("status", word, code=3)["nodes"]] == ["a"]
    assert seeds == []


def test_known_cluster_takes_precedence_over_a_host(run: CommandLine, seeds: list[Node], tmp_path: Path) -> None:
    remember_cluster(Directory.create(tmp_path / "elsewhere/prod", "web").path)
    assert "elsewhere/prod" in run("status", "web", code=2).err
    assert seeds == []


@pytest.mark.parametrize("word", ["nothing", "./node1", "node1/", "clusters/db", "7", "."])
def test_word_that_leads_nowhere_is_a_missing_directory(word: str, run: CommandLine, seeds: list[Node]) -> None:
    assert run.json("doctor", word, code=2)["error"] == "FileError"
    assert seeds == []


def test_unreachable_host_is_a_usage_error_only_if_it_looks_mistyped(
    run: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.cli.console.has_terminal", lambda: True)
    Directory.create("db", "db")
    assert "`corotui status`" in run("stauts", code=2).err
    assert run.json("status", "dbb", "--accept-new-host-keys", code=2)["error"] == "FileError"
    assert run.json("status", "down", code=3)["stage"] == "connect"
    run("down", code=3)


@pytest.mark.parametrize("command", [["status"], ["doctor"], []])
def test_mistyped_directory_is_reported_before_any_ssh_attempt(
    command: list[str], run: CommandLine, seeds: list[Node], tmp_path: Path
) -> None:
    remember_cluster(Directory.create(tmp_path / "elsewhere/webs", "shop").path)
    message = run(*command, "web", code=2).err
    assert "elsewhere/webs" in message
    assert seeds == []
    (spelling,) = re.findall(r"ssh://\w+", message)
    run("status", spelling, code=3)
    assert [seed.host for seed in seeds] == ["web"]


def test_similar_directory_beside_the_mistyped_one_is_preferred(tmp_path: Path) -> None:
    for parent in ("a", "b", "c"):
        remember_cluster(Directory.create(tmp_path / parent / "webs", "shop").path)
    assert similar_directory(str(tmp_path / "b/web")) == str(tmp_path / "b/webs")


@pytest.mark.parametrize(
    ("ssh_config", "known_host", "node", "options", "is_host"),
    [
        ("Host web\n User admin", "", "a", "", True),
        ("Host web\n HostName 192.0.2.7", "", "a", "", True),
        ("", "web", "a", "", True),
        ("", "", "web", "", True),
        ("", "", "a", "--sudo", True),
        ("", "", "a", "--accept-new-host-keys", True),
        ("Host *\n User admin\n ProxyCommand false", "other", "a", "", False),
    ],
)
def test_host_that_resembles_a_directory_works_if_it_is_known(
    run: CommandLine,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    ssh_config: str,
    known_host: str,
    node: str,
    options: str,
    is_host: bool,
) -> None:
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
    (tmp_path / "known").write_text(f"{known_host} {key}\n" if known_host else "")
    (tmp_path / "config").write_text(f"UserKnownHostsFile {tmp_path}/known\n{ssh_config}\n")
    seed_facts = answering(facts("node1", conf=CONF))
    fake_network(monkeypatch, seed_facts, names={"web": "192.0.2.1"}, ssh_config=str(tmp_path / "config"))
    Directory.create("webs", "shop", [Node(node, node)])
    run("status", "web", *options.split(), code=3 if is_host else 2)


@pytest.mark.parametrize(("conf", "is_node"), [(CONF, True), (nodelist_conf(("node1", "127.0.0.1")), False)])
def test_no_argument_uses_the_local_cluster_only_on_a_node(
    conf: str, is_node: bool, run: CommandLine, seeds: list[Node], tmp_path: Path
) -> None:
    (tmp_path / "corosync.conf").write_text(conf)
    run("doctor", code=1 if is_node else 2)
    assert [seed.local for seed in seeds] == [True] * is_node


@pytest.mark.parametrize(("is_local", "optional"), [(True, ("node2",)), (False, ())])
async def test_ssh_to_peers_is_optional_only_on_a_node_without_a_directory(
    is_local: bool, optional: tuple[str, ...], tmp_path: Path
) -> None:
    workflow = UnsavedWorkflow(Node("node1", "node1", local=is_local), prompter=NonInteractive())
    await workflow.discover()
    assert workflow.ring.expected_ring.ssh_optional == optional
    workflow.save(tmp_path / "saved")
    assert workflow.ring.expected_ring.ssh_optional == ()
    await workflow.close()


def test_current_directory_takes_precedence_over_the_local_cluster(
    run: CommandLine, seeds: list[Node], tmp_path: Path
) -> None:
    (tmp_path / "corosync.conf").write_text(CONF)
    assert suggested_adoption(run("restart", code=2).err)[-1] == "localhost"
    Directory.create(".", "db", [Node("a", "a")])
    run("status", code=3)
    assert seeds == []


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("apply root@node1", 2),
        ("plan node1", 2),
        ("restart root@node1", 2),
        ("stop root@node1 node2 --yes", 2),
        ("restore root@node1", 2),
        ("member remove root@node1 node2", 2),
        ("key rotate root@node1", 2),
        ("history root@node1", 2),
        ("watch root@node1 --record", 2),
        ("doctor root@node1 --fix daemon-stopped", 4),
        ("doctor root@node1 --fix daemon-stopped --yes", 4),
    ],
)
def test_change_with_a_host_prints_a_working_command_that_saves_the_cluster(
    line: str, code: int, run: CommandLine, tmp_path: Path
) -> None:
    words = suggested_adoption(run(*line.split(), code=code).err)
    assert written(tmp_path) == []
    run(*words)
    assert [node.name for node in Directory.open(words[1]).read_cluster().nodes] == ["node1", "node2"]
    assert words[1] != "./node1", "the directory would hide the host"


@pytest.mark.parametrize(("command", "code"), [("restart", 2), ("apply", 2), ("doctor --fix daemon-stopped", 4)])
def test_command_that_saves_the_cluster_keeps_the_login_options(command: str, code: int, run: CommandLine) -> None:
    key = "/home/administrator/keys/production/my key"
    words = suggested_adoption(run(*command.split(), "admin@node1", "--sudo", "--key", key, code=code).err)
    assert words[2:] == ["admin@node1", "--sudo", f"--key={key}"]


@pytest.mark.parametrize("command", ["status", "apply", "restart"])
def test_password_in_a_host_is_not_repeated(command: str, run: CommandLine) -> None:
    assert "sesame" not in run(command, "root:sesame@node1", code=2).err


@pytest.mark.parametrize("answer", ["y", "n"])
def test_fix_offers_to_save_the_cluster(answer: str, run: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    answers = [answer, "n"]

    async def prompt(*_: object) -> str:
        return answers.pop(0)

    for module in ("host", "prompts"):
        monkeypatch.setattr(f"corotui.cli.{module}.has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.prompts.prompt_text", prompt)
    Path("db").write_text("another file")
    run("doctor", "node1", "--fix", "daemon-stopped", code=4)
    assert answers == ([] if answer == "y" else ["n"]), "the plan is offered only after saving"
    assert Path("db-2/cluster.toml").exists() is (answer == "y")


def test_login_option_with_a_directory_is_refused_with_the_command_that_sets_it(run: CommandLine) -> None:
    Directory.create("db", "db", [Node("a", "a")])
    (line,) = re.findall(r"`corotui ([^`]*)`", run("status", "db", "--sudo", code=2).err)
    assert run.json(*shlex.split(line), code=3)["failed"] == ["a"]
    assert Directory.open("db").read_cluster().nodes[0].ssh.sudo


@pytest.mark.parametrize(("command", "reads_files"), [("doctor", True), ("why", True), ("status", False)])
def test_command_without_any_cluster_suggests_a_host_and_files(
    command: str, reads_files: bool, run: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    printed = run(command, code=2).err
    assert "root@node1" in printed
    assert ("--from" in printed) == reads_files
