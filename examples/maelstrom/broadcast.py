#!/usr/bin/env python3
"""Challenges 3a to 3c: gossip along the topology that the test suggests."""

from gossip import Gossip


class Broadcast(Gossip):
    def on_topology(self, request):
        self.neighbours = request["topology"][self.name]

    def on_broadcast(self, request):
        self.learn(request["message"])

    def on_read(self, request):
        return {"messages": list(self.facts.values())}


if __name__ == "__main__":
    Broadcast().run()
