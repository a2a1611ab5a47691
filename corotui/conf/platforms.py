"""The timeouts that vendors require on each cloud. The values and their sources are in platforms.toml."""

import tomllib
from functools import cache
from importlib.resources import files

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class CloudPlatform:
    """The recommended timeouts for one cloud."""

    name: str
    token: int
    """The token timeout in ms."""
    consensus: int
    """The consensus timeout in ms. It is 1.2 times `token`, which is also what corosync calculates."""
    fencing_timeout: int = 0
    """Pacemaker's stonith-timeout in seconds, or 0 if no vendor gives one."""
    watchdog_timeout: int = 0
    """SBD's watchdog timeout in seconds, or 0 if no vendor gives one."""
    source: str = ""
    """The document that gives these values, with its year, or "" for corotui's own values."""


_OTHER_CLOUD = CloudPlatform("a cloud", 10_000, 12_000)


@cache
def _platforms() -> dict[str, CloudPlatform]:
    platforms: dict[str, CloudPlatform] = {}
    for key, values in tomllib.loads(files("corotui.conf").joinpath("platforms.toml").read_text("utf-8")).items():
        aliases = values.pop("aliases")
        platforms |= dict.fromkeys((key, *aliases), CloudPlatform(**values))
    return platforms


def platform_for(cloud: str) -> CloudPlatform | None:
    """Return the timeouts for a cloud provider, or None if `cloud` is empty."""
    return _platforms().get(cloud.lower(), _OTHER_CLOUD) if cloud else None
