"""Breaking almost any rule of the protocol changes the output of some transcript.

So every decision in ``core/rules.py`` has a test that guards it. A yes-or-no rule is broken by
forcing it to yes, and also to no. Other rules are replaced by the functions in ``WRONG``.
``UNSEEN`` lists the exceptions.
"""

from __future__ import annotations

import inspect
import itertools
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cache
from inspect import isfunction
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from hearsay.system_under_test.gossip_raft.core.messages import (
    GossipRecord,
    Message,
    PutEntries,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import NEVER, ClientId, Entry, Position, Term
from tests.directed.checking import CheckedEnv
from tests.directed.transcript import parse
from tests.system_under_test.gossip_raft.core.test_interaction import GOLDEN
from tests.zoo.command import TRANSCRIPTS

pytestmark = pytest.mark.deep

Rule = Callable[..., Any]

CALLS_MAX = 20_000
ZOO = sorted(TRANSCRIPTS.glob("*.txt"))


def nothing_seen(_rules: Rules, _message: Message) -> int:
    return 0


def one_less(_rules: Rules, members: int) -> int:
    return members // 2


def the_older(_rules: Rules, old: GossipRecord, _new: GossipRecord) -> GossipRecord:
    return old


def double_lease(_rules: Rules, guarantee: int, _drift: int) -> int:
    return 2 * guarantee


def at_the_end(_rules: Rules, _applied: int, last: int) -> int:
    return last


def no_answers(*_: object) -> dict[str, object]:
    return {}


def the_highest(_rules: Rules, positions: list[Position], _members: int) -> Position:
    return max(positions)


def yes(*_: object, **__: object) -> bool:
    return True


def no(*_: object, **__: object) -> bool:
    return False


def everything(*_: object) -> tuple[int, int]:
    return 2**40, 2**60


def shortest(_rules: Rules, shortest: int, _longest: int, _rng: object) -> int:
    return shortest


def none_taken(*_: object) -> tuple[object, ...]:
    return ()


def all_of_it(_rules: Rules, commit: int, _last: int) -> int:
    return commit


def the_first(_rules: Rules, _there: object, *, previous: object, initial: object) -> object:
    del previous
    return initial


def our_own(_rules: Rules, _stored: object, own: object, *, is_committed: bool) -> object:
    del is_committed
    return own


def the_second(_rules: Rules, _first: object, second: object) -> object:
    return second


def endless(_rules: Rules, _timeout: int) -> int:
    return NEVER


def the_index(_rules: Rules, position: Position) -> Position:
    return Position(Term(0), position.index)


def refused(_rules: Rules, _position: Position) -> Unavailable:
    return Unavailable("not executed")


def another(_rules: Rules, put: PutEntries) -> PutEntries:
    return structs.replace(put, session=replace(put.session, client=ClientId("another")))


def nothing_done(_rules: Rules, entry: Entry, _now: int, *, is_stopping: bool) -> Entry:
    del is_stopping
    return replace(entry, commands=())


def nothing_there(*_: object, **__: object) -> None:
    return None


def all_kept(_rules: Rules, changes: object) -> object:
    return changes


def long_ago(_rules: Rules, _now: int, last_tick_at: int) -> int:
    return last_tick_at


def for_ever(_rules: Rules, _usual: int | None, minimum: int, maximum: int) -> int:
    del minimum
    return maximum


WRONG: dict[str, tuple[Rule, ...]] = {
    "election_timeout": (shortest,),
    "batch_limits": (everything,),
    "pull_retry_timeout": (for_ever,),
    "entries_to_append": (none_taken,),
    "commit_from_source": (all_of_it,),
    "membership_in_snapshot": (the_first,),
    "membership_after_snapshot": (our_own,),
    "membership_at_start": (the_second,),
    "current_vote": (nothing_there,),
    "read_index": (the_second,),
    "pull_timeout": (endless,),
    "waiter_key": (the_index,),
    "answer_on_step_down": (refused,),
    "leader_hint": (nothing_there,),
    "request_to_forward": (another,),
    "entry_to_apply": (nothing_done,),
    "txn_read_value": (nothing_there,),
    "writes_kept_on_abort": (all_kept,),
    "lease_check_time": (long_ago,),
    "highest_term_seen": (nothing_seen,),
    "quorum_size": (one_less,),
    "merge_records": (the_older,),
    "choose_sync_source": (nothing_there,),
    "commit_point_from_positions": (the_highest,),
    "lease_duration": (double_lease,),
    "compaction_point": (at_the_end,),
    "answers_in_snapshot": (no_answers,),
}


UNSEEN: dict[tuple[str, Rule], str] = {
    ("keeps_sync_source", yes): "a source that fell behind answers with a mismatch",
    ("accepts_pulled_entries", yes): "only the pull under way is answered",
    ("may_commit", yes): "counts_toward_commit passes no position of an older term",
    ("is_current_election", yes): "counts_vote compares the term",
    ("is_confirmation", yes): "an answer of a later term deposes the leader first",
    ("waiter_key", the_index): "answer_on_step_down leaves nobody waiting",
    ("campaigns_on_timeout", yes): "it is the rule itself, which has no exception",
    ("duplicate_proves_alive", no): "it is the rule itself, which has no exception",
    ("steps_down", yes): "it is the rule itself, which has no exception",
    ("persists_before_send", yes): "it is the rule itself, which has no exception",
    ("drops_reads_on_step_down", yes): "it is the rule itself, which has no exception",
    ("has_stepped_down", yes): "claims_leadership is asked first",
}
"""The ways to break a method of ``Rules`` that change no transcript, each with the reason.

The key ``("has_stepped_down", yes)`` stands for making that method always return true. Usually the
break stays hidden because another method guards against the same error. The unit tests in
``test_rules`` still catch it.
"""


def broken_rules() -> Iterator[tuple[str, Rule]]:
    for name, rule in inspect.getmembers(Rules, isfunction):
        if not name.startswith("_"):
            ways = (yes, no) if rule.__annotations__["return"] == "bool" else WRONG[name]
            yield from ((name, way) for way in ways if (name, way) not in UNSEEN)


def counted(rule: Rule) -> Rule:
    """Make ``rule`` fail after ``CALLS_MAX`` calls: a broken rule may cause an endless loop."""
    calls = itertools.count()

    def request(*arguments: object, **named: object) -> Any:
        assert next(calls) < CALLS_MAX
        return rule(*arguments, **named)

    return request


@cache
def differing() -> dict[tuple[str, Rule], list[Path]]:
    """Map each way to break a method of ``Rules`` to the transcripts that may reveal it.

    For example, the key ``("is_active_peer", yes)`` stands for making that method always return
    true. It maps to the transcripts in which the real method returns false at least once, shortest
    first.
    """
    found: dict[tuple[str, Rule], list[Path]] = defaultdict(list)
    differ: set[tuple[str, Rule]] = set()

    def compared(name: str, rule: Rule) -> Rule:
        broken = [(name, way) for other, way in broken_rules() if other == name]

        def request(*arguments: object, **named: object) -> Any:
            answer = rule(*arguments, **named)
            differ.update(it for it in broken if it[1](*arguments, **named) != answer)
            return answer

        return request

    rules = {name: compared(name, rule) for name, rule in inspect.getmembers(Rules, isfunction)}
    for path in sorted((*GOLDEN, *ZOO), key=lambda path: path.stat().st_size):
        differ.clear()
        assert not is_detected(type("Compared", (Rules,), rules), [path]), path
        for it in differ:
            found[it].append(path)
    return found


def is_detected(rules: type[Rules], transcripts: Iterable[Path]) -> bool:
    """Return whether any transcript, replayed with ``rules``, differs from its recorded output."""
    for path in transcripts:
        env = CheckedEnv(rules)
        for stanza in parse(path.read_text()):
            try:
                output = env.handle(stanza).rstrip("\n") or "ok"
            # A broken rule may raise any error, which counts as a different output.
            except Exception:  # noqa: BLE001
                return True
            if output != stanza.expected:
                return True
    return False


def test_the_correct_rules_change_nothing_and_the_broken_ones_answer_otherwise() -> None:
    assert set(broken_rules()) == set(differing())


@pytest.mark.parametrize(
    ("name", "way"),
    tuple(broken_rules()),
    ids=lambda of: of if isinstance(of, str) else of.__name__,
)
def test_a_broken_rule_shows_in_a_transcript(name: str, way: Rule) -> None:
    assert is_detected(type("Broken", (Rules,), {name: counted(way)}), differing()[name, way]), (
        f"{name} = {way.__name__} goes unseen"
    )
