"""Finding a CIB in the files that users pass, and the errors for unusable input. No tool is needed."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.errors import WorkError
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.files import CibFile, find_cib, starts_like_cib
from corotui.pacemaker.offline import load_cluster
from tests.support.archives import archive
from tests.support.cibs import cib, edited, primitive, without
from tests.support.command_line import CommandLine, run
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
    ],
    ids=["bom", "utf-16-le", "utf-16-be", "prompt", "comment", "configuration-only"],
)
def test_cib_is_found_however_it_was_saved(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "saved.txt"
    path.write_bytes(data)
    assert starts_like_cib(data[:4096])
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
