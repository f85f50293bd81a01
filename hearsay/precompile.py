"""Compile numba JIT functions ahead of time, so that no check has to wait for them.

A long run does this for its own check. ``python -m hearsay.precompile`` compiles them all.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from hearsay.base import jit
from hearsay.base.jit_cache import record_compiled
from hearsay.base.units import Nanos
from hearsay.checker.base import Budget
from hearsay.checker.linearizability.answer import Linearizable
from hearsay.checker.linearizability.near_linear.dispatch import dispatch
from hearsay.checker.linearizability.search.compiled.search import Refuter, search_compiled
from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.options import WORKLOADS
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS
from hearsay.checker.verdict import Invalid, Valid
from hearsay.histories.call import Append, Call, Ok, Read, Txn, Write
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId
from hearsay.system_under_test.processes.parent import PARENT_HELP, die_with_parent

CORPUS: Final = Path(__file__).parent / "histories" / "corpus"
INITIAL: Final = {"semaphore": 2}
"""Initial values for the objects in the sample histories, by model; other objects begin empty."""

WRITE_SKEW_TXNS: Final = 20_000
"""The length of a sample history: enough transactions for the checker to use JIT functions."""

BLIND_WRITES: Final = 100
"""The number of writes in each sample history that makes the checker search for their order.

The writes are *blind*: a transaction need not read a key before writing it, so their order is
unknown. Checking these samples compiles the JIT functions of that search.
"""

CONCURRENT_WRITES: Final = 16
"""The number of concurrent writes in the sample history for the linearizability search.

It is large enough to make the search grow its tables, so that the code for that is compiled too.
"""

SAMPLES: Final = (*MODELS, *WORKLOADS)
"""The names of the samples: models, and kinds of transactions."""


def precompile(samples: Iterable[str] = SAMPLES) -> None:
    """Check the named samples with all algorithms that fit, which compiles their JIT functions."""
    jit.INTERPRETED_LINES_MAX = 0
    for name in samples:
        if name in MODELS:
            _check_objects(name)
        else:
            _check_transactions(name)
        record_compiled(name)


def _check_objects(name: str) -> None:
    initial = INITIAL.get(name)
    model = MODELS[name](initial)
    paths = sorted(CORPUS.glob(f"*linearizable/{name}/*.*"))
    assert paths, f"{CORPUS} has no history of the model {name}"
    for path in paths:
        for part in read_history(path, CODECS[name]).history.by_key().values():
            answer = dispatch(part.columns(), name, initial)
            for traced in (False, True):
                search_compiled(part.ops, model, Budget(), traced=traced)
            Refuter(part.ops, model).refutes(range(len(part.ops)), Budget())
            if isinstance(answer, Linearizable):
                answer.order()
    if name == "cas-register":
        search_compiled(_hard_violation(), model, Budget())


def _check_transactions(workload: str) -> None:
    is_list_append = WORKLOADS[workload].is_list_append
    verdict = TransactionChecker(workload).check(
        _write_skews(is_list_append=is_list_append), Budget()
    )
    assert isinstance(verdict, Invalid), (
        "_write_skews() was not checked invalid, so the cycle search may not be compiled"
    )
    if is_list_append:
        return
    for level in ORDER_SPECS:
        verdict = TransactionChecker("wr", (level,)).check(_fractured_read(), Budget())
        assert isinstance(verdict, Invalid), (
            f"_fractured_read() was not checked invalid under {level}"
        )
    verdict = TransactionChecker("wr", ("serializable",)).check(_out_of_order(), Budget())
    assert isinstance(verdict, Valid), "no serial order was found for the serializable sample"


def _hard_violation() -> list[Op]:
    """Return many concurrent writes and reads, and then two reads that contradict each other.

    The search must backtrack and enlarge its tables, which compiles the JIT functions that do so.
    """
    writes: list[tuple[Call, Ok]] = [(Write("x", n), Ok()) for n in range(CONCURRENT_WRITES)]
    reads: list[tuple[Call, Ok]] = [(Read("x"), Ok(n)) for n in range(CONCURRENT_WRITES)]
    return [
        Op(
            index=index,
            process=ProcessId(index),
            call=call,
            outcome=outcome,
            invoked=Nanos(0 if index < 2 * CONCURRENT_WRITES else index * 10),
            completed=Nanos(index * 10 + 5),
        )
        for index, (call, outcome) in enumerate([*writes, *reads, *reads[:2]])
    ]


def _write_skews(*, is_list_append: bool) -> History:
    """Return a history of write skews: pairs of transactions that read each other's keys.

    Each pair is a dependency cycle, so checking the history compiles the JIT functions that search
    cycles.
    """
    return History.of(
        Op(
            index=index,
            process=ProcessId(index % 2),
            call=Txn(
                "", (Read(f"x{index}"), (Append if is_list_append else Write)(f"x{index ^ 1}", 1))
            ),
            outcome=Ok(None),
            invoked=Nanos(index // 2 * 10),
            completed=Nanos(index // 2 * 10 + 5),
        )
        for index in range(WRITE_SKEW_TXNS)
    )


def _fractured_read() -> History:
    """Return a history of blind writes, and one read that mixes the values of two transactions.

    Checking it makes numba compile the JIT functions that search for an order of transactions.
    """
    written = [(Txn("", (Write("x", n), Write("y", n))), Ok()) for n in range(BLIND_WRITES)]
    read = Txn("", (Read("x"), Read("y"))), Ok(BLIND_WRITES // 2, BLIND_WRITES // 2 + 1)
    return History.of(
        Op(
            index=index,
            process=ProcessId(0),
            call=call,
            outcome=outcome,
            invoked=Nanos(index * 10),
            completed=Nanos(index * 10 + 5),
        )
        for index, (call, outcome) in enumerate([*written, read])
    )


def _out_of_order() -> History:
    """Return a serializable history whose transactions complete in a shuffled order.

    The search for an order meets so many conflicts that it resorts to deduction.
    """
    state: dict[str, int] = {}
    ops = []
    for index in range(BLIND_WRITES):
        read = (f"k{index % 5}", f"k{index % 7}")
        written = f"k{index % 3}"
        outcome = Ok(*map(state.get, read))
        state[written] = index
        ops.append(
            Op(
                index=index,
                process=ProcessId(index),
                call=Txn("", (*map(Read, read), Write(written, index))),
                outcome=outcome,
                invoked=Nanos(0),
                completed=Nanos(1 + index * 37 % BLIND_WRITES),
            )
        )
    return History.of(ops)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("samples", nargs="*", help=f"by default all: {', '.join(SAMPLES)}")
    parser.add_argument("--parent", type=int, help=PARENT_HELP)
    args = parser.parse_args()
    if unknown := set(args.samples) - set(SAMPLES):
        parser.error(f"no such sample: {', '.join(sorted(unknown))}")
    if args.parent:
        die_with_parent(args.parent)
    precompile(args.samples or SAMPLES)


if __name__ == "__main__":
    main()
