"""Send requests to a node as Maelstrom's clients do."""

from __future__ import annotations

import json
import os
import socket
from itertools import count
from typing import Any, Final, NoReturn

from hearsay.systems.interface.node import Node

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

_NUMBERS: Final = count(1)
_FIRST_PROCESS: Final = os.getpid()
_CLIENTS_MAX: Final = 10**7


class MaelstromError(Exception):
    """A node answered with an error; ``code`` is one of ``ERRORS``, or the node's own."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(": ".join(filter(None, (ERRORS.get(code, f"error {code}"), text))))
        self.code: Final = code


class FieldMissing(Exception):
    """A node's answer lacks a required field, so the outcome of the call is unknown."""


class _Answer(dict[str, Any]):
    """The body of an answer; reading a field that it lacks raises ``FieldMissing``."""

    def __init__(self, body: dict[str, Any], node: str, asked: str) -> None:
        super().__init__(body)
        self._place: Final = f"{node} answered {asked!r} with {body.get('type')!r}"

    def __missing__(self, field: str) -> NoReturn:
        raise FieldMissing(f"{self._place}, which lacks the field {field!r}")


class MaelstromClient:
    """A client of one node, which sends one request at a time."""

    def __init__(self, node: Node) -> None:
        """Connect to ``node``, which must have been started with ``MaelstromNetwork.command``."""
        # Clients in different processes must not have the same name.
        number = (os.getpid() - _FIRST_PROCESS) % 2**22 * _CLIENTS_MAX + next(_NUMBERS)
        self._names = {"src": f"c{number}", "dest": node.name}
        self._sent = 0
        self._connection = socket.create_connection((node.host, node.port()))
        self._answers = self._connection.makefile("rb")

    def ask(self, kind: str, **fields: object) -> dict[str, Any]:
        """Send a request of the type ``kind``, and return the body of the answer.

        Reading a field that the answer lacks raises ``FieldMissing``.

        Raises:
            MaelstromError: The node answered with an error.
            ConnectionError: The node has ended.
        """
        self._sent += 1
        body = {"type": kind, "msg_id": self._sent, **fields}
        self._connection.sendall(json.dumps({**self._names, "body": body}).encode() + b"\n")
        for line in self._answers:
            answer = _Answer(json.loads(line)["body"], self._names["dest"], kind)
            if answer.get("in_reply_to") == self._sent:
                if answer["type"] == "error":
                    raise MaelstromError(answer["code"], answer.get("text", ""))
                return answer
        raise ConnectionError("the node has ended")

    def close(self) -> None:
        self._answers.close()
        self._connection.close()
