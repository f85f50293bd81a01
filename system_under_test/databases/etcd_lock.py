"""etcd's lock, used as the only protection of the data that clients read and write.

A client takes the lock, reads, works, writes, and gives the lock back.  The lock's lease expires
after two seconds, so somebody else can get the lock while the client is still working.  To see the
lost writes, run with --workload set-full --faults pause.  The setting fenced=yes makes etcd refuse
the write of a client that has lost its lock.
"""

from dataclasses import replace
from time import sleep
from typing import Any

from hearsay import STEP_WORKLOADS, Call, Defaults, Node, Outcome, Read
from hearsay.system_under_test.databases import etcd

WORK_S = 0.05


class Client(etcd.Client):
    def __init__(self, node: Node, lease_s: int, is_fenced: bool) -> None:
        super().__init__(node, lease_s=lease_s)
        self.is_fenced = is_fenced

    def call(self, call: Call) -> Outcome:
        if isinstance(call, Read):
            return super().call(call)

        # Nobody renews the lease: a client that stalls could not do that either.
        lease = self.grant_lease(self.lease_s)
        name = etcd.encode(f"lock of {call.key}")
        self.lock = self.rpc("lock/lock", {"name": name, "lease": lease})["key"]
        outcome = super().call(call)
        self.rpc("lock/unlock", {"key": self.lock})
        return outcome

    def rpc(self, method: str, request: Any) -> Any:
        if method == "kv/txn":  # Replace the usual check for conflicts, to rely on the lock.
            sleep(WORK_S)
            is_held = {"key": self.lock, "target": "VERSION", "version": 1}
            request["compare"] = [is_held] if self.is_fenced else []
        return super().rpc(method, request)


class EtcdLock(etcd.Etcd):
    workloads = STEP_WORKLOADS
    defaults = Defaults(workload="set-full")
    campaign = replace(etcd.Etcd.campaign, nodes=(3,))

    lease: int = 2
    fenced: bool = False

    def connect(self, node: Node) -> Client:
        return Client(node, self.lease, self.fenced)


system = EtcdLock()
