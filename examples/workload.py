"""A workload of your own: its calls, the shapes of their answers, a model, and options.

hearsay run --system examples/workload.py --time 5 --option shelves=2
"""

import sys
from dataclasses import astuple, dataclass
from pathlib import Path

from client import Client

import hearsay
from hearsay import Call, Defaults, Model, Ok, System, Workload, option


@dataclass(frozen=True)
class Put(Call):
    key: str
    item: int
    read_only = False


@dataclass(frozen=True)
class Delete(Call):
    key: str
    read_only = False


class Shelf(Model):
    """A shelf holds one item or none; every call answers with what was there."""

    initial = None
    independent_keys = True

    def apply(self, held, call):
        return (call.item if isinstance(call, Put) else None), held


class Shelves(Workload):
    """Items are put on shelves and taken off again."""

    model = Shelf()
    answers = {Put: int | None, Delete: int | None}
    shelves: int = 3
    puts_percent: int = option(60, "percentage of calls that put an item", most=100)

    def calls(self, rng):
        for item in range(1_000_000):
            key = f"shelf{rng.randrange(self.shelves)}"
            yield Put(key, item) if rng.randrange(100) < self.puts_percent else Delete(key)

    def final_calls(self):
        return [Delete(f"shelf{number}") for number in range(self.shelves)]


class ShelfClient(Client):
    def call(self, call):
        return Ok(self.ask(type(call).__name__.lower(), *astuple(call)))


class Store(System):
    defaults = Defaults(nodes=1)
    workloads = (Shelves(),)

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("server.py"), node.port(), node.directory]

    def connect(self, node):
        return ShelfClient(node)


system = Store()

if __name__ == "__main__":
    run = hearsay.run(system, faults="none", time=1, options={"shelves": 2})
    print(run)
    assert run.verdict
