"""Consumers of logs, which keep their position either by themselves or by committing offsets."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from hearsay.histories.calls.call import Commit, Indeterminate, ListCommitted, Ok, Poll, Txn
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.final_reads import last_offset
from hearsay.workloads.generators.rng import RngState, next_random
from hearsay.workloads.keyed import KeyedCalls

POLLS_PER_ASSIGNMENT: Final = 8
"""The average number of polls after which a consumer is assigned other logs; a guess."""

LOGS_ASSIGNED_MAX: Final = 4
"""A consumer gets at most this many logs at a time; a guess."""


@dataclass(frozen=True, slots=True)
class Consumers:
    """Wraps ``inner`` so that each process's poll continues where its last poll of that log ended.

    Polls with an explicit start are left unchanged. ``offsets[process][log]`` is the next offset to
    poll; a new process begins at 0.
    """

    inner: KeyedCalls
    offsets: Mapping[ProcessId, Mapping[str, int]] = field(default_factory=dict)

    def next(self, context: Context) -> tuple[Decision, Generator]:
        decision, inner = self.inner.next(context)
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        match decision:
            case Invoke(process=process, call=Txn(key=key, micro=(Poll(start=None),))):
                start = self.offsets.get(process, {}).get(key, 0)
                decision = Invoke(process, Txn(key, (Poll(key, start),)))
            case _:
                pass
        return decision, replace(self, inner=inner)

    def update(self, completion: Completion) -> Generator:
        inner = self.inner.update(completion)
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        process = completion.process
        offsets = dict(self.offsets)
        match completion.call, completion.outcome:
            case _, Indeterminate():
                # The process never calls again, and its successor begins at offset 0.
                offsets.pop(process, None)
            case Txn(key=key, micro=(Poll(),)), Ok(values=(messages,)) if (
                last := last_offset(messages)
            ) is not None:
                in_use = {log.name for log in inner.pool.keys}
                known = {**offsets.get(process, {}), key: last + 1}
                offsets[process] = {log: at for log, at in known.items() if log in in_use}
            case _:
                pass
        return Consumers(inner, offsets)


@dataclass(frozen=True, slots=True)
class _Consumer:
    """The next offset to poll in each assigned log, and the commits that are still to be made."""

    process: ProcessId
    positions: Mapping[str, int] = field(default_factory=dict)
    uncommitted: tuple[Commit, ...] = ()

    def after(self, call: Txn, answers: tuple[object, ...]) -> _Consumer:
        """Return this consumer after an answered call."""
        if isinstance(call.micro[0], ListCommitted):
            return self._after_assignment(call, answers)

        positions = dict(self.positions)
        commits = []
        for step, answer in zip(call.micro, answers, strict=False):
            if isinstance(step, Poll) and (last := last_offset(answer)) is not None:
                positions[step.key] = last + 1
                commits.append(Commit(step.key, last))
        return _Consumer(self.process, positions, tuple(commits))

    def _after_assignment(self, call: Txn, committed: tuple[object, ...]) -> _Consumer:
        """Keep the position in each log that it had, and begin the others at their commits."""
        positions = {}
        for step, offset in zip(call.micro, committed, strict=True):
            # Resume at the committed offset and not after it.  Some systems list the next offset to
            # read, and we would skip a message.
            start = max(offset, 0) if isinstance(offset, int) else 0
            positions[step.key] = self.positions.get(step.key, start)
        return _Consumer(self.process, positions)


@dataclass(frozen=True, slots=True)
class CommittingConsumers:
    """Wraps ``inner`` so that each process consumes several logs, and commits what it has polled.

    A poll of ``inner`` becomes a poll of all logs that are assigned to the process, or now and then
    a new assignment.  A log that is new to a process is resumed at its committed offset.  A process
    that is retired has crashed: its successor knows nothing, and its last poll may be uncommitted.

    ``consumers`` has the latest process of each worker.

    For example, a process lists the committed offsets of k0 and k2, which assigns it these logs. It
    then polls both from there. If that delivers k0 up to offset 7, its next call commits 7 for k0.
    """

    inner: KeyedCalls
    rng_state: RngState
    consumers: Mapping[int, _Consumer] = field(default_factory=dict)

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self

        process = context.free[0]
        worker = process % context.concurrency
        consumer = self.consumers.get(worker)
        if consumer is None or consumer.process != process:
            consumer = _Consumer(process)
        consumers = {**self.consumers, worker: replace(consumer, uncommitted=())}
        if consumer.uncommitted:
            commit = Invoke(process, Txn("", consumer.uncommitted))
            return commit, replace(self, consumers=consumers)

        decision, inner = self.inner.next(context)
        rng_state = self.rng_state
        match decision:
            case Invoke(call=Txn(key=log, micro=(Poll(),)) as poll):
                # Another call replaces this poll. So ``inner`` is told at once that it has ended,
                # or it would count as in flight for ever.
                inner = inner.update(Completion(context.now, process, poll, Ok(())))
                number, rng_state = next_random(rng_state)
                decision = Invoke(process, self._consume(consumer, log, number))
            case _:
                pass
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        return decision, CommittingConsumers(inner, rng_state, consumers)

    def update(self, completion: Completion) -> Generator:
        inner = self.inner.update(completion)
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        call = completion.call
        outcome = completion.outcome
        consumers = dict(self.consumers)
        if isinstance(call, Txn) and isinstance(outcome, Ok):
            for worker, consumer in self.consumers.items():
                if consumer.process == completion.process:
                    consumers[worker] = consumer.after(call, outcome.values)
        return CommittingConsumers(inner, self.rng_state, consumers)

    def _consume(self, consumer: _Consumer, log: str, number: int) -> Txn:
        """Return a poll, or the assignment of ``log`` and some others; ``number`` is random."""
        in_use = [key.name for key in self.inner.pool.keys]
        number, turn = divmod(number, POLLS_PER_ASSIGNMENT)
        has_log_in_use = not consumer.positions.keys().isdisjoint(in_use)
        # A new assignment comes once in ``POLLS_PER_ASSIGNMENT`` times, and whenever the pool has
        # replaced all logs of this consumer.
        is_reassigned = turn == 0 or not has_log_in_use
        if not is_reassigned:
            return Txn("", tuple(Poll(*position) for position in consumer.positions.items()))

        assigned = [log]
        for _ in range(LOGS_ASSIGNED_MAX - 1):
            number, at = divmod(number, len(in_use))
            assigned.append(in_use[at])
        return Txn("", tuple(map(ListCommitted, dict.fromkeys(assigned))))
