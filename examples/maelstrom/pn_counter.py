#!/usr/bin/env python3
"""The workload pn-counter: the nodes gossip every addition, and sum up those that they know."""

from gossip import Gossip


class PnCounter(Gossip):
    def on_add(self, request):
        self.learn({"delta": request["delta"], "id": [self.name, len(self.facts)]})

    def on_read(self, request):
        return {"value": sum(fact["delta"] for fact in self.facts.values())}


if __name__ == "__main__":
    PnCounter().run()
