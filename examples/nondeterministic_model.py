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


def reads(*answers):
    """Return a write of 1, and then a read for each answer."""
    calls = [(Write("x", 1), hearsay.Ok()), *((Read("x"), hearsay.Ok((a,))) for a in answers)]
    return [
        hearsay.Op(index=at, process=0, call=call, outcome=outcome, invoked=at, completed=at + 1)
        for at, (call, outcome) in enumerate(calls)
    ]


if __name__ == "__main__":
    assert hearsay.check(reads(1, None), model=Cache())
    verdict = hearsay.check(reads(1, None, 1), model=Cache())  # What is forgotten stays so.
    print(verdict)
    assert not verdict
