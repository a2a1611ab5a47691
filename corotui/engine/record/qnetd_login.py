"""Reads from the journal how corotui has logged in to a qnetd host."""

from corotui.cluster.dataclass_json import decode
from corotui.cluster.model import Ssh
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunSubject

_MAX_RUNS = 20  # the changes of the quorum device that are searched for a login


def recorded_login(directory: Directory, host: str) -> Ssh | None:
    """Return the SSH settings with which a quorum device on `host` was last added, or None if there are none."""
    if not (directory.state_dir / "state.db").exists():
        return None
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        plans = [run.plan for run in journal.runs(_MAX_RUNS)]
    return next((decode(Ssh, plan["ssh"]) for plan in plans if plan.get("host") == host and plan.get("ssh")), None)
