"""Find the cause of a failed build step in its output, and the package that is missing. No I/O.

Many messages of ./configure name no file, such as "missing required SCTP headers". The check that has failed last does
name one. The evidence is therefore read in this order: the error, the last check in the output, and the last check in
config.log. Earlier checks are ignored, because many of them are optional.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

from corotui.cluster.commands import command
from corotui.cluster.phrasing import excerpt
from corotui.setup.prerequisites.distributions import BuildDependency, all_dependencies
from corotui.stack.facts.model import Os

_CAUSE = re.compile(
    r"error: (?!in [`'‘])|Cannot allocate memory|No package '|Package requirements \(|cannot find -l"
    r"|undefined reference|multiple definition|is missing on your system|: (?:command )?not found$"
    r"|^(?:nice|tar|xz|gzip): |Permission denied$"
)
"""Matches build log lines that report the cause of a failure rather than a consequence."""
_IS_MISSING = re.compile(
    r"No such file|not (?:be )?found|cannot (?:find|create|run)|were not met|missing|require|need|no acceptable"
    r"|unable to (?:find|use)|went wrong bootstrapping",
    re.IGNORECASE,
)
_CONFIGURE_ERROR = re.compile(r"(?:configure|config\.status): error: ")
_LONGEST_LINE = 500
_ERROR_LINES = 6  # pkg-config's own message follows that of ./configure


class MissingKind(Enum):
    HEADER = "header file"
    MODULE = "pkg-config module"
    LIBRARY = "library"
    PROGRAM = "program"


_NAME = r"(?P<name>\w[\w./+-]{0,99})"
_HEADER = r"(?<![\w./+-])(?P<name>\w[\w./+-]{0,99}\.h)"
_PATTERNS = (
    # The module that pkg-config lacks can be a dependency of the one that ./configure has asked for.
    (MissingKind.MODULE, rf"No package '{_NAME}' found"),
    (MissingKind.MODULE, rf"Package '{_NAME}', required by '.*', not found"),
    (MissingKind.MODULE, rf"(?:Requested|dependency requirement) '{_NAME} >= (?P<version>[\d.]{{1,20}})'"),
    (MissingKind.MODULE, rf"Package requirements \( ?{_NAME}"),
    (MissingKind.HEADER, rf"{_HEADER}: No such file"),
    (MissingKind.HEADER, rf"^(?:configure: error: |checking for ).*?{_HEADER}\b"),
    (MissingKind.LIBRARY, rf"(?:cannot find|^checking for \w+ in) -l{_NAME}"),
    (MissingKind.LIBRARY, r"cannot find S?(?P<name>c)rt1\.o"),  # the start-up code of the C library
    (MissingKind.PROGRAM, r"(?P<name>pkg-config) script could not be found"),
    (MissingKind.PROGRAM, rf"{_NAME}(?:: |: command | command )not found"),
    (MissingKind.PROGRAM, rf"^nice: [`'‘]{_NAME}['’]: No such file"),
    (MissingKind.PROGRAM, rf"[`'‘]{_NAME}['’] is missing on your system"),
    (MissingKind.PROGRAM, rf"(?:^tar.*: |GNU ){_NAME}(?:: Cannot exec|; it is required)"),
)


@dataclass(frozen=True, slots=True)
class MissingFile:
    """Something that a build needs and the build node lacks."""

    kind: MissingKind
    name: str
    version: str = ""
    """The oldest suitable version if an older one is installed, or ""."""

    def packages_for(self, os: Os) -> tuple[str, ...]:
        """Return the distribution's packages that provide it, or () if they are not known."""
        for dependency in all_dependencies().values():
            if self.name in self._names_in(dependency):
                return dependency.packages_for(os)
        return ()

    def _names_in(self, dependency: BuildDependency) -> tuple[str, ...]:
        return {
            MissingKind.HEADER: dependency.headers,
            MissingKind.MODULE: dependency.pkgconfig,
            MissingKind.LIBRARY: dependency.libraries,
            MissingKind.PROGRAM: dependency.programs,
        }[self.kind]

    @property
    def file(self) -> str:
        """The end of the path of the file that provides it."""
        return {
            MissingKind.HEADER: f"/{self.name}",
            MissingKind.MODULE: f"/{self.name}.pc",
            MissingKind.LIBRARY: f"/lib{self.name}.so",
            MissingKind.PROGRAM: f"bin/{self.name}",
        }[self.kind]


def first_error(lines: Sequence[str]) -> str:
    """Return the first line that reports the cause of a failure, or else the last line."""
    return excerpt(lines[_cause_index(lines)].strip(), _LONGEST_LINE) if lines else ""


def _cause_index(lines: Sequence[str]) -> int:
    return next((index for index, line in enumerate(lines) if _CAUSE.search(line)), len(lines) - 1)


def find_missing(lines: Sequence[str], config_log: Sequence[str] = ()) -> MissingFile | None:
    """Return what a failed step lacks, or None if its output does not show that anything is missing."""
    if not lines:
        return None
    index = _cause_index(lines)
    cause = lines[index]
    if not _IS_MISSING.search(cause):
        return None
    if not _CONFIGURE_ERROR.search(cause):
        return _missing_in([cause])
    if "no acceptable C compiler" in cause:  # the last check is that for another system's compiler
        return MissingFile(MissingKind.PROGRAM, "gcc")
    error = lines[index : index + _ERROR_LINES]
    for evidence in (error, _last_failed_check(lines[:index]), _last_logged_check(config_log)):
        if missing := _missing_in(evidence):
            return missing
    return None


def _last_failed_check(lines: Sequence[str]) -> list[str]:
    """Return the last "checking" line of the output if that check has failed."""
    checks = [line for line in lines if line.startswith("checking ")]
    return [line for line in checks[-1:] if line.endswith(" no")]


def _last_logged_check(config_log: Sequence[str]) -> list[str]:
    """Return the messages of the last check in config.log, without its test program."""
    messages: list[str] = []
    for line in config_log:
        if line.startswith("## Cache variables"):
            break
        if re.match(r"(?:configure|config\.status):\d+: (?:checking|executing) ", line):
            messages.clear()
        elif not line.startswith("|"):
            messages.append(line)
    return messages


def _missing_in(lines: Sequence[str]) -> MissingFile | None:
    for kind, pattern in _PATTERNS:
        for line in lines:
            if match := re.search(pattern, line[:_LONGEST_LINE]):
                name = match["name"]
                if kind is MissingKind.PROGRAM:  # a message can begin with "Doxygen", or give a path
                    name = name.lower().rpartition("/")[2]
                return MissingFile(kind, name, match.groupdict().get("version") or "")
    return None


def install_advice(missing: MissingFile, os: Os, node: str) -> str:
    """Return how to install what is missing, as the first part of a sentence."""
    version = f" (version {missing.version} or later)" if missing.version else ""
    if packages := missing.packages_for(os):
        return f"Install {' '.join(packages)}{version} on {node}"
    advice = f"Install the package with the {missing.kind.value} {missing.name}{version} on {node}"
    if search := _search_command(missing, os):
        advice += f" (`{search}` finds it)"
    return advice


def _search_command(missing: MissingFile, os: Os) -> str:
    """Return the command that lists the packages that provide it, or "" for an unknown package manager."""
    if os.package_tool == "apt":
        return command("apt-file", "search", missing.file)
    if os.package_tool in ("dnf", "yum"):
        return command(os.package_tool, "provides", f"*{missing.file}")
    if os.package_tool == "zypper" and missing.kind is MissingKind.MODULE:
        return command("zypper", "search", "--provides", f"pkgconfig({missing.name})")
    if os.package_tool == "zypper":
        return command("zypper", "search", "--file-list", missing.file)
    return ""
