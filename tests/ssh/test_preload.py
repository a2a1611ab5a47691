"""The import of asyncssh starts no program, and finds the same optional libraries."""

import subprocess
import sys

REPORT = """
import sys
started = []
sys.addaudithook(lambda event, arguments: started.append(arguments[0]) if event == "subprocess.Popen" else None)
{load}
from asyncssh.kex import get_kex_algs
from asyncssh.mac import get_mac_algs
print(len(started), get_kex_algs(), get_mac_algs())
"""


def after(load: str) -> tuple[int, str]:
    printed = subprocess.check_output([sys.executable, "-c", REPORT.format(load=load)], text=True, timeout=60)
    programs, _, algorithms = printed.partition(" ")
    return int(programs), algorithms


def test_import_starts_no_program_and_keeps_all_algorithms() -> None:
    _, usual = after("import asyncssh")
    assert after("from corotui.ssh.preload import import_connect; import_connect()") == (0, usual)
