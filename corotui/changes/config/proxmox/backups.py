"""Saves the database of /etc/pve before a rollout or its recovery lets nodes meet."""

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.database import SAVE_ADVICE, SAVE_DATABASE, SAVE_TITLE
from corotui.errors import CommandError, CommandTimeoutError, WorkError
from corotui.ssh.fanout import NodeResults, on_each

_LIMIT = 60.0  # seconds


async def save_databases(run: RolloutRun) -> NodeResults[str]:
    """Copy the database on the planned nodes. Return an error for each node that has no verified copy."""
    names = run.plan.proxmox.backups if run.plan.proxmox else ()

    async def save(name: str) -> str:
        shell = await run.shell(name)
        try:
            (await shell.run(SAVE_DATABASE, privileged=True, timeout=_LIMIT)).expect()
        except CommandError as error:
            raise CommandError(
                node=name,
                command=error.command,
                returncode=error.returncode,
                output=error.output,
                next_step=SAVE_ADVICE,
                purpose=SAVE_TITLE,
            ) from None
        except CommandTimeoutError:
            what = f"The command to {SAVE_TITLE} did not finish within {_LIMIT:.0f} s."
            raise WorkError(what, node=name, next_step=SAVE_ADVICE) from None
        return ""

    return await on_each([name for name in names if name in run.plan.names], save)
