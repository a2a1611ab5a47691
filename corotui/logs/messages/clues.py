"""Understand a message that the dictionary lacks by its parts. Pure.

The program gives the part of the cluster. The system's error or the subject of the message gives the check, and the
path, address or option in it gives the thing to check. All of this is inferred. The clues are in clues.toml.
"""

import re
import shlex
import tomllib
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.finding import Remedy
from corotui.cluster.redaction import redact
from corotui.conf import options
from corotui.logs.messages.components import StackComponent, component_named_in, component_of
from corotui.patterns import regex

_MAX_TEXT = 2000  # characters
_MAX_PATH = 400  # characters
_PATH = regex(
    r"(?<![\w.:/-])/(?:etc|var|usr|dev|run|srv|opt|mnt|home|sys|proc|tmp|lib|data|root)(?:/[\w.@+:\ufffd-]+)+"
)
_PROGRAM = regex(r".*/s?bin/[^/]+")
_SENTENCE_WORD = (
    r"(?:an?|the|and|or|but|as|at|by|for|from|in|into|of|on|to|with|without|because|due|after|before|while|when|if"
    r"|is|was|are|were|has|have|had|does|doesn|did|do|can|cannot|could|couldn|will|would|must|should|may|isn"
    r"|not|no|already|still|exists|missing|busy|failed|fails|failure|error|errno|rc|returned|exited|timed|line"
    r"|file|directory|device|permission)\b(?![/.-]\w)"
)
"""A word that follows a path in a sentence. Any other word can be the rest of a path that has a space."""
_LETTER = r"\w\xa1-\xff\ufffd"  # a letter in another encoding can have become a symbol of Latin-1
_REST_OF_PATH = regex(rf"(?i)(?:/? (?!{_SENTENCE_WORD})[{_LETTER}][{_LETTER}.@+/-]*)+")
_QUOTES = ('""', "''", "`'", "``", "[]")
_ADDRESS = regex(r"(?<![\w.])(?:[0-9]{1,3}\.){3}[0-9]{1,3}(?![\w.]\w)")
_CONF_OPTION = regex(
    r"\b(?:totem|quorum|nodelist|logging|system|nozzle|resources)(?:\.+\w+){1,5}|\b[a-z0-9]+(?:_[a-z0-9]+)+\b"
)
_OTHER_OPTIONS = (
    (regex(r"\bSBD_[A-Z_]{2,40}\b"), "/etc/sysconfig/sbd or /etc/default/sbd"),
    (regex(r"\bCIB_[a-z_]{2,40}\b"), "the environment of the command"),
    (regex(r"\bPCMK_[a-z_]{2,40}\b"), "/etc/sysconfig/pacemaker or /etc/default/pacemaker"),
    (
        regex(
            r"(?<![\w-])(?:pcmk_(?:host|delay|reboot|off|monitor|action)_[a-z]+|(?:stonith|fencing)-(?:enabled|action|timeout)"
            r"|no-quorum-policy|on-fail|target-role|migration-threshold|failure-timeout|multiple-active|clone-(?:node-)?max"
            r"|promoted-(?:node-)?max|resource-stickiness|cluster-ipc-limit|validate-with)(?![\w-])"
        ),
        "`cibadmin --query`",
    ),
)
"""The names of settings, and where each is set."""
_SOURCE_FILES = (".c", ".pm", ".py")
"""Such a path only says where the program has failed."""
_READ_CONF = ("corosync", "corosync-qdevice")


@dataclass(frozen=True, slots=True)
class Clue:
    """Words that show what to check. Its texts can have {node}, {unit}, {path}, {address}, {option} and {place}."""

    key: str
    means: str
    title: str
    check: str
    words: str = ""
    """A pattern, which ignores case."""
    needs: str = ""
    """The kind of object that the message must name."""
    components: Sequence[str] = ()
    """The only parts to which it applies."""
    is_reason: bool = False
    """True for an error of the system. It says what is wrong, in any program. Other clues apply only to the stack."""
    points_to: str = ""
    """The program that the author of the message needs, and whose earlier error is the better answer."""


@dataclass(frozen=True, slots=True)
class MessageReading:
    """What the parts of an unknown message show."""

    component: StackComponent | None
    clue: Clue | None
    values: Mapping[str, str]
    """The values of the placeholders."""

    @property
    def meaning(self) -> str:
        """Sentences about the clue and the part of the cluster."""
        sentences = [self.clue.means.format_map(self.values)] if self.clue else []
        if self.component is not None:
            sentences.append(f"{self.component.role}.")
        return " ".join(sentences)

    @property
    def check(self) -> str:
        """What to run, or "" if neither the program nor the words are known."""
        source = self.clue or self.component
        words = {name: shlex.quote(self.values[name]) for name in ("path", "unit") if name in self.values}
        return "" if source is None else source.check.format_map({**self.values, **words})

    def remedy(self, then: str = "") -> Remedy | None:
        """Return the check as a manual fix. `then` is a sentence that follows it."""
        source = self.clue or self.component
        if source is None:
            return None
        steps = [self.check, then]
        is_reason = self.clue is not None and self.clue.is_reason
        if self.component is not None and not is_reason:
            log = shlex.join(("journalctl", "-b", "-u", self.component.unit))
            steps.append(f"`{log}` has the earlier lines, and `corotui man {self.component.page}` describes this part.")
        title = source.title.format_map(self.values)
        return Remedy(title, privileged=False, manual=" ".join(filter(None, steps)), is_general=not is_reason)


def understand(program: str, text: str, node: str = "", before: Sequence[str] = ()) -> MessageReading:
    """Return what a message shows. `before` has the program's preceding lines, which count if it has no clue itself."""
    component = component_of(program, text) if program else component_named_in([text, *reversed(before)])
    values = {"node": node or "the node", "unit": component.unit if component else "UNIT", "address": "ADDRESS"}
    for distance, line in enumerate(redact(whole[:_MAX_TEXT]) for whole in (text, *reversed(before))):
        objects = _objects(line, component)
        for clue in load_clues():
            if _fits(clue, line, component, objects) and (distance == 0 or clue.is_reason):
                return MessageReading(component, clue, values | objects)
    return MessageReading(component, None, values)


def _fits(clue: Clue, text: str, component: StackComponent | None, objects: Mapping[str, str]) -> bool:
    if component is None and not clue.is_reason:
        return False
    if clue.components and (component is None or component.key not in clue.components):
        return False
    if clue.needs and clue.needs not in objects:
        return False
    return re.search(clue.words, text, re.IGNORECASE) is not None


def _objects(text: str, component: StackComponent | None) -> dict[str, str]:
    objects = {}
    if path := _path(text):
        objects["path"] = path
    if address := _ADDRESS.search(text):
        objects["address"] = address[0]
    for pattern, place in _OTHER_OPTIONS:
        if option := pattern.search(text):
            return objects | {"option": option[0], "place": place}
    if component is not None and component.unit in _READ_CONF:
        for name in _CONF_OPTION.findall(text):
            if "." in name or options.find_by_name(name):
                return objects | {"option": name, "place": "/etc/corosync/corosync.conf"}
    return objects


def _path(text: str) -> str:
    """Return the first path in a message, or "" if there is none or it is not certain."""
    for match in _PATH.finditer(text):
        path = match[0].rstrip(".:")
        # A program can begin its message with its own path.
        if path.endswith(_SOURCE_FILES) or (match.start() == 0 and match[0].endswith(":")):
            continue
        rest = _REST_OF_PATH.match(text, match.end())
        has_ended = path != match[0] or _PROGRAM.fullmatch(path)  # arguments follow a program
        if rest and not has_ended:
            around = text[: match.start()][-1:] + text[rest.end() : rest.end() + 1]
            if around not in _QUOTES:
                return ""
            path += rest[0]
        # U+FFFD stands for a byte in an unknown encoding.
        return "" if "\ufffd" in path or len(path) > _MAX_PATH else path
    return ""


@cache
def load_clues() -> tuple[Clue, ...]:
    """Return all clues, the most telling first."""
    table = tomllib.loads(Path(__file__).with_name("clues.toml").read_text("utf-8"))
    return tuple(Clue(key, **entry) for key, entry in table.items())
