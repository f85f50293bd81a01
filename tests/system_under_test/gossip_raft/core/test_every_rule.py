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
from functools import cache
from inspect import isfunction
from pathlib import Path
from typing import Any

import pytest

from hearsay.system_under_test.gossip_raft.core.messages import (
    GossipRecord,
    Message,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Position
from tests.directed.checking import CheckedEnv
from tests.directed.transcript import parse
from tests.system_under_test.gossip_raft.core.test_interaction import GOLDEN
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.command import TRANSCRIPTS

pytestmark = pytest.mark.full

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


def the_highest(_rules: Rules, positions: list[Position], _members: int) -> Position:
    return max(positions)


def yes(*_: object, **__: object) -> bool:
    return True


def no(*_: object, **__: object) -> bool:
    return False


def shortest(_rules: Rules, shortest: int, _longest: int, _rng: object) -> int:
    return shortest


def all_of_it(_rules: Rules, commit: int, _last: int) -> int:
    return commit


def nothing_there(*_: object, **__: object) -> None:
    return None


def for_ever(_rules: Rules, _usual: int | None, minimum: int, maximum: int) -> int:
    del minimum
    return maximum


WRONG: dict[str, tuple[Rule, ...]] = {
    "election_timeout": (shortest,),
    "pull_retry_timeout": (for_ever,),
    "commit_from_source": (all_of_it,),
    "highest_term_seen": (nothing_seen,),
    "quorum_size": (one_less,),
    "merge_records": (the_older,),
    "choose_sync_source": (nothing_there,),
    "commit_point_from_positions": (the_highest,),
    "lease_duration": (double_lease,),
}


UNSEEN: dict[tuple[str, Rule], str] = {
    ("keeps_sync_source", yes): "a source that fell behind answers with a mismatch",
    ("may_commit", yes): "counts_toward_commit passes no position of an older term",
    ("is_current_election", yes): "counts_vote compares the term",
    ("is_confirmation", yes): "an answer of a later term deposes the leader first",
}
"""The ways to break a method of ``Rules`` that change no transcript, each with the reason.

The key ``("may_commit", yes)`` stands for making that method always return true. Usually the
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
            differ.update(rule for rule in broken if rule[1](*arguments, **named) != answer)
            return answer

        return request

    rules = {name: compared(name, rule) for name, rule in inspect.getmembers(Rules, isfunction)}
    for path in sorted((*GOLDEN, *ZOO), key=lambda path: path.stat().st_size):
        differ.clear()
        assert not is_detected(type("Compared", (Rules,), rules), [path]), path
        for differing in differ:
            found[differing].append(path)
    return found


def is_detected(rules: type[Rules], transcripts: Iterable[Path]) -> bool:
    """Return whether any transcript, replayed with ``rules``, differs from its recorded output."""
    for path in transcripts:
        env = CheckedEnv(rules, bugs=CATALOGUE)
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
