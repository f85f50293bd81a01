"""A workload made of generators: phases, a pause, and clients with different jobs.

hearsay run --system examples/workload.py --workload examples/workload_of_generators.py:Restocking
"""

from itertools import count

from workload import Delete, Put, Shelf, system

import hearsay
from hearsay import Workload
from hearsay import generators as g


class Restocking(Workload):
    """Two clients restock a shelf, slowly, while all others take from it."""

    model = Shelf()

    def generator(self, rng):
        puts = (Put("shelf", item) for item in count(1))
        return g.phases(
            g.until_ok(g.repeat(Put("shelf", 0))),
            g.sleep(0.1),
            g.reserve((2, g.delay(0.05, puts)), rest=g.repeat(Delete("shelf"))),
        )


if __name__ == "__main__":
    run = hearsay.run(system, workload=Restocking(), faults="none", time=1)
    print(run)
    assert run.verdict
