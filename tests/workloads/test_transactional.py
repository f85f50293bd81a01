"""Transactions that are made to abort are still requests that a store can receive."""

from __future__ import annotations

from hearsay import Append, Txn
from hearsay.histories.calls.call import ABORT_KEY
from hearsay.histories.journal.pairing import pair_events
from hearsay.options.options import RunOptions
from tests.hearsay.memory_cluster import Behaviour, run_in_memory


def test_the_element_that_aborts_a_transaction_fits_in_a_signed_64_bit_integer() -> None:
    settings: dict[str, int | str] = {"refused-percent": 50}
    options = RunOptions(seed=1, workload="append", faults=(), time_s=1, workload_options=settings)
    history = pair_events(run_in_memory(options, Behaviour()))
    steps = [step for op in history if isinstance(op.call, Txn) for step in op.call.micro]
    elements = [
        step.element for step in steps if isinstance(step, Append) and step.key == ABORT_KEY
    ]
    assert len(elements) > 10
    assert all(isinstance(element, int) and element < 2**63 for element in elements)
