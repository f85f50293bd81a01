from __future__ import annotations

import random

from hearsay.checker.raft.prefix import (
    Prefix,
    common_prefix,
    empty_log,
    extend,
    has_prefix,
    prefix_at,
)
from hearsay.checker.raft.violations import TraceRef
from hearsay.histories.cluster.trace import Stopped

HERE = TraceRef("n0", 1, Stopped(at=0, reason=""))


def path(prefix: Prefix) -> tuple[Prefix, ...]:
    """Return the prefixes from the empty log to this one, found the slow way."""
    return (*path(prefix.parent), prefix) if prefix.index else (prefix,)


def test_equal_logs_are_the_same_object() -> None:
    root = empty_log()
    one, new = extend(root, 1, 5, HERE)
    other, again = extend(root, 1, 5, HERE)
    assert one is other
    assert (new, again) == (True, False)
    rivals = [extend(root, term, digest, HERE)[0] for term in (1, 2) for digest in (6, 7)]
    assert len({one, *rivals}) == 5
    assert extend(root, 2, 7, HERE) == (rivals[-1], False)


def test_queries_about_prefixes_agree_with_walking_the_parents() -> None:
    rng = random.Random(1)
    prefixes = [empty_log()]
    for _ in range(300):
        # Mostly long logs with a few branches.
        parent = prefixes[-1] if rng.random() < 0.8 else rng.choice(prefixes)
        prefixes.append(extend(parent, rng.randrange(3), rng.randrange(2), HERE)[0])
    for _ in range(3_000):
        one, other = rng.choice(prefixes), rng.choice(prefixes)
        one_path, other_path = path(one), path(other)
        shared = [a for a, b in zip(one_path, other_path, strict=False) if a is b]
        assert common_prefix(one, other) is shared[-1]
        assert has_prefix(one, other) == (len(shared) == len(other_path))
        index = rng.randrange(len(one_path))
        assert prefix_at(one, index) is one_path[index]
