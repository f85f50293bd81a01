"""Transfers between accounts, and reads of all balances at once (Jepsen's bank).

A transfer is one request with two increments.  A snapshot is one transaction that reads every
account.  Transfers only move money, so the sum of all accounts must be the same in every snapshot.

Finds: snapshots in which money has appeared or vanished, because they saw a transfer half done,
mixed balances from two moments, or because one increment of a transfer was lost.
Misses: stale snapshots, whose sum is right, too; and whole transfers that are lost or made twice.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.histories.call import Call, Read, Transfer, Txn
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.banks import Banks
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Generator,
    Invoke,
    Phases,
    Repeat,
    Step,
    once,
)
from hearsay.workloads.generators.combinators import UntilOk
from hearsay.workloads.generators.draws import Draws, draw, draws_from
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.options import option

STORE = "bank"


class Funds(Enum):
    """The balances of the accounts at the start."""

    BORROWED = "borrowed"
    """All accounts start at 0, or as ``--initial`` says, and may go negative."""

    GIVEN = "given"
    """Initial balances come from the first read that covers all accounts; none may go negative."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BankOptions:
    """The options of the bank workload."""

    accounts: int = option(8, "number of accounts", least=2)
    amount_max: int = option(10, "largest amount of a transfer; the smallest is 1", least=1)
    snapshots_percent: int = option(
        50, "percentage of calls that read all accounts; the rest are transfers", most=100
    )
    funds: Funds = option(
        Funds.BORROWED,
        "borrowed: balances start at 0 and may go negative; given: the first read shows the initial"
        " balances, and none may go negative",
    )


@dataclass(frozen=True, slots=True)
class Bank:
    """The bank workload."""

    options: BankOptions = BankOptions()
    name: str = "bank"
    codec: Codec = Banks()

    def generator(self, rng: random.Random) -> Generator:
        return Phases((*self._opening(), Transfers(self.options, draws_from(rng))))

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        del calls
        return Phases((*self._opening(), read_all([_snapshot(self.options)])))

    def _opening(self) -> Iterable[Generator]:
        """Yield generators that each transfer the amount 0, so that all accounts exist."""
        first, *others = _accounts(self.options)
        for account in others:
            yield UntilOk(Repeat(once(Transfer(STORE, first, account, 0))))

    def checkers(self) -> tuple[Checker, ...]:
        is_borrowed = self.options.funds is Funds.BORROWED
        return (
            BankChecker(total=0, may_owe=True) if is_borrowed else BankChecker(),
            VacuityChecker(acknowledged_min=50, concurrency_min=2),
        )


@dataclass(frozen=True, slots=True)
class Transfers:
    """Generates an endless mix of transfers and of transactions that read all accounts."""

    options: BankOptions
    draws: Draws

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not context.free:
            return PENDING, self
        number, draws = draw(self.draws)
        call: Call = _snapshot(self.options)
        if (number >> 32) % 100 >= self.options.snapshots_percent:
            accounts = _accounts(self.options)
            source = number % len(accounts)
            target = (source + 1 + (number >> 16) % (len(accounts) - 1)) % len(accounts)
            amount = 1 + (number >> 48) % self.options.amount_max
            call = Transfer(STORE, accounts[source], accounts[target], amount)
        return Invoke(context.free[0], call), Transfers(self.options, draws)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def _accounts(options: BankOptions) -> tuple[str, ...]:
    return tuple(f"a{number}" for number in range(options.accounts))


def _snapshot(options: BankOptions) -> Txn:
    return Txn(STORE, tuple(map(Read, _accounts(options))))


WORKLOAD: Final = Bank()
