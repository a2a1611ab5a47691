"""`pack.py TREE OUTPUT MACHINE GLIBC`: pack a directory into corotui.pyz. header.sh describes the format."""

import gzip
import hashlib
import io
import re
import shlex
import subprocess
import sys
import zipfile
from pathlib import Path

HERE = Path(__file__).parent
HEADER_SIZE = 32768  # fixed, because the header contains positions in the file
SPACE_FACTOR = 2  # Python adds its bytecode, and the disk of a node must not fill up


def is_interpreter(name: str) -> bool:
    """True for the files that must exist before Python can unpack the others."""
    return name.startswith(("bin/", "lib/")) and "/site-packages/" not in name


def header(settings: dict[str, object]) -> bytes:
    script = (HERE / "header.sh").read_text()
    for name, value in settings.items():
        script, count = re.subn(rf"\b{name}=''", f"{name}={shlex.quote(str(value))}", script)
        assert count == 1, name
    encoded = script.encode()
    assert len(encoded) <= HEADER_SIZE
    return encoded.ljust(HEADER_SIZE, b"\n")


def pack(tree: Path, output: Path, machine: str, glibc: str) -> None:
    sizes = {str(path.relative_to(tree)): path.stat().st_size for path in sorted(tree.rglob("*")) if path.is_file()}
    file = io.BytesIO()
    file.write(bytes(HEADER_SIZE))
    streams = []
    for name in filter(is_interpreter, sizes):
        stream = gzip.compress((tree / name).read_bytes(), mtime=0)
        streams.append(f"{file.tell() + 1} {len(stream)} {name}")  # tail counts from 1
        file.write(stream)
    with zipfile.ZipFile(file, "a", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
        archive.write(HERE / "__main__.py", "__main__.py")
        archive.writestr("files", "".join(f"{name}\0" for name in sizes))
        for name in sizes:
            if not is_interpreter(name):
                archive.write(tree / name, name)
    payload = file.getvalue()[HEADER_SIZE:]

    as_du_prints = "".join(f"{size}\t{name}\n" for name, size in sizes.items())
    sizes_sum = subprocess.run(["cksum"], input=as_du_prints, capture_output=True, text=True, check=True).stdout
    settings = {
        "machine": machine,
        "glibc": glibc,
        "python": f"bin/python3.{sys.version_info.minor}",
        "payload_start": HEADER_SIZE + 1,
        "payload_sum": hashlib.sha256(payload).hexdigest(),
        "sizes_sum": sizes_sum.strip(),
        "needed_mb": SPACE_FACTOR * sum(sizes.values()) // 1_000_000 + 1,
        "streams": "\n".join(streams),
    }
    output.write_bytes(header(settings) + payload)
    output.chmod(0o755)


if __name__ == "__main__":
    pack(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], sys.argv[4])
