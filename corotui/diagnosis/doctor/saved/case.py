"""The input of a diagnosis without nodes: all that was read from archives, logs and pasted text."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.diagnosis.doctor.saved.cib import SavedCib
from corotui.errors import CorotuiError
from corotui.logs.files.log_files import LogFiles
from corotui.logs.files.material import Material


@dataclass(frozen=True, slots=True)
class SavedCase:
    """What was read from files. A report of corotui is not among them, because it has a whole `Case`."""

    paths: Sequence[str]
    material: Material
    events: LogFiles
    nodes: Sequence[ArchivedNode] = ()
    """The nodes of the support archives."""
    cib: SavedCib | None = None
    cib_error: CorotuiError | None = None
    """Why a CIB in the input could not be evaluated."""
