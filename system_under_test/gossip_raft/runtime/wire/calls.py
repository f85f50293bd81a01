"""An incoming gRPC call, whether it came as a separate RPC or over an ExchangeRPC stream."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias

import grpc
from google.protobuf.message import DecodeError

from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError

Respond: TypeAlias = Callable[[grpc.StatusCode, str, bytes], None]
"""Called once when a call ends, with its status code, details, and the reply if the code is OK."""


class Call:
    """An incoming call that has yet to be answered.

    The first ``answer``, ``refuse`` or ``give_up`` ends it; later ones do nothing.
    """

    __slots__ = ("_respond", "is_over", "when_over")

    def __init__(self, respond: Respond) -> None:
        self._respond = respond
        self.is_over = False
        self.when_over: Callable[[], None] = _nothing

    def answer(self, reply: Any) -> None:
        if self._end():
            self._respond(grpc.StatusCode.OK, "", reply.SerializeToString())

    def refuse(self, code: grpc.StatusCode, details: str) -> None:
        if self._end():
            self._respond(code, details, b"")

    def give_up(self) -> None:
        """End the call as CANCELLED, because its caller has gone or its deadline has passed."""
        self.refuse(grpc.StatusCode.CANCELLED, "the caller no longer waits for an answer")

    def _end(self) -> bool:
        if self.is_over:
            return False
        self.is_over = True
        self.when_over()
        return True


def parse_request(kind: type[Any], data: bytes) -> Any:
    """Parse ``data`` as a message of class ``kind``.

    Raises:
        CodecError: ``data`` does not parse, or has unknown fields, which may not be safe to ignore.
    """
    name = kind.DESCRIPTOR.name
    try:
        message = kind.FromString(data)
    except DecodeError as error:
        raise CodecError(f"cannot parse the data as {name}") from error
    message.DiscardUnknownFields()
    if message.ByteSize() < len(data):
        raise CodecError(f"{name} has unknown fields")
    return message


def _nothing() -> None:
    pass
