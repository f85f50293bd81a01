"""The client of a node that speaks Maelstrom's protocol."""

from __future__ import annotations

import json
import socket
from typing import Any, Final, NoReturn

import msgspec

from hearsay.checker.inconclusive.answers import MalformedAnswer
from hearsay.system_under_test.interface.node_handle import Node

_TIMEOUT: Final = 0
ERRORS: Final = {
    _TIMEOUT: "timeout",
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
        self._msg_id = 0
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
        self._msg_id += 1
        body = {"type": kind, "msg_id": self._msg_id, **fields}
        self._connection.sendall(json.dumps(body, separators=(",", ":")).encode() + b"\n")

        for line in self._answers:
            body = json.loads(line)
            if body.get("in_reply_to") == self._msg_id:
                answer = AnswerBody(body, self._node, kind)
                if answer["type"] == "error":
                    raise MaelstromError(_error_code(answer), str(answer.get("text") or ""))
                return answer
            # A late answer to an earlier request is skipped, but one to no request is malformed.
            answers_earlier_request = body.get("in_reply_to") in range(1, self._msg_id)
            if body.get("type") == f"{kind}_ok" and not answers_earlier_request:
                AnswerBody(body, self._node, kind).reject(f"its in_reply_to is not {self._msg_id}")
        raise ConnectionError("the node has ended")

    def close(self) -> None:
        self._answers.close()
        self._connection.close()


def _error_code(answer: AnswerBody) -> int:
    # Maelstrom's Go library leaves out each field that is 0, so its time-outs have no code.
    # Maelstrom takes such an error for indefinite, too.
    if answer.get("code") is None:
        return _TIMEOUT
    code: int = answer.field("code", int)
    return code


_QUOTE_MAX_CHARS: Final = 200


class AnswerBody(dict[str, Any]):
    """The body of an answer; reading a field that it lacks raises ``MalformedAnswer``."""

    def __init__(self, body: dict[str, Any], node: str, request_type: str) -> None:
        """Take what ``node`` answered to a request of the type ``request_type``.

        Raises:
            MalformedAnswer: Its type is neither that of a success, nor "error".
        """
        super().__init__(body)
        self._context: Final = f"{node} answered {request_type!r}"
        if self["type"] not in ("error", f"{request_type}_ok"):
            self.reject(f"its type is not '{request_type}_ok'")

    def __missing__(self, name: str) -> NoReturn:
        self.reject(f"it lacks the field {name!r}")

    def field(self, name: str, kind: Any) -> Any:
        """Return a field that has the type ``kind``; raise ``MalformedAnswer`` for another."""
        try:
            return msgspec.convert(self[name], kind)
        except msgspec.ValidationError as error:
            self.reject(f"its field {name!r} is wrong: {error}")

    def reject(self, reason: str) -> NoReturn:
        """Raise ``MalformedAnswer``, which quotes this answer and gives the ``reason``."""
        text = json.dumps(self)
        quote = text if len(text) <= _QUOTE_MAX_CHARS else f"{text[:_QUOTE_MAX_CHARS]}..."
        raise MalformedAnswer(f"{self._context} with {quote}, but {reason}")
