"""The form of bank tests: transfers between accounts, and snapshots of all balances."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from hearsay.histories.call import Call, Ok, Read, Transfer, Txn
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.forms.base import NIL, Objects, in_words, integer, scalar


@dataclass(frozen=True, slots=True)
class Banks(Objects):
    """The form of banks: ``:transfer {:from 0 :to 1 :amount 5}`` and ``:read`` of ``{0 10, 1 20}``.

    Each read becomes a transaction over all accounts that appear in any successful read or transfer
    of the file. An account that is missing from the read's answer counts as nil.

    Attributes:
        accounts: The accounts of each bank, in the order of the file.
    """

    accounts: Mapping[str, Mapping[str, None]] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(frozenset({"transfer", "txn"}), steps=frozenset({"read"}))
    only_key: ClassVar = ""

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        form = super(Banks, self).suited_to(entries, nil_is_absent=nil_is_absent)
        accounts: dict[str, dict[str, None]] = {}
        for entry in entries:
            if entry.type != "ok":
                continue
            match form.split(entry):
                case bank, {"from": source, "to": target} if entry.f == "transfer":
                    named = [source, target]
                case bank, dict() as balances:
                    named = list(balances)
                case _:
                    continue
            accounts.setdefault(bank, {}).update(dict.fromkeys(map(in_words, named)))
        return replace(form, accounts=accounts)

    def exchange(self, call: Call, asked: Data, answered: HistoryEntry | None) -> Reading:
        if isinstance(call, Transfer) or answered is None or answered.type != "ok":
            return super(Banks, self).exchange(call, asked, answered)
        match self.split(answered)[1]:
            case None:
                return NIL
            case dict() as balances:
                told = {in_words(account): scalar(value) for account, value in balances.items()}
                accounts = self.accounts.get(call.key, told)
                return Exchange(
                    Txn(call.key, tuple(map(Read, accounts))), Ok(tuple(map(told.get, accounts)))
                )
            case _:
                return LeftOut("reads whose answer is not a map of balances")

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f, value:
            case "read" | "get", _:
                return Txn(key, ())
            case "transfer", {"from": source, "to": target, "amount": amount}:
                return Transfer(key, in_words(source), in_words(target), integer(amount, asked))
            case "transfer", _:
                raise Unreadable("a transfer needs a map with :from, :to and :amount", asked)
            case _:
                raise self.unknown(asked)
