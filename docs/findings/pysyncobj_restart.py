"""Make PySyncObj lose an acknowledged write by a restart.  It needs only the library.

Three nodes run in one thread, without sockets, on a clock that this script advances.  The exit code
is 1 if the bug shows.  With --no-compaction, the same steps lose nothing.
"""

import sys
from collections import deque
from tempfile import TemporaryDirectory

import pysyncobj.syncobj
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf
from pysyncobj.batteries import ReplList
from pysyncobj.node import Node
from pysyncobj.transport import Transport

now = 0.0
pysyncobj.syncobj.monotonicTime = lambda: now
members, in_flight = {}, deque()
folder = TemporaryDirectory()


class Member(Transport):
    def __init__(self, name):
        super().__init__(None, None, None)
        self.node, self.items = Node(name), ReplList()
        others = [Node(other) for other in "abc" if other != name]
        conf = SyncObjConf(
            autoTick=False,
            useFork=False,
            journalFile=f"{folder.name}/{name}.journal",
            fullDumpFile=f"{folder.name}/{name}.dump",
        )
        self.raft = SyncObj(self.node, others, conf, consumers=[self.items], transport=self)
        members[self.node] = self
        for other in others:
            self._onNodeConnected(other)
        self.raft.doTick()  # The first tick loads the dump.

    def send(self, node, message):
        in_flight.append((self, members[node], message))
        return True


def run(leader, *reachable, seconds=0.2, rounds=5):
    """Let time pass for `leader`.  The others answer its messages, but do not tick."""
    global now  # noqa: PLW0603
    for _ in range(rounds):
        now += seconds
        leader.raft.doTick()
        while in_flight:
            sender, receiver, message = in_flight.popleft()
            if {sender, receiver} <= {leader, *reachable}:
                receiver._onMessageReceived(sender.node, message)


a, b, c = map(Member, "abc")
run(a, b, c, seconds=2)  # a times out first, and wins term 1.
for item in range(3):
    a.items.append(item)
run(a, b, c)
b.raft.doTick()  # b applies these entries.

answers = []
a.items.append("x", callback=lambda _, reason: answers.append(reason))
run(a, b, rounds=2)  # Only b receives "x", and acknowledges it.
if "--no-compaction" not in sys.argv:
    b.raft.forceLogCompaction()
b.raft.doTick()  # b writes a dump that ends before "x".  Its next tick would trim the journal.
run(a)  # a commits "x".

b = Member("b")  # b is killed and restarted, and a stays cut off.
run(b, c, seconds=2)  # b wins term 2.
b.items.append("y")
run(b, c)
c.raft.doTick()

print("answers to append('x'):", ["SUCCESS" if answer == 0 else answer for answer in answers])
for member in (a, b, c):
    print(member.node.id, "holds", member.items.rawData())
folder.cleanup()
sys.exit(FAIL_REASON.SUCCESS in answers and "x" not in b.items.rawData())
