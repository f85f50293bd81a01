"""The summaries of ``LeaderCompleteness`` find what comparing all pairs of logs would find."""

from __future__ import annotations

import random

from hearsay.checker.raft.complete_traces.leader_completeness import LeaderCompleteness
from hearsay.checker.raft.prefix import Prefix, empty_log, extend, has_prefix
from tests.checker.raft.test_prefix import HERE


def test_a_gap_is_found_as_soon_as_both_logs_are_known_whatever_their_order() -> None:
    rng = random.Random(1)
    logs = [empty_log()]
    for digest, parent in enumerate((0, 1, 2, 3, 2)):  # Four entries in a row, and one branch.
        logs.append(extend(logs[parent], 1, digest, HERE)[0])

    for _ in range(400):
        checker = LeaderCompleteness(logs[0])
        required: list[tuple[int, Prefix]] = []
        elected: list[tuple[int, Prefix]] = []
        for _ in range(10):
            term, log = rng.randrange(5), rng.choice(logs)
            if rng.random() < 0.5:
                gap = checker.record_election(term, log, HERE)
                is_wrong = any(when < term and not has_prefix(log, old) for when, old in required)
                elected.append((term, log))
            else:
                gap = checker.record_required(term, log, HERE)
                is_new = not any(when == term and has_prefix(old, log) for when, old in required)
                is_wrong = is_new and any(
                    when > term and not has_prefix(later, log) for when, later in elected
                )
                required.append((term, log))
            assert (gap is not None) == is_wrong
            assert gap is None or not has_prefix(gap.election.prefix, gap.required.prefix)
