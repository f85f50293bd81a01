"""A Maelstrom node for all workloads, which keeps its state in the service lin-kv.

Every request reads the state, changes it, and writes it back with a compare-and-set. ``--stale``
makes a node answer reads from the state that it has seen last.
"""

import json
import sys
from collections import deque
from typing import Any

NO_SUCH_KEY = 20
NOT_AS_EXPECTED = 22
READS = ("read", "poll", "list_committed_offsets")
STALE = "--stale" in sys.argv
EMPTY = {"number": 0, "elements": [], "values": {}, "logs": {}}


class Node:
    def __init__(self) -> None:
        self.name, self.sent = "", 0
        self.waiting = deque[dict[str, Any]]()
        self.seen: dict[str, Any] | None = None

    def run(self) -> None:
        while self.waiting or (line := sys.stdin.readline()):
            message = self.waiting.popleft() if self.waiting else json.loads(line)
            body = message["body"]
            self.name = self.name or body["node_id"]
            answer = {"type": "init_ok"} if body["type"] == "init" else self.answer(body)
            self.send(message["src"], {"in_reply_to": body["msg_id"], **answer})

    def send(self, to: str, body: object) -> None:
        print(json.dumps({"src": self.name, "dest": to, "body": body}), flush=True)

    def ask(self, **body: object) -> dict[str, Any]:
        """Send a request to lin-kv and return the answer; other messages wait meanwhile."""
        self.sent += 1
        self.send("lin-kv", {"key": "state", "msg_id": self.sent, **body})
        while True:
            message: dict[str, Any] = json.loads(sys.stdin.readline())
            answer: dict[str, Any] = message["body"]
            if answer.get("in_reply_to") == self.sent:
                return answer
            self.waiting.append(message)

    def answer(self, body: dict[str, Any]) -> dict[str, Any]:
        while True:
            is_read = body["type"] in READS
            if not (STALE and is_read and self.seen):
                self.seen = self.ask(type="read").get("value")
            state = json.loads(json.dumps(self.seen or EMPTY))
            answer = changed(state, body)
            if is_read or answer["type"] == "error":
                return answer
            new = {"from": self.seen, "to": state, "create_if_not_exists": True}
            if self.ask(type="cas", **new)["type"] == "cas_ok":
                self.seen = state
                return answer


def changed(state: dict[str, Any], body: dict[str, Any]) -> dict[str, Any]:
    """Execute a request on ``state``, and return the body of the answer."""
    values, logs, key = state["values"], state["logs"], str(body.get("key"))
    answer: dict[str, Any] = {"type": f"{body['type']}_ok"}
    match body:
        case {"type": "echo", "echo": value}:
            answer["echo"] = value
        case {"type": "generate"}:
            state["number"] += 1
            answer["id"] = state["number"]
        case {"type": "add", "delta": delta}:
            state["number"] += delta
        case {"type": "add", "element": new} | {"type": "broadcast", "message": new}:
            state["elements"].append(new)
        case {"type": "read" | "cas", "key": _} if key not in values:
            return {"type": "error", "code": NO_SUCH_KEY, "text": "no such key"}
        case {"type": "read", "key": _}:
            answer["value"] = values[key]
        case {"type": "read"}:
            answer["messages"] = state["elements"]
            answer["value"] = state["elements"] or state["number"]
        case {"type": "write", "value": value}:
            values[key] = value
        case {"type": "cas", "from": old, "to": new}:
            if values[key] != old:
                return {"type": "error", "code": NOT_AS_EXPECTED}
            values[key] = new
        case {"type": "send", "msg": element}:
            answer["offset"] = len(logs.setdefault(key, []))
            logs[key].append(element)
        case {"type": "poll", "offsets": offsets}:
            held = {log: list(enumerate(logs.get(log, []))) for log in offsets}
            answer["msgs"] = {log: held[log][start:] for log, start in offsets.items()}
        case {"type": "list_committed_offsets"}:
            answer["offsets"] = {}
        case {"type": "txn", "txn": steps}:
            answer["txn"] = [executed(values, *step) for step in steps]
        case _:
            raise NotImplementedError(body)
    return answer


def executed(values: dict[str, Any], kind: str, key: int, value: object) -> list[object]:
    """Execute a transaction's step on ``values``; return [kind, key, value read or written]."""
    held = values.get(str(key))
    if kind == "r":
        return [kind, key, held]
    values[str(key)] = [*(held or []), value] if kind == "append" else value
    return [kind, key, value]


if __name__ == "__main__":
    Node().run()
