"""Tests that every checker keeps a client's own order: at equal times, and across a time-out."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.commands import hearsay_here

Call = tuple[int, str, str, str]
"""A process, the type of the completion, the function, and the value as EDN."""

VALID, INVALID = 0, 1
SEQUENTIAL = "--model register --consistency-model sequential"
SESSION = "--consistency-model strong-session-serializable"


def calls(text: str) -> list[Call]:
    """Parse calls such as "0 write 1; 0 write? 2; 1 read 2", where "?" marks a time-out."""
    parts = (line.split(maxsplit=2) for line in text.split(";"))
    return [
        (int(process), "info" if f.endswith("?") else "ok", f.removesuffix("?"), value)
        for process, f, value in parts
    ]


def verdict(made: list[Call], options: str, tmp_path: Path) -> int:
    """Check a file of completions without times, in which only each client's order is known."""
    path = tmp_path / "history.edn"
    lines = (
        f"{{:process {p}, :type :{end}, :f :{f}, :value {value}}}" for p, end, f, value in made
    )
    path.write_text("\n".join(lines))
    done = hearsay_here("check", path, *options.split())
    assert done.returncode != 2, done
    return done.returncode


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--model register", "0 write 1; 0 write 2; X read 1"),
        ("--model register --consistency-model regular", "0 write 1; 0 write 2; X read 1"),
        ("--model register --consistency-model regular", "0 read 1; X write 1"),
        ("--model register --consistency-model safe", "0 write 1; 0 write 2; X read 1"),
        ("--workload counter", "0 add 1; 0 add 2; X read 1"),
        ("--workload counter", "0 add 1; 0 read 3; X add 2"),
        ("--workload set", "0 add 1; 0 add 2; X read #{1}"),
        ("--workload set", "0 add 1; 0 read #{1 2}; X add 2"),
        ("--workload set-full", "0 add 1; 0 add 2; X read #{1}"),
        ("--workload broadcast", "0 broadcast 1; 0 broadcast 2; X read [1]"),
        ("--workload causal-reverse", "0 write 1; X write 2; 2 read #{2}"),
        ("--workload monotonic", "0 inc nil; 0 inc nil; 0 read 2; X read 1"),
        ("--workload session-guarantees", "0 append 1; 0 read [1 2]; X append 2"),
        ("--workload total-queue", "0 dequeue 1; X enqueue 1"),
        ("--workload long-fork", "0 txn [[:r 0 1] [:r 1 nil]]; X txn [[:w 0 1]]"),
        ("--workload kafka", "0 poll [[:poll {1 [[0 7]]}]]; X send [[:send 1 [0 7]]]"),
    ],
)
def test_calls_that_touch_are_ordered_only_if_one_client_made_them(
    options: str, text: str, tmp_path: Path
) -> None:
    assert verdict(calls(text.replace("X", "0")), options, tmp_path) == INVALID
    assert verdict(calls(text.replace("X", "1")), options, tmp_path) != INVALID


@pytest.mark.parametrize("seen", ["[0, 2, 1]", "[0, 2]"])
def test_a_log_keeps_the_order_of_a_clients_batches_that_touch(seen: str, tmp_path: Path) -> None:
    for second, is_invalid in ((0, True), (1, False)):
        path = tmp_path / "history"
        path.write_text(
            f"0: txn l {{ append l 1 }} [1, 2]\n{second}: txn l {{ append l 2 }} [2, 3]\n"
            f"2: read l -> {seen} [2, 4]"
        )
        done = hearsay_here("check", path, "--workload", "log")
        assert (done.returncode == INVALID) == is_invalid, done


@pytest.mark.parametrize(
    ("options", "text"),
    [
        # The calls after a time-out follow those before it.
        (SEQUENTIAL, "0 write 1; 0 write 2; 0 read? nil; X read 1"),
        (
            "--model register --consistency-model monotonic-reads",
            "2 write 1; 3 write 2; 0 read 1; 0 read 2; 0 write? 3; X read 1",
        ),
        ("--workload causal", "0 write 1; 0 write 2; 0 write? 3; X read 1"),
        ("--workload session-guarantees", "0 append 1; 0 append 2; 0 append? 3; X read [1]"),
        (
            f"--workload append {SESSION}",
            "0 txn [[:append 1 1]]; 0 txn? [[:append 2 1]]; X txn [[:r 1 []]]; 2 txn [[:r 1 [1]]]",
        ),
        (
            "--workload append --consistency-model read-your-writes",
            "0 txn [[:append 1 1]]; 0 txn? [[:append 2 1]]; X txn [[:r 1 []]]; 2 txn [[:r 1 [1]]]",
        ),
        # The call that timed out follows them too.
        (SEQUENTIAL, "0 write 1; X write? 2; X write 3; 2 read 2; 2 read 1"),
        ("--workload causal", "0 write 1; X write? 2; X write 3; 2 read 2; 2 read 1"),
        ("--workload session-guarantees", "0 append 1; X append? 2; X read? nil; 2 read [2 1]"),
        (
            f"--workload append {SESSION}",
            "0 txn [[:append 1 1]]; X txn? [[:append 1 2]]; X txn [[:append 2 1]];"
            " 2 txn [[:r 1 [2 1]]]",
        ),
        (
            f"--workload wr {SESSION}",
            "0 txn [[:w 1 1]]; X txn? [[:w 2 1]]; X txn [[:w 3 1]]; 2 txn [[:r 2 1] [:r 1 nil]]",
        ),
    ],
)
def test_a_session_lasts_across_a_time_out(options: str, text: str, tmp_path: Path) -> None:
    assert verdict(calls(text.replace("X", "0")), options, tmp_path) == INVALID
    assert verdict(calls(text.replace("X", "1")), options, tmp_path) != INVALID


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--model register", "0 write? 1; 0 write 2; 0 read 2; 0 read 1"),
        (SEQUENTIAL, "0 write? 1; 0 write 2; 0 read 2; 0 read 1"),
        ("--workload causal", "0 write? 1; 0 write 2; 0 read 1"),
        ("--workload session-guarantees", "0 append? 1; 0 append 2; 0 read [2]; 0 read [2 1]"),
        (
            f"--workload append {SESSION}",
            "0 txn? [[:append 1 1]]; 0 txn [[:append 1 2]]; 0 txn [[:r 1 [2 1]]]",
        ),
        (f"--workload wr {SESSION}", "0 txn? [[:w 1 1]]; 0 txn [[:r 1 nil]]; 0 txn [[:r 1 1]]"),
    ],
)
def test_a_call_that_timed_out_may_act_after_later_ones(
    options: str, text: str, tmp_path: Path
) -> None:
    assert verdict(calls(text), options, tmp_path) == VALID
