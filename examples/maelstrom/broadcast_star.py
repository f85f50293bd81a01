#!/usr/bin/env python3
"""Challenges 3d and 3e: gossip through one hub, so that no message needs more than two hops."""

from broadcast import Broadcast


class Star(Broadcast):
    def on_topology(self, request):
        hub, *others = self.nodes
        self.neighbours = others if self.name == hub else [hub]


if __name__ == "__main__":
    Star().run()
