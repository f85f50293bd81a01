"""A codec that loses a part of a message is found out by the first message that has it."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import structs

from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Heartbeat,
    Message,
    PulledEntries,
    PullMismatch,
)
from hearsay.system_under_test.gossip_raft.core.types import InvariantViolation, RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage
from hearsay.system_under_test.gossip_raft.runtime.wire.verification import VerifiedCodec
from tests.system_under_test.gossip_raft.records import at, entry
from tests.system_under_test.gossip_raft.runtime.messages import BODIES, messages

MISMATCH = PullMismatch(at(9, 2), (at(9, 2),), at(5, 2))
PULLED = PulledEntries(at(0, 0), (entry(1), entry(2)), at(2, 1), at(2, 1))


@settings(deadline=None)  # Other tests may keep the CPU busy.
@given(messages(st.one_of(*BODIES.values())))
def test_the_correct_codec_passes(message: Message) -> None:
    assert VerifiedCodec("test").encode(message) == Codec("test").encode(message)


@pytest.mark.parametrize(
    ("sent", "decoded", "field"),
    [
        (MISMATCH, PullMismatch(MISMATCH.last, MISMATCH.runs), "'base' of PullMismatch"),
        (MISMATCH, Heartbeat(), "'body' of Message"),
        (PULLED, structs.replace(PULLED, entries=(entry(1),)), "'entries' of PulledEntries"),
        (
            PULLED,
            structs.replace(PULLED, entries=(entry(1), replace(entry(2), term=Term(7)))),
            "'term' of Entry",
        ),
    ],
)
def test_the_innermost_field_that_changed_is_named(sent: Body, decoded: Body, field: str) -> None:
    class Careless(VerifiedCodec):
        def decode(self, message: WireMessage) -> Message:
            return structs.replace(super().decode(message), body=decoded)

    with pytest.raises(InvariantViolation, match=field):
        Careless("test").encode(Message("n0", "n1", RequestId(1), Term(2), (), sent))
