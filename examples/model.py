"""A model of your own in twenty lines checks a list of dicts, as it would in a notebook.

python examples/model.py
"""

from dataclasses import dataclass

import hearsay
from hearsay import Call, Model


@dataclass(frozen=True)
class Book(Call):
    seat: str
    guest: str
    read_only = False


@dataclass(frozen=True)
class Guests(Call):
    read_only = True


class Seats(Model):
    initial = {}

    def apply(self, seats, call):
        match call:
            case Book(seat, guest):
                return seats, seats.setdefault(seat, guest) == guest
            case Guests():
                return seats, seats


CALLS = [
    {"f": "book", "seat": "1A", "guest": "Ann", "start": 0.0, "end": 0.2, "result": True},
    {"f": "book", "seat": "1B", "guest": "Bob", "start": 0.1},  # No answer: it may have worked.
    {"f": "guests", "start": 0.3, "end": 0.4, "result": {"1A": "Ann", "1B": "Bob"}},
]
OVERBOOKED = {"f": "book", "seat": "1B", "guest": "Eve", "start": 0.5, "end": 0.6, "result": True}

if __name__ == "__main__":
    assert hearsay.check(CALLS, model=Seats())
    verdict = hearsay.check([*CALLS, OVERBOOKED], model=Seats())
    print(verdict)
    assert not verdict
