"""A checker of your own: a function from a history to its anomalies.

python examples/checker.py
"""

from dataclasses import dataclass
from itertools import repeat

import hearsay
from hearsay import Anomaly, Call, Checker, Ok, Workload


@dataclass(frozen=True)
class Draw(Call):
    """Asks for the next ticket."""

    read_only = False


def tickets_differ(history):
    holders = {}
    for op in history:
        if isinstance(op.outcome, Ok):
            (ticket,) = op.outcome.values
            if (first := holders.setdefault(ticket, op)) is not op:
                yield Anomaly("shared-ticket", f"two clients got ticket {ticket}", ops=[first, op])


class UniqueTickets(Checker):
    """The same rule as a class, which can say what holds if it finds nothing."""

    guarantee = "no ticket was given out twice"

    def anomalies(self, history):
        return tickets_differ(history)


class Tickets(Workload):
    """Clients draw tickets, and no two may get the same."""

    checkers = (tickets_differ,)
    answers = {Draw: int}

    def calls(self, rng):
        return repeat(Draw())


if __name__ == "__main__":
    ops = [
        {"process": 0, "f": "draw", "result": 1, "start": 0.0, "end": 0.1},
        {"process": 1, "f": "draw", "result": 2, "start": 0.1, "end": 0.2},
        {"process": 2, "f": "draw", "result": 2, "start": 0.2, "end": 0.3},
    ]
    assert hearsay.check(ops[:2], workload=Tickets())
    print(hearsay.check(ops[:2], checkers=[UniqueTickets()]))
    verdict = hearsay.check(ops, workload=Tickets())
    print(verdict)
    assert not verdict
