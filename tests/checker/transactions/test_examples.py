"""Each anomaly has a small history with its whole proof, and a similar history without it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from msgspec import structs

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.consistency_models import ALIASES, IMPLIES
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.calls.call import Scan, Txn
from hearsay.histories.history import History
from hearsay.histories.op import Op
from tests.checker.examples import Checks, check_examples
from tests.golden_files import GoldenFiles


def with_odd_rows(checker: TransactionChecker, history: History) -> Verdict:
    """Check a history as if each scan selected only the rows with odd values."""

    def selecting(op: Op) -> Op:
        assert isinstance(op.call, Txn)
        steps = tuple(
            structs.replace(step, where=("mod", 2, 1)) if isinstance(step, Scan) else step
            for step in op.call.micro
        )
        return structs.replace(op, call=Txn(op.call.key, steps))

    return checker.check(replace(history, ops=tuple(map(selecting, history.ops))), Budget())


def checks_for(model: str) -> dict[str, TransactionChecker | Callable[[History], Verdict]]:
    registers = TransactionChecker("wr", (model,))
    return {
        "lists": TransactionChecker("append", (model,)),
        "registers": registers,
        "Elle's registers": replace(registers, workload="rw-register"),
        "sequential keys": replace(registers, assumed=KeyAssumptions(sequential_keys=True)),
        "linearizable keys": replace(registers, assumed=KeyAssumptions(linearizable_keys=True)),
        "odd rows": partial(with_odd_rows, registers),
    }


CHECKS: Checks = {
    f"{name}, {model}": check
    for model in (*IMPLIES, *ALIASES)
    for name, check in checks_for(model).items()
}


@pytest.mark.parametrize(
    "path", sorted(Path(__file__).with_name("examples").glob("*.txt")), ids=lambda path: path.stem
)
def test_examples(path: Path, golden: GoldenFiles) -> None:
    check_examples(path, CHECKS, golden)
