"""zypper's informational exit codes in the command of `reboot --run`. The acceptance series runs the real zypper."""

import subprocess

import pytest

from corotui.changes.reboot.job import job_script


@pytest.mark.parametrize(
    ("line", "codes", "exit_code", "calls"),
    [
        ("zypper -n patch", "102", 0, "zypper touch"),
        ("set -e; zypper -n patch && echo next", "103 102", 0, "zypper zypper touch next"),
        ("zypper -n patch", "103 103 103", 103, "zypper zypper zypper"),
        ("zypper -n patch && echo next", "107", 107, "zypper"),
        ("zypper needs-rebooting", "102", 102, "zypper"),
        ("zypper -n patch; test $? = 102", "102", 0, "zypper"),
        ("zypper -n patch; exit 102", "0", 102, "zypper"),
    ],
)
def test_only_informational_codes_of_zypper_count_as_success(tmp_path, line, codes, exit_code, calls):
    (tmp_path / "codes").write_text(codes)
    programs = {"zypper": "read code rest <codes; echo $rest >codes; exit $code", "touch": ""}
    for name, body in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\necho {name}\n{body}\n")
        (tmp_path / name).chmod(0o755)
    words = ["/bin/sh", "-c", job_script(line)]
    done = subprocess.run(words, cwd=tmp_path, env={"PATH": str(tmp_path)}, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.split()) == (exit_code, calls.split())
