"""The checker of logs with offsets: each anomaly is found in a minimal history."""

from __future__ import annotations

import random

import pytest

from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import Failed, Ok, Poll, Send, Txn
from hearsay.histories.history import History
from hearsay.histories.op import Op, replace_fields
from hearsay.histories.text.notation_parser import parse_history
from tests.ops import op_of

SENT = """
    0: txn { send x 10; send x 11; send x 12 } -> 0 | 1 | 2   [0, 1]"""

WRONG = {
    "lost-write": SENT + "\n1: txn { poll x } -> [1, 11, 2, 12] [2, 3]",
    "poll-skip": SENT
    + """
        1: txn { poll x } -> [0, 10]                  [2, 3]
        1: txn { poll x 1 } -> [2, 12]                [4, 5]
        2: txn { poll x } -> [1, 11]                  [4, 5]""",
    "nonmonotonic-poll": SENT + "\n1: txn { poll x 2 } -> [1, 11, 2, 12] [2, 3]",
    "int-poll-skip": SENT + "\n1: txn { poll x; poll x } -> [0, 10] | [2, 12] [2, 3]",
    "int-nonmonotonic-poll": SENT + "\n1: txn { poll x } -> [1, 11, 0, 10, 1, 11] [2, 3]",
    "nonmonotonic-send": """
        0: txn { send x 1 } -> 5                      [0, 1]
        0: txn { send x 2 } -> 4                      [2, 3]""",
    "int-nonmonotonic-send": """
        0: txn { send x 1; send x 2 }: unknown (lost) [0, ?]
        1: txn { poll x } -> [0, 2, 1, 1]             [2, 3]""",
    "inconsistent-offsets": """
        0: txn { send x 1 } -> 0                      [0, 1]
        1: txn { send x 2 } -> 0                      [0, 1]""",
    "duplicate": """
        0: txn { send x 1 } -> 0                      [0, 1]
        1: txn { poll x } -> [0, 1, 1, 1]             [2, 3]""",
    "G1a": """
        0: txn { send x 1 }: failed (aborted)         [0, 1]
        1: txn { poll x } -> [0, 1]                   [2, 3]""",
    "G1c": """
        0: txn { send x 1; poll y } -> 0 | [0, 2]     [0, 9]
        1: txn { send y 2; poll x } -> 0 | [0, 1]     [0, 9]""",
    "G1c-realtime": """
        1: txn { poll x } -> [0, 1]                   [0, 1]
        0: txn { send x 1 } -> 0                      [2, 3]""",
    "precommitted-read": "0: txn { send x 1; poll x } -> 0 | [0, 1] [0, 9]",
    "unexpected-message": "0: txn { poll x } -> [0, 1] [0, 9]",
}

RIGHT = {
    "late messages": SENT + "\n1: txn { poll x } -> [0, 10] [2, 3]",
    "a consumer that goes on": SENT
    + """
        1: txn { poll x } -> [0, 10]                  [2, 3]
        1: txn { poll x 1 } -> [1, 11, 2, 12]         [4, 5]
        1: txn { poll x 3 } -> []                     [6, 7]""",
    "a gap that no message was seen in": """
        0: txn { send x 1; send x 2 } -> 0 | 7        [0, 1]
        1: txn { poll x } -> [0, 1, 7, 2]             [2, 3]""",
    "a refused message at an offset": """
        0: txn { send x 1 }: failed (aborted)         [0, 1]
        0: txn { send x 2 } -> 1                      [2, 3]
        1: txn { poll x } -> [1, 2]                   [4, 5]""",
    "a message of unknown outcome": """
        0: txn { send x 1 }: unknown (lost)           [0, ?]
        2: txn { send x 2 } -> 4                      [0, 1]
        1: txn { poll x } -> [3, 1, 4, 2]             [4, 5]""",
    "a value that was sent twice": """
        0: txn { send x 1 } -> 0                      [0, 1]
        0: txn { send x 1 } -> 1                      [2, 3]
        1: txn { poll x } -> [0, 1, 1, 1]             [4, 5]""",
}

WRITE_CYCLE = """
    0: txn { send x 1; send y 1 } -> 0 | 1            [0, 1]
    1: txn { send x 2; send y 2 } -> 1 | 0            [2, 3]
    2: txn { poll x; poll y } -> [0, 1, 1, 2] | [0, 2, 1, 1]   [4, 5]"""


def checked(text: str, *, atomic: bool = False) -> Verdict:
    return KafkaChecker(atomic=atomic).check(parse_history(text), Budget())


@pytest.mark.parametrize("kind", WRONG)
def test_each_anomaly_is_found_and_named(kind: str) -> None:
    verdict = checked(WRONG[kind])
    assert isinstance(verdict, Invalid)
    found = next(anomaly for anomaly in verdict.anomalies if anomaly.kind == kind)
    assert found.evidence
    assert found.explanation


@pytest.mark.parametrize("what", RIGHT)
def test_permitted_log_behaviour_is_no_anomaly(what: str) -> None:
    assert isinstance(checked(RIGHT[what]), Valid)


def test_write_cycles_are_wrong_only_where_transactions_are_atomic() -> None:
    assert isinstance(checked(WRITE_CYCLE), Valid)
    verdict = checked(WRITE_CYCLE, atomic=True)
    assert isinstance(verdict, Invalid)
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["G0"]
    assert [(step.earlier, step.later) for step in verdict.anomalies[0].cycle] == [(0, 1), (1, 0)]
    assert LogChecker().check(parse_history(WRITE_CYCLE), Budget()) == verdict


@pytest.mark.parametrize(
    ("send", "kinds"),
    [
        ("1: txn { send x 7 } -> 0 [0, 1]", ["lost-write"]),  # It does not count as polled.
        ("1: txn { send x 7 }: unknown (lost) [0, ?]", []),  # It need not have committed.
        ("1: txn { send x 7 }: failed (no) [0, 1]", []),  # No committed transaction has read it.
        ("", ["unexpected-message"]),
    ],
)
def test_a_failed_transaction_may_poll_only_a_message_that_somebody_sent(
    send: str, kinds: list[str]
) -> None:
    *ops, aborted = parse_history(f"""
        {send}
        0: txn {{ send x 8 }} -> 1       [2, 3]
        0: txn {{ poll x 1 }} -> [1, 8]  [4, 5]
        2: txn {{ poll x }}: failed (no) [6, 7]""").ops
    polled_7 = replace_fields(aborted, outcome=Failed("no", partial=((0, 7),)))

    verdict = KafkaChecker().check(History.of([*ops, polled_7]), Budget())

    anomalies = verdict.anomalies if isinstance(verdict, Invalid) else ()
    assert [anomaly.kind for anomaly in anomalies] == kinds
    assert all(aborted.index in anomaly.evidence for anomaly in anomalies)


def test_a_log_that_nobody_polls_is_not_valid() -> None:
    assert isinstance(checked(SENT), Inconclusive)
    assert isinstance(checked(SENT + "\n1: txn { poll x } -> [] [1, 3]"), Inconclusive)


@pytest.mark.parametrize("seed", range(60))
def test_a_right_log_is_valid_and_one_that_forgets_is_not(seed: int) -> None:
    history = played(random.Random(seed), forgets=seed % 2 == 1)
    verdict = KafkaChecker(atomic=True).check(history, Budget())
    assert isinstance(verdict, Invalid if seed % 2 else Valid), verdict


def played(rng: random.Random, *, forgets: bool) -> History:
    """Simulate clients that send to and poll two logs, one operation at a time.

    Offsets have gaps, and polls may return only some of the new messages. If ``forgets`` is set,
    the logs lose some messages that they have acknowledged.
    """
    logs: dict[str, list[tuple[int, int]]] = {"x": [], "y": []}
    positions: dict[tuple[int, str], int] = {}
    ops: list[Op] = []
    for at in range(120):
        process = rng.randrange(4)
        key = rng.choice("xy")
        log = logs[key]
        if rng.random() < 0.5:
            offset = log[-1][0] + rng.choice((1, 1, 3)) if log else 0
            call, answer = Txn("", (Send(key, at),)), Ok(offset)
            if not (forgets and at % 10 == 0 and len(log) > 2):
                log.append((offset, at))
        else:
            start = positions.get((process, key), 0)
            seen = [message for message in log if message[0] >= start][: rng.randint(1, 5)]
            call, answer = Txn("", (Poll(key, start),)), Ok(tuple(p for m in seen for p in m))
            positions[process, key] = seen[-1][0] + 1 if seen else start
        ops.append(op_of(at, process, call, answer, (2 * at, 2 * at + 1)))
    return History.of(ops)
