"""The compiled search on large histories: verdicts, budgets, high concurrency and memory use."""

from __future__ import annotations

import random

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.answer import Linearizable, SearchCounterexample, Undecided
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.explanation.explain import explain
from hearsay.checker.linearizability.explanation.shrink import shrink_excerpt
from hearsay.checker.linearizability.search.breadth_first import search_breadth_first
from hearsay.checker.linearizability.search.compiled import engine
from hearsay.checker.linearizability.search.compiled.answer import CompiledOrder
from hearsay.checker.linearizability.search.compiled.encode import encode
from hearsay.checker.linearizability.search.compiled.engine import decide_from_any_value
from hearsay.checker.linearizability.search.compiled.layout import cut_excerpt
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.linearizability.witness import verify
from hearsay.checker.models.counter import Counter
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid
from hearsay.histories.calls.call import Call, Increment, Ok, Read, Write
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER
from tests.checker.linearizability.oracle import is_linearization
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape, correct_history
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import crashed, late_reads, op_of

MODEL = CasRegister()


@pytest.mark.parametrize("processes", [5, 12])
def test_a_long_history_is_decided_with_a_witness(processes: int) -> None:
    shape = Shape(ops=2500, processes=processes, values=4, unknown=0.01, failed=0.02)
    history = correct_history(random.Random(processes), shape)
    found = search_compiled(history.ops, MODEL, Budget())
    assert isinstance(found, Linearizable)
    verify(history.ops, MODEL, found.order)


def test_more_than_sixty_four_operations_at_once() -> None:
    # A bit set of this many open operations needs several 64-bit words.
    ops = [
        op_of(number, number, Write("x", number), Ok(), (number, 10_000)) for number in range(150)
    ]
    ops += [
        op_of(150 + number, 1000, Read("x"), Ok(value), (1000 + 2 * number, 1001 + 2 * number))
        for number, value in enumerate((3, 149, 70, 66))
    ]
    found = search_compiled(ops, MODEL, Budget())
    assert isinstance(found, Linearizable)
    assert is_linearization([op.index for op in found.order], ops, MODEL)
    again = op_of(154, 1000, Read("x"), Ok(149), (2000, 2001))
    assert isinstance(search_compiled([*ops, again], MODEL, Budget()), SearchCounterexample)


@pytest.mark.parametrize("reads", [*range(60, 68), *range(124, 132)])
@pytest.mark.parametrize("seen", [(1, 2), (2, 2), (1, 1)])
def test_more_reads_in_a_row_than_a_word_has_bits(reads: int, seen: tuple[int, int]) -> None:
    steps: list[tuple[Call, Ok]] = [(Write("x", 1), Ok()), *[(Read("x"), Ok(1))] * reads]
    steps += [(Read("x"), Ok(seen[0])), (Write("x", 2), Ok()), (Read("x"), Ok(seen[1]))]
    ops = [op_of(at, at, *step, (2 * at, 2 * at + 1)) for at, step in enumerate(steps)]
    expected = Linearizable if seen == (1, 2) else SearchCounterexample
    assert isinstance(search_compiled(ops, MODEL, Budget()), expected)


@pytest.mark.parametrize("overtaking", [*range(58, 66), *range(122, 130)])
def test_a_slow_write_that_as_many_overtake_as_a_word_has_bits(overtaking: int) -> None:
    steps: list[tuple[Call, Ok]] = [(Write("x", 1), Ok())] * overtaking
    steps += [*[(Read("x"), Ok(2))] * 4, (Write("x", 1), Ok()), (Read("x"), Ok(1))]
    ops = [op_of(0, 0, Write("x", 2), Ok(), (0, 2 * overtaking + 1))]
    ops += [op_of(at, at, *step, (2 * at, 2 * at + 1)) for at, step in enumerate(steps, 1)]
    assert isinstance(search_compiled(ops, MODEL, Budget()), Linearizable)


@pytest.mark.parametrize("seed", range(60))
def test_the_searches_agree_on_long_histories_with_rare_writes_and_slow_calls(seed: int) -> None:
    rng = random.Random(seed)
    writes_share, wrong_share = rng.choice((0.01, 0.03, 0.4)), rng.choice((0, 0.005))
    held = 0
    steps: list[tuple[Call, Ok, tuple[int, int]]] = []
    for time in range(1_000, 1_600, 2):
        before, after = (rng.randrange(280 if rng.random() < 0.01 else 3) for _ in range(2))
        span = time - before, time + after
        if not steps or rng.random() < writes_share:
            held = rng.randrange(3)
            steps.append((Write("x", held), Ok(), span))
        else:
            seen = rng.randrange(3) if rng.random() < wrong_share else held
            steps.append((Read("x"), Ok(seen), span))
    ops = [
        op_of(at, at, *step) for at, step in enumerate(sorted(steps, key=lambda entry: entry[2]))
    ]
    expected = type(search_breadth_first(ops, MODEL, Budget())) if wrong_share else Linearizable
    assert type(search_compiled(ops, MODEL, Budget())) is expected
    assert type(DepthFirstSearch(ops, MODEL).run(Budget())) is expected


def test_hundreds_of_crashed_writes_cost_next_to_nothing() -> None:
    rng = random.Random(2)
    values: list[int | None] = [rng.randrange(5) for _ in range(500)]
    writes = crashed([Write("x", number % 5) for number in range(400)])
    ops = [*writes, *late_reads(values, 400)]
    # Every change of the value uses up one write, and 80 writes of each value are too few.
    changes = [at for at in range(1, 500) if values[at] != values[at - 1]]
    assert len(changes) > 390
    budget = Budget(states_max=2_000)
    assert isinstance(search_compiled(ops, MODEL, budget), SearchCounterexample)
    few = [*writes, *late_reads(values[:250], 400)]
    assert isinstance(search_compiled(few, MODEL, budget), Linearizable)


def test_more_members_of_one_kind_than_a_lane_counts() -> None:
    ops = [*crashed([Write("x", 0)] * 33_000), *late_reads([0, 0], 33_000)]
    assert isinstance(search_compiled(ops, MODEL, Budget()), Linearizable)


@pytest.mark.deep
def test_a_spent_budget_is_unknown_and_says_how_far_it_got() -> None:
    # Thirty crashed increments by different amounts have too many sums to try them all.
    history = hard_sums()
    found = search_compiled(history.ops, Counter(), Budget(states_max=2_000))
    assert isinstance(found, Undecided)
    assert found.cause is Cause.MEMORY_LIMIT
    assert found.configurations >= 2_000
    assert found.op_index == 40
    verdict = check(history, Counter(), budget=Budget(states_max=30_000))
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.MEMORY_LIMIT
    assert "gave up at op 40" in verdict.detail


def test_memory_is_bounded_by_bytes_too() -> None:
    budget = Budget(states_max=10**9, bytes_max=4 * 2**20)
    found = search_compiled(hard_sums().ops, Counter(), budget)
    assert isinstance(found, Undecided)
    assert found.cause is Cause.MEMORY_LIMIT


def test_a_deadline_is_asked_again_and_again() -> None:
    requested = 0

    def deadline() -> bool:
        nonlocal requested
        requested += 1
        return requested > 3

    found = search_compiled(hard_sums().ops, Counter(), Budget(deadline=deadline))
    assert isinstance(found, Undecided)
    assert found.cause is Cause.TIME_LIMIT
    assert requested == 4


def hard_sums() -> History:
    ops = crashed([Increment("x", 3**number) for number in range(30)])
    ops += [
        op_of(30 + number, 100, Increment("x", 2), Ok(), (100 + 2 * number, 101 + 2 * number))
        for number in range(10)
    ]
    # The counter holds 20 plus a sum of distinct powers of three, which is never 22.
    ops.append(op_of(40, 100, Read("x"), Ok(22), (200, 201)))
    return History.of(ops)


@pytest.mark.deep
@pytest.mark.parametrize("name", ["cas-register", "queue", "list-append", "counter"])
def test_a_large_bad_history_is_explained_by_a_small_part(name: str) -> None:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    shape = Shape(ops=60 if name == "list-append" else 2500, processes=3, unknown=0.0)
    errs = 0.2 if name == "list-append" else 0.02
    history = random_history(random.Random(name), shape, vocabulary, model, errs)
    verdict = check(history, model)
    assert isinstance(verdict, Invalid)
    evidence = verdict.anomalies[0].evidence
    assert isinstance(check(history.only(evidence), model), Invalid)


def test_no_excerpt_of_a_good_history_is_refuted_by_itself(histories: int) -> None:
    # The stretch may begin with any value, and calls open at its start may have taken effect.
    rng = random.Random(77)
    vocabulary = VOCABULARIES["cas-register"]
    for _ in range(histories):
        shape = Shape(ops=24, processes=4, spread=rng.choice((0, 4, 9)))
        history = random_history(rng, shape, vocabulary, MODEL, 0.0)
        operations = encode(history.ops, MODEL).operations
        answered = [row for row, end in enumerate(operations.completed) if end != FOREVER]
        if answered:
            size, beyond = rng.randrange(1, 12), rng.randrange(12)
            _, part = cut_excerpt(operations, rng.choice(answered), size, beyond)
            assert isinstance(decide_from_any_value(part, Budget()), CompiledOrder)


def test_a_bad_excerpt_is_bad_far_into_a_wide_history() -> None:
    # The stretch is refuted by itself, without keeping all configurations on the way there.
    shape = Shape(ops=3000, processes=14, values=3, unknown=0.0, failed=0.0)
    history = correct_history(random.Random(3), shape)
    end = history.ops[-1].invoked + 10**6
    calls: list[tuple[Call, Ok]] = [(Write("k0", 1), Ok()), (Read("k0"), Ok(2))]
    calls.append((Write("k0", 2), Ok()))
    bad = [
        op_of(3000 + number, 5000, call, outcome, (end + 2 * number, end + 2 * number + 1))
        for number, (call, outcome) in enumerate(calls)
    ]
    found = search_compiled([*history.ops, *bad], MODEL, Budget())
    assert isinstance(found, SearchCounterexample)
    assert found.op.index > 2900


def wide_and_bad(rng: random.Random) -> History:
    shape = Shape(ops=120, processes=8, spread=8, values=3, unknown=rng.choice((0.0, 0.05)))
    return random_history(rng, shape, VOCABULARIES["cas-register"], MODEL, 0.03)


@pytest.fixture
def _narrow(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the search keep so few configurations that it gets stuck even on small histories.

    It then has to prove a violation from a short stretch of the history, as it does for large ones.
    """
    monkeypatch.setattr(engine, "_INITIAL_WIDTH", 1)
    monkeypatch.setattr(engine, "_WIDTH_FACTOR", 2)


@pytest.mark.usefixtures("_narrow")
def test_an_excerpt_shows_the_same_first_answer_as_everything_before(histories: int) -> None:
    # The narrow search gets stuck at an answer with only a few of the possible configurations.
    # The stretch before that answer then proves that no other configuration explains it.
    rng = random.Random(78)
    shown = 0
    for _ in range(histories // 4):
        ops = wide_and_bad(rng).ops
        found = search_compiled(ops, MODEL, Budget(), looks_ahead=False)
        exact = search_breadth_first(ops, MODEL, Budget())
        assert type(found) is type(exact)
        if isinstance(found, SearchCounterexample) and isinstance(exact, SearchCounterexample):
            assert (found.op, found.explained) == (exact.op, exact.explained)
            states = {end.state for end in exact.dead_ends}
            assert {end.state for end in found.dead_ends} <= states
            shown += not found.has_all_dead_ends
    assert shown > histories / 100, "else nothing of this was tested"


@pytest.mark.usefixtures("_narrow")
def test_evidence_from_an_excerpt_is_bad_by_itself_and_small(histories: int) -> None:
    rng = random.Random(79)
    shown = 0
    # Try at least 40 histories, because few contain a stretch that proves a violation.
    for _ in range(max(40, histories // 4)):
        history = wide_and_bad(rng)
        found = search_compiled(history.ops, MODEL, Budget())
        if not isinstance(found, SearchCounterexample) or found.excerpt is None:
            continue
        shown += 1
        reduced, counterexample = shrink_excerpt(found.excerpt, history.ops, MODEL, Budget())
        assert counterexample is not None
        assert isinstance(search_breadth_first(reduced.ops, MODEL, Budget()), SearchCounterexample)
        assert len(reduced.ops) <= len(found.excerpt.ops)
        explanation = explain("k0", history, found, MODEL, Budget())
        assert explanation.evidence == tuple(op.index for op in reduced.ops)
    assert shown > histories / 100, "else nothing of this was tested"
