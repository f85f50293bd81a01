"""Three nodes of etcd that Docker Compose runs; Hearsay kills and pauses them, and cuts links.

cd examples/compose
docker compose up --detach
hearsay run --system system.py
hearsay run --system system.py --faults partition --set stale_reads=yes --option clients=roaming
docker compose down
"""

import json
import subprocess
from base64 import b64decode, b64encode
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from hearsay import CompareAndSet, Controlled, Ok, Read, Write

FILE = Path(__file__).with_name("compose.yaml")


def compose(*words):
    """Run ``docker compose`` on our cluster, and return what it printed."""
    done = subprocess.run(  # noqa: S603  The command is our own.
        ["docker", "compose", "--file", FILE, *words],  # noqa: S607
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,  # Ctrl-C must not stop a fault halfway.
    )
    if done.returncode != 0:
        raise RuntimeError(f"docker compose {' '.join(words)}: {done.stderr.strip()}")
    return done.stdout.strip()


def iptables(name, *words):
    compose("exec", "-T", f"{name}-net", "iptables", *words)


class Etcd(Controlled):
    roles = {"member": 3}  # This fixes the number of nodes: n0, n1 and n2.
    workloads = ("register",)
    stale_reads: bool = False

    def address(self, node):
        return compose("port", f"{node.name}-net", "2379")

    def kill(self, node):
        compose("kill", node.name)

    def start(self, node):
        compose("start", node.name)

    def pause(self, node):
        compose("pause", node.name)

    def resume(self, node):
        compose("unpause", node.name)

    def cut(self, a, b):
        # Clients come from another address than a's, so they still reach b.
        iptables(b.name, "--append", "INPUT", "--source", f"{a.name}-net", "--jump", "DROP")

    def heal(self):
        for name in ("n0", "n1", "n2"):
            iptables(name, "--flush", "INPUT")

    def connect(self, node):
        return Client(node, self.stale_reads)

    def ready(self, node):
        with closing(Client(node, stale_reads=False)) as client:
            client.call(Read("ready"))  # Only a node with a leader can answer.


class Client:
    """A client of etcd's JSON gateway."""

    def __init__(self, node, stale_reads):
        self.stale_reads = stale_reads
        self.connection = HTTPConnection(node.host, node.port(), timeout=3)
        self.connection.connect()

    def call(self, call):
        key = {"key": encode(call.key)}
        match call:
            case Read():
                return found(self.ask("range", {**key, "serializable": self.stale_reads}))
            case Write(value=value):
                self.ask("put", {**key, "value": encode(value)})
                return Ok()
            case CompareAndSet(expected=old, replacement=new):
                absent = {**key, "target": "VERSION", "version": 0}
                equal = {**key, "target": "VALUE", "value": encode(old)}
                read, write = {"request_range": key}, {"request_put": {**key, "value": encode(new)}}
                compare = [absent if old is None else equal]
                txn = {"compare": compare, "success": [read, write], "failure": [read]}
                return found(self.ask("txn", txn)["responses"][0]["response_range"])
        raise NotImplementedError(call)

    def ask(self, method, question):
        self.connection.request("POST", f"/v3/kv/{method}", json.dumps(question))
        response = self.connection.getresponse()
        if response.status != 200:  # The call may still have been executed.
            raise HTTPException(response.read().decode())
        return json.load(response)

    def close(self):
        self.connection.close()


def encode(value):
    return b64encode(json.dumps(value).encode()).decode()


def found(answer):
    pairs = answer.get("kvs")
    return Ok(json.loads(b64decode(pairs[0]["value"])) if pairs else None)


system = Etcd()
