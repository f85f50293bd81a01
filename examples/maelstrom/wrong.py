#!/usr/bin/env python3
"""Nodes with one error each. The argument names the class: ``wrong.py NeverRetries``."""

import sys

from broadcast import Broadcast
from broadcast_star import Star
from echo import Echo
from g_counter import GCounter
from g_set import GSet
from kafka import Kafka
from lin_kv import LinKv
from pn_counter import PnCounter
from shared_log import SharedLog
from txn_list_append import ListAppend
from txn_rw_register import Registers
from unique_ids import UniqueIds


class EchoesInCapitals(Echo):
    def on_echo(self, request):
        return {"echo": str(request["echo"]).upper()}


class OmitsItsName(UniqueIds):
    def on_generate(self, request):
        self.count += 1
        return {"id": self.count}


class ForgetsMessages(Broadcast):
    def on_read(self, request):
        return {"messages": list(self.facts.values())[-3:]}


class NeverRelays(Broadcast):
    def spread(self, text, source):
        if source is None:
            super().spread(text, source)


class NeverRetries(Broadcast):
    def retry(self):
        pass


class NeverBatches(Broadcast):
    def spread(self, text, source):
        super().spread(text, source)
        self.flush()


class BatchesTooLong(Star):
    batch_s = 1.5


class KeepsElementsToItself(GSet):
    def flush(self):
        pass


class TrustsStaleReads(GCounter):
    def catch_up(self):
        pass


class AddsWithoutCas(GCounter):
    def on_add(self, request):
        total = (self.read("seq-kv", "counter") or 0) + request["delta"]
        self.call("seq-kv", type="write", key="counter", value=total)


class MergesEqualDeltas(PnCounter):
    def on_add(self, request):
        self.learn({"delta": request["delta"]})


class InventsOffsets(Kafka):
    def on_list_committed_offsets(self, request):
        return {"offsets": dict.fromkeys(request["keys"], 999999)}


class KeepsItsOwnLogs(Kafka):
    def log(self, key):
        return self.logs.setdefault(key, SharedLog(self, f"{self.name}/{key}"))


class CachesReads(LinKv):
    def __init__(self):
        super().__init__()
        self.answers = {}

    def on_read(self, request):
        return self.answers.setdefault(request["key"], self.forward(request))


class ReadsLocally(ListAppend):
    def on_txn(self, request):
        if all(kind == "r" for kind, _, _ in request["txn"]):
            return {"txn": self.execute(request["txn"])}
        return super().on_txn(request)


class AbortsLongTransactions(Registers):
    def on_txn(self, request):
        return {"type": "error", "code": 30} if len(request["txn"]) > 2 else super().on_txn(request)


class NeedsALeader(Registers):
    """The first node answers all clients, so the others' clients wait for a partition to end."""

    def handle(self, request):
        if request["type"] == "txn" and self.name != self.nodes[0]:
            self.learn({"request": request})
        else:
            super().handle(request)

    def apply(self, fact):
        if "request" not in fact:
            super().apply(fact)
        elif self.name == self.nodes[0]:
            self.handle(fact["request"])


class CommitsFirstWrites(Registers):
    """The first value that a transaction wrote to a key stays, not the last."""

    def on_txn(self, request):
        answer = super().on_txn(request)
        self.commit([(key, value) for kind, key, value in request["txn"] if kind == "w"])
        return answer


if __name__ == "__main__":
    globals()[sys.argv[1]]().run()
