"""Run tasks and callbacks without losing their errors."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterable
from typing import Any


def spawn(coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Run ``coroutine`` as a task; if it raises, the event loop's exception handler gets the error.

    Left to itself, asyncio reports the error only when nobody refers to the task any more.
    """
    task = asyncio.get_running_loop().create_task(coroutine)
    task.add_done_callback(_raise_if_failed)
    return task


def _raise_if_failed(task: asyncio.Task[None]) -> None:
    if not task.cancelled():
        task.result()


async def wait_all(coroutines: Iterable[Coroutine[Any, Any, object]]) -> None:
    """Run the coroutines concurrently until all have ended; then raise the first error, if any."""
    for result in await asyncio.gather(*coroutines, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result


async def wait_first(*coroutines: Coroutine[Any, Any, object]) -> object:
    """Return the result of the coroutine that ends first, or raise its error; cancel the others."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task.done()).result()
    finally:
        for task in tasks:
            task.cancel()
