"""The services give the same guarantees as Maelstrom's, and no stronger ones."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from hearsay.nemesis.links.maelstrom.services import all_services

SendRequest = Callable[..., dict[str, Any]]
SEEDS = range(20)


def service(name: str, seed: int = 0) -> SendRequest:
    """Create the service ``name``, and return a function that sends it a client's request."""
    answer = all_services(random.Random(seed))[name]
    return lambda client, kind, **fields: answer(client, {"type": kind, "key": "x", **fields})


@pytest.mark.parametrize("name", ["lin-kv", "seq-kv", "lww-kv"])
def test_a_store_names_the_reason_for_which_it_refuses(name: str) -> None:
    request = service(name)
    assert request("n0", "read")["code"] == 20
    assert request("n0", "cas", **{"from": 1, "to": 2})["code"] == 20
    assert request("n0", "launch")["code"] == 10
    assert (
        request("n0", "cas", **{"from": 1, "to": 2}, create_if_not_exists=True)["type"] == "cas_ok"
    )


def test_a_store_takes_a_missing_field_for_null() -> None:
    request = service("lin-kv")
    assert request("n0", "write") == {"type": "write_ok"}
    assert request("n0", "read") == {"type": "read_ok", "value": None}
    assert request("n0", "cas", to=1) == {"type": "cas_ok"}
    assert request("n0", "cas", to=2, create_if_not_exists=True)["code"] == 22


def test_lin_kv_shows_every_write_at_once() -> None:
    request = service("lin-kv")
    for value in range(20):
        request("n0", "write", value=value)
        assert request("n1", "read") == {"type": "read_ok", "value": value}
    assert request("n1", "cas", **{"from": 0, "to": 1})["code"] == 22
    assert request("n1", "cas", **{"from": 19, "to": 1}) == {"type": "cas_ok"}
    assert request("n0", "read")["value"] == 1


def test_seq_kv_may_show_the_past_but_takes_no_client_back() -> None:
    is_behind = False
    for seed in SEEDS:
        request = service("seq-kv", seed)
        last = -1
        for value in range(50):
            request("n0", "write", value=value)
            assert request("n0", "read")["value"] == value, "a client sees its own writes"
            seen = request("n1", "read").get("value", -1)
            assert seen >= last
            is_behind |= seen < value
            last = seen
    assert is_behind


def test_seq_kv_shows_the_present_only_after_a_change() -> None:
    request = service("seq-kv")
    request("n1", "write", key="sync", value=0)
    request("n0", "write", value=1)
    assert request("n1", "read")["code"] == 20
    request("n1", "write", key="sync", value=0)
    assert request("n1", "read")["code"] == 20, "a write that changes nothing can lie in the past"
    request("n1", "write", key="sync", value=1)
    assert request("n1", "read")["value"] == 1


def test_seq_kv_applies_a_change_to_the_latest_state() -> None:
    request = service("seq-kv")
    request("n1", "write", value=1)
    request("n0", "write", value=2)
    assert request("n1", "cas", **{"from": 1, "to": 1}) == {"type": "cas_ok"}
    assert request("n1", "cas", **{"from": 1, "to": 3})["code"] == 22
    assert request("n1", "read")["value"] == 2


def test_seq_kv_lets_a_poller_catch_up_even_while_others_write() -> None:
    request = service("seq-kv")
    request("n0", "write", value=1)
    seen = []
    for turn in range(5):
        request("n0", "write", key="other", value=turn)
        seen.append(request("n1", "read").get("value"))
    assert seen == [None, None, None, 1, 1]


def test_seq_kv_shows_one_state_of_all_keys() -> None:
    request, rng = service("seq-kv"), random.Random(1)
    for value in range(300):
        request("n0", "write", key="first", value=value)
        request("n0", "write", key="second", value=value)
        if rng.random() < 0.1:
            second = request("n1", "read", key="second").get("value", -1)
            assert request("n1", "read", key="first").get("value", -1) >= second


def test_lww_kv_lets_two_clients_win_one_compare_and_set() -> None:
    def winners(name: str, seed: int) -> int:
        request, swap = service(name, seed), {"from": 0, "to": 1, "create_if_not_exists": True}
        return sum(request(client, "cas", **swap)["type"] == "cas_ok" for client in ("n0", "n1"))

    assert {winners("lww-kv", seed) for seed in SEEDS} == {1, 2}
    assert {winners("seq-kv", seed) for seed in SEEDS} == {1}


def test_lww_kv_forgets_for_a_while_but_its_replicas_agree_in_the_end() -> None:
    answers = set()
    for seed in SEEDS:
        request = service("lww-kv", seed)
        request("n0", "write", value=1)
        answers.add(request("n0", "read").get("value"))
        for _ in range(200):
            request("n0", "read")
        assert {request("n0", "read").get("value") for _ in range(20)} == {1}
    assert answers == {None, 1}


def test_lin_tso_never_repeats_a_number() -> None:
    request = service("lin-tso")
    timestamps = [request(f"n{turn % 3}", "ts")["ts"] for turn in range(10)]
    assert timestamps == sorted(set(timestamps))


@pytest.mark.parametrize("name", ["lin-kv", "seq-kv"])
def test_a_store_tells_true_from_1(name: str) -> None:
    request = service(name)
    request("n0", "write", value=1)
    assert request("n0", "cas", **{"from": True, "to": 2})["code"] == 22
    request("n0", "write", value=True)
    assert request("n0", "read")["value"] is True
