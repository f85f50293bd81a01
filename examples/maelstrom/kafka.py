#!/usr/bin/env python3
"""Challenges 5a to 5c: a shared log for each key, and the committed offsets in lin-kv."""

from functools import partial

from node import Node
from shared_log import SharedLog


class Kafka(Node):
    def __init__(self):
        super().__init__()
        self.logs = {}

    def log(self, key):
        return self.logs.setdefault(key, SharedLog(self, key))

    def on_send(self, request):
        return {"offset": self.log(request["key"]).append(request["msg"])}

    def on_poll(self, request):
        messages = {}
        for key, start in request["offsets"].items():
            log = self.log(key)
            log.refresh()
            messages[key] = list(enumerate(log.entries[start:], start))
        return {"msgs": messages}

    def on_commit_offsets(self, request):
        for key, offset in request["offsets"].items():
            self.update("lin-kv", f"{key}/committed", partial(max, offset))

    def on_list_committed_offsets(self, request):
        offsets = {key: self.read("lin-kv", f"{key}/committed") for key in request["keys"]}
        return {"offsets": {key: offset for key, offset in offsets.items() if offset is not None}}


if __name__ == "__main__":
    Kafka().run()
