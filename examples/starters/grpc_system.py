"""How Hearsay starts, calls and polls a cluster with a gRPC interface.

As it is, this file tests grpc_server.py.  Change the lines marked TODO to test your cluster.
"""

import json
import sys
from contextlib import closing

import grpc

from hearsay import Clients, CompareAndSet, Defaults, Ok, Read, Replicated, Status, Write

# Channels to one address normally share a connection, and with it a backoff of up to two minutes.
# Hearsay makes a new client after each error, and that one must connect at once.
OPTIONS = [
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),  # A request that is repeated may write twice.
    ("grpc.enable_http_proxy", 0),
]


class Client:
    """One connection.  Hearsay makes several, and sends one call at a time through each."""

    def __init__(self, node):
        self.channel = grpc.insecure_channel(f"{node.host}:{node.port()}", OPTIONS)
        # A channel connects at its first request.  If this one raises, the call counts as failed.
        self.request("Status", timeout_s=0.5)

    def call(self, call):
        # There is no need to catch errors.  Unless its code is one of the refusals below, Hearsay
        # allows for both possibilities: the call took effect, or it did not.
        match call:
            case Read(key):
                return Ok(self.request("Get", key=key)["value"])  # An absent key is None, not 0.
            case Write(key, value):
                self.request("Put", key=key, value=value)
                return Ok()
            # If your service has no compare-and-set, run with --option writes-percent=100.
            case CompareAndSet(key, expected, replacement):
                answer = self.request("Put", key=key, value=replacement, expected=expected)
                return Ok(answer["previous"])  # The old value, whether it was replaced or not.
            case _:
                raise NotImplementedError(call)

    def request(self, method, timeout_s=2, **fields):
        # TODO: use your generated code: StoreStub(self.channel).Get(GetRequest(...), timeout=2).
        # Keep the deadline, because gRPC has none by default, and waits for ever on a cut link.
        send = self.channel.unary_unary(f"/Store/{method}", str.encode, json.loads)
        return send(json.dumps(fields), timeout=timeout_s)

    def close(self):
        self.channel.close()


class MySystem(Replicated):
    workloads = ("register", "cas-register")  # These send only the three calls above.

    # TODO: delete the options if every node serves clients.  Longer runs find more.
    defaults = Defaults(
        nodes=3, time_s=10, options={workload: {"clients": "leader"} for workload in workloads}
    )

    messages = "grpc"  # Faults can then hit single requests.  Delete this line if you use TLS.
    automatic_failover = False  # TODO: delete this line if your nodes elect their leader.

    # TODO: list the codes after which your service has certainly not executed a request.  Never
    # list UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, RESOURCE_EXHAUSTED, INTERNAL or UNKNOWN,
    # because gRPC itself also gives these when only the answer was lost.
    clients = Clients(refusals=("FAILED_PRECONDITION", "INVALID_ARGUMENT"))

    def command(self, node):
        # TODO: start your server.  It must stay in the foreground, listen on node.port(), keep its
        # data in node.directory, and reach each of node.members at node.address_of(name).
        # TODO: let it record events, as grpc_server.py does; see "hearsay docs invariants".
        leader = [] if node.name == "n0" else [node.address_of("n0")]
        return [sys.executable, "grpc_server.py", node.port(), node.directory / "log.db", *leader]

    def connect(self, node):
        return Client(node)

    def status(self, node):
        with closing(Client(node)) as client:
            while True:
                # TODO: give the fields that your nodes report, and also commit_index if they do.
                state = client.request("Status")
                yield Status(
                    term=state["term"],
                    role=state["role"],
                    applied_index=state["applied"],
                    digest=state["checksum"],
                    atomic=True,  # TODO: delete this unless a node reads them all at one instant.
                )


system = MySystem()
