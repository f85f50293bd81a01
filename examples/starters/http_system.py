"""How Hearsay starts and calls a service with an HTTP/JSON interface.

As it is, this file tests example_server.py.  Change the lines marked TODO to test your service.
"""

import json
import sys
from http.client import HTTPConnection

from hearsay import CompareAndSet, Defaults, Failed, Indeterminate, Ok, Read, System, Write

# TODO: list the statuses after which your service has certainly not executed a request.  A 500 or
# a 503 does not belong here unless you are sure, because a write may have happened all the same.
REFUSED = (400, 401, 403, 404, 405, 409, 429)


class Client:
    """One connection.  Hearsay makes several, and sends one call at a time through each."""

    def __init__(self, node):
        self.http = HTTPConnection(node.host, node.port())
        self.http.connect()  # If this raises, nothing was sent, so the call counts as failed.

    def call(self, call):
        # There is no need to catch errors or to set a time limit.  After an exception or a
        # time-out, Hearsay allows for both possibilities: the call took effect, or it did not.
        # TODO: use the paths and the fields of your service.
        match call:
            case Read(key):
                status, answer = self.request("GET", f"/kv/{key}")
                if status == 404:
                    return Ok(None)  # The key has no value yet.
                if status == 200:
                    return Ok(answer["value"])
            case Write(key, value):
                status, answer = self.request("PUT", f"/kv/{key}", {"value": value})
                if status in (200, 201, 204):
                    return Ok()
            # If your service has no compare-and-set, run with --option writes-percent=100.
            case CompareAndSet(key, expected, replacement):
                body = {"expected": expected, "value": replacement}
                status, answer = self.request("POST", f"/kv/{key}/cas", body)
                if status == 200:
                    return Ok(answer["previous"])  # The old value, whether it was replaced or not.
            case _:
                raise NotImplementedError(call)
        return Failed(f"HTTP {status}") if status in REFUSED else Indeterminate(f"HTTP {status}")

    def request(self, method, path, body=None):
        text = None if body is None else json.dumps(body)
        self.http.request(method, path, text, {"Content-Type": "application/json"})
        response = self.http.getresponse()
        answer = response.read()
        return response.status, json.loads(answer) if answer and response.status == 200 else None

    def close(self):
        self.http.close()


class MySystem(System):
    workloads = ("register", "cas-register")  # These send only the three calls above.

    # TODO: if your service replicates, use three nodes once one works.  Longer runs find more.
    defaults = Defaults(nodes=1, time_s=10)

    def command(self, node):
        # TODO: start your service.  It must stay in the foreground, listen on node.port(), and
        # keep its data in node.directory.
        return [sys.executable, "example_server.py", node.port(), node.directory / "store.db"]

    def connect(self, node):
        return Client(node)


system = MySystem()
