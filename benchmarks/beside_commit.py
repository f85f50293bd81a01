"""Time ``hearsay check`` beside that of another installation, as whole commands on the same files.

Times are wall-clock times, so the machine should be quiet. The commands take turns, and the best
time of each counts, which leaves out any wait for the compiler.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Final, TypeAlias

import typer

from benchmarks.commands import HEARSAY, execute
from benchmarks.linearizability import CHECKED, NEAR_LINEAR
from benchmarks.object_histories import Case, Fault, object_history
from benchmarks.transactions import BLIND_MODELS, blind, ops_of, stale, synthetic, write_journal
from hearsay.histories.calls.call import Write
from hearsay.histories.op import Op

LARGE: Final = 100_000

Row: TypeAlias = tuple[str, Callable[[], Sequence[Op]], str]
"""A description, a function that makes the history, and the options for checking it."""


def rows() -> Iterator[Row]:
    small = Case(ops=100, clients=5)
    large = (case for case in dict.fromkeys((*CHECKED, *NEAR_LINEAR)) if case.ops == LARGE)
    for case in (small, replace(small, fault=Fault.STALE), *large):
        yield str(case), partial(_ops, case), f"--model {case.model_name}"
    lists = synthetic(LARGE)
    yield "list-append transactions", lambda: list(ops_of(lists)), "--workload append"
    wrong = stale(lists, 10, range(LARGE // 2, LARGE))
    yield "list-append transactions, stale", lambda: list(ops_of(wrong)), "--workload append"
    for model in BLIND_MODELS:
        options = f"--workload wr --consistency-model {model}"
        yield (
            f"blind transactions, {model}",
            lambda: list(ops_of(blind(LARGE, 10_000), Write)),
            options,
        )


def _ops(case: Case) -> Sequence[Op]:
    return object_history(case, seed=1).ops


def main(
    other: Annotated[Path, typer.Argument(help="The command `hearsay` to compare with.")],
    only: Annotated[str, typer.Option(help="Measure only rows with this text.")] = "",
    repeats: int = 3,
) -> None:
    """Print the seconds and the exit codes of both commands."""
    print("| history | other | this | ratio | exit codes |\n|---|---|---|---|---|")
    for what, make, options in rows():
        if only not in what:
            continue
        with TemporaryDirectory() as folder:
            write_journal(file := Path(folder, "journal.jsonl"), make())
            pairs = [
                [
                    execute(*command, "check", file, *options.split(), expected=None)
                    for command in ([other.absolute()], HEARSAY)
                ]
                for _ in range(repeats)
            ]
        theirs, ours = (min(timing.seconds for timing in side) for side in zip(*pairs, strict=True))
        codes = ", ".join(str(timing.exit_code) for timing in pairs[-1])
        print(
            f"| {what} | {theirs:.2f} s | {ours:.2f} s | {ours / theirs:.2f} | {codes} |",
            flush=True,
        )


if __name__ == "__main__":
    typer.run(main)
