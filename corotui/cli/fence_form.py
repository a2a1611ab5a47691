"""Fills the form of a fence agent from arguments, files and prompts."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path

from corotui.changes.fence_devices.form import MAX_VALUE, FenceForm, FormField, exposed_secret, form_error
from corotui.changes.fence_devices.requests import AddDevicesRequest, FieldKey
from corotui.cli.output import Output
from corotui.cli.terminal_input import prompt_secret, prompt_text
from corotui.cluster.phrasing import excerpt
from corotui.errors import UsageError
from corotui.ssh.prompts import Secret

_STDIN = "-"
_MAX_FILE = 4 * MAX_VALUE + 3  # bytes; more than a valid secret and its line ending


def parse_key(text: str) -> FieldKey:
    """Parse [NODE:]NAME."""
    node, _, parameter = text.rpartition(":")
    return FieldKey(parameter, node)


def parse_values(words: Sequence[str]) -> dict[FieldKey, str]:
    """Parse [NODE:]NAME=VALUE. Raises UsageError without quoting a value, which could be a password."""
    values: dict[FieldKey, str] = {}
    for position, word in enumerate(words, 1):
        name, equals, value = word.partition("=")
        key = parse_key(name)
        if not equals or not key.parameter:
            raise UsageError(f"Parameter {position} is not of the form NAME=VALUE or NODE:NAME=VALUE.")
        if problem := exposed_secret(key, value):
            raise form_error(problem)
        if key in values:
            raise UsageError(f"{excerpt(name, 40)} is given twice.", next_step="Use NODE:NAME=VALUE for single nodes.")
        values[key] = value
    return values


def read_secrets(options: Sequence[str]) -> dict[FieldKey, Secret]:
    """Read the files of --password-file. Raises UsageError if one cannot be read."""
    secrets = {}
    by_path: dict[str, Secret] = {}
    for option in options:
        name, equals, path = option.partition("=")
        if not equals or "/" in name:
            name, path = "password", option
        if path not in by_path:
            by_path[path] = _read_secret(path)
        secrets[parse_key(name)] = by_path[path]
    return secrets


def _read_secret(path: str) -> Secret:
    try:
        if path != _STDIN:
            with Path(path).expanduser().open("rb") as file:
                data = file.read(_MAX_FILE)
        elif sys.stdin is None or sys.stdin.isatty():
            raise UsageError(
                "--password-file - needs a pipe.", next_step="To type the password, use --prompt password."
            )
        else:
            data = sys.stdin.buffer.read(_MAX_FILE)
        return Secret.from_text(data.decode("utf-8-sig").removesuffix("\n").removesuffix("\r"))
    except (OSError, RuntimeError, ValueError) as error:  # the path is not quoted, because it may be the password
        reason = error.strerror if isinstance(error, OSError) else "it is not a file with UTF-8 text"
        raise UsageError(f"Cannot read the file of --password-file: {reason}.") from None


def parameter_lines(form: FenceForm) -> Iterator[str]:
    """Yield one line for each field of the form."""
    width = max(len(item.name) for item in form.fields)
    for item in form.fields:
        notes = "; ".join(item.notes)
        yield f"{item.name:{width}}  {item.parameter.description}" + (f" ({notes})" if notes else "")


class FormPrompter:
    """Prompts for the values that a request lacks, and repeats a prompt until its answer is valid."""

    def __init__(self, out: Output, form: FenceForm, request: AddDevicesRequest) -> None:
        self._out = out
        self._form = form
        self.request = request

    async def fill(self, secrets: Sequence[FieldKey], *, offers_more: bool) -> None:
        """Prompt for `secrets`, and for the usual fields of the nodes that have no device yet."""
        form = self._form
        for key in secrets:
            await self._prompt_secret(key, is_needed=True)
        if not self.request.values and not self.request.secrets:
            await self._offer_remote_nodes()
        for item in form.fields:
            unset = form.unset_nodes(item, self.request)
            nodes = [node for node in unset if item.is_needed or node not in form.current]
            if not item.is_usual or not nodes or (item.parameter.is_secret and not item.parameter.script):
                continue
            if not item.is_per_node and len(nodes) == len(form.targets(self.request)):
                nodes = [""]
            for node in nodes:
                await self._prompt_field(item, FieldKey(item.name, node))
        while offers_more and await self._prompt_more():
            pass

    async def _offer_remote_nodes(self) -> None:
        form = self._form
        for node, item in product(form.remote_nodes, form.fields):
            if node in form.current or not item.is_per_node:
                continue
            key = FieldKey(item.name, node)
            question = f"The {item.name} that fences the remote node {node} (Enter omits the node) [{key}]: "
            while not self._accept(key, await self._answer(question)):
                pass

    async def _prompt_field(self, item: FormField, key: FieldKey) -> None:
        if item.parameter.is_secret:
            await self._prompt_secret(key, is_needed=item.is_needed)
            return
        while True:
            answer = await self._answer(f"{item.parameter.description or item.name} [{key}]: ")
            if (answer or not item.is_needed) and self._accept(key, answer):
                return

    async def _prompt_secret(self, key: FieldKey, *, is_needed: bool) -> None:
        while True:
            secret = await prompt_secret(self._out, f"Secret, not shown [{key}]: ")
            if secret is None:
                raise _ended()
            if not secret and not is_needed:
                return
            problem = self._form.check_secret(key, secret.text())
            if problem is None:
                self.request = replace(self.request, secrets={**self.request.secrets, key: secret})
                return
            self._out.important(problem.what)

    async def _prompt_more(self) -> bool:
        """Prompt for one further parameter. Return False if the operator has no more."""
        answer = await self._answer("Another parameter as [NODE:]NAME=VALUE (? lists them, Enter continues): ")
        name, equals, value = answer.partition("=")
        if equals:
            self._accept(parse_key(name), value)
        elif answer:
            for line in parameter_lines(self._form):
                self._out.important(f"  {line}")
        return bool(answer)

    def _accept(self, key: FieldKey, value: str) -> bool:
        problem = self._form.check_value(key, value)
        if problem is not None:
            self._out.important(f"{problem.what} {problem.next_step}".rstrip())
        elif value:
            self.request = replace(self.request, values={**self.request.values, key: value})
        return problem is None

    async def _answer(self, question: str) -> str:
        answer = await prompt_text(self._out, question)
        if answer is None:
            raise _ended()
        return answer.strip()


def _ended() -> UsageError:
    return UsageError("The input ended before all parameters were given.", changed="No device was changed.")
