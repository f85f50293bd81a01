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

from hearsay.checker.base import Budget
from hearsay.checker.consistency_models import implied_by, ruled_out_by
from hearsay.checker.transactions.check import Judgement, judge
from hearsay.checker.transactions.polygraph.decide import DEMANDS
from hearsay.histories.history import History
from hearsay.histories.notation import describe_op
from hearsay.histories.txn_columns import to_txn_columns
from tests.checker.transactions.definitions import broken_levels, relations
from tests.checker.transactions.oracle import (
    is_causal,
    is_read_committed,
    is_serializable,
    is_snapshot_isolated,
    is_visible,
)
from tests.checker.transactions.random_histories import small_history, with_fewer_values

_PRINTED_EVERY = 1_000

VISIBILITY = (
    *("read-atomic", "causal-cerone", "causal"),
    *("strong-session-read-atomic", "strong-session-causal-cerone"),
)

_DEFINITIONS: dict[str, Callable[[History], bool | None]] = {
    "strict-serializable": partial(is_serializable, strict=True),
    "strong-session-serializable": partial(is_serializable, sessions=True),
    "serializable": is_serializable,
    "strong-snapshot-isolation": partial(is_snapshot_isolated, strict=True),
    "strong-session-snapshot-isolation": partial(is_snapshot_isolated, sessions=True),
    "snapshot-isolation": is_snapshot_isolated,
    "strong-session-causal-cerone": partial(is_visible, transitively=True, sessions=True),
    "causal-cerone": partial(is_visible, transitively=True),
    "causal": is_causal,
    "strong-session-read-atomic": partial(is_visible, transitively=False, sessions=True),
    "read-atomic": partial(is_visible, transitively=False),
    "strong-session-read-committed": partial(is_read_committed, sessions=True),
    "read-committed": is_read_committed,
}


def judged(history: History, *, lists: bool, models: Collection[str] = DEMANDS) -> Judgement:
    workload = "append" if lists else "wr"
    return judge(to_txn_columns(history.ops, lists=lists), workload, models, Budget())


def against_brute_force(seeds: range, *, lists: bool) -> Counter[str]:
    """Compare the checker with a brute-force search, on one random history per seed.

    Return how often each consistency model held, and how often it was broken. Raise AssertionError
    if the checker sees an anomaly that is not there, or misses one.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        rng = random.Random(seed)
        history = small_history(rng, lists=lists, read_back=rng.random() < 0.7)
        judgement = judged(history, lists=lists)
        for model, holds in _truth(history, lists=lists).items():
            possible = model not in judgement.ruled_out
            what = "missed" if possible else "false alarm"
            assert possible == holds, in_words(seed, model, what, history)
            counts[f"{model}: {'holds' if holds else 'broken'}"] += 1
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
            judgement = judged(history, lists=lists, models=[model])
            counts[f"{model}: broken"] += not holds
            if model in judgement.ruled_out:
                assert not holds, in_words(seed, model, "false alarm", history)
                counts[f"{model}: seen"] += 1
            elif judgement.ambiguous:
                counts["undecided"] += 1
            else:
                assert holds, in_words(seed, model, "missed", history)
                counts[f"{model}: kept"] += 1
                kept |= implied_by(model)
    return counts


def _truth(history: History, *, lists: bool) -> dict[str, bool]:
    """Decide by brute force which consistency models the history satisfies, strongest first."""
    truth: dict[str, bool] = {}
    for model, decide in _DEFINITIONS.items():
        if any(holds and model in implied_by(stronger) for stronger, holds in truth.items()):
            truth[model] = True
        elif not (lists and model == "causal") and (holds := decide(history)) is not None:
            truth[model] = holds
    return truth


def against_definitions(seeds: range) -> Counter[str]:
    """Compare the checker with the formal definitions of the isolation levels, on random histories.

    Return how often each level was broken. Raise AssertionError if the checker disagrees.
    """
    counts: Counter[str] = Counter()
    for seed in seeds:
        history = small_history(random.Random(seed), lists=True, read_back=True, unknown=0.0)
        judgement = judged(history, lists=True, models=())
        if any(
            not finding.steps and finding.kind != "lost-update" for finding in judgement.findings
        ):
            continue
        found = relations(history)
        if found is None:
            continue
        counts["histories"] += 1
        # At these levels, a lost update adds nothing to what the cycles say.
        out = frozenset(ruled_out_by(f.kind for f in judgement.findings if f.steps))
        for model, broken in broken_levels(found).items():
            assert (model in out) == broken, in_words(seed, model, f"{broken=}", history)
            counts[model] += broken
    return counts


def in_words(seed: int, model: str, what: str, history: History) -> str:
    return "\n".join([f"seed {seed}, {model}: {what}", *map(describe_op, history.ops)])


def main() -> None:
    count = int(sys.argv[1])
    totals: dict[str, Counter[str]] = {}
    for first in range(0, count, _PRINTED_EVERY):
        seeds = range(first, min(first + _PRINTED_EVERY, count))
        for kind, counts in (
            ("lists", against_brute_force(seeds, lists=True)),
            ("registers", against_brute_force(seeds, lists=False)),
            ("lists, values twice", with_repeated_values(seeds, lists=True)),
            ("registers, values twice", with_repeated_values(seeds, lists=False)),
            ("levels", against_definitions(seeds)),
        ):
            totals.setdefault(kind, Counter()).update(counts)
        print(f"{seeds.stop:,} histories of each kind: no disagreement", flush=True)
    for kind, counts in totals.items():
        print(kind, sorted(counts.items()))


if __name__ == "__main__":
    main()
