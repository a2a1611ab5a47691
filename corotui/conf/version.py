"""corosync versions and the differences between them. corotui uses this module for all version comparisons."""

from dataclasses import dataclass
from functools import lru_cache

from corotui.errors import UsageError
from corotui.patterns import regex

_FORM = regex(r"(\d{1,9})(?:\.(\d{1,9}))?(?:\.(\d{1,9}))?(?:\.\d+)*(?:\.x)?(?:[-+~].*)?")
_MAIN = (9999, 0, 0)
# The last release of each series: "2.x" means 2.4, and "2.4" means 2.4.6.
_LAST_MINOR = {1: 4, 2: 4, 3: 2}
_LAST_PATCH = {(1, 4): 10, (2, 0): 3, (2, 1): 0, (2, 2): 0, (2, 3): 6, (2, 4): 6, (3, 0): 4, (3, 1): 10, (3, 2): 0}


@dataclass(frozen=True, slots=True, order=True)
class Version:
    """A comparable release number. `Version(9999)` is the development branch, "main"."""

    major: int
    minor: int = 0
    patch: int = 0
    features: tuple[str, ...] = ()
    """The FEATURES that `corosync -v` lists. Empty if only the version number is known."""

    @property
    def enforces_encryption(self) -> bool:
        """True if encryption is mandatory. This is the default in 3.2 and later, and a build option can change it."""
        return "enforce_encryption" in self.features or (self >= _STRICT_SINCE and "unencrypted" not in self.features)

    @property
    def has_only_knet(self) -> bool:
        """True if udp and udpu are unavailable. This is the default in 3.2 and later; a build option can change it."""
        return "without_udpu" in self.features or (self >= _STRICT_SINCE and "udpu" not in self.features)

    @property
    def grammar(self) -> int:
        """The corosync.conf grammar of this release: 1, 2 or 3."""
        return min(self.major, 3)

    @property
    def is_main(self) -> bool:
        """True for the development branch."""
        return self.major == _MAIN[0]

    @property
    def has_config_test(self) -> bool:
        """True if the release supports `corosync -t`, which was added in 2.3.4 (exec/main.c)."""
        return self >= _CONFIG_TEST_SINCE

    def __str__(self) -> str:
        return "main" if self.is_main else f"{self.major}.{self.minor}.{self.patch}"


_CONFIG_TEST_SINCE = Version(2, 3, 4)
_STRICT_SINCE = Version(3, 2)
FEATURES = ("enforce_encryption", "unencrypted", "without_udpu", "udpu")
"""The build features that affect encryption and transports."""


@lru_cache(maxsize=64)
def parse_version(text: str) -> Version:
    """Parse a version such as `"3.1.7"`, `"2.4.6-9.el7"`, `"1.4"` or `"main"`.

    "2.4", "2.4.x" and "2.x" mean the last release of that series. 2.99 was the preview of 3.0 and counts as 3.0. Raises
    UsageError for any other text, and for major version 4 and later.
    """
    version = version_or_none(text)
    if version is None or not (version.is_main or 1 <= version.major <= 3):
        raise UsageError(
            f"{text!r} is not a known corosync version",
            next_step="Use a version such as 3.1.7, 2.4.6, 1.4 or main.",
        )
    return version


@lru_cache(maxsize=64)
def version_or_none(text: str) -> Version | None:
    """Parse a version with any major number, or return None if the text is not a version. Never raises."""
    if text == "main":
        return Version(*_MAIN)
    match = _FORM.fullmatch(text.strip().removeprefix("v"))
    if not match:
        return None
    major = int(match[1])
    minor = int(match[2]) if match[2] else _LAST_MINOR.get(major, 0)
    if (major, minor) == (2, 99):
        return Version(3)
    return Version(major, minor, int(match[3]) if match[3] else _LAST_PATCH.get((major, minor), 0))
