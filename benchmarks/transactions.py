"""Measure how fast histories of transactions are checked, and how the time grows with their size.

    python -m benchmarks.transactions [--largest 1000000] [--journal]
    python -m benchmarks.transactions --recorded FOLDER/manifest.json

Times are CPU seconds of one core. They include no compilation, because machine code is kept between
runs.
"""

from __future__ import annotations

import argparse
import json
import random
import resource
import tempfile
import time
from array import array
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain, product
from pathlib import Path
from textwrap import shorten
from typing import Any, Final

import msgspec
import numpy as np
from numpy.typing import NDArray
from rich.console import Console
from rich.table import Table

from hearsay.base.garbage_collection import suspend_gc
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.analysis.columns import analyze_columns, columns_of
from hearsay.checker.transactions.analysis.result import TransactionResult
from hearsay.checker.transactions.check import check
from hearsay.checker.transactions.options import DEFAULT_MODELS
from hearsay.histories.calls.call import Append, Ok, Read, Txn, Write
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader
from hearsay.histories.columns.txn_columns import READ, WRITE, TxnColumns
from hearsay.histories.formats.codecs.transactions import LIST_TXNS, REGISTER_TXNS
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId
from tests.ops import jepsen_edn

KEYS_ACTIVE: Final = 5
WRITES_PER_KEY: Final = 40
CONCURRENCY: Final = 20
BLIND_STEPS: Final = 8
BLIND_MODELS: Final = (
    *("serializable", "snapshot-isolation"),
    *("causal-cerone", "read-atomic", "read-committed"),
)
SKEWED_TXNS: Final = 2_000
SKEWED_KEYS: Final = 10_000
SKEWED_STEPS: Final = 15


_COLUMNS: Final = ("what", "CPU s", "per second", "result")


@dataclass(frozen=True, slots=True)
class Measured:
    what: str
    txns: int
    seconds: float
    detail: str


def synthetic(txns: int, seed: int = 1) -> TxnColumns:
    """Make a serializable history of list transactions with 3 or 4 steps, overlapping in time.

    As in our own workload, 5 keys are in use at a time, and a key is replaced after 40 writes.
    """
    rng = random.Random(seed)
    lists = [array("i") for _ in range(KEYS_ACTIVE)]
    active = list(range(KEYS_ACTIVE))
    f, key, argument, seen, version_key, values = (array("i") for _ in range(6))
    offset, seen_offset = [0], [0]
    for _ in range(txns):
        for _ in range(rng.choice((3, 4))):
            position = rng.randrange(KEYS_ACTIVE)
            k = active[position]
            key.append(k)
            if rng.random() < 0.5:
                f.append(READ)
                argument.append(-1)
                seen.extend(lists[k])
            else:
                f.append(WRITE)
                argument.append(len(values))
                lists[k].append(len(values))
                values.append(len(lists[k]))
                version_key.append(k)
                if len(lists[k]) == WRITES_PER_KEY:
                    active[position] = len(lists)
                    lists.append(array("i"))
            seen_offset.append(len(seen))
        offset.append(len(f))
    return _seen_concurrently(
        np.array(offset),
        np.array(f, dtype=np.uint8),
        np.array(key, dtype=np.int32),
        np.array(argument, dtype=np.int32),
        np.array(seen_offset),
        np.array(seen, dtype=np.int32),
        np.array(version_key, dtype=np.int32),
        seed,
    )


def blind(txns: int, keys: int, seed: int = 1) -> TxnColumns:
    """Make a serializable history of transactions with 8 random register reads and writes each."""
    chance = np.random.default_rng(seed)
    size = txns * BLIND_STEPS
    key = chance.integers(0, keys, size).astype(np.int32)
    writes = chance.random(size) < 0.5
    argument = np.where(writes, np.cumsum(writes) - 1, -1).astype(np.int32)
    held: dict[int, int] = {}
    seen, seen_offset = array("i"), array("q", [0])
    for k, version in zip(key.tolist(), argument.tolist(), strict=True):
        if version >= 0:
            held[k] = version
        elif k in held:
            seen.append(held[k])
        seen_offset.append(len(seen))
    return _seen_concurrently(
        np.arange(txns + 1) * BLIND_STEPS,
        np.where(writes, WRITE, READ).astype(np.uint8),
        key,
        argument,
        np.array(seen_offset),
        np.array(seen, dtype=np.int32),
        key[writes],
        seed,
    )


def skewed(txns: int, skew: float, reads: float, seed: int = 1) -> History:
    """Make a serializable history of registers that tells only the order within each process.

    Key number k is used in proportion to ``k ** -skew`` (Zipf's law), and ``reads`` is the share of
    steps that read. The times are made up, as in the histories that PolySI was measured on.
    """
    rng = random.Random(seed)
    keys = [str(number) for number in range(SKEWED_KEYS)]
    weights = np.cumsum(np.arange(1.0, SKEWED_KEYS + 1) ** -skew).tolist()
    speeds = [rng.uniform(1, 2) for _ in range(CONCURRENCY)]
    held: dict[str, int] = {}
    made: list[list[tuple[Txn, Ok]]] = [[] for _ in speeds]
    for session in rng.choices(made, speeds, k=txns):
        micro: list[Read | Write] = []
        answers = []
        for key in rng.choices(keys, cum_weights=weights, k=SKEWED_STEPS):
            if rng.random() < reads:
                micro.append(Read(key))
                answers.append(held.get(key))
            else:
                held[key] = held.get(key, 0) + 1
                micro.append(Write(key, held[key]))
        session.append((Txn("", tuple(micro)), Ok(*answers)))
    turns = sorted((turn, at) for at, session in enumerate(made) for turn in range(len(session)))
    return History.of(
        Op(
            index=index,
            process=ProcessId(process),
            call=made[process][turn][0],
            outcome=made[process][turn][1],
            invoked=Nanos(2 * turn),
            completed=Nanos(2 * turn + 1),
        )
        for index, (turn, process) in enumerate(turns)
    )


def _seen_concurrently(  # noqa: PLR0917  One parameter for each column.
    offset: NDArray[Any],
    f: NDArray[Any],
    key: NDArray[Any],
    argument: NDArray[Any],
    seen_offset: NDArray[Any],
    seen: NDArray[Any],
    version_key: NDArray[Any],
    seed: int,
) -> TxnColumns:
    """Build the columns of a serial execution, with random call times that make it concurrent."""
    txns = len(offset) - 1
    chance = np.random.default_rng(seed)
    point = np.arange(txns) * 1000 + CONCURRENCY * 400
    # A process makes every CONCURRENCY-th transaction; this spread keeps those from overlapping.
    spread = CONCURRENCY * 400
    keys = int(key.max()) + 1
    columns = TxnColumns(
        index=np.arange(txns),
        invoked=point - chance.integers(1, spread, txns),
        completed=point + chance.integers(1, spread, txns),
        process=np.arange(txns) % CONCURRENCY,
        session=np.arange(txns) % CONCURRENCY,
        outcome=np.zeros(txns, dtype=np.uint8),
        offset=offset,
        f=f,
        key=key,
        argument=argument,
        seen_offset=seen_offset,
        seen=seen,
        initial=(None,) * keys,
        reset=np.full(keys, -1, dtype=np.int32),
        version_key=version_key,
        keys=tuple(map(str, range(keys))),
        values=tuple(range(len(version_key))),
    )
    return _frozen(_by_invocation(columns))


def _by_invocation(columns: TxnColumns) -> TxnColumns:
    order = np.argsort(columns.invoked, kind="stable")
    micro = _spans(columns.offset, order)
    seen = _spans(columns.seen_offset, micro)
    return replace(
        columns,
        invoked=columns.invoked[order],
        completed=columns.completed[order],
        process=columns.process[order],
        session=columns.session[order],
        offset=_ends(np.diff(columns.offset)[order]),
        f=columns.f[micro],
        key=columns.key[micro],
        argument=columns.argument[micro],
        seen_offset=_ends(np.diff(columns.seen_offset)[micro]),
        seen=columns.seen[seen],
    )


def _spans(offset: NDArray[Any], rows: NDArray[Any]) -> NDArray[Any]:
    """Return ``range(offset[r], offset[r + 1])`` for each r in ``rows``, concatenated."""
    count = np.diff(offset)[rows]
    begin = np.cumsum(count) - count
    spans: NDArray[Any] = np.repeat(offset[:-1][rows] - begin, count) + np.arange(count.sum())
    return spans


def _ends(count: NDArray[Any]) -> NDArray[Any]:
    return np.concatenate([[0], np.cumsum(count)])


def _frozen(columns: TxnColumns) -> TxnColumns:
    for name in TxnColumns.__slots__:
        column = getattr(columns, name)
        if isinstance(column, np.ndarray):
            column.flags.writeable = False
    return columns


def stale(columns: TxnColumns, reads: int, txns: range, seed: int = 2) -> TxnColumns:
    """Return a copy in which some random reads miss the last 1 to 3 elements of their list.

    ``reads`` is how many reads to make stale, and ``txns`` the transactions to pick them from.
    """
    chance = np.random.default_rng(seed)
    count = np.diff(columns.seen_offset)
    inside = (np.arange(len(count)) >= columns.offset[txns.start]) & (
        np.arange(len(count)) < columns.offset[txns.stop]
    )
    chosen = chance.choice(np.flatnonzero(inside & (count > 3)), reads, replace=False)
    missed = chance.integers(1, 4, reads)
    keep = np.ones(len(columns.seen), dtype=np.bool_)
    for m, some in zip(chosen, missed, strict=True):
        keep[columns.seen_offset[m + 1] - some : columns.seen_offset[m + 1]] = False
    count[chosen] -= missed
    return _frozen(replace(columns, seen_offset=_ends(count), seen=columns.seen[keep]))


def ops_of(columns: TxnColumns, update: type[Append | Write] = Append) -> Iterator[Op]:
    """Yield the transactions as ``Op`` objects, each assigned to a process that is idle then."""
    free: list[int] = []
    for t in range(len(columns.index)):
        began = int(columns.invoked[t])
        process = next((p for p, end in enumerate(free) if end < began), len(free))
        free[process : process + 1] = [int(columns.completed[t])]
        micro, answers = _steps(columns, t, update)
        yield Op(
            index=t,
            process=ProcessId(process),
            call=Txn("", micro),
            outcome=Ok(*answers),
            invoked=Nanos(began),
            completed=Nanos(int(columns.completed[t])),
        )


def _steps(
    columns: TxnColumns, t: int, update: type[Append | Write]
) -> tuple[tuple[Read | Append | Write, ...], tuple[Any, ...]]:
    micro: list[Read | Append | Write] = []
    answers: list[Any] = []
    for m in range(int(columns.offset[t]), int(columns.offset[t + 1])):
        key = columns.keys[columns.key[m]]
        if columns.f[m] == READ:
            micro.append(Read(key))
            versions = columns.seen[columns.seen_offset[m] : columns.seen_offset[m + 1]]
            seen = tuple(columns.values[version] for version in versions)
            answers.append(seen if update is Append else next(iter(seen), None))
        else:
            micro.append(update(key, columns.values[columns.argument[m]]))
    return tuple(micro), tuple(answers)


def write_journal(path: Path, ops: Sequence[Op]) -> None:
    """Write the journal that a run with these operations would have written."""
    moments = sorted(
        [(op.invoked, 1, op) for op in ops]
        + [(op.completed, 0, op) for op in ops if op.completed != FOREVER],
        key=lambda moment: moment[:2],
    )
    encoder = msgspec.json.Encoder()
    with path.open("wb") as stream:
        stream.write(encoder.encode(JournalHeader()) + b"\n")
        for at, begins, op in moments:
            event: Event = (
                Invoked(time=at, op=op.index, process=op.process, call=op.call)
                if begins
                else Completed(time=at, op=op.index, process=op.process, outcome=op.outcome)
            )
            stream.write(encoder.encode(event) + b"\n")


def _timed(what: str, txns: int, work: Callable[[], str]) -> Measured:
    before = time.process_time()
    detail = work()
    return Measured(what, txns, time.process_time() - before, detail)


def measure(largest: int, *, journal: bool) -> Iterator[Measured]:
    # Warm up, so that no measurement includes loading the JIT functions.
    analyze_columns(
        stale(synthetic(40_000), 400, range(40_000)), "append", DEFAULT_MODELS, Budget()
    )
    for model in BLIND_MODELS:
        analyze_columns(blind(10_000, 1_000), "wr", [model], Budget())
    analyze_columns(columns_of(skewed(SKEWED_TXNS, 0.5, 0.5), "wr"), "wr", BLIND_MODELS, Budget())
    sizes = [size for size in (10_000, 100_000, 1_000_000) if size < largest] + [largest]
    for size in sizes:
        columns = synthetic(size)
        yield _timed("from columns", size, lambda c=columns: _run_checker(c))  # type: ignore[misc]
        one = stale(columns, 10, range(size // 2, size))
        yield _timed("ten stale reads", size, lambda c=one: _run_checker(c))  # type: ignore[misc]
        many = stale(columns, size // 100, range(size))
        yield _timed("1 % stale reads", size, lambda c=many: _run_checker(c))  # type: ignore[misc]
        if size <= 100_000:
            history = History.of(ops_of(columns))
            with suspend_gc():
                yield _timed("from a history", size, lambda h=history: str(check(h)))  # type: ignore[misc]
        if journal:
            yield from _from_disk(columns)
    for size in sizes:
        columns = blind(size, size // 10)
        for model in BLIND_MODELS[0 if size <= 100_000 else 2 :]:
            yield _timed(f"blind writes, {model}", size, lambda c=columns, m=model: _decided(c, m))  # type: ignore[misc]
    for skew, reads in product((0.0, 0.5, 1.0), (0.1, 0.5, 0.9)):
        columns = columns_of(skewed(SKEWED_TXNS, skew, reads), "wr")
        for model in BLIND_MODELS[:2]:
            what = f"skew {skew}, {reads:.0%} reads, {model}"
            yield _timed(what, SKEWED_TXNS, partial(_decided, columns, model))
    part = stale(synthetic(20_000), 8_000, range(10_000))
    yield _timed("8,000 stale reads", 20_000, lambda: _run_checker(part))


def measure_recorded(manifest: Path) -> Iterator[Measured]:
    """Measure the mean time to check recorded histories of databases; parsing is not timed.

    ``manifest`` is a JSON list of files, each with its ``hearsay check`` arguments and expected
    verdict.
    Only the register histories in the folder ``isolation`` are used.
    """
    histories = [
        (case["args"].split()[-1], case["expected"], read_history(file, REGISTER_TXNS).history)
        for case in json.loads(manifest.read_text())
        if (file := manifest.parent / case["file"]).parent.name == "isolation"
    ]
    for warm in (False, True):
        seconds: dict[str, list[float]] = {}
        for model, expected, history in histories:
            with suspend_gc():
                before = time.process_time()
                verdict = check(history, workload="wr", models=[model])
                seconds.setdefault(expected, []).append(time.process_time() - before)
            assert type(verdict).__name__.lower() == expected
        if warm:
            seconds["all"] = list(chain.from_iterable(seconds.values()))
            for expected, durations in seconds.items():
                yield Measured(
                    f"recorded, {expected}", len(durations), sum(durations), _mean(durations)
                )


def _mean(seconds: Sequence[float]) -> str:
    return f"{1e3 * sum(seconds) / len(seconds):.1f} ms each, at most {1e3 * max(seconds):.0f} ms"


def _from_disk(columns: TxnColumns) -> Iterator[Measured]:
    """Measure reading and checking one history from disk, as our journal and as Jepsen's EDN."""
    ops = tuple(ops_of(columns))
    with tempfile.TemporaryDirectory() as folder:
        journal, edn = Path(folder) / "journal.jsonl", Path(folder) / "history.edn"
        write_journal(journal, ops)
        with edn.open("w", encoding="utf-8") as stream:
            stream.writelines(f"{line}\n" for line in jepsen_edn(History(ops)))
        del ops
        journal_seconds = 0.0
        for path, what in ((journal, "a journal"), (edn, "Jepsen's EDN")):
            name = f"{what} of {path.stat().st_size / 1e6:,.0f} MB"
            with suspend_gc():
                read = _timed(f"only read {name}", len(columns.index), lambda p=path: _read(p))  # type: ignore[misc]
                journal_seconds = journal_seconds or read.seconds
                ratio = read.seconds / journal_seconds
                yield replace(read, detail=f"{ratio:.1f} times as long as reading a journal")
                yield _timed(f"from {name}", len(columns.index), lambda p=path: _checked(p))  # type: ignore[misc]


def _read(path: Path) -> str:
    return read_history(path, LIST_TXNS).format


def _checked(path: Path) -> str:
    return str(check(read_history(path, LIST_TXNS).history))


def _run_checker(columns: TxnColumns) -> str:
    return _found(analyze_columns(columns, "append", DEFAULT_MODELS, Budget()))


def _decided(columns: TxnColumns, model: str) -> str:
    return analyze_columns(columns, "wr", [model], Budget()).answers[model].value


def _found(result: TransactionResult) -> str:
    kinds = dict.fromkeys(finding.kind for finding in result.findings)
    undecided = f"; undecided: {result.undecided}" if result.undecided else ""
    return (", ".join(kinds) or "nothing found") + undecided


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--largest", type=int, default=1_000_000)
    parser.add_argument(
        "--journal", action="store_true", help="also time reading the histories from files"
    )
    parser.add_argument(
        "--recorded", type=Path, help="check only the histories listed in this JSON file"
    )
    chosen = parser.parse_args()
    table = Table("histories" if chosen.recorded else "transactions", *_COLUMNS)
    for row in (
        measure_recorded(chosen.recorded)
        if chosen.recorded
        else measure(chosen.largest, journal=chosen.journal)
    ):
        table.add_row(
            f"{row.txns:,}",
            row.what,
            f"{row.seconds:.2f}",
            f"{row.txns / row.seconds:,.0f}",
            shorten(row.detail, 48),
        )
    console = Console(width=110)
    console.print(table)
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 2**20
    console.print(f"peak memory use: {peak:.1f} GiB")


if __name__ == "__main__":
    main()
