"""The services that Maelstrom offers to nodes: key-value stores of three kinds, and a clock.

Each behaves as badly as its guarantee allows, to catch nodes that assume a stronger guarantee.
"""

from __future__ import annotations

import json
import random
from collections import deque
from collections.abc import Callable, Mapping, MutableMapping
from itertools import count
from typing import Any, Final, TypeAlias

Body: TypeAlias = Mapping[str, Any]
Service: TypeAlias = Callable[[str, Body], dict[str, Any]]
"""Takes the name of a client and the body of its request; returns the body of the answer."""

NOT_SUPPORTED: Final = 10
MALFORMED: Final = 12
NO_SUCH_KEY: Final = 20
NOT_AS_EXPECTED: Final = 22

REPLICAS: Final = 5
"""The number of replicas of ``lww-kv``."""
CLOCKS_APART: Final = 5
"""The largest clock skew between replicas of ``lww-kv``, in ticks; a clock ticks once per write."""
STATES_MAX: Final = 32
"""The number of recent versions that ``seq-kv`` keeps for stale reads."""


def execute(values: MutableMapping[str, Any], body: Body) -> dict[str, Any]:
    """Execute one request on ``values``, and return the body of the answer."""
    kind, key = body["type"], key_of(body)
    is_new = key not in values
    match kind:
        case "read" if not is_new:
            return {"type": "read_ok", "value": values[key]}
        case "write":
            values[key] = body["value"]
        case "cas" if is_new and body.get("create_if_not_exists"):
            values[key] = body["to"]
        case "cas" if not is_new and values[key] != body["from"]:
            return error(NOT_AS_EXPECTED, f"expected {body['from']!r}, found {values[key]!r}")
        case "cas" if not is_new:
            values[key] = body["to"]
        case "read" | "cas":
            return error(NO_SUCH_KEY, f"there is no key {key}")
        case _:
            return error(NOT_SUPPORTED, f"unsupported request type {kind!r}")
    return {"type": f"{kind}_ok"}


def key_of(body: Body) -> str:
    """Return the request's key as canonical JSON text, since a key may be any JSON value."""
    return json.dumps(body.get("key"), sort_keys=True)


def error(code: int, text: str) -> dict[str, Any]:
    return {"type": "error", "code": code, "text": text}


class LinearizableStore:
    """The service ``lin-kv``: every request sees all earlier ones."""

    def __init__(self) -> None:
        self._values: dict[str, Any] = {}

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client
        return execute(self._values, body)


class SequentialStore:
    """The service ``seq-kv``: reads may see the past, but no client goes back in time.

    A write applies to the latest state, and its client never sees an older state afterwards.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._states: deque[dict[str, Any]] = deque([{}], maxlen=STATES_MAX)
        self._latest = 0
        self._seen: dict[str, int] = {}

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        if body["type"] != "read":
            self._states.append(dict(self._states[-1]))
            self._latest += 1
            self._seen[client] = self._latest
            return execute(self._states[-1], body)
        behind_max = min(self._latest - self._seen.get(client, 0), len(self._states) - 1)
        behind = self._rng.randint(0, behind_max)
        self._seen[client] = self._latest - behind
        return execute(self._states[-1 - behind], body)


class LastWriteWins:
    """The service ``lww-kv``: independent replicas that keep the write with the latest time.

    A random replica answers each request. Then a random replica sends its values to another.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._now = count(1)
        self._replicas: list[dict[str, tuple[int, Any]]] = [{} for _ in range(REPLICAS)]

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client
        replica, source, target = self._rng.choices(self._replicas, k=3)
        key = key_of(body)
        values = {key: replica[key][1]} if key in replica else {}
        answer = execute(values, body)
        if answer["type"] in {"write_ok", "cas_ok"}:
            stamp = next(self._now) + self._rng.randint(0, CLOCKS_APART)
            _keep_latest(replica, {key: (stamp, values[key])})
        _keep_latest(target, source)
        return answer


def _keep_latest(held: dict[str, tuple[int, Any]], heard: Mapping[str, tuple[int, Any]]) -> None:
    for key, (stamp, value) in heard.items():
        if key not in held or stamp > held[key][0]:
            held[key] = stamp, value


class TimestampOracle:
    """The service ``lin-tso``: each answer is a larger number than all before."""

    def __init__(self) -> None:
        self._numbers = count()

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client, body
        return {"type": "ts_ok", "ts": next(self._numbers)}


def all_services(rng: random.Random) -> dict[str, Service]:
    """Return new services, by their names."""
    return {
        "lin-kv": LinearizableStore().answer,
        "seq-kv": SequentialStore(rng).answer,
        "lww-kv": LastWriteWins(rng).answer,
        "lin-tso": TimestampOracle().answer,
    }
