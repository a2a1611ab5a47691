"""Compare predictions with the daemon in the practice image. `tests/bench/fuzz_conf.py` runs longer comparisons."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from corotui.conf.document import parse
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import Version
from corotui.practice.image import Image, ensure_image
from tests.support.conf_examples import conf, node
from tests.support.conf_samples import HOST

pytestmark = pytest.mark.nodes


@pytest.fixture(scope="session", params=[("bookworm", "3.1.7"), ("trixie", "3.1.9")], ids=["bookworm", "trixie"])
def compared(possible: None, request: pytest.FixtureRequest) -> dict[str, Any]:
    """The fuzzer's comparison of corotui and corosync on 600 generated files and a few real starts."""
    release, corosync = request.param
    image = str(ensure_image(Image.INSTALLED, release))
    command = [sys.executable, "-m", "tests.bench.fuzz_conf", "--root", image, "--corosync", corosync, "--seed", "2026"]
    command += ["--files", "600", "--starts", "4", "--corpus", "tests/fixtures/conf/verdicts.jsonl"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=True)
    found: dict[str, Any] = json.loads(done.stdout)
    return found


def test_checker_predicts_result_of_corosync_config_test(compared: dict[str, Any]) -> None:
    assert compared["files"] == 600
    assert len(compared["disagreements"]) <= 3, compared["disagreements"]


def test_checker_predicts_whether_corosync_starts(compared: dict[str, Any]) -> None:
    assert compared["start_disagreements"] == []


def test_checker_predicts_which_files_crash_corosync(possible: None, tmp_path: Path) -> None:
    settings = [
        *(f"window_size: {size}" for size in (16367, 16368, 20000)),
        *(f"netmtu: {size}" for size in (7, 10, 90, 1500, 2097243)),
        "window_size: 8193\nmax_messages: 9000",
        "send_join: 536870912",
        "threads: -1",
        "rrp_problem_count_timeout: -1",
        "interface {\nknet_transport: udp\ninner {\n}\n}",
    ]
    files = [conf(totem, nodes=(node(1),)) for totem in settings]
    files.append(conf(nodes=("node {\nnodeid: 4\n}", node(1))))
    files.append(conf(nodes=(node(1),), rest="uidgid {\nuid: 4294967295\n}"))
    files.append(conf(nodes=(node(1),), rest="logging {\nlogger_subsys {\nsubsys: CPG\ndebug: off\ninner {\n}\n}\n}"))
    predicted = {}
    for number, data in enumerate(files):
        path = tmp_path / f"{number}.conf"
        path.write_bytes(data)
        predicted[str(path)] = predict_verdict(parse(data), release=Version(3, 1, 9), host=HOST).start
    image = str(ensure_image(Image.INSTALLED, "trixie"))
    command = [sys.executable, "-m", "tests.bench.fuzz_conf", "--root", image, "--corosync", "3.1.9", "--files", "0"]
    done = subprocess.run([*command, "--start", *predicted], capture_output=True, text=True, timeout=600, check=True)
    assert json.loads(done.stdout)["started"] == predicted
