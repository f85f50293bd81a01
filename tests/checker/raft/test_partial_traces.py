"""Traces with few kinds and fields: lawful ones raise no alarm, and the least proof is enough."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

import msgspec
import pytest

from hearsay.checker.raft.invariants import check_invariants
from hearsay.checker.raft.partial_traces import record_partial_traces
from hearsay.checker.verdict import Invalid, Valid, Verdict
from hearsay.histories.cluster.partial_trace import EVENT_TYPES, PartialEvent, required_fields
from hearsay.histories.cluster.trace import NodeEvent
from tests.checker.raft.scripts import kinds
from tests.system_under_test.gossip_raft.campaign import COMPACTING, Campaign

WORDS: Final = {
    "boot": ("booted", "term"),
    "term": ("term_adopted", "term"),
    "vote": ("voted", "term", "candidate"),
    "tell": ("vote_told", "term", "candidate"),
    "append": ("appended", "index", "term", "digest"),
    "truncate": ("truncated", "from_index"),
    "commit": ("committed", "index", "term"),
    "apply": ("applied", "index", "digest", "result_digest"),
    "install": ("snapshot_installed", "index", "term"),
}


def step_of(node: str, line: int, text: str) -> PartialEvent:
    """Read "append 3 1 a" as ``WORDS`` says, and "leader 2" as a role and a term."""
    word, *values = (int(each) if each.isdigit() else each for each in text.split())
    kind, *names = WORDS.get(str(word), ("role_changed", "term"))
    fields = {name: value for name, value in zip(names, values, strict=False) if value != "None"}
    fields |= {} if word in WORDS else {"role": word}
    return msgspec.convert({"node": node, "line": line, "type": kind, **fields}, PartialEvent)


def run_check(*scripts: str, forgetful: Sequence[str] = ()) -> Verdict | None:
    traces = {
        f"n{number}": [step_of(f"n{number}", *each) for each in enumerate(script.split(","), 1)]
        for number, script in enumerate(scripts)
    }
    return check_invariants([partial(record_partial_traces, traces, damaged=forgetful)])


BOOTSTRAP: Final = "follower 1, append 1 1 a, append 2 1 b, commit 2, apply 1 a, apply 2 b"
LEGAL: Final = {
    "only roles": ("leader 1, follower 2", "follower 1, candidate 2, leader 2"),
    "only applies, some skipped": ("apply 2 a, apply 5 b", "apply 2 a, apply 4 c, apply 5 b"),
    "applies begin again": ("apply 1 a, apply 2 b, apply 1 a", "boot, apply 1 a, boot, apply 2 b"),
    "etcd's bootstrap": (f"{BOOTSTRAP}, leader 2, append 3 2 c, commit 3", BOOTSTRAP),
    "logs begin late": ("leader 4, append 8 4 a, commit 8", "append 8 4 a, leader 5, append 9 5 b"),
    "an overwrite": (
        "leader 1, append 1 1 a, append 2 1 b, commit 1, follower 2, append 2 2 c, commit 2",
        "append 1 1 a, leader 2, append 2 2 c, commit 2",
    ),
    "an entry is sent twice": ("append 1 1 a, append 2 1 b, commit 2, append 1 1 a, commit 2",),
    "a commit index is forgotten": ("boot, commit 5, commit 6, boot, commit 2",),
    "a term was not durable": ("boot, follower 1, term 5, boot 1, follower 1",),
    "a vote was not durable": ("boot, vote 2 n1, boot, vote 2 n2, vote 3 n2",),
    "a pre-vote asks for the next term": ("boot, leader 3, pre_candidate 4, follower 3",),
    "a crash undoes an overwrite": (
        "append 1 1 a, append 1 2 b, append 2 3 c, commit 2",
        "append 1 1 a, leader 3, append 2 3 c, commit 2",
    ),
    "only the last entry of a batch": (
        "append 1 1 a, append 2 1 b, append 3 2 d, commit 3",
        "append 1 1 a, leader 2, append 2 2 c, append 3 2 d, append 9 2 e, commit 3",
    ),
    "a snapshot replaces a log": (
        "append 1 1 a, append 2 1 b, install 2 2, append 3 2 d, commit 3",
        "append 1 1 a, append 2 2 c, append 3 2 d, commit 3",
    ),
    "a snapshot replaces entries whose terms are not told": (
        "append 1 1 a, append 2 None b, install 2 2",
        "append 1 1 a, append 2 2 c, commit 2",
    ),
    "a later leader commits an old entry (Figure 8)": (
        "leader 1, append 1 1 a, commit 1",
        "leader 2, append 1 2 b",
        "append 1 1 a, leader 3, append 2 3 c, commit 2",
    ),
}

BROKEN: Final = [
    ("election safety", "leader 1", "leader 1"),
    ("terms never go back", "leader 3, candidate 1"),
    ("terms never go back", "boot, follower 3, follower 2"),
    ("terms never go back", "boot 0, tell 3 n1, boot 0"),
    ("one vote a term", "tell 2 n1, tell 2 n2"),
    ("one vote a term", "boot, vote 2 n1, vote 2 n2"),
    ("state-machine safety", "apply 4 a", "apply 4 b"),
    ("state-machine safety", "boot, apply 4 a, apply 3 b"),
    ("state-machine determinism", "apply 4 a x", "apply 4 a y"),
    ("log matching", "append 7 2 a", "append 7 2 b"),
    ("log matching", "append 1 1, append 2 3", "append 1 2, append 2 3"),
    ("one committed log", "commit 2 1", "commit 2 3"),
    ("one committed log", "append 1 1, append 2 1, commit 2", "append 1 2, append 2 2, commit 1"),
    ("commit points never go back", "boot, commit 5, commit 4"),
    ("committed entries are never truncated", "append 1 1 a, commit 1, append 1 2 b"),
    ("committed entries are never truncated", "append 1 1 a, append 2 1 b, commit 2, truncate 1"),
    ("leader append-only", "boot, follower 0, leader 1, append 1 1 a, truncate 1"),
    ("applied is a prefix of committed", "append 1 1 a, apply 1 b"),
    ("leader completeness", "leader 1, append 1 1, append 2 1, commit 2", "append 1 1, leader 2"),
    ("leader completeness", "append 1 1, append 2 1, apply 2", "append 1 1, append 2 2"),
]


@pytest.mark.parametrize("name", LEGAL)
def test_a_legal_variant_is_valid(name: str) -> None:
    assert isinstance(run_check(*LEGAL[name]), Valid)


@pytest.mark.parametrize("case", BROKEN, ids="; ".join)
def test_the_least_evidence_proves_a_violation(case: tuple[str, ...]) -> None:
    verdict = run_check(*case[1:])
    assert isinstance(verdict, Invalid)
    assert case[0] in kinds(verdict)


def test_a_node_whose_disk_was_damaged_may_forget_its_term() -> None:
    assert isinstance(run_check("leader 3, boot 0, leader 1", forgetful=["n0"]), Valid)
    assert isinstance(run_check("leader 3, boot 0", forgetful=["n1"]), Invalid)


def test_the_verdict_says_what_was_checked_and_what_the_rest_needs() -> None:
    verdict = run_check("leader 1, follower 2", "leader 2")
    assert isinstance(verdict, Valid)
    assert verdict.scope is not None
    assert verdict.scope.checked == ("election safety", "terms never go back")
    assert "appended" in verdict.scope.unchecked["log matching"]


@pytest.mark.parametrize("script", ["follower 1, follower 2", "apply 1, apply 2", "apply 1 a"])
def test_evidence_that_decides_nothing_gives_no_verdict(script: str) -> None:
    assert run_check(script) is None


def project(
    traces: Mapping[str, Sequence[NodeEvent]], rng: random.Random
) -> dict[str, list[PartialEvent]]:
    """Keep some kinds and some of their fields: the same on all nodes, or others on each."""

    def choose() -> dict[str, list[str]]:
        share = rng.choice((0.3, 0.6, 0.9))
        return {
            kind: [
                name
                for name in event.__struct_fields__
                if name in required_fields(kind) or rng.random() < share
            ]
            for kind, event in EVENT_TYPES.items()
            if rng.random() < share
        }

    common = choose() if rng.random() < 0.5 else None
    projected: dict[str, list[PartialEvent]] = {}
    for node, events in traces.items():
        kept = common or choose()
        projected[node] = [
            PartialEvent(
                node=node, line=line, type=kind, **{f: getattr(event, f) for f in kept[kind]}
            )
            for line, event in enumerate(events, 1)
            if (kind := str(event.__struct_config__.tag)) in kept
        ]
    return projected


@pytest.mark.deep
@pytest.mark.parametrize("seed", range(4))
def test_no_projection_of_a_correct_run_is_invalid(seed: int) -> None:
    faults = ("partition", "crash", "membership", "kill:terminate")
    traces = Campaign(nodes=3, faults=faults, node=COMPACTING if seed % 2 else {}).run(seed).traces
    rng = random.Random(seed)
    verdicts = [
        check_invariants([partial(record_partial_traces, project(traces, rng))]) for _ in range(10)
    ]
    assert [verdict for verdict in verdicts if isinstance(verdict, Invalid)] == []
    assert sum(isinstance(verdict, Valid) for verdict in verdicts) >= 7
