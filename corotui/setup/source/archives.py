"""Download release archives to this machine or to the build node, and verify their SHA-256 checksums.

The checksum identifies an archive, regardless of its source. The contents are later compiled and installed as root, so
inspecting the archive members would add no security.
"""

import asyncio
import hashlib
import http.client
import os
import re
import threading
import urllib.request
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from corotui.cluster.commands import command, quote
from corotui.cluster.phrasing import excerpt, last_part
from corotui.cluster.redaction import without_login
from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.errors import CorotuiError, RefusedError, UsageError, WorkError
from corotui.setup.source.build_user import BuildUser
from corotui.setup.source.releases import URL_SCHEMES, Release
from corotui.ssh.fanout import gather_or_raise, run_to_safe_point
from corotui.ssh.shell import Shell

CHUNK = 1 << 16
MAX_ARCHIVE_BYTES = 64 << 20  # download limit if the manifest has no size
READ_TIMEOUT = 30.0  # seconds without receiving data
_NODE_TIMEOUT = 600.0  # seconds for one archive on the build node
_COMPRESSED = (b"\x1f\x8b", b"\xfd7zXZ\x00", b"BZh")  # the first bytes of gzip, xz and bzip2 files

ByteCounter = Callable[[int, int], None]
"""Receives the bytes downloaded so far, and the expected total or 0 if that is unknown."""


def _ignore_count(received: int, total: int) -> None:
    """The default ByteCounter."""


@dataclass(frozen=True, slots=True)
class UnverifiedArchive:
    """A downloaded archive for which no checksum was known."""

    release: Release
    """The release, with the checksum and size of the downloaded file."""
    origin: str
    """The URL or path that provided the file, without a login."""


def cache_folder() -> Path:
    """Return the archive cache directory: corotui/archives under XDG_CACHE_HOME or ~/.cache."""
    base = os.environ.get("XDG_CACHE_HOME", "")
    return (Path(base) if base.startswith("/") else Path.home() / ".cache") / "corotui" / "archives"


async def fetch_all(
    releases: Sequence[Release], *, mirror: str = "", cache: Path | None = None, count: ByteCounter = _ignore_count
) -> dict[str, Path]:
    """Fetch all archives concurrently and return their paths by component.

    If one download fails, the others are cancelled.
    """
    received = dict.fromkeys(releases, 0)
    totals = {release: release.size for release in releases}

    def count_one(release: Release, size: int, total: int) -> None:
        received[release] = size
        totals[release] = total
        count(sum(received.values()), sum(totals.values()) if all(totals.values()) else 0)

    paths = await gather_or_raise(
        [fetch(release, mirror=mirror, cache=cache, count=partial(count_one, release)) for release in releases]
    )
    return {release.component: path for release, path in zip(releases, paths, strict=True)}


async def fetch(
    release: Release, *, mirror: str = "", cache: Path | None = None, count: ByteCounter = _ignore_count
) -> Path:
    """Return the path of a release archive, taken from the cache, `mirror` (a URL or path) or the release's URLs.

    Raises RefusedError if no source has the correct file and at least one has a file with a wrong checksum. Raises
    WorkError if no source has the file.
    """
    if not release.sha256:
        raise RefusedError(f"No SHA-256 checksum is known for {release.label}.")
    urls = _source_urls(release, mirror)
    path = _cache_path(release, cache)
    data = await asyncio.to_thread(read_optional, path) or b""
    if not _is_release(data, release):
        _, data = await _download_in_thread(release, urls, count)
        await asyncio.to_thread(write_atomic, path, data)
    count(len(data), len(data))
    return path


async def fetch_unverified(
    release: Release, *, mirror: str = "", cache: Path | None = None, count: ByteCounter = _ignore_count
) -> UnverifiedArchive:
    """Download an archive whose checksum is unknown, and calculate the checksum. Raises the errors of `fetch`.

    The file is cached under its checksum, so a build uses it only after that checksum has been confirmed.
    """
    url, data = await _download_in_thread(release, _source_urls(release, mirror), count)
    found = replace(release, sha256=hashlib.sha256(data).hexdigest(), size=len(data))
    await asyncio.to_thread(write_atomic, _cache_path(found, cache), data)
    return UnverifiedArchive(found, without_login(url))


def _source_urls(release: Release, mirror: str) -> tuple[str, ...]:
    """Return the URLs to try, starting with the mirror."""
    urls = release.urls
    if mirror:
        urls = (f"{mirror.rstrip('/')}/{release.archive}", *urls)
    if not urls:
        raise UsageError(f"No download URL is known for {release.archive}.", next_step="Use --mirror or --archive.")
    return urls


def _cache_path(release: Release, cache: Path | None) -> Path:
    """Return the path of an archive in the cache directory, which is created if necessary."""
    folder = cache or cache_folder()
    make_folder(folder)
    return folder / f"{release.sha256}-{release.archive}"


def _is_release(data: bytes, release: Release) -> bool:
    return hashlib.sha256(data).hexdigest() == release.sha256


async def _download_in_thread(release: Release, urls: Sequence[str], count: ByteCounter) -> tuple[str, bytes]:
    stop = threading.Event()
    loop = asyncio.get_running_loop()

    def count_in_loop(received: int, total: int) -> None:
        loop.call_soon_threadsafe(count, received, total)

    return await run_to_safe_point(asyncio.to_thread(_download, release, urls, stop, count_in_loop), stop.set)


def _download(release: Release, urls: Sequence[str], stop: threading.Event, count: ByteCounter) -> tuple[str, bytes]:
    """Return the first source that has the right file, and that file."""
    failures: list[str] = []
    is_wrong_file = False
    for url in urls:
        if stop.is_set():
            break
        try:
            data, expected = _read(url, release, stop, count)
        except (OSError, http.client.HTTPException, ValueError) as error:
            cause = getattr(error, "reason", error)
            reason = f"{getattr(error, 'code', '')} {getattr(cause, 'strerror', None) or cause}".strip()
            failures.append(f"{without_login(url)}: {excerpt(reason, 120)}")
            continue
        fault = _file_fault(data, expected, release)
        if not fault:
            return url, data
        is_wrong_file = True
        failures.append(f"{without_login(url)}: {fault}")
    raise _download_error(release, "; ".join(failures), is_wrong_file=is_wrong_file)


def _file_fault(data: bytes, expected: int, release: Release) -> str:
    """Return why the data is not the archive, or "". `expected` is its size, or 0 if that is unknown."""
    if _is_release(data, release):
        return ""
    if len(data) > MAX_ARCHIVE_BYTES:
        return f"the file is larger than {MAX_ARCHIVE_BYTES:,} bytes"
    if len(data) < expected:
        return f"the file is incomplete ({len(data):,} of {expected:,} bytes)"
    if release.sha256:
        found = hashlib.sha256(data).hexdigest()
        return f"SHA-256 checksum mismatch ({len(data):,} bytes with {found}, expected {release.sha256})"
    if release.size and len(data) > release.size:
        return f"the file is larger than the release's {release.size:,} bytes"
    if not data.startswith(_COMPRESSED):  # such as the login page of a proxy
        return "the file is not a compressed archive"
    return ""


def _read(url: str, release: Release, stop: threading.Event, count: ByteCounter) -> tuple[bytes, int]:
    """Return the data at a URL or path, and its expected size or 0. Stop after the first chunk that is too much."""
    if not urlsplit(url).scheme:
        url = Path(url).expanduser().absolute().as_uri()
    if urlsplit(url).scheme not in URL_SCHEMES:
        raise UsageError(f"Unsupported URL scheme in {without_login(url)}.", next_step="Use https, http or ftp.")
    max_bytes = release.size or MAX_ARCHIVE_BYTES
    data = bytearray()
    with urllib.request.build_opener().open(url, timeout=READ_TIMEOUT) as source:
        announced = source.headers.get("Content-Length", "")
        expected = release.size
        if not expected and re.fullmatch(r"[0-9]{1,15}", announced):
            expected = int(announced)
        while len(data) <= max_bytes and not stop.is_set() and (piece := source.read(CHUNK)):
            data += piece
            count(len(data), expected)
    return bytes(data), expected


def _download_error(release: Release, reason: str, *, is_wrong_file: bool, node: str | None = None) -> CorotuiError:
    if node is None:
        next_step = (
            "Set mirror in cluster.toml to a location that has the archive, or use --mirror with `corotui build`. "
            "If the checksum did not match, compare it with the checksum that the project publishes."
        )
    else:
        next_step = "Use --mirror with a location that has the archive, or omit --fetch-on-node to download it locally."
    error_type = RefusedError if is_wrong_file else WorkError
    return error_type(
        f"Could not download {release.archive}: {reason}.",
        node=node,
        changed="Nothing was unpacked.",
        next_step=next_step,
    )


# Arguments: checksum, size in bytes or 0, size limit, URLs. Prints the path of the downloaded file. On failure, prints
# the reasons on stderr and exits with 4 if a source had a wrong file, otherwise with 1.
_FETCH = r"""
sum=$1 size=$2 max_bytes=$3 code=1
shift 3
file=$(mktemp) || exit 1
chmod 644 "$file"
for url; do
    if command -v curl >/dev/null 2>&1; then
        curl -q -fsSL --connect-timeout 30 --speed-time 30 --max-filesize "$max_bytes" -o "$file" "$url"
    else
        wget --no-config -nv -T 30 -t 2 -O "$file" "$url"
    fi || continue
    if echo "$sum  $file" | sha256sum -c - >/dev/null 2>&1; then
        echo "$file"
        exit 0
    fi
    received=$(wc -c <"$file")
    if [ "$received" -lt "$size" ]; then
        echo "$url: the file is incomplete ($received of $size bytes)" >&2
    else
        echo "$url: SHA-256 checksum mismatch" >&2
    fi
    code=4
done
rm -f "$file"
exit $code
"""


async def fetch_on_node(shell: Shell, account: BuildUser, release: Release, path: str, *, mirror: str = "") -> None:
    """Download an archive on the build node into a file owned by the build account.

    This helps if the local machine cannot reach the download sites or has a slow connection to the node. The download
    runs as the SSH user, whose environment may set a proxy. Raises the same errors as `fetch`.
    """
    urls = [url for url in _source_urls(release, mirror) if re.match(r"(https?|ftp)://", url)]
    words = (
        "sh",
        "-c",
        _FETCH,
        "fetch",
        release.sha256,
        str(release.size),
        str(release.size or MAX_ARCHIVE_BYTES),
        *urls,
    )
    result = await shell.run(command(*words), timeout=_NODE_TIMEOUT)
    if not result.ok:
        reason = last_part(" ".join(result.error_text.split()), 300) or "no source has the file"
        raise _download_error(release, reason, is_wrong_file=result.exit_code == 4, node=shell.node)
    file = quote(result.text.strip())
    copy = f"{account.command(f'cat >{quote(path)}')} <{file} && rm -f {file}"
    (await shell.run(copy, privileged=True)).expect()
