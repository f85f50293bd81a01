"""The codec of echo tests, whose calls are answered with their own argument."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import ClassVar

from hearsay.histories.call import Call, Read, Txn, Write
from hearsay.histories.formats.codec import Reading, Vocabulary
from hearsay.histories.formats.codecs.base import Objects, answered_with, scalar, unused_fields
from hearsay.histories.formats.codecs.transactions import REGISTERS
from hearsay.histories.formats.entry import Data, HistoryEntry


@dataclass(frozen=True, slots=True)
class Echoes(Objects):
    """The codec of echo tests: the call ``:echo "a"`` must return ``"a"`` or ``{:echo "a"}``.

    An echo is read as a transaction that writes its value and reads it back.  A file may also
    record that transaction directly, as ``:txn``.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"txn"}), steps=frozenset({"read", "write"}))
    only_key: ClassVar = "echo"
    is_filled_in: ClassVar = False

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        if asked.f == "txn":
            return replace(REGISTERS, keys=self.keys).read(asked, answered)
        return super(Echoes, self).read(asked, answered)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        if asked.f != "echo":
            raise self.unknown(asked)
        return Txn(key, (Write(key, scalar(value)), Read(key)))

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if isinstance(output, dict) and "echo" in output and output != given:
            extra = unused_fields(output, "echo", "type", "msg_id", "in_reply_to")
            return *answered_with(call, scalar(output["echo"])), *extra
        return answered_with(call, scalar(output))
