"""Tests that keys and passwords appear only in the files that are meant to hold them."""

import subprocess
from itertools import chain
from pathlib import Path

import pytest

from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.secrets.exercise import run_command, run_console
from tests.support.secrets.ground import Search, node_files, operator_files, plant
from tests.support.secrets.watcher import ProcessWatcher

pytestmark = [pytest.mark.nodes, pytest.mark.slow]


def test_secrets_placed_in_inputs_do_not_leak(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    ground = plant(practice_factory(bare=False, password_sudo=True), tmp_path)
    found = Search(ground)
    with ProcessWatcher() as watcher:
        for directory in (str(ground.with_file), str(ground.with_inline_key)):
            report = ("report", "-o", f"{directory}.html")  # the report is searched with the other files
            for words in (("apply", "--yes", "-v"), ("doctor", "--json"), report):
                found.add(" ".join(words), run_command(ground, words[0], directory, *words[1:]))
        for screen, data in run_console(ground, str(ground.with_inline_key)):
            found.add(screen, data)
    found.add("command lines and environments", watcher.seen)
    for where, data in chain(operator_files(ground), node_files(ground)):
        found.add(where, data)
    assert found.hits == []
    in_place = {(hit.secret, hit.where.rpartition("/")[2]) for hit in found.expected}
    assert {("authkey", "authkey"), ("inline key", "corosync.conf"), ("inline key", "0002.conf")} <= in_place


def test_process_watcher_finds_secret_in_environment() -> None:
    with ProcessWatcher() as watcher:
        subprocess.run(["sleep", "0.3"], env={"PLANTED": "a word of some length"}, check=True)
    assert b"PLANTED=a word of some length" in watcher.seen
