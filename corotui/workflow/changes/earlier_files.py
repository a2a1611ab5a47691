"""Back up cluster.toml and corosync.conf in the cluster directory for as long as a rollout can be rolled back.

The files may contain the authkey, so the backup is a file with mode 0600 and is not stored in state.db.
"""

import hashlib
import json
from pathlib import Path

from corotui.directory.directory import Directory
from corotui.directory.files import make_folder, read_file, read_optional, write_atomic
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal

Files = tuple[bytes, bytes | None]
"""The contents of cluster.toml and corosync.conf. The second item is None if corosync.conf does not exist."""


def read_files(directory: Directory) -> Files:
    """Return the current contents of cluster.toml and corosync.conf."""
    return read_file(directory.cluster_toml), directory.read_conf()


def replace_files(directory: Directory, files: Files) -> None:
    """Write cluster.toml and corosync.conf before a rollout, and back up the previous files until `settle` runs.

    Does nothing while a rollout is unfinished, because no other rollout can start then.
    """
    with Journal(directory) as journal:
        if journal.unfinished_run() is not None:
            return
    kept = [None if data is None else data.decode("latin-1") for data in read_files(directory)]
    make_folder(_path(directory).parent, mode=0o700)
    write_atomic(_path(directory), json.dumps({"files": kept, "written": _digests(files)}).encode(), mode=0o600)
    write_files(directory, files)


def settle(directory: Directory) -> str:
    """Restore cluster.toml and corosync.conf unless the new versions were rolled out. Return a message or "".

    Does nothing while a rollout is unfinished or starting; `recover` calls this function again. Files that were edited
    in the meantime are not restored.
    """
    data = read_optional(_path(directory))
    if data is None or directory.is_locked:
        return ""
    now = read_files(directory)
    saved = json.loads(data)
    with Journal(directory) as journal:
        if journal.unfinished_run() is not None:
            return ""
        generations = GenerationStore(directory, journal)
        # Only the new file can add those nodes again.
        is_rolled_out = generations.is_newest(now[1]) or generations.has_nodes_out
        cluster_toml, conf = saved["files"]
        earlier_conf = generations.rolled_back_form(None if conf is None else conf.encode("latin-1"))
    earlier = cluster_toml.encode("latin-1"), earlier_conf
    message = ""
    if now != earlier and not is_rolled_out:
        digests = zip(_digests(now), _digests(earlier), saved["written"], strict=True)
        is_untouched = all(present in (old, written) for present, old, written in digests)
        if is_untouched:
            write_files(directory, earlier)
            message = "Restored the directory's cluster.toml and corosync.conf to their state before the change."
        else:
            message = (
                "The directory's cluster.toml and corosync.conf were not restored, because at least one of them "
                "was edited after the change began. Run `corotui plan` to see how they differ from the nodes."
            )
    _path(directory).unlink()
    return message


def write_files(directory: Directory, files: Files) -> None:
    """Write corosync.conf and then cluster.toml.

    The order matters, because a plan would refuse a new node that is listed only in cluster.toml.
    """
    directory.put_conf(files[1])
    write_atomic(directory.cluster_toml, files[0])


def _path(directory: Directory) -> Path:
    return directory.state_dir / "edits" / "before.json"


def _digests(files: Files) -> list[str]:
    return ["" if data is None else hashlib.sha256(data).hexdigest() for data in files]
