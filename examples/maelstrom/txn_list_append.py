#!/usr/bin/env python3
"""The workload txn-list-append: every node executes all transactions, in a shared log's order."""

from node import Node
from shared_log import SharedLog


class ListAppend(Node):
    def __init__(self):
        super().__init__()
        self.log = SharedLog(self, "transactions")
        self.executed = 0
        self.lists = {}

    def on_txn(self, request):
        index = self.log.append(request["txn"])
        for earlier in self.log.entries[self.executed : index]:
            self.execute(earlier)
        self.executed = index + 1
        return {"txn": self.execute(request["txn"])}

    def execute(self, txn):
        done = []
        for kind, key, element in txn:
            if kind == "append":
                self.lists[key] = [*self.lists.get(key, []), element]
            done.append([kind, key, self.lists.get(key) if kind == "r" else element])
        return done


if __name__ == "__main__":
    ListAppend().run()
