#!/usr/bin/env python3
"""Challenge 2: each node counts by itself, and its name keeps the numbers apart."""

from node import Node


class UniqueIds(Node):
    count = 0

    def on_generate(self, request):
        self.count += 1
        return {"id": f"{self.name}-{self.count}"}


if __name__ == "__main__":
    UniqueIds().run()
