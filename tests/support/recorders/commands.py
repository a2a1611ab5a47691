"""Record inputs for the commands that need no node, with what the release answered.

    cd RELEASE_TREE; PYTHONPATH=. python -P CHECKOUT/tests/support/recorders/commands.py CHECKOUT/tests/released/VERSION

Writes conf-codes.jsonl (a file for each diagnostic code of `conf check`), json-keys.json (every key that these
commands printed, including the keys of maps, with the types of its values) and limits.jsonl (the oversized inputs that
the release refused, and the largest ones that it accepted).
"""

import contextlib
import io
import json
import runpy
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from corotui.cli.main import main
from tests.support.conf_examples import EXAMPLES, Example

# By path, because `tests` is the release's package here.
key_types = runpy.run_path(str(Path(__file__).parents[1] / "json_keys.py"))["key_types"]

COMMANDS = (
    "conf explain --all",
    "conf explain --all --corosync 2.4.6",
    "conf explain totem.token",
    "conf explain totem",
    "conf explain two-node-missing",
    "conf new a=10.0.0.1,10.1.0.1 b=10.0.0.2,10.1.0.2",
    "conf check good.conf bad.conf absent.conf",
    "conf diff good.conf bad.conf",
    "conf format bad.conf",
    "conf convert old.conf",
    "explain host-firewall",
    "explain quorum",
)
FILES = {
    "good.conf": EXAMPLES["two-node-missing"].good,
    "bad.conf": EXAMPLES["two-node-missing"].bad + b"logging {\nto_sislog: yes\n}\n",
    "old.conf": EXAMPLES["multicast"].bad,
}

REFUSED = ("file-too-large",)
"""Codes of files that `conf check` refuses with an error instead of a diagnostic. LIMITS has their inputs."""

CHECK = "conf check corosync.conf"
FACTS = "facts . --node absent"  # reads cluster.toml, then fails before it connects
CLUSTER = '[cluster]\nname = "db"\n[[node]]\nname = "node1"\nhost = "127.0.0.1"\n'
NESTED = [("[", 100_000), ("]", 100_000)]
COMMENT = "#" * 255 + "\n"
LIMITS = {
    "conf size": (CHECK, "corosync.conf", [(COMMENT, 1024), ("\n", 1)]),
    "conf lines": (CHECK, "corosync.conf", [("#\n", 6001)]),
    "conf sections": (CHECK, "corosync.conf", [("a {\n}\n", 1001)]),
    "conf nesting": (CHECK, "corosync.conf", [("a {\n", 1001), ("}\n", 1001)]),
    "facts nesting": ("conf check /dev/null --facts facts.json", "facts.json", NESTED),
    "report nesting": ("doctor --from report.json", "report.json", NESTED),
    "cluster.toml size": (FACTS, "cluster.toml", [(CLUSTER, 1), (COMMENT, 4096)]),
    "cluster.toml nesting": (FACTS, "cluster.toml", [("a = ", 1), *NESTED]),
    "cluster.toml digits": (FACTS, "cluster.toml", [("a = ", 1), ("1", 5000)]),
    "largest conf size": (CHECK, "corosync.conf", [(COMMENT, 1024)]),
    "largest conf lines": (CHECK, "corosync.conf", [("#\n", 6000)]),
    "largest conf sections": (CHECK, "corosync.conf", [("a {\n}\n", 1000)]),
    "largest cluster.toml": (FACTS, "cluster.toml", [(CLUSTER, 1), (COMMENT, 4095)]),
}
"""For each limit: the command, the file name, and the file content as pairs of text and repeat count."""


def run(words: Sequence[str], files: Mapping[str, str]) -> tuple[int, list[Any]]:
    """Run a command in a folder with these files. Return its exit code and JSON documents."""
    printed = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.redirect_stdout(printed):
        for name, text in files.items():
            Path(name).write_bytes(text.encode("latin-1"))
        exit_code = main([*words, "--json"])
    printed.seek(0)
    return exit_code, [json.loads(line) for line in printed]


def conf_case(code: str, example: Example) -> dict[str, object]:
    environment = example.environment
    words = ["conf", "check", "corosync.conf", "--corosync", example.corosync]
    files = {"corosync.conf": example.bad.decode("latin-1")}
    if environment.cloud:
        words += ["--cloud", environment.cloud]
    if environment.latency_ms is not None:
        words += ["--latency", str(environment.latency_ms)]
    if environment.host is not None:
        host = asdict(environment.host)
        keys = ("hostname", "addresses", "hosts", "authkey_bytes", "files", "directories", "users", "groups")
        files["facts.json"] = json.dumps({key: host[key] for key in keys}, default=sorted)
        words += ["--facts", "facts.json"]
    exit_code, (document,) = run(words, files)
    severity = next(found["severity"] for found in document["diagnostics"] if found["code"] == code)
    return {"code": code, "severity": severity, "exit code": exit_code, "words": words, "files": files}


def key_cases(files: Mapping[str, str]) -> Iterator[tuple[str, object]]:
    for command in COMMANDS:
        exit_code, documents = run(command.split(), files)
        yield command, {"exit code": exit_code, "keys": key_types(documents)}


def limit_cases() -> Iterator[dict[str, object]]:
    for name, (command, file, parts) in LIMITS.items():
        words = command.split()
        exit_code, (document,) = run(words, {file: "".join(text * count for text, count in parts)})
        error = document.get("error")
        if error == "FileError" or name.startswith("largest"):
            yield {"limit": name, "exit code": exit_code, "error": error, "words": words, "file": file, "parts": parts}


def record(out: Path) -> None:
    examples = {code: example for code, example in EXAMPLES.items() if code not in REFUSED}
    cases = [conf_case(code, example) for code, example in sorted(examples.items())]
    (out / "conf-codes.jsonl").write_text("".join(f"{json.dumps(case)}\n" for case in cases))
    (out / "limits.jsonl").write_text("".join(f"{json.dumps(case)}\n" for case in limit_cases()))
    files = {name: data.decode("latin-1") for name, data in FILES.items()}
    keys = {"files": files, "commands": dict(key_cases(files))}
    (out / "json-keys.json").write_text(json.dumps(keys, indent=1) + "\n")


if __name__ == "__main__":
    record(Path(sys.argv[1]))
