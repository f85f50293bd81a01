"""A model in which a call may lead to several states: a cache that may forget what it was given.

python examples/nondeterministic_model.py
"""

import hearsay
from hearsay import Choice, Inconsistent, Model, Read, Write


class Cache(Model):
    initial = None
    independent_keys = True  # So a state is what one key holds.

    def step(self, held, call, outcome):
        match call:
            case Write(value=value):
                return Choice([value, None])
            case Read() if outcome is None or outcome.values[0] == held:
                return Choice([held, None])
        return Inconsistent(f"the cache held {held!r}")


CALLS = [
    {"f": "write", "key": "x", "value": 1, "start": 0.0, "end": 0.1},
    {"f": "read", "key": "x", "result": 1, "start": 0.2, "end": 0.3},
    {"f": "read", "key": "x", "result": None, "start": 0.4, "end": 0.5},
]
REMEMBERED = {"f": "read", "key": "x", "result": 1, "start": 0.6, "end": 0.7}

if __name__ == "__main__":
    assert hearsay.check(CALLS, model=Cache())
    verdict = hearsay.check([*CALLS, REMEMBERED], model=Cache())
    print(verdict)
    assert not verdict
