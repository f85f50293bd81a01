"""How Hearsay starts and calls a server that speaks the protocol of Redis.

As it is, this file tests Redis.  Change the lines marked TODO to test your server.
"""

import redis

from hearsay import Clients, CompareAndSet, Defaults, Ok, Read, System, Write, find_program

COMPARE_AND_SET = """
local previous = redis.call('get', KEYS[1])
if (previous or '') == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end
return previous
"""


class Client:
    """One connection.  Hearsay makes several, and sends one call at a time through each."""

    def __init__(self, node):
        # By default the driver repeats a command whose answer was lost, and so may write twice.
        self.redis = redis.Redis(node.host, node.port(), retry=None, protocol=2)
        self.redis.ping()  # If this raises, nothing was sent, so the call counts as failed.

    def call(self, call):
        # There is no need to catch errors or to set a time limit.  After an exception or a
        # time-out, Hearsay allows for both possibilities: the call took effect, or it did not.
        match call:
            case Read(key):
                return Ok(to_number(self.redis.get(key)))
            case Write(key, value):
                self.redis.set(key, value)
                return Ok()
            # TODO: if your server runs no Lua scripts, run with --option writes-percent=100.
            case CompareAndSet(key, expected, replacement):
                expected = "" if expected is None else expected
                previous = self.redis.eval(COMPARE_AND_SET, 1, key, expected, replacement)
                return Ok(to_number(previous))  # The old value, whether it was replaced or not.
            case _:
                raise NotImplementedError(call)

    def close(self):
        self.redis.close()


def to_number(answer):
    """Hearsay writes integers, and Redis returns them as bytes; None is an absent key."""
    return None if answer is None else int(answer)


class MySystem(System):
    workloads = ("register", "cas-register")  # These send only the three calls above.

    # TODO: if your server replicates, use three nodes once one works.  Longer runs find more.
    defaults = Defaults(nodes=1, time_s=10)

    # TODO: list the errors after which your server has certainly not executed a command.
    clients = Clients(refusals=(redis.BusyLoadingError, redis.ReadOnlyError))

    def command(self, node):
        # TODO: start your server.  It must stay in the foreground, listen on node.port(), and keep
        # its data in node.directory.
        return [
            find_program("redis-server", package="redis-server"),
            *("--bind", node.host, "--port", node.port(), "--dir", node.directory),
            *("--appendonly", "yes", "--appendfsync", "always"),  # Try "no", with --faults power.
        ]

    def connect(self, node):
        return Client(node)

    def ready(self, node):
        self.connect(node).close()  # Redis listens before it has loaded its data.


system = MySystem()
