"""Reliable broadcast, on which the nodes that stay available in a partition are built."""

import json
from collections import defaultdict

from node import Node


class Gossip(Node):
    """A node that passes facts on to its neighbours, in batches, until they confirm them."""

    batch_s = 0.05
    retry_s = 0.5

    def __init__(self):
        super().__init__()
        self.neighbours = []
        self.facts = {}  # By their JSON text, which can be a member of a set.
        self.unsent, self.unconfirmed = defaultdict(set), defaultdict(set)

    def on_init(self, request):
        super().on_init(request)
        self.neighbours = [node for node in self.nodes if node != self.name]
        self.every(self.batch_s, self.flush)
        self.every(self.retry_s, self.retry)

    def on_gossip(self, request):
        for text in request["facts"]:
            self.learn(json.loads(text), request["src"])
        self.send(request["src"], type="confirm", facts=request["facts"])

    def on_confirm(self, request):
        self.unconfirmed[request["src"]].difference_update(request["facts"])

    def learn(self, fact, source=None):
        """Keep and spread ``fact`` if it is new; ``source`` is the neighbour that told it."""
        text = json.dumps(fact)
        if text not in self.facts:
            self.facts[text] = fact
            self.apply(fact)
            self.spread(text, source)

    def apply(self, fact):
        """React to a new fact; subclasses that keep more than the facts override this."""

    def spread(self, text, source):
        for neighbour in self.neighbours:
            if neighbour != source:
                self.unsent[neighbour].add(text)

    def flush(self):
        for neighbour, texts in self.unsent.items():
            if texts:
                self.send(neighbour, type="gossip", facts=sorted(texts))
                self.unconfirmed[neighbour] |= texts
        self.unsent.clear()

    def retry(self):
        for neighbour, texts in self.unconfirmed.items():
            self.unsent[neighbour] |= texts
