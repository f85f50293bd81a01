"""The services that Maelstrom offers to nodes: key-value stores of three kinds, and a clock.

Each behaves as badly as its guarantee allows, to catch nodes that assume a stronger guarantee.
"""

from __future__ import annotations

import json
import random
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping, MutableMapping
from itertools import count
from typing import Any, Final, NamedTuple, TypeAlias

Body: TypeAlias = Mapping[str, Any]
Service: TypeAlias = Callable[[str, Body], dict[str, Any]]
"""Takes the name of a client and the body of its request; returns the body of the answer."""

NOT_SUPPORTED: Final = 10
MALFORMED_REQUEST: Final = 12
KEY_DOES_NOT_EXIST: Final = 20
PRECONDITION_FAILED: Final = 22

# The numbers below are guesses.
REPLICAS: Final = 5
"""The number of replicas of ``lww-kv``."""
SKEW_MAX_TICKS: Final = 5
"""The largest clock skew between replicas of ``lww-kv``, in ticks; a clock ticks once per write."""
VERSIONS_MAX: Final = 32
"""The number of a key's recent values that ``seq-kv`` keeps for stale answers."""
STALE_ANSWERS_MAX: Final = 3
"""After this many stale answers about a key, a client catches up to the time of the first."""


def execute(values: MutableMapping[str, Any], body: Body) -> dict[str, Any]:
    """Execute one request on ``values``, and return the body of the answer."""
    kind = body["type"]
    key = key_of(body)
    # As in Maelstrom, a missing field is null.  For example, JavaScript leaves out a "from" that is
    # undefined, and such a node expects the error 22 if the key exists.
    value, expected, replacement = body.get("value"), body.get("from"), body.get("to")
    is_new = key not in values
    match kind:
        case "read" if not is_new:
            return {"type": "read_ok", "value": values[key]}
        case "write":
            values[key] = value
        case "cas" if is_new and body.get("create_if_not_exists"):
            values[key] = replacement
        case "cas" if not is_new and _differ(values[key], expected):
            return error_body(PRECONDITION_FAILED, f"expected {expected!r}, found {values[key]!r}")
        case "cas" if not is_new:
            values[key] = replacement
        case "read" | "cas":
            return error_body(KEY_DOES_NOT_EXIST, f"there is no key {key}")
        case _:
            return error_body(NOT_SUPPORTED, f"unsupported request type {kind!r}")
    return {"type": f"{kind}_ok"}


def key_of(body: Body) -> str:
    """Return the request's key as canonical JSON text, since a key may be any JSON value."""
    return json.dumps(body.get("key"), sort_keys=True)


def _differ(left: object, right: object) -> bool:
    """Compare two JSON values as text, because to Python ``true`` equals 1."""
    return json.dumps(left, sort_keys=True) != json.dumps(right, sort_keys=True)


def error_body(code: int, text: str) -> dict[str, Any]:
    return {"type": "error", "code": code, "text": text}


class LinearizableStore:
    """The service ``lin-kv``: every request sees all earlier ones."""

    def __init__(self) -> None:
        self._values: dict[str, Any] = {}

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client
        return execute(self._values, body)


class _Version(NamedTuple):
    """One key from the time ``at`` on, as ``execute`` needs it: {key: value}, or {} if absent."""

    at: int
    values: dict[str, Any]


class SequentialStore:
    """The service ``seq-kv``: a client stays in the past until it changes something.

    A request that changes nothing in the state that its client last saw is answered from there: a
    read, a failing compare-and-set, a write of the same value.  Any other applies to the latest
    state.  A client that keeps asking for a key catches up, too, so that polling works.

    For example, c1 writes x = 1 and c2 then writes x = 2. The next three reads of c1 still return 1
    (``STALE_ANSWERS_MAX``), and the fourth returns 2.
    """

    def __init__(self) -> None:
        self._versions: defaultdict[str, deque[_Version]] = defaultdict(
            lambda: deque([_Version(0, {})], maxlen=VERSIONS_MAX)
        )
        """For each key, its latest versions, the oldest first."""
        self._now = 0
        self._seen: Counter[str] = Counter()
        """For each client, the time of the state that it last saw."""
        self._stale_streaks: dict[tuple[str, str], tuple[int, int]] = {}
        """For a client and a key: the time of the first stale answer, and how many there were."""

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        key = key_of(body)
        versions = self._versions[key]
        # Find the time of the state that the client sees.  Without a streak, the count is 0.
        stale_since, stale_count = self._stale_streaks.pop((client, key), (0, 0))
        seen = max(self._seen[client], versions[0].at)  # Older versions are forgotten.
        if stale_count == STALE_ANSWERS_MAX:
            seen = max(seen, stale_since)

        # Try the request on the state that the client last saw.
        past = next(values for at, values in reversed(versions) if at <= seen)
        values = dict(past)
        answer = execute(values, body)

        latest_at, latest = versions[-1]
        if _differ(values, past):  # It is a write, so it must be done again on the latest state.
            values = dict(latest)
            answer = execute(values, body)
            self._now += 1
            seen = self._now
            if _differ(values, latest):
                versions.append(_Version(seen, values))
        elif seen < latest_at:  # The answer is stale.
            # The entry was popped above, so any other answer ends a streak of stale ones.
            if seen < stale_since:  # The client has not caught up since the streak began.
                self._stale_streaks[client, key] = (stale_since, stale_count + 1)
            else:
                self._stale_streaks[client, key] = (self._now, 1)
        self._seen[client] = seen
        return answer


class _TimestampedValue(NamedTuple):
    stamp: float
    value: Any


class LastWriteWins:
    """The service ``lww-kv``: independent replicas that keep the write with the latest time.

    A random replica answers each request. Then a random replica sends its values to another.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._now = count(1)
        self._replicas: list[dict[str, _TimestampedValue]] = [{} for _ in range(REPLICAS)]
        self._divergent_keys: set[str] = set()
        """The keys on which the replicas differ."""

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client
        replica, source, target = self._rng.choices(self._replicas, k=3)
        key = key_of(body)
        values = {key: replica[key].value} if key in replica else {}
        answer = execute(values, body)
        if answer["type"] in {"write_ok", "cas_ok"}:
            # The last term breaks ties, or the replicas might never agree.
            stamp = next(self._now) + self._rng.randint(0, SKEW_MAX_TICKS) + self._rng.random()
            self._keep_latest(replica, key, _TimestampedValue(stamp, values[key]))
        for divergent_key in self._divergent_keys & source.keys():
            self._keep_latest(target, divergent_key, source[divergent_key])
        return answer

    def _keep_latest(
        self, replica: dict[str, _TimestampedValue], key: str, incoming: _TimestampedValue
    ) -> None:
        if key not in replica or incoming.stamp > replica[key].stamp:
            replica[key] = incoming
            self._divergent_keys.add(key)
            if all(other.get(key) is incoming for other in self._replicas):
                self._divergent_keys.remove(key)


class TimestampOracle:
    """The service ``lin-tso``: each answer is a larger number than all before."""

    def __init__(self) -> None:
        self._timestamps = count()

    def answer(self, client: str, body: Body) -> dict[str, Any]:
        del client
        if body["type"] != "ts":
            return error_body(NOT_SUPPORTED, f"unsupported request type {body['type']!r}")
        return {"type": "ts_ok", "ts": next(self._timestamps)}


def all_services(rng: random.Random) -> dict[str, Service]:
    """Return new services, by their names."""
    return {
        "lin-kv": LinearizableStore().answer,
        "seq-kv": SequentialStore().answer,
        "lww-kv": LastWriteWins(rng).answer,
        "lin-tso": TimestampOracle().answer,
    }
