"""``hearsay check`` on corner cases, each beside a similar history with the opposite verdict."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from tests.commands import hearsay_here


def serial(*calls: str) -> str:
    """Return the notation of calls that process 0 makes one after the other."""
    return "".join(f"0: {call} [{10 + 2 * n}, {11 + 2 * n}]\n" for n, call in enumerate(calls))


def edn(*calls: tuple[str, str, str]) -> str:
    """Return the EDN of successful calls, each given as function, value and answer."""
    return "".join(
        f"{{:process 0 :type :invoke :f :{f} :value {requested}}}\n"
        f"{{:process 0 :type :ok :f :{f} :value {output}}}\n"
        for f, requested, output in calls
    )


def porcupine(*calls: tuple[str, object, object]) -> str:
    """Return a history in Porcupine's JSON format; each call is (function, value, output)."""
    return json.dumps(
        [
            {"Input": {"Op": f, "Value": value}, "Output": out, "Call": 2 * n, "Return": 2 * n + 1}
            for n, (f, value, out) in enumerate(calls)
        ]
    ).replace('"?"', "?")


def page(*calls: str) -> str:
    """Return an HTML page like Porcupine's visualization; each string describes one call on it."""
    shown = [
        {"ClientId": 0, "Start": 2 * n, "End": 2 * n + 1, "Description": call}
        for n, call in enumerate(calls)
    ]
    data = json.dumps([{"History": shown}])
    return f"<!doctype html>\n<title>Porcupine</title>\nconst data = {data}\n"


def checked(folder: Path, options: str, text: str) -> ExitCode:
    (file := folder / "history").write_text(text)
    return ExitCode(hearsay_here("check", file, *options.split()).returncode)


LISTS = "--workload append --consistency-model"
BOTH = "txn { append x 1; append y 1 }"
READ_BOTH = "txn { read x; read y } ->"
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
        "--consistency-model monotonic-reads",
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
    "an error that proves nothing": (
        "--model cas-register",
        porcupine(("put", 1, {"Err": "connection ?"}), ("get", None, 1)),
        *("reset", "refused"),
    ),
    "a write that answers false": (
        "--model cas-register",
        porcupine(("put", 1, True), ("put", 2, "?"), ("get", None, 1)),
        *("false", "true"),
    ),
    "a removal that found nothing": (
        "--model set",
        porcupine(("add", 1, {}), ("remove", 1, {"Found": "?"}), ("add", 2, {}), ("get", 0, [2])),
        *("true", "false"),
    ),
    "a dequeue on a page": (
        "--model queue",
        page("enqueue('q', 1)", "dequeue('q') -> ?"),
        *("1", "empty"),
    ),
    "an append on a page that returns the old text": (
        "--model kv",
        page("put('x', 'a')", "append('x', 'b') -> 'a'", "get('x') -> unknown", "get('x') -> ?"),
        *("'ab'", "'a'"),
    ),
    "whole seconds among fractions": (
        "--model register",
        edn(("write", "1 :time 0.1", "1 :time 0.2"), ("write", "2 :time 0.3", "2 :time 0.4"))
        + edn(("read", "nil :time 1.0", "? :time 2")).replace(":process 0", ":process 1"),
        *("2", "1"),
    ),
    "an unknown beginning that its reader changes": (
        "--workload append --initial unknown",
        serial("txn { read x; append x 6 } -> [5]", "txn { read x; append x 7 } -> [5, ?]"),
        *("6", "4"),
    ),
    "the initial value, read again": (
        "--workload causal",
        edn(("write", "1", "1"), ("read", "nil", "1"), ("read", "nil", "?")),
        *("1", "0"),
    ),
    "a transaction of several writes": (
        "--workload causal-reverse",
        serial("txn { write a 1; write c 1 }", "write b 1", "txn { read b; read a } -> 1 | ?"),
        *("1", "nil"),
    ),
    "an entry without content": (
        "--workload log",
        serial("txn x { append x nil }", "txn x { append x 5 }", "read x -> [0, ?]"),
        *("nil, 5", "5"),
    ),
    "a failed batch that is sent again": (
        "--workload log",
        serial("txn x { append x 5; append x 6 }: failed", "txn x { append x 5 }", "read x -> ?"),
        *("[0, 5]", "[0, 5, 6]"),
    ),
    "a failed append in a session": (
        "--workload session-guarantees",
        serial("append x 1", "append x 1: failed", "read x -> ?"),
        *("[1]", "[1, 1]"),
    ),
    "an early poll beside a slow one": (
        "--workload kafka",
        "1: txn { poll x 0 } -> [0, 5] [0, 99]\n2: txn { poll x 0 } -> [0, 5] [1, ?]\n"
        + serial("txn { send x 5 } -> 0"),
        *("99", "2"),
    ),
    "a read that is not repeatable": (
        f"{LISTS} monotonic-atomic-view",
        serial("txn { append x 1 }", "txn { read x; read x } -> ?"),
        *("[] | [1]", "[1] | []"),
    ),
    "a transaction that vanishes for its second reader": (
        f"{LISTS} monotonic-atomic-view",
        serial(BOTH, "txn { read x; read y } -> [] | [1]", "txn { read y; read x } -> [1] | ?"),
        *("[1]", "[]"),
    ),
    "a lost update beside another key": (
        f"{LISTS} cursor-stability",
        serial(BOTH, "txn { read y; append x 2; append y 2 } -> ?", f"{READ_BOTH} [1, 2] | [1, 2]"),
        *("[1]", "[]"),
    ),
    "a session's read after its append": (
        f"{LISTS} read-your-writes",
        serial("txn { append x 1 }", "txn { append x 2; read x } -> ?"),
        *("[1, 2]", "[2]"),
    ),
}
"""Corner cases by name, each a tuple (options, history, valid answer, invalid answer).

The history has a "?" where the test fills in one of the two answers.
"""


@pytest.mark.parametrize("name", CORNERS)
def test_one_answer_decides(name: str, tmp_path: Path) -> None:
    options, text, right, wrong = CORNERS[name]
    filled = (text.replace(" ?", f" {v}").replace("[?", f"[{v}") for v in (right, wrong))
    assert [checked(tmp_path, options, history) for history in filled] == [
        ExitCode.VALID,
        ExitCode.INVALID,
    ]


@pytest.mark.parametrize(
    ("options", "text"),
    [
        (
            "--workload wr --consistency-model read-your-writes",
            serial("txn { write x 1 }", "txn { write x 2 }", "txn { read x } -> 1"),
        ),
        (
            f"{LISTS} monotonic-reads",
            "1: txn { append x 1 } [0, 1]\n2: txn { append x 2 } [0, 1]\n"
            + serial("txn { read x } -> [1]", "txn { read x } -> [2]"),
        ),
        (
            "--consistency-model monotonic-reads",
            serial("read x -> 7", "read x -> 8", "read x -> 7"),
        ),
        ("--workload causal", serial("write x 1", "cas x 1 -> 2: swapped", "read x -> 1")),
        (f"{LISTS} monotonic-view", serial(BOTH, f"{READ_BOTH} [] | [1]")),
        (f"{LISTS} pram", f"1: {BOTH} [0, 1]\n" + serial(f"{READ_BOTH} [1] | []")),
    ],
)
def test_unchecked_history_is_not_valid(options: str, text: str, tmp_path: Path) -> None:
    assert checked(tmp_path, options, text) is ExitCode.INCONCLUSIVE
