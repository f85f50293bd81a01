"""The analysis of a stored run warns of what its files could not show."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.analysis.inspector import Inspector
from hearsay.analysis.stored_run import Analysis, analyze
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Indeterminate, Ok, Read, Write
from hearsay.histories.cluster.event import Event, JournalHeader, Note
from hearsay.histories.journal.journal import JournalWriter
from hearsay.options.options import RunOptions
from hearsay.store.run_warnings import WarningKind
from hearsay.store.store import RunDirectory
from tests.checker.journals import fault, journal
from tests.checker.scenes import calls
from tests.hearsay.store.test_store import record


def stored(
    path: Path, events: Sequence[Event] = (), *, is_paced: bool = True, **changes: Any
) -> RunDirectory:
    """Store a live run of a user's system, in which no call was made."""
    options = replace(RunOptions(seed=1, system="x.py", nodes=3), **changes)
    run = RunDirectory(path, is_trusted=True)
    run.nodes.mkdir()
    run.write_record(replace(record(), options=options))
    header = JournalHeader(
        workload="register", live_nodes=options.nodes, is_paced=is_paced, stall_max_s=60
    )
    with JournalWriter(run.journal, header) as writer:
        writer.write(*events)
    return run


def analysis_of(run: RunDirectory) -> Analysis:
    return analyze(run, Budget(), with_workload=False)


def warnings_of(run: RunDirectory) -> list[WarningKind]:
    return [warning.kind for warning in analysis_of(run).warnings]


BEGAN, ENDED = fault("kill", "n0")
UNAIMED = [replace(BEGAN, leader=None), ENDED]


@pytest.mark.parametrize(
    ("events", "changes", "warnings"),
    [
        ([BEGAN, ENDED], {}, [WarningKind.NO_FAILOVER]),
        ([BEGAN, replace(ENDED, successor="n1")], {}, []),
        ([BEGAN, ENDED], {"automatic_failover": False}, []),
        ([BEGAN, ENDED], {"nodes": 2}, []),  # The verdict "failover" says so.
        (UNAIMED, {}, [WarningKind.UNSEEN_FAILOVER]),
        (UNAIMED, {"automatic_failover": False}, []),
        (UNAIMED, {"is_paced": False}, []),
        (UNAIMED, {"nodes": 4, "role_sizes": (3, 1)}, []),
        (UNAIMED, {"system": "etcd"}, []),
    ],
)
def test_a_failover_that_was_expected_but_not_seen_gets_a_warning(
    tmp_path: Path, events: list[Event], changes: dict[str, Any], warnings: list[WarningKind]
) -> None:
    assert warnings_of(stored(tmp_path, events, **changes)) == warnings


def polls(*terms: int) -> str:
    return "".join(
        f'{{"poll": "status", "node": "n0", "incarnation": 1, "requested": {2 * turn},'
        f' "answered": {2 * turn + 1}, "status": {{"term": {term}}}}}\n'
        for turn, term in enumerate(terms)
    )


COMMITS = '{"type": "committed", "index": 1}\n{"type": "committed", "index": 2}\n'


@pytest.mark.parametrize(
    ("file", "text", "warnings"),
    [
        ("nodes/n0.jsonl", COMMITS, []),
        ("nodes/n0.jsonl", '{"type": "booted"}\n', [WarningKind.NO_INVARIANT]),
        ("polls.jsonl", polls(), [WarningKind.NO_INVARIANT]),
        ("polls.jsonl", polls(2, 1), [WarningKind.CONTRADICTING_POLLS]),
    ],
    ids=["trace", "useless trace", "useless polls", "polls that are not atomic"],
)
def test_the_records_of_nodes_give_a_verdict_on_the_invariants_or_else_a_warning(
    tmp_path: Path, file: str, text: str, warnings: list[WarningKind]
) -> None:
    run = stored(tmp_path, nodes=1)
    (tmp_path / file).write_text(text)
    assert warnings_of(run) == warnings
    assert ("raft" in analysis_of(run).verdicts) == (not warnings)


def test_a_torn_journal_gets_a_warning(tmp_path: Path) -> None:
    run = stored(tmp_path, [Note(time=Nanos(1), text="the last line")])
    assert warnings_of(run) == []
    run.journal.write_bytes(run.journal.read_bytes()[:-5])
    assert warnings_of(run) == [WarningKind.TORN_JOURNAL]


def test_a_write_of_unknown_outcome_stalls_only_until_its_client_gives_up(tmp_path: Path) -> None:
    """The write at 3 s times out at 4 s, and the next one is made at 9 s."""
    events, _ = journal(
        [],
        lambda second: ("n1", 4, Indeterminate("timed out")) if second == 3 else ("n1", 0, Ok()),
        lambda second: Read("k") if 3 < second < 9 else Write("k", 1),
    )
    impact = analysis_of(stored(tmp_path, events[1:])).impact
    assert impact is not None
    assert impact.longest_stall.length == "1.0 s without a successful write"


def assertion(message: str, *, condition: bool, must_hit: bool = True) -> str:
    fields = {"assert_type": "sometimes", "display_type": "Sometimes", "message": message}
    flags = {"hit": True, "must_hit": must_hit, "condition": condition}
    return json.dumps({"antithesis_assert": fields | flags}) + "\n"


def test_an_assertion_has_come_true_if_any_line_says_so(tmp_path: Path) -> None:
    run = stored(tmp_path)
    (run.nodes / "n0.assertions").write_text(
        "garbage\n{}\n"
        + assertion("never", condition=False)
        + assertion("optional", condition=True, must_hit=False)
        + "".join(assertion("once", condition=condition) for condition in (False, True, False))
    )
    impact = analysis_of(run).impact
    assert impact is not None
    assert impact.assertions == {"Sometimes 'never'": False, "Sometimes 'once'": True}
    assert warnings_of(run) == [WarningKind.MALFORMED_ASSERTIONS]


COUNTS = '{"between_servers": 0, "in_all": 0}\n'


@pytest.mark.parametrize(("messages", "is_complete"), [(COUNTS, True), ("", False)])
def test_a_message_is_said_to_be_unsent_only_if_the_record_of_messages_is_complete(
    tmp_path: Path, messages: str, *, is_complete: bool
) -> None:
    run = stored(tmp_path)
    run.messages.write_text(messages)
    inspector = Inspector(tmp_path, record(), (), calls("n1: add s 37 @1, read s -> [] @9"))
    found = inspector.diagnose(Anomaly("lost-element", "", evidence=(0, 1)))
    assert found.description.startswith("no message with 37 was sent to n0") == is_complete
