#!/usr/bin/env python3
"""The workload g-set: every element is a fact that the nodes gossip."""

from gossip import Gossip


class GSet(Gossip):
    def on_add(self, request):
        self.learn(request["element"])

    def on_read(self, request):
        return {"value": list(self.facts.values())}


if __name__ == "__main__":
    GSet().run()
