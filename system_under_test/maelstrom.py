"""What a system of Maelstrom's nodes is described with: its client, and its network."""

from __future__ import annotations

import json
import math
import random
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal, NoReturn, TypeAlias, assert_never, get_args

import msgspec

from hearsay.base.spelling import not_one_of
from hearsay.checker.answers import MalformedAnswer
from hearsay.system_under_test.node import Node

ERRORS: Final = {
    0: "timeout",
    1: "node-not-found",
    10: "not-supported",
    11: "temporarily-unavailable",
    12: "malformed-request",
    13: "crash",
    14: "abort",
    20: "key-does-not-exist",
    21: "key-already-exists",
    22: "precondition-failed",
    30: "txn-conflict",
}
"""The names of Maelstrom's errors by their codes.

After error 0, 13 or any unlisted error, the request may still have taken effect.
"""


class MaelstromError(Exception):
    """A node answered with an error; ``code`` is one of ``ERRORS``, or the node's own."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(": ".join(filter(None, (ERRORS.get(code, f"error {code}"), text))))
        self.code: Final = code


class MaelstromClient:
    """A client of one node, which sends one request at a time."""

    def __init__(self, node: Node) -> None:
        """Connect to ``node``, of a system whose ``messages`` are a ``MaelstromNetwork``."""
        self._node = node.name
        self._sent = 0
        self._connection = socket.create_connection((node.host, node.port()))
        self._answers = self._connection.makefile("rb")

    def ask(self, kind: str, **fields: object) -> AnswerBody:
        """Send a request of the type ``kind``, and return the body of the answer.

        ``answer.field("value", int)`` returns a field after checking its type.

        Raises:
            MaelstromError: The node answered with an error.
            MalformedAnswer: The answer has the wrong type; or, later, a field is missing or wrong.
            ConnectionError: The node has ended.
        """
        self._sent += 1
        body = {"type": kind, "msg_id": self._sent, **fields}
        self._connection.sendall(json.dumps(body, separators=(",", ":")).encode() + b"\n")
        for line in self._answers:
            body = json.loads(line)
            if body.get("in_reply_to") == self._sent:
                answer = AnswerBody(body, self._node, kind)
                if answer["type"] == "error":
                    raise MaelstromError(answer["code"], str(answer.get("text") or ""))
                return answer
            if body.get("type") == f"{kind}_ok" and body.get("in_reply_to") not in range(
                self._sent
            ):
                AnswerBody(body, self._node, kind).reject(f"its in_reply_to is not {self._sent}")
        raise ConnectionError("the node has ended")

    def close(self) -> None:
        self._answers.close()
        self._connection.close()


# --------------------------------------------------------------------------------------
# A node's answer to a client, checked against the form that Maelstrom prescribes.

_QUOTE_MAX: Final = 200


class AnswerBody(dict[str, Any]):
    """The body of an answer; reading a field that it lacks raises ``MalformedAnswer``."""

    def __init__(self, body: dict[str, Any], node: str, asked: str) -> None:
        """Take what ``node`` answered to a request of the type ``asked``.

        Raises:
            MalformedAnswer: Its type is neither that of a success, nor "error" with a code.
        """
        super().__init__(body)
        self._place: Final = f"{node} answered {asked!r}"
        if self["type"] == "error":
            self.field("code", int)
        elif self["type"] != f"{asked}_ok":
            self.reject(f"its type is not '{asked}_ok'")

    def __missing__(self, name: str) -> NoReturn:
        self.reject(f"it lacks the field {name!r}")

    def field(self, name: str, kind: Any) -> Any:
        """Return a field that has the type ``kind``; raise ``MalformedAnswer`` for another."""
        try:
            return msgspec.convert(self[name], kind)
        except msgspec.ValidationError as error:
            self.reject(f"its field {name!r} is wrong: {error}")

    def reject(self, why: str) -> NoReturn:
        """Raise ``MalformedAnswer``, which quotes this answer and says ``why`` it is wrong."""
        text = json.dumps(self)
        quote = text if len(text) <= _QUOTE_MAX else f"{text[:_QUOTE_MAX]}..."
        raise MalformedAnswer(f"{self._place} with {quote}, but {why}")


# --------------------------------------------------------------------------------------
# The settings of a network for nodes that speak Maelstrom's protocol: latency and topology.

LatencyDistribution: TypeAlias = Literal["constant", "uniform", "exponential"]
Topology: TypeAlias = Literal["grid", "line", "tree", "tree2", "tree3", "tree4", "total"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MaelstromNetwork:
    """As ``System.messages``, it says that nodes speak Maelstrom's protocol on stdin and stdout.

    Hearsay then sends each node ``init`` whenever it starts, and delivers every message to its
    ``dest``: a node, a ``MaelstromClient``, or one of the services ``lin-kv``, ``seq-kv``,
    ``lww-kv`` and ``lin-tso``.

    Attributes:
        latency_ms: The mean time that a message takes, unless it is from or to a client.
        distribution: "constant", "uniform" (from 0 to twice the mean) or "exponential".
        topology: The neighbours of which nodes are told in the workload broadcast: "grid", "line",
            "total", or a tree with up to so many children a node: "tree2" (or "tree") to "tree4".
    """

    latency_ms: float = 0
    distribution: LatencyDistribution = "constant"
    topology: Topology = "grid"

    def __post_init__(self) -> None:
        for word, kind in ((self.distribution, LatencyDistribution), (self.topology, Topology)):
            if word not in get_args(kind):
                raise ValueError(not_one_of(word, get_args(kind)))

    def draw_latency_s(self, rng: random.Random) -> float:
        """Draw the seconds that one message takes."""
        mean = self.latency_ms / 1000
        match self.distribution:
            case "constant":
                return mean
            case "uniform":
                return rng.uniform(0, 2 * mean)
            case "exponential":
                return mean * rng.expovariate(1)
            case _:
                assert_never(self.distribution)

    def neighbours(self, nodes: Sequence[str]) -> dict[str, list[str]]:
        """Map each of ``nodes`` to its neighbours, in the order in which Maelstrom lists them."""
        count = len(nodes)
        return {
            node: [nodes[other] for other in self._beside(place, count) if 0 <= other < count]
            for place, node in enumerate(nodes)
        }

    def _beside(self, place: int, count: int) -> list[int]:
        """Return the places next to ``place``; some may lie outside the ``count`` that exist."""
        match self.topology:
            case "grid":
                side = math.ceil(math.sqrt(count))
                in_row = (near for near in (place + 1, place - 1) if near // side == place // side)
                return [place + side, place - side, *in_row]
            case "line":
                return [place - 1, place + 1]
            case "tree" | "tree2" | "tree3" | "tree4":
                width = int(self.topology.removeprefix("tree") or 2)
                return [(place - 1) // width, *range(place * width + 1, (place + 1) * width + 1)]
            case "total":
                return [other for other in range(count) if other != place]
            case _:
                assert_never(self.topology)
