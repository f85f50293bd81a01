"""Transfers between accounts, and reads of all balances at once (Jepsen's bank).

A transfer is one request with two increments.  A snapshot is one transaction that reads every
account.  Transfers only move money, so the sum of all accounts must be the same in every snapshot.

A run begins with transfers of the amount 0, which create the accounts.  Your client must accept
them, although a real bank might not.

Finds: snapshots in which money has appeared or vanished, because they saw a transfer half done,
mixed balances from two moments, or because one increment of a transfer was lost; and final balances
that do not fit the transfers.
Misses: stale snapshots, whose sum is right, too; and a lost or repeated transfer that one of
unknown outcome can explain.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.interface.base import Checker
from hearsay.histories.calls.call import (
    Call,
    Read,
    Transfer,
    Txn,
)
from hearsay.histories.formats.codecs.banks import BankCodec
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
    Phases,
    Repeat,
    once,
)
from hearsay.workloads.generators.combinators import Cautious, UntilOk
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE

STORE: Final = "bank"
_AMOUNT_MAX: Final = 1 << 16
"""An amount is made from 16 bits of a random number."""


class Funds(Enum):
    """The balances of the accounts at the start."""

    BORROWED = "borrowed"
    """All accounts start at 0, or as ``--initial`` says, and may go negative."""

    GIVEN = "given"
    """Initial balances come from the first read that covers all accounts; none may go negative."""


class Bank(Workload):
    """The bank workload."""

    name = "bank"
    answers = {Transfer: None, Txn: {Read: VALUE}}
    codec = BankCodec()
    acknowledged_min, concurrency_min = 50, 2

    accounts: int = option(8, "number of accounts", least=2)
    amount_max: int = option(
        10, "largest amount of a transfer; the smallest is 1", least=1, most=_AMOUNT_MAX
    )
    snapshots_percent: int = option(
        50, "percentage of calls that read all accounts; the rest are transfers", most=100
    )
    funds: Funds = option(
        Funds.BORROWED,
        "borrowed: balances start at 0 and may go negative; given: the first read shows the initial"
        " balances, and none may go negative",
    )

    @property
    def checkers(self) -> Sequence[Checker]:
        is_borrowed = self.funds is Funds.BORROWED
        return (BankChecker(total=0, allow_negative=True) if is_borrowed else BankChecker(),)

    def generator(self, rng: random.Random) -> Generator:
        return Phases((*self._create_accounts(), Cautious(Transfers(self, rng_state_from(rng)))))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        # Snapshots begin once all accounts exist.  Creating them again would hide their loss.
        creations = () if _snapshot(self) in calls else self._create_accounts()
        return Phases((*creations, read_all([_snapshot(self)])))

    def _create_accounts(self) -> Iterable[Generator]:
        """Yield generators that each transfer the amount 0, so that all accounts exist."""
        first, *others = _accounts(self)
        for account in others:
            yield UntilOk(Repeat(once(Transfer(STORE, first, account, 0))))


@dataclass(frozen=True, slots=True)
class Transfers:
    """Generates transfers, and transactions that read all accounts, without end."""

    workload: Bank
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self
        number, rng_state = next_random(self.rng_state)
        call: Call = _snapshot(self.workload)
        if (number >> 32) % 100 >= self.workload.snapshots_percent:
            # Each choice uses other bits of the random number. The target is never the source.
            accounts = _accounts(self.workload)
            source = number % len(accounts)
            target = (source + 1 + (number >> 16) % (len(accounts) - 1)) % len(accounts)
            amount = 1 + (number >> 48) % self.workload.amount_max
            call = Transfer(STORE, accounts[source], accounts[target], amount)
        return Invoke(context.free[0], call), Transfers(self.workload, rng_state)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def _accounts(options: Bank) -> tuple[str, ...]:
    return tuple(f"a{number}" for number in range(options.accounts))


def _snapshot(options: Bank) -> Txn:
    return Txn(STORE, tuple(map(Read, _accounts(options))))


WORKLOAD: Final = Bank()
