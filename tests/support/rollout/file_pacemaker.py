"""A Pacemaker for fake machines that consists of the real tools and one CIB file. No daemon runs.

After each change of the file, `crm_simulate` records what the scheduler decides, as if every action had succeeded.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from corotui.pacemaker.cib_xml import CibCopy
from tests.support.pacemaker_tools import tools_folder
from tests.support.rollout.fixtures import Machines

_READ = 'CIB_file=${{CIB_file:-{cib}}} exec {tools}/{tool} "$@"'
_WRITE = """\
case "$*" in *-Q*) {read} ;; esac
echo "$*" >>{folder}/changes
[ ! -e {folder}/before ] || . {folder}/before
export CIB_file={folder}/next.xml CIB_shadow_dir={folder}
cp {cib} "$CIB_file" && {tools}/{tool} "$@" || exit
{tools}/crm_simulate -Q -S -x "$CIB_file" -O {folder}/settled.xml >/dev/null && mv {folder}/settled.xml {cib}
"""


@dataclass(frozen=True)
class FilePacemaker:
    folder: Path

    @property
    def path(self) -> Path:
        return self.folder / "cib.xml"

    @property
    def cib(self) -> CibCopy:
        return CibCopy(self.path.read_bytes())

    @property
    def changes(self) -> list[str]:
        """The arguments of each command that was meant to change the CIB."""
        return (self.folder / "changes").read_text().splitlines()

    def create(self, cib: str) -> None:
        self.folder.mkdir()
        self.path.write_text(cib)
        (self.folder / "changes").touch()

    def before_changes(self, script: str) -> None:
        """Run shell code before each command that changes the CIB. It gets the arguments, and may exit."""
        (self.folder / "before").write_text(script)


async def start_file_pacemaker(machines: Machines, version: str, folder: Path, cib: str) -> FilePacemaker:
    """Run Pacemaker with this CIB on all machines."""
    pacemaker = FilePacemaker(folder)
    pacemaker.create(cib)
    values = {"cib": pacemaker.path, "tools": tools_folder(version), "folder": folder}
    for name, machine in machines.items():
        for tool in ("crm_mon", "crm_simulate"):
            machine.install(tool, _READ.format(tool=tool, **values))
        for tool in ("cibadmin", "crm_attribute"):
            machine.install(tool, _WRITE.format(tool=tool, read=_READ.format(tool=tool, **values), **values))
        machine.install("crm_node", f"echo {name}")
        machine.install("logger", "true")
        await machine.start_pacemaker()
    return pacemaker
