"""Recorded output of the corosync 3.2 development branch and of 3.1.9 for files that older releases accept."""

import re
from dataclasses import replace
from pathlib import Path

from corotui.conf.version import Version, parse_version
from corotui.stack.facts import machine

FOLDER = Path("tests/fixtures/next")
BUILDS = ("3.1.9", "next-default", "next-unencrypted")


def configurations() -> dict[str, bytes]:
    """Return the recorded configuration files by name."""
    text, _, old = (FOLDER / "configurations.txt").read_text().partition("== v14-udpu-secauth-off")
    heads, _, rest = text.partition("All of these have the same nodelist, quorum and logging:\n")
    found = re.split(r"^== (.*)\n", heads, flags=re.MULTILINE)[1:]
    confs = {name: f"{head}{rest}" for name, head in zip(found[::2], found[1::2], strict=True)}
    confs["v14-udpu-secauth-off"] = old.partition("\n")[2]
    confs["v14-udpu-secauth-on"] = confs["v14-udpu-secauth-off"].replace("secauth: off", "secauth: on")
    return {name: conf.encode() for name, conf in confs.items()}


def build(name: str) -> Version:
    """Return the version and the features of a build, parsed from its `corosync -v` output."""
    text = (FOLDER / f"version.{name}.txt").read_text()
    return replace(parse_version(machine.corosync_version(text)[0]), features=machine.corosync_features(text))


def tests_of(name: str) -> dict[tuple[str, bool], tuple[int, str]]:
    """Return the exit code and output of `corosync -t`, keyed by file name and by whether an authkey existed."""
    text = (FOLDER / f"config-test.{name}.txt").read_text()
    runs = re.findall(r"# ([\w-]+)(, no \S+)?\n([^$]*\n)?exit code (\d+)", text)
    return {(conf, not keyless): (int(code), output) for conf, keyless, output, code in runs}
