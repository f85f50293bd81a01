"""The end of a history is checked: lasting loss, unread keys, and reads without an origin."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.analysis.checker_choice.requested_checkers import checkers_of
from hearsay.analysis.checks import run_checker
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.anomalies import caption_of
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History
from hearsay.histories.initial_state import with_initial_state
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.report.html.page import verdict_note
from hearsay.store.verdict_file import read_verdicts, verdict_message, write_verdicts
from tests.hearsay.memory_cluster import Behaviour, run_in_memory
from tests.ops import jepsen_edn
from tests.tiers import deep_after


def checked(history: History, workload: str, *options: str, level: str = "") -> Verdict:
    levels = (level,) if level else ()
    requested = CheckOptions(workload=workload, options=options, consistency_models=levels)
    return run_checker(check_spec_of(requested).checkers[0], history, Budget())


def of_file(folder: Path, workload: str, *entries: str, options: tuple[str, ...] = ()) -> Verdict:
    """Check a Jepsen file; an entry is "PROCESS TYPE F VALUE", and may end with more fields."""
    path = folder / "history.edn"
    line = "{{:process {} :type :{} :f :{} :value {}}}\n"
    path.write_text("".join(line.format(*entry.split(" ", 3)) for entry in entries))
    codec = check_spec_of(CheckOptions(workload=workload)).codec
    return checked(read_history(path, codec).history, workload, *options)


def loss_of(verdict: Verdict) -> str | None:
    """Return the loss of an invalid verdict, or ``None`` for a valid one."""
    assert isinstance(verdict, Valid | Invalid), verdict
    return verdict.loss if isinstance(verdict, Invalid) else None


# --- files -------------------------------------------------------------------------------

ONE_LOST = "1 of 2 acknowledged additions lost"


@pytest.mark.parametrize("workload", ["set", "set-full", "g-set", "broadcast"])
@pytest.mark.parametrize(
    ("mark", "ended", "first", "second", "loss"),
    [
        (" :final? true", "ok", "[1]", "[1 2]", ONE_LOST),
        (" :final? true", "ok", "[1 2]", "[1]", ONE_LOST),
        (" :final? true", "ok", "[1 2]", "[2 1]", None),
        (" :final? true", "info", "[1 2]", "[1]", None),
        ("", "ok", "[1]", "[1 2]", None),
        ("", "ok", "[1 2]", "[1]", ONE_LOST),
    ],
)
def test_overlapping_final_reads_do_not_cover_for_each_other(
    tmp_path: Path,
    workload: str,
    *,
    mark: str,
    ended: str,
    first: str,
    second: str,
    loss: str | None,
) -> None:
    adds = ("0 invoke add 1", "0 ok add 1", "0 invoke add 2", f"0 {ended} add 2")
    reads = (f"1 invoke read nil{mark}", f"2 invoke read nil{mark}")
    answers = (f"2 ok read {second}", f"1 ok read {first}")
    assert loss_of(of_file(tmp_path, workload, *adds, *reads, *answers)) == loss


@pytest.mark.parametrize(
    ("workload", "options"),
    [("broadcast", ()), ("set-full", ()), ("set", ()), ("set", ("consistency=linearizable",))],
)
def test_duplicates_may_be_allowed(workload: str, options: tuple[str, ...]) -> None:
    history = parse_history("0: add s 1 [0, 1]\n0: read s -> [1, 1] [2, 3]")
    assert isinstance(checked(history, workload, *options, "duplicates=allowed"), Valid)
    assert isinstance(checked(history, workload, *options, "duplicates=forbidden"), Invalid)


SENT = (
    *("0 invoke send [[:send :a 1]]", "0 ok send [[:send :a [0 1]]]"),
    *("1 invoke poll [[:poll]]", "1 ok poll [[:poll {:a [[0 1]]}]]"),
    *("0 invoke send [[:send :a 2]]", "0 ok send [[:send :a [1 2]]]"),
)


def unanswered(process: int) -> tuple[str, str]:
    return f"{process} invoke poll [[:poll]]", f"{process} ok poll [[:poll {{}}]]"


@pytest.mark.parametrize(
    ("then", "is_lost"),
    [
        ((), False),
        (unanswered(1), True),
        (unanswered(2), False),
        (("2 invoke assign [:a]", "2 ok assign [:a]", *unanswered(2)), True),
        (("2 invoke subscribe [:a]", "2 ok subscribe [:a]", *unanswered(2)), True),
        (("1 invoke assign [:b]", "1 ok assign [:b]", *unanswered(1)), False),
        ((*unanswered(1), "0 invoke send [[:send :a 3]]"), False),
    ],
)
def test_a_message_is_lost_if_a_consumer_of_its_log_gets_nothing_at_the_end(
    tmp_path: Path, then: tuple[str, ...], *, is_lost: bool
) -> None:
    verdict = of_file(tmp_path, "kafka", *SENT, *then)
    assert loss_of(verdict) == ("1 of 2 acknowledged messages lost" if is_lost else None)
    assert is_lost or "left out: messages sent but unread (1)" in verdict_note(verdict)


BLIND = "0: txn { write x 1 } [0, 1]\n1: txn { write x 2 } [2, 3]"
CHAIN = "0: txn { write x 1 } [0, 1]\n1: txn { read x; write x 2 } -> 1 [2, 3]"
LOST, APART = "lasting-loss", "lasting-divergence"


@pytest.mark.parametrize(
    ("writes", "finals", "level", "kind"),
    [
        (BLIND, "1 2", "read-committed", APART),
        (BLIND, "1 1", "serializable", None),
        (BLIND, "1 1", "strong-session-read-committed", None),
        (BLIND, "1 1", "strong-read-committed", LOST),
        (BLIND.replace("1:", "0:"), "1 1", "serializable", None),
        (BLIND.replace("1:", "0:"), "1 1", "strong-session-read-committed", LOST),
        (BLIND.replace(" [2, 3]", ": unknown [2, ?]"), "1 2", "read-committed", None),
        (BLIND + "\n2: txn { write x 3 }: unknown [4, ?]", "3 1 2", "read-committed", APART),
        (CHAIN, "1 1", "serializable", LOST),
        (CHAIN, "2 2", "serializable", None),
        (CHAIN.replace(" [0, 1]", ": unknown [0, ?]"), "1 1", "read-committed", LOST),
        (CHAIN.replace(" -> 1 [2, 3]", ": unknown [2, ?]"), "1 1", "read-committed", None),
    ],
)
def test_final_reads_of_a_register_agree_and_show_the_later_write(
    writes: str, finals: str, level: str, kind: str | None
) -> None:
    reads = [f"{5 + at}: txn {{ read x }} -> {v} [8, 9]" for at, v in enumerate(finals.split())]
    history = parse_history("\n".join((writes, *reads)))
    assert isinstance(checked(history, "wr", level=level), Valid)
    ended = History(history.ops, last_reads_from=history.ops[-1].invoked)
    verdict = checked(ended, "wr", level=level)
    assert isinstance(verdict, Invalid if kind else Valid)
    assert isinstance(verdict, Valid) or verdict.anomalies[0].kind == kind


BOTH = "write x 1; write y 1?"


@pytest.mark.parametrize(
    ("before", "finals", "kind"),
    [
        ("append x 1?, x -> [1]", "x -> []", LOST),
        ("append x 1?", "x -> [1], x -> []", LOST),
        ("append x 1?", "x -> [], x -> [1]", None),
        ("append x 1; append y 1?, x -> [1]", "y -> [], x -> [1]", LOST),
        (BOTH, "x -> 1, y -> nil", LOST),
        (BOTH, "y -> nil, x -> 1", None),
        (f"{BOTH}, x -> 1", "y -> nil, x -> 1", LOST),
        (f"{BOTH}, write x 1?", "x -> 1, y -> nil", None),
        ("write x nil; write y 1?", "x -> nil, y -> nil", None),
        ("write x 1, write x 2?", "x -> 2, x -> 1", APART),
        ("write x 1, write x 2?, x -> 2", "x -> 1", None),
        (f"write x 2; write y 2, {BOTH}", "x -> 1, y -> 2", "G1c"),
        (f"write x 2; write y 2, {BOTH}", "y -> 2, x -> 1", None),
    ],
)
def test_an_unknown_transaction_is_committed_once_it_was_read(
    before: str, finals: str, kind: str | None
) -> None:
    lines = []
    for at, text in enumerate(f"{before}, {finals}".split(", ")):
        steps, _, seen = text.removesuffix("?").partition(" -> ")
        call = f"txn {{ read {steps} }} -> {seen}" if seen else f"txn {{ {steps} }}"
        ending = f": unknown [{at}, ?]" if text.endswith("?") else f" [{at}, {at}]"
        lines.append(f"{at}: {call}{ending}")
    ops = parse_history("\n".join(lines)).ops
    history = History(ops, last_reads_from=ops[before.count(",") + 1].invoked)
    workload = "append" if "append" in before else "wr"
    assert isinstance(checked(history, workload, level="read-uncommitted"), Valid)
    for level in ("read-committed", "serializable"):
        verdict = checked(history, workload, level=level)
        assert isinstance(verdict, Invalid if kind else Valid)
        assert isinstance(verdict, Valid) or verdict.anomalies[0].kind == kind


@pytest.mark.parametrize("witness", ["read x -> 1", "cas x 5 -> 6: saw 1"])
def test_the_proof_of_a_loss_has_the_call_that_saw_the_unknown_write(witness: str) -> None:
    text = f"0: write x 1: unknown [0, ?]\n1: {witness} [2, 3]\n2: read x -> nil [4, 5]"
    history = History(parse_history(text).ops, last_reads_from=Nanos(4))
    assert isinstance(checked(history, "register", level="regular"), Valid)
    assert isinstance(verdict := checked(history, "register", level="sequential"), Invalid)
    assert verdict.anomalies[0].evidence == (0, 1, 2)


def test_a_marked_final_read_shows_a_loss_at_a_level_without_real_time() -> None:
    history = parse_history(
        "0: txn { append x 1 } [0, 1]\n0: txn { append x 2 } [2, 3]\n"
        "1: txn { read x } -> [1] [4, 5]"
    )
    assert loss_of(checked(history, "append", level="serializable")) is None
    marked = History((*history.ops[:2], replace_fields(history.ops[2], final=True)))
    verdict = checked(marked, "append", level="serializable")
    assert loss_of(verdict) == "1 of 2 acknowledged appends lost"


def chain(verb: str, last_read: str) -> History:
    """Return writes of x that other keys tie into a long cycle, and a final read of x."""
    history = parse_history(
        f"""
        0: txn {{ {verb} x 1 }} [0, 1]
        0: txn {{ read x; {verb} x 2; {verb} a 1 }} -> {"[1]" if verb == "append" else 1} [2, 3]
        1: txn {{ read a; {verb} b 1 }} -> {"[1]" if verb == "append" else 1} [4, 5]
        2: txn {{ read b; {verb} c 1 }} -> {"[1]" if verb == "append" else 1} [6, 7]
        3: txn {{ read c; read x }} -> {last_read} [8, 9]"""
    )
    return History(history.ops, last_reads_from=Nanos(8))


@pytest.mark.parametrize("level", ["strict-serializable", "serializable"])
@pytest.mark.parametrize(
    ("workload", "history", "evidence"),
    [("append", chain("append", "[1] | [1]"), (1, 4)), ("wr", chain("write", "1 | 1"), (0, 1, 4))],
    ids=["list", "register"],
)
def test_a_lost_write_is_proved_by_a_read_and_not_by_a_cycle(
    workload: str, history: History, evidence: tuple[int, ...], level: str
) -> None:
    verdict = checked(history, workload, level=level)
    assert isinstance(verdict, Invalid)
    proof, *others = verdict.anomalies
    assert (proof.kind, proof.evidence) == (LOST, evidence)
    assert ("final read" in caption_of(proof)) == (level == "serializable")
    assert any(other.cycle for other in others)


@pytest.mark.parametrize(
    ("level", "kind"), [("strict-serializable", "missed-write"), ("serializable", "G-single")]
)
def test_an_ordinary_read_proves_a_missed_write_only_in_real_time(level: str, kind: str) -> None:
    verdict = checked(History(chain("write", "1 | 1").ops), "wr", level=level)
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].kind == kind


# --- origins -----------------------------------------------------------------------------

SNAPSHOT = "txn { read x; read y } -> 1 | nil"
WRITE_AND_READ = {
    **dict.fromkeys(("set", "set-full", "broadcast"), ("add x 1", "read x -> [1]")),
    **dict.fromkeys(("long-fork", "causal-reverse"), ("write x 1", SNAPSHOT)),
    "sequential": ("write x 1", "txn { read y; read x } -> nil | 1"),
    "causal": ("write x 1", "read x -> 1"),
    "counter": ("increment x 1", "read x -> 1"),
    "monotonic": ("increment x 1", "read x -> 1"),
    "total-queue": ("enqueue x 1", "dequeue x -> 1"),
    "log": ("txn x { append x 1 }", "read x -> [0, 1]"),
    "kafka": ("txn { send x 1 }", "txn { poll x } -> [0, 1]"),
}


@pytest.mark.parametrize("workload", WRITE_AND_READ)
def test_nothing_is_read_before_its_write_or_from_a_failed_or_missing_one(workload: str) -> None:
    write, read = WRITE_AND_READ[workload]
    reads = f"1: {read} [2, 3]\n2: {read} [2, 7]\n"
    right = parse_history(f"0: {write}: unknown [0, ?]\n{reads}")
    assert isinstance(checked(right, workload), Valid)
    wrong = [f"{reads}0: {write}: unknown [4, ?]", f"0: {write}: failed [0, 1]\n{reads}"]
    # Elle's test of monotonic keys reads counters that the history never changes.
    for text in wrong if workload == "monotonic" else (*wrong, reads):
        assert isinstance(checked(parse_history(text), workload), Invalid), text


def test_the_subkeys_of_a_sequential_file_come_from_the_write_of_their_key(tmp_path: Path) -> None:
    read = ("1 invoke read 7", '1 ok read [7 ["7_1" "7_0"]]')
    for ended, expected in (("ok", Valid), ("fail", Invalid)):
        verdict = of_file(tmp_path, "sequential", "0 invoke write 7", f"0 {ended} write 7", *read)
        assert isinstance(verdict, expected)


# --- runs --------------------------------------------------------------------------------


LOGS = ("kafka", "watch")


def config_of(workload: str, **options: int | str) -> RunOptions:
    return RunOptions(
        seed=1, workload=workload, workload_options=options, faults=(), time_s=0.8, rate_hz=100.0
    )


@pytest.mark.parametrize(
    "workload",
    deep_after(
        6,
        [
            *("register", "set", "set-full", "list", "counter", "monotonic", "causal", "kafka"),
            *(
                "long-fork",
                "causal-reverse",
                "session-guarantees",
                "insert",
                "queue",
                "total-queue",
            ),
            *(
                "multi-register",
                "broadcast",
                "sequential",
                "append",
                "wr",
                "mini",
                "watch",
                "versioned-kv",
            ),
        ],
    ),
)
def test_a_store_that_forgets_everything_at_the_end_has_lost_it(
    tmp_path: Path, workload: str
) -> None:
    options = config_of(workload, **({"reads-percent": 5} if workload in LOGS else {}))
    history = pair_events(run_in_memory(options, Behaviour())).through_final_reads()
    checker = checkers_of(options, workload_of(options))[0]
    assert "without a final read" not in verdict_message(run_checker(checker, history, Budget()))
    nothing = () if workload in LOGS else None
    ops = tuple(
        replace_fields(
            op, outcome=Ok(*(() if "queue" in workload else (nothing,) * len(op.outcome.values)))
        )
        if op.invoked >= history.last_reads_from and isinstance(op.outcome, Ok)
        else op
        for op in history.ops
    )
    verdict = run_checker(checker, History(ops, (), history.last_reads_from), Budget())
    assert loss_of(verdict)
    assert verdict_message(verdict).startswith(f"Invalid: {loss_of(verdict)}. ")
    write_verdicts(tmp_path / "verdict.json", {workload: verdict})
    assert read_verdicts(tmp_path / "verdict.json") == {workload: verdict}


@pytest.mark.parametrize(("read", "expected"), [(7, Valid), (6, Invalid)])
def test_a_counter_is_counted_from_its_initial_value(read: int, expected: type) -> None:
    text = f"0: increment c 1 [1, 2]\n0: increment c 1 [3, 4]\n1: read c -> {read} [5, 6]\n"
    history = parse_history(f"{text}2: read c -> {read} [5, 6]")
    begun = with_initial_state(History(history.ops, (), Nanos(5)), 5, ("increment", "read"))
    assert isinstance(checked(begun, "monotonic"), expected)


def test_the_verdict_counts_the_written_keys_that_were_not_read_at_the_end() -> None:
    history = parse_history(
        "0: write x 1 [0, 1]\n0: write y 1 [2, 3]\n0: write z 1: failed [4, 5]\n"
        "0: read x -> 1 [6, 7]\n0: read y: failed [8, 9]"
    )
    verdict = checked(History(history.ops, (), Nanos(6)), "register")
    assert isinstance(verdict, Valid)
    assert verdict.note.endswith("left out: written keys without a final read (1)")


def test_an_export_marks_the_final_reads_so_that_none_covers_for_another(tmp_path: Path) -> None:
    history = parse_history(
        "0: add s 1 [0, 1]\n0: add s 2 [2, 3]\n1: read s -> [1] [4, 7]\n2: read s -> [1, 2] [5, 6]"
    )
    path = tmp_path / "history.edn"
    path.write_text("\n".join(jepsen_edn(History(history.ops, (), Nanos(4)))))
    codec = check_spec_of(CheckOptions(workload="broadcast")).codec
    assert loss_of(checked(read_history(path, codec).history, "broadcast")) == ONE_LOST
