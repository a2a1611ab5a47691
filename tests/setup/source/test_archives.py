"""Tests for downloading release archives from local HTTP servers, both directly and with the build node's script."""

import asyncio
import gzip
import hashlib
from pathlib import Path

import pytest

from corotui.errors import CorotuiError, RefusedError, UsageError, WorkError
from corotui.setup.source.archives import fetch, fetch_all, fetch_on_node, fetch_unverified
from corotui.setup.source.build_user import BuildUser
from corotui.setup.source.releases import Release
from tests.support.fake_shell import FakeShell, local_processes
from tests.support.programs import installed
from tests.support.source.http_servers import Site, http_server

DATA = b"an archive" * 20_000
NAME = "corosync-3.1.7.tar.gz"
WRONG_FILES = [DATA[:-1] + b"!", DATA[:-1], DATA + b"more", b"<html>sorry</html>"]


@pytest.fixture(autouse=True)
def _no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "no_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def cached_files(cache: Path) -> list[Path]:
    return list(cache.iterdir())


def release(data: bytes, *urls: str) -> Release:
    """Return a release with the checksum of `data`."""
    return Release("corosync", "3.1.7", NAME, urls, hashlib.sha256(data).hexdigest(), len(data))


async def test_fetch_caches_archive_and_replaces_corrupt_copy(tmp_path: Path) -> None:
    site = Site({NAME: DATA})
    with http_server(site) as url:
        wanted = release(DATA, f"{url}/a/{NAME}")
        path = await fetch(wanted, cache=tmp_path / "cache")
        assert path.read_bytes() == DATA
        assert await fetch(wanted, cache=tmp_path / "cache") == path
        assert len(site.seen) == 1
        path.write_bytes(b"rot")
        await fetch(wanted, cache=tmp_path / "cache")
    assert path.read_bytes() == DATA


async def test_fetch_accepts_path_or_file_url_as_mirror(tmp_path: Path) -> None:
    (tmp_path / NAME).write_bytes(DATA)
    for number, mirror in enumerate((str(tmp_path), tmp_path.as_uri())):
        path = await fetch(release(DATA), mirror=mirror, cache=tmp_path / f"cache{number}")
        assert path.read_bytes() == DATA


async def test_fetch_tries_next_source_after_failure(tmp_path: Path) -> None:
    with http_server(Site({NAME: b"other"})) as other, http_server(Site({NAME: DATA})) as full:
        urls = [f"{other}/gone", f"{other}/{NAME}", f"{full}/{NAME}"]
        assert (await fetch_all([release(DATA, *urls)], cache=tmp_path))["corosync"].read_bytes() == DATA


async def test_fetch_error_hides_url_password(tmp_path: Path) -> None:
    with http_server(Site({})) as url, pytest.raises(WorkError, match=NAME) as failed:
        await fetch(release(DATA, f"{url.replace('//', '//me:hush@')}/{NAME}"), cache=tmp_path)
    assert "--mirror" in failed.value.next_step
    assert "hush" not in str(failed.value)


@pytest.mark.parametrize("served", WRONG_FILES, ids=["corrupt", "truncated", "oversized", "page"])
async def test_fetch_refuses_checksum_mismatch(tmp_path: Path, served: bytes) -> None:
    with http_server(Site({NAME: served})) as url, pytest.raises(RefusedError, match=NAME):
        await fetch(release(DATA, f"{url}/{NAME}"), cache=tmp_path)
    assert cached_files(tmp_path) == []


async def test_wrong_checksum_is_shown_beside_that_of_the_file(tmp_path: Path) -> None:
    with http_server(Site({NAME: DATA[::-1]})) as url, pytest.raises(RefusedError) as refused:
        await fetch(release(DATA, f"{url}/{NAME}"), cache=tmp_path)
    assert all(hashlib.sha256(data).hexdigest() in refused.value.what for data in (DATA, DATA[::-1]))


async def test_truncated_download_reports_both_sizes(tmp_path: Path) -> None:
    with http_server(Site({NAME: DATA[:20_000]})) as url, pytest.raises(RefusedError) as refused:
        await fetch(release(DATA, f"{url}/{NAME}"), cache=tmp_path)
    assert "20,000 of 200,000 bytes" in refused.value.what
    assert "mismatch" not in refused.value.what


async def test_fetch_all_counts_received_bytes(tmp_path: Path) -> None:
    counts: list[tuple[int, int]] = []
    with http_server(Site({NAME: DATA})) as url:
        await fetch_all([release(DATA, f"{url}/{NAME}")], cache=tmp_path, count=lambda *pair: counts.append(pair))
    assert 0 < counts[0][0] < len(DATA)
    assert counts[-1] == (len(DATA), len(DATA))


async def test_unverified_archive_is_used_only_with_its_checksum(tmp_path: Path) -> None:
    data = gzip.compress(DATA)
    with http_server(Site({NAME: data})) as url:
        unknown = Release("corosync", "3.1.7", NAME, (f"{url}/{NAME}",))
        found = await fetch_unverified(unknown, cache=tmp_path)
        with pytest.raises(RefusedError):
            await fetch(unknown, cache=tmp_path)
    assert found.release.sha256 == hashlib.sha256(data).hexdigest()
    assert (await fetch(found.release, cache=tmp_path)).read_bytes() == data


@pytest.mark.parametrize("site", [Site({NAME: b"<html>"}), Site({NAME: gzip.compress(DATA)}, breaks_off=True)])
async def test_unverified_download_refuses_page_or_partial_file(tmp_path: Path, site: Site) -> None:
    with http_server(site) as url, pytest.raises(RefusedError):
        await fetch_unverified(Release("corosync", "3.1.7", NAME, (f"{url}/{NAME}",)), cache=tmp_path)
    assert cached_files(tmp_path) == []


async def test_fetch_rejects_missing_or_unsupported_url(tmp_path: Path) -> None:
    for wanted in (release(DATA), release(DATA, f"gopher://here/{NAME}")):
        with pytest.raises(UsageError):
            await fetch(wanted, cache=tmp_path)


async def test_fetch_uses_proxy_from_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    site = Site({NAME: DATA})
    with http_server(site) as proxy:
        monkeypatch.setenv("http_proxy", proxy)
        await fetch(release(DATA, f"http://nowhere.invalid/{NAME}"), cache=tmp_path)
    assert site.seen == [f"http://nowhere.invalid/{NAME}"]


async def test_cancelled_fetch_leaves_cache_empty(tmp_path: Path) -> None:
    with http_server(Site({NAME: DATA}, pause=0.5)) as url, pytest.raises(TimeoutError):
        async with asyncio.timeout(0.2):
            await fetch(release(DATA, f"{url}/{NAME}"), cache=tmp_path)
    assert cached_files(tmp_path) == []


class LocalShell(FakeShell):
    """Runs commands on this machine, with `path` as their PATH."""

    def __init__(self, path: Path, proxy: str = "") -> None:
        environ = {"PATH": str(path), "LC_ALL": "C", "http_proxy": proxy}
        super().__init__(local_processes(environ=environ, inherit=False), "a")


@pytest.fixture(params=[pytest.param(name, marks=pytest.mark.slow) for name in ("curl", "wget")])
def tools(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Return a PATH directory that has either curl or wget, but not both."""
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in (request.param, "sh", "mktemp", "chmod", "rm", "sha256sum", "cat"):
        (folder / name).symlink_to(installed(name))
    # The test machine has no build account, so these stubs run its commands as the current user.
    for name, body in {"runuser": 'shift 3; exec "$@"', "env": 'shift; exec /usr/bin/env "$@"'}.items():
        (folder / name).write_text(f"#!/bin/sh\n{body}\n")
        (folder / name).chmod(0o755)
    return folder


async def test_fetch_on_node_uses_proxy_of_ssh_user(tmp_path: Path, tools: Path) -> None:
    site = Site({NAME: DATA})
    archive = tmp_path / "o'brien.tar.gz"
    with http_server(site) as proxy:
        wanted = release(DATA, "http://nowhere.invalid/gone", f"http://nowhere.invalid/{NAME}")
        await fetch_on_node(LocalShell(tools, proxy), BuildUser("me", str(tmp_path), 1), wanted, str(archive))
    assert archive.read_bytes() == DATA
    assert site.seen[-1] == f"http://nowhere.invalid/{NAME}"


@pytest.mark.parametrize("served", WRONG_FILES)
async def test_fetch_on_node_rejects_checksum_mismatch(tmp_path: Path, tools: Path, served: bytes) -> None:
    with http_server(Site({NAME: served})) as url, pytest.raises(CorotuiError, match=NAME):
        await fetch_on_node(
            LocalShell(tools), BuildUser("me", str(tmp_path), 1), release(DATA, f"{url}/{NAME}"), str(tmp_path / "x")
        )
    assert not (tmp_path / "x").exists()


async def test_fetch_on_node_reports_http_error(tmp_path: Path, tools: Path) -> None:
    with http_server(Site({})) as url, pytest.raises(WorkError, match="404") as failed:
        await fetch_on_node(LocalShell(tools), BuildUser("me", str(tmp_path), 1), release(DATA, f"{url}/{NAME}"), "x")
    assert "--fetch-on-node" in failed.value.next_step
