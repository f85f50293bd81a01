"""The test program of ``programs.py``: ``python tester.py write`` or ``python tester.py audit``."""

import json
import os
import socket
import sys
from pathlib import Path

ACKNOWLEDGED = Path(os.environ["HEARSAY_DIRECTORY"])
UNAVAILABLE = 75


def always(condition, message, details):
    """Report an assertion, as the function of this name in an Antithesis SDK does."""
    assertion = {"assert_type": "always", "display_type": "Always", "hit": True, "must_hit": True}
    assertion |= {"condition": condition, "message": message, "details": details}
    with Path(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"]).open("a") as file:
        print(json.dumps({"antithesis_assert": assertion}), file=file)


def request(*arguments):
    host, port = os.environ["HEARSAY_ADDRESS"].split(":")
    with socket.create_connection((host, port), timeout=2) as connection:
        connection.sendall(json.dumps(arguments).encode() + b"\n")
        if not (line := connection.makefile().readline()):
            raise ConnectionError("the server closed the connection")
        return json.loads(line)


def write():
    key = os.environ["HEARSAY_SEED"]
    try:
        request("put", key, 1)
        (ACKNOWLEDGED / key).touch()
        always(request("get", key) == 1, "a write can be read back", {"key": key})
    except OSError as error:  # A fault may have hit the server, which is no bug.
        print(error)
        sys.exit(UNAVAILABLE)


def audit():
    lost = {path.name for path in ACKNOWLEDGED.iterdir()} - set(request("keys"))
    always(not lost, "no acknowledged write is lost", {"lost": sorted(lost)})


if __name__ == "__main__":
    {"write": write, "audit": audit}[sys.argv[1]]()
