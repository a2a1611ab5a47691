"""The analysis of logs takes one thread, and leaves the others to the live state."""

import asyncio
import threading

from corotui.log_worker import in_log_worker


async def test_waiting_analyses_leave_the_pool_free_and_never_run_once_cancelled():
    release = threading.Event()
    started = []

    def analyze(number):
        started.append(number)
        release.wait()

    analyses = [asyncio.create_task(in_log_worker(analyze, number)) for number in range(64)]
    try:
        async with asyncio.timeout(60):
            await asyncio.sleep(0)
            assert await asyncio.to_thread(str, "state") == "state"
        for analysis in analyses[1:]:
            analysis.cancel()
        await asyncio.wait(analyses[1:])
    finally:
        release.set()
    await in_log_worker(analyze, 99)
    assert started == [0, 99]
