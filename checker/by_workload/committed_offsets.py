"""Check Kafka's committed offsets, and the transactions that send and poll messages.

A log's committed offset tells a new consumer where to resume.  These are the rules for an answer to
``ListCommitted``, and the correct designs that each leaves room for:

1.  It stems from a commit of that log that began before the answer came, or means "none yet".
    Otherwise a consumer skips messages that nobody has processed (uncommitted-offset).

    After a commit of 2, both 2 and 3 stem from it: Maelstrom lets a consumer resume at either.
    A commit counts whatever its outcome, since one of several logs may be refused halfway.
    "None yet" is nil, or any number up to the log's first known offset, which skips nothing.

2.  It is not below an offset that the same node has listed before (nonmonotonic-commit), or whose
    commit the same node has acknowledged (lost-commit).

    Suppose that n0 acknowledges a commit of 9, and then lists 5.  A late commit of 5 (or 4) may
    have overwritten the 9.  So may a late commit of 3 at n0, which another node's 5 then raised.
    The answer is wrong only if n0 had acknowledged all such commits before the commit of 9 began.
    Commits at different nodes count as unordered, as in a sequentially consistent store.

    One of several nodes may lag behind a commit that it has passed on, so there only its final
    answer must show the commit.  A lone node must show it at once.

No node has to show a commit that another has acknowledged: Maelstrom sets no limit on staleness.
If a history does not name nodes, each process stands for one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hearsay.checker.interface.observations import anomaly
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Commit, ListCommitted, Ok, Value, answered_steps
from hearsay.histories.final_reads import final_reads
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import describe_key, describe_value

_NIL_OFFSET: Final = -1
"""Stands for an answer of nil."""

_FIRST_OFFSET_IF_UNKNOWN: Final = 1
"""Logs begin at offset 0 or 1, so if no message is known, both may mean "none yet"."""


class _Offset(NamedTuple):
    """An offset that ``op`` committed or listed."""

    op: Op
    offset: int


@dataclass(slots=True)
class _Log:
    """The commits of one log by their offset, and what each node has acknowledged and listed."""

    key: str
    commits: dict[int, list[Op]] = field(default_factory=lambda: defaultdict(list))
    acknowledged: dict[Hashable, list[_Offset]] = field(default_factory=lambda: defaultdict(list))
    listed: dict[Hashable, list[_Offset]] = field(default_factory=lambda: defaultdict(list))

    def commits_before(self, listed: _Offset) -> Iterator[_Offset]:
        """Yield the commits that began before an answer came."""
        for offset, commits in self.commits.items():
            yield from (_Offset(op, offset) for op in commits if not precedes(listed.op, op))

    def origins(self, listed: _Offset) -> list[Op]:
        """Return the commits from which an answer may stem."""
        commits = (*self.commits.get(listed.offset, ()), *self.commits.get(listed.offset - 1, ()))
        return [commit for commit in commits if not precedes(listed.op, commit)]


class CommittedOffsets:
    """The commits in a history, and the answers about them.

    Cost: O(n) in calls, times the calls on one log.
    """

    def __init__(self, history: History) -> None:
        self._history = history
        self._logs: dict[str, _Log] = {}
        self._malformed: list[Anomaly] = []
        self._requested: set[type] = set()
        self._answered: set[type] = set()
        for op in history.ops:
            for step, answer in answered_steps(op.call, op.outcome):
                if isinstance(step, Commit | ListCommitted):
                    self._record(op, step, answer)

    @property
    def missing_answers(self) -> str:
        """Name the answers that were asked for and never came, in the plural; "" if none."""
        names = {Commit: "acknowledged commits", ListCommitted: "listed offsets"}
        unanswered = self._requested - self._answered
        return " or ".join(names[kind] for kind in names if kind in unanswered)

    @property
    def listed_count(self) -> int:
        """Return the number of committed offsets that nodes have listed."""
        return sum(len(answers) for log in self._logs.values() for answers in log.listed.values())

    def anomalies(self, first_offsets: Mapping[str, int]) -> Iterator[Anomaly]:
        """Report the answers that break a rule, given the first known offset of each log."""
        yield from self._malformed
        is_single_node = len(set(map(_node, self._history.ops))) == 1
        for log in self._logs.values():
            # If the log's first message has offset 3, an answer of up to 3 skips nothing.
            first_offset = first_offsets.get(log.key, _FIRST_OFFSET_IF_UNKNOWN)
            none_yet_max = max(0, first_offset)
            for node in log.listed:
                yield from self._check_node(log, node, none_yet_max, is_single_node=is_single_node)

    def _check_node(
        self, log: _Log, node: Hashable, none_yet_max: int, *, is_single_node: bool
    ) -> Iterator[Anomaly]:
        """Check the answers of ``node``. Any offset up to ``none_yet_max`` may mean "none yet"."""
        answers = log.listed[node]
        finals = final_reads((answer.op for answer in answers), self._history, are_marked=True)
        correct: list[_Offset] = []
        for answer in answers:
            if answer.offset > none_yet_max and not log.origins(answer):
                yield _uncommitted_anomaly(log, answer)
                continue

            must_show_commits = is_single_node or answer.op in finals
            acknowledged = log.acknowledged[node] if must_show_commits else []
            violation = _check_regression(log, answer, acknowledged, correct)
            if violation:
                yield violation
            else:
                correct.append(answer)

    def _record(self, op: Op, step: Commit | ListCommitted, answer: Value) -> None:
        log = self._logs.setdefault(step.key, _Log(step.key))
        self._requested.add(type(step))
        if isinstance(step, Commit):
            log.commits[step.offset].append(op)
        if not isinstance(op.outcome, Ok):
            return
        self._answered.add(type(step))
        if isinstance(step, Commit):
            log.acknowledged[_node(op)].append(_Offset(op, step.offset))
        elif answer is None or type(answer) is int:
            log.listed[_node(op)].append(_Offset(op, _NIL_OFFSET if answer is None else answer))
        else:
            text = (
                f"{_describe_listing(log, op, describe_value(answer))}, which is not a whole number"
            )
            self._malformed.append(anomaly("uncommitted-offset", (op,), text))


def _node(op: Op) -> Hashable:
    return op.node or op.process


def _uncommitted_anomaly(log: _Log, answer: _Offset) -> Anomaly:
    text = f"{_describe_listing(log, answer.op, answer.offset)}, which nobody had committed"
    highest = max(log.commits_before(answer), key=lambda commit: commit.offset, default=None)
    if highest is None:
        return anomaly("uncommitted-offset", (answer.op,), text)
    text += f"; the highest commit so far was of offset {highest.offset}"
    return anomaly("uncommitted-offset", (highest.op, answer.op), text)


def _check_regression(
    log: _Log, answer: _Offset, acknowledged: list[_Offset], listed: list[_Offset]
) -> Anomaly | None:
    """Report if ``answer`` breaks rule 2, given what its node ``acknowledged`` and ``listed``."""
    overwrites = _possible_overwrites(log, answer)

    def is_not_overwritten(commits: list[Op]) -> bool:
        return all(_is_applied_before(old, new) for old in overwrites for new in commits)

    for commit in _higher_and_earlier(acknowledged, answer):
        if is_not_overwritten([commit.op]):
            return _regression_anomaly(log, answer, commit, is_commit=True)
    for listing in _higher_and_earlier(listed, answer):
        origins = log.origins(listing)  # A listing that stems from no commit meant "none yet".
        if origins and is_not_overwritten(origins):
            return _regression_anomaly(log, answer, listing, is_commit=False)
    return None


def _possible_overwrites(log: _Log, answer: _Offset) -> list[Op]:
    """Return the commits that would explain ``answer`` if they came after a higher one."""
    node = _node(answer.op)
    lower_at_node = [
        op
        for op, offset in log.commits_before(answer)
        if offset < answer.offset and _node(op) == node
    ]
    return lower_at_node + log.origins(answer)


def _higher_and_earlier(offsets: list[_Offset], answer: _Offset) -> Iterator[_Offset]:
    """Yield the ``offsets`` from which ``answer`` goes back, the latest first."""
    answered = max(answer.offset, 0)  # Nil does not go back from 0, which may mean "none yet", too.
    for other in reversed(offsets):
        if other.offset > answered and precedes(other.op, answer.op):
            yield other


def _regression_anomaly(log: _Log, answer: _Offset, higher: _Offset, *, is_commit: bool) -> Anomaly:
    if is_commit:
        kind, verb = "lost-commit", "acknowledged a commit of offset"
    else:
        kind, verb = "nonmonotonic-commit", "already listed offset"
    shown = "nothing" if answer.offset < 0 else answer.offset
    text = (
        f"{_describe_listing(log, answer.op, shown)}, although it had {verb} {higher.offset}, and"
        " no lower commit can have replaced that"
    )
    return anomaly(kind, (higher.op, answer.op), text)


def _is_applied_before(old: Op, new: Op) -> bool:
    """Return whether one node got both commits, and acknowledged ``old`` before ``new`` began."""
    return isinstance(old.outcome, Ok) and _node(old) == _node(new) and precedes(old, new)


def _describe_listing(log: _Log, op: Op, offset: object) -> str:
    who = op.node or f"the node of {op.who}"
    return f"{who} listed {offset} as the committed offset of log {describe_key(log.key)}"
