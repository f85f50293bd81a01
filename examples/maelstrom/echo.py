#!/usr/bin/env python3
"""Challenge 1: answer with what was asked."""

from node import Node


class Echo(Node):
    def on_echo(self, request):
        return {"echo": request["echo"]}


if __name__ == "__main__":
    Echo().run()
