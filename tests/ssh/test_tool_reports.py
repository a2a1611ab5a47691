"""A tool that fails inside a query is reported, whatever the script does with its exit code."""

import os

import pytest

from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import FailureKind, Topic, describe_gaps
from corotui.cluster.model import Node
from corotui.cluster.reading import Absent, Unread
from corotui.errors import WorkError
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import FramedScript, RemoteScript, read_section, read_text, required_text
from corotui.ssh.tool_reports import basics_check

BEHAVIORS = {
    FailureKind.FAILED: "echo 'probe: no access' >&2; exit 1",
    FailureKind.SILENT: "exit 0",
    FailureKind.TIMED_OUT: "exec sleep 20",
}


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def write(name, body):
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    return write


def local():
    return LocalShell(Node("node1", "node1"), uses_sudo=False)


async def run(body, **options):
    with noting_gaps(GapLog()) as log:
        sections = await FramedScript(body, "test", Topic.FIREWALL, **options).run(local())
    return sections, log.gaps


@pytest.mark.parametrize("kind", [*BEHAVIORS, FailureKind.MISSING])
async def test_failure_in_a_pipeline_makes_only_its_section_unread(install, kind):
    if kind in BEHAVIORS:
        install("probe", BEHAVIORS[kind])
    sections, gaps = await run("rules() { answer_of 1 probe | cat; true; }\nsection rules rules\nsection next echo 1\n")
    assert isinstance(read_text(sections, "rules"), Unread)
    assert isinstance(read_section(sections, "rules", str), Unread)
    assert read_text(sections, "next") == "1"
    [gap] = gaps
    assert (gap.node, gap.topic, gap.failure.tool, gap.failure.kind) == ("node1", Topic.FIREWALL, "probe", kind)
    assert gap.failure.error == ("no access" if kind is FailureKind.FAILED else "")


async def test_tool_that_is_killed_before_its_limit_has_failed_and_is_not_hung(install):
    install("probe", "sleep 600 &\nkill -s KILL $$")
    sections, [gap] = await run("rules() { limit 600 probe | cat; }\nsection rules rules\n")
    assert not sections["rules"].timed_out
    assert (gap.failure.kind, gap.failure.exit_code) == (FailureKind.FAILED, 137)
    assert "SIGKILL" in gap.failure.error


@pytest.mark.slow  # needs busybox
async def test_timeout_of_busybox_also_ends_the_children_of_a_tool(install, tmp_path):
    (tmp_path / "timeout").symlink_to("/bin/busybox")
    install("probe", "sleep 600\necho late")
    sections, [gap] = await run("rules() { limit 1 probe | cat; }\nsection rules rules\nsection next echo 1\n")
    assert (gap.failure.tool, gap.failure.kind) == ("probe", FailureKind.TIMED_OUT)
    assert read_text(sections, "next") == "1"


@pytest.mark.parametrize(("codes", "body"), [("3", "exit 3"), ("any", "exit 9"), ("127", None)])
async def test_accepted_exit_code_is_an_answer(install, codes, body):
    if body:
        install("probe", body)
    sections, gaps = await run(f"section rules accepting {codes} limit 5 probe\n")
    assert read_section(sections, "rules", str) == Absent()
    assert not gaps


@pytest.mark.parametrize("kind", [*BEHAVIORS, FailureKind.MISSING])
async def test_tool_that_may_print_nothing_is_unread_if_it_prints_no_help_either(install, kind):
    if kind in BEHAVIORS:
        install("probe", BEHAVIORS[kind])
    _, gaps = await run('section clients accepting "any 124" output_of -h 1 probe\n')
    assert [(gap.failure.tool, gap.failure.kind) for gap in gaps] == [("probe", kind)]


@pytest.mark.parametrize("code", [0, 1])
async def test_no_output_of_a_tool_that_prints_its_help_is_an_answer(install, code):
    install("probe", f'[ "$1" != -h ] || echo usage; exit {code}')
    sections, gaps = await run("section clients accepting any output_of -h 1 probe\n")
    assert (read_text(sections, "clients"), sections["clients"].exit_code, gaps) == ("", code, ())


@pytest.mark.parametrize(("content", "text"), [("{}", "{}"), ("", ""), (None, "")])
async def test_missing_or_empty_file_of_proxmox_is_an_answer(tmp_path, content, text):
    if content is not None:
        (tmp_path / "status").write_text(content)
    sections, gaps = await run(f"section file pve_file 5 {tmp_path}/status\n")
    assert (read_text(sections, "file"), gaps) == (text, ())


@pytest.mark.parametrize("checks_basics", [True, False])
@pytest.mark.parametrize("kind", [FailureKind.FAILED, FailureKind.SILENT])
async def test_file_of_proxmox_is_unread_if_cat_is_broken(install, tmp_path, kind, checks_basics):
    (tmp_path / "status").write_text("{}")
    install("cat", BEHAVIORS[kind])
    sections, gaps = await run(f"section file pve_file 5 {tmp_path}/status\n", checks_basics=checks_basics)
    assert isinstance(read_text(sections, "file"), Unread)
    assert [(gap.failure.tool, gap.failure.kind) for gap in gaps] == [("cat", kind)]


async def test_required_answer_of_a_failed_tool_is_an_error(install):
    install("probe", BEHAVIORS[FailureKind.SILENT])
    result = await RemoteScript("answer_of 5 probe | cat\n").query(local(), Topic.PACKAGES)
    with pytest.raises(WorkError):
        result.required()


async def test_crash_of_a_tool_is_never_accepted(install):
    install("probe", "kill -SEGV $$")
    _, [gap] = await run("section clients accepting any output_of -h 5 probe\n")
    assert (gap.failure.tool, gap.failure.kind) == ("probe", FailureKind.FAILED)


async def test_accepted_code_does_not_outlast_its_call(install):
    install("probe", "exit 3")
    sections, _ = await run("section first accepting 3 limit 5 probe\nsection second limit 5 probe\n")
    assert [bool(section.failures) for section in sections.values()] == [False, True]


@pytest.mark.parametrize("kind", [FailureKind.FAILED, FailureKind.SILENT])
async def test_broken_filter_makes_the_sections_that_call_it_unread(install, kind):
    install("sed", BEHAVIORS[kind])
    body = "names() { echo a | sed s/a/b/ | cat; }\nsection names names\nsection other echo 1\n"
    sections, gaps = await run(body, topics={"names": Topic.NAMES})
    assert [(gap.topic, gap.failure.tool, gap.failure.kind) for gap in gaps] == [(Topic.NAMES, "sed", kind)]
    assert read_text(sections, "other") == "1"
    with pytest.raises(WorkError):
        required_text(sections, "names", "node1")


def test_basics_check_finds_each_form_of_call():
    check = basics_check(
        "x=$(cut -c 1)\n! grep a || { LC_ALL=C sed p; }\nf() { g | tac; }\necho head\nfor a; do ls; done\n"
    )
    assert [call.split()[0] for call in check.split("'")[1::2]] == ["cut", "grep", "ls", "sed", "tac"]


async def test_sections_after_the_scripts_timeout_are_gaps():
    body = "section first echo 1\nsleep 20\nsection clock echo 2\n"
    sections, gaps = await run(body, topics={"clock": Topic.CLOCK}, seconds=1.5)
    assert read_text(sections, "first") == "1"
    assert isinstance(read_text(sections, "clock"), Unread)
    assert Topic.CLOCK in {gap.topic for gap in gaps}


async def test_section_that_the_script_skips_is_empty():
    sections, gaps = await run("section first echo 1\n", topics={"clock": Topic.CLOCK})
    assert read_text(sections, "clock") == ""
    assert not gaps


async def test_error_line_has_no_password(install):
    install("probe", "echo 'login with password=Example999 failed' >&2; exit 1")
    _, gaps = await run("section rules limit 5 probe\n")
    assert "Example999" not in "".join(describe_gaps(gaps, with_errors=True))


async def test_later_answer_closes_the_gap(install):
    script = RemoteScript("limit 5 probe\n", name="probe")
    with noting_gaps(GapLog()) as log:
        install("probe", BEHAVIORS[FailureKind.FAILED])
        result = await script.query(local(), Topic.LOGS)
        assert log.gaps == result.gaps != ()
        assert result.output.stderr == b"probe: no access\n"
        install("probe", "echo fine")
        await script.query(local(), Topic.LOGS)
    assert not log.gaps
