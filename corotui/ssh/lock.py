"""Locks on the nodes of a cluster, so that only one operator changes them at a time.

A lock is an `flock` on a file in /run/corotui, which only root can access. It is held by a process on one ssh channel,
and the kernel releases it when that process exits for any reason. The process exits when its stdin closes (corotui
exited, or sshd detected a lost connection), or after LEASE seconds without a heartbeat. The lease is needed because
sshd does not detect a network failure on an idle connection (ClientAliveInterval is 0 by default, sshd_config(5)).

The process also reads and writes the node's record of unfinished changes, so that only the lock holder can change it.

The process logs when it takes and releases the lock, so that `corotui why` can name the operator of a step.
"""

import asyncio
import secrets
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.directory.lock import LockHolder
from corotui.errors import CommandError, CorotuiError, LockedError, WorkError
from corotui.ssh.fanout import Shells, on_each, wait_for_event
from corotui.ssh.shell import LineSession, Shell

LEASE = 20
"""Seconds without a heartbeat after which the node releases its lock."""
BUSY_WAIT_SECONDS = 1
"""Seconds to wait for a busy lock before giving up. A killed lock holder can exit in this time."""

HEARTBEAT_SECONDS = 2.0
"""Seconds between heartbeats."""
HELD_FOR = 15.0
"""Seconds after a confirmed heartbeat during which the lock is considered held. This is less than LEASE, so that a
holder that cannot reach the node stops before the node releases the lock.
"""
_CLOCK: int = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that keeps running during suspend. CLOCK_MONOTONIC stops during suspend on Linux, but not on macOS."""

RECORD_FOLDER = "/var/lib/corotui-changes"
"""The folder with the record (monitor/changes/record.py), and with the progress of each change in it."""
_SAVE_PATIENCE = 1.0
"""Seconds for which a change waits for the slower nodes, once one node has stored the record."""

_FOLDER = "dir=/run/corotui; [ -d /run ] || dir=/var/run/corotui"

_HOLD = f"""\
umask 077
{_FOLDER}
[ -d "$dir" ] || mkdir -m 700 "$dir" 2>/dev/null
if [ -L "$dir" ] || [ ! -d "$dir" ] || [ ! -O "$dir" ]; then
  [ "$(id -u)" = 0 ] || {{ echo "unprivileged $(id -un)"; exit 1; }}
  echo "error $dir is not a directory owned by root"
  exit 1
fi
chmod 700 "$dir" || exit 1
command -v flock >/dev/null 2>&1 || {{ echo "error flock is missing; install util-linux"; exit 1; }}
id=
for file in /etc/machine-id /var/lib/dbus/machine-id; do
  [ -n "$id" ] || [ ! -r "$file" ] || read -r id <"$file"
done
read -r name </proc/sys/kernel/hostname
echo "node $id $name"
held= last=
announce() (exec 9>&- >/dev/null 2>&1; logger -t corotui "corotui change: $1, user $operator$2" &)
save() {{
  [ "$1" = "$last" ] && return
  last=$1
  printf '%s\\n' "$1" > "$dir/holder.new" && mv -f "$dir/holder.new" "$dir/holder"
}}
records={RECORD_FOLDER}
store() {{
  [ -n "$held" ] || return
  [ -d "$records" ] || mkdir -p "$records" || return
  [ ! -L "$records" ] && [ -O "$records" ] || return
  printf '%s\\n' "$2" >"$records/new" && mv -f "$records/new" "$records/$1" || return
  (exec 9>&- >/dev/null; dd if=/dev/null of="$records/$1" conv=nocreat,notrunc,fsync &)
}} 2>/dev/null
while IFS= read -r -t {LEASE} line && [ -n "$line" ]; do
  case $line in
  "take "*)
    exec 9>> "$dir/lock" || exit 1
    if ! flock -w {BUSY_WAIT_SECONDS} 9; then
      holder=$(head -n 1 "$dir/holder" 2>/dev/null)
      printf 'busy %s\\n' "${{holder#* }}"
      exit 0
    fi
    held=yes
    operator=${{line#*'"operator": "'}}
    operator=${{operator%%'"'*}}
    announce begin ' (its steps follow)'
    record=
    [ ! -f "$records/record" ] || read -r -n 8000 record <"$records/record"
    if save "${{line#* }}"; then printf 'held %s\\n' "$record"; else echo "error cannot write $dir/holder"; fi ;;
  "hold "*) [ -n "$held" ] && save "${{line#hold }}"; echo held ;;
  "store "*)
    file=${{line#store }}
    IFS= read -r -t {LEASE} content || break
    if store "$file" "$content"; then echo held; else echo "held unsaved"; continue; fi
    [ "$file" != record ] || for file in "$records"/*.progress; do
      id=${{file##*/}}
      case ${{content%'"closed"'*}} in *"${{id%.*}}"*) ;; *) [ ! -e "$file" ] || rm -f "$file" ;; esac
    done ;;
  esac
done
[ -n "$held" ] && rm -f "$dir/holder" && announce end
exit 0
"""


def hold_command() -> str:
    """Return the command that holds a node's lock.

    The command prints "node MACHINE-ID NAME" and then reads requests. It answers "take TOKEN TEXT" with "held
    RECORD", or prints "busy TEXT" with the other holder's text and exits. It answers "hold TOKEN TEXT" with "held", and
    "store FILE" and a line of content with "held" or "held unsaved". "error REASON" means that locking is not possible
    on this node, and "unprivileged USER" that the user is not root.
    """
    # bash and busybox support `read -t`, but dash does not.
    return f'exec "$(command -v bash || command -v sh)" {command("-c", _HOLD, "corotui-lock")}'


class NodeLock:
    """The lock on one node. Call `open`, then `take`, and always call `release` at the end."""

    def __init__(self, shell: Shell, token: str) -> None:
        """Initialize the lock. `token` identifies this lock holder to the scripts that run on the node."""
        self.node = shell.node
        self.identity = ""
        """The machine ID and host name, which identify the node regardless of its name in cluster.toml."""
        self.lost = ""
        """Why the lock was lost. Empty if it is held or was never acquired."""
        self.files: dict[str, str] = {}
        """The content of each file in RECORD_FOLDER, as it was last read or sent."""
        self.is_unsaved = False
        """True if the node has failed to store a file."""
        self.other: LockHolder | None = None
        """The process that held the lock when `take` failed."""
        self._shell = shell
        self._token = token
        self._text = ""
        self._session: LineSession | None = None
        self._opened: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._released = asyncio.Event()
        self._one_at_a_time = asyncio.Lock()
        self._confirmed: float | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def is_held(self) -> bool:
        """True if the node has confirmed the lock recently enough for the lock to be considered held."""
        recent = self._confirmed is not None and time.clock_gettime(_CLOCK) - self._confirmed < HELD_FOR
        return recent and not self.lost

    async def open(self) -> None:
        """Open the channel and read the node's identity. Raises the errors of `Shell.run`."""
        # One task must both open and close the channel, because its timeouts are bound to the task that opens it.
        self._task = asyncio.create_task(self._keep_open())
        await asyncio.shield(self._opened)

    async def take(self, holder: LockHolder) -> None:
        """Acquire the lock. If it is busy, wait a second in case the holder is about to exit.

        Raises LockedError, which identifies the holder, or WorkError if the node does not support locking.
        """
        self._text = holder.to_text()
        response = await self._request(f"take {self._token} {self._text}")
        if response.startswith("busy"):
            other = self.other = LockHolder.parse(response.partition(" ")[2])
            who = f": {other.sentence}" if other else ""
            raise LockedError(
                f"locked by another corotui process{who}",
                node=self.node,
                next_step="Wait for that process to finish. "
                f"If its connection is lost, the node releases the lock within {LEASE} s.",
            )
        answer, _, record = response.partition(" ")
        if answer != "held":
            raise _lock_error(self.node, response)
        self.files["record"] = record

    async def store(self, name: str, content: str) -> None:
        """Write one line to a file in RECORD_FOLDER. If the node does not respond, the lock is lost."""
        try:
            if await self._request(f"store {name}\n{content}") != "held":
                self.is_unsaved = True
        except CorotuiError, TimeoutError:
            self._end(WorkError("the node stopped responding", node=self.node))
        self.files[name] = content

    def show_step(self, holder: LockHolder) -> None:
        """Set the description of the current step, which other operators can read in the node's lock file.

        The next heartbeat sends the description to the node, within HEARTBEAT_SECONDS seconds.
        """
        self._text = holder.to_text()

    async def release(self) -> None:
        """Release the lock and close the channel. Never raises."""
        self._released.set()
        if self._task is not None:
            await asyncio.wait([self._task])

    async def _keep_open(self) -> None:
        try:
            async with self._shell.session(hold_command(), privileged=True) as session:
                self._session = session
                async with asyncio.timeout(HELD_FOR):
                    first = await session.read_line()
                if not first.startswith("node "):
                    raise _lock_error(self.node, first)
                self.identity = first.removeprefix("node ")
                self._opened.set_result(None)
                await self._confirm_until_released()
        except TimeoutError:
            self._end(WorkError(f"the lock request timed out after {HELD_FOR:g} s", node=self.node))
        except CommandError as error:
            self._end(_lock_error(self.node, error.output.replace("\n", " ")))
        except CorotuiError as error:
            self._end(error)
        finally:
            self._end(WorkError("the lock's ssh channel closed", node=self.node))

    def _end(self, error: CorotuiError) -> None:
        """Record that the lock's ssh channel closed with an error. Only the first error is kept."""
        if not self._released.is_set():
            self.lost = self.lost or error.what
        if not self._opened.done():
            self._opened.set_exception(error)

    async def _confirm_until_released(self) -> None:
        """Send a heartbeat every HEARTBEAT_SECONDS seconds."""
        while not await wait_for_event(self._released, HEARTBEAT_SECONDS):
            if self._confirmed is not None:
                await self._request(f"hold {self._token} {self._text}")

    async def _request(self, request: str) -> str:
        """Send a request and return the response. Raises TimeoutError after HELD_FOR seconds."""
        session = self._session
        assert session is not None
        async with self._one_at_a_time, asyncio.timeout(HELD_FOR):
            sent = time.clock_gettime(_CLOCK)
            await session.write_line(request)
            response = await session.read_line()
        if response.partition(" ")[0] == "held":
            self._confirmed = sent
        return response


def unprivileged_error(node: str, user: str) -> WorkError:
    """Return the error for a change on a node whose commands do not run as root."""
    return WorkError(
        f"a change needs root, but the user {user} does not use sudo",
        node=node,
        next_step="Run `corotui set-login --sudo`, or use --sudo for a host that is not in cluster.toml.",
    )


def _lock_error(node: str, output: str) -> WorkError:
    if output.startswith("unprivileged "):
        return unprivileged_error(node, output.removeprefix("unprivileged ").strip())
    reason = output.removeprefix("error ").strip() or "the lock command exited"
    return WorkError(f"cannot lock the node: {reason}", node=node)


class ClusterLock:
    """The locks on all nodes that a change involves."""

    def __init__(self, shells: Shells, holder: LockHolder, record_step: Callable[[str], None]) -> None:
        """Initialize the locks. `record_step` writes the current step to the cluster directory's lock file."""
        self.token = secrets.token_hex(8)
        """A random token that identifies this process as the lock holder on the nodes."""
        self._shells = shells
        self.holder = holder
        """The description of this process that is stored in the locks."""
        self._record_step = record_step
        self.check_record: Callable[[str], None] = lambda record: None
        """Called with the record of each node that `ensure` locks. It raises LockedError to give the lock up."""
        self._locks: dict[str, NodeLock] = {}
        self._turns: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._record = ""
        self._progress: Mapping[str, str] = {}
        self._saving: dict[NodeLock, asyncio.Task[bool]] = {}

    @property
    def holds_any(self) -> bool:
        return any(lock.is_held for lock in self._locks.values())

    @property
    def is_saved(self) -> bool:
        """True if a node has stored the last record."""
        return any(lock.is_held and not lock.is_unsaved for lock in self._locks.values())

    @property
    def records(self) -> list[str]:
        """The record of unfinished changes on each locked node."""
        return [lock.files.get("record", "") for lock in self._locks.values()]

    def is_held_by_other(self, node: str) -> bool:
        """True if another process had the node's lock, and not a lost connection of this one."""
        other = self._locks[node].other
        return other is not None and (other.pid, other.since) != (self.holder.pid, self.holder.since)

    async def save(self, record: str, progress: Mapping[str, str]) -> list[str]:
        """Store the record, and the progress of changes by their IDs. Return the nodes that could not store them.

        A node that is slow, or is locked later, gets the files in the background.
        """
        self._record = record
        self._progress = progress
        fresh = [task for lock in self._locks.values() if (task := self._start_saving(lock)) is not None]
        pending = {*fresh, *(task for task in self._saving.values() if not task.done())}
        while pending:
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            if any(task.result() for task in done):
                break
        if fresh:
            await asyncio.wait(fresh, timeout=_SAVE_PATIENCE)
        return [lock.node for lock in self._locks.values() if lock.is_unsaved]

    def _start_saving(self, lock: NodeLock) -> asyncio.Task[bool] | None:
        running = self._saving.get(lock)
        if not self._record or not lock.is_held or (running is not None and not running.done()):
            return None
        self._saving[lock] = asyncio.create_task(self._save_on(lock))
        return self._saving[lock]

    async def _save_on(self, lock: NodeLock) -> bool:
        while lock.is_held:
            files = {f"{change_id}.progress": f"{lock.node} {word}" for change_id, word in self._progress.items()}
            files["record"] = self._record  # last, because it refers to the other files
            outdated = [name for name, content in files.items() if lock.files.get(name) != content]
            if not outdated:
                return not lock.is_unsaved
            await lock.store(outdated[0], files[outdated[0]])
        return False

    async def _release(self, lock: NodeLock) -> None:
        if lock in self._saving:
            await asyncio.wait([self._saving[lock]])
        await lock.release()

    async def take_all(self, only: Collection[str] | None = None, *, is_optional: bool = False) -> None:
        """Acquire the locks of all nodes, or `only` of some. `ensure` can acquire the others later.

        The locks are acquired one at a time in order of machine ID, which is the same for all operators regardless of
        their node names. Two overlapping changes therefore cannot block each other; the first to lock a shared node
        proceeds.

        Raises LockedError for the first node that is already locked, and unless `is_optional` the error of a node that
        cannot be locked.
        """
        results = await on_each(self._shells.by_node if only is None else only, self._open)
        if not is_optional:
            results.raise_all()
        for lock in sorted(results.ok.values(), key=lambda lock: (lock.identity, lock.node)):
            try:
                await self._take(lock)
            except CorotuiError as error:
                if isinstance(error, LockedError) or not is_optional:
                    raise

    async def ensure(self, node: str) -> bool:
        """Reacquire a node's lock if it was lost. Return True if the lock had to be reacquired.

        Raises LockedError if another process now holds the lock, and the other errors of `take_all`.
        """
        async with self._turns[node]:
            lock = self._locks.get(node)
            if lock is not None and lock.is_held:
                return False
            if lock is not None:
                await self._release(lock)
            lock = await self._open(node)
            await self._take(lock)
            try:
                self.check_record(lock.files["record"])
            except LockedError as error:
                lock.lost = error.what
                await lock.release()
                raise
            saving = self._start_saving(lock)
            if saving is not None:
                await asyncio.wait([saving])
            return True

    def raise_if_lost(self, node: str) -> None:
        """Raise WorkError if a node's lock is no longer held."""
        lock = self._locks.get(node)
        if lock is None or not lock.is_held:
            reason = lock.lost if lock is not None and lock.lost else "the node stopped responding to heartbeats"
            raise WorkError(f"the lock on the node was lost: {reason}", node=node)

    def show_step(self, step: str) -> None:
        """Record the current step in all locks, where other operators can see it."""
        if step == self.holder.step:
            return
        self.holder = replace(self.holder, step=step)
        self._record_step(step)
        for lock in self._locks.values():
            lock.show_step(self.holder)

    async def release_all(self) -> None:
        """Release all locks. Never raises."""
        await on_each(self._locks, lambda node: self._release(self._locks[node]))

    async def _open(self, node: str) -> NodeLock:
        lock = self._locks[node] = NodeLock(self._shells.shell(node), self.token)
        await lock.open()
        return lock

    async def _take(self, lock: NodeLock) -> None:
        try:
            await lock.take(self.holder)
        except TimeoutError:
            raise WorkError("cannot lock the node because it does not respond", node=lock.node) from None


@asynccontextmanager
async def lock_nodes(
    shells: Shells,
    holder: LockHolder,
    record_step: Callable[[str], None] = lambda step: None,
    *,
    only: Collection[str] | None = None,
    is_optional: bool = False,
) -> AsyncIterator[ClusterLock]:
    """Hold the locks of all nodes in `shells` during the block. Raises the errors of `ClusterLock.take_all`."""
    lock = ClusterLock(shells, holder, record_step)
    try:
        await lock.take_all(only, is_optional=is_optional)
        yield lock
    finally:
        # Shielded, so that a second cancellation cannot leave the nodes locked until this process exits.
        await asyncio.shield(asyncio.ensure_future(lock.release_all()))
