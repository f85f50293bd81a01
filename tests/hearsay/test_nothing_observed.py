"""A history without observations is never valid, whichever checker checks it.

The tests loop over all models, workloads and consistency conditions, and over the test names of
other tools (such as lin-kv). So new ones are covered automatically.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from hearsay import check
from hearsay.analysis.checker_choice.check_spec import CONDITIONS, CheckOptions
from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.checker.models.catalogue import MODELS
from hearsay.histories.errors import HistoryError
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.catalogue import WORKLOADS

pytestmark = pytest.mark.deep

CHECK_OPTIONS: Final = (
    *(CheckOptions(model=name) for name in MODELS),
    *(CheckOptions(workload=name) for name in dict.fromkeys((*WORKLOADS, *WORKLOAD_ALIASES))),
    *(CheckOptions(model="register", consistency_models=(condition,)) for condition in CONDITIONS),
)

CALLS: Final = (
    ("write", "1"),
    ("read", "nil"),
    ("cas", "[1 2]"),
    ("append", "1"),
    ("add", "1"),
    ("increment", "1"),
    ("enqueue", "1"),
    ("dequeue", "nil"),
    ("acquire", "nil"),
    ("release", "nil"),
    ("generate", "nil"),
    ("transfer", "{:from 0 :to 1 :amount 5}"),
    ("txn", "[[:w 1 1] [:r 1 nil]]"),
    ("txn", "[[:append 1 1] [:r 1 nil]]"),
    ("send", "[[:send 1 1]]"),
    ("poll", "[[:poll]]"),
)
"""A sample call, as (function, argument), for each function that any workload uses."""

CHANGES: Final = (
    *(call for call in CALLS if call[0] in ("write", "append", "add", "increment", "enqueue")),
    ("transfer", "{:from 0 :to 1 :amount 5}"),
    ("txn", "[[:w 1 1]]"),
    ("txn", "[[:append 1 1]]"),
)


def entry(number: int, process: int, kind: str, f: str, value: str) -> str:
    return f"{{:index {number} :process {process} :type :{kind} :f :{f} :value {value}}}"


def histories() -> Iterator[str]:
    """Yield tiny histories in which nothing is observed.

    Each has one kind of call, and perhaps a read. A mix of kinds might be unreadable, because each
    form accepts only some kinds.
    """
    for call in CALLS:
        requested = entry(0, 0, "invoke", *call)
        yield requested
        yield requested + entry(1, 0, "info", *call)
        yield requested + entry(1, 0, "fail", *call)
    for call in CHANGES:
        changed = entry(0, 0, "invoke", *call) + entry(1, 0, "ok", *call)
        read = entry(2, 1, "invoke", "read", "nil")
        yield changed
        yield changed + read + entry(3, 1, "ok", "read", "nil")
        yield changed + read + entry(3, 1, "fail", "read", "nil")


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    folder = tmp_path_factory.mktemp("histories")
    for number, text in enumerate(histories()):
        (folder / f"{number}.edn").write_text(text)
    return sorted(folder.iterdir())


def code_of(path: Path, requested: CheckOptions) -> ExitCode:
    names = ("model", "workload", "initial")
    given = {name: value for name in names if (value := getattr(requested, name)) is not None}
    if given.get("initial", "unknown") != "unknown":
        given["initial"] = json.loads(given["initial"])
    return check(path, consistency_model=requested.consistency_models, **given).exit_code


@pytest.mark.parametrize(
    "requested",
    CHECK_OPTIONS,
    ids=lambda requested: (
        f"{requested.model or requested.workload}-{''.join(requested.consistency_models)}"
    ),
)
def test_nothing_observed_is_never_valid(requested: CheckOptions, files: list[Path]) -> None:
    result = 0
    for path in files:
        try:
            code = code_of(path, requested)
        except BadInput, HistoryError:
            continue  # The check rejected the history as one of another workload.
        result += 1
        assert code is not ExitCode.VALID, path.read_text()
    assert result, "some history must be one of such a test"


ALONE: Final = {
    "the first snapshot, which tells the total": (
        CheckOptions(workload="bank"),
        "1: txn { read a; read b } -> 5 | 6 [2, 3]",
    ),
    "one identifier": (CheckOptions(workload="unique-ids"), "0: generate-id g -> 1 [0, 1]"),
    "one identifier, judged by its model": (
        CheckOptions(model="unique-ids"),
        "0: generate-id g -> 1 [0, 1]",
    ),
    "one number of each counter": (
        CheckOptions(workload="monotonic"),
        "0: read a -> 5 [0, 1]\n0: read b -> 6 [2, 3]",
    ),
    "one snapshot of a group": (
        CheckOptions(workload="long-fork"),
        "1: txn { write a 1 } [0, 1]\n0: txn { read a; read b } -> 1 | nil [0, 1]",
    ),
    "one call of a session": (
        CheckOptions(workload="session-guarantees"),
        "0: read s -> [] [0, 1]",
    ),
    "values of which the history has no write": (
        CheckOptions(workload="rw-register"),
        "0: txn { read a } -> 7 [0, 1]\n0: txn { read a } -> 8 [2, 3]",
    ),
    "whatever was read first": (CheckOptions(initial="unknown"), "0: read a -> 5 [0, 1]"),
    "what the user said": (
        CheckOptions(workload="unique-ids", initial="[1, 2]"),
        "0: generate-id g: failed (down) [0, 1]",
    ),
    "anything, as somebody writes": (
        CheckOptions(model="register", consistency_models=("safe",)),
        "0: write a 1 [0, 9]\n1: read a -> 7 [2, 3]",
    ),
    "the first read of each process": (
        CheckOptions(model="register", consistency_models=("monotonic-reads",)),
        "0: write a 1 [0, 1]\n1: read a -> 1 [2, 3]",
    ),
}
"""Histories with answers that nothing could contradict, such as a single unique ID.

Each entry maps a description to (options of the check, history).
"""


@pytest.mark.parametrize("answered", ALONE)
def test_an_answer_that_nothing_can_contradict_is_never_valid(
    answered: str, tmp_path: Path
) -> None:
    requested, text = ALONE[answered]
    path = tmp_path / "history.txt"
    path.write_text(text)
    code = code_of(path, requested)
    assert code is ExitCode.INCONCLUSIVE
