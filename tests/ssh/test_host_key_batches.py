"""One prompt for the unknown host keys of several nodes."""

import asyncio
from collections.abc import Sequence

import pytest

from corotui.ssh.prompts import CachedPrompts, UnknownKey
from tests.support.ssh.scripted_operator import Operator


class BatchOperator(Operator):
    """Gives `answer` for several keys, and rejects a single key."""

    def __init__(self, answer: bool | None) -> None:
        super().__init__()
        self.answer = answer
        self.batches: list[list[str]] = []
        self.is_open = asyncio.Event()

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        self.batches.append([key.node for key in keys])
        self.is_open.set()
        await asyncio.sleep(0.01)
        return self.answer


async def connect(prompts: CachedPrompts, node: str, delay: float = 0.0) -> bool:
    with prompts.connecting(node):
        await asyncio.sleep(delay)
        return await prompts.host_key(node, node, 22, "ssh-ed25519", f"SHA256:{node}")


@pytest.mark.parametrize(("answer", "single_prompts"), [(True, 0), (False, 0), (None, 2)])
async def test_prompt_waits_for_a_slower_node(answer: bool | None, single_prompts: int) -> None:
    operator = BatchOperator(answer)
    prompts = CachedPrompts(operator)
    assert await asyncio.gather(connect(prompts, "a", 0.02), connect(prompts, "b")) == [bool(answer)] * 2
    assert operator.batches == [["a", "b"]]
    assert len(operator.asked) == single_prompts


async def test_key_that_was_not_shown_is_not_accepted() -> None:
    operator = BatchOperator(True)
    prompts = CachedPrompts(operator)
    shown = asyncio.gather(connect(prompts, "a"), connect(prompts, "b"))
    await operator.is_open.wait()
    assert not await connect(prompts, "late")
    assert await shown == [True, True]
    assert not await prompts.host_key("a", "a", 22, "ssh-ed25519", "SHA256:other")


async def test_rejected_keys_are_shown_again() -> None:
    operator = BatchOperator(False)
    prompts = CachedPrompts(operator)
    for _ in range(2):
        await asyncio.gather(connect(prompts, "a"), connect(prompts, "b"))
    assert len(operator.batches) == 2
