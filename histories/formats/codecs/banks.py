"""The codec of bank tests: transfers between accounts, and snapshots of all balances."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from hearsay.histories.calls.call import Call, Read, Transfer, Txn
from hearsay.histories.formats.codec import CodecError, Decoded, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import (
    NIL_READ,
    ObjectCodec,
    decoded_ok,
    report_unused_fields,
    require_int,
    to_scalar,
    to_text,
)
from hearsay.histories.formats.entry import Data, EdnSet, HistoryEntry


@dataclass(frozen=True, slots=True)
class BankCodec(ObjectCodec):
    """The codec of banks: ``:transfer {:from 0 :to 1 :amount 5}``, ``:read`` of ``{0 10, 1 20}``.

    Each read becomes a transaction over all accounts that appear in any successful read or transfer
    of the file. An account that is missing from the read's answer counts as nil, so a read of nil
    saw no balance at all. The answer may also be a vector: ``[10 20]``, or ``[[0 10] [1 20]]``.

    Attributes:
        accounts: The accounts of each bank, in the order of the file.
    """

    accounts: Mapping[str, Mapping[str, None]] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(frozenset({"transfer", "txn"}), steps=frozenset({"read"}))
    default_key: ClassVar = ""

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        codec = super(BankCodec, self).adapt_to(entries)
        accounts: dict[str, dict[str, None]] = {}
        for entry in entries:
            if entry.type != "ok":
                continue
            match codec.split_key(entry):
                case bank, {"from": source, "to": target} if entry.f == "transfer":
                    named = [source, target]
                case bank, output if entry.f != "transfer":
                    named = [account for account, _ in _balances(output) or ()]
                case _:
                    continue
            accounts.setdefault(bank, {}).update(dict.fromkeys(map(to_text, named)))
        return replace(codec, accounts=accounts)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if isinstance(call, Transfer):
            yield from super(BankCodec, self).decode_answer(call, argument, output, entry)
            yield from report_unused_fields(argument, "from", "to", "amount")
            return
        balances = _balances(output)
        if balances is None:
            yield LeftOut("reads whose answer is not a map or a vector of balances")
            return

        # An account that the answer has twice is read twice, for the checker to report.
        seen = [(to_text(account), to_scalar(balance)) for account, balance in balances]
        named = {account for account, _ in seen}
        all_accounts = self.accounts.get(call.key, ())
        seen += [(account, None) for account in all_accounts if account not in named]
        if seen:
            snapshot = Txn(call.key, tuple(Read(account) for account, _ in seen))
            yield from decoded_ok(snapshot, *(balance for _, balance in seen))
        else:
            yield NIL_READ

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f, value:
            case "read" | "get", _:
                return Txn(key, ())
            case "transfer", {"from": source, "to": target, "amount": amount}:
                return Transfer(
                    key, to_text(source), to_text(target), require_int(amount, invocation)
                )
            case "transfer", _:
                raise CodecError("a transfer needs a map with :from, :to and :amount", invocation)
            case _:
                raise self.unknown_function(invocation)


def _balances(output: Data) -> list[tuple[Data, Data]] | None:
    """Return the (account, balance) pairs in the answer of a read; ``None`` for another shape."""
    match output:
        case None:
            return []
        case dict():
            return list(output.items())
        case list():
            pairs = [(pair[0], pair[1]) for pair in output if type(pair) is list and len(pair) == 2]
            if len(pairs) == len(output):
                return pairs
            if isinstance(output, EdnSet) or any(isinstance(item, list | dict) for item in output):
                return None
            return list(enumerate(output))  # In [10 20], the accounts are the indexes.
        case _:
            return None
