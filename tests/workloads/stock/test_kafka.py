"""Consumers that commit, against logs in memory: right ones are valid, and wrong ones are named."""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import (
    Call,
    Commit,
    Indeterminate,
    ListCommitted,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Scalar,
    Send,
    Txn,
    Value,
    answered_steps,
)
from hearsay.histories.formats.tools.edn_export import export
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.catalogue import workload
from tests.ops import print_history
from tests.workloads.generators.simulation import history_of, simulate

KAFKA = workload("kafka", {"offsets": "committed", "ops-per-key": 40})

Commits = dict[str, list[int]]
Listing = Callable[[Commits, str], int | None]


def latest(commits: Commits, log: str) -> int | None:
    return commits[log][-1] if commits[log] else None


@dataclass
class Broker:
    """One node with sparse offsets and short polls, which leaves every 50th call unanswered."""

    listing: Listing
    logs: dict[str, list[tuple[int, Scalar]]] = field(default_factory=lambda: defaultdict(list))
    commits: Commits = field(default_factory=lambda: defaultdict(list))
    numbers: count[int] = field(default_factory=lambda: count(1))

    def answer(self, call: Call, _: Nanos) -> tuple[Nanos, Outcome]:
        assert isinstance(call, Txn)
        number = next(self.numbers)
        values = tuple(value for step in call.micro for value in self.apply(step, number))
        return Nanos(10 + number % 7), Ok(*values) if number % 50 else Indeterminate("lost")

    def apply(self, step: MicroOp, number: int) -> tuple[Value, ...]:
        match step:
            case Send(key=log, element=element):
                self.logs[log].append((number, element))
                return (number,)
            case Poll(key=log, start=int(start)):
                messages = [message for message in self.logs[log] if message[0] >= start]
                return (tuple(part for message in messages[:3] for part in message),)
            case Commit(key=log, offset=offset):
                self.commits[log].append(offset)
                return ()
            case _:
                return (self.listing(self.commits, step.key),)


def run(listing: Listing = latest) -> History:
    generator = KAFKA.generator(random.Random(1))
    calls = simulate(generator, concurrency=3, answer=Broker(listing).answer, calls_max=400)
    return History(tuple(replace_fields(op, node="n0") for op in history_of(calls).ops))


@pytest.mark.parametrize("listing", [latest, lambda commits, log: max(commits[log], default=0)])
def test_broker_that_overwrites_or_keeps_the_maximum_is_valid(listing: Listing) -> None:
    assert isinstance(KafkaChecker().check(run(listing), Budget()), Valid)


WRONG: dict[str, tuple[Listing, str]] = {
    "always 999999": (lambda *_: 999_999, "uncommitted-offset"),
    "never stores": (lambda *_: None, "lost-commit"),
    "keeps the first": (lambda commits, log: next(iter(commits[log]), None), "lost-commit"),
    "mixes up logs": (lambda commits, _: latest(commits, "k0"), "uncommitted-offset"),
}


@pytest.mark.parametrize("bug", WRONG)
def test_wrong_broker_is_named(bug: str) -> None:
    listing, kind = WRONG[bug]
    verdict = KafkaChecker().check(run(listing), Budget())
    assert isinstance(verdict, Invalid)
    assert kind in {anomaly.kind for anomaly in verdict.anomalies}


def test_consumer_resumes_at_the_committed_offset_and_commits_what_it_polled() -> None:
    due: dict[tuple[int, str], Value] = {}
    resumed_by, widest = set(), 0
    for op in run().ops:
        steps = list(answered_steps(op.call, op.outcome))
        if isinstance(steps[0][0], ListCommitted) and isinstance(op.outcome, Ok):
            assigned = {step.key for step, _ in steps}
            due = {at: due[at] for at in due if at[0] != op.process or at[1] in assigned}
        for step, answer in steps:
            consumer = op.process, step.key
            match step, answer:
                case ListCommitted(), _ if isinstance(op.outcome, Ok):
                    due.setdefault(consumer, answer or 0)
                    resumed_by |= {op.process} if answer else set()
                case Poll(start=start), _:
                    assert start == due[consumer]
                    widest = max(widest, len(steps))
                    if isinstance(answer, tuple) and answer and isinstance(answer[-2], int):
                        due[consumer] = answer[-2] + 1
                case Commit(offset=offset), _:
                    assert offset + 1 == due[consumer]
                case _:
                    pass
    assert widest > 1
    assert max(resumed_by) >= 3, "no successor of a crashed client has resumed"


def test_every_client_lists_each_log_at_the_end() -> None:
    generator = KAFKA.final_generator([Txn("k0", (Send("k0", 1),)), Txn("", (Commit("k0", 1),))])
    calls = simulate(generator, concurrency=2, answer=Broker(latest).answer)
    assert [made.call for made in calls[-2:]] == [Txn("", (ListCommitted("k0"),))] * 2


def test_commits_survive_notation_and_export() -> None:
    offsets = parse_history("""
        0: txn { commit x 3; commit y 4 }: ok                     [0, 1]
        1: txn { list-committed x; list-committed z } -> 3 | nil  [2, 3]
        2: txn { commit x 5 }: unknown (lost)                     [4, ?]
    """)
    assert parse_history(print_history(offsets)).ops == offsets.ops
    exported = export(offsets, KAFKA.codec)
    assert exported.lossy_op_count == 0
    assert '[[:list-committed "x" 3] [:list-committed "z" nil]]' in exported.lines[3]
