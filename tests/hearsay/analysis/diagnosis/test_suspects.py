"""A diagnosis blames a fault only on evidence, and otherwise lists the candidates."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults
from hearsay.analysis.diagnosis.node_states import NodeStates
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.timeline import cluster_timeline
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.proofs import Dependency, Operations, Outage, Span, Transactions
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.cluster.observation import Leading
from hearsay.histories.cluster.poll import Status, StatusPoll
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.formatting import capitalize
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.scenes import at, calls, links
from tests.diagnoses import text_of


def lost_write(*faults: FaultWindow, reader: str = "n0", between: str = "") -> History:
    history = parse_history(
        "0 at n0: write x 1 [0.5 s, 0.6 s]\n0 at n0: write x 2 [2.0 s, 2.1 s]\n"
        f"{between}\n1 at {reader}: read x -> 1 [9.0 s, 9.1 s]"
    )
    return replace(history, faults=faults)


def diagnose(history: History) -> Diagnosis:
    evidence = (0, 1, len(history.ops) - 1)
    anomaly = Anomaly("nonlinearizable", "", symptom="lost-write", evidence=evidence)
    return diagnose_by_faults(history, anomaly)


def diagnosis(history: History) -> str:
    return text_of(diagnose(history))


def blamed_and_listed(found: Diagnosis) -> tuple[list[float], list[float]]:
    """Return the seconds at which the blamed faults began, and those of the candidates."""

    def seconds_in(text: str) -> list[float]:
        return [float(second) for second in re.findall(r", ([\d.]+) s to ", text)]

    return seconds_in(text_of(found)), sorted(seconds_in(" ".join(found.candidates)))


@pytest.mark.parametrize(
    ("fault", "reader", "blamed", "listed"),
    [
        (at(3, "kill"), "n0", [3], []),
        (at(2.09, "kill"), "n0", [2.09], []),
        (at(3, "kill n2"), "n2", [3], []),
        (at(3, "idle power"), "n0", [3], []),
        (at(3, "damage"), "n0", [3], []),
        (at(1.5, "disk"), "n0", [1.5], []),
        (at(1.5, "partition"), "n0", [1.5], []),
        (at(3, "partition"), "n1", [3], []),
        (at(3, "pause"), "n1", [3], []),
        (at(3, "kill n2"), "n0", [], [3]),  # Perhaps n2 stores the data for n0.
        (at(3, "pause"), "n0", [], [3]),
        (at(3, "partition"), "n0", [], [3]),
        (at(0.7, "kill"), "n0", [], [0.7]),
        (at(3, "idle damage"), "n0", [], []),
        (at(10, "kill"), "n0", [], []),
    ],
)
def test_the_only_fault_is_blamed_if_what_it_did_explains_the_two_answers(
    fault: FaultWindow, reader: str, blamed: list[float], listed: list[float]
) -> None:
    assert blamed_and_listed(diagnose(lost_write(fault, reader=reader))) == (blamed, listed)


@pytest.mark.parametrize("first", ["kill", "kill n2", "synced power", "pause", "partition"])
@pytest.mark.parametrize("second", ["kill", "kill n2", "damage"])
def test_of_two_faults_between_the_observations_neither_is_blamed(first: str, second: str) -> None:
    found = diagnose(lost_write(at(3, first), at(5, second)))
    assert blamed_and_listed(found) == ([], [3, 5])


@pytest.mark.parametrize(
    ("second", "blamed", "listed"),
    [
        ("kill", [3], []),
        ("idle power", [3], []),
        ("power", [], [3, 5]),
        ("damage", [], [3, 5]),
        ("kill n2", [], [3, 5]),
    ],
)
def test_a_power_loss_that_dropped_data_is_not_rivalled_by_a_mere_restart_of_its_node(
    second: str, blamed: list[float], listed: list[float]
) -> None:
    assert blamed_and_listed(diagnose(lost_write(at(3, "power"), at(5, second)))) == (
        blamed,
        listed,
    )


def test_a_node_is_not_said_to_have_answered_while_it_was_paused() -> None:
    assert diagnosis(
        lost_write(replace(at(2.099, "pause"), injection_ns=2 * MS), reader="n1")
    ).startswith("n0 acknowledged x = 2 and was paused (pause, ")


def test_a_candidate_is_listed_with_what_it_did() -> None:
    found = diagnose(lost_write(at(1.5, "partition"), at(5, "power"), reader="n1"))
    assert found.candidates == (
        "partition of n0, 1.500 s to 2.500 s: n0 <-x-> n1, n0 <-x-> n2",
        "power of n0, 5.000 s to 6.000 s: it dropped unsynced data of the file wal on n0",
    )


@pytest.mark.parametrize(
    ("between", "blamed", "listed"),
    [
        ("2 at n0: read x -> 2 [7.5 s, 7.6 s]", [8], []),
        ("2 at n0: write x 3 [7.2 s, 7.3 s]\n2 at n0: read x -> 3 [7.5 s, 7.6 s]", [8], []),
        ("2 at n0: write x 2 [7.2 s, 7.3 s]\n2 at n0: read x -> 2 [7.5 s, 7.6 s]", [], [3, 8]),
        ("2 at n0: read y -> 2 [7.5 s, 7.6 s]", [], [3, 8]),
        ("2 at n1: read x -> 2 [7.5 s, 7.6 s]", [], [3, 8]),
    ],
    ids=["the write", "a newer one", "written twice", "another key", "another node"],
)
def test_a_fault_is_cleared_if_the_same_node_returned_the_write_after_it(
    between: str, blamed: list[float], listed: list[float]
) -> None:
    history = lost_write(at(3, "kill"), at(8, "power"), between=between)
    assert blamed_and_listed(diagnose(history)) == (blamed, listed)


@pytest.mark.parametrize(("first", "blamed", "listed"), [("kill", [5], []), ("pause", [], [3, 5])])
def test_a_different_fault_that_had_just_ended_is_a_rival(
    first: str, blamed: list[float], listed: list[float]
) -> None:
    history = lost_write(at(3, first), at(5, "kill"), between="2 at n0: read x -> 2 [4.5 s, 4.6 s]")
    assert blamed_and_listed(diagnose(history)) == (blamed, listed)


def test_any_older_value_of_a_register_is_a_bad_observation() -> None:
    history = parse_history(
        "0 at n0: write x 1 [0.5 s, 0.6 s]\n0 at n0: write x 2 [1 s, 1.1 s]\n"
        "0 at n0: write x 3 [2 s, 2.1 s]\n0 at n0: read x -> 3 [3 s, 3.1 s]\n"
        "0 at n0: read x -> 2 [4 s, 4.1 s]\n0 at n0: read x -> 1 [9 s, 9.1 s]"
    )
    history = replace(history, faults=(at(5, "kill"),))
    lost = Anomaly("nonlinearizable", "", symptom="lost-write", evidence=(0, 2, 5))
    assert blamed_and_listed(diagnose_by_faults(history, lost)) == ([], [])


def test_each_lost_file_is_named_with_its_own_nodes() -> None:
    lost = (("n0", "wal"), ("n0", "shared/done"), ("n1", "shared/done"))
    power = replace(at(3, "power"), nodes=("n0", "n1"), lost_files=lost)
    (line, _) = diagnose(lost_write(power, at(5, "pause"))).candidates
    assert line.endswith("of the file wal on n0, and of the file shared/done on n0 and n1")


def test_a_good_answer_clears_no_fault_if_a_bad_one_came_before_it() -> None:
    between = "2 at n0: read x -> 1 [5 s, 5.1 s]\n2 at n0: read x -> 2 [7.5 s, 7.6 s]"
    found = diagnose(lost_write(at(3, "kill n2"), at(8, "kill"), between=between))
    assert text_of(found).endswith("and others in between did not")
    assert blamed_and_listed(found) == ([], [3, 8])


def test_a_fault_during_the_write_is_not_cleared_by_a_later_read() -> None:
    history = lost_write(at(1.5, "disk"), at(5, "kill"), between="2 at n0: read x -> 2 [4 s, 4 s]")
    assert blamed_and_listed(diagnose(history)) == ([], [1.5, 5])


def diagnose_lost_element(text: str, *faults: FaultWindow, add: int = 0) -> Diagnosis:
    """Diagnose that the last operation of ``text`` lacks what operation ``add`` has added."""
    history = replace(parse_history(text), faults=faults)
    anomaly = Anomaly("lost-element", "", evidence=(add, len(history.ops) - 1))
    return diagnose_by_faults(history, anomaly)


def test_an_element_that_vanished_is_followed_to_the_first_read_without_it() -> None:
    found = diagnose_lost_element(
        "0 at n0: add s 1 [1 s, 1.1 s]\n0 at n0: read s -> [1] [4.5 s, 4.6 s]\n"
        "0 at n0: read s -> [] [6.5 s, 6.6 s]\n0 at n0: read s -> [] [20 s, 20.1 s]",
        *(at(second, "kill n2") for second in (2, 5, 7)),
    )
    assert text_of(found) == (
        "answers at n0 reflected the write of op 0 until 4.600 s (op 1), and no longer at 6.600 s"
        " (op 2)"
    )
    assert found.candidates == (
        "kill of n2, 5.000 s to 6.000 s",
        "ended shortly before: kill of n2, 2.000 s to 3.000 s",
    )


@pytest.mark.parametrize(("read_s", "blamed", "listed"), [(2, [], [3]), (5, [3], [])])
def test_a_stop_is_not_blamed_for_an_element_that_was_missing_before_it(
    read_s: int, blamed: list[float], listed: list[float]
) -> None:
    found = diagnose_lost_element(
        f"0 at n0: add s 1 [1 s, 1.1 s]\n0 at n0: read s -> [] [{read_s} s, {read_s}.1 s]\n"
        "0 at n0: read s -> [] [20 s, 20.1 s]",
        at(3, "kill"),
    )
    assert blamed_and_listed(found) == (blamed, listed)


def test_a_write_that_never_arrived_is_followed_back_to_one_that_did() -> None:
    # n0 goes on accepting writes after the partition, until it learns that it has been deposed.
    found = diagnose_lost_element(
        "0 at n0: add s 1 [4.5 s, 4.6 s]\n0 at n0: add s 2 [10 s, 10.1 s]\n"
        "0 at n1: read s -> [1] [12 s, 12.1 s]",
        *(at(0, "kill"), at(5, "partition"), at(10.5, "kill")),
        add=1,
    )
    assert blamed_and_listed(found) == ([], [5, 10.5])


ADDS = "".join(f"0 at n0: add s {n} [{10 * n} s, {10 * n}.1 s]\n" for n in range(1, 6))
ENQUEUES = ADDS.replace("add", "enqueue")
SENDS = re.sub(r"add s (\d)", r"txn { send s \1 } -> nil", ADDS)
OWN_READS = re.sub(r"add s (\d)", r"txn { append s \1; read s } -> [\1]", ADDS)


@pytest.mark.parametrize(
    "text",
    [
        f"{ADDS}0 at n0: read s -> [1, 2] [90 s, 91 s]",
        f"{SENDS}0 at n0: txn {{ poll s }} -> [0, 1, 1, 2] [90 s, 91 s]",
        f"{OWN_READS}0 at n0: txn {{ read s }} -> [1, 2] [90 s, 91 s]",
        f"{ENQUEUES}0 at n1: dequeue s -> 1 [80 s, 81 s]\n0 at n1: dequeue s -> 2 [82 s, 83 s]\n"
        "0 at n0: dequeue s: nothing [90 s, 91 s]",
    ],
    ids=["set", "log", "reads of own appends", "queue"],
)
def test_if_nothing_got_through_after_some_moment_the_faults_next_to_it_are_listed(
    text: str,
) -> None:
    faults = (at(second, "kill n2") for second in (5, 15, 35, 45))
    found = diagnose_lost_element(text, *faults, add=2)
    assert text_of(found) == (
        "nothing that was written from 30.000 s on was ever seen at n0, although 3 writes were"
        " acknowledged"
    )
    assert found.candidates == (
        "kill of n2, 15.000 s to 16.000 s: the last fault before that moment",
        "kill of n2, 35.000 s to 36.000 s: the first fault after that moment",
        "kill of n2, 45.000 s to 46.000 s",
    )


@pytest.mark.parametrize(
    ("reads", "listed"),
    [
        ("read s -> [1, 2] [21 s, 22 s]; read s -> [1, 2] [31 s, 32 s]", [15, 35]),
        ("read s -> [1] [31 s, 32 s]; read s -> [1, 2] [47 s, 48 s]", [15, 35, 45, 55]),
        ("read s -> [1, 2] [21 s, 22 s]; read s -> [1, 2] [41 s, 42 s]", [15, 35, 45]),
    ],
    ids=["prompt", "the last write arrives late", "the first one is missed late"],
)
def test_faults_are_listed_for_as_long_as_writes_may_have_got_through(
    reads: str, listed: list[float]
) -> None:
    lines = "".join(f"1 at n0: {read}\n" for read in reads.split("; "))
    text = f"{ADDS}{lines}0 at n0: read s -> [1, 2] [90 s, 91 s]"
    faults = (at(second, "kill n2") for second in (5, 15, 35, 45, 55, 65))
    first_lost = next(op for op in parse_history(text).ops if op.invoked == 30 * SECOND)
    found = diagnose_lost_element(text, *faults, add=first_lost.index)
    assert blamed_and_listed(found) == ([], listed)


def test_a_dequeue_that_takes_an_older_element_has_not_missed_the_newer_ones() -> None:
    dequeues = (
        "1 at n0: dequeue s -> 1 [51 s, 52 s]\n1 at n0: dequeue s -> 2 [52 s, 53 s]\n"
        "1 at n0: dequeue s: nothing [90 s, 91 s]"
    )
    faults = (at(second, "kill n2") for second in (55, 65, 75))
    found = diagnose_lost_element(ENQUEUES + dequeues, *faults, add=2)
    assert blamed_and_listed(found) == ([], [55, 65, 75])


def test_a_kill_is_not_blamed_for_unread_writes_that_a_later_power_loss_may_have_dropped() -> None:
    text = f"{ADDS}0 at n0: read s -> [1, 2] [90 s, 91 s]"
    found = diagnose_lost_element(text, at(35, "kill"), at(70, "power"), add=2)
    assert blamed_and_listed(found) == ([], [35, 70])


def test_a_hole_is_not_called_the_end_of_all_writes_and_the_nearest_faults_are_listed() -> None:
    faults = (at(second, "kill n2") for second in range(22, 82, 5))
    found = diagnose_lost_element(
        f"{ADDS}0 at n0: read s -> [1, 2, 5] [90 s, 91 s]", *faults, add=2
    )
    assert "nothing that was written" not in text_of(found)
    assert blamed_and_listed(found) == ([], [22, 27, 32, 37, 42, 47, 52, 57])
    assert found.candidates[-1] == "and 4 more faults; the report shows all faults"


def test_many_faults_of_one_kind_do_not_crowd_out_another() -> None:
    faults = (*(at(second, "pause") for second in range(22, 62, 2)), at(80, "kill n2"))
    found = diagnose_lost_element(
        f"{ADDS}0 at n0: read s -> [1, 2, 5] [90 s, 91 s]", *faults, add=2
    )
    assert found.candidates[-2] == "kill of n2, 80.000 s to 81.000 s"


def test_writes_after_the_final_reads_do_not_count_as_unseen() -> None:
    history = parse_history(
        "0 at n0: add s 8 [1 s, 2 s]\n0 at n0: add s 9 [3 s, 4 s]\n"
        f"0 at n0: read s -> [9] [5 s, 6 s]\n{ADDS}0 at n0: read s -> [9] [90 s, 91 s]"
    )
    history = replace(history, last_reads_until=Nanos(7 * SECOND), faults=(at(2, "kill n2"),))
    found = diagnose_by_faults(history, Anomaly("lost-element", "", evidence=(0, 2)))
    assert "nothing that was written" not in text_of(found)


@pytest.mark.parametrize(("node", "listed"), [("n0", [15]), ("n1", [3, 15])])
def test_a_wrong_sum_has_the_candidates_since_the_same_node_gave_a_right_one(
    node: str, listed: list[float]
) -> None:
    history = parse_history(
        f"0 at {node}: txn {{ read a; read b }} -> 4 | 6 [10 s, 11 s]\n"
        "0 at n0: txn { read a; read b } -> 4 | 5 [20 s, 21 s]"
    )
    history = replace(history, faults=(at(3, "kill"), at(15, "kill"), at(25, "kill")))
    verdict = BankChecker(total=10).check(history, Budget())
    assert isinstance(verdict, Invalid)
    assert blamed_and_listed(diagnose_by_faults(history, verdict.anomalies[0])) == ([], listed)


def test_the_diagnosis_names_the_file_that_lost_its_unsynced_data() -> None:
    assert diagnosis(lost_write(at(2.155, "power"))) == (
        "n0 acknowledged x = 2 and lost power 55.0 ms later (power, 2.155 s to 3.155 s)."
        " The power loss at 2.155 s dropped unsynced data of the file wal on n0."
        " After the restart, x was 1 again"
    )


@pytest.mark.parametrize(
    ("name", "is_named"),
    [("damage", True), ("crash", True), ("disk", True), ("synced power", False)],
)
def test_other_faults_of_disks_say_what_they_did(name: str, *, is_named: bool) -> None:
    fault = at(1.5 if name == "disk" else 3, name)
    assert ("of wal" in diagnosis(lost_write(fault))) == is_named


def diagnose_nodes(anomaly: Anomaly, *faults: FaultWindow) -> Diagnosis:
    return diagnose_by_faults(History((), faults), anomaly)


DEATH = Anomaly("unexpected death", "", at=20 * SECOND, nodes=("n0",))
OUTAGE = Anomaly("stall", "", nodes=("n0",), proof=Outage(Span(20 * SECOND, 0, 0)))


def test_a_death_right_after_a_restart_is_put_down_to_that_stop() -> None:
    found = diagnose_nodes(DEATH, at(3, "kill"), at(18.5, "power"))
    assert text_of(found).startswith("n0 died after it had been stopped by a fault (power at 18")
    assert "unsynced data of the file wal" in text_of(found)


@pytest.mark.parametrize("anomaly", [DEATH, OUTAGE], ids=["death", "outage"])
@pytest.mark.parametrize(
    ("faults", "listed"),
    [
        ((at(3, "power"), at(18.5, "kill")), [3, 18.5]),
        ((at(3, "disk"), at(8, "kill")), [3]),
        ((at(18, "kill n2"),), [18]),
        ((at(15, "kill n2"), at(19.5, "pause"), at(19.6, "partition")), [19.5, 19.6]),
        ((at(17, "kill n2"), at(19.9, "pause")), [17, 19.9]),
    ],
)
def test_recent_faults_and_those_on_the_files_of_a_failed_node_are_its_candidates(
    anomaly: Anomaly, faults: tuple[FaultWindow, ...], listed: list[float]
) -> None:
    assert blamed_and_listed(diagnose_nodes(anomaly, *faults)) == ([], listed)


@pytest.mark.parametrize("anomaly", [DEATH, OUTAGE], ids=["death", "outage"])
def test_a_fault_is_not_named_just_because_it_was_the_last(anomaly: Anomaly) -> None:
    assert diagnose_nodes(anomaly, at(3, "kill")) == Diagnosis(
        "no fault was in effect at 20.000 s: the last one had ended 16.0 s earlier"
    )


def test_logs_may_have_diverged_at_any_time_before_a_poll_found_that() -> None:
    found = diagnose_nodes(replace(DEATH, kind="log matching"), at(3, "kill n2"), at(25, "kill"))
    assert blamed_and_listed(found) == ([], [3])


def poll(node: str, at_ms: int, role: str, applied: int) -> StatusPoll:
    time, status = Nanos(at_ms * MS), Status(role=role, applied_index=applied)
    return StatusPoll(node=node, incarnation=1, requested=time, answered=time, status=status)


UNKNOWN = NodeStates(polls=(), traced=cluster_timeline({}), leaders=())
FOLLOWS = RoleChanged(at=MS, role="follower", term=1)


@pytest.mark.parametrize(
    ("states", "state"),
    [
        (
            replace(
                UNKNOWN, polls=(poll("n0", 8900, "leader", 9), poll("n1", 9000, "follower", 7))
            ),
            "n1 was a follower and behind n0 (applied index 7 against 9) when it was polled,"
            " 100 ms before it answered op 2",
        ),
        (
            replace(
                UNKNOWN, polls=(poll("n1", 9000, "follower", 7), poll("n0", 9050, "leader", 9))
            ),
            "n1 was a follower when it was polled, 100 ms before it answered op 2",
        ),
        (replace(UNKNOWN, polls=(poll("n1", 9000, "leader", 7),)), ""),
        (replace(UNKNOWN, polls=(poll("n1", 5000, "follower", 7),)), ""),
        (
            replace(UNKNOWN, traced=cluster_timeline({"n1": [FOLLOWS]})),
            "n1 was a follower when it answered op 2",
        ),
        (
            replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n0"),)),
            "the last poll before n1 answered op 2 named n0 as the leader",
        ),
        (replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n0"), Leading(Nanos(9300 * MS), "n1"))), ""),
        (
            replace(
                UNKNOWN, polls=(poll("n1", 9000, "follower", 7), poll("n1", 9300, "leader", 7))
            ),
            "",
        ),
        (replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n1"),)), ""),
        (UNKNOWN, ""),
    ],
)
def test_a_stale_node_is_called_a_follower_or_behind_if_the_records_show_it(
    states: NodeStates, state: str
) -> None:
    anomaly = Anomaly("nonlinearizable", "", evidence=(0, 1, 2))
    found = diagnose_by_faults(lost_write(reader="n1"), anomaly, states.describe)
    assert text_of(found).partition("needs none")[2].removeprefix(". ") == capitalize(state)


@pytest.mark.parametrize(
    ("fault", "reader", "harm"),
    [
        (at(1.999, "kill"), "n0", None),
        (at(2, "kill"), "n0", " and was killed"),
        (at(2.1, "kill"), "n0", " and was killed"),
        (at(9.1, "kill"), "n0", " and was killed 7.00 s later"),
        (at(3, "kill", kind="kill:terminate"), "n0", " and was shut down 900 ms later"),
        (at(3, "damage"), "n0", " and had its files damaged 900 ms later"),
        (at(2.1, "kill n1"), "n1", " while n1 was down"),
        (at(3, "kill n1"), "n1", ", and n1 was killed 900 ms later"),
        (at(1.5, "crash", nodes=("n1",)), "n1", ", and n1 crashed"),
        (at(1.5, "pause", nodes=("n1",)), "n1", " while n1 was paused"),
        (at(1.5, "pause"), "n1", None),
        (at(1.5, "disk"), "n0", " while it had a failing disk"),
        (at(2.1, "disk"), "n0", None),
        (at(1.5, "disk", kind="disk:slow"), "n0", None),
        (at(1.5, "partition", kind="slow"), "n1", " while it had a poor connection to n1"),
        (at(1.5, "partition", cuts=links("01")), "n0", " while it was cut off from n1"),
        (at(1.5, "partition", cuts=links("01 12")), "n0", None),  # It has a majority with n2.
    ],
)
def test_a_diagnosis_opens_with_what_the_blamed_fault_did(
    fault: FaultWindow, reader: str, harm: str | None
) -> None:
    found = diagnose(lost_write(fault, reader=reader))
    opening = None if found.candidates else text_of(found).partition(" (")[0]
    assert opening == (harm and f"n0 acknowledged x = 2{harm}")


def sentences(history: History, kind: str = "lost-write", *cycle: Dependency) -> list[str]:
    """Return the diagnosis of an anomaly whose proof is the first and the last operation."""
    ends = (0, len(history.ops) - 1)
    anomaly = Anomaly(kind, "", proof=Transactions(ends, cycle) if cycle else Operations(ends))
    return text_of(diagnose_by_faults(history, anomaly)).split(". ")


@pytest.mark.parametrize(
    ("call", "said"),
    [
        ("add x 2", "acknowledged the addition of 2 to x"),
        ("read x -> 2", "returned x = 2"),
        ("txn { write x 2 }", "answered the transaction in op 0"),
        ("enqueue x 2", "answered op 0 (enqueue x 2)"),
    ],
)
def test_each_sort_of_answer_has_its_own_words(call: str, said: str) -> None:
    assert sentences(calls(f"{call} @1, read x -> 1 @5"), "wrong") == [
        f"n0 {said}",
        "Afterwards, n0 returned x = 1",
        "No fault had begun, so the bug needs none",
    ]


WITHOUT_WRITE = "After the restart, n0 answered op 1 without that write"


@pytest.mark.parametrize(
    ("text", "ending"),
    [
        ("write x 2 @1, read x -> 1 @3.001", "After the restart, x was 1 again"),
        ("write x 2 @1, read x -> 1 @3", "Afterwards, n0 returned the older value x = 1"),
        ("write x 2 @1, n1: read x -> 1 @5", "Afterwards, n1 returned the older value x = 1"),
        ("read x -> 2 @1, read x -> 1 @5", "After the restart, n0 returned x = 1"),
        ("write x 2 @1, read y -> 1 @5", WITHOUT_WRITE),
        ("write x 2 @1, write x 3 @5", WITHOUT_WRITE),
        ("write x 2 @1, txn { read x; read y } -> 1 | 1 @5", WITHOUT_WRITE),
        ("add x 2 @1, read x -> [] @5", WITHOUT_WRITE),
    ],
)
def test_the_older_value_is_quoted_only_for_one_write_and_one_read_of_a_register(
    text: str, ending: str
) -> None:
    assert sentences(calls(text, at(3, "kill")))[-1] == ending


@pytest.mark.parametrize(("edge", "ending"), [("rw", "x was 1 again"), ("ww", "n0 returned x = 1")])
def test_in_a_cycle_only_an_antidependency_means_a_missed_write(edge: str, ending: str) -> None:
    history = calls("write x 2 @1, read x -> 1 @5", at(3, "kill"))
    step = Dependency(earlier=1, later=0, kind=edge, key="x", why="")
    assert sentences(history, "G-single", step)[-1] == f"After the restart, {ending}"


@pytest.mark.parametrize(
    ("between", "fault", "has_survivor"),
    [
        ("write y 7 @2, read y -> 7 @4", at(3, "kill"), True),
        ("write y 7 @2, read y -> 7 @4", at(0.5, "disk"), False),
        ("write y 7 @2.9, read y -> 7 @4", at(3, "kill"), False),
        ("write y 7 @1.05, read y -> 7 @4", at(3, "kill"), False),
        ("write y 7 @2, read y -> 7 @3", at(3, "kill"), False),
        ("n1: write y 7 @2, read y -> 7 @4", at(3, "kill"), False),
        ("write y 7 @2, n1: read y -> 7 @4", at(3, "kill"), False),
        ("write y 7 @2, write y 7 @3.5, read y -> 7 @4", at(3, "kill"), False),
    ],
)
def test_a_survivor_was_written_once_between_the_write_and_the_stop_and_read_after_it(
    between: str, fault: FaultWindow, *, has_survivor: bool
) -> None:
    found = sentences(calls(f"write x 2 @1, {between}, read x -> 1 @5", fault))
    survivor = (
        "Op 1 (write y 7) came later, but survived that fault, so what is missing is not simply"
        " the newest writes"
    )
    assert (survivor in found) == has_survivor


@pytest.mark.parametrize(
    ("cuts", "writes", "is_split"),
    [
        ("01 10 02 20", "write y 1 @3, n1: txn { read y; write y 2 } -> 1 @3.9", True),
        ("01 10 02 20", "write y 1 @2.99, n1: write y 2 @3.9", False),
        ("01 10 02 20", "write y 1 @3, n1: write y 2 @3.91", False),
        ("01 10 02 20", "write y 1 @3, n1: write y 2: failed @3.5", False),
        ("01 10", "write y 1 @3, n1: write y 2 @3.5, n2: read y -> 2 @4", False),
        ("01 10 02", "write y 1 @3, n2: write y 2 @3.5", False),
        ("01 21 20 02", "write y 1 @3, n1: write y 2 @3.5", False),
    ],
    ids=["split", "before", "after", "failed", "bridge", "only outbound", "not inbound"],
)
def test_a_split_brain_takes_writes_on_both_sides_of_a_complete_partition(
    cuts: str, writes: str, *, is_split: bool
) -> None:
    partition = at(3, "partition", cuts=links(cuts))
    found = sentences(calls(f"write x 2 @1, {writes}, n1: read x -> 1 @5", partition))
    split = "Both sides of the partition accepted writes: n0 accepted 1 write, and n1 accepted 1"
    assert found[2:] == ([split] if is_split else [])


@pytest.mark.parametrize(
    ("ends", "is_race"),
    [((), True), ((4.999,), True), ((5,), False), ((2, 6.65), False), ((2, 6.651), True)],
)
def test_a_race_is_suggested_only_if_no_fault_can_have_been_active(
    ends: tuple[float, ...], *, is_race: bool
) -> None:
    # Faults without effect are no candidates, but each one that had begun was active.
    faults = (at(end - 1, "idle damage") for end in ends)
    found = sentences(calls("write x 1 @5, n1: write x 2 @5.05", *faults), "wrong")
    race = (
        "ops 0 and 1 ran at the same time at n0 and n1 while no fault was active, which suggests"
        " a race"
    )
    assert (found == [race]) == is_race


def test_a_culprit_that_answered_first_is_not_said_to_have_answered_afterwards() -> None:
    anomaly = Anomaly("wrong", "", proof=Operations((0, 1), culprit=0))
    assert diagnose_by_faults(calls("read x -> 1 @1, write x 1 @5"), anomaly) == Diagnosis(
        "", ("n0",)
    )


def test_a_call_without_an_answer_is_not_said_to_be_acknowledged() -> None:
    history = calls("write x 2: unknown @1, read x -> 1 @5", at(3, "kill"))
    assert sentences(history) == [
        "no answer at n0 up to op 1 shows the write of op 0, which was made at 1.000 s"
    ]


def test_the_later_batch_in_the_proof_of_a_lost_entry_is_not_the_lost_one() -> None:
    history = calls("append s 1 @1, append s 2 @5, read s -> [2] @6", at(3, "kill"), at(7, "kill"))
    found = diagnose_by_faults(history, Anomaly("lost-entry", "", evidence=(0, 1, 2)))
    assert blamed_and_listed(found) == ([3], [])


def test_a_fault_before_the_write_that_a_read_still_returned_is_no_rival() -> None:
    text = "write x 1 @1, write x 2 @20, write x 3 @21, read x -> 2 @25"
    history = calls(text, at(2, "kill n2"), at(23, "kill"))
    found = diagnose_by_faults(history, Anomaly("lost-write", "", evidence=(0, 1, 2, 3)))
    assert blamed_and_listed(found) == ([23], [])


def test_an_outage_that_began_with_a_fault_is_told_what_that_fault_hit() -> None:
    assert diagnose_nodes(OUTAGE, at(20, "partition")) == Diagnosis(
        "n0 had no connection to n1 and n2 (partition, 20.000 s to 21.000 s)",
        moments=(20 * SECOND, 21 * SECOND),
    )


@pytest.mark.parametrize(
    ("anomaly", "fault", "listed"),
    [
        (replace(DEATH, kind="log alarm"), at(18.5, "kill"), [18.5]),
        (replace(DEATH, at=None), at(18.5, "kill"), []),
        (DEATH, at(3, "disk", nodes=("n1",)), []),
        (DEATH, at(3, "damage", nodes=("n1",)), []),
        (replace(DEATH, nodes=("n0", "n1")), at(3, "disk", nodes=("n1",)), [3]),
    ],
    ids=["no death", "no time", "other disk", "other files", "one of the nodes"],
)
def test_a_fault_is_a_candidate_if_it_was_recent_or_hit_the_files_of_a_failed_node(
    anomaly: Anomaly, fault: FaultWindow, listed: list[float]
) -> None:
    assert blamed_and_listed(diagnose_nodes(anomaly, fault)) == ([], listed)


def lasting(began_s: int, ended_s: int, name: str) -> FaultWindow:
    return replace(at(began_s, name), ended=Nanos(ended_s * SECOND))


@pytest.mark.parametrize(
    ("faults", "end_s", "is_blamed"),
    [
        ((lasting(20, 30, "pause"),), 30.2, True),
        ((lasting(20, 30, "pause"), lasting(5, 40, "partition")), 30.2, True),
        ((lasting(20, 30, "pause"), lasting(20, 30, "partition")), 30.2, False),
        ((lasting(20, 30, "pause"),), 45, False),
        ((lasting(10, 30, "pause"),), 30.2, False),
    ],
    ids=["alone", "beside a longer one", "two", "the stall is longer", "the fault is longer"],
)
def test_a_stall_is_put_down_to_the_one_fault_that_began_and_ended_with_it(
    faults: tuple[FaultWindow, ...], end_s: float, *, is_blamed: bool
) -> None:
    found = diagnose_nodes(replace(OUTAGE, at=round(end_s * SECOND)), *faults)
    plainly = (
        "the stall began with one fault (pause of n0, 20.000 s to 30.000 s), and lasted as long as"
        " that fault"
    )
    assert ((found.description, found.candidates) == (plainly, ())) == is_blamed
