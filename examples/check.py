"""Check operations that you recorded yourself, with ``hearsay.check``.

python examples/check.py
"""

import hearsay

OPERATIONS = [
    {"process": "ann", "f": "write", "key": "x", "value": 1, "start": 0.0, "end": 0.1},
    # Bob got no answer, so his write may take effect at any later time, or never.
    {"process": "bob", "f": "write", "key": "x", "value": 2, "start": 0.2},
    {"process": "ann", "f": "read", "key": "x", "value": 2, "start": 0.3, "end": 0.4},
]
STALE = {"process": "eve", "f": "read", "key": "x", "value": 1, "start": 0.5, "end": 0.6}

if __name__ == "__main__":
    assert hearsay.check(OPERATIONS, model="register")

    verdict = hearsay.check([*OPERATIONS, STALE], model="register")
    assert not verdict
    print(verdict)
    print("The report is in", verdict.write_report("stale.html"))

    # Sequential consistency lets Eve lag behind.
    assert hearsay.check([*OPERATIONS, STALE], model="register", consistency_model="sequential")
