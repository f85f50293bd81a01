"""What all nodes in this folder share: Maelstrom's protocol, and calls to its services."""

import json
import sys
import threading
import time
from collections import deque


class Node:
    """A node that handles one message at a time.

    A message of the type ``add`` goes to the method ``on_add``. The method gets the body, with the
    sender added as ``src``, and returns the fields of the answer, or None if there are none.
    """

    def __init__(self):
        self.name, self.nodes = "", []
        self.calls = 0
        self.postponed = deque()
        self.busy = threading.Lock()

    def run(self):
        while True:
            request = self.postponed.popleft() if self.postponed else receive()
            with self.busy:
                self.handle(request)

    def handle(self, request):
        fields = getattr(self, f"on_{request['type']}")(request) or {}
        if "msg_id" in request:
            answer = {"type": f"{request['type']}_ok", **fields, "in_reply_to": request["msg_id"]}
            self.send(request["src"], **answer)

    def on_init(self, request):
        self.name, self.nodes = request["node_id"], request["node_ids"]

    def send(self, dest, **body):
        print(json.dumps({"src": self.name, "dest": dest, "body": body}), flush=True)

    def every(self, interval_s, action):
        """Call ``action`` again and again, between messages."""

        def repeat():
            while True:
                # Not Event.wait: some builds of Python time that by the wall clock, so a clock
                # that is set back by 20 s would stop this node's gossip for 20 s.
                time.sleep(interval_s)  # noqa: TID251  A node has only the real clock.
                with self.busy:
                    action()

        threading.Thread(target=repeat, daemon=True).start()

    def call(self, service, **body):
        """Send a request to a service and return its answer; other messages wait meanwhile."""
        self.calls += 1
        self.send(service, **body, msg_id=self.calls)
        while (message := receive()).get("in_reply_to") != self.calls:
            self.postponed.append(message)
        return message

    def read(self, service, key):
        """Return the value of ``key`` in a key-value service, or None if it has none."""
        return self.call(service, type="read", key=key).get("value")

    def swap(self, service, key, old, new):
        """Set ``key`` to ``new`` if it holds ``old`` or nothing. Return whether it was set."""
        change = {"from": old, "to": new, "create_if_not_exists": True}
        return self.call(service, type="cas", key=key, **change)["type"] == "cas_ok"

    def update(self, service, key, change):
        """Replace the number at ``key``, which starts at 0, with ``change(number)``, atomically."""
        while True:
            old = self.read(service, key) or 0
            if self.swap(service, key, old, change(old)):
                return


def receive():
    message = json.loads(sys.stdin.readline() or sys.exit())
    return {**message["body"], "src": message["src"]}
