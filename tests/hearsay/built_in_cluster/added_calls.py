"""Calls that a user has added to the built-in cluster, and a workload of them."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from typing import Any

import pytest

from hearsay import Call, Model, Workload
from hearsay.built_in_cluster.adapter import requests
from hearsay.system_under_test.gossip_raft.core import types as core
from hearsay.system_under_test.gossip_raft.core.client_session import Execute, Request
from hearsay.system_under_test.gossip_raft.core.messages import Consistency, ReadKeys

LABELS = {"set": frozenset({1, 2}), 3: b"\0", "numbers": (1.0, True)}
"""A value that JSON cannot hold as it is."""


@dataclass(frozen=True)
class SwapPairs(Call):
    """Becomes several commands, and has nested fields but no key."""

    pairs: tuple[tuple[str, int], ...]
    labels: dict[Any, Any]
    read_only = False


@dataclass(frozen=True)
class GetPair(Call):
    read_only = True


@dataclass(frozen=True)
class GetPairThroughLog(Call):
    read_only = True


class Pair(Model[Any]):
    initial = (None, None)

    def apply(self, held: Any, call: Any) -> tuple[Any, Any]:
        return (held if call.read_only else tuple(value for _, value in call.pairs)), held


class Pairs(Workload):
    model = Pair()

    def calls(self, rng: random.Random) -> Iterator[Call]:
        for value in count(1):
            yield rng.choice((GetPair(), SwapPairs((("a", value), ("b", -value)), LABELS)))


def add_calls(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the cluster these calls, as an edit of ``requests.py`` does."""
    stock_request = requests._request

    def request(call: Any, consistency: Consistency) -> Request:
        # A run loads its own copy of this file, which has other classes of the same names.
        match type(call).__name__:
            case "SwapPairs":
                swaps = ((core.Get(key), core.Put(key, value)) for key, value in call.pairs)
                return Execute(tuple(map(core.Txn, swaps)))
            case "GetPair":
                return ReadKeys(("a", "b"), consistency)
            case "GetPairThroughLog":
                return Execute((core.Txn((core.Get("a"), core.Get("b"))),))
            case _:
                return stock_request(call, consistency)

    monkeypatch.setattr(requests, "_request", request)
