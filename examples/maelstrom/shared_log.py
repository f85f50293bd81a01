"""A log that all nodes share, on which the nodes that must agree on an order are built."""


class SharedLog:
    """A list in the service lin-kv, with one key for each entry.

    An entry never changes once it is written, so ``entries`` keeps those that the node has seen.
    """

    def __init__(self, node, name):
        self.node, self.name = node, name
        self.entries = []

    def refresh(self):
        while (entry := self.node.read("lin-kv", self.next_key())) is not None:
            self.entries.append(entry)

    def append(self, entry):
        """Write ``entry`` to the first free place, and return its index."""
        while not self.node.swap("lin-kv", self.next_key(), None, entry):
            self.refresh()
        self.entries.append(entry)
        return len(self.entries) - 1

    def next_key(self):
        return f"{self.name}/{len(self.entries)}"
