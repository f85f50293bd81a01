"""Check that each message that a node sends is decoded as it was meant.

Some fields matter only in rare states, such as a rollback that meets a compaction.  So a field that
the codec loses would go unnoticed, although thousands of messages lack it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from typing import Any

from msgspec import Struct

from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.core.types import InvariantViolation
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage


class VerifiedCodec(Codec):
    """A codec that decodes again whatever it has encoded."""

    def encode(self, message: Message) -> WireMessage:
        """Convert a message for the wire.

        Raises:
            CodecError: It cannot be encoded, or not be decoded again.
            InvariantViolation: Its target would get another message.
        """
        encoded = super().encode(message)
        if (decoded := self.decode(encoded)) != message:
            raise InvariantViolation(f"the codec changes {_changed_field(message, decoded)}")
        return encoded


def _changed_field(sent: Any, decoded: Any, name: str = "the message") -> str:
    """Name the innermost field in which two unequal values differ; ``name`` is their own."""
    if type(sent) is type(decoded):
        for inner, before, after in _parts(sent, decoded, name):
            if before != after:
                return _changed_field(before, after, inner)
    return name


def _parts(sent: Any, decoded: Any, name: str) -> Iterator[tuple[str, Any, Any]]:
    fields: tuple[str, ...] = ()
    if isinstance(sent, Struct):
        fields = sent.__struct_fields__
    elif dataclasses.is_dataclass(sent):
        fields = tuple(field.name for field in dataclasses.fields(sent) if field.compare)
    elif isinstance(sent, tuple) and len(sent) == len(decoded):
        yield from ((name, *pair) for pair in zip(sent, decoded, strict=True))
    for field in fields:
        inner = f"the field '{field}' of {type(sent).__name__}"
        yield inner, getattr(sent, field), getattr(decoded, field)
