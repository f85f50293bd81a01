"""Values that are sent and must come back (Maelstrom's echo): the simplest test of a new system.

Each answer is compared with what its own call sent, and with nothing else.  This shows whether
clients, calls and answers fit together, before any harder test.  On the built-in store an echo is a
transaction that writes the value and reads it back.

Finds: answers that are garbled, or that belong to another request.
Misses: everything about what the system stores; for that, use --workload register.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.checker.by_workload.echo import EchoChecker
from hearsay.histories.call import Call, Read, Txn, Write
from hearsay.histories.formats.codecs.echoes import Echoes
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.keyed import Key, KeyedWorkload
from hearsay.workloads.shapes import VALUE


class Echo(KeyedWorkload):
    """Transactions that write a value and read it back."""

    name = "echo"
    checkers = (EchoChecker(),)
    answers = {Txn: {Write: None, Read: VALUE}}
    codec = Echoes()

    def call(self, key: Key, process: ProcessId, number: int) -> Call:
        del process, number
        return Txn(key.name, (Write(key.name, key.unique), Read(key.name)))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        del calls
        return read_all([Txn("last", (Write("last", 1), Read("last")))])


WORKLOAD: Final = Echo()
