"""A workload made of generators: phases, a pause, and clients with different jobs.

hearsay run --system examples/run.py:Store --workload examples/workload_of_generators.py:News
"""

from itertools import count
from pathlib import Path

import hearsay
from hearsay import Model, Read, Workload, Write
from hearsay import generators as g


class Headline(Model):
    initial = None

    def apply(self, headline, call):
        return (call.value, None) if isinstance(call, Write) else (headline, headline)


class News(Workload):
    """Two clients change a headline, slowly, while all others read it."""

    model = Headline()

    def generator(self, rng):
        writes = (Write("headline", number) for number in count(1))
        return g.phases(
            g.until_ok(g.repeat(Write("headline", 0))),
            g.sleep(0.1),
            g.reserve((2, g.delay(0.05, writes)), rest=g.repeat(Read("headline"))),
        )


if __name__ == "__main__":
    store = Path(__file__).with_name("run.py:Store")
    run = hearsay.run(store, workload=News(), faults="none", time=1)
    print(run)
    assert run.verdict
