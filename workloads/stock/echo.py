"""Values that are sent and must come back (Maelstrom's echo): the simplest test of a new system.

Each answer is compared with what its own call sent, and with nothing else.  This shows whether
clients, calls and answers fit together, before any harder test.  On the built-in store an echo is a
transaction that writes the value and reads it back.

Finds: answers that are garbled, or that belong to another request.
Misses: everything about what the system stores; for that, use --workload register.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from hearsay.checker.by_workload.echo import EchoChecker
from hearsay.checker.interface.base import Checker
from hearsay.histories.calls.call import Call, Read, Txn, Write
from hearsay.histories.formats.codecs.echoes import EchoCodec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE


class Echo(KeyedWorkload):
    """Transactions that write a value and read it back."""

    name = "echo"
    answers = {Txn: {Write: None, Read: VALUE}}
    codec = EchoCodec()
    acknowledged_min, concurrency_min = 10, 1

    payloads: Literal["numbers", "texts"] = option("numbers", "kind of values that are sent")
    unanswered: Literal["allowed", "forbidden"] = option(
        "allowed", "checker's rule for echoes that get no answer in a run without faults"
    )

    @property
    def checkers(self) -> Sequence[Checker]:
        return (EchoChecker(must_answer=self.unanswered == "forbidden"),)

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del process, number
        return self._echo(key.name, key.unique_value)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        del calls
        return read_all([self._echo("last", 1)])

    def _echo(self, key: str, number: int) -> Call:
        payload = number if self.payloads == "numbers" else f"Please echo {number}"
        return Txn(key, (Write(key, payload), Read(key)))


WORKLOAD: Final = Echo()
