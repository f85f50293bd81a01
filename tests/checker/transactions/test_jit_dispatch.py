"""Compiled and plain Python JIT functions agree, and small histories are checked without numba."""

from __future__ import annotations

import random

import numpy as np
import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions import jit_dispatch
from hearsay.checker.transactions.analysis.columns import analyze_columns
from hearsay.checker.transactions.cycles import graph
from hearsay.checker.transactions.inference.lists import infer_from_lists
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS
from hearsay.checker.transactions.polygraph.subhistory import subhistory
from hearsay.histories.columns.txn_columns import to_txn_columns
from tests.checker.transactions.executors import Database, ReadCommitted, Shape, Stale, run
from tests.processes import python


@pytest.mark.deep
@pytest.mark.parametrize("lists", [True, False])
def test_compiled_and_plain_jit_functions_check_alike(
    lists: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    workload = "append" if lists else "wr"
    for seed, database in enumerate((Database, ReadCommitted, Stale)):
        shape = Shape(txns=60, processes=6, keys=5, lists=lists, unknown=0.1)
        ops = run(database, random.Random(seed), shape).ops
        columns = to_txn_columns(ops, is_list_append=lists)
        monkeypatch.setattr(jit_dispatch, "COMPILE_STEPS_MIN", 1 << 60)
        jit_dispatch._compiled.cache_clear()
        plain = analyze_columns(columns, workload, ORDER_SPECS, Budget())
        monkeypatch.setattr(jit_dispatch, "COMPILE_STEPS_MIN", 0)
        compiled = analyze_columns(columns, workload, ORDER_SPECS, Budget())
        assert plain.findings == compiled.findings
        assert plain.ruled_out == compiled.ruled_out
        assert graph.cyclic_edge_mask(plain.inferred.graph).tolist() == (
            graph.cyclic_edge_mask(compiled.inferred.graph).tolist()
        )


@pytest.mark.deep
def test_a_small_history_is_checked_without_loading_the_compiler() -> None:
    program = (
        "import sys\n"
        "from hearsay.checker.transactions.check import check\n"
        "from hearsay.histories.text.notation_parser import parse_history\n"
        "check(parse_history('0: append x 1 [0, 1]\\n1: read x -> [1] [2, 3]'))\n"
        "assert not {'numba', 'scipy', 'networkx'} & set(sys.modules)\n"
    )
    python("-c", program)


def test_a_part_of_a_history_needs_no_jit_functions_of_its_own() -> None:
    ops = run(Database, random.Random(0), Shape(txns=4, processes=2, keys=2, lists=True)).ops
    whole = to_txn_columns(ops, is_list_append=True)
    part = subhistory(whole, infer_from_lists(whole).writes, np.arange(2), is_list_append=True)
    assert (whole.key.flags.writeable, part.key.flags.writeable) == (False, False)
