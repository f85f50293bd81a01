"""The final reads of a run: every key is read from every node.

A *worker* is one of the run's clients, and talks to one node. In a *round*, the workers at each
node share out the reads. If the nodes then disagree about a key, the next round reads it again.

The driver may also *repeat* the final reads as a whole, if they turned out to be incomplete
(``Context.repeats_reads``). One empty poll then no longer counts as the end of a log.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import ABORT_KEY, Call, Code, Ok, Poll, Read, Scan, StockCall, Txn
from hearsay.histories.op import FOREVER
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    Calls,
    Completion,
    Context,
    Decision,
    EachWorker,
    Generator,
    Invoke,
    Limit,
    Pending,
    Phases,
    Repeat,
    once,
)
from hearsay.workloads.generators.combinators import Delay, Reserve, UntilOk
from hearsay.workloads.generators.rng import RngState, next_random

# These numbers are guesses.
RECENT_KEYS: Final = 10
"""The number of most recently used keys that every worker reads, not just one at each node."""

FAILURES_MAX: Final = 10
"""A worker gives up after this many unanswered reads in a row: its node does not serve reads."""

QUICK_TRIES: Final = 3
"""A worker makes this many tries without a pause.  If its node answers none while others answer
all reads, that node is taken for a follower, and is not waited for."""

RETRY_DELAY: Final = Nanos(500_000_000)
"""The nanoseconds before a read is repeated."""

MALFORMED_RETRY_DELAY: Final = Nanos(50_000_000)
"""The same after a malformed answer.  The node is up, so a longer pause would seldom help."""

ROUNDS_MAX: Final = 20
"""The most rounds of reads. Lagging nodes thus get ten seconds to catch up, as in Maelstrom."""

# A poll or a dequeue may be empty by chance.  So once the final reads are repeated, they go on
# until one of these two limits is reached.
EMPTY_POLLS_MAX: Final = 10
"""The number of empty answers in a row, for each worker."""
EMPTY_STREAK_MAX_NS: Final = 200_000_000
"""The time from the first of these empty answers to the last."""

TRIES_MAX: Final = 3
"""The most times that a single final call is made until it is answered."""


def reads_of(calls: Sequence[Call]) -> tuple[Call, ...]:
    """Return reads that show each key that the stock ones among ``calls`` used, latest first.

    A transaction that scans is read by its scans.  Transactions that name a group of keys, such as
    k0 for k0.0 and k0.1, get one read of the whole group.  Otherwise, keys are read together if one
    transaction was the last to write them.
    """
    reads: dict[Hashable, Call] = {}  # By what is read, so that each is there only once.
    groups: dict[str, set[str]] = {}
    covered = {ABORT_KEY}  # The keys that need no further read; this one is never stored.
    for call in reversed(calls):
        if type(call) is not Txn:
            if isinstance(call, StockCall):
                reads[call.key] = Read(call.key)
        elif scans := [step for step in call.micro if type(step) is Scan]:
            reads |= {scan: Txn(call.key, (scan,)) for scan in scans}
        elif group := call.key:
            groups.setdefault(group, set()).update(step.key for step in call.micro)
            reads[group] = Txn(group, tuple(map(Read, sorted(groups[group]))))
        elif written := {step.key for step in call.micro if type(step) is not Read} - covered:
            covered |= written
            reads[call] = Txn(call.key, tuple(map(Read, sorted(written))))
    return tuple(reads.values())


def read_all(reads: Iterable[Call]) -> Generator:
    """Return a generator that makes each of ``reads``, latest key first, at every node.

    Reads on which nodes disagree are made again after a pause, so that a node's last answer is the
    one that lasts. A poll is continued until it delivers nothing.
    """
    return _Round(sample_order(reads))


def read_once(reads: Iterable[Call]) -> Generator:
    """Return a generator that gets one answer to each of ``reads`` from every node.

    Reading again would let a stale node catch up, which is what a quiet period is to rule out.
    """
    tries = (UntilOk(Limit(TRIES_MAX, Delay(RETRY_DELAY, Repeat(once(read))))) for read in reads)
    return _AtEachNode(Phases(tuple(tries)))


def may_be_chance(empty_answers: Sequence[Nanos], workers: int = 1) -> bool:
    """Return whether empty answers in a row, given by their times, are too few to stop reading."""
    is_brief = empty_answers[-1] - empty_answers[0] < EMPTY_STREAK_MAX_NS
    return is_brief and len(empty_answers) < workers * EMPTY_POLLS_MAX


def last_offset(messages: object) -> int | None:
    """Return the last offset that a poll got: 7 for (6, "a", 7, "b"); ``None`` if it is empty."""
    match messages:
        case (*_, int() as offset, _):
            return offset
        case _:
            return None


def sample_order[Item](latest_first: Iterable[Item]) -> tuple[Item, ...]:
    """Return the items with all but the ``RECENT_KEYS`` first ones shuffled.

    Reads that run out of time then cover the whole run. The number of items is the seed.
    """
    items = list(latest_first)
    rng_state = RngState(len(items))
    for at in range(RECENT_KEYS, len(items)):
        number, rng_state = next_random(rng_state)
        other = at + number % (len(items) - at)
        items[at], items[other] = items[other], items[at]
    return tuple(items)


@dataclass(frozen=True, slots=True)
class _AtEachNode:
    """Runs a copy of ``original`` on one worker of each node."""

    original: Generator

    def next(self, context: Context) -> tuple[Decision, Generator]:
        # With fewer workers than nodes, the driver runs this again with a higher ``first_node``.
        # The last pass must not wrap around to the nodes that were read already.
        nodes_left = context.nodes - context.first_node
        workers = min(context.concurrency, nodes_left)
        # The ``Reserve`` is the successor, so ``_AtEachNode`` itself is asked only once.
        return Reserve(((workers, EachWorker(self.original)),), Calls(())).next(context)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


@dataclass(frozen=True, slots=True)
class _Reader:
    """One worker's share of a round.

    Attributes:
        todo: The reads without an answer so far; the first is the current one.
        due: The earliest time for the next call.
        next_poll: The poll that continues the current read, if that has delivered messages.
        is_waiting: True while a call of this reader is in flight.
        failures: The number of unanswered calls since the last answered one.
        answers: Each finished read, with what it showed.
        empty_polls: The times of the empty polls since the last message.
    """

    todo: tuple[Call, ...]
    due: Nanos
    next_poll: Call | None = None
    is_waiting: bool = False
    failures: int = 0
    answers: tuple[tuple[Call, Hashable], ...] = ()
    empty_polls: tuple[Nanos, ...] = ()

    def after(self, completion: Completion, *, is_repeated: bool) -> _Reader:
        outcome = completion.outcome
        if not isinstance(outcome, Ok):
            delay = MALFORMED_RETRY_DELAY if outcome.code is Code.MALFORMED else RETRY_DELAY
            return self._after_failure(completion.time, delay)

        match completion.call:
            case Txn(key, (Poll(log, start),)):
                last = last_offset(outcome.values[0]) if outcome.values else None
                if last is not None and start is not None and last >= start:
                    # The poll has delivered messages, so go on after the last one.
                    next_poll = Txn(key, (Poll(log, last + 1),))
                    return _Reader(self.todo, self.due, next_poll, answers=self.answers)

                empty_polls = (*self.empty_polls, completion.time)
                if is_repeated and may_be_chance(empty_polls):
                    return replace(self, is_waiting=False, empty_polls=empty_polls)
                # An empty poll shows where the log ends, which is what the nodes must agree on.
                return self._finish_current(observed=start)
            case _:
                # The order within a collection is not compared: a set has none.
                unordered = (
                    frozenset(value) if isinstance(value, tuple) else value
                    for value in outcome.values
                )
                return self._finish_current(observed=tuple(unordered))

    def _finish_current(self, observed: Hashable) -> _Reader:
        answers = (*self.answers, (self.todo[0], observed))
        return _Reader(self.todo[1:], self.due, answers=answers)

    def _after_failure(self, now: Nanos, delay: Nanos) -> _Reader:
        failures = self.failures + 1
        todo: tuple[Call, ...]
        if failures >= FAILURES_MAX:
            todo = ()
        elif self.next_poll:
            todo = self.todo  # Poll on from where it stopped, or the log might never be finished.
        else:
            todo = (*self.todo[1:], self.todo[0])  # Try the other reads first.

        is_quick_try = not self.answers and failures < QUICK_TRIES
        due = now if is_quick_try else Nanos(now + delay)
        return _Reader(todo, due, self.next_poll, failures=failures, answers=self.answers)


@dataclass(frozen=True, slots=True)
class _Round:
    """Makes ``reads`` once at every node, from the time ``due`` on; then begins the next round.

    ``readers`` has one entry for each worker, once the round has begun.
    """

    reads: tuple[Call, ...]
    is_repeated: bool = False
    number: int = 1
    due: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.
    readers: tuple[_Reader, ...] = ()

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not self.reads:
            return EXHAUSTED, self
        if not self.readers:
            readers = self._assign_reads(context)
            return replace(self, readers=readers, is_repeated=context.repeats_reads).next(context)
        if self._is_over(context.nodes):
            due = Nanos(context.now + RETRY_DELAY)
            return _Round(self._disputed_reads(), number=self.number + 1, due=due).next(context)

        until = FOREVER
        for process in context.free:
            worker = process % context.concurrency
            reader = self.readers[worker]
            if reader.todo and reader.due <= context.now:
                after = self._with(worker, replace(reader, is_waiting=True))
                return Invoke(process, reader.next_poll or reader.todo[0]), after
            if reader.todo:
                until = min(until, reader.due)
        return Pending(until), self

    def update(self, completion: Completion) -> Generator:
        if not self.readers:
            return self
        worker = completion.process % len(self.readers)
        reader = self.readers[worker]
        if not reader.is_waiting:
            return self
        return self._with(worker, reader.after(completion, is_repeated=self.is_repeated))

    def _is_over(self, nodes: int) -> bool:
        """Return whether all readers are done, except those at nodes that serve no reads.

        Suppose that only the leader n0 answers reads.  The readers at n1 and n2 then fail again and
        again, and we stop waiting for them once n0 has answered every read.
        """
        unfinished = [worker for worker, reader in enumerate(self.readers) if reader.todo]
        if not unfinished:
            return True

        for worker in unfinished:
            reader = self.readers[worker]
            if reader.is_waiting or reader.failures < QUICK_TRIES:
                return False
            at_same_node = self.readers[worker % nodes :: nodes]
            if any(other.answers for other in at_same_node):
                return False  # Its node does serve reads.
        answered = {read for reader in self.readers for read, _ in reader.answers}
        return answered.issuperset(self.reads)

    def _assign_reads(self, context: Context) -> tuple[_Reader, ...]:
        """Split the reads among the workers at each node.

        With 6 workers and 3 nodes, the workers 0 and 3 talk to the first node. In the first round,
        both make the ``RECENT_KEYS`` first reads, and each makes every second one of the rest.
        """
        common = RECENT_KEYS if self.number == 1 else 0
        readers = []
        for worker in range(context.concurrency):
            rank, node = divmod(worker, context.nodes)
            at_node = len(range(node, context.concurrency, context.nodes))
            share = (*self.reads[:common], *self.reads[common + rank :: at_node])
            readers.append(_Reader(share, self.due))
        return tuple(readers)

    def _disputed_reads(self) -> tuple[Call, ...]:
        """Return the reads of the next round: those that got different answers in this one."""
        if self.number == ROUNDS_MAX:
            return ()
        observed: dict[Call, set[Hashable]] = {}
        for reader in self.readers:
            for read, answer in reader.answers:
                observed.setdefault(read, set()).add(answer)
        return tuple(read for read, answers in observed.items() if len(answers) > 1)

    def _with(self, worker: int, reader: _Reader) -> _Round:
        readers = (*self.readers[:worker], reader, *self.readers[worker + 1 :])
        return _Round(self.reads, self.is_repeated, self.number, self.due, readers)
