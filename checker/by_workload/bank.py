"""Check that transfers neither make nor lose money (``jepsen.tests.bank``).

This is a test of snapshot isolation: a snapshot must not show half a transfer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from fractions import Fraction
from math import isfinite

from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import Seen, Tally, anomaly, snapshots
from hearsay.checker.verdict import Anomaly, Verdict, conclude
from hearsay.histories.abridging import WHOLE_MAX
from hearsay.histories.call import Ok, Transfer, Txn, Value, observes
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, describe_key, describe_value
from hearsay.histories.op import Op
from hearsay.histories.quantities import format_count

_SOURCE = "Jepsen, bank"


@dataclass(frozen=True, slots=True)
class BankChecker:
    """Check that all snapshots (transactions that read the accounts) show consistent balances.

    Each must show one balance for each account, the same total, and no debts.

    A key is an account if any snapshot reads it or any acknowledged transfer involves it. A
    snapshot that does not read all accounts is left out, as its sum says nothing.

    Attributes:
        total: The sum of all balances, unless the history has initial balances of its own; ``None``
            means the sum in the first snapshot.
        may_owe: True if balances may be negative.
    """

    total: int | None = None
    may_owe: bool = False
    name: str = "bank"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n) needs no budget.
        found: list[Anomaly] = []
        tally = Tally("snapshots")
        accounts = 0
        total = None if history.initial.contents else self.total
        for part in history.by_key().values():
            reads = list(snapshots(part, tally))
            seen = [(op, read) for op, read in reads if isinstance(op.call, Txn)]
            tally.left_out["plain reads outside a transaction"] += len(reads) - len(seen)
            known = _accounts(part, seen)
            accounts += len(known)
            whole = [(op, read) for op, read in seen if known <= {key for key, _ in read}]
            tally.left_out["snapshots of only some accounts"] += len(seen) - len(whole)
            observing = sum(observes(op.call, op.outcome) for op, _ in whole)
            if total is None:
                tally.compare(observing)  # The first snapshot sets the total.
            else:
                tally.used += observing
            found += self._wrong(whole, total)
        return conclude(found, tally.count_observations(history), format_count(accounts, "account"))

    def _wrong(
        self, seen: list[tuple[Op, Seen]], total: Fraction | int | None
    ) -> Iterator[Anomaly]:
        before: Mapping[str, Value] | None = None
        for op, pairs in seen:
            read = dict(pairs)
            who = f"process {op.process} at {clock_for((op,))(op.completed)}"
            problem = _incomplete(pairs)
            if problem is not None:
                kind, text = problem
                yield anomaly(kind, _SOURCE, (op,), f"{who} saw {text}", _lines(read))
                continue
            amounts = {key: _amount(value) or 0 for key, value in pairs}
            found = sum(amounts.values())
            total = found if total is None else total
            if found != total:
                text = f"{who} saw balances that sum to {_number(found)}, not {_number(total)}"
                yield anomaly("wrong-total", _SOURCE, (op,), text, _lines(read, before))
            else:
                before = read
            owing = [key for key, amount in amounts.items() if amount < 0]
            if owing and not self.may_owe:
                balance = f"{describe_key(owing[0])} {_number(amounts[owing[0]])}"
                text = f"{who} saw a negative balance: {balance}"
                yield anomaly("negative-balance", _SOURCE, (op,), text, _lines(read))


def _accounts(part: History, seen: list[tuple[Op, Seen]]) -> set[str]:
    """Return the names of all accounts that were read or took part in a transfer."""
    accounts = {key for _, read in seen for key, _ in read}
    for op in part.ops:
        if isinstance(op.call, Transfer) and isinstance(op.outcome, Ok):
            accounts |= {op.call.source, op.call.target}
    return accounts


def _incomplete(pairs: Seen) -> tuple[str, str] | None:
    """Return the anomaly's kind and description if a balance is missing or duplicated."""
    if missing := [key for key, value in pairs if _amount(value) is None]:
        return "missing-balance", f"no balance of {', '.join(map(describe_key, missing))}"
    often = [key for key, count in Counter(key for key, _ in pairs).items() if count > 1]
    if often:
        return "duplicated-balance", f"more than one balance for account {describe_key(often[0])}"
    return None


def _amount(value: Value) -> Fraction | int | None:
    """Return the balance, or ``None`` if it is not a number.

    A float is converted to a fraction from its decimal digits, so that sums have no rounding
    errors.
    """
    if type(value) is float and isfinite(value):
        return Fraction(str(value))
    return value if type(value) is int else None


def _number(amount: Fraction | int) -> str:
    return str(amount if amount.denominator == 1 else float(amount))


def _lines(read: Mapping[str, Value], before: Mapping[str, Value] | None = None) -> Iterator[str]:
    """Yield lines that show the balances in ``read``, and how they differ from ``before``."""
    if before is None:
        yield "snapshot: " + _in_words(read)
        return
    changed = {key: read[key] for key in read if read[key] != before.get(key)}
    if len(read) <= WHOLE_MAX:
        yield "snapshot: " + _in_words(read)
        yield "last correct snapshot: " + _in_words(before)
    else:
        yield "in the last correct snapshot: " + _in_words({k: before.get(k) for k in changed})
    yield "changed since: " + _in_words(changed)


def _in_words(read: Mapping[str, Value]) -> str:
    return ", ".join(f"{describe_key(key)} {describe_value(value)}" for key, value in read.items())
