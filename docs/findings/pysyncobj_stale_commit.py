"""Make PySyncObj acknowledge a write that was never committed.  It needs only the library.

Three nodes run in one thread, without sockets, on a clock that this script advances.  The settings
are the library's defaults, except for `autoTick`.  The exit code is 1 if the bug shows.
"""

import sys
from collections import deque

import pysyncobj.syncobj
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf
from pysyncobj.batteries import ReplList
from pysyncobj.node import Node
from pysyncobj.transport import Transport

now = 0.0
pysyncobj.syncobj.monotonicTime = lambda: now
members, in_flight = {}, deque()


class Member(Transport):
    def __init__(self, name):
        super().__init__(None, None, None)
        self.node, self.items = Node(name), ReplList()
        others = [Node(other) for other in "abc" if other != name]
        conf = SyncObjConf(autoTick=False)
        self.raft = SyncObj(self.node, others, conf, consumers=[self.items], transport=self)
        members[self.node] = self

    def send(self, node, message):
        in_flight.append((self, members[node], message))
        return True


def run(leader, *reachable, seconds=0.2, rounds=5):
    """Let time pass for `leader`.  A node ticks after each message that it receives."""
    global now  # noqa: PLW0603
    for _ in range(rounds):
        now += seconds
        leader.raft.doTick()
        while in_flight:
            sender, receiver, message = in_flight.popleft()
            if {sender, receiver} <= {leader, *reachable}:
                receiver._onMessageReceived(sender.node, message)
                receiver.raft.doTick()


def link(one, other, *, is_up):
    for near, far in ((one, other), (other, one)):
        (near._onNodeConnected if is_up else near._onNodeDisconnected)(far.node)


a, b, c = map(Member, "abc")
for pair in ((a, b), (a, c), (b, c)):
    link(*pair, is_up=True)
run(a, b, c, seconds=2)  # a times out first, and wins term 1.

link(a, b, is_up=False)
link(a, c, is_up=False)
answers = []
a.items.append("stale", callback=lambda _, reason: answers.append(reason))
run(a)  # The entry is only in a's log.

run(b, c, seconds=2)  # b wins term 2.
for item in range(3):
    b.items.append(item)
run(b, c)
b.raft.forceLogCompaction()
run(b, c)

link(a, b, is_up=True)
run(b, a, c)  # b sends its snapshot to a: one chunk of data, then an empty last chunk.

print("answers to append('stale'):", ["SUCCESS" if answer == 0 else answer for answer in answers])
for member in (a, b, c):
    print(member.node.id, "holds", member.items.rawData())
sys.exit(FAIL_REASON.SUCCESS in answers)
