"""Learn the passwords in Pacemaker's configuration wherever the input has it, so that no quoted log line shows them."""

from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import PurePosixPath

from corotui.cluster.cib_secrets import remember_secrets, remember_secrets_in_text
from corotui.logs.files.unpack import DAMAGE, OpenFile
from corotui.logs.pasted.parts import PartKind, split_parts
from corotui.logs.text_input import as_utf8, read_chunks
from corotui.patterns import regex

_CONFIGURATION_FILE = regex(r"cib\.(?:xml|txt)(?:\.live)?|cibadmin.*|pcs_(?:config|cluster_cib).*|crm_configure.*")
_SAVED_INPUT = regex(r"pe-(?:input|warn|error)-[0-9]+(?:\.bz2)?")
_MAX_SAVED_INPUTS = 30  # an archive can have thousands, which rarely differ in their passwords
_MAX_BLOCKS = 16  # the configuration precedes the status
_SEARCHED_FOR_TEXT = 2 << 20  # bytes
_OVERLAP = 4096  # bytes


class PasswordFiles:
    """Selects the files of an archive that are opened only for their passwords."""

    def __init__(self) -> None:
        self._saved_inputs = 0

    def is_wanted(self, path: PurePosixPath) -> bool:
        if _SAVED_INPUT.fullmatch(path.name):
            self._saved_inputs += 1
            return self._saved_inputs <= _MAX_SAVED_INPUTS
        return _CONFIGURATION_FILE.fullmatch(path.name) is not None


def read_passwords(file: OpenFile) -> None:
    """Learn the passwords in a file that nothing else reads."""
    with suppress(*DAMAGE):
        deque(islice(learning(as_utf8(read_chunks(file.read))), _MAX_BLOCKS), maxlen=0)


def learning(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Pass on the chunks of a text, and learn the passwords in them."""
    tail = b""
    position = 0
    for chunk in chunks:
        learn_passwords(tail + chunk, may_be_text=position < _SEARCHED_FOR_TEXT)
        tail = chunk[-_OVERLAP:]
        position += len(chunk)
        yield chunk


def learn_passwords(data: bytes, *, may_be_text: bool = True) -> None:
    """Learn the passwords in the XML of a CIB, and in the output of pcs and crmsh."""
    if b"<nvpair" in data:
        remember_secrets(data.decode(errors="replace"))
    if may_be_text and (b"primitive " in data or b"(class=" in data):
        for part in split_parts("", data)[0]:
            if part.kind is PartKind.CIB_TEXT:
                remember_secrets_in_text(part.text)
