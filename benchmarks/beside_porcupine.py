"""Time ``hearsay check`` beside Porcupine's own tests, as whole commands on the same files.

Porcupine is a library, so its command is the executable of its tests, which reads those files.
Times are wall-clock times, so the machine should be quiet.
"""

from __future__ import annotations

from pathlib import Path
from statistics import median
from typing import Annotated, Final

import typer

from benchmarks.commands import HEARSAY, execute
from hearsay.base.exit_codes import ExitCode

ROWS: Final = (
    ("jepsen/etcd_*.log", "cas-register", ExitCode.INVALID, "TestEtcdJepsen"),
    ("kv/c10-ok.txt", "kv", ExitCode.VALID, "TestKv10ClientsOk"),
    ("kv/c50-ok.txt", "kv", ExitCode.VALID, "TestKv50ClientsOk"),
    ("kv/c50-bad.txt", "kv", ExitCode.INVALID, "TestKv50ClientsBad"),
)
"""Files in Porcupine's ``test_data``, their model, our verdict, and its tests that check them."""


def main(
    tests: Annotated[Path, typer.Argument(help="Porcupine's compiled tests, beside test_data.")],
    repeats: int = 5,
) -> None:
    """Print the median seconds of both commands, which take turns."""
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


if __name__ == "__main__":
    typer.run(main)
