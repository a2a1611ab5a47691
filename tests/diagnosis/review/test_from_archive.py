"""`review --from` uses the corosync.conf and the settings of SBD beside a CIB."""

from pathlib import Path

import pytest

from corotui.cluster.events import ignore_event
from corotui.diagnosis.review.from_file import review_file
from corotui.diagnosis.review.model import Review
from corotui.stack.pacemaker.files import find_cib
from corotui.stack.pacemaker.offline import load_cluster, local_shell
from tests.support.cibs import Tools, cib, device, edited, monitored, primitive
from tests.support.pacemaker_tools import path_with_tools, require_images

pytestmark = pytest.mark.root

SBD = 'SBD_DEVICE="/dev/sdc"\nTimeout (watchdog) : 60\nTimeout (msgwait)  : 120\n'


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tools:
    require_images()
    monkeypatch.setenv("PATH", path_with_tools("2.1"))
    return Tools("2.1", tmp_path)


def conf(token: int = 3000, *, two_node: int = 1) -> str:
    nodes = "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in (1, 2))
    quorum = f"quorum {{\nprovider: corosync_votequorum\ntwo_node: {two_node}\n}}\n"
    return f"totem {{\nversion: 2\ncluster_name: db\ntoken: {token}\n}}\nnodelist {{\n{nodes}}}\n{quorum}"


def running(tools: Tools, nodes: int = 2, **options: object) -> str:
    return tools.started(monitored(cib(primitive("db"), nodes=nodes, **options)))


async def review(tools: Tools, *texts: str) -> Review:
    (tools.folder / "ha.txt").write_text("#==[ Command ]==#\n".join(texts))
    file = find_cib([str(tools.folder / "ha.txt")])
    return await review_file(local_shell(), await load_cluster(local_shell(), file), ignore_event)


def codes(result: Review) -> set[str]:
    return {finding.code for finding in result.findings}


async def test_fencing_waits_for_the_token_and_the_message_of_sbd(tools: Tools) -> None:
    result = await review(tools, conf(30000), SBD, running(tools, devices=device("disk", "external/sbd")))
    assert {fencing.earliest for outcome in result.outcomes for fencing in outcome.fencing} == {30 + 36 + 120}


async def test_settings_file_of_an_unused_sbd_is_ignored(tools: Tools) -> None:
    assert not any(
        code.startswith("sbd-") for code in codes(await review(tools, conf(), "SBD_OPTS=\n", running(tools)))
    )


async def test_node_that_only_the_cib_lists_has_no_vote(tools: Tools) -> None:
    result = await review(tools, conf(), running(tools, 3, offline="node3"))
    assert [outcome.failure.keeps_quorum for outcome in result.outcomes] == [True, True]
    assert "already-degraded" not in codes(result)


async def test_watchdog_fencing_does_not_work_with_two_node(tools: Tools) -> None:
    text = running(tools, devices="", options={"have-watchdog": "true", "stonith-watchdog-timeout": "4s"})
    assert {code for code in codes(await review(tools, conf(), text)) if code.startswith("sbd-")} == {"sbd-two-node"}


async def test_fence_agent_of_a_cloud_selects_its_timeouts(tools: Tools) -> None:
    result = await review(tools, conf(), running(tools, devices=device("aws", "fence_aws")))
    assert {"conf-token-cloud", "fencing-timeout-short"} <= codes(result)


async def test_device_with_a_fixed_port_covers_only_that_node(tools: Tools) -> None:
    result = await review(tools, running(tools, devices=device("gce", "fence_gce", {"port": "node1"})))
    assert [finding.node for finding in result.findings if finding.code == "node-unfenceable"] == ["node2"]


async def test_newer_minor_schema_is_read_with_a_note(tools: Tools) -> None:
    text = running(tools)
    newer = await review(tools, edited(text, ".", **{"validate-with": "pacemaker-3.10"}))
    known = await review(tools, text)
    assert (newer.outcomes, len(newer.limits)) == (known.outcomes, len(known.limits) + 1)
