"""``hearsay check`` on corner cases, each beside a similar history with the opposite verdict."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.harness.exit_codes import ExitCode
from tests.harness.cli.hearsay import hearsay_here


def serial(*calls: str) -> str:
    """Return the notation of calls that process 0 makes one after the other."""
    return "".join(f"0: {call} [{10 + 2 * n}, {11 + 2 * n}]\n" for n, call in enumerate(calls))


def edn(*calls: tuple[str, str, str]) -> str:
    """Return the EDN of successful calls, each given as function, value and answer."""
    return "".join(
        f"{{:process 0 :type :invoke :f :{f} :value {asked}}}\n"
        f"{{:process 0 :type :ok :f :{f} :value {told}}}\n"
        for f, asked, told in calls
    )


def porcupine(*calls: tuple[str, object, object]) -> str:
    """Return Porcupine's JSON of calls, each given as function, value and output."""
    return json.dumps(
        [
            {"Input": {"Op": f, "Value": value}, "Output": out, "Call": 2 * n, "Return": 2 * n + 1}
            for n, (f, value, out) in enumerate(calls)
        ]
    ).replace('"?"', "?")


def judged(folder: Path, options: str, text: str) -> ExitCode:
    (file := folder / "history").write_text(text)
    return ExitCode(hearsay_here("check", file, *options.split()).returncode)


LISTS = "--workload append --consistency-model"
LONG = [f'write y "{n}"' for n in range(500)]  # Longer histories skip the search in Python.
CORNERS = {
    "an own append that nobody sees": (
        f"{LISTS} read-your-writes",
        serial("txn { append x 1 }", "txn { read x } -> ?"),
        *("[1]", "[]"),
    ),
    "a value written again": (
        "--workload wr --sequential-keys --consistency-model serializable",
        serial(*(f"txn {{ write x {n} }}" for n in (1, 2, 1)), "txn { read x } -> ?"),
        *("1", "2"),
    ),
    "a value that an own cas replaced": (
        "--condition monotonic-reads",
        "1: write x 1 [0, 99]\n" + serial("cas x 1 -> 2: swapped", "read x -> ?"),
        *("2", "1"),
    ),
    "a number for an empty text": (
        "--model kv",
        serial(*LONG, 'read y -> "499"', "read x -> ?"),
        *('""', "0"),
    ),
    "an empty append": (
        "--model kv",
        serial(*LONG, 'write x "a"', 'append x ""', "read x -> ?"),
        *('"a"', '"b"'),
    ),
    "a counter that vanishes": (
        "--workload monotonic",
        serial("read x -> nil", "read x -> 1", "read x -> 2", "read x -> ?"),
        *("2", "nil"),
    ),
    "a revision used again": (
        "--workload watch",
        serial(
            "txn { send x 1 } -> 7", "txn { send x 2 } -> ?", "txn { poll x 7 } -> [7, 1, ?, 2]"
        ),
        *("8", "7"),
    ),
    "an entry read before it is sent": (
        "--workload log",
        "1: read x -> [0, 5] [0, ?]\n" + serial("txn x { append x 5 }"),
        *("99", "1"),
    ),
    "a batch whose beginning was discarded": (
        "--workload log",
        serial("txn x { append x 5; append x 6 }", "read x -> [?, 6]"),
        *("1", "0"),
    ),
    "a set that vanishes": (
        "--model set --initial null",
        edn(("add", "1", "1"), ("read", "nil", "[1]"), ("read", "nil", "?")),
        *("[1]", "nil"),
    ),
    "a commit whose reads are unknown": (
        f"{LISTS} strict-serializable",
        edn(("txn", "[[:r 2 nil] [:append 1 1]]", "nil"), ("txn", "[[:r 1 nil]]", "[[:r 1 ?]]")),
        *("[1]", "[]"),
    ),
    "an early increment that returns its sum": (
        "--workload g-counter",
        edn(("add", "nil", "1"), ("read", "nil", "? :final? true")),
        *("1", "0"),
    ),
    "the output of a cas": (
        "--model cas-register",
        porcupine(("put", 1, None), ("cas", [5, 2], "?"), ("get", None, 1)),
        *("false", "true"),
    ),
    "the output of a dequeue": (
        "--model queue",
        porcupine(("enqueue", 1, None), ("dequeue", None, "?")),
        *("1", "2"),
    ),
}
"""The options, a history with "?" in it, what makes it valid, and what makes it invalid."""


@pytest.mark.parametrize("name", CORNERS)
def test_one_answer_decides(name: str, tmp_path: Path) -> None:
    options, text, right, wrong = CORNERS[name]
    filled = (text.replace(" ?", f" {v}").replace("[?", f"[{v}") for v in (right, wrong))
    assert [judged(tmp_path, options, each) for each in filled] == [
        ExitCode.VALID,
        ExitCode.INVALID,
    ]


@pytest.mark.parametrize(
    ("options", "text"),
    [
        (
            "--workload wr --consistency-model read-your-writes",
            serial("txn { write x 1 }", "txn { read x } -> nil"),
        ),
        (
            f"{LISTS} monotonic-reads",
            "1: txn { append x 1 } [0, 1]\n2: txn { append x 2 } [0, 1]\n"
            + serial("txn { read x } -> [1]", "txn { read x } -> [2]"),
        ),
        ("--condition monotonic-reads", serial("read x -> 7", "read x -> 8", "read x -> 7")),
    ],
    ids=["sessions on registers", "lists that diverge", "values that nobody wrote"],
)
def test_what_was_not_checked_is_not_valid(options: str, text: str, tmp_path: Path) -> None:
    assert judged(tmp_path, options, text) is ExitCode.INCONCLUSIVE
