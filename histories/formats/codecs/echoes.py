"""The codec of echo tests, whose calls are answered with their own argument."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import ClassVar

from hearsay.histories.calls.call import Call, Read, Txn, Write
from hearsay.histories.formats.codec import Decoded, Vocabulary
from hearsay.histories.formats.codecs.base import (
    ObjectCodec,
    decoded_ok,
    report_unused_fields,
    to_scalar,
)
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.histories.formats.entry import Data, HistoryEntry


class EchoCodec(ObjectCodec):
    """The codec of echo tests: the call ``:echo "a"`` must return ``"a"`` or ``{:echo "a"}``.

    An echo is read as a transaction that writes its value and reads it back.  A file may also
    record that transaction directly, as ``:txn``.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"txn"}), steps=frozenset({"read", "write"}))
    default_key: ClassVar = "echo"
    completion_fills_args: ClassVar = False

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        if invocation.f == "txn":
            return replace(REGISTER_TXNS, keys=self.keys).read(invocation, completion)
        return super().read(invocation, completion)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        if invocation.f != "echo":
            raise self.unknown_function(invocation)
        return Txn(key, (Write(key, to_scalar(value)), Read(key)))

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if isinstance(output, dict) and "echo" in output and output != argument:
            extra = report_unused_fields(output, "echo", "type", "msg_id", "in_reply_to")
            return *decoded_ok(call, to_scalar(output["echo"])), *extra
        return decoded_ok(call, to_scalar(output))
