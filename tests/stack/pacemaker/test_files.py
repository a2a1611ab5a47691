"""Finding a CIB in the files that users pass, and the errors for unusable input. No tool is needed."""

import codecs
import random
import re
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cli import exit_codes
from corotui.errors import FileError, WorkError
from corotui.stack.pacemaker.cib_patterns import matches_pattern
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.files import CibFile, find_cib
from corotui.stack.pacemaker.offline import load_cluster
from tests.support.archives import archive
from tests.support.cibs import cib, edited, pairs, primitive, without
from tests.support.command_line import CommandLine, run
from tests.support.damaged_status import REVERSIBLE
from tests.support.fake_shell import FakeShell, Reply

__all__ = ["run"]

CIB = cib(primitive("db"))


@pytest.mark.parametrize(
    "data",
    [
        codecs.BOM_UTF8 + CIB.encode(),
        codecs.BOM_UTF16_LE + f'<?xml version="1.0" encoding="UTF-16"?>\r\n{CIB}'.encode("utf-16-le"),
        codecs.BOM_UTF16_BE + CIB.encode("utf-16-be"),
        f"root@node1:~# cibadmin --query\n{CIB}\nroot@node1:~# ".encode(),
        f"<!-- <cib> of last week </cib> -->{CIB}".encode(),
        CIB[CIB.index("<configuration>") : CIB.index("<status>")].encode(),
        f"Our `<cib>`, from <cib ...> to </cib>, with its <configuration>:\n{CIB}".encode(),
        (CIB + "<!--" * 100_000).encode(),
    ],
    ids=["bom", "utf-16-le", "utf-16-be", "prompt", "comment", "configuration-only", "ticket", "open-comments"],
)
def test_cib_is_found_however_it_was_saved(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "saved.txt"
    path.write_bytes(data)
    assert list(find_cib([str(path)]).cib.config.agents) == ["db"]


def test_newest_cib_with_a_status_is_chosen_from_an_archive(tmp_path: Path) -> None:
    files = {
        "report/node1/cib.xml": edited(CIB, ".", epoch=4),
        "report/node2/cib.xml": edited(CIB, ".", epoch=5),
        "report/node3/cib.xml": edited(without(CIB, "status"), ".", epoch=6),
        "report/node4/cib.xml": CIB[:200],
    }
    path = tmp_path / "report.tar.xz"
    path.write_bytes(archive(files))
    assert find_cib([str(path)]).name == f"{path}:report/node2/cib.xml"


@pytest.mark.parametrize(
    "text",
    [CIB[:-40], CIB.replace("</resources>", ""), "<domain><name>vm</name></domain>", "totem {\n}\n", ""],
    ids=["truncated", "malformed", "other-xml", "text", "empty"],
)
def test_file_without_a_complete_cib_is_a_file_error(tmp_path: Path, text: str, run: CommandLine) -> None:
    path = tmp_path / "cib.xml"
    path.write_text(text)
    for command in ("review", "doctor"):
        assert run.json(command, "--from", path, code=exit_codes.USAGE)["file"] == str(path)


async def test_missing_tools_error_lists_the_packages() -> None:
    shell = FakeShell(lambda _: Reply(b"", exit_code=1))
    with pytest.raises(WorkError) as caught:
        await load_cluster(shell, CibFile("cib.xml", CibCopy(CIB.encode())))
    assert {"pacemaker-cli-utils", "pacemaker-cli"} <= set(caught.value.next_step.split())


def test_cib_with_any_name_is_found_in_an_archive_unless_it_has_the_usual_file(tmp_path: Path) -> None:
    files = {"app.xml": "<configuration><a></configuration>", "shop.xml": edited(CIB, ".", epoch=9)}
    path = tmp_path / "report.tar.xz"
    path.write_bytes(archive(files))
    assert find_cib([str(path)]).name == f"{path}:shop.xml"
    path.write_bytes(archive(files | {"cib.xml": CIB}))
    assert find_cib([str(path)]).name == f"{path}:cib.xml"


@pytest.mark.parametrize("damaged", ['id="<hidden>"', 'id=3D"db"', 'i d="db"'])
def test_error_for_a_damaged_cib_has_the_line_of_the_file(tmp_path: Path, damaged: str) -> None:
    path = tmp_path / "mail.txt"
    path.write_text("Hello,\n<!-- two\nlines -->" + CIB.replace('id="db"', f"\n{damaged}"))
    with pytest.raises(FileError) as caught:
        find_cib([str(path)])
    assert caught.value.line == 4


@pytest.mark.parametrize(
    "damages", [["wrapped", "quoted"], ["folded"], ["quoted-printable"], ["timestamps", "wrapped"], ["pdsh", "crlf"]]
)
def test_cib_from_a_mail_or_a_terminal_is_restored(tmp_path: Path, damages: list[str]) -> None:
    root = ET.fromstring(CIB)
    ET.indent(root)
    text = ET.tostring(root, encoding="unicode").replace('id="db"', "id=\u201cdb\u201d")
    for name in damages:
        text = REVERSIBLE[name](text, random.Random(1))
    (tmp_path / "mail.txt").write_text(text)
    assert find_cib([str(tmp_path / "mail.txt")]).cib.config == CibCopy(CIB.encode()).config


@pytest.mark.parametrize(("start", "end", "count"), [("<a>", "</a>", 100), ("<a/>", "", 1_000_000)])
def test_error_for_an_oversized_cib_has_the_limit(tmp_path: Path, start: str, end: str, count: int) -> None:
    (tmp_path / "cib.xml").write_text(CIB.replace("<constraints>", f"<constraints>{start * count}{end * count}"))
    with pytest.raises(FileError, match=f"limit of {count:,} "):
        find_cib([str(tmp_path)])


def test_rule_that_refers_to_itself_is_undecided() -> None:
    rule = '<rule id="loop" score="1">' + '<rule id-ref="loop"/>' * 50 + "</rule>"
    location = '<rsc_location id="l" rsc="db"><rule id-ref="loop"/></rsc_location>'
    text = cib(primitive("db"), location, option_sets=pairs("cluster_property_set", {"stonith-enabled": 0}, rule))
    assert CibCopy(text.encode()).config.undecided_options == ("stonith-enabled",)


@pytest.mark.parametrize("pattern", ["(b+)+x", "(b|bb)*x", ".*" * 30 + "x", "((b?){999}){99999999}x"])
def test_pattern_that_makes_python_backtrack_is_matched(pattern: str) -> None:
    assert (matches_pattern(pattern, "b" * 60), matches_pattern(pattern, "b" * 60 + "x")) == (False, True)


PATTERNS = st.recursive(
    st.sampled_from(["a", "b", ".", "[^a]", r"\.", "^", "$", "|"]),
    lambda part: st.builds("{}({}){}".format, part, part, st.sampled_from(["", "*", "+", "?", "{2}", "{1,2}", "{2,}"])),
    max_leaves=6,
)


@given(PATTERNS, st.text("ab.", max_size=5))
def test_pattern_matches_what_python_matches(pattern: str, name: str) -> None:
    for whole in (pattern, f"^({pattern})$"):
        assert matches_pattern(whole, name) == bool(re.search(whole, name))
