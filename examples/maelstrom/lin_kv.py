#!/usr/bin/env python3
"""The workload lin-kv: pass every request on to the service of the same name."""

from node import Node


class LinKv(Node):
    def forward(self, request):
        body = {field: value for field, value in request.items() if field not in {"src", "msg_id"}}
        answer = self.call("lin-kv", **body)
        del answer["src"]
        return answer

    on_read = on_write = on_cas = forward


if __name__ == "__main__":
    LinKv().run()
