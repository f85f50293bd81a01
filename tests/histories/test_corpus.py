"""Every sample history gets its expected verdict, and survives a round trip through our formats."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import pytest
from msgspec import Struct, structs

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import VALUE_FIELDS
from hearsay.histories.calls.values import freeze
from hearsay.histories.cluster.event import Completed, Event, Invoked
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import FOREVER
from tests.ops import print_history

CORPUS: Final = Path(__file__).parents[2] / "histories" / "corpus"
FILES: Final = sorted(CORPUS.glob("*linearizable/*/*.*"))
INITIAL: Final = {"semaphore": 2}


def named(path: Path) -> str:
    return str(path.relative_to(CORPUS))


def history_in(path: Path) -> History:
    return read_history(path, CODECS[path.parent.name]).history


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("path", FILES, ids=named)
def test_the_verdict_is_the_expected_one(path: Path) -> None:
    model = MODELS[path.parent.name](INITIAL.get(path.parent.name))
    verdict = check(history_in(path), model, budget=Budget())
    assert isinstance(verdict, Valid if path.parts[-3] == "linearizable" else Invalid), verdict


OPAQUE: Final = {"register", "cas-register", "multi-register", "key-value-store", "list-append"} | {
    *("set", "queue", "stack", "unordered-queue", "unique-ids", "owned-mutex", "reentrant-mutex")
}
"""The models that only compare values."""

DISGUISES: Final[dict[str, Callable[[int], object]]] = {
    "bytes": lambda number: b"%d" % number,
    "list": lambda number: [number, [0]],
    "dict": lambda number: {"n": {number}},
}


@pytest.mark.deep
@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("disguise", DISGUISES)
def test_the_verdict_does_not_depend_on_the_kind_of_values(disguise: str) -> None:
    def disguised(part: Any, *, is_value: bool = False) -> Any:
        if isinstance(part, Struct):
            named = structs.asdict(part).items()
            values = {*VALUE_FIELDS, "values"}
            return type(part)(**{k: disguised(v, is_value=k in values) for k, v in named})
        if isinstance(part, tuple):
            return tuple(disguised(item, is_value=is_value) for item in part)
        return freeze(DISGUISES[disguise](part)) if is_value and type(part) is int else part

    for path in (path for path in FILES if path.parent.name in OPAQUE):
        model, history = MODELS[path.parent.name](None), history_in(path)
        verdict = check(History(disguised(history.ops)), model, budget=Budget())
        assert type(verdict) is type(check(history, model, budget=Budget())), (path, verdict)


@pytest.mark.parametrize("path", FILES, ids=named)
def test_our_own_formats_show_the_same_history(path: Path, tmp_path: Path) -> None:
    history, codec = history_in(path), CODECS[path.parent.name]
    notation = tmp_path / "history.txt"
    notation.write_text(print_history(history))
    assert read_history(notation, codec, format="notation").history.ops == history.ops
    journal = tmp_path / "journal.jsonl"
    with JournalWriter(journal) as writer:
        for event in events_of(history):
            writer.write(event)
    assert read_history(journal, codec).history.ops == history.ops


def test_there_is_a_good_and_a_bad_history_for_every_model() -> None:
    result = {(path.parts[-3], path.parts[-2]) for path in FILES}
    verdicts = ("linearizable", "nonlinearizable")
    assert result == {(verdict, model) for verdict in verdicts for model in MODELS}


def events_of(history: History) -> list[Event]:
    """Return the journal events of ``history`` by time; on a tie, invocations come first."""
    moments: list[tuple[int, int, Event]] = []
    for op in history.ops:
        invoked = Invoked(time=op.invoked, op=op.index, process=op.process, call=op.call)
        moments.append((op.invoked, 0, invoked))
        ended = op.completed
        if ended == FOREVER:
            ended = max(op.invoked, *(other.invoked for other in history.ops))
        completed = Completed(time=ended, op=op.index, process=op.process, outcome=op.outcome)
        moments.append((ended, 1, completed))
    return [event for *_, event in sorted(moments, key=lambda moment: moment[:2])]
