"""A Maelstrom node for broadcast and g-set: it tells the others which messages it has.

It does so again and again, so that nothing is lost for good.  ``--once`` makes it pass each
message on a single time, which loses messages in a partition.
"""

import json
import sys
import threading
from collections.abc import Iterable
from typing import Any

INTERVAL_S = 0.1
ONCE = "--once" in sys.argv


class Node:
    def __init__(self) -> None:
        self.name, self.others = "", list[str]()
        self.known = set[int]()
        self.speaking = threading.Lock()

    def send(self, to: str, **body: object) -> None:
        line = json.dumps({"src": self.name, "dest": to, "body": body})
        with self.speaking:
            print(line, flush=True)

    def hear(self, sender: str, body: dict[str, Any]) -> None:
        answer = {}
        match body["type"]:
            case "gossip":
                self.take(body["messages"])
                return
            case "init":
                self.name = body["node_id"]
                self.others = [name for name in body["node_ids"] if name != self.name]
                self.keep_telling()
            case "topology":
                self.others = body["topology"][self.name]
            case "broadcast":
                self.take([body["message"]])
            case "add":
                self.take([body["element"]])
            case "read":
                answer = {"messages": list(self.known), "value": list(self.known)}
            case _:
                raise NotImplementedError(body)
        self.send(sender, type=f"{body['type']}_ok", in_reply_to=body["msg_id"], **answer)

    def take(self, messages: Iterable[int]) -> None:
        new = set(messages) - self.known
        self.known |= new
        if new and ONCE:
            self.tell(new)

    def tell(self, messages: Iterable[int]) -> None:
        for other in self.others:
            self.send(other, type="gossip", messages=list(messages))

    def keep_telling(self) -> None:
        if not ONCE:
            self.tell(self.known)
            timer = threading.Timer(INTERVAL_S, self.keep_telling)
            timer.daemon = True
            timer.start()


if __name__ == "__main__":
    node = Node()
    for line in sys.stdin:
        message = json.loads(line)
        node.hear(message["src"], message["body"])
