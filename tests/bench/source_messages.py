"""Give each error and warning in the sources of the cluster stack to `doctor --from`, as one line of a journal.

    python -m tests.bench.source_messages FOLDER [--sample 50] [--seed 1]

FOLDER has checkouts named corosync, kronosnet, corosync-qdevice, pacemaker, sbd, pve-cluster and pve-ha-manager. The
placeholders of each format get made-up values. Prints, for each project, how many answers name the right part of the
cluster, how many have a step for the line's own words, and how many ignore it. --sample prints answers to be graded.
"""

import argparse
import asyncio
import json
import random
import re
import tempfile
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.from_files import FileDiagnosis, diagnose_files
from corotui.errors import FileError
from corotui.logs.errors.summary import explain_log_line
from corotui.logs.messages.components import load_components
from corotui.logs.messages.explain import find_message

_STRINGS = r'((?:"(?:[^"\\\n]|\\.)*"\s*(?:[A-Z_a-z]\w*\s*(?="))?)+)'
_LEVELS = "ERROR|ERR|WARNING|CRIT|ALERT|EMERG"
_CALLS = {
    "corosync": r"\w*(?:log_printf|PERROR) ?\((?:\w+,\s*)?"
    rf"(?:LOGSYS_LEVEL_(?:{_LEVELS})|[\w>-]*level_(?:error|warning|security)),",
    "kronosnet": r"log_(?:err|warn)\(knet_h, \w+,",
    "corosync-qdevice": rf"log(?:_err|_nss)?\(LOG_(?:{_LEVELS}),",
    "pacemaker": r"(?:crm|pcmk_|pcmk__config|pcmk__sched)_(?:err|warn|crit|emerg)\((?:scheduler,)?",
    "sbd": rf"(?:cl_log\(LOG_(?:{_LEVELS}),|cl_perror\()",
    "pve-cluster": r"cfs_(?:dom_)?critical\(\s*(?:[\w>-]+,)?",
    "pve-ha-manager": r"log\(\s*['\"](?:err|error|warn|warning)['\"],",
}
_PARTS = {
    "corosync": "corosync",
    "kronosnet": "link",
    "corosync-qdevice": "quorum device",
    "pacemaker": "Pacemaker",
    "sbd": "SBD",
    "pve-cluster": "/etc/pve",
    "pve-ha-manager": "HA",
}
"""The word by which an answer names the part."""
_FILES = {
    "corosync": ("startup", "ring", "reload", "quorum", "ipc", "knet", "codes"),
    "kronosnet": ("knet", "ring", "startup"),
    "corosync-qdevice": ("qdevice", "codes"),
    "pacemaker": ("pacemaker", "codes"),
    "sbd": ("sbd",),
    "pve-cluster": ("proxmox", "codes"),
    "pve-ha-manager": ("proxmox",),
}
"""The files of the dictionary that are about the part."""
_SKIPPED = re.compile(r"(?i)(?:^|/)(?:tests?|tools|cts|maint|sim|agents|libnozzle|bindings)/|test[-_]|-tool\.c")
_PLACEHOLDER = re.compile(r"%[-#+ 0-9.*]*(?:hh|h|ll|l|z|j)?[a-zA-Z]|\$\{?\w+\}?(?:->\{\w+\})*|\$[@!]")


@dataclass(frozen=True)
class SourceMessage:
    project: str
    line: str
    text: str


def tag_of(project: str, path: str, source: str, call: str) -> str:
    """Return what the journal has between the host and the message."""
    name = Path(path).stem
    if project == "corosync":
        declared = re.search(r'LOGSYS_DECLARE_SUBSYS ?\("(\w+)"', source)
        return f"corosync[7]:   [{declared[1] if declared else 'KNET' if 'knet' in name else 'TOTEM':6}] "
    if project == "kronosnet":
        return f"corosync[7]:   [KNET  ] {call.rstrip(',').split('_')[-1].lower()}: "
    if project == "corosync-qdevice":
        return "corosync-qnetd[7]: " if "qnetd" in name else "corosync-qdevice[7]: "
    if project == "pacemaker":
        daemon = (
            path.split("/")[1] if path.startswith("daemons/") else "schedulerd" if "/pengine/" in path else "controld"
        )
        program = daemon if daemon == "pacemakerd" else f"pacemaker-{daemon}"
        return f"{program}[7]:  {'warning' if 'warn' in call else 'error'}: "
    if project == "sbd":
        return f"sbd[7]:  {'warning' if 'WARN' in call else 'error'}: main: "
    if project == "pve-cluster":
        domain = re.search(r'G_LOG_DOMAIN "(\w+)"', source)
        return f"pmxcfs[7]: [{domain[1] if domain else 'main'}] crit: "
    return "pve-ha-lrm[7]: " if name == "LRM" else "pve-ha-crm[7]: "


def filled(form: str, call: str) -> str:
    """A string after "file" is a path, and one at the end after a colon is an error of the system."""

    def value(match: re.Match[str]) -> str:
        before = form[: match.start()].lower()
        if match[0][0] == "%" and match[0][-1] not in "sm":
            return "3"
        if re.search(r"(?:file|directory|open|device|path)\W*$", before):
            return "/var/lib/example/data"
        is_last = not form[match.end() :].strip(" .)'")
        return "Invalid argument" if is_last and before.rstrip().endswith((":", " -")) else "example"

    text = _PLACEHOLDER.sub(value, form)
    return f"{text}: Invalid argument" if re.match(r"\w*(?:PERROR|perror|log_err\(LOG)", call) else text


def messages_of(project: str, folder: Path) -> Iterator[SourceMessage]:
    seen = set()
    for path in sorted((*folder.rglob("*.c"), *folder.rglob("*.pm"))):
        relative = str(path.relative_to(folder))
        source = "" if _SKIPPED.search(relative) else path.read_text(errors="replace")
        for match in re.finditer(rf"({_CALLS[project]})\s*{_STRINGS}", source):
            pieces = re.findall(r'"((?:[^"\\\n]|\\.)*)"(\s*PRI\w+)?', match[2])
            form = "".join(piece + ("u" if macro else "") for piece, macro in pieces)
            text = filled(form.replace("\\n", " ").replace('\\"', '"').strip(), match[1])
            if text not in seen and len(re.findall(r"[A-Za-z]{2,}", _PLACEHOLDER.sub("", form))) >= 2:
                seen.add(text)
                yield SourceMessage(
                    project, f"Mar 04 10:15:09 ash {tag_of(project, relative, source, match[1])}{text}", text
                )


def grades_of(message: SourceMessage, diagnosis: FileDiagnosis | None) -> list[str]:
    if diagnosis is None:
        return ["ignored"]
    findings = diagnosis.findings
    known = explain_log_line(message.line)
    if not findings and known is not None and known.message.severity == "info":
        return ["known as harmless"]
    if not findings:
        is_quoted = any(
            message.text[:20] in text for text in (*diagnosis.limits.sentences, *diagnosis.limits.unread.messages)
        )
        return ["only listed as unread" if is_quoted else "ignored"]
    first = findings[0]
    entry = find_message(first.code)
    is_right = _PARTS[message.project] in first.why or (entry is not None and entry.file in _FILES[message.project])
    return ["right part"] * is_right + ["own step"] * (entry is not None or not _is_general(first))


def _is_general(finding: Finding) -> bool:
    """True if the step does not depend on the words of the message."""
    checks = tuple(component.check.format(node="ash") for component in load_components())
    return not finding.remedies or finding.remedies[0].manual.startswith(("Correct what", *checks))


def answer(message: SourceMessage, path: Path) -> FileDiagnosis | None:
    path.write_text(f"{message.line}\n")
    try:
        return asyncio.run(diagnose_files([str(path)]))
    except FileError:
        return None


def measure(messages: list[SourceMessage], sample: list[SourceMessage], shown: str) -> dict[str, Counter[str]]:
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    with tempfile.TemporaryDirectory() as folder:
        for message in messages:
            diagnosis = answer(message, Path(folder, "journal.txt"))
            grades = grades_of(message, diagnosis)
            for project in (message.project, "all"):
                counts[project].update(("messages", *grades))
            if message in sample or (shown and shown not in grades):
                print(message.line[20:])
                for finding in diagnosis.findings[:1] if diagnosis else ():
                    steps = [f"{remedy.title}. {remedy.manual}" for remedy in finding.remedies[:1]]
                    print(f"    [{finding.code}] {finding.why}", *steps, sep="\n    ")
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--sample", type=int, default=0, help="print this many answers, and measure only those")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--without", default="", metavar="GRADE", help="print the answers that lack a grade")
    args = parser.parse_args()
    messages = [message for project in _CALLS for message in messages_of(project, args.folder / project)]
    sample = random.Random(args.seed).sample(messages, args.sample)
    print(json.dumps(measure(sample or messages, sample, args.without), indent=1))


if __name__ == "__main__":
    main()
