"""The services give the same guarantees as Maelstrom's, and no stronger ones."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from hearsay.systems.maelstrom.services import all_services

Ask = Callable[..., dict[str, Any]]
SEEDS = range(20)


def service(name: str, seed: int = 0) -> Ask:
    """Create the service ``name``, and return a function that sends it a client's request."""
    answer = all_services(random.Random(seed))[name]
    return lambda client, kind, **fields: answer(client, {"type": kind, "key": "x", **fields})


@pytest.mark.parametrize("name", ["lin-kv", "seq-kv", "lww-kv"])
def test_a_store_names_the_reason_for_which_it_refuses(name: str) -> None:
    ask = service(name)
    assert ask("n0", "read")["code"] == 20
    assert ask("n0", "cas", **{"from": 1, "to": 2})["code"] == 20
    assert ask("n0", "launch")["code"] == 10
    assert ask("n0", "cas", **{"from": 1, "to": 2}, create_if_not_exists=True)["type"] == "cas_ok"


def test_lin_kv_shows_every_write_at_once() -> None:
    ask = service("lin-kv")
    for value in range(20):
        ask("n0", "write", value=value)
        assert ask("n1", "read") == {"type": "read_ok", "value": value}
    assert ask("n1", "cas", **{"from": 0, "to": 1})["code"] == 22
    assert ask("n1", "cas", **{"from": 19, "to": 1}) == {"type": "cas_ok"}
    assert ask("n0", "read")["value"] == 1


def test_seq_kv_may_show_the_past_but_takes_no_client_back() -> None:
    is_behind = False
    for seed in SEEDS:
        ask = service("seq-kv", seed)
        last = -1
        for value in range(50):
            ask("n0", "write", value=value)
            assert ask("n0", "read")["value"] == value, "a client sees its own writes"
            seen = ask("n1", "read").get("value", -1)
            assert seen >= last
            is_behind |= seen < value
            last = seen
    assert is_behind


def test_lww_kv_forgets_for_a_while_but_its_replicas_agree_in_the_end() -> None:
    answers = set()
    for seed in SEEDS:
        ask = service("lww-kv", seed)
        ask("n0", "write", value=1)
        answers.add(ask("n0", "read").get("value"))
        for _ in range(200):
            ask("n0", "read")
        assert {ask("n0", "read").get("value") for _ in range(20)} == {1}
    assert answers == {None, 1}


def test_lin_tso_never_repeats_a_number() -> None:
    ask = service("lin-tso")
    timestamps = [ask(f"n{turn % 3}", "ts")["ts"] for turn in range(10)]
    assert timestamps == sorted(set(timestamps))
