"""Run corotui's changes against the guests, and observe which guests are reset."""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from corotui.ssh.commands import CommandShell
from corotui.ssh.shell import CommandResult
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.package_repository import offline_offer
from tests.support.vms.clusters import TOKEN, Setup, form_cluster, wait_until_recovered, write_cluster_directory
from tests.support.vms.guests import SLOWDOWN, Guest, ResetWatch, run_on_all, wait_until
from tests.support.vms.replay import DIRECTORY, REFUSED, Recording, query_name, read_files, recorded_replies

_COMMAND_LIMIT = 3600.0


@dataclass(frozen=True, slots=True)
class Lab:
    """A running cluster and its corotui directory."""

    guests: Sequence[Guest]
    setup: Setup
    directory: Path

    @classmethod
    def form(cls, guests: Sequence[Guest], setup: Setup, directory: Path) -> Lab:
        return cls(guests, setup, write_cluster_directory(form_cluster(guests, setup), directory))

    def running_members(self) -> list[Guest]:
        """Return the guests that run Pacemaker."""
        return [guest for guest in self.guests if guest.attempt("pidof pacemakerd").returncode == 0]

    def wait_for_late_resets(self) -> None:
        """Wait for as long as corosync needs to notice a loss, and SBD or a fence device needs to react."""
        time.sleep(SLOWDOWN * (3 * TOKEN / 1000 + 2 * self.setup.watchdog))


@dataclass(frozen=True, slots=True)
class Action:
    """A corotui command and what it must do."""

    name: str
    line: str
    """The command line, without --yes and --json."""
    resets: tuple[str, ...] = ()
    """The guests whose reset the plan must announce."""
    is_refused: bool = False
    prepare: Callable[[Lab], object] | None = None
    force: Callable[[Lab], object] | None = None
    """Makes a refused change without corotui, to show that the refusal was justified."""


def observe(lab: Lab, action: Action) -> tuple[Recording, str]:
    """Run an action, and wait for its resets or until Pacemaker is idle. Return a recording and the output."""
    watch = ResetWatch(lab.guests)
    if action.prepare:
        action.prepare(lab)
    words = action.line.split()
    files = read_files(lab.directory)
    with recorded_replies() as replies:
        line = [word.replace(DIRECTORY, str(lab.directory)) for word in words]
        done = run_corotui(lab.guests, *line, "--yes", "--json")
    is_changed = done.returncode != REFUSED
    if not is_changed and action.force:
        action.force(lab)
        is_changed = True
    if is_changed and action.resets:
        wait_until(lambda: set(action.resets) <= set(watch.resets()), f"resets of {action.resets}")
    elif is_changed:
        wait_until_recovered(lab.running_members(), lab.setup)
    resets = sorted(watch.resets())
    observed = resets if is_changed or resets else None
    return Recording(words, files, replies, done.returncode, observed), done.stdout + done.stderr


def run_corotui(guests: Sequence[Guest], *words: str | Path) -> subprocess.CompletedProcess[str]:
    """Run a command with a slow clock, which extends its timeouts. It can reach each guest by name."""
    # The qnetd host must have the same name for SSH and for the nodes.
    folder = guests[0].folder / "bin"
    folder.mkdir(exist_ok=True)
    hosts = [f"Host {guest.name}\nHostName 127.0.0.1\nPort {guest.port}\nUser root\n" for guest in guests]
    (folder / "config").write_text("".join(hosts))
    (folder / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder / "config"} "$@"\n')
    (folder / "ssh").chmod(0o755)
    monotonic = time.monotonic
    with pytest.MonkeyPatch.context() as changes:
        changes.setattr(time, "monotonic", lambda: monotonic() / (2 * SLOWDOWN))
        changes.setenv("PATH", str(folder), prepend=":")
        return corotui(*words, timeout=_COMMAND_LIMIT)


def set_token(milliseconds: int) -> Callable[[Lab], None]:
    def edit(lab: Lab) -> None:
        done = corotui("conf", "set", lab.directory, "totem.token", str(milliseconds))
        assert done.returncode == 0, done.stderr

    return edit


def offer_upgrade(lab: Lab) -> None:
    run_on_all(lab.guests[: lab.setup.nodes], offline_offer("3.1.9-99"))


def kill_apply(lab: Lab) -> None:
    """Leave a change unfinished: kill `apply` when the first node has the new file."""
    set_token(TOKEN + 2000)(lab)
    real_run = CommandShell.run

    async def run(shell: CommandShell, command: str, **options: Any) -> CommandResult:
        result = await real_run(shell, command, **options)
        if query_name(command) == "sh commit":
            os.kill(os.getpid(), signal.SIGKILL)
        return result

    # `corotui` reports any SIGKILL as a timeout.
    with patch.object(CommandShell, "run", run), pytest.raises(subprocess.TimeoutExpired):
        run_corotui(lab.guests, "apply", lab.directory, "--yes")


def add_device_manually(lab: Lab) -> None:
    """Add a quorum device to corosync.conf and reload. SBD reacts to the setting, so no qnetd is needed."""
    members = lab.guests[: lab.setup.nodes]
    device = (
        f"device {{\\nmodel: net\\nvotes: 1\\nnet {{\\nhost: {lab.guests[-1].address}\\nalgorithm: ffsplit\\n}}\\n}}"
    )
    for guest in members:
        guest.run(f"sed -i '/provider:/a {device}' /etc/corosync/corosync.conf")
    members[0].run("corosync-cfgtool -R")
