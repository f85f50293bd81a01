"""A node's answer to a client, checked against the form that Maelstrom prescribes."""

from __future__ import annotations

import json
from typing import Any, Final, NoReturn

import msgspec

from hearsay.checker.answers import MalformedAnswer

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
