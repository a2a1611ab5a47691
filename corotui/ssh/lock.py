"""The locks on the nodes of a cluster: one operator at a time changes them.

A lock is `flock` on a file below /run/corotui, which only root can enter. It is held by the process of one channel,
and the kernel frees it when that process ends, by whatever means. The process ends when its stdin ends (corotui ended,
or sshd noticed that the connection is gone) and when no line arrived for LEASE seconds: sshd itself never notices a
network that was lost while nothing is sent (ClientAliveInterval is 0 by default, sshd_config(5)).
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.directory.lock import LockHolder
from corotui.errors import CommandError, CorotuiError, LockedError, WorkError
from corotui.ssh.fanout import Shells, on_each, wait_for_event
from corotui.ssh.shell import LineSession, Shell

LEASE = 20
"""Seconds without a line from the holder after which the node frees its lock."""
PATIENCE = 1
"""Seconds for which a taken lock is waited for before it is refused: a process that was killed is gone by then."""

BEAT = 2.0
"""Seconds between two signs of life of a holder."""
HELD_FOR = 15.0
"""Seconds after a confirmed sign of life for which the lock counts as held; less than LEASE, so that a holder whose
node no longer answers stops before the node frees the lock."""
_CLOCK: int = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that goes on while this machine sleeps. On Linux CLOCK_MONOTONIC stands still then, on macOS it does not."""

_FOLDER = "dir=/run/corotui; [ -d /run ] || dir=/var/run/corotui"

_HOLD = f"""\
umask 077
{_FOLDER}
[ -d "$dir" ] || mkdir -m 700 "$dir" 2>/dev/null
if [ -L "$dir" ] || [ ! -d "$dir" ] || [ ! -O "$dir" ]; then
  echo "error $dir is not a directory of root"
  exit 1
fi
chmod 700 "$dir" || exit 1
command -v flock >/dev/null 2>&1 || {{ echo "error there is no flock, which util-linux brings"; exit 1; }}
id=
for file in /etc/machine-id /var/lib/dbus/machine-id; do
  [ -n "$id" ] || [ ! -r "$file" ] || read -r id <"$file"
done
read -r name </proc/sys/kernel/hostname
echo "node $id $name"
held= last=
save() {{
  [ "$1" = "$last" ] && return
  last=$1
  printf '%s\\n' "$1" > "$dir/holder.new" && mv -f "$dir/holder.new" "$dir/holder"
}}
while IFS= read -r -t {LEASE} line && [ -n "$line" ]; do
  case $line in
  "take "*)
    exec 9>> "$dir/lock" || exit 1
    if ! flock -w {PATIENCE} 9; then
      holder=$(head -n 1 "$dir/holder" 2>/dev/null)
      printf 'busy %s\\n' "${{holder#* }}"
      exit 0
    fi
    held=yes
    save "${{line#* }}" && echo held ;;
  "hold "*) [ -n "$held" ] && save "${{line#hold }}"; echo held ;;
  esac
done
[ -n "$held" ] && rm -f "$dir/holder"
exit 0
"""


def hold_command() -> str:
    """Returns the command that holds a node's lock.

    It prints "node MACHINE-ID NAME". Then it answers lines: "take TOKEN TEXT" with "held", or with "busy TEXT" of the
    other holder and its end; "hold TOKEN TEXT" with "held".
    "error WHY" means that it cannot hold a lock.
    """
    # bash can wait for a line with a limit, and so can busybox. dash cannot.
    return f'exec "$(command -v bash || command -v sh)" {command("-c", _HOLD, "corotui-lock")}'


class NodeLock:
    """The lock on one node. `open` it, `take` it, and `release` it in any case."""

    def __init__(self, shell: Shell, token: str) -> None:
        """`token` marks this holder; scripts on the node compare it."""
        self.node = shell.node
        self.identity = ""
        """What tells this node from all others, whatever it is called: its machine id and its own name."""
        self.lost = ""
        """Why the lock is not held any more, "" if it is or was never taken."""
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
        """Whether the node has confirmed the lock recently enough to rely on it."""
        recent = self._confirmed is not None and time.clock_gettime(_CLOCK) - self._confirmed < HELD_FOR
        return recent and not self.lost

    async def open(self) -> None:
        """Opens the channel and learns the node's identity. Raises what `Shell.run` raises."""
        # The channel is entered and left in one task, because its time limits belong to the task that enters them.
        self._task = asyncio.create_task(self._keep_open())
        await asyncio.shield(self._opened)

    async def take(self, holder: LockHolder) -> None:
        """Takes the lock. A taken one is waited for for a second, as its holder may just be ending.

        Raises LockedError, which says who holds it, and WorkError if the node has none of what a lock needs.
        """
        self._text = holder.to_text()
        answer = await self._ask("take")
        if answer.startswith("busy"):
            other = LockHolder.parse(answer.partition(" ")[2])
            raise LockedError(
                f"Another operator changes this node{f': {other.sentence}' if other else ''}",
                node=self.node,
                next_step=f"Wait until that ends. If its connection is lost, the node frees the lock within {LEASE} s.",
            )
        if answer != "held":
            raise _no_lock(self.node, answer)

    def show_step(self, holder: LockHolder) -> None:
        """Has the node show this text to others with the next sign of life, thus after BEAT seconds at the latest."""
        self._text = holder.to_text()

    async def release(self) -> None:
        """Gives the lock back and closes the channel. Never raises."""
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
                    raise _no_lock(self.node, first)
                self.identity = first.removeprefix("node ")
                self._opened.set_result(None)
                await self._confirm_until_released()
        except TimeoutError:
            self._end(WorkError(f"the lock got no answer within {HELD_FOR:g} s", node=self.node))
        except CommandError as error:
            self._end(_no_lock(self.node, error.output.replace("\n", " ")))
        except CorotuiError as error:
            self._end(error)
        finally:
            self._end(WorkError("its channel ended", node=self.node))

    def _end(self, error: CorotuiError) -> None:
        """Records that the channel ended with an error. The first error stays."""
        if not self._released.is_set():
            self.lost = self.lost or error.what
        if not self._opened.done():
            self._opened.set_exception(error)

    async def _confirm_until_released(self) -> None:
        """Sends a sign of life every BEAT seconds."""
        while not await wait_for_event(self._released, BEAT):
            if self._confirmed is not None:
                await self._ask("hold")

    async def _ask(self, word: str) -> str:
        """Sends a line and returns the answer. Raises TimeoutError after HELD_FOR seconds."""
        session = self._session
        assert session is not None
        async with self._one_at_a_time, asyncio.timeout(HELD_FOR):
            sent = time.clock_gettime(_CLOCK)
            await session.write_line(f"{word} {self._token} {self._text}")
            answer = await session.read_line()
        if answer == "held":
            self._confirmed = sent
        return answer


def _no_lock(node: str, said: str) -> WorkError:
    reason = said.removeprefix("error ").strip() or "the command ended"
    return WorkError(f"the lock of the node cannot be held: {reason}", node=node)


class ClusterLock:
    """The locks on all nodes of one change."""

    def __init__(self, shells: Shells, holder: LockHolder, tell_directory: Callable[[str], None]) -> None:
        """`tell_directory` shows a step in the lock of the cluster directory."""
        self.token = secrets.token_hex(8)
        """What marks this holder on the nodes."""
        self._shells = shells
        self.holder = holder
        """What the locks say about this process."""
        self._tell_directory = tell_directory
        self._locks: dict[str, NodeLock] = {}

    async def take_all(self) -> None:
        """Takes the locks of all nodes, or none.

        One after another, in the order of the nodes' machine ids, which is the same for everybody, whatever their
        directories call the nodes. So two changes that overlap cannot refuse each other: the first to have a node goes
        on.
        Raises LockedError for the first node that another holds; the error of a node that cannot be locked.
        """
        results = await on_each(self._shells.by_node, self._open)
        results.raise_all()
        for lock in sorted(results.ok.values(), key=lambda lock: (lock.identity, lock.node)):
            await self._take(lock)

    async def ensure(self, node: str) -> bool:
        """Takes the lock of a node again if it was lost. Returns whether that was necessary.

        Raises LockedError if another has it now, and what `take_all` raises.
        """
        lock = self._locks.get(node)
        if lock is not None and lock.is_held:
            return False
        if lock is not None:
            await lock.release()
        await self._take(await self._open(node))
        return True

    def raise_if_lost(self, node: str) -> None:
        """Raises WorkError if the lock of a node is not held any more."""
        lock = self._locks.get(node)
        if lock is None or not lock.is_held:
            reason = lock.lost if lock is not None and lock.lost else "the node no longer confirms it"
            raise WorkError(f"the lock on the node was lost: {reason}", node=node)

    def show_step(self, step: str) -> None:
        """Shows others at which step this change is."""
        if step == self.holder.step:
            return
        self.holder = replace(self.holder, step=step)
        self._tell_directory(step)
        for lock in self._locks.values():
            lock.show_step(self.holder)

    async def release_all(self) -> None:
        """Gives back all locks. Never raises."""
        await on_each(self._locks, lambda node: self._locks[node].release())

    async def _open(self, node: str) -> NodeLock:
        lock = self._locks[node] = NodeLock(self._shells.shell(node), self.token)
        await lock.open()
        return lock

    async def _take(self, lock: NodeLock) -> None:
        try:
            await lock.take(self.holder)
        except TimeoutError:
            raise WorkError("the lock of the node cannot be had: it does not answer", node=lock.node) from None


@asynccontextmanager
async def lock_nodes(
    shells: Shells, holder: LockHolder, tell_directory: Callable[[str], None] = lambda step: None
) -> AsyncIterator[ClusterLock]:
    """Holds the locks of all nodes of `shells` while the block runs; raises what `ClusterLock.take_all` raises."""
    lock = ClusterLock(shells, holder, tell_directory)
    try:
        await lock.take_all()
        yield lock
    finally:
        # A second cancellation must not leave locks behind that only the end of the process frees.
        await asyncio.shield(asyncio.ensure_future(lock.release_all()))
