"""Build tar archives in memory."""

import io
import tarfile
from collections.abc import Mapping
from pathlib import PurePath


def archive(files: Mapping[str, str | bytes | PurePath], mode: str = "w:xz") -> bytes:
    """Return an archive with these files. A path as the content makes a symbolic link."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as tar:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            if isinstance(content, PurePath):
                member.type = tarfile.SYMTYPE
                member.linkname = str(content)
                tar.addfile(member)
                continue
            data = content.encode() if isinstance(content, str) else content
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return buffer.getvalue()
