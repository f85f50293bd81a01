#!/usr/bin/env python3
"""Challenge 4: one number in the service seq-kv."""

from node import Node


class GCounter(Node):
    def on_add(self, request):
        self.update("seq-kv", "counter", lambda total: total + request["delta"])

    def on_read(self, request):
        self.catch_up()
        return {"value": self.read("seq-kv", "counter") or 0}

    def catch_up(self):
        """Change something: seq-kv may show a node any past that follows its last change."""
        self.update("seq-kv", self.name, lambda reads: reads + 1)


if __name__ == "__main__":
    GCounter().run()
