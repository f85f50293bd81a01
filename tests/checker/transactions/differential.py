"""Compare the checker with the definitions on many random histories.

The tests run about a thousand; ``python -m tests.checker.transactions.differential 25000`` runs as
many as you like.
"""

from __future__ import annotations

import random
import sys
from collections import Counter
from collections.abc import Callable, Collection
from functools import partial

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.analysis.columns import analyze_columns, columns_of
from hearsay.checker.transactions.analysis.result import TransactionResult
from hearsay.checker.transactions.consistency_models import (
    ALLOW_PHANTOMS,
    IMPLIES,
    implied_by,
    ruled_out_by,
    strongest_without,
    weakest_of,
)
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Append, Read, Txn
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_op
from tests.checker.public import check_exported
from tests.checker.transactions.definitions import broken_levels, relations
from tests.checker.transactions.oracle import (
    consistent_view,
    cursor_stability,
    explains_final_reads,
    is_causal,
    is_read_committed,
    is_read_uncommitted,
    is_serializable,
    is_snapshot_isolated,
    is_visible,
    monotonic_atomic_view,
    obeys,
    prefix,
    update_atomic,
    update_serializable,
    with_idle_deletes,
)
from tests.checker.transactions.random_histories import (
    any_history,
    small_history,
    with_deletes,
    with_fewer_values,
    with_final_reads,
    with_initial_state,
    with_scans,
)

_PRINTED_EVERY = 1_000

VISIBILITY = (
    *("read-atomic", "causal-cerone", "causal"),
    *("strong-session-read-atomic", "strong-session-causal-cerone"),
)

_DEFINITIONS: dict[str, Callable[[History], bool | None]] = {
    "strict-serializable": partial(is_serializable, strict=True),
    "strong-session-serializable": partial(is_serializable, sessions=True),
    "serializable": is_serializable,
    "view-serializable": is_serializable,
    "repeatable-read": is_serializable,
    "update-serializable": partial(obeys, rule=update_serializable, sees_itself=False),
    "strong-snapshot-isolation": partial(is_snapshot_isolated, strict=True),
    "strong-session-snapshot-isolation": partial(is_snapshot_isolated, sessions=True),
    "snapshot-isolation": is_snapshot_isolated,
    "parallel-snapshot-isolation": partial(obeys, rule=consistent_view, sees_itself=True),
    "forward-consistent-view": partial(obeys, rule=consistent_view, sees_itself=False),
    "consistent-view": partial(obeys, rule=consistent_view, sees_itself=False),
    "cursor-stability": partial(obeys, rule=cursor_stability, sees_itself=False),
    "prefix": partial(obeys, rule=prefix, sees_itself=True),
    "update-atomic": partial(obeys, rule=update_atomic, sees_itself=True),
    "strong-session-causal-cerone": partial(is_visible, transitively=True, sessions=True),
    "causal-cerone": partial(is_visible, transitively=True),
    "causal": is_causal,
    "strong-session-read-atomic": partial(is_visible, transitively=False, sessions=True),
    "read-atomic": partial(is_visible, transitively=False),
    "monotonic-atomic-view": partial(obeys, rule=monotonic_atomic_view, sees_itself=False),
    "strong-session-read-committed": partial(is_read_committed, sessions=True),
    "read-committed": is_read_committed,
    "strong-read-uncommitted": partial(is_read_uncommitted, strict=True),
    "strong-session-read-uncommitted": partial(is_read_uncommitted, sessions=True),
    "read-uncommitted": is_read_uncommitted,
}


def checked(
    history: History, *, lists: bool, models: Collection[str] = _DEFINITIONS
) -> TransactionResult:
    workload = "append" if lists else "wr"
    return analyze_columns(columns_of(history, workload), workload, models, Budget())


def against_brute_force(seeds: range, *, lists: bool) -> Counter[str]:
    """Compare the checker with a brute-force search, on one random history per seed.

    Return how often each consistency model held, and how often it was broken. Raise AssertionError
    if the checker sees an anomaly that is not there, or misses one.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        rng = random.Random(seed)
        history = _sampled(rng, lists=lists)
        result = checked(history, lists=lists)
        for model, holds in _truth(history, lists=lists).items():
            possible = model not in result.ruled_out
            what = "missed" if possible else "false alarm"
            assert possible == holds, describe_case(seed, model, what, history)
            counts[f"{model}: {'holds' if holds else 'broken'}"] += 1
    return counts


def _sampled(rng: random.Random, *, lists: bool) -> History:
    if rng.random() < 0.3:
        return any_history(rng, lists=lists)
    return small_history(rng, lists=lists, read_back=rng.random() < 0.7)


def at_every_level(seeds: range, *, lists: bool) -> Counter[str]:
    """Ask for each consistency model by itself, and count the kinds of verdicts.

    Raise AssertionError if a verdict contradicts brute force or the verdict on a weaker model, or
    if it changes when the keys begin with other values than nil.
    """
    counts: Counter[str] = Counter()
    check = partial(check_exported, workload="append" if lists else "wr")
    for seed in seeds:
        rng = random.Random(seed)
        history = any_history(rng, lists=lists)
        if rng.random() < 0.3:
            history = with_fewer_values(history, rng)
        begun = with_initial_state(history, lists=lists)
        verdicts = {model: check(begun, consistency_model=model) for model in IMPLIES}
        broken = {model for model, verdict in verdicts.items() if isinstance(verdict, Invalid)}
        truth = _truth(history, lists=lists)
        for model, verdict in verdicts.items():
            counts[f"{model}: {type(verdict).__name__}"] += 1
            if isinstance(verdict, Valid):
                holds = truth.get(model, True) and broken.isdisjoint(implied_by(model))
                assert holds, describe_case(seed, model, "missed", history)
            elif model in broken:
                assert not truth.get(model), describe_case(seed, model, "false alarm", history)
        model = rng.choice(list(IMPLIES))
        is_broken = isinstance(check(history, consistency_model=model), Invalid)
        assert is_broken == (model in broken), describe_case(seed, model, "initial state", history)
    return counts


def at_the_end(seeds: range, *, lists: bool) -> Counter[str]:
    """Compare the verdicts on final reads with brute force; count the valid and invalid ones."""
    counts: Counter[str] = Counter()
    check = partial(check_exported, workload="append" if lists else "wr")
    for seed in seeds:
        rng = random.Random(seed)
        history = with_final_reads(rng, lists=lists)
        holds = explains_final_reads(history)
        if rng.random() < 0.3:
            history = with_initial_state(history, lists=lists)
        weaker = [rng.choice(sorted(implied_by("serializable")))] if holds else []
        for model in ("serializable", *weaker):
            is_broken = isinstance(check(history, consistency_model=model), Invalid)
            assert is_broken != holds, describe_case(seed, model, f"{holds=}", history)
        counts["holds" if holds else "broken"] += 1
    return counts


def with_repeated_values(seeds: range, *, lists: bool) -> Counter[str]:
    """Compare the checker with a brute-force search, on histories that write values repeatedly.

    In such a history a read does not tell which write it saw, so the checker may stay undecided.
    Raise AssertionError if it gives a wrong answer. Return, for each consistency model, how many
    histories satisfy it ("MODEL: kept"), violate it ("MODEL: broken"), and were caught violating it
    ("MODEL: seen"). The key "undecided" counts the checks without a result.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        rng = random.Random(seed)
        history = with_fewer_values(small_history(rng, lists=lists, read_back=True), rng)
        kept: frozenset[str] = frozenset()
        for model, holds in _truth(history, lists=lists).items():
            if model in kept:
                counts[f"{model}: kept"] += 1
                continue
            result = checked(history, lists=lists, models=[model])
            counts[f"{model}: broken"] += not holds
            if model in result.ruled_out:
                assert not holds, describe_case(seed, model, "false alarm", history)
                counts[f"{model}: seen"] += 1
            elif result.ambiguity:
                counts["undecided"] += 1
            elif holds or not _may_miss_own_append(history, model):
                assert holds, describe_case(seed, model, "missed", history)
                counts[f"{model}: kept"] += 1
                kept |= implied_by(model)
    return counts


def _may_miss_own_append(history: History, model: str) -> bool:
    """Return whether a read may show another's equal element in place of its transaction's own.

    The weaker models allow that, as they allow any internal inconsistency. The brute-force search
    gives no answer where it sees one, but here it cannot see it.
    """
    if implied_by(model) & {"read-atomic", "repeatable-read"}:
        return False
    txns = [op.call.micro for op in history.ops if isinstance(op.call, Txn)]
    return any(
        Read(step.key) in steps[at:] and sum(step in other for other in txns) > 1
        for steps in txns
        for at, step in enumerate(steps)
        if isinstance(step, Append)
    )


def with_deletes_and_scans(seeds: range) -> Counter[str]:
    """Compare the checker with a brute-force search, on transactions that delete and scan.

    Raise AssertionError if it gives a wrong answer. Return how often each verdict and each kind of
    anomaly came.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        rng = random.Random(seed)
        reads = with_deletes(_sampled(rng, lists=False), rng, rng.choice([0, 0.4]))
        history, items = with_scans(reads, rng)
        truth, without_phantoms = _truth(reads, lists=False), _truth(items, lists=False)
        for model in ALLOW_PHANTOMS:
            truth.pop(model, None)
            if model in without_phantoms:
                truth[model] = without_phantoms[model] and truth["read-committed"]
        broken = [model for model, holds in truth.items() if not holds]
        kept = [model for model, holds in truth.items() if holds]
        # Most errors would be at the border between the models that hold and those that do not.
        border = [
            *weakest_of(broken),
            *(model for model in strongest_without(broken) if model in kept),
        ]
        for model in dict.fromkeys([*border, *rng.sample(sorted(truth), 2)]):
            verdict = check_exported(history, workload="wr", consistency_model=model)
            counts[type(verdict).__name__] += 1
            if isinstance(verdict, Invalid):
                assert not truth[model], describe_case(seed, model, "false alarm", history)
                for anomaly in verdict.anomalies:
                    levels = "".join(anomaly.details[-1:])  # A missed write names none.
                    named = levels.partition(" and all")[0].replace(",", "").split()
                    is_true = anomaly.evidence and not any(map(truth.get, named))
                    assert is_true, describe_case(seed, model, levels, history)
                counts.update({anomaly.kind for anomaly in verdict.anomalies})
            elif isinstance(verdict, Valid):
                assert truth[model], describe_case(seed, model, "missed", history)
            else:
                counts[verdict.cause.name] += 1
    return counts


def _truth(history: History, *, lists: bool) -> dict[str, bool]:
    """Decide by brute force which consistency models the history satisfies, strongest first."""
    truth: dict[str, bool] = {}
    variants = list(with_idle_deletes(history))
    for model, decide in _DEFINITIONS.items():
        if any(holds and model in implied_by(stronger) for stronger, holds in truth.items()):
            truth[model] = True
        elif not (lists and model == "causal"):
            # In a serial order, an idle delete is the same as any other.
            tried = variants[:1] if "repeatable-read" in implied_by(model) else variants
            answers: set[bool | None] = set()
            for variant in tried:
                if True not in answers:
                    answers.add(decide(variant))
            if True in answers or None not in answers:
                truth[model] = True in answers
    return truth


def against_definitions(seeds: range) -> Counter[str]:
    """Compare the checker with the formal definitions of the isolation levels, on random histories.

    Return how often each level was broken. Raise AssertionError if the checker disagrees.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        history = small_history(random.Random(seed), lists=True, read_back=True, unknown=0.0)
        result = checked(history, lists=True, models=())
        if any(not finding.edges and finding.kind != "lost-update" for finding in result.findings):
            continue
        found = relations(history)
        if found is None:
            continue
        counts["histories"] += 1
        # At these levels, a lost update adds nothing to what the cycles say.
        out = frozenset(ruled_out_by(f.kind for f in result.findings if f.edges))
        for model, broken in broken_levels(found).items():
            assert (model in out) == broken, describe_case(seed, model, f"{broken=}", history)
            counts[model] += broken
    return counts


def describe_case(seed: int, model: str, what: str, history: History) -> str:
    return "\n".join([f"seed {seed}, {model}: {what}", *map(describe_op, history.ops)])


def main() -> None:
    count = int(sys.argv[1]) if sys.argv[1:] else 25_000
    totals: dict[str, Counter[str]] = {}
    for first in range(0, count, _PRINTED_EVERY):
        seeds = range(first, min(first + _PRINTED_EVERY, count))
        for kind, counts in (
            ("lists", against_brute_force(seeds, lists=True)),
            ("registers", against_brute_force(seeds, lists=False)),
            ("lists, values twice", with_repeated_values(seeds, lists=True)),
            ("registers, values twice", with_repeated_values(seeds, lists=False)),
            ("lists, level by level", at_every_level(seeds[::10], lists=True)),
            ("registers, level by level", at_every_level(seeds[::10], lists=False)),
            ("lists, final reads", at_the_end(seeds, lists=True)),
            ("registers, final reads", at_the_end(seeds, lists=False)),
            ("deletes and scans", with_deletes_and_scans(seeds)),
            ("levels", against_definitions(seeds)),
        ):
            totals.setdefault(kind, Counter()).update(counts)
        print(f"{seeds.stop:,} histories of each kind: no disagreement", flush=True)
    for kind, counts in totals.items():
        print(kind, sorted(counts.items()))


if __name__ == "__main__":
    main()
