"""Time the reading of history files beside another checkout: ``python -m benchmarks.reading PATH``.

Each reading has a fresh process, and only the CPU time of ``read_history`` counts. The checkouts
take turns, and the best result of each is printed. Both run under this Python, with its libraries.
"""

from __future__ import annotations

import heapq
import json
import os
import random
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any, Final, NamedTuple, TypeAlias

import typer

from benchmarks.commands import ROOT, NotMeasured, execute

SIZES: Final = (200, 10_000, 100_000)
"""The numbers of operations; each operation is two entries in Jepsen's formats."""

_CLIENTS: Final = 10
_LATENCY_MAX_NS: Final = 20_000_000
_TIMEOUT_SHARE: Final = 0.01
_OPS_PER_KEY: Final = 100
_ACTIVE_LISTS: Final = 5
_APPENDS_PER_LIST: Final = 32
_FAULTS: Final = 4

_READER: Final = """
import json, re, sys, time
from pathlib import Path

import hearsay.api.check  # `hearsay check` has loaded this before it reads.
from hearsay.base.garbage_collection import relax_gc, suspend_gc
from hearsay.checker.models.catalogue import CODECS
from hearsay.histories.formats import read
from hearsay.histories.formats.codecs.transactions import LIST_TXNS

codec = LIST_TXNS if sys.argv[2] == "transactions" else CODECS["cas-register"]
relax_gc()
with suspend_gc():
    began = time.process_time()
    parsed = read.read_history(Path(sys.argv[1]), codec)
    cpu_s = time.process_time() - began

# getrusage would count the memory of the parent, which has generated the files.
peak_kib = int(re.search(r"VmHWM:\\s*(\\d+)", Path("/proc/self/status").read_text())[1])
print(json.dumps([cpu_s, peak_kib / 1024, parsed.history.counts(), read.__file__]))
"""
"""The program that reads one file. It uses only what both checkouts have."""


class Keyword(str):
    """A word that EDN writes as ``:word``, and JSON as ``"word"``."""

    __slots__ = ()


class Turn(NamedTuple):
    """A call as Jepsen records it: its ``value`` in the invocation, and in the completion."""

    f: str
    sent: Any
    received: Any
    is_ok: bool = True
    key: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One call of a generated history; ``type`` is that of its completion."""

    process: int
    turn: Turn
    type: str
    invoked_ns: int
    completed_ns: int


@dataclass(slots=True)
class Registers:
    """A correct store of registers. With ``has_keys``, the clients move from one to the next."""

    has_keys: bool
    calls: int = 0
    values: dict[int, int] = field(default_factory=dict)

    def __call__(self, rng: random.Random) -> Turn:
        key = self.calls // _OPS_PER_KEY if self.has_keys else 0
        self.calls += 1
        held = self.values.get(key)
        expected, new = rng.randrange(5), rng.randrange(5)
        match rng.choice(("read", "write", "cas")):
            case "read":
                turn = Turn("read", None, held)
            case "write":
                turn = Turn("write", new, new)
                self.values[key] = new
            case _:
                turn = Turn("cas", [expected, new], [expected, new], is_ok=held == expected)
                if turn.is_ok:
                    self.values[key] = new
        return turn._replace(key=key) if self.has_keys else turn


@dataclass(slots=True)
class Lists:
    """A correct store for list-append transactions. As in Elle, a full list is replaced."""

    lists: list[list[int]] = field(default_factory=lambda: [[] for _ in range(_ACTIVE_LISTS)])
    active: list[int] = field(default_factory=lambda: list(range(_ACTIVE_LISTS)))

    def __call__(self, rng: random.Random) -> Turn:
        sent: list[list[Any]] = []
        received: list[list[Any]] = []
        for _ in range(rng.randint(1, 4)):
            slot = rng.randrange(_ACTIVE_LISTS)
            key = self.active[slot]
            elements = self.lists[key]
            if rng.random() < 0.5:
                sent.append([Keyword("r"), key, None])
                received.append([Keyword("r"), key, list(elements) or None])
                continue
            elements.append(len(elements) + 1)
            sent.append([Keyword("append"), key, elements[-1]])
            received.append(sent[-1])
            if len(elements) == _APPENDS_PER_LIST:
                self.active[slot] = len(self.lists)
                self.lists.append([])
        return Turn("txn", sent, received)


Store: TypeAlias = Callable[[random.Random], Turn]

WORKLOADS: Final[Mapping[str, Callable[[], Store]]] = {
    "register": lambda: Registers(has_keys=False),
    "independent registers": lambda: Registers(has_keys=True),
    "transactions": Lists,
}


def generate(workload: str, count: int) -> list[Operation]:
    """Return a valid history, in which each call takes effect as soon as it is invoked."""
    rng = random.Random(1)
    store = WORKLOADS[workload]()
    idle = sorted((rng.randrange(_LATENCY_MAX_NS), process) for process in range(_CLIENTS))
    operations = []
    for _ in range(count):
        invoked_ns, process = heapq.heappop(idle)
        completed_ns = invoked_ns + rng.randrange(1, _LATENCY_MAX_NS)
        turn = store(rng)
        outcome = "ok" if turn.is_ok else "fail"
        if rng.random() < _TIMEOUT_SHARE:
            outcome = "info"
        operations.append(
            Operation(
                process=process,
                turn=turn,
                type=outcome,
                invoked_ns=invoked_ns,
                completed_ns=completed_ns,
            )
        )
        successor = process + _CLIENTS if outcome == "info" else process
        heapq.heappush(idle, (completed_ns + rng.randrange(1, _LATENCY_MAX_NS), successor))
    return operations


def jepsen_entries(operations: list[Operation]) -> Iterator[dict[str, Any]]:
    """Yield the entries that Jepsen records, with a few of its nemesis among them."""

    def entry(time_ns: int, kind: str, process: object, f: str, value: object) -> dict[str, Any]:
        fields = {"time": time_ns, "type": Keyword(kind), "process": process}
        return fields | {"f": Keyword(f), "value": value}

    entries = []
    for op in operations:
        f, sent, received, _, key = op.turn
        if key is not None:
            sent, received = [key, sent], [key, received]
        value = received if op.type == "ok" else sent
        invocation = entry(op.invoked_ns, "invoke", op.process, f, sent)
        completion = entry(op.completed_ns, op.type, op.process, f, value)
        if op.type == "info":
            completion["error"] = Keyword("timeout")
        entries += [invocation, completion]

    nemesis = Keyword("nemesis")
    isolated = [Keyword("isolated"), {"n1": {"n2", "n3"}, "n2": {"n1"}, "n3": {"n1"}}]
    steps = _FAULTS * [("start", isolated), ("stop", Keyword("network-healed"))]
    for step, (f, value) in enumerate(steps, start=1):
        time_ns = operations[-1].invoked_ns * step // (len(steps) + 1)
        entries.append(entry(time_ns, "info", nemesis, f, None))
        entries.append(entry(time_ns + _LATENCY_MAX_NS // 10, "info", nemesis, f, value))

    entries.sort(key=lambda fields: fields["time"])
    for index, fields in enumerate(entries):
        yield {"index": index, **fields}


def _edn(value: object) -> str:
    match value:
        case None:
            return "nil"
        case Keyword():
            return f":{value}"
        case list():
            return f"[{' '.join(map(_edn, value))}]"
        case set():
            return f"#{{{' '.join(sorted(map(_edn, value)))}}}"
        case dict():
            return f"{{{', '.join(f'{_edn(name)} {_edn(item)}' for name, item in value.items())}}}"
        case _:
            return json.dumps(value)


def _json(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), default=sorted)


def jepsen_edn(operations: list[Operation]) -> str:
    entries = jepsen_entries(operations)
    maps = ({Keyword(name): value for name, value in entry.items()} for entry in entries)
    return "".join(f"{_edn(entry)}\n" for entry in maps)


def jepsen_json(operations: list[Operation]) -> str:
    return "".join(f"{_json(entry)}\n" for entry in jepsen_entries(operations))


def porcupine_json(operations: list[Operation]) -> str:
    """Return what Go's ``json.Marshal`` makes of Porcupine's operations: one line, all fields."""
    records = []
    for op in operations:
        f, sent, received, is_ok, key = op.turn
        request: dict[str, Any] = {"Op": f}
        if key is not None:
            request["Key"] = f"k{key}"
        request["Arg1"], request["Arg2"] = sent if f == "cas" else (sent or 0, 0)

        output = {"Ok": False, "Exists": False, "Value": 0, "Unknown": op.type == "info"}
        if op.type != "info" and f == "cas":
            output["Ok"] = is_ok
        if op.type != "info" and f == "read" and received is not None:
            output |= {"Exists": True, "Value": received}
        records.append(
            {
                "ClientId": op.process % _CLIENTS,
                "Input": request,
                "Call": op.invoked_ns,
                "Output": output,
                "Return": op.completed_ns,
            }
        )
    return f"{_json(records)}\n"


FORMATS: Final[Mapping[str, tuple[str, Callable[[list[Operation]], str]]]] = {
    "EDN": ("edn", jepsen_edn),
    "Jepsen's JSON": ("jsonl", jepsen_json),
    "Porcupine's JSON": ("json", porcupine_json),
}
"""The suffix and the writer of each format."""


class Measured(NamedTuple):
    """One reading; ``counts`` are the numbers of answered, failed and indeterminate operations."""

    cpu_s: float
    peak_mib: float
    counts: list[int]


def measure(checkout: Path, file: Path, workload: str) -> Measured:
    """Read ``file`` with the code of ``checkout``.  Raises NotMeasured."""
    environment = os.environ | {"PYTHONPATH": str(checkout)}
    command = (sys.executable, "-c", _READER, file, workload)
    done = execute(*command, cwd=checkout, environment=environment)
    cpu_s, peak_mib, counts, module = json.loads(done.output.splitlines()[-1])
    if not Path(module).is_relative_to(checkout):
        raise NotMeasured(f"Python imported {module}, which is not in {checkout}")
    return Measured(cpu_s, peak_mib, counts)


def compare(other: Path, file: Path, workload: str, repeats: int) -> str:
    """Return the cells of one row of the table.  Raises NotMeasured."""
    theirs, ours = [], []
    for _ in range(repeats):
        theirs.append(measure(other, file, workload))
        ours.append(measure(ROOT, file, workload))
    if theirs[0].counts != ours[0].counts:
        raise NotMeasured(f"the outcomes differ: {theirs[0].counts} and {ours[0].counts}")

    their_s, our_s = (min(reading.cpu_s for reading in side) for side in (theirs, ours))
    their_mib, our_mib = (min(reading.peak_mib for reading in side) for side in (theirs, ours))
    return (
        f"{their_s:#.3g} s | {our_s:#.3g} s | {their_s / our_s:.1f}"
        f" | {their_mib:.0f} MiB | {our_mib:.0f} MiB"
    )


def main(
    other: Annotated[Path, typer.Argument(help="The checkout of Hearsay to compare with.")],
    only: Annotated[str, typer.Option(help="Measure only rows with this text.")] = "",
    repeats: Annotated[int, typer.Option(min=1, help="Take the best of this many readings.")] = 3,
    keep: Annotated[Path | None, typer.Option(help="Keep the files in this folder.")] = None,
) -> None:
    """Print the CPU time that both checkouts take to read each file, and their peak memory."""
    print("| file | other | this | times as fast | memory of other | memory of this |")
    print("|---|---|---|---|---|---|", flush=True)
    with TemporaryDirectory() as temporary:
        folder = (keep or Path(temporary)).absolute()
        folder.mkdir(parents=True, exist_ok=True)
        for name, workload, size in product(FORMATS, WORKLOADS, SIZES):
            suffix, write = FORMATS[name]
            what = f"{name}, {workload}, {size:,} ops"
            if only not in what or (write is porcupine_json and workload == "transactions"):
                continue

            file = folder / f"{workload.replace(' ', '-')}-{size}.{suffix}"
            file.write_text(write(generate(workload, size)), encoding="utf-8")
            try:
                cells = compare(other.resolve(), file, workload, repeats)
            except NotMeasured as reason:
                cells = f"not measured: {reason}"
            print(f"| {what} | {cells} |", flush=True)


if __name__ == "__main__":
    typer.run(main)
