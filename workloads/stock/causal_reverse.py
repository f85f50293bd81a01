"""Registers written once each, in order, and read many at a time (Jepsen's causal-reverse).

A read that sees a write W must also see every write that was acknowledged before W was sent. This
is the order of real time, which serializability alone does not promise.

Finds: transactions that are serializable but not strictly so: writes that take effect in a
different order than clients were told, for example because clocks decide the order.
Misses: the order of two writes made at the same time, which nobody knows (see long-fork), and
whatever happens to a register after its only write.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.write_order import CausalReverseChecker
from hearsay.histories.formats.codecs.orders import PresenceCodec
from hearsay.workloads.stock.long_fork import LongFork


class CausalReverse(LongFork):
    """The calls of long-fork, checked by real time."""

    name = "causal-reverse"
    checkers = (CausalReverseChecker(),)
    codec = PresenceCodec()


WORKLOAD: Final = CausalReverse()
