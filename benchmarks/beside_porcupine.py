"""Time ``hearsay check`` beside Porcupine's own tests, as whole commands on the same files.

Porcupine is a library, so its command is the executable of its tests, which reads those files.
A long history of one register follows; the program in ``porcupine/`` gives that to Porcupine.
Times are wall-clock times, so the machine should be quiet.
"""

from __future__ import annotations

from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Annotated, Final

import typer

from benchmarks.commands import HEARSAY, Finished, NotMeasured, execute, write_edn
from benchmarks.object_histories import Case, object_history
from benchmarks.porcupine.rival import BYTES_MAX, write_history
from hearsay.base.exit_codes import ExitCode

ROWS: Final = (
    ("jepsen/etcd_*.log", "cas-register", ExitCode.INVALID, "TestEtcdJepsen"),
    ("kv/c10-ok.txt", "kv", ExitCode.VALID, "TestKv10ClientsOk"),
    ("kv/c50-ok.txt", "kv", ExitCode.VALID, "TestKv50ClientsOk"),
    ("kv/c50-bad.txt", "kv", ExitCode.INVALID, "TestKv50ClientsBad"),
)
"""Files in Porcupine's ``test_data``, their model, our verdict, and its tests that check them."""
CLIENTS: Final = (5, 25)
"""The numbers of clients that call the long register."""
_TIMED_OUT: Final = 124
"""The exit code of ``timeout`` if it had to end its command."""


def main(
    tests: Annotated[Path, typer.Argument(help="Porcupine's compiled tests, beside test_data.")],
    judge: Annotated[Path, typer.Argument(help="The compiled program of benchmarks/porcupine.")],
    repeats: int = 5,
    calls: Annotated[int, typer.Option(help="The length of the register's history.")] = 100_000,
    limit: Annotated[int, typer.Option(help="The seconds that each has for the register.")] = 60,
) -> None:
    """Print the median seconds of both commands, which take turns; then the register's table."""
    tests = tests.resolve()
    print("| files | Hearsay | Porcupine | ratio |\n|---|---|---|---|")
    for pattern, model, code, name in ROWS:
        files = sorted((tests.parent / "test_data").glob(pattern))
        pairs = [
            (
                execute(*HEARSAY, "check", *files, "--model", model, expected=code).seconds,
                execute(tests, "-test.run", f"^{name}", cwd=tests.parent).seconds,
            )
            for _ in range(repeats)
        ]
        ours, theirs = map(median, zip(*pairs, strict=True))
        print(f"| `{pattern}` | {ours:.2f} s | {theirs:.3f} s | {ours / theirs:.1f} |", flush=True)
    print("\n| one register | Hearsay | Porcupine |\n|---|---|---|")
    with TemporaryDirectory() as directory:
        for clients in CLIENTS:
            cells = _race(Case(ops=calls, clients=clients), judge.resolve(), Path(directory), limit)
            print(f"| {calls:,} calls of {clients} clients | {' | '.join(cells)} |", flush=True)


def _race(case: Case, judge: Path, folder: Path, limit_s: int) -> tuple[str, str]:
    """Let both check the valid history of ``case`` once; return their times and peak memory."""
    # Linux counts this process's peak memory as that of its children, so it must stay small.
    with ProcessPoolExecutor(1) as pool:
        edn, lines = pool.submit(_write_files, case, folder).result()
    check = (*HEARSAY, "check", edn, "--model", case.model, "--budget", limit_s)
    execute(*check, expected=None)  # The first check may have to compile.
    ours = execute(*check)
    limited = ("prlimit", f"--as={BYTES_MAX}", "timeout", limit_s, judge, case.model, lines)
    theirs = execute("sh", "-c", 'echo | "$@"', "sh", *limited, expected=None)
    if theirs.exit_code == _TIMED_OUT:
        return _cost(ours), f"no answer after {_cost(theirs)}"
    if "out of memory" in theirs.output or "cannot allocate memory" in theirs.output:
        return _cost(ours), f"out of memory after {_cost(theirs)}"
    if not theirs.output.endswith(" true\n"):
        raise NotMeasured(f"Porcupine did not find the history valid: {theirs.output}")
    return _cost(ours), _cost(theirs)


def _write_files(case: Case, folder: Path) -> tuple[Path, Path]:
    history = object_history(case, seed=1)
    return write_edn(folder, history), write_history(folder, history)


def _cost(done: Finished) -> str:
    return f"{done.seconds:.1f} s, {done.peak_gib * 1024:,.0f} MiB"


if __name__ == "__main__":
    typer.run(main)
