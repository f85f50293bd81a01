"""Traces with few kinds and fields: lawful ones raise no alarm, and the least proof is enough."""

from __future__ import annotations

import json
import random
import re
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import combinations
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from hearsay.checker.raft.invariants import EVENTS_PER_DEADLINE_CHECK, check_invariants
from hearsay.checker.raft.partial_traces.partial_traces import record_partial_traces
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.cluster.partial_trace import EVENT_TYPES, PartialEvent, required_fields
from hearsay.histories.cluster.trace import NodeEvent
from tests.checker.raft.reports import describe
from tests.checker.raft.scripts import found, kinds
from tests.checker.verdicts.verdicts import valid
from tests.golden_files import GoldenFiles
from tests.system_under_test.gossip_raft.campaign import COMPACTING, Campaign
from tests.tiers import full_after

WORDS: Final = {
    "boot": ("booted", "term", "vote", "last_index", "last_term", "snapshot_index"),
    "join": ("booted", "members"),
    "voters": ("membership_changed", "voters", "index"),
    "term": ("term_adopted", "term"),
    "vote": ("voted", "term", "candidate", "last_index", "last_term"),
    "save": ("persisted", "term", "vote", "last_index", "last_term"),
    "ack": ("position_told", "term", "last_index", "last_term"),
    "read": ("read_served", "index", "leader_term"),
    "tell": ("vote_told", "term", "candidate"),
    "append": ("appended", "index", "term", "digest"),
    "truncate": ("truncated", "from_index"),
    "commit": ("committed", "index", "term", "leader_term"),
    "apply": ("applied", "index", "digest", "result_digest"),
    "answer": ("answered", "index", "term"),
    "compact": ("snapshot_taken", "index", "term"),
    "install": ("snapshot_installed", "index", "term"),
}


def step_of(node: str, line: int, text: str) -> PartialEvent:
    """Read "append 3 1 a" as ``WORDS`` says, and "leader 2" as a role and a term.

    "-" is a vote for nobody, "n0+n1" a list, and "@7" at the end the time.  Any other field
    is given by its name, with a value in JSON: "recovering=true".
    """
    text, _, at = text.partition("@")
    named = {name: json.loads(value) for name, value in re.findall(r"(\w+)=(\S+)", text)}
    word, *values = (
        int(word) if word.isdigit() else word.split("+") if "+" in word else word.strip("-")
        for word in text.split()
        if "=" not in word
    )
    kind, *names = WORDS.get(str(word), ("role_changed", "term"))
    fields = {name: value for name, value in zip(names, values, strict=False) if value != "None"}
    fields |= {} if str(word) in WORDS else {"role": word}
    fields |= {"at": int(at)} if at else {}
    return msgspec.convert(
        {"node": node, "line": line, "type": kind, **fields, **named}, PartialEvent
    )


def run_check(*scripts: str, **options: Any) -> Verdict | None:
    traces = {
        f"n{number}": [
            step_of(f"n{number}", *numbered) for numbered in enumerate(script.split(","), 1)
        ]
        for number, script in enumerate(scripts)
    }
    options.setdefault("on_one_clock", traces)
    return check_invariants([partial(record_partial_traces, traces, **options)])


def test_examples(golden: GoldenFiles) -> None:
    """The head of ``examples.txt`` explains its format."""
    path = Path(__file__).with_name("examples.txt")
    printed, wrong = [], []
    for line in path.read_text().splitlines():
        if line.startswith(">"):
            continue
        printed.append(line)
        if line and not line.startswith("#"):
            expected, scripts = line.split(": ")
            verdict = run_check(*scripts.split(";"))
            if (", ".join(sorted(kinds(verdict or valid()))) or "legal") != expected:
                wrong.append((line, verdict))
            printed += [f"> {told}" for told in describe(verdict)]

    assert not wrong
    short = re.sub(r"(n\d): .*? \(line (\d+) of its trace\)", r"\1:\2", "\n".join(printed))
    golden.check(path, short.replace("\n>     blames", "; blames") + "\n")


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


TRIO: Final = "join n0+n1+n2"
TWO: Final = "boot, append 1 1, append 2 1"
ACKED: Final = f"{TWO}, save 1 - 2 1, ack 1 2 1"
CHANGING: Final = (
    "join n0+n1+n2+n3+n4, leader 1, append 1 1, commit 1, append 2 1, voters n0+n1+n2+n3 2"
)
FOUR_MORE: Final = "; follower 1" * 4
RULES: Final = [
    # The invariant, traces with a gap, a filling that breaks it, and one that keeps it.
    ("recovery", "tell 2 n1, boot, boot 2 {}", "-", "n1"),
    ("recovery", "save 2 1, boot 2 {}", "0", "1"),
    ("recovery", "tell 2 0, boot 2 {}", "1", "0"),
    ("recovery", "ack 1 2 1, boot, boot 1 - {} 1", "1", "3"),
    ("recovery", "save 2 - 2 2, boot 2 - 5 {}", "1", "2"),
    ("recovery", f"{TWO}, ack None 2, candidate 4, boot 4 - {{}} 1; leader 1", "1", "2"),
    ("recovery", f"truncate 1, {TWO}, ack 1 2 1, boot 3 - {{}} 1; leader 2", "1", "2"),
    ("one vote a term", "vote 1 n1, tell 1 n1, save 2 n1, save {} -", "2", "3"),
    ("terms never go back", "boot 0, follower 0, save 3, save {}", "2", "3"),
    ("commit rule", "commit 2 {} 3", "1", "3"),
    ("commit rule", "append 1 1, append 2 3, commit {} None 3", "1", "2"),
    ("commit rule", f"{TRIO}, commit 5 2 2; ack 2 4; ack 1 9, ack {{}} 5", "3", "2"),
    ("election restriction", f"{TWO}, follower 1, vote 2 n1 {{}} 1", "1", "2"),
    ("election restriction", "boot, append 1 2, vote 4 n1 {}", "9 1", "1 3"),
    ("election restriction", "boot 2 - 7 2, append 8 2, vote 3 n0 8 {}", "3", "2"),
    ("elected by a majority", f"{TRIO}, leader 2; tell 1 n0; tell 2 {{}}", "n1", "n0"),
    ("durable before acknowledged", "boot, save 1 - 2 1, ack 1 {} 1", "3", "2"),
    ("durable before acknowledged", "boot, save 2 - 2 1, ack 2 2 {}", "2", "1"),
    ("durable before acknowledged", "boot, save 1 - 2 1, ack {} 2 1", "2", "1"),
    ("durable before acknowledged", "boot, save 2 {}, tell 2 n1", "-", "n1"),
    ("durable before acknowledged", "boot, save 1 n1, boot {} n1, tell 2 n1", "1", "2"),
    (
        "acknowledged entries are kept",
        f"{TWO}, ack 1 2 1, truncate 2, {{}} 1",
        "save 1 - 1",
        "append 2 1, save 1 - 2",
    ),
    ("reads wait for earlier terms", f"{TWO}, append 3 2, read {{}} 2", "1", "2"),
    (
        "acknowledged entries are kept",
        f"{TWO}, save 1, ack 1 2 1, save 2, truncate 2, ack 2 1 1; {{}} 2",
        "candidate",
        "leader",
    ),
    # A message counts only if it came before the step.
    ("elected by a majority", f"{TRIO}, leader 2 @5; tell 2 n0 @{{}}; tell 1 n0", "6", "5"),
    (
        "elected by a majority",
        f"{TRIO}, leader 2 @5; tell 2 n0 @{{}}, tell 2 n0 @9; tell 1 n0",
        "6",
        "4",
    ),
    (
        "commit rule",
        f"{TRIO}, commit 5 2 2 @5; ack 2 4 @1, ack 2 7 @{{}}, ack 2 5 @9; ack 2 4",
        "6",
        "5",
    ),
    # Half of an even number of voters is no majority, even if a third one follows.
    (
        "commit rule",
        "join n0+n1+n2+n3+n4, voters n0+n1+n2+n3, commit 5 2 2 @5;"
        " ack 2 5 @1; ack 2 5 @{}; ack 2 4 @1; ack 2 5 @1",
        "6",
        "4",
    ),
    # Each way in which a durable log gets shorter.
    ("acknowledged entries are kept", f"{ACKED}, install 1 1, save 1 - {{}} 1", "1", "2"),
    ("acknowledged entries are kept", f"{ACKED}, save None None {{}} 1", "1", "2"),
    ("acknowledged entries are kept", f"{ACKED}, install {{}} 1, save 1 - 0 0", "1", "2"),
    ("acknowledged entries are kept", f"{TWO}, save 1 - 3 1, ack 1 {{}} 1, save 1 - 1 1", "2", "1"),
    (
        "acknowledged entries are kept",
        "leader 1; follower 1, append 1 1, ack 1 2 1, save 1 - {} 1",
        "1",
        "2",
    ),
    ("acknowledged entries are kept", f"{ACKED}, {{}} save 2 - 1 1; leader 2", "commit 2,", ""),
    ("recovery", f"{ACKED}, install 1 1, boot 1 - {{}} 1", "1", "2"),
    # The log is cut before the snapshot is saved, and the node crashes in between.
    ("recovery", f"{ACKED}, compact 2 1, save 1 - 0 0, boot, boot 1 - {{}}", "0 0", "2 1"),
    ("recovery", f"{ACKED}, commit 2, install 9 2, boot 2 - {{}}; leader 2", "0 0", "9 2"),
    # The log of a voter is empty after a compaction.
    ("election restriction", f"{TWO}, compact 2 1, vote 2 n1 {{}} 1", "1", "2"),
    ("election restriction", f"{TWO}, boot, boot 1 - 2 1 2, vote 2 n1 {{}} 1", "1", "2"),
    ("election restriction", f"{TWO}, boot, install 9 1, vote 2 n1 {{}} 1", "8", "9"),
    (
        "one membership change at a time",
        f"{CHANGING}, commit {{}}, append 3 1, voters n0+n1+n2 3{FOUR_MORE}",
        "1",
        "2",
    ),
    (  # The nodes that are added have written nothing yet.
        "one membership change at a time",
        f"{TRIO}, leader 1, append 1 1, commit 1, append 2 1, voters n0+n1+n2+n3 2, commit {{}},"
        " append 3 1, voters n0+n1+n2+n3+n4 3; follower 1; follower 1",
        "1",
        "2",
    ),
]


@pytest.mark.parametrize(("invariant", "scripts", "wrong", "right"), RULES)
def test_a_rule_needs_only_a_few_events(
    invariant: str, scripts: str, wrong: str, right: str
) -> None:
    assert invariant in kinds(run_check(*scripts.format(wrong).split(";")) or valid())
    verdict = run_check(*scripts.format(right).split(";"))
    assert isinstance(verdict, Valid)
    assert verdict.scope is not None
    assert invariant in verdict.scope.checked


EXCUSED: Final = {
    "a restart does not give its vote": "tell 2 n1, boot 2",
    "a vote is of an older term": "tell 2 n1, boot 3 -",
    "an entry was never promised": f"{TWO}, ack 1 1 1, boot 1 - 1 1",
    "a crash follows a truncation": f"{TWO}, ack 1 2 1, truncate 2, boot 1 - 1 1",
    "a truncation may be unrecorded": f"{TWO}, ack 1 2 1, boot 2 - 1 1; leader 2",
    "a leader may be unrecorded": f"{TWO}, ack 1 2 1, boot 2 - 1 1; apply 1",
    "a snapshot has the entry": "ack 1 2 1, boot 1 - 0 0 2",
    "a kill comes between a sync and its event": "boot, save 1 - 1 1, boot, ack 2 2 2, tell 2 n1",
    "a batch has passed a vote's term": "boot, save 1 -, vote 2 n1, save 3 -, tell 2 n1",
    "entries are written again": f"{TWO}, save 1, ack 1 2 1, truncate 2, append 2 1, ack 1 2 1",
    "a restart may have shortened a voter's log": f"{TWO}, boot, vote 2 n1 1 1",
    "a write does not give its last term": "boot 1 - 1 1, save 2 - 2, ack 2 2 2",
    "a vote is written before its term": "boot, save 1 n1, save None n2, save 2, tell 2 n2",
    "nodes count themselves from 1": "join n1+n2+n3, leader 1; tell 1 n1; tell 1 n1",
    "MongoDB catches up after its election": (
        f"leader 1, {TWO}; append 1 1, leader 2, append 2 1, append 3 2, commit 3"
    ),
    "a vote is repeated": "boot, append 1 1, vote 2 n1 1 1, append 2 1, vote 2 n1 1 1",
    "a voter records no votes": f"{TRIO}, leader 2; tell 1 n0; follower 2",
    "votes use other names": f"{TRIO}, leader 2; tell 2 a; tell 2 a",
    "a voter records no positions": f"{TRIO}, commit 5 2 2; ack 2 4; follower 2",
    "the voters have changed": f"{TRIO}, voters n0+n3, leader 2; tell 1 n0; tell 1 n0; tell 2 n0",
    "ZAB commits an old epoch, and elects by epoch": (
        f"{TWO}, follower 1, leader 2, commit 2 1; {TWO}, append 3 1, vote 2 n0, tell 2 n0"
    ),
    "a voter gives no times": f"{TRIO}, leader 2 @5; tell 2 n0; tell 1 n0 @1",
    "a power loss takes what a restart had found": f"{TWO}, boot 1 - 2 1, boot 1 - 1 1",
    "a snapshot drops what was not acknowledged": (
        f"{TWO}, ack 1 1 1, save 1 - 2 1, install 1 1, save 1 - 1 1, boot 1 - 1 1"
    ),
    "a later leader's snapshot replaces a longer log": (
        f"{ACKED}, install 1 2, save 2 - 1 2; leader 2"
    ),
    "the log is synced before the term": (
        f"{ACKED}, truncate 2, save 1 - 1 1, append 2 2, save 1 - 2 2, save 2, ack 2 2 2; leader 2"
    ),
    "a removed node has campaigned in a term that its cluster reaches later": (
        f"{TRIO}, vote 2 n0, save 2 n0, boot 0, vote 2 n1, tell 2 n1; voters n1+n2; follower 1"
    ),
    "a learner starts over": "follower 1, save 1, boot 0; join n1+n2; follower 1",
    "a crash takes the term that caused a truncation": (
        f"{ACKED}, truncate 2, boot 1 - 1 1, save 1 - 1 1; leader 2"
    ),
    "the entry of a restart is replaced without an event": (
        "leader 1, boot 1 - 1 1, follower 2, commit 1; leader 2, boot 2 - 1 2, commit 1"
    ),
    "a node leads after such an entry was replaced": (
        "boot 1 - 2 1, follower 2, leader 3, commit 2 None 3; leader 2"
    ),
    "a follower gets two changes before their commits": (
        f"{CHANGING.replace('leader', 'follower')}, append 3 1, voters n0+n1+n2 3; leader 1"
        f"{FOUR_MORE}"
    ),
    "a change that leaves the voters alone": (
        f"{CHANGING}, append 3 1, voters n0+n1+n2+n3 3{FOUR_MORE}"
    ),
    "an uncommitted change was replaced": (
        f"{CHANGING}, follower 2, append 2 2, leader 3, append 3 3, voters n0+n1+n2 3{FOUR_MORE}"
    ),
    "MongoDB rolls back what it has reported in the same term": (
        f"{TWO}, term 2, ack 2 2 1, truncate 2, ack 2 1 1; append 1 1, leader 2, append 2 2"
    ),
}


@pytest.mark.parametrize("name", EXCUSED)
def test_no_rule_blames_what_may_be_right(name: str) -> None:
    assert not isinstance(run_check(*EXCUSED[name].split(";")), Invalid)


def test_a_node_whose_disk_was_damaged_may_forget_its_term() -> None:
    assert isinstance(run_check("leader 3, boot 0, leader 1", damaged=["n0"]), Valid)
    assert isinstance(run_check("leader 3, boot 0", damaged=["n1"]), Invalid)


def test_a_node_is_known_not_to_have_restarted_only_if_restarts_are_recorded() -> None:
    assert run_check("commit 5, commit 4") is None
    assert isinstance(run_check("commit 5, commit 4", records_restarts=True), Invalid)


def test_votes_are_not_counted_if_the_voters_may_have_changed_without_an_event() -> None:
    scripts = (f"{TRIO}, leader 2", "tell 1 n0", "tell 1 n0")
    assert isinstance(run_check(*scripts), Invalid)
    assert isinstance(run_check(*scripts, is_reconfigured=True), Valid)


def test_a_long_check_stops_at_its_deadline() -> None:
    def check(count: int, *, is_late: bool) -> Verdict | None:
        traces = {"n0": [step_of("n0", 1, "read 0 1")] * count}
        return check_invariants([partial(record_partial_traces, traces, deadline=lambda: is_late)])

    count = EVENTS_PER_DEADLINE_CHECK
    assert check(count, is_late=True) == Inconclusive(Cause.TIME_LIMIT, f"after {count:,} events")
    assert check(count, is_late=False) is None
    assert check(1, is_late=True) is None


def test_a_proof_quotes_the_events_with_their_times_and_lines() -> None:
    verdict = run_check("append 1 1 a @1500000, commit 1, truncate 1 @2000000")
    assert found(verdict or valid(), "committed entries are never truncated").details == (
        "n0 at 0.001500 s: appended index 1, term 1, digest 'a' (line 1 of its trace);"
        " then n0: committed index 1 (line 2 of its trace)",
        "n0 at 0.002000 s: truncated from_index 1 (line 3 of its trace)",
    )


@pytest.mark.parametrize("exempt", ["n0", "n1"])
@pytest.mark.parametrize(
    "late",
    ["leader 2 @5; tell 2 n0 @6; tell 1 n0 @1", "commit 5 2 2 @5; ack 2 5 @6; ack 2 4 @1"],
)
def test_only_times_on_one_clock_are_compared(late: str, exempt: str) -> None:
    scripts = f"{TRIO}, {late}".split(";")
    assert isinstance(run_check(*scripts, on_one_clock=["n0", "n1"]), Invalid)
    others = [node for node in ("n0", "n1", "n2") if node != exempt]
    assert isinstance(run_check(*scripts, on_one_clock=others), Valid)


def test_a_member_that_was_removed_may_start_as_a_new_one() -> None:
    removal = f"{TRIO}, voters n0+n1, leader 3"
    forgets = f"{ACKED}, save 3, boot 0 - 0 0, follower 3"
    assert not isinstance(run_check(removal, "follower 3", forgets), Invalid)
    assert isinstance(run_check(removal, forgets, "follower 3"), Invalid)
    assert isinstance(run_check(removal, "follower 3", f"{ACKED}, boot 1 - 0 0"), Invalid)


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
@pytest.mark.parametrize("seed", full_after(1, range(4)))
def test_no_projection_of_a_correct_run_is_invalid(seed: int) -> None:
    faults = ("partition", "crash", "membership", "kill:terminate")
    traces = Campaign(nodes=3, faults=faults, node=COMPACTING if seed % 2 else {}).run(seed).traces
    rng = random.Random(seed)
    verdicts = [
        check_invariants([partial(record_partial_traces, project(traces, rng))]) for _ in range(10)
    ]
    assert [verdict for verdict in verdicts if isinstance(verdict, Invalid)] == []
    assert sum(isinstance(verdict, Valid) for verdict in verdicts) >= 7


DOCUMENTED: Final = (
    *("role_changed", "appended", "committed", "applied", "booted", "vote_told", "position_told"),
    *("persisted", "truncated", "snapshot_installed", "voted", "read_served", "membership_changed"),
)
"""The kinds of events in docs/invariants.md."""
REQUIRES: Final = {"appended": "snapshot_installed", "booted": "membership_changed"}
"""That page requires these of a system that has snapshots, and whose voters change."""
SHARES: Final = 6


@pytest.mark.full
@pytest.mark.parametrize("seed", range(SHARES))
def test_no_allowed_subset_of_kinds_makes_a_correct_run_invalid(seed: int) -> None:
    """Each run gets its share of the subsets, so that all runs together get every subset."""
    subsets = [
        kept
        for size in range(len(DOCUMENTED) + 1)
        for kept in combinations(DOCUMENTED, size)
        if all(needed in kept for kind, needed in REQUIRES.items() if kind in kept)
    ]
    faults = ("partition", "power", "kill", "membership")
    campaign = Campaign(nodes=3, faults=faults, workload="register", node=COMPACTING, rate_hz=1)
    complete = {
        node: [
            msgspec.convert(msgspec.to_builtins(event) | {"node": node, "line": line}, PartialEvent)
            for line, event in enumerate(events, 1)
        ]
        for node, events in campaign.run(seed).traces.items()
    }
    for kept in subsets[seed::SHARES]:
        traces = {
            node: [event for event in complete[node] if event.type in kept] for node in complete
        }
        verdict = check_invariants([partial(record_partial_traces, traces, on_one_clock=traces)])
        assert not isinstance(verdict, Invalid), kept
