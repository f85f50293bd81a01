#!/usr/bin/env python3
"""Challenges 6a to 6c: commit at once, and gossip a transaction's last writes as one fact.

Lamport timestamps put the transactions in one order, and the latest write to a key wins.
"""

from gossip import Gossip


class Registers(Gossip):
    def __init__(self):
        super().__init__()
        self.clock = 0
        self.values, self.stamps = {}, {}

    def on_txn(self, request):
        done, writes = [], {}
        for kind, key, value in request["txn"]:
            if kind == "w":
                writes[key] = value
            done.append([kind, key, writes.get(key, self.values.get(key))])
        self.commit(list(writes.items()))
        return {"txn": done}

    def commit(self, writes):
        self.learn({"stamp": [self.clock + 1, self.name], "writes": writes})

    def apply(self, fact):
        stamp = fact["stamp"]
        self.clock = max(self.clock, stamp[0])
        for key, value in fact["writes"]:
            if stamp > self.stamps.get(key, []):
                self.values[key], self.stamps[key] = value, stamp


if __name__ == "__main__":
    Registers().run()
