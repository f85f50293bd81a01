"""The search's JIT functions do no reference counting, thanks to a private option of numba."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

import numba
import numpy as np
import pytest

from hearsay.checker.jit.decorators import noalloc_jit
from hearsay.histories.columns import Int64s


class Memory(NamedTuple):
    pool: Int64s
    following: Int64s


MEMORY = Memory(np.arange(6, dtype=np.int64).reshape(3, 2), np.array([1, 2, -1]))


def code_of(compiled: Callable[[Callable[..., Any]], Any]) -> str:
    """Compile a sample JIT function with the decorator ``compiled``, and return its LLVM code.

    The sample reads arrays from a named tuple, as the JIT functions of the linearizability search
    do.
    """

    def covers(better: Int64s, worse: Int64s) -> bool:
        for at in range(better.size):  # noqa: SIM110  numba cannot compile all(generator).
            if better[at] & ~worse[at]:
                return False
        return True

    covers = compiled(covers)

    def find(memory: Memory, row: Int64s) -> int:
        at = 0
        while at != -1:
            if covers(memory.pool[at], row):
                return at
            at = memory.following[at]
        return -1

    jitted = compiled(find)
    assert jitted(MEMORY, np.array([2, 3])) == 0
    text: str = jitted.inspect_llvm(jitted.signatures[0])
    return text


@pytest.mark.deep
def test_jit_functions_count_no_references_although_numba_otherwise_would() -> None:
    options: Any = {"_nrt": noalloc_jit(code_of).targetoptions["_nrt"]}  # type: ignore[attr-defined]
    # Compiled anew, because numba does not show the code of cached functions.
    assert "NRT_incref" not in code_of(numba.njit(**options))
    assert "NRT_incref" in code_of(numba.njit)
