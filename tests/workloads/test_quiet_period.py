"""Maelstrom's tests of convergence: a quiet period, and then one read of each node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.by_workload.stable_latency import stable_latencies
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict, combine
from hearsay.driver.effects import OpenClient
from hearsay.histories.calls.call import Call, Failed, Increment, Ok, Outcome, Read
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId, replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options
from hearsay.options.workload_file import workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.worlds.live.plan import resolve
from tests.hearsay.virtual_run import Run


def options_of(workload: str, **typed: object) -> RunOptions:
    return RunOptions(seed=1, **parse_options({"workload": workload, "faults": "none", **typed}))


def run_of(options: RunOptions, *, refuses: bool = False) -> Run:
    """Run on nodes whose answers all differ, or that refuse every call."""

    def client(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        del process
        yield MS, Failed("no") if refuses else Ok(*((now,) if isinstance(call, Read) else ()))

    return Run(make_driver(options, workload_of(options), resolve(options).schedule), client).run()


@pytest.mark.parametrize("concurrency", [1, 3, 5, 12])
@pytest.mark.parametrize(("refuses", "reads"), [(False, 1), (True, 3)])
def test_each_node_answers_once_after_ten_seconds_without_a_call(
    concurrency: int, *, refuses: bool, reads: int
) -> None:
    options = options_of("g-counter", nodes=5, concurrency=concurrency, time=0.2)
    run = run_of(options, refuses=refuses)
    contacts = {e.process: e.node_index for _, e in run.effects if isinstance(e, OpenClient)}
    late = [op for op in pair_events(run.events).through_final_reads() if op.invoked > 300 * MS]
    assert min(op.invoked for op in late) >= 10.2 * SECOND
    assert Counter(contacts[op.process] for op in late) == dict.fromkeys(range(5), reads)


@pytest.mark.parametrize(("workload", "least", "reads"), [("g", 0, 2 / 3), ("pn", -5, 1 / 2)])
def test_counters_get_maelstroms_calls(workload: str, least: int, reads: float) -> None:
    calls = [event.call for event in run_of(options_of(f"{workload}-counter", time=6)).invoked]
    assert {call.key for call in calls} == {"k0"}
    assert {call.by for call in calls if isinstance(call, Increment)} == set(range(least, 5))
    assert calls.count(Read("k0")) / len(calls) == pytest.approx(reads, abs=0.06)


def checked(workload: str, *lines: str) -> Verdict:
    """Check a run whose final reads begin at 100; process p asks the node np."""
    parsed = parse_history("\n".join(lines))
    ops = tuple(replace_fields(op, node=f"n{op.process % 10}") for op in parsed.ops)
    history = replace(parsed, ops=ops, last_reads_from=Nanos(100))
    checkers = [
        checker for checker in resolve(options_of(workload)).checkers if checker.name != "vacuity"
    ]
    return combine(run_checker(checker, history, Budget()) for checker in checkers)


def kinds(verdict: Verdict) -> list[str]:
    assert isinstance(verdict, Valid | Invalid), verdict
    return [anomaly.kind for anomaly in verdict.anomalies] if isinstance(verdict, Invalid) else []


@pytest.mark.parametrize("ending", ["ok [0, 1]", "unknown (lost) [0, ?]"])
def test_a_lost_element_is_named_with_the_nodes_that_lack_it(ending: str) -> None:
    start = f"10: add s 7: {ending}", "0: read s -> [7] [2, 3]", "0: read s -> [7] [100, 101]"
    verdict = checked("g-set", *start, "1: read s -> [] [100, 101]", "2: read s -> [] [100, 101]")
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].headline.endswith("is missing at the end at n1, n2")
    assert not kinds(checked("g-set", *start, "1: read s -> [7] [100, 101]"))


def test_a_node_without_a_final_answer_is_never_valid() -> None:
    start = "0: add s 7: ok [0, 1]", "1: read s -> [] [2, 3]", "0: read s -> [7] [100, 101]"
    silent = "1: read s: unknown (no answer) [100, ?]"
    assert isinstance(checked("g-set", *start), Inconclusive)
    assert kinds(checked("g-set", *start, silent)) == ["no-final-answer"]
    assert not kinds(checked("g-set", *start, silent, "11: read s -> [7] [102, 103]"))


@pytest.mark.parametrize("value", range(-3, 8))
def test_an_early_read_of_a_counter_may_be_stale_but_not_invented(value: int) -> None:
    verdict = checked(
        "pn-counter",
        "0: increment c 4: ok [0, 1]",
        "0: increment c -2: ok [2, 3]",
        "0: increment c 1: failed (no) [4, 5]",
        f"0: read c -> {value} [6, 7]",
        "0: increment c 3: ok [8, 9]",
        "0: read c -> 5 [100, 101]",
    )
    assert kinds(verdict) == ([] if value in (-2, 0, 2, 4) else ["impossible-sum"])


def test_a_stable_latency_lasts_from_the_first_proof_to_the_last_miss() -> None:
    history = parse_history("""
        0: add s 1: ok [0 s, 0.01 s]
        1: add s 2: unknown (lost) [0 s, ?]
        2: add s 3: ok [0 s, 0.5 s]
        3: add s 4: ok [0 s, 0.01 s]
        0: read s -> [2, 3, 4] [0.1 s, 0.2 s]
        0: read s -> [1, 3] [0.3 s, 0.4 s]
        0: read s -> [2, 3] [0.71 s, 0.8 s]
        0: read s -> [1, 2, 3] [0.9 s, 1 s]
        0: read s: failed (no) [2 s, 3 s]
        0: contains s 1 -> true [4 s, 5 s]
    """)
    # 1 takes 700 ms, 2 takes 100 ms, 3 is never missed, and 4 is lost.
    assert [metric.value for metric in stable_latencies(history)] == [100, 700, 700, 700]
    assert not stable_latencies(history.only(range(4)))
