"""Tests of the data that a report embeds for its plots, and of the limits on the amount of data."""

from __future__ import annotations

import json
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.units import Nanos
from hearsay.checker.raft.timeline import Boot, ProcessExit
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Append, Indeterminate, Ok, Read, Txn
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.history import FaultWindow
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import keys_in
from hearsay.report.html import payload
from hearsay.report.html.lanes import ROWS_MAX, clients_of
from hearsay.report.html.operations import operations_payload
from hearsay.report.html.payload import (
    cluster_payload,
    faults_payload,
    run_span_ns,
)
from hearsay.report.html.script_json import UNKNOWN, StringTable, to_script_json
from hearsay.report.html.varint import pack
from tests.fake_system import cuts_in
from tests.hearsay.report.html.hostile import NASTY
from tests.hearsay.report.html.unpacking import unpacked
from tests.hearsay.report.synthetic import (
    EMPTY_CLUSTER,
    Shape,
    report_of,
    synthetic_history,
    two_leaders,
)
from tests.ops import op_of


def test_script_json_parses_back_and_cannot_leave_its_element() -> None:
    text = to_script_json({"texts": list(NASTY)})
    assert json.loads(text) == {"texts": list(NASTY)}
    assert text.isascii()
    assert not set("<>&") & set(text)


def test_plots_begin_before_a_violation_that_came_before_the_first_call() -> None:
    history = parse_history("0: write x 1 [3000000000, 3000000009]")
    early = replace(two_leaders(), at=2_000_000_000)
    began, _ = run_span_ns(report_of(history, {"raft": Invalid((early,))}))
    assert began == 1_900_000_000


def test_a_client_keeps_its_row_when_it_goes_on_as_a_new_process() -> None:
    history = synthetic_history(shape=Shape(clients=5))
    assert len({op.process for op in history.ops}) > 5
    assert clients_of(history.ops) == [op.process % 5 for op in history.ops]


def test_processes_of_any_number_share_rows_only_if_one_succeeds_the_other() -> None:
    def op(index: int, process: int, invoked: int, completed: int) -> Op:
        outcome = Indeterminate("?") if completed == FOREVER else Ok(None)
        return op_of(index, process, Read("x"), outcome, (invoked, completed))

    ops = [op(0, 6, 0, 10), op(1, 7, 5, FOREVER), op(2, 8, 9, 12), op(3, 9, 20, 21)]
    assert clients_of(ops) == [6, 7, 7, 9]
    many = [op(index, index, 10 * index, 10 * index + 5) for index in range(ROWS_MAX + 1)]
    assert len(set(clients_of(many[:-1]))) == ROWS_MAX
    assert len(set(clients_of(many))) == 1


def test_operations_of_one_client_never_overlap() -> None:
    history = synthetic_history()
    busy_until: dict[int, int] = {}
    for op, client in zip(history.ops, clients_of(history.ops), strict=True):
        assert busy_until.get(client, 0) <= op.invoked
        busy_until[client] = op.invoked if op.completed == FOREVER else op.completed


def test_columns_are_of_one_length_and_texts_occur_once() -> None:
    history = synthetic_history()
    table = operations_payload(
        history.ops, evidence=frozenset(), routes={7: "way"}, elements={}
    ).columns
    names = ("index", "process", "lane", "invoked", "took", "outcome", "f", "keyset", "call")
    assert {len(unpacked(table[name])) for name in (*names, "answer", "trail", "node")} == {3000}
    texts = table["texts"]
    assert isinstance(texts, list)
    assert len(set(texts)) == len(texts)
    routes = unpacked(table["trail"])
    assert (routes[6], texts[routes[7]]) == (UNKNOWN, "way")


def test_columns_say_what_the_history_says() -> None:
    history = synthetic_history()
    table = operations_payload(history.ops, evidence=frozenset(), routes={}, elements={}).columns
    assert unpacked(table["invoked"]) == [op.invoked for op in history.ops]
    assert unpacked(table["took"]) == [
        UNKNOWN if op.completed == FOREVER else op.completed - op.invoked for op in history.ops
    ]
    keys, keysets = table["keys"], table["keysets"]
    assert isinstance(keys, list)
    assert isinstance(keysets, list)
    rows = [[keys[key] for key in keysets[number]] for number in unpacked(table["keyset"])]
    assert rows == [[op.call.key] for op in history.ops]


def test_a_transaction_is_about_the_keys_of_its_steps() -> None:
    assert keys_in(Txn("store", (Read("x"), Append("y", 1), Read("x")))) == ("x", "y")
    assert keys_in(Txn("store", ())) == ("store",)


@given(st.lists(st.integers(-(2**52), 2**52)))
def test_packed_columns_are_unpacked_to_what_they_were(values: list[int]) -> None:
    assert unpacked(pack(np.array(values, dtype=np.int64))) == values


def test_a_killed_node_is_down_since_the_fault_and_one_that_stopped_since_it_said_so() -> None:
    def fault(began: int, nodes: tuple[str, ...]) -> FaultWindow:
        return FaultWindow(
            kind="kill",
            nodes=nodes,
            detail="",
            began=Nanos(began),
            ended=Nanos(began + 10),
            evidence="",
        )

    cluster = replace(
        EMPTY_CLUSTER,
        boots=(
            Boot(node="n0", at=0, incarnation=1, term=0),
            Boot(node="n0", at=50, incarnation=2, term=0),
            Boot(node="n1", at=50, incarnation=2, term=0),
        ),
        ends=(
            ProcessExit(node="n0", at=10, reason=""),
            ProcessExit(node="n1", at=12, reason="shut down"),
            ProcessExit(node="n0", at=60, reason=""),
        ),
        terms={"n0": (), "n1": ()},
    )
    faults = [fault(5, ("n0",)), fault(30, ("n0", "n1")), fault(40, ("n9",))]
    nodes = cluster_payload(cluster, faults, StringTable(), 100)["nodes"]
    assert isinstance(nodes, list)
    assert [node["down"] for node in nodes] == [
        [[30, 50, ""], [60, 100, ""]],
        [[12, 50, "shut down"]],
    ]
    nodes = cluster_payload(cluster, [*faults, fault(70, ("n1",))], StringTable(), 100)["nodes"]
    assert isinstance(nodes, list)
    assert nodes[1]["down"][1:] == [[70, 100, ""]], "killed, and never started again"


def test_a_fault_says_what_it_does_and_which_way_its_links_are_cut() -> None:
    def fault(kind: str, detail: str) -> FaultWindow:
        return FaultWindow(
            kind=kind,
            nodes=("n0",),
            detail=detail,
            cuts=cuts_in(detail),
            began=Nanos(0),
            ended=Nanos(10),
            evidence="",
        )

    faults = [
        fault("damage:wipe", "deleted all data on the disk"),
        fault("partition:one-way", "leader; n1 -x-> n0, n2 -x-> n0"),
        fault("partition:slow", "slower by 300 ms: n0 <-x-> n1"),
        fault("kill", ""),
        fault("somebody's own", ""),
    ]
    rows = [(row["meaning"], row["colour"]) for row in faults_payload(faults, end_ns=100)]
    assert rows == [
        ("a node loses all its data", "disk"),
        ("n0 does not hear n1, n2", "cut"),
        ("the cluster is split by slow links instead of cuts", "other"),
        ("processes are killed (SIGKILL) and restarted later", "kill"),
        ("", "other"),
    ]


@pytest.mark.parametrize(
    ("kind", "detail", "degrades"),
    [
        ("partition:isolate", "leader; n0 <-x-> n1", ""),
        ("partition:slow", "leader; slower by 3 ± 0 ms: n0 <-x-> n1", "partition:slow"),
        ("partition:flapping", "", "cut in turn"),
        ("lossy", "messages lost (5%)", "lossy"),
        ("kill", "leader", ""),
    ],
)
def test_degraded_links_are_distinguished_from_cut_ones(
    kind: str, detail: str, degrades: str
) -> None:
    began = FaultBegan(time=Nanos(1), fault=0, kind=kind, nodes=("n0",), detail=detail)
    (shown,) = faults_payload(pair_events([began]).faults, end_ns=9)
    assert shown["degrades"] == degrades


def test_a_fault_has_the_number_by_which_the_terminal_names_it() -> None:
    began = FaultBegan(time=Nanos(1), fault=3, kind="kill", nodes=("n0",), detail="")
    (fault,) = pair_events([began]).faults
    shown = payload.faults_payload([fault, replace(fault, number=None)], end_ns=9)
    assert [entry["number"] for entry in shown] == [3, 2]
