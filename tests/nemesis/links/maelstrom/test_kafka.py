"""The requests of kafka's clients, and what they make of the answers."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay.checker.inconclusive.answers import MalformedAnswer
from hearsay.histories.calls.call import Commit, ListCommitted, Ok, Poll, Send, Txn
from hearsay.options.parsing import parse_options
from hearsay.planning.defaults import with_defaults
from hearsay.system_under_test.databases.maelstrom import Client
from hearsay.system_under_test.interface.maelstrom_client import AnswerBody

SEND = Txn("k0", (Send("k0", 7),))
POLL = Txn("", (Poll("k0", 2), Poll("k1", 0)))
COMMIT = Txn("", (Commit("k0", 3), Commit("k1", 1)))
LIST = Txn("", (ListCommitted("k0"), ListCommitted("k1")))


class Answered(Client):
    """A client without a connection, whose node always answers with the same fields."""

    def __init__(self, fields: dict[str, Any]) -> None:
        self.workload = "kafka"
        self.fields = fields
        self.requests: list[dict[str, object]] = []

    def ask(self, kind: str, **fields: object) -> AnswerBody:
        self.requests.append({"type": kind, **fields})
        return AnswerBody({"type": f"{kind}_ok", **self.fields}, "n0", kind)


def test_each_call_is_one_request_with_maelstroms_fields() -> None:
    client = Answered({"offset": 3, "msgs": {"0": [[2, 9], [3, 7]]}, "offsets": {"1": 1}})
    outcomes = [client.call(call) for call in (SEND, POLL, COMMIT, LIST)]
    assert outcomes == [Ok(3), Ok((2, 9, 3, 7), ()), Ok(), Ok(None, 1)]
    assert client.requests == [
        {"type": "send", "key": "0", "msg": 7},
        {"type": "poll", "offsets": {"0": 2, "1": 0}},
        {"type": "commit_offsets", "offsets": {"0": 3, "1": 1}},
        {"type": "list_committed_offsets", "keys": ["0", "1"]},
    ]


@pytest.mark.parametrize("nothing", [None, {}, {"0": None}])
def test_null_means_nothing(nothing: object) -> None:
    client = Answered({"msgs": nothing, "offsets": nothing})
    assert [client.call(POLL), client.call(LIST)] == [Ok((), ()), Ok(None, None)]


@pytest.mark.parametrize(
    ("call", "field", "value"),
    [
        (SEND, "offset", None),
        (SEND, "offset", "3"),
        (POLL, "msgs", [[2, 9]]),
        (POLL, "msgs", {"0": [2, 9]}),
        (POLL, "msgs", {"0": [[2], [9]]}),
        (LIST, "offsets", [3, 1]),
        (LIST, "offsets", {"0": True}),
    ],
)
def test_malformed_answer_is_named(call: Txn, field: str, value: object) -> None:
    with pytest.raises(MalformedAnswer, match=f"its field '{field}' is wrong"):
        Answered({field: value}).call(call)


@pytest.mark.parametrize(
    ("typed", "offsets", "calls_per_client"),
    [
        ({}, "committed", 25),
        ({"option": ["reconnect_ops=0"]}, "committed", 0),
        ({"options": {"offsets": "local"}}, "local", 25),
        ({"system": "etcd"}, None, None),
    ],
)
def test_only_a_system_that_says_so_gets_commits(
    typed: dict[str, Any], offsets: str | None, calls_per_client: int | None
) -> None:
    given = parse_options(with_defaults({"system": "maelstrom", "workload": "kafka", **typed}))
    options = given.get("workload_options", {})
    assert (options.get("offsets"), options.get("reconnect-ops")) == (offsets, calls_per_client)
