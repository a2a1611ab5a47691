"""An operator who makes the choices of a case, and otherwise only takes the action that the screen offers."""

import re
from collections import Counter
from dataclasses import dataclass, field
from ipaddress import ip_network

from corotui.setup.source.releases import Release
from tests.support.guided.cases import Case
from tests.support.guided.machines import Machines
from tests.support.guided.screen import LostError, SetupScreen
from tests.support.nodes.console_driver import PROMPT

DIRECTORY = "db"
_ATTEMPTS = 2  # the set-up has stopped if the same offer has led nowhere this often
_MOST_DIALOGS = 12
_SEARCH = "\x06"
_BACKSPACE = "\x7f"
_END = "\x1b[F"


@dataclass
class Operator:
    """Works only with keys and the screen. It reads no file, and does not know where the case must stop."""

    screen: SetupScreen
    case: Case
    machines: Machines
    release: Release | None
    mirror: str
    taken: list[tuple[str, str]] = field(default_factory=list)
    """The step and the text of each offer that was taken."""

    def create_cluster(self) -> None:
        self.screen.wait("the list of clusters", lambda: self.screen.shows("n new"))
        practice = self.machines.practice
        hosts = ",".join(node.host for node in practice.nodes)
        self.screen.ui.press("n")
        self.screen.wait("the form", lambda: self.screen.shows("cluster name"))
        self.screen.press("\t".join((DIRECTORY, hosts, practice.shape.user, str(practice.key))))
        if self.case.obstacle == "sudo-not-chosen":
            self.screen.press("\t", " ")
        self.screen.press("Enter")
        self.screen.wait("the first step", lambda: not self.screen.shows("cluster name"))
        self.screen.press()
        self._answer_dialogs()

    def follow_screen(self) -> None:
        """Continue until the set-up is finished or has stopped. A failed rollout is not tried again."""
        screen = self.screen
        choices = {
            "Software": self._choose_software,
            "Network": self._choose_links,
            "Configuration": self._choose_transport,
        }
        attempts: Counter[tuple[str, str]] = Counter()
        while not screen.is_finished:
            if screen.step in choices:
                choices.pop(screen.step)()
            else:
                offer = (screen.step, screen.offer)
                if attempts[offer] == (1 if screen.step == "Rollout" else _ATTEMPTS):
                    return
                attempts[offer] += 1
                self.taken.append(offer)
                screen.press("Enter")
            self._answer_dialogs()

    def _answer_dialogs(self) -> None:
        screen = self.screen
        for _ in range(_MOST_DIALOGS):
            if not screen.buttons:
                return
            if " y " in screen.buttons:
                screen.wait("a prompt that accepts keys", lambda: PROMPT in screen.buttons)
                screen.press("y")
            elif screen.shows("╭─ Archive and mirror"):
                screen.press("Esc")  # the operator has no other source
            else:
                password = self.machines.practice.password if screen.shows("╭─ sudo on") else ""
                screen.ui.answer(password)
                screen.press("Enter")
        raise LostError("The dialogs do not end.")

    def _choose_software(self) -> None:
        if self.case.method == "source" and self.release is not None:
            self.screen.press("c")
            self.screen.select(rf"{re.escape(self.release.version)} ")
            self.screen.press("Enter")
            self.screen.fill_form("e", "", "", self.mirror)

    def _choose_links(self) -> None:
        """Add the links that the console has not recommended, and remove the network of SSH."""
        screen = self.screen
        for_ssh = rf"\[x\] {ip_network((self.machines.victim.host, 24), strict=False)}"
        is_used = screen.shows(for_ssh)
        missing = [link for link in self.machines.links if not screen.shows(rf"\[x\] {link.network}")]
        for link in missing:
            screen.fill_form("a", str(link.network))
        if is_used:
            screen.select(for_ssh)
            screen.press(" ")

    def _choose_transport(self) -> None:
        screen = self.screen
        if screen.shows(rf"transport: {self.case.transport}\b"):
            return
        screen.press("e", _SEARCH, "transport:", "Enter")
        screen.press(_END, _BACKSPACE * len("knet"), self.case.transport)  # "udpu" has the same length
        screen.press("Esc")
        if not screen.offer:  # the first Esc has closed the list of completions
            screen.press("Esc")
